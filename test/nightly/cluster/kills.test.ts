// Failover of three processes: no acknowledged record is lost with a leader that is killed.

import { expect, setDefaultTimeout, test } from "bun:test";
import { startCluster } from "../../support/process/cluster.ts";
import { makeTopic, names, send, store, valuesOf } from "../../support/process/cluster-client.ts";

setDefaultTimeout(300_000);
const TOPIC = "failover";

test("killing five leaders in a row right after an acknowledgement loses no record, and the others continue soon", async () => {
  await using cluster = await startCluster();
  await makeTopic(cluster, TOPIC);
  const expected: string[] = [];
  for (let lead = 0; lead < 5; lead++) {
    const values = names(`lead ${lead}`, 10);
    const offsets = await store(cluster, TOPIC, values);
    expected.push(...values);
    expect(offsets.at(-1)).toBe(expected.length - 1);
    const leader = await cluster.leader();
    await leader.kill("SIGKILL");

    await cluster.until("somebody leads", () => cluster.leaderNow());
    for (const node of cluster.running) {
      const path = `/broker/consume/${TOPIC}/g/0?offset=0&limit=1000&consistency=linearizable`;
      expect((await send(node, "GET", path)).fields.count).toBe(expected.length);
    }
    leader.start();
    await cluster.ready();
  }
  await cluster.same();
  for (const node of cluster.nodes) expect(await valuesOf(node, TOPIC)).toEqual(expected);
});

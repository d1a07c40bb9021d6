// Sorting takes no entries from a member, however long it is away.

import { expect, test } from "bun:test";
import { startCluster } from "../../support/process/cluster.ts";
import { SMALL_SEGMENTS } from "../../support/process/node.ts";
import { createTopic, metrics, readAll, tokenOf } from "../../support/process/node-client.ts";
import { scatter } from "../../support/process/scattered.ts";

test("a member that was away for longer than any hold gets only the entries that it lacks", async () => {
  await using cluster = await startCluster({
    env: { ...SMALL_SEGMENTS, RF_HA_ABSENCE_MS: "0", RF_HOLD_BYTES: "0" },
    envOf: (_, url) => ({ RF_KAFKA_ADDR: `${new URL(url).hostname}:0` }),
  });
  const [leader, away] = [await cluster.leader(), await cluster.follower()];
  const connection = { host: new URL(leader.url).hostname, token: tokenOf(leader.url) };
  const stateOf = ({ url }: { url: string }) =>
    metrics(url, ["ayder_sorted_segments_total", "ayder_log_scattered_bytes"]);
  const sorts = (count: number) =>
    cluster.until(`all have sorted ${count} segments`, async () => {
      const states = await Promise.all(cluster.running.map(stateOf));
      return states.every(([sorted = 0]) => sorted >= count) || undefined;
    });
  await createTopic(leader.url, "t", 50);
  await scatter(leader, "t", { partitions: 50, rounds: 400 }, connection);
  await cluster.same();
  const lastIndex = (await away.lastIndex()) ?? 0;
  await away.kill("SIGTERM");

  await scatter(leader, "t", { partitions: 50, rounds: 800, from: 400 }, connection);
  await sorts(4);
  await Bun.sleep(2000);
  for (const { url } of cluster.running) {
    const [compacted, waiting] = await metrics(url, [
      "ayder_log_compacted_index",
      "ayder_log_scattered_bytes",
    ]);
    expect(compacted).toBeLessThanOrEqual(lastIndex);
    expect(waiting).toBeGreaterThan(8e6);
  }

  away.start();
  await cluster.ready();
  await cluster.same();
  expect(away.newLines.filter(({ event }) => event === "receiving_files")).toEqual([]);
  await sorts(8);
  expect(await readAll(away.url, "t", 7)).toHaveLength(1200);
}, 300_000);

// Tests nodes that rejoin their cluster with all, some or none of their data. The operator only has to start them.

import { expect, setDefaultTimeout, test } from "bun:test";
import { cpSync } from "node:fs";
import { type ClusterNode, startCluster } from "../../support/process/cluster.ts";
import {
  fill,
  isRefused,
  makeTopic,
  names,
  send,
  store,
  valuesOf,
  write,
} from "../../support/process/cluster-client.ts";
import { storedWrites } from "../../support/process/data-directory.ts";
import { SMALL_SEGMENTS } from "../../support/process/node.ts";
import { call } from "../../support/process/node-client.ts";

setDefaultTimeout(300_000);
const TOPIC = "return";

/** The indexes of the log entries on a node's disk, in the order of its segment files. */
const indexesOn = (node: ClusterNode): readonly number[] =>
  storedWrites(node.dataDir).flatMap(({ entries }) => entries.map(({ index }) => index));

/** Number of bytes that the leader has sent to a node. */
const sentTo = async (leader: ClusterNode, node: ClusterNode): Promise<number> =>
  (await leader.haMetrics()).get(`ayder_ha_peer_sent_bytes_total{peer="${node.id}"}`) ?? 0;

test("a returning follower receives only the entries that it missed, and stores none twice", async () => {
  await using cluster = await startCluster({ env: SMALL_SEGMENTS });
  await makeTopic(cluster, TOPIC);
  await fill(cluster, TOPIC, 4 << 20);
  await cluster.same();
  const leader = await cluster.leader();
  const follower = await cluster.follower();

  for (let round = 0; round < 4; round++) {
    await follower.kill(round % 2 === 0 ? "SIGKILL" : "SIGTERM");
    await store(cluster, TOPIC, names(`round ${round}`, 3));
    const before = await sentTo(leader, follower);
    follower.start();
    await cluster.ready();
    await cluster.same();
    expect((await sentTo(leader, follower)) - before).toBeLessThan(100_000);
  }

  const expected = await valuesOf(leader, TOPIC);
  expect(await valuesOf(follower, TOPIC)).toEqual(expected);
  await Promise.all(cluster.nodes.map((node) => node.kill("SIGTERM")));
  for (const node of cluster.nodes) {
    const indexes = indexesOn(node);
    expect(new Set(indexes).size).toBe(indexes.length);
    expect(indexes).toEqual(indexes.toSorted((left, right) => left - right));
  }
});

for (const [how, catchUpBytes, event] of [
  ["entry by entry", "1073741824", "peer_connected"],
  ["with files", "1048576", "files_installed"],
] as const) {
  test(`a node that lost its disk is re-synced ${how}, and votes again only afterwards`, async () => {
    await using cluster = await startCluster({
      env: { ...SMALL_SEGMENTS, RF_HA_CATCH_UP_BYTES: catchUpBytes },
    });
    await makeTopic(cluster, TOPIC);
    await fill(cluster, TOPIC, 5 << 20);
    const leader = await cluster.leader();
    const follower = await cluster.follower();
    await follower.kill("SIGKILL");
    await store(cluster, TOPIC, names("away", 5));
    follower.wipe();

    follower.start();
    await store(cluster, TOPIC, names("meanwhile", 5));

    await follower.line(event);
    await cluster.ready();
    await leader.line("member_votes_again");
    await cluster.until("it votes", async () =>
      (await cluster.members(follower)).every((member) => member.is_voter),
    );
    await cluster.same();
    expect(await valuesOf(follower, TOPIC)).toEqual(await valuesOf(leader, TOPIC));
    // The rejoined node is a voter again, so the cluster tolerates the failure of the other follower.
    const other = cluster.nodes.find((node) => node !== leader && node !== follower);
    await other?.kill("SIGKILL");
    expect((await write(leader, TOPIC, "with it")).fields).toMatchObject({ synced: true });
  });
}

test("a node that is re-synced with files answers all linearizable reads completely", async () => {
  await using cluster = await startCluster({
    env: { ...SMALL_SEGMENTS, RF_HA_CATCH_UP_BYTES: "1048576" },
  });
  await makeTopic(cluster, TOPIC);
  await fill(cluster, TOPIC, 5 << 20);
  await store(cluster, TOPIC, ["last"]);
  await cluster.same();
  const follower = await cluster.follower();
  const { length } = await valuesOf(follower, TOPIC);
  await follower.kill("SIGKILL");
  follower.wipe();
  follower.start();

  const path = `/broker/consume/${TOPIC}/g/0?offset=${length - 1}&consistency=linearizable&timeout_ms=5000`;
  let isFull = false;
  let shown = 0;
  const read = async (): Promise<void> => {
    while (!isFull) {
      // Abort the read if the reply takes a second longer than the request's own timeout.
      const init = { signal: AbortSignal.timeout(6000), keepalive: false };
      const reply = await call(follower.url, path, init).catch((error: unknown) => {
        if (isRefused(error)) return undefined;
        throw error;
      });
      if (reply?.status !== 200) {
        await reply?.text();
        await Bun.sleep(1);
        continue;
      }
      const { messages } = (await reply.json()) as { messages: { value: string }[] };
      expect(messages.map(({ value }) => value)).toEqual(["last"]);
      await cluster.same();
      shown += 1;
    }
  };
  const readers = Array.from({ length: 16 }, read);
  await follower.line("files_installed");
  await cluster.ready();
  await cluster.until("reads are served", () => shown > 50);
  isFull = true;
  await Promise.all(readers);
});

test("a node that lost its disk forms no second cluster, even as the bootstrap node", async () => {
  await using cluster = await startCluster({
    envOf: (node) => (node === 0 ? { RF_HA_BOOTSTRAP_LEADER: "1" } : {}),
  });
  await makeTopic(cluster, TOPIC);
  await store(cluster, TOPIC, ["kept"]);
  const [first, second, third] = [cluster.node(0), cluster.node(1), cluster.node(2)];
  await Promise.all(cluster.nodes.map((node) => node.kill("SIGKILL")));
  first.wipe();
  second.wipe();

  first.start();
  second.start();
  await first.line("waiting_for_peers");
  await second.line("waiting_for_peers");
  await cluster.until("they know each other", () =>
    first.newLines.some(({ event, peer }) => event === "connected_to" && peer === "node2"),
  );
  const reply = await send(first, "GET", "/ready");
  expect(reply).toMatchObject({ status: 503, fields: { reason: "waiting_for_peers" } });

  // Only the third node still has its data. It must not form a majority with the two wiped nodes.
  third.start();
  await first.line("joining_cluster");
  await second.line("joining_cluster");
  const until = performance.now() + 1500;
  await cluster.until("a few election timeouts have gone by", async () => {
    expect(await cluster.leaderNow()).toBeUndefined();
    return performance.now() > until;
  });
  expect(cluster.nodes.flatMap((node) => node.newLines).map(({ event }) => event)).not.toContain(
    "cluster_founded",
  );
});

test("a restarted node answers reads only after it has caught up", async () => {
  await using cluster = await startCluster();
  await makeTopic(cluster, TOPIC);
  const follower = await cluster.follower();
  await follower.kill("SIGKILL");
  await store(cluster, TOPIC, names("missed", 20));

  follower.start();
  const path = `/broker/consume/${TOPIC}/g/0?offset=0`;
  await cluster.until("it serves", async () => {
    const reply = await send(follower, "GET", path).catch(() => undefined);
    if (reply?.status === 200) expect(reply.fields.count).toBe(20);
    else if (reply !== undefined) expect(reply.status).toBe(503);
    return reply?.status === 200;
  });
});

test("a member that starts on an old copy of its data learns this, even after all others have restarted", async () => {
  await using cluster = await startCluster();
  await makeTopic(cluster, TOPIC);
  await store(cluster, TOPIC, names("old", 20));
  const leader = await cluster.leader();
  const follower = await cluster.follower();
  await follower.kill();
  const copy = `${follower.dataDir}.copy`;
  cpSync(follower.dataDir, copy, { recursive: true });
  follower.start();
  await cluster.ready();
  await store(cluster, TOPIC, names("new", 20));
  await cluster.same();

  await follower.kill();
  follower.wipe();
  cpSync(copy, follower.dataDir, { recursive: true });
  // Restart the leader, so that it knows only the follower's log position that it saved. Stop the third node, so it cannot re-sync the follower.
  const third = cluster.nodes.find((node) => node !== leader && node !== follower);
  await leader.kill("SIGTERM");
  await third?.kill("SIGTERM");
  leader.start();
  follower.start();
  await follower.line("data_is_old_copy");
  third?.start();
  await cluster.ready();
  expect(follower.isAlive).toBe(true);
  await cluster.same();
  expect(await valuesOf(follower, TOPIC)).toEqual(await valuesOf(leader, TOPIC));
});

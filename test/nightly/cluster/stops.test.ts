// Planned stops: a stopping leader hands over leadership first, and a rolling restart fails no request that clients
// repeat.

import { expect, setDefaultTimeout, test } from "bun:test";
import type { Socket } from "bun";
import { ClusterLoad } from "../../support/load/cluster.ts";
import { Prng } from "../../support/prng.ts";
import { startCluster } from "../../support/process/cluster.ts";
import { fill, makeTopic, send, write } from "../../support/process/cluster-client.ts";
import { SMALL_SEGMENTS } from "../../support/process/node.ts";

const TEST_MS_MAX = 300_000;
setDefaultTimeout(TEST_MS_MAX);
const TOPIC = "stops";
/** How many times a leader is stopped under load, and the time limit for the next write. Tighten both on an idle machine. */
const STOPS = Number(process.env["STOPS"] ?? 1);
const NEXT_WRITE_MS_MAX = Number(process.env["NEXT_WRITE_MS"] ?? 8000);
const TAIL = `GET /broker/tail/${TOPIC}/0?offset=0 HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer dev\r\n\r\n`;
/** The election timeout. A new leader that appears sooner proves that leadership was handed over. */
const ELECTION_MS = 10_000;

/** Sends a request and reads nothing, so that the server can send only as much as the buffers of the connection hold. */
const openSilent = (url: string, request: string) => {
  const { hostname, port } = new URL(url);
  const open = (socket: Socket): void => {
    socket.write(request);
    socket.pause();
  };
  return Bun.connect({ hostname, port: Number(port), socket: { open, data: () => undefined } });
};

test("SIGTERM of the leader hands over leadership without an election timeout, and the exit status is 0", async () => {
  await using cluster = await startCluster({
    env: { RF_HA_ELECTION_TIMEOUT_MS: String(ELECTION_MS) },
  });
  await makeTopic(cluster, TOPIC);
  const leader = await cluster.leader();
  expect((await write(leader, TOPIC, "before")).status).toBe(200);
  const others = cluster.nodes.filter((node) => node !== leader);

  const asked = performance.now();
  const exit = leader.kill("SIGTERM");
  const next = await cluster.leader(others);
  expect((await write(next, TOPIC, "after")).fields).toMatchObject({ offset: 1, synced: true });
  const tookMs = performance.now() - asked;

  expect(await exit).toEqual({ code: 0, signal: null });
  expect(tookMs).toBeLessThan(ELECTION_MS);
  console.log(`hand-over by SIGTERM: the next write after ${tookMs.toFixed(0)} ms`);
});

test(
  "a stopping leader with clients that do not read hands over leadership without delaying the next write",
  async () => {
    await using cluster = await startCluster();
    const random = new Prng(5);
    const options = { topic: `${TOPIC}-load`, partitions: 3, clients: 10, random };
    await using load = new ClusterLoad(cluster, options);
    await load.createTopic();
    await makeTopic(cluster, TOPIC);
    const lines = `${"x".repeat(10_000)}\n`.repeat(500);
    const path = `/broker/topics/${TOPIC}/produce-ndjson`;
    for (let i = 0; i < 4; i++)
      await cluster.until(
        "a batch is stored",
        async () => (await send(await cluster.leader(), "POST", path, lines)).status === 200,
      );
    load.start();

    const times: number[] = [];
    for (let stop = 0; stop < STOPS; stop++) {
      await load.more(50);
      const leader = await cluster.leader();
      const sockets = [await openSilent(leader.url, TAIL), await openSilent(leader.url, "")];
      await Bun.sleep(200);

      const asked = performance.now();
      const exit = leader.kill("SIGTERM");
      const others = cluster.nodes.filter((node) => node !== leader);
      await cluster.until("the next write is taken", async () => {
        for (const node of others)
          if ((await write(node, TOPIC, "after")).status === 200) return true;
        return undefined;
      });
      times.push(performance.now() - asked);
      for (const socket of sockets) socket.terminate();
      expect(await exit).toEqual({ code: 0, signal: null });
      leader.start();
      await cluster.ready();
    }
    await load.stop();
    expect(await load.check(true)).toEqual([]);
    console.log(`the next write after ${times.map((ms) => ms.toFixed(0)).join(", ")} ms`);
    expect(Math.max(...times)).toBeLessThan(NEXT_WRITE_MS_MAX);
  },
  STOPS * TEST_MS_MAX,
);

test("a rolling restart under load, with the leader last, loses no write, and no read goes back", async () => {
  await using cluster = await startCluster();
  const random = new Prng(6);
  await using load = new ClusterLoad(cluster, {
    topic: TOPIC,
    partitions: 3,
    clients: 10,
    random,
  });
  await load.createTopic();
  load.start();
  await load.more(50);

  const order = [...(await cluster.followers()), await cluster.leader()];
  for (const node of order) {
    expect(await node.kill("SIGTERM")).toEqual({ code: 0, signal: null });
    await load.more(30);
    node.start();
    await cluster.ready();
    const leader = await cluster.leader();
    await cluster.until(`${node.id} has caught up`, async () => {
      const lag = (await leader.haMetrics()).get(`ayder_ha_peer_lag_entries{peer="${node.id}"}`);
      return node === leader || (lag !== undefined && lag < 100);
    });
    await load.more(30);
  }
  await load.stop();
  expect(await load.check(true)).toEqual([]);

  const fates = [...load.refusals.keys()].filter((name) => name.startsWith("504"));
  // A stopping leader completes all accepted requests, so each has a reply.
  expect(fates).toEqual([]);
});

test("a follower that is stopped during a re-sync with files exits with status 0", async () => {
  await using cluster = await startCluster({
    env: { ...SMALL_SEGMENTS, RF_HA_CATCH_UP_BYTES: "1048576" },
  });
  await makeTopic(cluster, TOPIC);
  await fill(cluster, TOPIC, 5 << 20);
  const leader = await cluster.leader();
  const follower = cluster.nodes.find((node) => node !== leader) ?? leader;
  await follower.kill("SIGKILL");
  for (let i = 0; i < 8; i++) {
    follower.wipe();
    follower.start();
    await follower.line(i % 2 === 0 ? "receiving_files" : "received_files");
    await Bun.sleep(5 * i);

    expect({ i, ...(await follower.kill("SIGTERM")) }).toEqual({ i, code: 0, signal: null });
  }
});

// Recoveries end while writes and compaction go on: a wiped node needs one copy, and a node that was away needs none.

import { expect, test } from "bun:test";
import { connect, createServer, type Socket } from "node:net";
import { type Cluster, makeCluster } from "../../support/process/cluster.ts";
import { fill, makeTopic } from "../../support/process/cluster-client.ts";
import { hasMinio, startMinio } from "../../support/process/minio.ts";
import { freePorts } from "../../support/process/network.ts";
import { SMALL_SEGMENTS } from "../../support/process/node.ts";
import { call, metrics } from "../../support/process/node-client.ts";

/** Longer with `AWAY_S=30`. */
const AWAY_MS = 1000 * Number(process.env["AWAY_S"] ?? 3);
const SLOW_BYTES_PER_MS = 1500;

/** Passes a node's peer connections on, slowly while `isSlow` is set. */
function throttle(host: string, port: number, to: number, link: { isSlow: boolean }) {
  const pump = (from: Socket, onto: Socket) =>
    from
      .on("error", () => undefined)
      .on("close", () => onto.destroy())
      .on("data", (bytes) => {
        onto.write(bytes);
        if (!link.isSlow || bytes.length < SLOW_BYTES_PER_MS) return;
        from.pause();
        setTimeout(() => from.resume(), bytes.length / SLOW_BYTES_PER_MS);
      });
  const server = createServer({ noDelay: true }, (near) => {
    const far = connect({ host, port: to, noDelay: true });
    pump(near, far);
    pump(far, near);
  }).listen(port, host);
  return { [Symbol.dispose]: () => void server.close() };
}

/** Updates a compacted topic until it is disposed. */
function updating(cluster: Cluster) {
  let isOn = true;
  const done = (async () => {
    for (let i = 0; isOn; i++) {
      const { url } = await cluster.leader();
      const path = `/broker/topics/table/produce?key=k${i % 3}`;
      await (await call(url, path, { method: "POST", body: `v${i}` })).text();
      await Bun.sleep(50);
    }
  })();
  return {
    async [Symbol.asyncDispose]() {
      isOn = false;
      await done;
    },
  };
}

test.skipIf(!hasMinio())(
  "with a compacted topic and a bucket, a node that was away gets entries, and a wiped one gets one copy",
  async () => {
    await using minio = await startMinio();
    await using cluster = await makeCluster({
      env: { ...SMALL_SEGMENTS, ...minio.env, RF_BUCKET: `${minio.url}/holds` },
    });
    using relays = new DisposableStack();
    const link = { isSlow: false };
    const binds = cluster.nodes.map(({ raftHost, raftPort }) => {
      const [port = 0] = freePorts(raftHost, 1);
      relays.use(throttle(raftHost, raftPort, port, link));
      return { RF_HA_BIND: `${raftHost}:${port}` };
    });
    for (const node of cluster.nodes) node.start(binds[node.number]);
    await cluster.ready();
    await makeTopic(cluster, "history");
    await fill(cluster, "history", 12 << 20);
    const leader = await cluster.leader();
    const settings = { "cleanup.policy": "compact", "max.compaction.lag.ms": "500" };
    const body = JSON.stringify({ name: "table", partitions: 1, settings });
    await cluster.until("the topic exists", async () => {
      const reply = await call(leader.url, "/broker/topics", { method: "POST", body });
      return reply.ok || undefined;
    });
    const compactedIndex = async () =>
      (await metrics(leader.url, ["ayder_log_compacted_index"]))[0] ?? 0;
    const compacts = async () => {
      const index = (await leader.lastIndex()) ?? 0;
      await cluster.until("a pass", async () => (await compactedIndex()) >= index || undefined);
    };
    const isHeld = (holder: string) =>
      cluster.until(`a ${holder} holds the log`, async () => {
        const text = await (await leader.ask("/metrics")).text();
        const sample = `^ayder_log_held_bytes{holder="${holder}",node="${node.id}"} [1-9]`;
        return new RegExp(sample, "m").test(text) || undefined;
      });
    const count = (event: string) => node.newLines.filter((line) => line.event === event).length;
    const node = await cluster.follower();
    {
      await using _ = updating(cluster);
      await compacts();

      await node.kill("SIGTERM");
      const backMs = Date.now() + AWAY_MS;
      await isHeld("follower");
      await cluster.until("the node's return", () => Date.now() >= backMs || undefined);
      node.start(binds[node.number]);
      await cluster.ready();
      expect(count("receiving_files")).toBe(0);
      await compacts();

      await node.kill();
      node.wipe();
      link.isSlow = true;
      node.start(binds[node.number]);
      await isHeld("transfer");
      await leader.line("member_votes_again");
      await cluster.ready();
      expect([count("receiving_files"), count("files_installed")]).toEqual([1, 1]);
      await compacts();
    }
    await cluster.same();
    expect(leader.lines.filter(({ event }) => event === "backup_gap")).toEqual([]);
  },
  300_000,
);

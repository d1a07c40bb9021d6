// Compressed files of running nodes: kills while they are written, a flipped bit, and a copy for a node without data.

import { expect, test } from "bun:test";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { CLUSTER_MS_MAX, type ClusterNode, startCluster } from "../../support/process/cluster.ts";
import { fill, makeTopic, send, valuesOf } from "../../support/process/cluster-client.ts";
import { runCommand, SMALL_SEGMENTS } from "../../support/process/node.ts";
import { metrics } from "../../support/process/node-client.ts";

const TOPIC = "compressed";

const compressedOf = ({ dataDir }: ClusterNode): string[] =>
  readdirSync(dataDir)
    .filter((name) => name.endsWith(".zst"))
    .sort();

test(
  "compressed files survive a kill, are repaired from a peer, and re-sync a node",
  async () => {
    await using cluster = await startCluster({
      env: { ...SMALL_SEGMENTS, RF_COMPRESS_AFTER_MS: "0" },
    });
    await makeTopic(cluster, TOPIC);
    await fill(cluster, TOPIC, 4 << 20);
    const follower = await cluster.follower();
    await follower.kill();
    follower.start();
    await cluster.ready();
    await cluster.until("all nodes have compressed files", () =>
      cluster.nodes.every((node) => compressedOf(node).length >= 3),
    );
    const leader = await cluster.leader();
    const expected = await valuesOf(leader, TOPIC);
    expect((await metrics(leader.url, ["ayder_compression_saved_bytes"]))[0]).toBeGreaterThan(
      1 << 20,
    );

    await follower.kill();
    expect((await runCommand(["inspect", follower.dataDir])).out).toContain("compressed: ");
    const path = join(follower.dataDir, compressedOf(follower)[0] ?? "");
    const bytes = readFileSync(path);
    const middle = bytes.length >> 1;
    bytes.writeUint8(bytes.readUint8(middle) ^ 1, middle);
    writeFileSync(path, bytes);
    expect((await runCommand(["inspect", follower.dataDir])).code).toBe(3);
    follower.start();
    await cluster.ready();
    await cluster.until("the damage is found and repaired", async () => {
      for (let offset = 0; offset < expected.length / 2; offset += 100)
        await send(follower, "GET", `/broker/consume/${TOPIC}/g/0?offset=${offset}&limit=100`);
      return follower.lines.some(({ event }) => event === "segment_repaired");
    });
    expect(await valuesOf(follower, TOPIC)).toEqual(expected);

    await follower.kill();
    follower.wipe();
    follower.start();
    await cluster.ready();
    await cluster.same();
    expect(await valuesOf(follower, TOPIC)).toEqual(expected);
  },
  CLUSTER_MS_MAX,
);

// `ayder erase` on running nodes: afterwards no file has the deleted bytes, compressed or not, and all else is still there.

import { expect, test } from "bun:test";
import { readdirSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { zstdDecompressSync } from "node:zlib";
import { Kafka, logLevel } from "kafkajs";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { KAFKA_ENV, kafkaPort } from "../../support/kafka.ts";
import {
  CLUSTER_MS_MAX,
  type Cluster,
  type ClusterNode,
  startCluster,
} from "../../support/process/cluster.ts";
import { fill, makeTopic, send, valuesOf } from "../../support/process/cluster-client.ts";
import { runCommand, SMALL_SEGMENTS, startNode } from "../../support/process/node.ts";
import { call } from "../../support/process/node-client.ts";

const ENV = { ...SMALL_SEGMENTS, RF_COMPRESS_AFTER_MS: "0" };
const ZSTD_MAGIC = Buffer.from([0x28, 0xb5, 0x2f, 0xfd]);
const SECRETS = ["topic", "prefix", "deleted", "former", "schedule", "replaced", "buried"].map(
  (name) => `secret-${name}`,
);
const KEPT = ["kept-record", "kept-value", "kept-state"];

/** The bytes of a file, and those of each zstd frame in it. */
function contentsOf(path: string): Buffer[] {
  const bytes = readFileSync(path);
  const contents: Buffer[] = [bytes];
  for (let at = bytes.indexOf(ZSTD_MAGIC); at >= 0; at = bytes.indexOf(ZSTD_MAGIC, at + 1))
    contents.push(zstdDecompressSync(bytes.subarray(at)));
  return contents;
}

/** Those of the texts that are in a file of the node. */
function foundIn({ dataDir }: ClusterNode, texts: readonly string[]): string[] {
  const contents = readdirSync(dataDir, { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .flatMap(({ parentPath, name }) => {
      try {
        return contentsOf(join(parentPath, name));
      } catch (error) {
        if ((error as { code?: string }).code === "ENOENT") return [];
        throw error;
      }
    });
  return texts.filter((text) => contents.some((bytes) => bytes.includes(text)));
}

async function must(cluster: Cluster, method: string, path: string, body?: string): Promise<void> {
  const { status, fields } = await send(await cluster.leader(), method, path, body);
  expect({ path, status, error: fields.error }).toEqual({ path, status: 200, error: undefined });
}

const erase = (node: ClusterNode, ...more: string[]): ReturnType<typeof runCommand> =>
  runCommand(["erase", "--url", node.url, "--token", "dev", ...more]);

test(
  "erases every kind of deleted data from all members, also across a killed leader",
  async () => {
    await using cluster = await startCluster({ env: ENV });
    const post = (path: string, body: string | object): Promise<void> =>
      must(cluster, "POST", path, typeof body === "string" ? body : JSON.stringify(body));
    for (const name of ["filler", "chat", "trimmed"]) await makeTopic(cluster, name);
    await post("/broker/topics", {
      name: "people",
      partitions: 1,
      settings: { "cleanup.policy": "compact" },
    });
    await fill(cluster, "filler", 1 << 20);
    await post("/broker/topics/chat/produce", "secret-topic");
    await post("/broker/topics/trimmed/produce-ndjson", "secret-prefix\nkept-record");
    await must(cluster, "PUT", "/kv/ciphers/ann", "secret-deleted");
    await must(cluster, "PUT", "/kv/ciphers/bob", "secret-former");
    await must(
      cluster,
      "PUT",
      "/broker/topics/trimmed/schedules/later",
      JSON.stringify({ every_ms: 86_400_000, value: "secret-schedule" }),
    );
    await post("/broker/topics/people/produce?key=ann", "secret-buried");
    await post("/broker/topics/people/produce?key=bob", "secret-replaced");
    await fill(cluster, "filler", 3 << 20);
    await cluster.until("all nodes have compressed the files with the secrets", () =>
      cluster.nodes.every(
        ({ dataDir }) => readdirSync(dataDir).filter((name) => name.endsWith(".zst")).length >= 3,
      ),
    );
    // The first erasure brings the live values into the base and its copy.
    expect((await erase(await cluster.follower())).code).toBe(0);
    for (const node of cluster.nodes) expect(foundIn(node, SECRETS)).toEqual(SECRETS);

    await must(cluster, "DELETE", "/broker/topics/chat");
    await post("/broker/delete-before", { topic: "trimmed", partition: 0, before_offset: 1 });
    await must(cluster, "DELETE", "/kv/ciphers/ann");
    await must(cluster, "PUT", "/kv/ciphers/bob", "kept-value");
    await must(cluster, "DELETE", "/broker/topics/trimmed/schedules/later");
    await post("/broker/topics/people/produce-batch", {
      records: [
        { key: "ann", value: null },
        { key: "bob", value: "kept-state" },
      ],
    });
    const leader = await cluster.leader();
    const filler = await valuesOf(leader, "filler");
    const erasing = erase(await cluster.follower());
    await cluster.until(
      "the leader erases again",
      () => leader.lines.filter(({ event }) => event === "erasure_started").length >= 2,
    );
    await leader.kill();
    leader.start();
    const { code, out } = await erasing;
    expect({ code, ...JSON.parse(out) }).toEqual({
      code: 0,
      ok: true,
      node_ids: cluster.nodes.map(({ id }) => id),
    });
    for (const node of cluster.nodes) expect(foundIn(node, [...SECRETS, ...KEPT])).toEqual(KEPT);
    await cluster.ready();
    await cluster.same();
    for (const node of cluster.nodes) expect(await valuesOf(node, "filler")).toEqual(filler);
  },
  CLUSTER_MS_MAX,
);

test(
  "names a member that is down, and erases there what was deleted in its absence",
  async () => {
    await using cluster = await startCluster({ env: ENV });
    await must(cluster, "PUT", "/kv/ciphers/ann", "secret-deleted");
    await cluster.same();
    const [leader, absent] = [await cluster.leader(), await cluster.follower()];
    await absent.kill();
    await must(cluster, "DELETE", "/kv/ciphers/ann");
    const failed = await erase(leader, "--timeout", "2s");
    expect(failed.code).not.toBe(0);
    expect(failed.err).toContain(`${absent.id} is down or cannot be asked`);
    expect(failed.err).toContain(`${leader.id} waits for ${absent.id} to catch up`);
    expect(foundIn(absent, SECRETS)).toEqual(["secret-deleted"]);

    absent.start();
    expect((await erase(leader)).code).toBe(0);
    for (const node of cluster.nodes) expect(foundIn(node, SECRETS)).toEqual([]);
  },
  CLUSTER_MS_MAX,
);

test(
  "ends while clients write, and although a compacted topic has young records",
  async () => {
    await using cluster = await startCluster({ env: ENV, nodes: 1 });
    for (const [name, lagMs] of [
      ["people", "0"],
      ["young", "86400000"],
    ]) {
      const settings = { "cleanup.policy": "compact", "min.compaction.lag.ms": lagMs };
      await must(cluster, "POST", "/broker/topics", JSON.stringify({ name, settings }));
    }
    await must(cluster, "PUT", "/kv/ciphers/ann", "secret-former");
    await must(cluster, "POST", "/broker/topics/people/produce?key=ann", "secret-replaced");
    const leader = await cluster.leader();
    const write = async (): Promise<void> => {
      await must(cluster, "PUT", "/kv/ciphers/ann", "kept-value");
      for (const topic of ["people", "young"])
        await must(cluster, "POST", `/broker/topics/${topic}/produce?key=ann`, "kept-state");
    };
    await write();
    const erasing = erase(leader);
    while (Bun.peek.status(erasing) === "pending") await Promise.all([write(), Bun.sleep(100)]);
    expect(await erasing).toMatchObject({ code: 0 });
    for (const node of cluster.nodes) expect(foundIn(node, SECRETS)).toEqual([]);
  },
  CLUSTER_MS_MAX,
);

test(
  "waits for an open transaction that a tombstone follows",
  async () => {
    const dataDir = testDirectory();
    await using node = await startNode({ dataDir, env: { ...ENV, ...KAFKA_ENV } });
    const post = async (path, body) =>
      expect((await call(node.url, `/broker/topics${path}`, { method: "POST", body })).status).toBe(
        200,
      );
    const settings = { "cleanup.policy": "compact" };
    await post("", JSON.stringify({ name: "people", partitions: 1, settings }));
    await post("/people/produce?key=ann", "secret-buried");
    const brokers = [`127.0.0.1:${await kafkaPort(node)}`];
    const writer = new Kafka({ brokers, logLevel: logLevel.NOTHING }).producer({
      transactionalId: "w",
      idempotent: true,
    });
    await using _ = { [Symbol.asyncDispose]: () => writer.disconnect() };
    await writer.connect();
    const transaction = await writer.transaction();
    await transaction.send({ topic: "people", messages: [{ key: "bob", value: "v" }] });
    await post("/people/produce?key=ann&tombstone=1", "");

    expect((await erase(node, "--timeout", "5s")).err).toContain("an open Kafka transaction");
    await transaction.commit();

    expect(await erase(node)).toMatchObject({ code: 0 });
    expect(foundIn({ dataDir }, SECRETS)).toEqual([]);
  },
  CLUSTER_MS_MAX,
);

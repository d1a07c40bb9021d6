// A cluster with as many topics as it takes: Kafka's clients read one, a wiped member re-syncs, and a backup restores.

import { expect, test } from "bun:test";
import { join } from "node:path";
import { limits } from "../../../src/base/config/mod.ts";
import { CREATE_TOPICS } from "../../../src/server/kafka/admin/topics.ts";
import { CODE } from "../../../src/server/kafka/codes.ts";
import { hasTools } from "../../support/available.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";
import { hasJava, jarsOf, startJava, startProgram } from "../../support/java.ts";
import { KafkaClient } from "../../support/kafka.ts";
import { send, store, valuesOf } from "../../support/process/cluster-client.ts";
import { kafkaCluster } from "../../support/process/kafka-cluster.ts";
import { runCommand, startNode } from "../../support/process/node.ts";
import { call, readAll } from "../../support/process/node-client.ts";

const WAIT_MS = 300_000;
const PER_REQUEST = 5000;
const nameOf = (number: number): string => `chat-${number}`;
const LAST = nameOf(limits.TOPICS_MAX - 1);

async function createAll(address: string): Promise<void> {
  const [host = "", port] = address.split(":");
  using client = await KafkaClient.connect(Number(port), { host });
  for (let first = 0; first < limits.TOPICS_MAX; first += PER_REQUEST) {
    const topics = Array.from({ length: PER_REQUEST }, (_, i) => ({
      name: nameOf(first + i),
      partitions: 1,
      replicas: -1,
    }));
    const reply = await client.ask(CREATE_TOPICS, { topics, timeoutMs: WAIT_MS }, 4);
    expect(reply.topics.find(({ error }) => error !== CODE.none)).toBeUndefined();
  }
}

/** It takes longer than the cluster's own requests wait. */
const hashOf = async (url: string): Promise<string> =>
  ((await (await call(url, "/admin/state-hash")).json()) as { hash: string }).hash;

test.skipIf(!hasJava() || !hasTools("kcat"))(
  "250,000 topics are served, re-synced and restored",
  async () => {
    const directory = testDirectory();
    const env = {
      RF_HA_ELECTION_TIMEOUT_MS: "5000",
      RF_WRITE_TIMEOUT_MS: "60000",
      // A member that lacks more gets files, and does not replay the log.
      RF_HA_CATCH_UP_BYTES: "1MiB",
    };
    const [made, addresses] = await kafkaCluster(env);
    await using cluster = made;
    for (const node of cluster.nodes) node.start();
    await cluster.ready();
    const leader = await cluster.leader();
    const address = addresses[cluster.nodes.indexOf(leader)] ?? "";
    await createAll(address);
    const more = await send(leader, "POST", "/broker/topics", { name: "more", partitions: 1 });
    expect(more.fields).toMatchObject({ error: "limit_exceeded", max: 250_000 });
    await store(cluster, LAST, ["hello"]);

    await using kcat = startProgram(directory, "kcat", "-b", address, "-C", "-t", LAST, "-e", "-q");
    expect([await kcat.exited, kcat.output()]).toEqual([0, "hello\n"]);
    const source = join(import.meta.dir, "../../kafka/java/FirstRecord.java");
    await using java = startJava(await jarsOf("kafka"), directory, source, address, LAST);
    expect(await java.exited, java.output()).toBe(0);
    expect(java.output()).toContain("hello\n");

    const follower = await cluster.follower();
    await follower.kill();
    follower.wipe();
    follower.start();
    await cluster.ready();
    expect(follower.newLines.map(({ event }) => event)).toContain("files_installed");
    const [hash, resynced] = await Promise.all([leader, follower].map(({ url }) => hashOf(url)));
    expect([hash?.length, resynced]).toEqual([16, hash]);
    expect(await valuesOf(follower, LAST)).toEqual(["hello"]);

    const [file, dataDir] = [join(directory, "backup"), join(directory, "restored")];
    const taken = await runCommand(["backup", leader.url, file], { boundMs: WAIT_MS });
    expect(taken.code, taken.output).toBe(0);
    for (const node of cluster.nodes) await node.kill();
    const restored = await runCommand(["restore", file, dataDir, "--json"], { boundMs: WAIT_MS });
    expect(JSON.parse(restored.out), restored.output).toMatchObject({ state_hash: hash });
    await using node = await startNode({ dataDir });
    const listed = await (await call(node.url, "/broker/topics?limit=2&after=chat-99997")).json();
    expect(listed).toMatchObject({
      topics: [{ topic: "chat-99998" }, { topic: "chat-99999" }],
      truncated: false,
      total: 250_000,
    });
    expect(await readAll(node.url, LAST, 0)).toMatchObject([{ value: "hello" }]);
  },
  3 * WAIT_MS,
);

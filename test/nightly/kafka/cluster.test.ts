// Kafka clients on a cluster of real processes: while leaders are killed (`ROUNDS` times), and across a rolling upgrade.

import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { connect } from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { CODE } from "../../../src/server/kafka/codes.ts";
import { METADATA } from "../../../src/server/kafka/metadata.ts";
import { isAvailable } from "../../support/available.ts";
import { expected, randomRecords } from "../../support/fuzz/kafka-parsers.ts";
import { KafkaClient, only } from "../../support/kafka.ts";
import { Prng } from "../../support/prng.ts";
import type { Cluster, ClusterNode } from "../../support/process/cluster.ts";
import { kafkaCluster } from "../../support/process/kafka-cluster.ts";

const ROUNDS = Number(process.env["ROUNDS"] ?? 3);
setDefaultTimeout(300_000 + ROUNDS * 60_000);
const TOPIC = "numbers";
const PARTITIONS = 3;
/** Debian's package installs the library only for this interpreter. */
const PYTHON = "/usr/bin/python3";
const hasClients = isAvailable(
  "python3-confluent-kafka",
  Bun.which(PYTHON) !== null && Bun.spawnSync([PYTHON, "-c", "import confluent_kafka"]).success,
);

type Row = readonly [partition: number, offset: number, number: number];

/** All that `kafka-clients.py` has printed so far. */
interface Said {
  acknowledged: number;
  read: number;
  members: number;
  summary?: { sent: number; acknowledged: Row[]; read: Row[]; log: Row[]; errors: string[] };
}

async function createTopic(cluster: Cluster): Promise<void> {
  const body = JSON.stringify({ name: TOPIC, partitions: PARTITIONS });
  await cluster.until("the topic exists", async () => {
    const reply = await (await cluster.leader()).ask("/broker/topics", { method: "POST", body });
    return reply.ok ? true : undefined;
  });
}

/** Starts the producer and the group. */
function startClients(cluster: Cluster, addresses: readonly string[]) {
  const script = join(import.meta.dir, "../../kafka/kafka-clients.py");
  const child = Bun.spawn([PYTHON, script, addresses.join(), TOPIC, `${PARTITIONS}`], {
    stdin: "pipe",
  });
  const said: Said = { acknowledged: 0, read: 0, members: 0 };
  createInterface({ input: Readable.from(child.stdout) }).on("line", (line) =>
    Object.assign(said, JSON.parse(line)),
  );
  return {
    /** Waits until three members have partitions, and the group has read records that are written from now on. */
    async progress(): Promise<void> {
      const wanted = said.acknowledged + 500;
      await cluster.until("the clients go on", () =>
        said.members === 3 && said.read >= wanted ? true : undefined,
      );
    },
    /** Ends the clients, and checks what they have seen. */
    async check(): Promise<void> {
      await child.stdin.end();
      const summary = await cluster.until("the clients end", () => said.summary);
      const { sent, acknowledged, read, log, errors } = summary;
      // The producer sends number n to partition n mod 3, so only one log is right.
      const rowOf = (n: number): string => `${n % PARTITIONS},${Math.floor(n / PARTITIONS)},${n}`;
      const wanted = new Set(Array.from({ length: sent }, (_, n) => rowOf(n)));
      expect(errors).toEqual([]);
      for (const [name, rows] of Object.entries({ acknowledged, log, read })) {
        const wrong = wanted.symmetricDifference(new Set(rows.map(String)));
        expect({ name, wrong: [...wrong].slice(0, 10) }).toEqual({ name, wrong: [] });
      }
      expect([acknowledged.length, log.length]).toEqual([sent, sent]);
      console.log(`${sent} records, ${read.length - sent} of them read again by the group`);
    },
    async [Symbol.asyncDispose](): Promise<void> {
      child.kill("SIGKILL");
      await child.exited;
    },
  };
}

describe.if(hasClients)("an idempotent producer and a group of three", () => {
  test(`lose, double and reorder nothing while the leader is killed ${ROUNDS} times`, async () => {
    const [made, addresses] = await kafkaCluster();
    await using cluster = made;
    for (const node of cluster.nodes) node.start();
    await cluster.ready();
    await createTopic(cluster);
    await using clients = startClients(cluster, addresses);
    await clients.progress();

    for (let round = 0; round < ROUNDS; round++) {
      const leader = await cluster.leader();
      await leader.kill();
      await clients.progress();
      leader.start();
      await cluster.ready();
    }

    await clients.check();
    await cluster.same();
  });
});

test("a follower has a topic created, and sends its readers and writers to the leader", async () => {
  const [made, addresses] = await kafkaCluster();
  await using cluster = made;
  for (const node of cluster.nodes) node.start({ RF_HTTP_THREADS: "2" });
  await cluster.ready();
  const [leader, follower] = [await cluster.leader(), await cluster.follower()];
  const clientOf = ({ number }: ClusterNode): KafkaClient => {
    const [host = "", port] = (addresses[number] ?? "").split(":");
    return new KafkaClient(connect({ host, port: Number(port) }));
  };
  const { brokers, topics } = await cluster.until(
    "the topic is listed with its leader",
    async () => {
      using client = clientOf(follower);
      const reply = await client
        .ask(METADATA, { topics: [{ name: "wanted" }], mayCreate: true })
        .catch(() => undefined);
      return reply?.brokers.length === 3 && reply.topics[0]?.partitions[0]?.error === 0
        ? reply
        : undefined;
    },
  );
  const named = brokers.find(({ id }) => id === only(topics).partitions[0]?.leaderId);
  expect(`${named?.host}:${named?.port}`).toBe(addresses[leader.number] ?? "");

  using wrong = clientOf(follower);
  using right = clientOf(leader);
  const records = randomRecords(new Prng(1), 500);
  expect((await wrong.produce("wanted", 0, records)).error).toBe(CODE.notLeader);
  expect((await wrong.fetch("wanted", 0, 0)).error).toBe(CODE.notLeader);
  expect(await right.produce("wanted", 0, records)).toMatchObject({ error: 0, offset: 0 });
  const { records: read } = await right.fetch("wanted", 0, 0, { maxBytes: 8 << 20 });
  expect(read).toEqual(expected(records) as never);
});

// The traffic beside a load that fills the memory.

import assert from "node:assert/strict";
import { Kafka, logLevel } from "kafkajs";
import { CREATE_TOPICS } from "../../src/server/kafka/admin/topics.ts";
import { waitUntil } from "../../test/support/process/node.ts";
import { readFrom } from "../../test/support/process/node-client.ts";
import { GROUPS } from "../growth/groups.ts";
import { PARSERS } from "../growth/parsers.ts";
import { REQUESTS } from "../growth/requests.ts";
import { createTopics, range, type Subject } from "../growth/subject.ts";
import { ask } from "./owners.ts";

const topic = "orders";

/** Starts an idempotent producer and a consumer group of kafkajs, and SQL over their records. */
export async function startNeighbours(subject: Subject & { readonly port: number }) {
  await createTopics(subject, [topic]);
  const kafka = new Kafka({ brokers: [`127.0.0.1:${subject.port}`], logLevel: logLevel.NOTHING });
  const [producer, consumer] = [
    kafka.producer({ idempotent: true }),
    kafka.consumer({ groupId: "shop" }),
  ];
  const counts = { sent: 0, read: 0, queries: 0, refusedQueries: 0 };
  await producer.connect();
  await consumer.subscribe({ topic, fromBeginning: true });
  await consumer.run({
    eachMessage: async ({ message }) => {
      if (Number(message.value) === counts.read) counts.read += 1;
    },
  });
  let isStopping = false;
  const repeat = async (pauseMs: number, work: () => Promise<void>) => {
    for (; !isStopping; await Bun.sleep(pauseMs)) await work();
  };
  const loops = Promise.all([
    repeat(100, async () => {
      await producer.send({
        topic,
        messages: range(50, (i) => ({ value: `${counts.sent + i}`.padEnd(200) })),
      });
      counts.sent += 50;
    }),
    repeat(3000, async () => {
      const reply = await ask(subject, "/broker/sql", `select count(*) from ${topic}`);
      counts[reply === undefined ? "refusedQueries" : "queries"] += 1;
    }),
  ]);
  return {
    async stop() {
      isStopping = true;
      await loops;
      await waitUntil("the group has read all", () => counts.read === counts.sent || undefined);
      await Promise.all([producer.disconnect(), consumer.disconnect()]);
      return counts;
    },
    /** Checks that a node has each record once. */
    async verify({ url }: Subject) {
      let next = 0;
      for await (const page of readFrom(url, topic, 0, 0))
        for (const { value } of page) assert.equal(Number(value), next++);
      assert.equal(next, counts.sent);
    },
  };
}

/** Sends the single requests of `growth.ts`. Their topics may exist or be refused, and so may they. */
export async function sendLargest(subject: Subject & { readonly peak: { mib: number } }) {
  const outcome = { served: 0, refused: 0, worst: "" };
  const single = GROUPS.filter(({ name }) => /^[A-Z]/.test(name));
  for (const { name, prepare } of [...REQUESTS, ...single, ...PARSERS]) {
    using kafka = await subject.connect();
    const [inner, peakMib] = [kafka.ask.bind(kafka), subject.peak.mib];
    Object.assign(kafka, {
      ask: (...given: Parameters<typeof inner>) =>
        given[0].name === CREATE_TOPICS.name ? { topics: [] } : inner(...given),
    });
    const ended = prepare({ ...subject, kafka }).then((work) => work());
    outcome[
      await ended.then(
        () => "served" as const,
        () => "refused" as const,
      )
    ] += 1;
    if (subject.peak.mib > peakMib) outcome.worst = name;
  }
  return outcome;
}

// The jobs that `growth.ts` runs at their usual size and at ten times that.

import { ALTER_CONFIGS } from "../../src/server/kafka/admin/settings.ts";
import { FETCH } from "../../src/server/kafka/fetch.ts";
import { DESCRIBE_GROUPS } from "../../src/server/kafka/groups/directory.ts";
import { OFFSET_COMMIT } from "../../src/server/kafka/groups/offsets.ts";
import { INIT_PRODUCER_ID } from "../../src/server/kafka/transactions.ts";
import { requestFrame } from "../../test/support/kafka.ts";
import { waitUntil } from "../../test/support/process/node.ts";
import { metrics } from "../../test/support/process/node-client.ts";
import { createTopics, mustSucceed, range, type Subject, send, type Work } from "./subject.ts";

interface Job {
  readonly name: string;
  /** @param scale 1 or 10. */
  prepare(subject: Subject, scale: number): Promise<Work>;
}

/** Makes so many requests, over enough connections that their commits share log entries. */
async function inParallel(
  { connect }: Subject,
  count: number,
  ask: (kafka: Subject["kafka"], i: number) => Promise<void>,
): Promise<void> {
  let next = 0;
  await Promise.all(
    range(50, async () => {
      for (const kafka = await connect(); next < count; ) await ask(kafka, next++);
    }),
  );
}

export const JOBS: readonly Job[] = [
  {
    name: "DescribeGroups: 1,000 idle groups, 200 topics",
    async prepare(subject, scale) {
      const topics = range(200 * scale, (i) => `t${i}`);
      const groups = range(1000 * scale, (i) => `g${i}`);
      await createTopics(subject, topics);
      await inParallel(subject, groups.length, async (kafka, i) => {
        const own = { name: topics[i % topics.length], partitions: [{ partition: 0 }] };
        const reply = await kafka.ask(OFFSET_COMMIT, { group: groups[i], topics: [own] });
        mustSucceed(reply.topics.flatMap(({ partitions }) => partitions));
      });
      return async () => mustSucceed((await subject.kafka.ask(DESCRIBE_GROUPS, { groups })).groups);
    },
  },
  {
    name: "1,000 new transactional ids",
    prepare: async (subject, scale) => () =>
      inParallel(subject, 1000 * scale, async (kafka, i) =>
        mustSucceed([await kafka.ask(INIT_PRODUCER_ID, { id: `id${i}`, timeoutMs: 60_000 })]),
      ),
  },
  {
    name: "compaction: 200,000 keys, each written twice",
    async prepare(subject, scale) {
      const keys = 200_000 * scale;
      // The policy comes later, so that no pass begins early.
      await createTopics(subject, ["t"]);
      for (let first = 0; first < 2 * keys; first += 10_000) {
        const records = range(10_000, (i) => `{"key":"key-${(first + i) % keys}","value":"value"}`);
        await send(subject, "POST", "/broker/topics/t/produce-batch", `{"records":[${records}]}`);
      }
      const settings = [{ name: "cleanup.policy", value: "compact" }];
      return async () => {
        const resources = [{ type: 2, name: "t", settings }];
        mustSucceed((await subject.kafka.ask(ALTER_CONFIGS, { resources })).resources);
        await send(subject, "POST", "/admin/compact");
        await waitUntil("the replaced records are gone", async () => {
          await Bun.sleep(250);
          const [removed] = await metrics(subject.url, ["ayder_compaction_removed_records_total"]);
          return removed === keys || undefined;
        });
      };
    },
  },
  {
    name: "100 writes beside 100 fetches that wait on 511 other partitions",
    async prepare(subject, scale) {
      await createTopics(subject, ["a", "b"], 256);
      const places = (count: number) => range(count, (index) => ({ index, maxBytes: 1 << 20 }));
      const topics = [
        { name: "a", partitions: places(256) },
        { name: "b", partitions: places(255) },
      ];
      const wait = { replicaId: -1, waitMs: 30_000, minBytes: 1, maxBytes: 1 << 20, topics };
      const frame = requestFrame(FETCH, wait);
      for (let i = 0; i < 100 * scale; i++) (await subject.connect()).socket.write(frame);
      await waitUntil("the fetches wait", async () => {
        const [waiting] = await metrics(subject.url, ["ayder_http_long_polls"]);
        return waiting === 100 * scale || undefined;
      });
      return async () => {
        for (let i = 0; i < 100; i++)
          mustSucceed([await subject.kafka.produce("b", 255, [{ value: "v" }])]);
      };
    },
  },
];

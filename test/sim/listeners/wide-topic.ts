// A topic with dozens of partitions and small records, which Kafka's Fetch and HTTP's consume read all at once.

import { deepStrictEqual, ok } from "node:assert";
import { FETCH } from "../../../src/server/kafka/fetch.ts";
import { type KafkaClient, only } from "../../support/kafka.ts";
import { decodeBatches } from "../../support/kafka-batch.ts";
import type { Prng } from "../../support/prng.ts";
import type { HttpRequest } from "./http-requests.ts";

/** No drawn request names this topic. */
export const WIDE_TOPIC = "team.wide";
/** Enough records to fill two segments. */
const WRITES = 16;
const RECORDS_PER_WRITE = 60;

interface Reach {
  /** Sends a request to the leader. */
  readonly call: (request: HttpRequest) => Promise<unknown>;
  readonly connect: () => KafkaClient;
}

interface Page {
  readonly messages: { partition: number; offset: number; timestamp_ms: number; value: string }[];
  readonly next_offsets: Readonly<Record<string, number>>;
}

/** A record as `offset time value`, by partition. */
type Shown = string[][];

/** Writes the topic. Returns a function that reads it again, and demands the same records with the same times. */
export async function writeWideTopic(prng: Prng, { call, connect }: Reach) {
  const pick = (...choices: number[]): number => choices[prng.below(choices.length)] as number;
  const partitions = pick(24, 40, 70);
  const lists = (): Shown => Array.from({ length: partitions }, () => []);
  await call({ method: "POST", path: "/broker/topics", body: { name: WIDE_TOPIC, partitions } });
  const values = lists();
  for (let i = 0; i < WRITES; i++) {
    const produce = Array.from({ length: RECORDS_PER_WRITE }, (_, place) => {
      const [partition, value] = [prng.below(partitions), `${i}/${place}`.padEnd(100, "-")];
      values[partition]?.push(value);
      return { topic: WIDE_TOPIC, partition, value };
    });
    await call({ method: "POST", path: "/broker/txn", body: { produce } });
  }

  const consume = async (limit: number): Promise<Shown> => {
    const shown = lists();
    const path = "/broker/consume/:topic/:group";
    const params = { topic: WIDE_TOPIC, group: "wide" };
    for (let query = {}; ; ) {
      const page = (await call({
        method: "GET",
        path,
        params,
        query: { ...query, limit },
      })) as Page;
      if (page.messages.length === 0) return shown;
      for (const { partition, offset, timestamp_ms: timeMs, value } of page.messages)
        shown[partition]?.push(`${offset} ${timeMs} ${value}`);
      const offsets = Object.entries(page.next_offsets).map((pair) => pair.join(":"));
      query = { offsets: offsets.join() };
    }
  };
  const written = await consume(1000);
  const valuesIn = (own: string[]) => own.map((record) => record.split(" ")[2]);
  deepStrictEqual(written.map(valuesIn), values, "A consume of a wide topic has other records");

  const fetchFrom = async (starts: readonly number[]): Promise<Shown> => {
    const [kafka, shown, offsets] = [connect(), lists(), [...starts]];
    const [maxBytes, ownBytes] = [pick(3000, 20_000, 1 << 20), pick(1, 500, 1 << 20)];
    while (offsets.some((offset, index) => offset < (written[index]?.length ?? 0))) {
      const wanted = offsets.map((offset, index) => ({ index, offset, maxBytes: ownBytes }));
      const topics = [{ name: WIDE_TOPIC, partitions: wanted }];
      const reply = await kafka.ask(FETCH, { maxBytes, topics });
      const before = offsets.join();
      for (const { index, records, startOffset } of only(reply.topics).partitions) {
        for (const { offset, timeMs, value } of decodeBatches(records ?? null)) {
          shown[index]?.push(`${offset} ${timeMs} ${Buffer.from(value ?? [])}`);
          offsets[index] = offset + 1;
        }
        offsets[index] = Math.max(offsets[index] ?? 0, startOffset);
      }
      ok(offsets.join() !== before, "A fetch of a wide topic gets no record");
    }
    return shown;
  };

  /** A drawn rule of retention for all topics may delete records, also between two pages. */
  const judge = async (what: string, shown: Shown): Promise<void> => {
    const left = await consume(1000);
    for (const [partition, own] of shown.entries()) {
      const all = written[partition] ?? [];
      const start = all.length - (left[partition]?.length ?? 0);
      const wanted = all.filter((record, offset) => offset >= start || own.includes(record));
      deepStrictEqual(own, wanted, `${what} of a wide topic has other records in ${partition}`);
    }
  };
  return async (): Promise<void> => {
    await judge("A consume", await consume(pick(50, 200, 1000)));
    await judge("A fetch", await fetchFrom(written.map(() => 0)));
  };
}

// Reads partition 0 of a topic as a consumer of Kafka with `read_committed`.

import { expect } from "bun:test";
import { FETCH } from "../../src/server/kafka/fetch.ts";
import { type KafkaClient, only } from "../support/kafka.ts";
import { batchesIn, decodeBatches } from "../support/kafka-batch.ts";

const READ_COMMITTED = 1;

export async function fetchCommitted(client: KafkaClient, name: string, offset: number) {
  const limits = { waitMs: 0, minBytes: 0, maxBytes: 1 << 20 };
  const topics = [{ name, partitions: [{ index: 0, offset, maxBytes: limits.maxBytes }] }];
  const request = { ...limits, replicaId: -1, isolation: READ_COMMITTED, topics };
  const part = only(only((await client.ask(FETCH, request)).topics).partitions);
  expect(part.error, `A fetch of ${name} at ${offset}`).toBe(0);
  return part;
}

/** A batch can end with offsets that have no record. */
const endOf = ({ bytes }: { bytes: Buffer }): number =>
  Number(bytes.readBigInt64BE(0)) + bytes.readInt32BE(23) + 1;

const text = (bytes: Buffer | null): string | null => bytes?.toString("latin1") ?? null;

/** The records up to the last stable offset. Throws if a consumer would not get there. */
export async function committedRecords(client: KafkaClient, name: string) {
  const found = [];
  for (let offset = 0, emptyReplies = 0; ; ) {
    const { records, stableOffset } = await fetchCommitted(client, name, offset);
    const page = decodeBatches(records ?? new Uint8Array(0));
    found.push(...page.filter((record) => record.offset >= offset));
    const next = Math.max(offset, ...batchesIn(records).map(endOf));
    if (next >= stableOffset) break;
    // Records from the bucket can take several fetches.
    if (next === offset) await Bun.sleep(++emptyReplies);
    expect(emptyReplies, `A consumer of ${name} is stuck at ${offset}`).toBeLessThan(150);
    offset = next;
  }
  return found.map((record) => ({
    ...record,
    key: text(record.key),
    value: text(record.value),
    headers: record.headers.map((header) => header.map(text)),
  }));
}

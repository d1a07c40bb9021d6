// The results of a batch as they are stored with its idempotency key. A repeated request brings its records again, so only
// what cannot be computed from them is stored: a few bytes per partition, and a few per record that was not appended.
//
//   varints: partitions of the topic | its rotation | number of exceptions | exceptions | first offset of each partition used
//   exception: index of the record | 0 refused, or 1 or 2 as `duplicate` | partition and offset, unless refused

import type { BatchRecord, BatchRequest, BatchResult } from "../../base/model/batch.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import { DUPLICATE, isRepeat } from "../../base/model/produce.ts";
import { putVarint, varintSize } from "../../base/model/record.ts";
import { noSuchPartition, type Topic } from "../topics/mod.ts";
import { nextPartition, type Spread } from "./produce.ts";
import { contentBytes, settingsRefusal } from "./record-rules.ts";

/** Upper bound of the bytes of a batch's encoded results. */
export const resultsBytesMax = (records: number): number => 8 + 13 * records;

/** Why a record cannot be stored in a topic; undefined when it can. */
export function recordRefusal(
  record: BatchRecord,
  topic: Pick<Topic, "name" | "partitions" | "settings">,
  bytesMax: number,
): Refusal | undefined {
  const { value, partition } = record;
  if (partition >= topic.partitions) return noSuchPartition(topic, partition);
  if (value.length <= bytesMax) return settingsRefusal(topic, record.key, contentBytes(record));
  return refuse("payload_too_large", `Value has ${value.length} bytes: the limit is ${bytesMax}`);
}

/** Encodes the results of a batch. @param before The topic's state before the first record was placed. */
export function encodeResults(
  results: readonly BatchResult[],
  before: Omit<Spread, "settings">,
): Uint8Array {
  const exceptions: number[] = [];
  const firstOffsets: number[] = [];
  const isUsed: boolean[] = [];
  let count = 0;
  for (let i = 0; i < results.length; i++) {
    const result = results[i] as BatchResult;
    if ("code" in result) {
      count += 1;
      exceptions.push(i, 0);
    } else if (isRepeat(result.duplicate)) {
      count += 1;
      exceptions.push(i, result.duplicate, result.partition, result.offset);
    } else if (isUsed[result.partition] !== true) {
      isUsed[result.partition] = true;
      firstOffsets.push(result.offset);
    }
  }
  const numbers = [before.partitions, before.rotation, count].concat(exceptions, firstOffsets);
  const bytes = new Uint8Array(numbers.reduce((sum, number) => sum + varintSize(number), 0));
  let at = 0;
  for (const number of numbers) at = putVarint(bytes, at, number);
  return bytes;
}

const REFUSED_BEFORE = refuse(
  "invalid_parameter",
  "The record was refused when the batch first arrived: for its size, its event time or a missing key",
);

/** Restores the results of a batch from the repeated request. */
export function decodeResults(
  detail: Uint8Array,
  { records, valueBytesMax }: Pick<BatchRequest, "records" | "valueBytesMax">,
  { name, settings }: Pick<Topic, "name" | "settings">,
): BatchResult[] {
  let at = 0;
  const read = (): number => {
    let value = 0;
    for (let scale = 1; ; scale *= 128) {
      const byte = detail[at++] ?? 0;
      value += (byte & 127) * scale;
      if (byte < 128) return value;
    }
  };
  const topic = { name, settings, partitions: read(), rotation: read() };
  const exceptions = new Map<number, BatchResult | undefined>();
  for (let left = read(); left > 0; left--) {
    const i = read();
    const duplicate = read();
    exceptions.set(
      i,
      isRepeat(duplicate) ? { partition: read(), offset: read(), duplicate } : undefined,
    );
  }
  const nextOffsets: number[] = [];
  return records.map((record, i) => {
    if ("code" in record) return record;
    if (exceptions.has(i))
      return exceptions.get(i) ?? recordRefusal(record, topic, valueBytesMax) ?? REFUSED_BEFORE;
    const partition = record.partition >= 0 ? record.partition : nextPartition(topic, record.key);
    const offset = nextOffsets[partition] ?? read();
    nextOffsets[partition] = offset + 1;
    return { partition, offset, duplicate: DUPLICATE.no };
  });
}

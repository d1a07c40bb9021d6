// The bytes that Kafka's classic consumers exchange through their group. Scopes, listings, the exclusion of HTTP members and
// groups with members of both protocols need them. Later versions only append fields. All numbers are big-endian.
//
//   subscription   version i16 | count i32 | count × topic | length i32 | user data | from version 1: owned, as in an assignment | …
//   assignment     version i16 | count i32 | count × (topic | count i32 | count × partition i32) | …
//   topic          length i16 | UTF-8

import { decodeText, encodeText, viewOf } from "../../../base/lib/codecs/bytes.ts";

/** The protocol type of consumers. Kafka Connect and schema registries form groups of other types. */
export const CONSUMER_TYPE = "consumer";

/** The topics of a subscription; undefined if the bytes are not one. */
export function subscribedTopics(subscription: Uint8Array): readonly string[] | undefined {
  return topicsOf(subscription, false)?.topics.map(({ topic }) => topic);
}

/** The partitions of a topic in an assignment, in ascending order. Empty if the bytes are not an assignment. */
export function assignedPartitions(assignment: Uint8Array, name: string): readonly number[] {
  return (topicsOf(assignment, true, 2, encodeText(name))?.topics ?? [])
    .flatMap(({ partitions }) => partitions)
    .filter((partition) => partition >= 0)
    .sort((left, right) => left - right);
}

/** Partitions of a topic, by its name. */
export interface NamedPartitions {
  readonly topic: string;
  readonly partitions: readonly number[];
}

/** The partitions of an assignment; undefined if the bytes are not one. */
export const assignedTopics = (assignment: Uint8Array): readonly NamedPartitions[] | undefined =>
  topicsOf(assignment, true)?.topics;

/** The partitions that a consumer keeps while it joins again. Only cooperative consumers keep any. */
export function ownedTopics(subscription: Uint8Array): readonly NamedPartitions[] {
  const view = viewOf(subscription);
  const end = topicsOf(subscription, false)?.end ?? Infinity;
  if (end + 4 > subscription.length || view.getInt16(0) < 1) return [];
  return topicsOf(subscription, true, end + 4 + Math.max(0, view.getInt32(end)))?.topics ?? [];
}

/** An assignment of version 0, without user data. */
export function encodeAssignment(topics: readonly NamedPartitions[]): Uint8Array {
  const bytes = Buffer.alloc(
    topics.reduce(
      (sum, one) => sum + 6 + Buffer.byteLength(one.topic) + 4 * one.partitions.length,
      10,
    ),
  );
  let at = bytes.writeInt32BE(topics.length, 2);
  for (const { topic, partitions } of topics) {
    at = bytes.writeUInt16BE(Buffer.byteLength(topic), at);
    at = bytes.writeInt32BE(partitions.length, at + bytes.write(topic, at));
    for (const partition of partitions) at = bytes.writeInt32BE(partition, at);
  }
  bytes.writeInt32BE(-1, at);
  return bytes;
}

/** @param only The one name to decode. A listing reads the assignments of all members, so it skips the others. */
function topicsOf(
  bytes: Uint8Array,
  hasPartitions: boolean,
  from = 2,
  only?: Uint8Array,
): { readonly topics: readonly NamedPartitions[]; readonly end: number } | undefined {
  const view = viewOf(bytes);
  let at = from;
  /** Reads a number of items that must all fit into the remaining bytes; -1 if they do not. */
  const count = (width: 2 | 4, itemBytes: number): number => {
    if (at + width > bytes.length) return -1;
    const items = width === 2 ? view.getInt16(at) : view.getInt32(at);
    at += width;
    return at + items * itemBytes <= bytes.length ? items : -1;
  };
  const topics = [];
  const total = count(4, 2);
  if (total < 0) return undefined;
  for (let read = 0; read < total; read++) {
    const length = count(2, 1);
    if (length <= 0) return undefined;
    const start = at;
    at += length;
    const numbers = hasPartitions ? count(4, 4) : 0;
    if (numbers < 0) return undefined;
    if (only !== undefined && (only.length !== length || !isAt(bytes, start, only))) {
      at += 4 * numbers;
      continue;
    }
    const partitions: number[] = [];
    for (; partitions.length < numbers; at += 4) partitions.push(view.getInt32(at));
    topics.push({ topic: decodeText(bytes.subarray(start, start + length)), partitions });
  }
  return { topics, end: at };
}

function isAt(bytes: Uint8Array, start: number, wanted: Uint8Array): boolean {
  for (let i = 0; i < wanted.length; i++) if (bytes[start + i] !== wanted[i]) return false;
  return true;
}

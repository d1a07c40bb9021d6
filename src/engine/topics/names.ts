// The allowed names of topics, consumer groups and namespaces, and the partition that a record key belongs to.

import { crc32, hash32, murmur2 } from "../../base/lib/codecs/checksum.ts";

const NAME = /^[A-Za-z0-9._-]{1,249}$/;

/** The rule for valid topic names, as error messages state it. */
export const NAME_RULE = "must be 1 to 249 characters of A-Z a-z 0-9 . _ - and neither . nor ..";

/** Whether `name` is a valid name of a topic. `.` and `..` are not, because URL parsers remove them from paths. */
export const isName = (name: string): boolean => NAME.test(name) && name !== "." && name !== "..";

// Names of consumer groups and namespaces have no control characters, unpaired surrogates or line breaks, and no invisible
// characters except those that join emoji and letters. U+FFFD is refused too: it stands for bytes that were not valid
// UTF-8.
const LABEL = /^(?:[^\p{Cc}\p{Cf}\p{Cs}\p{Zl}\p{Zp}\ufffd]|[\u200c\u200d]){1,255}$/u;

/** The rule for names of consumer groups and namespaces, as error messages state it. */
export const LABEL_RULE = "must be 1 to 255 printable characters and neither . nor ..";

/**
 * Whether a text is a valid name of a group or a namespace: 1 to 255 printable characters. Two names are the same if their
 * UTF-8 bytes are. `.` and `..` are not allowed, because URLs remove them from a path.
 */
export const isLabel = (text: string): boolean => LABEL.test(text) && text !== "." && text !== "..";

/** What the longest label takes. A group's name is in memory once for each of its partitions. */
const GROUP_NAME_BYTES_MAX = 1020;

/** Whether a Kafka client may name a group so: any text of up to 1,020 bytes. Only the node's own groups begin with U+0000. */
export const isKafkaGroupName = (text: string): boolean =>
  Buffer.byteLength(text) <= GROUP_NAME_BYTES_MAX && text[0] !== "\0";

/** Whether a topic is internal in Kafka. Its clients must not create it here: tools would take the empty topic for Kafka's. */
export const isKafkasOwn = (topic: string): boolean =>
  ["__consumer_offsets", "__transaction_state", "__share_group_state"].includes(topic);

/** The hashes by which a key can choose its partition: Ayder's own, that of Kafka's Java client, and that of librdkafka. */
export const PARTITIONERS = ["xxhash32", "murmur2", "crc32"] as const;

/** The hash by which the keys of a topic choose their partitions. */
export type Partitioner = (typeof PARTITIONERS)[number];

/** The hash of stored data that names none. */
export const UNNAMED_PARTITIONER: Partitioner = "xxhash32";

/** The partition for a record key. docs/design/format.md fixes the algorithms: if one changed, records of one key would be in two partitions. */
export function choosePartition(
  key: Uint8Array,
  partitions: number,
  partitioner: Partitioner,
): number {
  if (partitioner === "xxhash32") return hash32(key) % partitions;
  return (partitioner === "crc32" ? crc32(key) : murmur2(key) & 0x7f_ff_ff_ff) % partitions;
}

// Reads the records of one key.

import type * as Wire from "../server/http/schemas/reply-types.ts";
import type { CallOptions, Cluster } from "./cluster.ts";
import { AyderError } from "./errors.ts";
import { bytesOf, Message } from "./messages.ts";
import { optionCheck } from "./options.ts";
import { queryOf, segmentOf } from "./paths.ts";

/** Where the records of a key are looked for. The deadline holds for each page. */
export interface ByKeyOptions extends CallOptions {
  /**
   * Whether only the partition to which the key hashes is read. That is faster, but misses records that were written with another
   * partition, or before partitions were added.
   */
  readonly keyPartition?: boolean | undefined;
}

/** The selection of one key in a read. */
export interface KeyFilter {
  /** What the read adds to its query. */
  readonly query: string;
  /** A node of an earlier release ignores the query, and sends the records of all keys. */
  readonly has: (message: Message) => boolean;
}

const checkByKey = optionCheck<ByKeyOptions>("messagesByKey", {
  keyPartition: 1,
  signal: 1,
  timeoutMs: 1,
});

/** Throws `TypeError` unless the key is a text or bytes, so that a missing one never selects everything. */
export function keyFilterOf(key: string | Uint8Array | undefined, keyPartition = false): KeyFilter {
  if (typeof key !== "string" && !ArrayBuffer.isView(key))
    throw new TypeError("key must be a text or bytes");
  const bytes = bytesOf(key);
  const encoded = Array.from(bytes, (byte) => `%${byte.toString(16).padStart(2, "0")}`).join("");
  return {
    query: `&key=${encoded}${keyPartition ? "&key_partition=1" : ""}`,
    has: ({ keyBytes }) =>
      keyBytes?.length === bytes.length && bytes.every((byte, i) => byte === keyBytes[i]),
  };
}

/** Yields the records that a key has so far, those of a partition in order. Fails if the topic is deleted meanwhile. */
export async function* messagesByKey(
  cluster: Cluster,
  topic: string,
  key: string | Uint8Array,
  options: ByKeyOptions = {},
): AsyncGenerator<Message, void> {
  checkByKey(options);
  const { keyPartition, ...limits } = options;
  const filter = keyFilterOf(key, keyPartition);
  // A read from given offsets does not use its group.
  const route = `/broker/consume/${segmentOf(topic)}/by-key`;
  const always = {
    encoding: "b64",
    limit: 1000,
    offset: -1,
    strict: 0,
    consistency: "linearizable",
  };
  const origins = new Set<string>();
  const onHeaders = (headers: Headers): void => {
    const topicId = headers.get("ayder-topic-id");
    // A node of 0.10.0 names no topic.
    if (topicId !== null) origins.add(`${headers.get("ayder-log-id")} ${topicId}`);
  };
  for (let offsets: string | undefined; ; ) {
    const path = route + queryOf({ ...always, offsets, existing: offsets && 1 }) + filter.query;
    const page = await cluster.json<Wire.InBase64<Wire.TopicRecords>>({
      path,
      onHeaders,
      ...limits,
    });
    if (origins.size > 1)
      throw new AyderError(
        "topic_not_found",
        `Topic ${topic} was deleted or restored during the read`,
      );
    yield* page.messages.map((wire) => new Message(wire)).filter(filter.has);
    if (!page.truncated) return;
    offsets = Object.entries(page.next_offsets)
      .map((pair) => pair.join(":"))
      .join();
  }
}

// Creates, describes and deletes topics.

import type * as Wire from "../server/http/schemas/reply-types.ts";
import type { CallOptions, Cluster } from "./cluster.ts";
import { checkCall, optionCheck } from "./options.ts";
import { queryOf, segmentOf } from "./paths.ts";

/** The settings of a new topic. */
export interface TopicOptions extends CallOptions {
  /** Default: 8. */
  readonly partitions?: number | undefined;
  /** `rocket` keeps the records only in the memory of the leader. Default: `sealed`. */
  readonly mode?: "sealed" | "rocket" | undefined;
  /** Records older than this are deleted. */
  readonly ttlMs?: number | undefined;
  /** The oldest records of a larger partition are deleted. */
  readonly maxBytes?: number | undefined;
  /** The whole topic is deleted after this time without a write. Default: never. */
  readonly expireAfterMs?: number | undefined;
  /** The hash by which a key chooses its partition. Default: `murmur2`. */
  readonly partitioner?: "xxhash32" | "murmur2" | "crc32" | undefined;
  /** Settings under Kafka's names, such as `cleanup.policy`. */
  readonly settings?: Readonly<Record<string, string>> | undefined;
}

/** A topic, as one node knows it. */
export interface Topic {
  readonly name: string;
  readonly mode: "sealed" | "rocket";
  /** Set if it takes no more records. */
  readonly isClosed?: true;
  /** The earliest time of its expiry, if it has one. */
  readonly expiresAt?: Date;
  /** By partition: its first readable offset, the offset of its next record, and its size. */
  readonly partitions: readonly {
    readonly startOffset: number;
    readonly nextOffset: number;
    readonly bytes: number;
  }[];
}

const checkTopic = optionCheck<TopicOptions>("topics.create", {
  partitions: 1,
  mode: 1,
  ttlMs: 1,
  maxBytes: 1,
  expireAfterMs: 1,
  partitioner: 1,
  settings: 1,
  signal: 1,
  timeoutMs: 1,
});

/** The topics of a cluster. */
export class Topics {
  readonly #cluster: Cluster;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  /** Creates a topic. One that exists keeps its settings, which `differs` names, but gets more partitions if asked. */
  async create(
    name: string,
    given: TopicOptions = {},
  ): Promise<{ readonly partitions: number; readonly differs: readonly string[] }> {
    checkTopic(given);
    const { partitions, mode, ttlMs, maxBytes, expireAfterMs, partitioner, settings, ...options } =
      given;
    const hasRetention = ttlMs !== undefined || maxBytes !== undefined;
    const retention = hasRetention ? { ttl_ms: ttlMs, max_bytes: maxBytes } : undefined;
    const reply = await this.#cluster.heeding<Wire.TopicCreated>({
      ...options,
      path: "/broker/topics",
      body: JSON.stringify({
        name,
        partitions,
        mode,
        retention,
        expire_after_ms: expireAfterMs,
        partitioner,
        settings,
      }),
      isRepeatable: true,
    });
    return { partitions: reply.partitions, differs: reply.differs ?? [] };
  }

  /** Describes a topic. Rejects with `topic_not_found` if there is none. */
  async get(name: string, options?: CallOptions): Promise<Topic> {
    checkCall(options);
    const path = `/broker/topics/${segmentOf(name)}`;
    return topicOf(await this.#cluster.json({ ...options, path }));
  }

  /** Yields all topics, sorted by name. The deadline is that of each page. */
  async *list(options?: CallOptions): AsyncGenerator<Topic, void> {
    checkCall(options);
    let after: string | undefined;
    do {
      const page = await this.#cluster.json<Wire.TopicPage>({
        ...options,
        path: `/broker/topics${queryOf({ after })}`,
      });
      yield* page.topics.map(topicOf);
      after = page.truncated ? page.topics.at(-1)?.topic : undefined;
    } while (after !== undefined);
  }

  /** Closes a topic for good: it takes no more records, and its readers end after the last one. */
  async close(name: string, options?: CallOptions): Promise<void> {
    checkCall(options);
    const path = `/broker/topics/${segmentOf(name)}/close`;
    await this.#cluster.text({ ...options, method: "POST", path, isRepeatable: true });
  }

  /** Deletes a topic with its records. The request is not repeated, because it could hit a new topic of that name. */
  async delete(name: string, options?: CallOptions): Promise<void> {
    checkCall(options);
    const path = `/broker/topics/${segmentOf(name)}`;
    await this.#cluster.text({ ...options, method: "DELETE", path });
  }
}

const topicOf = ({
  topic: name,
  mode,
  partition_details: details,
  closed,
  expires_ms: expiresMs,
}: Wire.Topic): Topic => ({
  name,
  mode,
  ...(closed && { isClosed: true }),
  ...(expiresMs !== undefined && { expiresAt: new Date(expiresMs) }),
  partitions: details.map(({ start_offset: startOffset, next_offset: nextOffset, bytes }) => ({
    startOffset,
    nextOffset,
    bytes,
  })),
});

// Divides the memory of the machine or container into shares, and warns when the settings allow more than there is.
// Query processes have no fixed share: they get what the node leaves at each moment.

import { RESERVED_PART } from "../model/shares.ts";
import type { ConfigNotice } from "./findings.ts";
import {
  GROUPS_MAX,
  HOOK_REQUEST_BYTES,
  KAFKA_BUFFER_BYTES,
  kafkaInputBytes,
  TAIL_BUFFER_BYTES,
  UNVERIFIED_REQUESTS_MAX,
  unverifiedBytes,
  WAITING_READER_BYTES,
  WAITING_READERS_MAX,
  WAITING_READERS_MIN,
} from "./limits.ts";

const MIB = 1 << 20;
/** The runtime, the metadata of topics, write batches, and background jobs such as merges of state files and compaction. */
const RUNTIME_BYTES = 128 * MIB;
const HTTP_THREAD_BYTES = 12 * MIB;
/** The pools of small (4 MiB) and medium buffers (9), sixteen large ones in use (18), and 5 MiB for the blocks of compressed files. */
const READ_BUFFER_BYTES = 36 * MIB;
/** Two million held and one million foreseen messages of 100 bytes, and 100,000 dead jobs with their reasons. */
const QUEUE_BYTES = 380_000_000;
/** 200,000 pairs of idempotent producer and partition, in a buffer that doubles, with their hash table. */
const PRODUCER_BYTES = 32 * MIB;
/** Kafka's open transactions (64 MiB), a million transactional ids (160), and two million ranges in arrays that double (96). */
const TRANSACTION_BYTES = 320 * MIB;
/** The table of compaction by key, with its header. */
const KEY_MAP_BYTES = 16 * MIB;
const GROUP_BYTES = 200;
/** The subscriptions and assignments of Kafka's members (64 MiB), at the leader and in the state, with their rows. */
const MEMBER_BYTES = 144 * MIB;
/** An idempotency key as long as a UUID, with its outcome and its part of the hash table. */
const IDEMPOTENCY_KEY_BYTES = 128;
/** With scopes: the owner of such a key, and its part of the times of the reserved keys. */
const KEY_OWNER_BYTES = 4;
/** An event of a webhook, in a buffer and a hash table that double. */
const HOOK_EVENT_BYTES = 128;

/** The part of the configuration that determines the shares. */
interface MemorySettings {
  readonly memoryBytes: number;
  readonly segmentBytes: number;
  readonly keyBytesMax: number;
  readonly scheduleBytesMax: number;
  readonly rocket: { readonly bytesMax: number };
  readonly inflightBytesMax: number;
  readonly waitingReadersMax: number;
  readonly idempotencyKeysMax: number;
  readonly httpThreads: number;
  readonly bucket?: { readonly memoryBytes: number } | undefined;
  readonly kafka?: object | undefined;
  readonly hooks: readonly unknown[];
  readonly hookEventsMax: number;
  readonly recordBytesMax: number;
  readonly tokens: readonly { readonly scope?: unknown }[];
}

const hasScopes = ({ tokens }: MemorySettings): boolean =>
  tokens.some(({ scope }) => scope !== undefined);

/** A share with the reserves of the scopes on top. Tables that only evict need none. */
const withReserves = (config: MemorySettings, bytes: number): number =>
  hasScopes(config) ? Math.ceil(bytes * (1 + RESERVED_PART)) : bytes;

/** The decompressed source of a rewrite. An archive of small record batches is larger than the segment that they came from. */
export const rewriteBytesOf = ({ segmentBytes, memoryBytes }: MemorySettings): number =>
  Math.floor(Math.min(2 * segmentBytes, memoryBytes / 6));

/** The default number of readers that may wait: those that fit into a twentieth of the memory, within bounds. */
export const waitingReadersOf = (memoryBytes: number): number =>
  Math.min(
    WAITING_READERS_MAX,
    Math.max(WAITING_READERS_MIN, Math.floor(memoryBytes / 20 / WAITING_READER_BYTES)),
  );

/** The memory of a node and its shares. */
export interface MemoryPlan {
  /** Memory of the machine, or the memory limit of the container. */
  readonly limitBytes: number;
  /** The bytes that each owner in the node's process can reach. The names are labels of metrics. */
  readonly shares: Readonly<Record<string, number>>;
}

/** Computes the shares of the memory that a configuration allows. */
export const memoryPlanOf = (config: MemorySettings): MemoryPlan => ({
  limitBytes: config.memoryBytes,
  shares: {
    ...settableShares(config),
    groups: withReserves(
      config,
      GROUPS_MAX * GROUP_BYTES + (config.kafka === undefined ? 0 : MEMBER_BYTES),
    ),
    queues: withReserves(config, QUEUE_BYTES),
    schedules: withReserves(config, config.scheduleBytesMax),
    waiting_readers: withReserves(config, config.waitingReadersMax * WAITING_READER_BYTES),
    producers: PRODUCER_BYTES,
    key_map: KEY_MAP_BYTES,
    rewrite: rewriteBytesOf(config),
    ...(config.kafka && {
      transactions: withReserves(config, TRANSACTION_BYTES),
      kafka_buffers: KAFKA_BUFFER_BYTES,
    }),
  },
});

/**
 * Warns about settings that allow more memory than there is. Groups, queues, producers, transactions, rewrites and the key map are left out:
 * no setting lowers their limits, so the operator of a small node could not remove the warning. So are schedules
 * and waiting readers, of which most nodes have few.
 * @param queryBytes The value of `RF_QUERY_BYTES`, if it is set.
 */
export function memoryNotices(
  config: MemorySettings,
  queryBytes: number | undefined,
): ConfigNotice[] {
  const shares = settableShares(config);
  const bytes = Object.values(shares).reduce((sum, share) => sum + share, 0);
  const { keys, hooks, rocket, requests, replies, idempotency_keys: idempotency } = shares;
  const memory = `the machine or container has ${inMib(config.memoryBytes)}`;
  const messages: string[] = [];
  if (bytes > config.memoryBytes)
    messages.push(
      `The settings let the node take ${inMib(bytes)}, but ${memory}. Add memory, or lower RF_KV_BYTES (${inMib(keys)}), RF_ROCKET_BYTES (${inMib(rocket)}), RF_INFLIGHT_BYTES (${inMib(requests + replies)} for requests and replies) or RF_IDEMPOTENCY_KEYS_MAX (${inMib(idempotency)})${hooks > 0 ? `, or RF_HOOK_EVENTS_MAX (${inMib(hooks)})` : ""}`,
    );
  if (queryBytes !== undefined && queryBytes + RUNTIME_BYTES > config.memoryBytes)
    messages.push(
      `RF_QUERY_BYTES allows ${inMib(queryBytes)}, but ${memory}: a query gets only the memory that the node leaves`,
    );
  return messages.map((message) => ({
    level: "warn",
    event: "memory_overcommitted",
    fields: { message },
  }));
}

const settableShares = (config: MemorySettings) => ({
  keys: withReserves(config, config.keyBytesMax),
  rocket: config.rocket.bytesMax,
  requests: withReserves(config, config.inflightBytesMax),
  replies: withReserves(config, config.inflightBytesMax),
  idempotency_keys:
    config.idempotencyKeysMax * (IDEMPOTENCY_KEY_BYTES + (hasScopes(config) ? KEY_OWNER_BYTES : 0)),
  kafka_input:
    config.kafka === undefined ? 0 : withReserves(config, kafkaInputBytes(config.inflightBytesMax)),
  kafka_waiting:
    config.kafka === undefined ? 0 : withReserves(config, kafkaInputBytes(config.inflightBytesMax)),
  bucket: config.bucket?.memoryBytes ?? 0,
  hooks: config.hooks.length === 0 ? 0 : hookBytes(config),
  tail_buffer: TAIL_BUFFER_BYTES,
  read_buffers: READ_BUFFER_BYTES + (config.kafka === undefined ? 0 : openedBytesOf(config)),
  // The bodies of finished requests stay in memory until the next garbage collection.
  other: RUNTIME_BYTES + config.inflightBytesMax + config.httpThreads * HTTP_THREAD_BYTES,
});

/** The memory for the records of whole Kafka batches that reads have opened. */
export const openedBytesOf = ({
  inflightBytesMax,
}: Pick<MemorySettings, "inflightBytesMax">): number =>
  Math.min(64 * MIB, Math.max(8 * MIB, inflightBytesMax / 4));

/** The remembered events of webhooks, and each thread's unverified requests. */
const hookBytes = (config: MemorySettings): number =>
  withReserves(config, config.hookEventsMax * HOOK_EVENT_BYTES) +
  (config.httpThreads + 1) *
    (unverifiedBytes(config.recordBytesMax) + UNVERIFIED_REQUESTS_MAX * HOOK_REQUEST_BYTES);

const inMib = (bytes: number): string => `${Math.round(bytes / MIB)} MiB`;

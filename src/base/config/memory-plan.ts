// Lists the most memory that each owner can take, and warns about a setting that cannot fit.
//
// The plan reserves nothing: its `shares` are the upper bounds of the single owners, and their sum
// can exceed the memory. `pool-size.ts` has the sizes that are enforced. Query processes have no
// fixed share, because they get what the node leaves at each moment.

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
import { type PoolSettings, poolSizeOf } from "./pool-size.ts";

const MIB = 1 << 20;
/** Two write buffers, which the writes under way take anyway. */
const TAIL_BYTES_MIN = 8 * MIB;
/** The pools of small (4 MiB) and medium buffers (9), sixteen large ones in use (18), and 5 MiB for the blocks of compressed files. */
const READ_BUFFER_BYTES = 36 * MIB;
/** Two million held and one million foreseen messages of 100 bytes, 100,000 dead jobs with their reasons, and the cancel marks. */
const QUEUE_BYTES = 440_000_000;
/** 200,000 pairs of idempotent producer and partition, in a buffer that doubles, with their hash table. */
const PRODUCER_BYTES = 32 * MIB;
/** Kafka's open transactions (64 MiB), a million transactional ids (160), and two million ranges in arrays that double (96). */
const TRANSACTION_BYTES = 320 * MIB;
/** The table of compaction by key, with its header. */
const KEY_MAP_BYTES = 16 * MIB;
const GROUP_BYTES = 300;
/** The subscriptions and assignments of Kafka's members (64 MiB), at the leader and in the state, with their rows. */
const MEMBER_BYTES = 144 * MIB;
/** An idempotency key as long as a UUID, with its outcome and its part of the hash table. */
const IDEMPOTENCY_KEY_BYTES = 128;
/** With scopes: the owner of such a key, and its part of the times of the reserved keys. */
const KEY_OWNER_BYTES = 4;
/** An event of a webhook, in a buffer and a hash table that double. */
const HOOK_EVENT_BYTES = 128;

/** The part of the configuration that determines the shares. */
interface MemorySettings extends PoolSettings {
  readonly segmentBytes: number;
  readonly keyBytesMax: number;
  readonly scheduleBytesMax: number;
  readonly rocket: { readonly bytesMax: number };
  readonly inflightBytesMax: number;
  readonly waitingReadersMax: number;
  readonly idempotencyKeysMax: number;
  readonly httpThreads: number;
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

/** The newest log entries that stay in memory. */
export const tailBytesOf = ({ memoryBytes }: MemorySettings): number =>
  Math.min(TAIL_BUFFER_BYTES, Math.max(TAIL_BYTES_MIN, Math.floor(memoryBytes / 64)));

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
    keys: withReserves(config, config.keyBytesMax),
    rocket: config.rocket.bytesMax,
    requests: withReserves(config, config.inflightBytesMax),
    replies: withReserves(config, config.inflightBytesMax),
    idempotency_keys:
      config.idempotencyKeysMax *
      (IDEMPOTENCY_KEY_BYTES + (hasScopes(config) ? KEY_OWNER_BYTES : 0)),
    kafka_input:
      config.kafka === undefined
        ? 0
        : withReserves(config, kafkaInputBytes(config.inflightBytesMax)),
    kafka_waiting:
      config.kafka === undefined
        ? 0
        : withReserves(config, kafkaInputBytes(config.inflightBytesMax)),
    bucket: config.bucket?.memoryBytes ?? 0,
    hooks: config.hooks.length === 0 ? 0 : hookBytes(config),
    tail_buffer: tailBytesOf(config),
    read_buffers: READ_BUFFER_BYTES + (config.kafka === undefined ? 0 : openedBytesOf(config)),
    other: poolSizeOf(config).processBytes + poolSizeOf(config).marginBytes,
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

/** The settings that allow memory, each with the bytes of one of its units. */
const UNIT_BYTES = {
  RF_KV_BYTES: 1,
  RF_SCHEDULE_BYTES: 1,
  RF_ROCKET_BYTES: 1,
  RF_INFLIGHT_BYTES: 1,
  RF_QUERY_BYTES: 1,
  RF_BUCKET_MEMORY_BYTES: 1,
  RF_IDEMPOTENCY_KEYS_MAX: IDEMPOTENCY_KEY_BYTES,
  RF_HOOK_EVENTS_MAX: HOOK_EVENT_BYTES,
  RF_WAITING_READERS_MAX: WAITING_READER_BYTES,
};

/** Warns about each given setting that cannot fit even on an otherwise empty node. */
export function memoryNotices(
  config: MemorySettings,
  given: (setting: keyof typeof UNIT_BYTES) => number | undefined,
): ConfigNotice[] {
  const { limitBytes, marginBytes, processBytes } = poolSizeOf(config);
  const poolBytes = limitBytes - marginBytes - processBytes;
  return Object.entries(UNIT_BYTES).flatMap(([setting, unitBytes]) => {
    const headroomBytes = poolBytes + (setting === "RF_QUERY_BYTES" ? marginBytes : 0);
    const bytes = unitBytes * (given(setting as keyof typeof UNIT_BYTES) ?? 0);
    const message = `${setting} allows ${inMib(bytes)}, but it can get only ${inMib(headroomBytes)} of the node's ${inMib(config.memoryBytes)}`;
    return bytes > headroomBytes
      ? { level: "warn", event: "memory_overcommitted", fields: { message } }
      : [];
  });
}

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

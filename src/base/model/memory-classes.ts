// The tables that draw from the memory pool, by the name of their shared limit, with the bytes of one item.

/** Refused by name when there is no room. */
export const STATE = {
  key_bytes: 1.25,
  schedule_bytes: 1,
  topics: 1400,
  partitions: 200,
  // With the jobs that each queue can always track.
  queues: 28_000,
  groups: 100,
  offset_metadata_bytes: 1,
  cancel_marks: 120,
  hook_events: 128,
  transactional_ids: 200,
  transaction_ranges: 48,
} as const;

/** Stop growing when there is no room, and replace their oldest items. */
const EVICTING = {
  dead_jobs: 400,
  producers: 160,
  idempotency_keys: 128,
  rocket_bytes: 1,
  foreseen_messages: 100,
} as const;

/** Lasts only as long as a job or a client. It may grow beyond a full pool, so that queues drain and clients can come back. */
const WORK = {
  queue_messages: 100,
  waiting_readers: 10_240,
  member_bytes: 2.25,
  transaction_bytes: 1,
} as const;

/** What happens to a table in a full pool. */
export type OwnerClass = "state" | "evicting" | "work";

/** How a table counts in the pool. */
export interface PooledOwner {
  readonly kind: OwnerClass;
  readonly itemBytes: number;
}

const ofClass = (
  kind: OwnerClass,
  tables: Readonly<Record<string, number>>,
): [string, PooledOwner][] =>
  Object.entries(tables).map(([name, itemBytes]) => [name, { kind, itemBytes }]);

/** All of them. */
export const POOLED: ReadonlyMap<string, PooledOwner> = new Map([
  ...ofClass("state", STATE),
  ...ofClass("evicting", EVICTING),
  ...ofClass("work", WORK),
]);

// Limits of the in-memory tables of consumer groups, idempotency keys and queue messages. Production uses `TOPICS_TUNING`.
// The simulators choose small values at random, so that ten groups and keys are enough to reach code that production
// reaches with thousands.

/** Sizes of the in-memory tables of consumer groups, idempotency keys and queue messages. */
export interface TopicsTuning {
  /** Size of a memory page for the committed offsets of consumer groups. One offset with its group's name must fit. */
  readonly groupPageBytes: number;
  /** Maximum number of entries in one block of a topic's sorted list of consumer groups. At least 2. */
  readonly groupBlockAddressesMax: number;
  /** Number of stored consumer groups freed or moved at each offset commit or group deletion, to release deleted groups' memory. At least 4. */
  readonly groupsSweptPerChange: number;
  /** Bytes of a memory page for idempotency keys. A key must fit with its outcome. */
  readonly keyPageBytes: number;
  /** Size in bytes of a memory page for the unsettled messages of work queues. At least 48. */
  readonly queuePageBytes: number;
  /** Initial capacity of a work queue's heap of unsettled messages. */
  readonly queueHeapMin: number;
  /** Number of messages whose time has come that one lease request moves to their next state. At least 1. */
  readonly queueMovedMax: number;
  /** Number of settled queue messages whose lease a node remembers, to answer repeated acknowledgements. */
  readonly settlementsKept: number;
  /** Number of keys of one queue whose lowest merged offset a node remembers. */
  readonly queueMergesKept: number;
  /** Bytes of a memory page for schedules. At least 256. */
  readonly schedulePageBytes: number;
  /** Number of a deleted topic's schedules that one tick or one command frees. */
  readonly schedulesFreedMax: number;
  /** Number of different settings, and of other small values, that topics can share. */
  readonly sharedValuesMax: number;
}

/** The production sizes of the in-memory tables of consumer groups, idempotency keys and queue messages. */
export const TOPICS_TUNING: TopicsTuning = Object.freeze({
  groupPageBytes: 1 << 16,
  groupBlockAddressesMax: 256,
  groupsSweptPerChange: 4,
  keyPageBytes: 1 << 18,
  queuePageBytes: 1 << 16,
  queueMergesKept: 1000,
  queueHeapMin: 16,
  queueMovedMax: 1000,
  settlementsKept: 1 << 16,
  schedulePageBytes: 1 << 16,
  schedulesFreedMax: 200,
  sharedValuesMax: 256,
});

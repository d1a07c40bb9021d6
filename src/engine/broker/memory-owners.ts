// Tells the memory pool who owns the bytes of a broker's state.

import { STATE } from "../../base/model/memory-classes.ts";
import type { MemoryPool } from "../../base/model/memory-pool.ts";
import type { Replica } from "../replica/mod.ts";

type Counted = { readonly bytes: number };
type Owners = Readonly<
  Record<"queues" | "sequences" | "newReaders" | "givenPages", { readonly memoryBytes: number }> &
    Record<"kafkaGroups" | "kafkaTransactions", { counts(): Counted }> & {
      replica: Replica;
      hooks: { usage: Counted };
      rocket: { counts: Counted };
    }
>;

/** Has the pool count a broker's state, and start anew from it in each term as the leader. */
export function joinPool(pool: MemoryPool, broker: Owners): void {
  pool.count(ownersOf(broker));
  broker.replica.leadership.onBegin(() => pool.check(true));
}

/** The bytes of the state, by the names that metrics show. */
function ownersOf(broker: Owners): Readonly<Record<string, () => number>> {
  const { kv, state } = broker.replica;
  return {
    keys: () => kv.memoryBytes - kv.tombstoneBytes,
    tombstones: () => kv.tombstoneBytes,
    idempotency_keys: () => state.keys.memoryBytes,
    groups: () =>
      state.groups.memoryBytes +
      state.groupRows.memoryBytes +
      state.groupStarts.memoryBytes +
      broker.kafkaGroups.counts().bytes +
      broker.newReaders.memoryBytes +
      broker.givenPages.memoryBytes,
    queues: () => broker.queues.memoryBytes + state.queues.size * STATE.queues,
    schedules: () => state.schedules.memoryBytes,
    producers: () => broker.sequences.memoryBytes,
    transactions: () => broker.kafkaTransactions.counts().bytes,
    hooks: () => broker.hooks.usage.bytes,
    topics: () => state.topicCount * STATE.topics + state.partitionCount * STATE.partitions,
    topic_settings: () => state.keyed.memoryBytes,
    rocket: () => broker.rocket.counts.bytes,
  };
}

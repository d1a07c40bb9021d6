// The problems of a node's memory pool.

import type { MemoryPool } from "../../base/model/memory-pool.ts";
import { FULL_PART } from "../../base/model/share-usage.ts";
import type { Problem } from "../../base/model/vitals.ts";
import type { Broker } from "../../engine/broker/mod.ts";
import { counted, duration, problem, size } from "./problems.ts";

/** What lowers the owners that nobody can delete. */
const SETTINGS: Readonly<Record<string, string>> = {
  idempotency_keys: " (RF_IDEMPOTENCY_KEYS_MAX)",
  rocket: " (RF_ROCKET_BYTES)",
};
/** Machines of one type differ a little. */
const EQUAL_PART = 0.95;
const OWNERS_NAMED = 3;
/** A burst that evicts young keys may be over before anyone looks. */
const EVICTION_KEPT_MS = 600_000;

/** @param leaderBytes The memory of the leader, if it is known. */
export function* problemsOfMemory(
  node: string,
  pool: MemoryPool,
  leaderBytes = 0,
): Iterable<Problem> {
  const {
    usedBytes,
    fullBytes,
    isFull,
    size: { limitBytes },
  } = pool;
  if (limitBytes < EQUAL_PART * leaderBytes) {
    const message = `Node ${node} has ${size(limitBytes)} of memory, and must store all that the leader accepts in its ${size(leaderBytes)}. Give all nodes the same, or set RF_MEMORY_BYTES to the smallest on all.`;
    yield problem("memory_below_leader", { node }, message);
  }
  if (!pool.isFilling) return;
  const largest = pool
    .owners()
    .slice(0, OWNERS_NAMED)
    .filter(([, bytes]) => bytes > usedBytes / 100);
  const owners = largest
    .map(([owner, bytes]) => `${owner} ${size(bytes)}${SETTINGS[owner] ?? ""}`)
    .join(", ");
  const effect = `${isFull ? "It is full, so" : "Once it is full,"} new keys, timers and topics are refused, and new dead jobs and idempotency keys evict old ones`;
  const message = `The memory pool of ${node} holds ${size(usedBytes)} of ${size(fullBytes)}: ${owners}. The process is given another ${size(pool.processBytes)}. ${effect}.`;
  yield problem(isFull ? "memory_full" : "memory_filling", { node }, message);
}

/** The problem of a leader that evicts young idempotency keys, or whose memory holds fewer than its settings ask for. */
export function* problemsOfIdempotency(node: string, broker: Broker): Iterable<Problem> {
  const { isLeading, settings, state } = broker.replica;
  const { idempotencyKeysMax, idempotencyTtlMs, keys } = state;
  const isLowered = idempotencyKeysMax < settings.wanted.idempotencyKeysMax;
  if (!isLeading) return;
  const { atMs, ageMs } = state.youngKeyDropped;
  if (broker.now() - atMs < EVICTION_KEPT_MS) {
    const limit = isLowered ? "for which its memory has room" : "of RF_IDEMPOTENCY_KEYS_MAX";
    const message = `Node ${node} has evicted idempotency keys after only ${duration(Math.max(1, ageMs))}, at the limit of ${idempotencyKeysMax} ${limit}. A later retry can be stored twice.`;
    yield problem("idempotency_window_short", { node }, message);
    return;
  }
  if (!isLowered || keys.size < FULL_PART * idempotencyKeysMax) return;
  const windowMs = broker.now() - keys.droppedTagMax;
  if (state.keysDroppedEarly === 0 || windowMs >= idempotencyTtlMs) return;
  const message = `The memory of ${node} has room for ${counted(idempotencyKeysMax, "idempotency key")}. They cover the last ${duration(windowMs)} instead of ${duration(idempotencyTtlMs)}, so a later retry can be stored twice.`;
  yield problem("idempotency_window_short", { node }, message);
}

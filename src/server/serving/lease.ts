// Leases the messages of a work queue to a worker: waits for them, reads their records, and gives back those that are not sent.

import { limits } from "../../base/config/mod.ts";
import type { Result } from "../../base/lib/result.ts";
import { fail } from "../../base/lib/result.ts";
import { ColdFailure, isColdWait } from "../../base/model/cold-reads.ts";
import type { Refusal } from "../../base/model/errors.ts";
import { replyBytesOf } from "../../base/model/header-list.ts";
import type { LeasedMessage, SettlementOutcome } from "../../base/model/queue.ts";
import { RecordCursor } from "../../base/model/record.ts";
import type { Scope } from "../../base/model/scopes.ts";
import type { RecordBatch } from "../../engine/broker/mod.ts";
import { type HeldTopic, outcomeOf } from "./held-topic.ts";
import type { ClientSignal } from "./long-polls.ts";
import type { ServingParts } from "./parts.ts";
import { holdTopic } from "./topic-access.ts";

/** A worker's request for messages. */
export interface LeaseRequest {
  readonly scope: Scope;
  readonly topic: string;
  readonly group: string;
  readonly limit: number;
  readonly leaseMs: number | undefined;
  /** The leases of messages that the worker has finished. */
  readonly acks: readonly string[];
  readonly waitMs: number;
  /** Tells when the worker has disconnected. */
  readonly signal: ClientSignal;
}

/** Encodes leased messages for one protocol. */
export interface LeaseVisitor<T> {
  /** @param cursor At the message's record, whose bytes are valid only during the call. */
  message(message: LeasedMessage, cursor: RecordCursor): void;
  finish(rateLeft?: number): Result<T, Refusal>;
}

const cursor = new RecordCursor();

/**
 * Acknowledges a worker's finished messages and leases more. Rejects when a record is damaged.
 * @param begin Gets the outcome of each acknowledgement, or undefined if there were none.
 */
export async function leaseMessages<T>(
  services: ServingParts,
  { topic, group, limit, leaseMs, acks, waitMs: wantedMs, signal, scope }: LeaseRequest,
  begin: (outcomes: readonly SettlementOutcome[] | undefined) => LeaseVisitor<T>,
): Promise<Result<T, Refusal>> {
  const { broker, lifecycle, longPolls, deadlines, config } = services;
  const waitMs = lifecycle.isStopping ? 0 : Math.min(wantedMs, limits.LONG_POLL_MS_MAX);
  const crowded = waitMs > 0 ? longPolls.refusalOf(scope) : undefined;
  if (crowded !== undefined) return fail(crowded);
  const settlements = acks.map((lease) => ({ kind: "ack" as const, lease }));
  // The worker's acknowledgements and its request for more messages are submitted together, so they share a log entry.
  const settling =
    settlements.length > 0 ? broker.queues.settle({ topic, group, settlements }) : undefined;
  const { leased, leave } = broker.queues.lease({
    topic,
    group,
    limit,
    leaseMs,
    isWaiting: waitMs > 0,
  });
  const end = longPolls.begin(scope, signal, waitMs, leave);
  const coldMs = hasColdRecords(holdTopic(services, topic)) ? limits.COLD_READ_MS_MAX : 0;
  const timeMsMax = waitMs + config.writeTimeoutMs + coldMs;
  const answer = await deadlines.bound(leased, timeMsMax).finally(end);
  const settled = settling && (await deadlines.bound(settling));
  if (!answer.ok) return answer;
  const { topicId, messages, rateLeft } = answer.value;
  if (settled?.ok === false) {
    await release(services, topic, group, messages);
    return settled;
  }
  const visitor = begin(settled?.value);
  // Send no leased messages to a queue worker that has disconnected.
  const giveBack = (left: readonly LeasedMessage[]) => release(services, topic, group, left);
  try {
    // The leases in a deleted topic, or in a replaced log, cannot be given back. The reply has what was read before.
    const held = holdTopic(services, topic);
    if (signal.aborted) await giveBack(messages);
    else if (held?.id === topicId)
      await outcomeOf(visit(services, held, messages, visitor).then(giveBack));
  } catch (error) {
    // An outage of the bucket must not use up the attempts of messages.
    if (error instanceof ColdFailure && error.isRepairing) await giveBack(messages);
    throw error;
  }
  return visitor.finish(rateLeft);
}

function hasColdRecords(topic: HeldTopic | undefined): boolean {
  for (let at = 0; topic !== undefined && at < topic.partitions; at++)
    if (topic.isCold(at, topic.localStart(at) - 1)) return true;
  return false;
}

/**
 * Adds leased messages to the reply until it is large enough, and returns the remaining messages. Leaves out messages
 * whose records were deleted meanwhile. Waits for the bucket only if the reply would be empty otherwise.
 */
async function visit<T>(
  { traffic }: ServingParts,
  topic: HeldTopic,
  messages: readonly LeasedMessage[],
  visitor: LeaseVisitor<T>,
): Promise<readonly LeasedMessage[]> {
  let left = messages;
  let bytes = 0;
  let valueBytes = 0;
  let isEmpty = true;
  const cold: LeasedMessage[] = [];
  while (left.length > 0 && bytes < limits.CONSUME_BYTES_DEFAULT) {
    const { partition, offset } = left[0] as LeasedMessage;
    const run = left.slice(0, runOf(left));
    const maxBytes = limits.CONSUME_STEP_BYTES;
    const batch = topic.read({ partition, offset, maxRecords: run.length, maxBytes });
    const hasLocal = (): boolean => left.some((one) => !topic.isCold(one.partition, one.offset));
    if (isColdWait(batch) && (!isEmpty || hasLocal())) {
      Promise.resolve(batch).catch(() => undefined);
      cold.push(...run);
      left = left.slice(run.length);
      continue;
    }
    const take = ({ slices }: RecordBatch): number => {
      let taken = 0;
      for (const slice of slices) {
        cursor.open(slice);
        // A slice can go on for a whole batch after the last leased record.
        while (taken < run.length && bytes < limits.CONSUME_BYTES_DEFAULT && cursor.next()) {
          const message = run[taken];
          if (message?.offset !== cursor.offset) continue;
          visitor.message(message, cursor);
          bytes += replyBytesOf(cursor);
          valueBytes += cursor.valueEnd - cursor.valueStart;
          taken += 1;
        }
      }
      return taken;
    };
    // Encode the records at once: the bytes of a read are valid only until the next `await`.
    const taken = batch instanceof Promise ? await batch.then(take) : take(batch);
    // If no message was added to the reply, the first message's record was deleted: skip that message.
    left = left.slice(Math.max(taken, 1));
    traffic.of(topic.id).recordsOut += taken;
    isEmpty &&= taken === 0;
  }
  if (valueBytes > 0) traffic.of(topic.id).bytesOut += valueBytes;
  return cold.length === 0 ? left : [...cold, ...left];
}

/** Number of leased messages at the start of the list that have consecutive offsets. */
function runOf(messages: readonly LeasedMessage[]): number {
  const [first] = messages;
  let end = 1;
  while (
    messages[end]?.partition === first?.partition &&
    messages[end]?.offset === (first?.offset ?? 0) + end
  )
    end += 1;
  return end;
}

/** Releases the leases of work queue messages that do not fit into the reply to a lease request. */
async function release(
  { broker, deadlines }: ServingParts,
  topic: string,
  group: string,
  messages: readonly LeasedMessage[],
): Promise<void> {
  if (messages.length === 0) return;
  const settlements = messages.map(({ lease: name }) => ({
    kind: "release" as const,
    lease: name,
  }));
  // Ignore the result of releasing the leases: if that fails, the leases expire anyway.
  await deadlines.bound(broker.queues.settle({ topic, group, settlements }));
}

// Leases the messages of a work queue to a worker: waits for them, reads their records, and gives
// back those that are not sent.
//
// 1. The request's acknowledgements and its lease are submitted together, so they can share an
//    entry.
// 2. `leaseOrWait` first asks without waiting. Only if no message is ready does it take one of the
//    limited slots for long polls, and ask again.
// 3. Once the leases are committed, `fillReply` reads their records, until the reply is full.
// 4. Leased messages that are not in the reply are released, so that they lose no attempt. That
//    includes leases that commit after the deadline, or after the worker has disconnected.
//
// A request whose acknowledgements may be stored is never redirected to another leader. A message
// with a damaged record is not released, so it uses up its attempts and becomes a dead job.

import { limits } from "../../base/config/mod.ts";
import type { Result } from "../../base/lib/result.ts";
import { fail } from "../../base/lib/result.ts";
import { ColdFailure, isColdWait } from "../../base/model/cold-reads.ts";
import { isForLeader, type Refusal, refuse } from "../../base/model/errors.ts";
import { replyBytesOf } from "../../base/model/header-list.ts";
import type { LeasedMessage, SettlementOutcome } from "../../base/model/queue.ts";
import { RecordCursor } from "../../base/model/record.ts";
import type { Scope } from "../../base/model/scopes.ts";
import type { Broker, Portion, QueueName, RecordBatch } from "../../engine/broker/mod.ts";
import type { ServingDependencies } from "./dependencies.ts";
import type { ClientSignal } from "./long-polls.ts";
import type { Claim } from "./permits.ts";
import { outcomeOf, type PinnedSet, PinnedTopic } from "./pinned-topic.ts";
import { holdTopic } from "./topic-access.ts";
import { notConfirmed } from "./write-deadlines.ts";

const CUT_OFF = refuse("not_ready", "The node has lost the lead, and reaches no majority");

/** A worker's request for messages. */
export interface LeaseRequest {
  readonly scope: Scope;
  /** In the order in which they fill the reply. */
  readonly queues: readonly [QueueName, ...QueueName[]];
  readonly limit: number;
  readonly leaseMs: number | undefined;
  /** The leases of messages that the worker has finished, by queue. */
  readonly acks: readonly (QueueName & { readonly leases: readonly string[] })[];
  readonly waitMs: number;
  /** Undefined if the request does not wait. */
  readonly claim: Claim | undefined;
  /** Tells when the worker has disconnected. */
  readonly signal: ClientSignal;
}

/** Encodes leased messages for one protocol. */
export interface LeaseVisitor<T> {
  /** @param cursor At the message's record, whose bytes are valid only during the call. */
  message(message: LeasedMessage, cursor: RecordCursor, queue: QueueName): void;
  /** Counts the memory of the messages so far, and tells whether more may follow. */
  hasRoom(): boolean;
  finish(rateLeft?: number): Result<T, Refusal>;
  /** Gives back the memory of a reply that will not be finished. */
  drop(): void;
}

const cursor = new RecordCursor();

/**
 * Acknowledges a worker's finished messages and leases more. Rejects when a record is damaged.
 * @param begin Gets the outcomes of the acknowledgements, by queue.
 */
export async function leaseMessages<T>(
  services: ServingDependencies,
  request: LeaseRequest,
  begin: (outcomes: readonly (readonly SettlementOutcome[])[]) => LeaseVisitor<T>,
): Promise<Result<T, Refusal>> {
  const { broker, deadlines } = services;
  const { queues, acks, signal, claim } = request;
  // A request that names a missing queue settles nothing.
  const named = acks.length > 0 ? [...queues, ...acks] : [];
  for (const queue of named.filter(({ topic, group }) => !broker.queues.has(topic, group))) {
    const found = await deadlines.bound(broker.queues.settle({ ...queue, settlements: [] }));
    if (!found.ok) return found;
  }
  const permit = claim && services.permits.hold(claim, () => leasing.leave());
  if (permit?.refusal !== undefined) return fail(permit.refusal);
  // The worker's acknowledgements and its request for more messages are submitted together, so they share a log entry.
  const settling = acks.map(({ topic, group, leases }) => {
    const settlements = leases.map((lease) => ({ kind: "ack" as const, lease }));
    return deadlines.bound(broker.queues.settle({ topic, group, settlements }));
  });
  const leasing = leaseOrWait(services, broker, request);
  const answer = await leasing.leased.finally(permit?.release);
  // The worker must not be sent to another leader with acknowledgements that are stored.
  const needsAcks = answer.ok || isForLeader(answer.error);
  const settled = await Promise.all(needsAcks ? settling : []);
  if (!needsAcks) void Promise.allSettled(settling);
  const mayBeStored = settled.some((one) => one.ok || !isForLeader(one.error));
  const unsent: Unsent = new Map();
  let visitor: LeaseVisitor<T> | undefined;
  try {
    if (!answer.ok && !mayBeStored) return answer;
    const refusal = permit?.refusal ?? settled.find((one) => !one.ok)?.error;
    if (refusal !== undefined)
      return fail(mayBeStored && isForLeader(refusal) ? notConfirmed() : refusal);
    visitor = begin(settled.map((one) => (one.ok ? one.value : [])));
    const portions = portionsOf(queues, answer);
    // A worker that has disconnected gets no messages.
    if (!signal.aborted) await fillReply(services, portions, visitor, unsent);
    const ratesLeft = portions.flatMap(({ rateLeft }) => rateLeft ?? []);
    const reply = visitor.finish(ratesLeft.length > 0 ? Math.min(...ratesLeft) : undefined);
    if (!reply.ok) unsent.clear();
    return reply;
  } catch (error) {
    visitor?.drop();
    // A damaged record uses up its attempts, so that it ends as a dead job. An outage of the bucket must not.
    if (error instanceof ColdFailure && error.isRepairing) unsent.clear();
    else for (const queue of queues) unsent.set(queue, []);
    throw error;
  } finally {
    // A lease can also commit after its deadline, as on a node that was stalled. The refusal does not wait for that.
    const releasing = leasing.committed.then((leased) =>
      release(services, portionsOf(queues, leased), unsent),
    );
    if (answer.ok) await releasing;
    else releasing.catch(() => undefined);
  }
}

type Leasing = ReturnType<Broker["queues"]["lease"]>;
type NamedPortion = Portion & { readonly queue: QueueName };
/** The messages of each queue that are left over from the reply. Of a queue that is not listed, none was sent. */
type Unsent = Map<QueueName, readonly LeasedMessage[]>;

function portionsOf(
  queues: LeaseRequest["queues"],
  leased: Awaited<Leasing["leased"]>,
): NamedPortion[] {
  if (!leased.ok) return [];
  return [leased.value, ...leased.value.later]
    .map((portion, i) => ({ ...portion, queue: queues[i] as QueueName }))
    .filter(({ messages }) => messages.length > 0 || queues.length === 1);
}

async function fillReply<T>(
  services: ServingDependencies,
  portions: readonly NamedPortion[],
  visitor: LeaseVisitor<T>,
  unsent: Unsent,
): Promise<void> {
  const sent = { bytes: 0, count: 0 };
  for (const portion of portions) {
    const held = holdTopic(services, portion.queue.topic);
    // The leases in a deleted topic, or in a replaced log, cannot be released. The reply has what was read before.
    unsent.set(portion.queue, []);
    if (held?.id !== portion.topicId) continue;
    const visited = visit(services, held, portion, visitor, sent);
    await outcomeOf(visited.then((left) => void unsent.set(portion.queue, left)));
  }
}

/**
 * Leases the messages that are ready, and waits only if there are none. Without room to wait, a request with acknowledgements gets
 * their outcomes and no message. Any other is refused, because its worker would ask again at once after an empty reply.
 * `leased` has a deadline, and `committed` is the same without one.
 */
function leaseOrWait(
  services: ServingDependencies,
  broker: Broker,
  { queues, limit, leaseMs, acks, waitMs: wantedMs, signal, scope }: LeaseRequest,
): Leasing & { readonly committed: Leasing["leased"] } {
  const { lifecycle, longPolls, deadlines, config } = services;
  const waitMs = lifecycle.isStopping ? 0 : Math.min(wantedMs, limits.LONG_POLL_MS_MAX);
  const [{ topic, group }, ...later] = queues;
  const ask = (isWaiting: boolean): Leasing =>
    broker.queues.lease({ topic, group, later, limit, leaseMs, isWaiting });
  let leasing = ask(false);
  let mayWait = waitMs > 0;
  let isCounted = false;
  const leave = (): void => {
    mayWait = false;
    leasing.leave();
  };
  const end = longPolls.begin(signal, waitMs, leave);
  const leased = leasing.leased.then((ready) => {
    if (!mayWait || !ready.ok) return ready;
    if ([ready.value, ...ready.value.later].some(({ messages }) => messages.length > 0))
      return ready;
    if (acks.length > 0 && !longPolls.hasRoom(scope)) return ready;
    const crowded = longPolls.refusalOf(scope);
    if (crowded !== undefined) return fail(crowded);
    leasing = ask(true);
    isCounted = true;
    longPolls.countPoll(scope, 1);
    // A change of leader ends the wait like a stop. As a refusal, it would go to the next leader and begin there again.
    return leasing.leased.then((waited) => {
      if (waited.ok || !isForLeader(waited.error)) return waited;
      // An empty reply would tell the worker that there is no work, which a node without a majority cannot know.
      return acks.length > 0 || services.liveBroker?.leaderChange.hearsMajority
        ? ready
        : fail(CUT_OFF);
    });
  });
  const isCold = queues.some((queue) => hasColdRecords(holdTopic(services, queue.topic)));
  const coldMs = isCold ? limits.COLD_READ_MS_MAX : 0;
  const bounded = deadlines.bound(leased, waitMs + config.writeTimeoutMs + coldMs).finally(() => {
    end();
    // After the deadline, nobody would send the worker its messages.
    leave();
    if (isCounted) longPolls.countPoll(scope, -1);
  });
  return { leased: bounded, committed: leased, leave };
}

function hasColdRecords(topic: PinnedTopic | undefined): boolean {
  for (let at = 0; topic !== undefined && at < topic.partitions; at++)
    if (topic.isCold(at, topic.localStart(at) - 1)) return true;
  return false;
}

/**
 * Adds leased messages to the reply until it is large enough, and returns the remaining messages. Leaves out messages
 * whose records were deleted meanwhile. Waits for the bucket only if the reply would be empty otherwise.
 */
async function visit<T>(
  { traffic }: ServingDependencies,
  topic: PinnedTopic,
  { queue, messages }: NamedPortion,
  visitor: LeaseVisitor<T>,
  sent: { bytes: number; count: number },
): Promise<readonly LeasedMessage[]> {
  let left = runsOf(messages);
  let { bytes, count } = sent;
  let valueBytes = 0;
  let passedBytes = 0;
  const cold: LeasedMessage[] = [];
  /** Takes the messages off a run that a batch has. */
  const take = (run: Run, { slices }: RecordBatch): void => {
    let taken = 0;
    for (const slice of slices) {
      cursor.open(slice);
      // A slice can go on for a whole batch after the last leased record.
      while (taken < run.length && bytes < limits.CONSUME_BYTES_DEFAULT && cursor.next()) {
        const message = run[taken];
        if (message?.offset !== cursor.offset) continue;
        visitor.message(message, cursor, queue);
        bytes += replyBytesOf(cursor);
        valueBytes += cursor.valueEnd - cursor.valueStart;
        taken += 1;
      }
    }
    // If no message was added to the reply, the first message's record was deleted: skip that message.
    run.splice(0, bytes < limits.CONSUME_BYTES_DEFAULT ? Math.max(taken, 1) : taken);
    traffic.of(topic.id).recordsOut += taken;
    count += taken;
  };
  const isCold = ([first]: Run): boolean => topic.isCold(first.partition, first.offset);
  const readOf = ([{ partition, offset }, ...more]: Run) => {
    const maxBytes = limits.CONSUME_STEP_BYTES;
    return { topic, partition, offset, maxRecords: 1 + more.length, maxBytes };
  };
  const hasRoom = (): boolean =>
    bytes < limits.CONSUME_BYTES_DEFAULT &&
    (count === 0 || (passedBytes < limits.PAGE_PASSED_BYTES && visitor.hasRoom()));
  // Records are encoded at once: the bytes of a read are valid only until the next `await`.
  for (let [first] = left; first !== undefined && hasRoom(); [first] = left) {
    const runs = ofDifferentPartitions(left);
    const end = (set: PinnedSet): void => {
      passedBytes += set.passedBytes;
      for (const [i, batch] of set.batches.entries()) {
        if (batch instanceof Error) throw batch;
        if (batch !== undefined) take(runs[i] as Run, batch);
      }
    };
    const most = { maxRecords: messages.length, maxBytes: limits.CONSUME_STEP_BYTES };
    const set = PinnedTopic.readSet(runs.map(readOf), most);
    if (!(set instanceof Promise)) end(set);
    else if (!isColdWait(set) || (count === 0 && left.every(isCold))) await set.then(end);
    else {
      set.catch(() => undefined);
      cold.push(...first.splice(0));
    }
    left = left.filter((one) => one.length > 0);
  }
  if (valueBytes > 0) traffic.of(topic.id).bytesOut += valueBytes;
  Object.assign(sent, { bytes, count });
  return [...cold, ...left.flat()];
}

/** Leased messages with consecutive offsets. */
type Run = [LeasedMessage, ...LeasedMessage[]];

function runsOf(messages: readonly LeasedMessage[]): Run[] {
  const runs: Run[] = [];
  for (const message of messages) {
    const last = runs.at(-1)?.at(-1);
    const isNext = last?.partition === message.partition && last.offset + 1 === message.offset;
    if (isNext) runs.at(-1)?.push(message);
    else runs.push([message]);
  }
  return runs;
}

/** The first runs, up to the second one of a partition. */
function ofDifferentPartitions(runs: readonly Run[]): Run[] {
  const partitions = new Set<number>();
  const end = runs.findIndex(([first], i) => partitions.add(first.partition).size === i);
  return runs.slice(0, end < 0 ? runs.length : end);
}

/** Releases the messages that no worker has got, so that they lose no attempt. If that fails, their leases expire. */
async function release(
  services: ServingDependencies,
  portions: readonly NamedPortion[],
  unsent: Unsent,
): Promise<void> {
  for (const { queue, topicId, messages } of portions) {
    const { topic, group } = queue;
    const left = unsent.get(queue) ?? messages;
    if (left.length === 0 || holdTopic(services, topic)?.id !== topicId) continue;
    const settlements = left.map(({ lease }) => ({ kind: "release" as const, lease }));
    await services.deadlines.bound(services.broker.queues.settle({ topic, group, settlements }));
  }
}

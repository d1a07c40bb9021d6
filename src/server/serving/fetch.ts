// Decides where a read of a topic starts and when it is answered: immediately, or after a long poll.

import { limits } from "../../base/config/mod.ts";
import type { Result } from "../../base/lib/result.ts";
import { fail } from "../../base/lib/result.ts";
import type { Refusal } from "../../base/model/errors.ts";
import type { Joining, MemberAssignment, Seat } from "../../engine/broker/mod.ts";
import type { ServingDependencies } from "./dependencies.ts";
import type { PagePart } from "./fair-page.ts";
import type { Grant } from "./grant.ts";
import type { Subscribe } from "./long-polls.ts";
import { hasLost, type ReadStart } from "./lost-records.ts";
import type { Claim } from "./permits.ts";
import { outcomeOf, type PinnedTopic } from "./pinned-topic.ts";
import { type ReaderClass, readerClassFor } from "./poll-scheduler.ts";
import { findReadable, noTopic, partitionsOf, readGate } from "./topic-access.ts";

/** A request for the records of one partition or of all. */
export interface FetchRequest {
  readonly grant: Grant;
  /** Its signal tells when the client has disconnected. It is asked for only when the request waits. */
  readonly client: { readonly signal: AbortSignal };
  /** Asked for only when the request waits. */
  readonly claim: () => Claim;
  readonly topic: string;
  readonly group: string;
  /** Undefined: all partitions. */
  readonly partition: number | undefined;
  /** Where to start. Without any of the three: after the group's committed offsets. */
  readonly offset: number | undefined;
  readonly offsets: ReadonlyMap<number, number> | undefined;
  readonly sinceMs: number | undefined;
  /** True: any deleted offset is refused. False: none is. Undefined: only that of a reader which has lost a record. */
  readonly isStrict: boolean | undefined;
  /** Whether a missing topic is an error. */
  readonly needsTopic?: boolean | undefined;
  readonly limit: number;
  readonly minCount: number | undefined;
  readonly waitMs: number;
  readonly lingerMs: number | undefined;
  /** How long a linearizable read may wait for the leader's confirmation; undefined: the read is local. */
  readonly confirmMs: number | undefined;
  /** Whether the request accepts an empty page from a node that has lost its cluster. */
  readonly acceptsStale: boolean;
  /** Set if the reader is a member of the group: it reads only its share of the partitions, from the leader. */
  readonly joining?: Omit<Joining, "topicId" | "group"> | undefined;
  /** Partitions that a member keeps, but does not read. */
  readonly paused?: readonly number[] | undefined;
}

/** The topic of a read, and where its page starts in each partition. */
export interface Fetched {
  readonly topic: PinnedTopic;
  readonly parts: readonly PagePart[];
  /** The partitions in which the page starts behind the wanted offset, which was deleted. */
  readonly skipped: readonly number[];
  /** Whether the reader has nothing left once it has come to the end of `parts`. */
  readonly isLast: boolean;
  /** What a member holds. */
  readonly share?: MemberAssignment | undefined;
}

type Answer<T> = Result<T, Refusal> | Promise<Result<T, Refusal>>;

/** A consume request, which may wait for records as a long poll. */
interface Poll<T> {
  readonly request: FetchRequest;
  readonly answer: (fetched: Fetched | undefined) => Answer<T>;
  /** The deadline of the long poll, as `performance.now()`. */
  readonly endMs: number;
  /** Number of available records at which the long poll returns. */
  readonly wantedRecords: number;
  /** When the long poll ends even with too few records (`linger_ms`). Set when the first record is available. */
  lingerEndMs: number | undefined;
  /** Whether the leader has confirmed that this node is up to date. */
  isConfirmed: boolean;
  /** Set at the first wait. */
  claim?: Claim;
  /** Set once a member has joined. */
  joined?: { readonly joining: Joining; readonly seat: Seat };
}

/** The topic and offsets that were already resolved for a consume request, for example before a long poll. */
interface Known {
  /** Id of the topic when the consume request last looked it up; 0 if the topic did not exist. */
  readonly topicId: number;
  /** The next offset of each partition that the consume request reads; negative: the partition's first readable offset. */
  readonly offsets: readonly number[];
}

/**
 * Waits for the records that a request wants. Returns no promise when it need not wait.
 * @param answer Called in the turn in which the offsets were found, or for a member once they are confirmed; with
 *   undefined when the topic does not exist.
 */
export function fetchRecords<T>(
  services: ServingDependencies,
  request: FetchRequest,
  answer: Poll<T>["answer"],
): Answer<T> {
  const { waitMs, lingerMs, limit, confirmMs } = request;
  const endMs = waitMs === 0 ? 0 : performance.now() + Math.min(waitMs, limits.LONG_POLL_MS_MAX);
  const wantedRecords = Math.min(request.minCount ?? (lingerMs === undefined ? 1 : limit), limit);
  const isConfirmed = confirmMs !== undefined;
  const poll = { request, answer, endMs, wantedRecords, lingerEndMs: undefined, isConfirmed };
  if (!isConfirmed) return beginInTurn(services, poll);
  // Confirm that this node is up to date before looking up the topic: another node may already have a topic that is missing
  // here.
  return services.broker
    .readBarrier(confirmMs)
    .then((confirmed) => (confirmed.ok ? beginInTurn(services, poll) : confirmed));
}

/** The request of a member is also its heartbeat, so it takes no turn before it has joined. */
function beginInTurn<T>(services: ServingDependencies, poll: Poll<T>): Answer<T> {
  const readerClass = classOfPoll(services, poll);
  const turn = readerClass === "member" ? undefined : services.pollScheduler.take(readerClass);
  return turn === undefined ? begin(services, poll) : turn.then(() => begin(services, poll));
}

const classOfPoll = <T>({ liveBroker }: ServingDependencies, { request }: Poll<T>): ReaderClass =>
  request.joining === undefined
    ? readerClassFor(liveBroker, request.topic, request.partition)
    : "member";

/** Starts a consume request. If it has `since`, first converts that time to offsets. */
function begin<T>(services: ServingDependencies, poll: Poll<T>): Answer<T> {
  const { grant, topic: name, partition, sinceMs, acceptsStale } = poll.request;
  if (sinceMs === undefined || readGate(services, acceptsStale) !== undefined)
    return pollTopic(services, poll, undefined);
  const found = findReadable(services, grant, name, partition ?? 0);
  const topic = found.ok ? found.value : undefined;
  if (topic === undefined) return pollTopic(services, poll, undefined);
  return outcomeOf(topic.offsetsSince(partitionsOf(topic, partition), sinceMs)).then((first) =>
    first.ok
      ? pollTopic(services, poll, { topicId: topic.id, offsets: first.value })
      : begin(services, poll),
  );
}

/** Answers a consume request with the available records, or waits and checks again. A missing topic is treated as empty. */
function pollTopic<T>(
  services: ServingDependencies,
  poll: Poll<T>,
  known: Known | undefined,
): Answer<T> {
  const { lifecycle } = services;
  const { request } = poll;
  // When the node stops during a long poll, the client gets an empty reply and can continue with another node.
  const gate =
    known !== undefined && lifecycle.isStopping
      ? undefined
      : readGate(services, request.acceptsStale);
  if (gate !== undefined) return fail(gate);
  const highest = Math.max(request.partition ?? 0, ...(request.offsets?.keys() ?? []));
  const found = findReadable(services, request.grant, request.topic, highest);
  if (!found.ok) return found;
  const topic = found.value;
  if (topic === undefined && request.needsTopic === true)
    return refuseConfirmed(services, poll, () => noTopic(request.topic));
  if (topic === undefined) {
    const stale = staleRefusal(services, request);
    if (stale !== undefined) return fail(stale);
    const nothing = { topicId: 0, offsets: [] };
    const wake = (onTopic: () => void) => services.broker.onTopic(request.topic, onTopic);
    return wait(services, poll, nothing, poll.endMs, wake) ?? poll.answer(undefined);
  }
  topic.isGroupPage = (request.offset ?? request.offsets ?? request.sinceMs) === undefined;
  if ((known ?? request.offset ?? request.offsets) === undefined)
    services.broker.newReaders.note(topic.id, request.group);
  if (request.joining !== undefined) return pollAsMember(services, poll, topic, request.joining);
  const offsets = offsetsOf(services, poll, topic, known);
  return pollPartitions(services, poll, topic, partitionsOf(topic, request.partition), offsets);
}

/** Like `pollTopic`, for the partitions that a member holds now. */
function pollAsMember<T>(
  services: ServingDependencies,
  poll: Poll<T>,
  topic: PinnedTopic,
  member: NonNullable<FetchRequest["joining"]>,
): Answer<T> {
  const { broker } = services;
  const gate = broker.leaderGate();
  if (gate !== undefined) return fail(gate);
  if (poll.joined === undefined) {
    const joining = { ...member, topicId: topic.id, group: poll.request.group };
    const seat = broker.groupMembers.join(joining);
    if (!seat.ok) return seat;
    poll.joined = { joining, seat: seat.value };
  }
  const { joining, seat } = poll.joined;
  const waitMs = Math.max(0, poll.endMs - performance.now());
  const share = broker.groupMembers.assignment(seat, joining, waitMs);
  if (share === undefined) return poll.answer(undefined);
  const paused = new Set(poll.request.paused);
  const partitions = share.partitions.filter((partition) => !paused.has(partition));
  const offsets = share.committed
    .filter((_, i) => !paused.has(share.partitions[i] ?? -1))
    .map((offset, i) =>
      offset < 0 ? (broker.groupMembers.start(joining, partitions[i] ?? 0) ?? -1) : offset + 1,
    );
  return pollPartitions(services, poll, topic, partitions, offsets, share);
}

function pollPartitions<T>(
  services: ServingDependencies,
  poll: Poll<T>,
  topic: PinnedTopic,
  partitions: readonly number[],
  offsets: readonly number[],
  share?: MemberAssignment,
): Answer<T> {
  const { request } = poll;
  const parts: PagePart[] = [];
  const skipped: number[] = [];
  let available = 0;
  for (const [i, partition] of partitions.entries()) {
    const { startOffset, nextOffset } = topic.partition(partition);
    const offset = offsets[i] ?? -1;
    const maySkip = offset < 0 || !(request.isStrict ?? request.sinceMs === undefined);
    if (!maySkip && offset < startOffset) {
      const start = startOf(request, topic, partition, offset);
      if (request.isStrict || hasLost(services.broker, start))
        return refuseStart(services, poll, start, startOffset);
    }
    if (offset >= 0 && offset < startOffset) skipped.push(partition);
    const from = Math.max(offset, startOffset);
    available += topic.recordCount(partition, from);
    parts.push({ partition, nextOffset: from, endOffset: nextOffset, maySkip, lastMs: undefined });
  }
  const wanted = { topicId: topic.id, offsets };
  const isLast = topic.isClosed && areOthersDone(topic, request.group, share && partitions);
  const stale =
    available < poll.wantedRecords && !isLast ? staleRefusal(services, request) : undefined;
  if (stale !== undefined && available === 0) return fail(stale);
  // A closed topic gets no more records, so only a member without any has something to wait for.
  const mayWait = !stale && !isLast && !(topic.isClosed && available > 0);
  const waiting = !mayWait
    ? undefined
    : waitForMore(services, poll, topic, wanted, parts, available);
  if (waiting !== undefined) return waiting;
  const answer = answerOf(services, poll, { topic, parts, skipped, share, isLast });
  if (!(answer instanceof Promise)) return answer;
  // A consumer follows the topic's name, so a page that is overtaken begins again with a new handle.
  return outcomeOf(answer).then((page) =>
    page.ok ? page.value : pollTopic(services, poll, wanted),
  );
}

/** A member must stay while its group has records left in other partitions, because it may still get those. */
const areOthersDone = (
  topic: PinnedTopic,
  group: string,
  own: readonly number[] | undefined,
): boolean =>
  own === undefined ||
  partitionsOf(topic, undefined).every(
    (at) =>
      own.includes(at) ||
      topic.recordCount(at, topic.broker.groupPosition(topic.id, at, group)) === 0,
  );

/** A stopping node ends its long polls with an empty page. */
const staleRefusal = (
  services: ServingDependencies,
  { acceptsStale }: FetchRequest,
): Refusal | undefined =>
  acceptsStale || services.lifecycle.isStopping ? undefined : services.broker.staleGate();

function startOf(
  request: FetchRequest,
  { id: topicId }: PinnedTopic,
  partition: number,
  offset: number,
): ReadStart {
  const asked = request.offsets?.get(partition) ?? request.offset ?? request.sinceMs;
  return { topicId, partition, offset, group: asked === undefined ? request.group : undefined };
}

/** A follower may not know yet that a group was moved past its loss, so it first catches up. */
function refuseStart<T>(
  services: ServingDependencies,
  poll: Poll<T>,
  start: ReadStart,
  startOffset: number,
): Answer<T> {
  const refusal = (): Refusal => services.lostReaders.refuse(start, startOffset);
  return start.group === undefined ? fail(refusal()) : refuseConfirmed(services, poll, refusal);
}

/** Refuses a request if this node is known to be up to date. Otherwise it catches up, and begins the request again. */
function refuseConfirmed<T>(
  services: ServingDependencies,
  poll: Poll<T>,
  refusal: () => Refusal,
): Answer<T> {
  if (poll.isConfirmed) return fail(refusal());
  poll.isConfirmed = true;
  return services.broker
    .readBarrier(services.config.writeTimeoutMs)
    .then((confirmed) => (confirmed.ok ? begin(services, poll) : confirmed));
}

/** Builds the page. That of a member first waits for the leader's confirmation, because a later leader accepts its commit. */
function answerOf<T>(
  { broker, deadlines }: ServingDependencies,
  poll: Poll<T>,
  fetched: Fetched,
): Answer<T> {
  const { joined } = poll;
  if (joined === undefined) return poll.answer(fetched);
  const answer = (): Answer<T> => {
    broker.groupMembers.answered(joined.seat);
    return poll.answer(fetched);
  };
  const confirmed = broker.groupMembers.confirm(joined.joining);
  return deadlines.bound(confirmed).then((outcome) => (outcome.ok ? answer() : outcome));
}

/** The offset at which a consume request starts in each partition; negative: the partition's first readable offset. */
function offsetsOf<T>(
  { broker }: ServingDependencies,
  { request }: Poll<T>,
  topic: PinnedTopic,
  known: Known | undefined,
): readonly number[] {
  // If the topic was created or recreated during the long poll, start at its first record: earlier offsets do not apply to it.
  if (known !== undefined) return known.topicId === topic.id ? known.offsets : [];
  return partitionsOf(topic, request.partition).map((partition) => {
    const asked = request.offsets?.get(partition) ?? request.offset;
    // A requested offset of 0 means the first readable offset, unless the `strict` parameter asks for exactly offset 0.
    if (asked !== undefined) return asked === 0 && !request.isStrict ? -1 : asked;
    return broker.groupPosition(topic.id, partition, request.group) ?? -1;
  });
}

/** Long-polls while there are fewer records than the consume request wants; undefined when the wait is over. */
function waitForMore<T>(
  services: ServingDependencies,
  poll: Poll<T>,
  topic: PinnedTopic,
  wanted: Known,
  parts: readonly PagePart[],
  available: number,
): Promise<Result<T, Refusal>> | undefined {
  const { broker } = services;
  const { request, endMs, wantedRecords } = poll;
  if (available >= wantedRecords || endMs === 0) return undefined;
  // A short page is better than a refusal.
  if (available > 0 && !services.longPolls.hasRoom(request.grant.scope)) return undefined;
  const { lingerMs } = request;
  if (available > 0 && lingerMs !== undefined) poll.lingerEndMs ??= performance.now() + lingerMs;
  const untilMs = Math.min(endMs, poll.lingerEndMs ?? endMs);
  const { topicId } = wanted;
  const [only] = parts;
  const subscribe: Subscribe = (wake) => {
    if (poll.joined !== undefined) {
      const ends = [
        broker.onAnyRecord(topicId, wake),
        broker.groupMembers.onChange(poll.joined.seat, wake),
      ];
      return () => {
        for (const end of ends) end();
      };
    }
    if (request.partition === undefined || only === undefined)
      return broker.onAnyRecord(topicId, wake);
    // With `linger_ms`, wake at the first record, because its arrival starts the linger timeout.
    const more = available === 0 && lingerMs !== undefined ? 1 : wantedRecords;
    const end = Math.max(only.nextOffset, only.endOffset);
    return topic.onRecords(only.partition, end + more - available - 1, wake);
  };
  return wait(services, poll, wanted, untilMs, subscribe, available > 0);
}

/** Waits for new records, then retries the consume request; undefined when the long poll is over. */
function wait<T>(
  services: ServingDependencies,
  poll: Poll<T>,
  known: Known,
  untilMs: number,
  subscribe: Subscribe,
  hasRecords = false,
): Promise<Result<T, Refusal>> | undefined {
  if (poll.endMs === 0 || services.lifecycle.isStopping) return undefined;
  const { signal } = poll.request.client;
  const leftMs = untilMs - performance.now();
  if (leftMs <= 0 || signal.aborted) return undefined;
  let leave: (() => void) | undefined;
  poll.claim ??= poll.request.claim();
  const permit = services.permits.hold(poll.claim, () => leave?.());
  if (permit.refusal !== undefined) return Promise.resolve(fail(permit.refusal));
  const orLoss: Subscribe = (wake) => {
    leave = wake;
    return subscribe(wake);
  };
  return services.longPolls
    .wait(poll.request.grant.scope, signal, leftMs, orLoss, classOfPoll(services, poll), hasRecords)
    .then((over) => {
      permit.release();
      if (permit.refusal !== undefined) return fail(permit.refusal);
      return over.ok ? pollTopic(services, poll, known) : over;
    });
}

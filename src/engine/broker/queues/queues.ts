// Work queues, on the leader: creates and shows them, and connects the parts that lease their messages to workers, settle them
// (acknowledge, retry, release or reject), count them, and bring dead letters back.

import { encodeText } from "../../../base/lib/bytes.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { FEATURE } from "../../../base/model/features.ts";
import {
  FIRST_POSITION,
  GATHERS,
  type HeldMessage,
  type QueueSettings,
  type Settlement,
  type SettlementOutcome,
} from "../../../base/model/queue.ts";
import { SETTLED } from "../../../base/model/queue-codec.ts";
import { PARTITIONS_PER_TOPIC_MAX } from "../../../base/model/record.ts";
import type { SharedLimit, Shares } from "../../../base/model/shares.ts";
import type { TransactionAck } from "../../../base/model/transaction.ts";
import type { Replica } from "../../replica/mod.ts";
import {
  compactedTopic,
  noSuchTopic,
  type Queue,
  recordCountOf,
  type Topic,
  wrongMode,
} from "../../topics/mod.ts";
import type { Controls } from "../controls.ts";
import type { GroupCommits } from "../groups/group-commits.ts";
import type { GroupMembers } from "../groups/group-members.ts";
import { partsByName } from "../owned.ts";
import type { RecordReads } from "../record-reads.ts";
import type { RecordRules } from "../record-rules.ts";
import { settled } from "../settled.ts";
import type { BrokerTuning } from "../tuning.ts";
import { DeadLetters, type DeadLetterTrouble } from "./dead-letters.ts";
import { Discard } from "./discard.ts";
import { HandOut } from "./hand-out.ts";
import { type FoundJobs, type JobRequest, JobSearch, type Letters } from "./job-search.ts";
import { Gathering } from "./key-backlog.ts";
import { leaseText, parseLease } from "./lease-id.ts";
import { LostMessages } from "./lost-messages.ts";
import { QueueChanges } from "./queue-changes.ts";
import { type MessageCounts, QueueCounts } from "./queue-counts.ts";
import { Redrive, type Redriven, type RedriveRequest } from "./redrive.ts";
import { notALease, Settling } from "./settling.ts";
import { Stalls } from "./stalls.ts";
import { Steering, steeringRefusal } from "./steering.ts";
import { type ReadRecords, UnseenRecords } from "./unseen.ts";
import { Wakeups } from "./wakeups.ts";
import { type Leased, type LeaseRequest, noSuchQueue, WorkerLines } from "./worker-lines.ts";

/** A request to make a consumer group a work queue, or to change the queue's settings. */
export interface QueueRequest {
  readonly topic: string;
  readonly group: string;
  /** Settings of the work queue. Omitted settings keep their current values, or get the defaults in a new queue. */
  readonly settings: Partial<QueueSettings>;
  /** Whether a new work queue starts at the topic's oldest record, or delivers only future records. */
  readonly from: "earliest" | "latest";
}

const USUAL: QueueSettings = {
  leaseMs: 30_000,
  attemptsMax: 5,
  backoffMs: [1000, 10_000, 60_000],
  isOrderedByKey: false,
  deadLetter: "",
};

/** The message counts of a work queue by state, as the leader knows them. */
export interface QueueStatus extends MessageCounts {
  /** Number of messages that were given up and not brought back by a redrive, and of all that were ever given up. */
  readonly dead: number;
  readonly deadTotal: number;
  /** Number of messages whose records were deleted before they were settled. */
  readonly lost: number;
  /** Number of jobs that this node has discarded since its start. */
  readonly discarded: number;
  readonly waitingWorkers: number;
  /** How long ago a worker last finished a job; undefined if this node has seen none as the leader. */
  readonly doneAgoMs?: number | undefined;
  /** Why the work queue cannot deliver or dead-letter messages; undefined when it can. */
  readonly trouble: DeadLetterTrouble | "too_many_messages" | undefined;
}

/** The status of a work queue for the metrics. */
export interface NamedQueueStatus extends QueueStatus {
  readonly topic: string;
  readonly group: string;
  /** For how long one of its jobs has not moved. */
  readonly stalledMs: number;
}

/** An unsettled message, and the work queue that it belongs to. */
export interface HeldInQueue {
  readonly queue: Queue;
  readonly message: HeldMessage;
}

/** The work queue methods that the HTTP API calls. */
export type QueueApi = Pick<
  Queues,
  | "set"
  | "delete"
  | "has"
  | "show"
  | "count"
  | "backlogs"
  | "statuses"
  | "names"
  | "unsettled"
  | "jobs"
  | "letters"
  | "lease"
  | "settle"
  | "resend"
  | "memoryBytes"
> & { readonly steering: Pick<Steering, "pause" | "discard"> };

/** The broker components that the work queues depend on. */
interface QueueParts {
  readonly replica: Replica;
  readonly controls: Pick<Controls, "submit">;
  readonly groupCommits: GroupCommits;
  readonly members: GroupMembers;
  readonly records: RecordReads;
  readonly rules: RecordRules;
  readonly shares: Shares;
}

/** Manages work queues on the leader: leases their messages to workers, and settles the messages. */
export class Queues {
  readonly steering: Steering;
  readonly stalls: Stalls;
  readonly #replica: Replica;
  readonly #controls: Pick<Controls, "submit">;
  readonly #members: GroupMembers;
  readonly #tuning: BrokerTuning;
  readonly #wakeups: Wakeups;
  readonly #changes: QueueChanges;
  readonly #unseen: UnseenRecords;
  readonly #counts: QueueCounts;
  readonly #deadLetters: DeadLetters;
  readonly #lines: WorkerLines;
  readonly #lost: LostMessages;
  readonly #settling: Settling;
  readonly #redrive: Redrive;
  readonly #search: JobSearch;
  readonly #shares: Shares;
  readonly #limit: SharedLimit;

  constructor(
    { replica, controls, groupCommits, members, records, rules, shares }: QueueParts,
    tuning: BrokerTuning,
  ) {
    this.#replica = replica;
    this.#controls = controls;
    this.#members = members;
    this.#tuning = tuning;
    this.#shares = shares;
    const { state } = replica;
    this.#limit = shares.limit({
      name: "queues",
      max: tuning.queuesMax,
      total: () => state.queues.size,
      parts: partsByName(
        shares,
        () => replica.appliedIndex,
        () => Array.from(state.queues.all(), ({ topicId }) => [state.byId(topicId)?.name, 1]),
      ),
    });
    this.#changes = new QueueChanges(replica, shares, tuning.queueMessagesMax);
    const read: ReadRecords = (request) => records.read(request);
    this.#unseen = new UnseenRecords(records, tuning);
    const wakeups = new Wakeups(replica, tuning);
    this.#wakeups = wakeups;
    this.#counts = new QueueCounts({ replica, wakeups, records, shares }, tuning);
    this.#deadLetters = new DeadLetters(replica, this.#changes, read, rules);
    const changes = this.#changes;
    const gathering = new Gathering(replica, changes, read, tuning);
    const giveUp = (queue: Queue, message: HeldMessage): void => {
      this.#deadLetters.giveUp(queue, message, "attempts").catch(rethrow);
    };
    const parts = { replica, changes, unseen: this.#unseen, gathering, giveUp };
    const handOut = new HandOut(parts, tuning);
    this.#lines = new WorkerLines(replica, wakeups, handOut, tuning);
    this.#lost = new LostMessages({ replica, wakeups, changes, gathering }, tuning);
    this.#redrive = new Redrive({ replica, controls, groupCommits, changes, read, rules }, tuning);
    this.#search = new JobSearch(replica, read, tuning);
    const watched = { replica, counts: this.#counts, lines: this.#lines, search: this.#search };
    this.stalls = new Stalls(watched, tuning);
    this.#settling = new Settling(replica, this.#changes, this.#deadLetters);
    const discard = new Discard({ ...parts, handOut, read }, tuning);
    const find = this.#find.bind(this);
    this.steering = new Steering(
      { replica, controls, discard, redrive: this.#redrive, find },
      tuning,
    );
    replica.leadership.onEnd(() => this.#drop());
  }

  /** Creates a work queue, or changes its settings. The result says whether the queue is new. */
  set({
    topic: topicName,
    group,
    settings: asked,
    from,
  }: QueueRequest): Promise<
    Result<{ readonly isNew: boolean; readonly settings: QueueSettings }, Refusal>
  > {
    const { state } = this.#replica;
    return this.#controls.submit(() => {
      const refused = (refusal: Refusal) => ({ answer: fail(refusal) });
      if (state.featureLevel < FEATURE.queues) return refused(NOT_YET);
      const topic = state.byName(topicName);
      if (topic === undefined || topic.isBeingDeleted) return refused(noSuchTopic(topicName));
      const known = state.queues.byName(topic.id, group);
      const settings = { ...(known?.settings ?? USUAL), ...asked };
      if (settings.isRetaining && !this.#changes.mayReturn) return refused(CANNOT_RETAIN);
      const isSteered = (settings.timeoutMs ?? settings.rate) !== undefined;
      const refusal =
        (isSteered ? steeringRefusal(this.#replica) : undefined) ??
        this.#refusalOf(topic, group, known, settings);
      if (refusal !== undefined) return refused(refusal);
      const queueId = known?.id ?? state.topicIdMax + 1;
      const set = { kind: "queueSet", queueId, topicId: topic.id, group, settings } as const;
      // Records that were deleted before a queue existed are not among its lost messages.
      const firsts = from === "latest" ? topic.nextOffset : topic.startOffset;
      const positions = Array.from(known === undefined ? firsts : [], (nextOffset, partition) => ({
        kind: "queueAdvanced" as const,
        queueId,
        partition,
        ...FIRST_POSITION,
        nextOffset,
      })).filter(({ nextOffset }) => nextOffset > 0);
      return {
        commands: [set, ...positions],
        outcome: () => succeed({ isNew: known === undefined, settings }),
      };
    }, topicName);
  }

  /** Returns a refusal if a topic cannot have a work queue with the given settings; otherwise undefined. */
  #refusalOf(
    topic: Topic,
    group: string,
    known: Queue | undefined,
    settings: QueueSettings,
  ): Refusal | undefined {
    const { state } = this.#replica;
    if (topic.mode !== "sealed")
      return refuse(
        "invalid_parameter",
        `Topic ${topic.name} is kept in memory only: it cannot have a work queue`,
      );
    if (topic.settings.mayHaveHoles) return compactedTopic(topic.name, "have a work queue");
    if (state.byName(settings.deadLetter)?.settings.mayHaveHoles === true)
      return compactedTopic(settings.deadLetter, "take dead letters");
    if (settings.deadLetter === topic.name)
      return refuse(
        "invalid_parameter",
        "dead_letter must be another topic than that of the queue",
      );
    if (known !== undefined)
      return known.settings.isOrderedByKey === settings.isOrderedByKey
        ? undefined
        : refuse("invalid_parameter", `The order of queue ${group} cannot be changed`);
    const name = encodeText(group);
    for (let partition = 0; partition < topic.partitions; partition++)
      if (state.groups.get(topic.id, partition, name) >= 0)
        return wrongMode(group, "a cursor group");
    if (this.#members.refusal(topic.id, group, []) !== undefined)
      return wrongMode(group, "a cursor group");
    const owner = this.#shares.ownerOfName(topic.name);
    if (this.#limit.fits(owner)) return undefined;
    const { fields, sentence } = this.#limit.refused(owner);
    const message = `Cannot create another work queue: the limit is ${fields.max}${sentence}`;
    return refuse("limit_exceeded", message, fields);
  }

  /** Deletes a work queue. Its messages stay in the topic. Fails with `not_found` if there is no such queue. */
  delete(topicName: string, group: string): Promise<Result<undefined, Refusal>> {
    return this.#controls.submit(() => {
      const found = this.#find(topicName, group);
      if (!found.ok) return { answer: found };
      return {
        commands: [{ kind: "queueDeleted", queueId: found.value.queue.id }],
        outcome: () => succeed(undefined),
      };
    }, topicName);
  }

  /** Finds a group's work queue. Fails with `topic_not_found`, or with `not_found` if the group is not a queue. */
  #find(topicName: string, group: string): Result<{ queue: Queue; topic: Topic }, Refusal> {
    const { state } = this.#replica;
    const topic = state.byName(topicName);
    if (topic === undefined || topic.isBeingDeleted) return fail(noSuchTopic(topicName));
    const queue = state.queues.byName(topic.id, group);
    return queue === undefined ? fail(noSuchQueue(topicName, group)) : succeed({ queue, topic });
  }

  /** Finds a work queue. Before reporting that there is none, confirms that this node is still the leader and has applied every committed log entry. */
  #settledFind(
    topic: string,
    group: string,
  ): Promise<Result<{ queue: Queue; topic: Topic }, Refusal>> {
    const gate = this.#replica.gate.refusal;
    const found = gate === undefined ? this.#find(topic, group) : fail(gate);
    if (found.ok || gate !== undefined) return Promise.resolve(found);
    return settled(this.#replica, () => Promise.resolve(this.#find(topic, group)));
  }

  /** Leases work queue messages to a worker. `leave` cancels the wait: the worker then gets no message, unless one was just leased to it. */
  lease(request: LeaseRequest): { readonly leased: Promise<Leased>; readonly leave: () => void } {
    let leave: (() => void) | undefined;
    let hasLeft = false;
    const leased = this.#settledFind(request.topic, request.group).then((found) => {
      if (!found.ok) return found;
      const asked = hasLeft ? { ...request, isWaiting: false } : request;
      const joined = this.#lines.join(found.value.queue, asked);
      leave = joined.leave;
      return joined.leased;
    });
    return {
      leased,
      leave: () => {
        hasLeft = true;
        leave?.();
      },
    };
  }

  /** Applies the results that workers report for leased messages: ack, retry, release, reject or extend. */
  settle(request: {
    readonly topic: string;
    readonly group: string;
    readonly settlements: readonly Settlement[];
  }): Promise<Result<readonly SettlementOutcome[], Refusal>> {
    return this.#settledFind(request.topic, request.group).then((found) =>
      found.ok ? this.#settling.settle(found.value.queue, request.settlements) : found,
    );
  }

  /** Gives dead letters back to the queues in which they died. */
  resend(request: RedriveRequest): Promise<Result<Redriven, Refusal>> {
    return this.#redrive.run(request).finally(() => {
      // The marks of the letters that it has passed can go.
      const { state } = this.#replica;
      for (const queue of state.queues.ofTopic(state.byName(request.topic)?.id ?? 0))
        this.#wakeups.wake(queue);
    });
  }

  /** Notes that the entry being applied has changed a topic, and may have deleted records. */
  topicChanged(topicId: number): void {
    this.#wakeups.topicChanged(topicId);
  }

  /** The first offset of a partition that retention must keep for a queue; infinite if there is none. It can be too low for a while. */
  keptOffset(topicId: number, partition: number): number {
    let offset = Number.POSITIVE_INFINITY;
    for (const queue of this.#replica.state.queues.all(topicId)) {
      if (!queue.settings.isRetaining) continue;
      // A redrive may be bringing any record back.
      if (this.#redrive.isBusy) return 0;
      const looks = { left: this.#tuning.queueCountedPerStep };
      const oldest = queue.messages.offsetsOf(partition).oldest(looks);
      offset = Math.min(offset, oldest, queue.nextOf(partition));
    }
    return offset;
  }

  /** Finds the leased work queue message that a transaction acknowledges. Errors: `lease_expired`, `not_found`, `invalid_parameter`. */
  held(ack: TransactionAck): Result<HeldInQueue, Refusal> {
    const found = this.#find(ack.topic, ack.group);
    if (!found.ok) return found;
    const id = parseLease(ack.lease);
    if (id === undefined) return fail(notALease(ack.lease));
    const { queue } = found.value;
    const message = this.#settling.held(queue, id);
    return message === undefined
      ? fail(
          refuse(
            "lease_expired",
            `Another worker may have message ${ack.lease}: its lease is over`,
          ),
        )
      : succeed({ queue, message });
  }

  /** Settles a work queue message in the log entry being built, which must have space for the settlement. */
  settleHeld({ queue, message }: HeldInQueue): void {
    this.#changes.settle(queue, message, SETTLED.done);
  }

  /** Whether a group of a topic is a work queue. */
  has(topic: string, group: string): boolean {
    return this.#find(topic, group).ok;
  }

  /** Does a step of the work that makes a queue's counts exact. Returns whether more is to do, or a promise if it reads from the disk. */
  count(topic: string, group: string): boolean | Promise<void> {
    const found = this.#find(topic, group);
    return found.ok && this.#counts.step(found.value.queue);
  }

  /** Bytes of memory that the messages of all work queues take. */
  get memoryBytes(): number {
    return this.#replica.state.queues.memoryBytes + this.#counts.memoryBytes;
  }

  /** The settings and message counts of a work queue. Fails with `not_found` or `topic_not_found`. */
  show(
    topic: string,
    group: string,
  ): Result<{ readonly settings: QueueSettings; readonly status: QueueStatus }, Refusal> {
    const found = this.#find(topic, group);
    if (!found.ok) return found;
    const { queue } = found.value;
    const status = this.#statusOf(queue, found.value.topic);
    return succeed({ settings: queue.settings, status });
  }

  /** The work queues of a topic, each with its number of unread and unsettled messages. */
  *backlogs(topicId: number): Iterable<{ readonly group: string; readonly lag: number }> {
    for (const queue of this.#replica.state.queues.all(topicId))
      yield {
        group: queue.group,
        lag: this.#unseenOf(queue) + queue.messages.size + queue.messages.gathered,
      };
  }

  /** The names of all work queues. */
  *names(): Iterable<{ readonly topic: string; readonly group: string }> {
    for (const { topicName, group } of this.#replica.state.queues.all())
      yield { topic: topicName, group };
  }

  /** The message counts of all work queues. Yields nothing unless this node is the leader. */
  *statuses(): Iterable<NamedQueueStatus> {
    const { state, isLeading } = this.#replica;
    if (!isLeading) return;
    for (const queue of state.queues.all()) {
      const topic = state.byId(queue.topicId);
      const stalledMs = this.stalls.of(queue)?.ms ?? 0;
      if (topic !== undefined)
        yield { ...this.#statusOf(queue, topic), topic: topic.name, group: queue.group, stalledMs };
    }
  }

  #statusOf(queue: Queue, topic: Topic): QueueStatus {
    const isFull = this.#changes.roomFor(queue) === 0;
    return {
      ...this.#counts.of(queue, topic),
      dead: queue.total("deadCount") - queue.total("redrivenCount"),
      deadTotal: queue.total("deadCount"),
      lost: queue.total("lostCount"),
      discarded: this.steering.discardedOf(queue),
      waitingWorkers: this.#lines.sizeOf(queue),
      doneAgoMs: this.#changes.doneAgoMs(queue),
      trouble: this.#deadLetters.troubleOf(queue) ?? (isFull ? "too_many_messages" : undefined),
    };
  }

  /** Number of the topic's records that the work queue has not read yet. */
  #unseenOf(queue: Queue): number {
    const topic = this.#replica.state.byId(queue.topicId);
    let unseen = 0;
    for (let partition = 0; topic !== undefined && partition < topic.partitions; partition++)
      unseen += recordCountOf(topic, partition, queue.nextOf(partition));
    return unseen;
  }

  /** Lists up to `max` leased or waiting messages of a work queue, each with its last lease. */
  unsettled(request: {
    readonly topic: string;
    readonly group: string;
    readonly isLeased: boolean;
    readonly max: number;
  }): Result<readonly { readonly message: HeldMessage; readonly lease: string }[], Refusal> {
    const found = this.#find(request.topic, request.group);
    if (!found.ok) return found;
    const { queue, topic } = found.value;
    const { isLeased, max } = request;
    const held = queue.messages.list(isLeased, this.#replica.writes.entryMs);
    const ahead = Iterator.from(isLeased ? [] : this.#counts.ahead(queue, topic));
    const messages = held.take(max).toArray();
    messages.push(...ahead.take(max - messages.length));
    const shown = messages.map((one) => (one.attempts === GATHERS ? { ...one, attempts: 0 } : one));
    return succeed(shown.map((message) => ({ message, lease: leaseText(message) })));
  }

  /** Does one step of a search for a queue's jobs. `refusalOf` says why the client may not read a topic. */
  jobs(
    request: JobRequest & {
      readonly topic: string;
      readonly group: string;
      readonly refusalOf: (topic: string) => Refusal | undefined;
    },
  ): Promise<Result<FoundJobs, Refusal>> {
    const gate = this.#replica.isLeading ? undefined : this.#replica.gate.refusal;
    const found = gate === undefined ? this.#find(request.topic, request.group) : fail(gate);
    if (!found.ok) return Promise.resolve(found);
    const { queue, topic } = found.value;
    const isDead = request.state === "dead";
    const refusal = request.refusalOf((isDead && queue.settings.deadLetter) || topic.name);
    if (refusal !== undefined) return Promise.resolve(fail(refusal));
    const step = isDead
      ? this.#search.dead(queue, request.from)
      : this.#search.unsettled(queue, topic, this.#counts.foreseenMessages(queue), request);
    return step.then(succeed);
  }

  /** The dead jobs of a queue, for a reader of its dead-letter topic; undefined if it has none. */
  letters(topic: string, group: string): Result<Letters | undefined, Refusal> {
    const found = this.#find(topic, group);
    return found.ok ? succeed(this.#search.lettersOf(found.value.queue)) : found;
  }

  /** Lets the queues work that have had an event. */
  turn(): void {
    this.#wakeups.take(this.#work);
  }

  readonly #work = (queue: Queue): void => {
    this.#lines.serve(queue);
    if (this.#replica.state.queues.byId(queue.id) !== queue) this.#forget(queue);
    else if (this.#replica.isLeading) {
      this.#lost.note(queue);
      this.#counts.note(queue);
    }
  };

  #forget(queue: Queue): void {
    this.#lost.forget(queue);
    this.#counts.forget(queue);
    for (let partition = 0; partition < PARTITIONS_PER_TOPIC_MAX; partition++)
      this.#unseen.forget(queue.id, partition);
  }

  /** Wakes the queues whose time has come, and does a step of the background work that events have left. */
  tick(): void {
    this.#wakeups.tick();
    this.#lines.refuseIfClosed();
    this.#lost.tick();
    this.#counts.tick();
    this.#replica.state.queues.sweep(this.#tuning.queueLooksMax);
  }

  /** This node is no longer the leader: the workers that wait for messages must ask the new leader. */
  #drop(): void {
    this.#unseen.clear();
    this.#lines.refuseIfClosed();
  }
}

const NOT_YET = refuse(
  "upgrade_pending",
  "Cannot create work queues yet: some nodes of the cluster run an older version that does not support them",
);

const CANNOT_RETAIN = refuse(
  "upgrade_pending",
  "Cannot set retain yet: some nodes of the cluster run an older version that does not support it",
);

/** Rethrows the error of a broken invariant, which must stop the node. */
function rethrow(error: unknown): void {
  queueMicrotask(() => {
    throw error;
  });
}

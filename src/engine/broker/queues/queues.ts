// Work queues, on the leader: creates and shows them, and connects the parts that lease their jobs
// to workers, settle them (acknowledge, retry, release or reject), count them, and bring dead
// letters back.
//
// This class holds no jobs: the replicated state in `topics/queues.ts` does. It has three kinds of
// entry points:
//
// - Requests. `lease` goes to `WaitingWorkers`, `settle` to `Settling`, `resend` to `Redrive`, and
//   pauses and discards to `admin`. All of them change jobs through `QueueChanges`.
// - `turn`, in each iteration of the replica's loop. It serves the waiting workers of the queues
//   that have had an event, and marks those queues for background work.
// - `tick`, on the timer. It wakes the queues whose time has come, and does a bounded step of
//   sweeping and counting.
//
// A lease or a settlement is refused for a missing queue only after a quorum has confirmed this
// leader, because a deposed one may not know a new queue. DESIGN.md in this folder has the design.

import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import type {
  QueueSettings,
  Settlement,
  SettlementOutcome,
  TrackedJob,
} from "../../../base/model/queue.ts";
import { SETTLED } from "../../../base/model/queue-codec.ts";
import { PARTITIONS_PER_TOPIC_MAX } from "../../../base/model/record.ts";
import type { Shares } from "../../../base/model/shares.ts";
import type { TransactionAck } from "../../../base/model/transaction.ts";
import type { Replica } from "../../replica/mod.ts";
import { noSuchPartition, noSuchTopic, type Queue, type Topic } from "../../topics/mod.ts";
import type { Controls } from "../controls.ts";
import type { PartitionOffset } from "../groups/group-changes.ts";
import type { GroupCommits } from "../groups/group-commits.ts";
import type { GroupMembers } from "../groups/group-members.ts";
import type { RecordReads } from "../record-reads.ts";
import type { RecordRules } from "../record-rules.ts";
import { settled } from "../settled.ts";
import type { TopicChanges } from "../topic-changes.ts";
import type { BrokerTuning } from "../tuning.ts";
import { Cancellations } from "./cancellations.ts";
import { DeadLetters } from "./dead-letters.ts";
import { Discard } from "./discard.ts";
import { FiringRetries } from "./firing-retries.ts";
import { HandOut } from "./hand-out.ts";
import { oldestOffsetOf } from "./job-retention.ts";
import {
  type FoundJobs,
  type Job,
  type JobLens,
  type JobRequest,
  JobSearch,
  type JobState,
  type KeptMark,
  keptJobsOf,
  type Letters,
  type SearchedState,
} from "./job-search.ts";
import type { Totals } from "./job-totals.ts";
import { type DeadLimit, KeptJobs } from "./kept-jobs.ts";
import { KeyBacklogs } from "./key-backlog.ts";
import { LeaseGrace } from "./lease-grace.ts";
import { leaseText, parseLease } from "./lease-id.ts";
import { LetterCounts } from "./letter-counts.ts";
import { Merging } from "./merging.ts";
import { QueueAdmin } from "./queue-admin.ts";
import { QueueChanges } from "./queue-changes.ts";
import { QueueCounts } from "./queue-counts.ts";
import { type QueueRequest, QueueSetup } from "./queue-setup.ts";
import { lagOf, type NamedQueueStatus, type QueueStatus, QueueStatuses } from "./queue-status.ts";
import { ReadAhead } from "./read-ahead.ts";
import type { ReadRecords } from "./record-range.ts";
import { Redrive, type Redriven, type RedriveRequest } from "./redrive.ts";
import { Rereading } from "./rereading.ts";
import { notALease, Settling } from "./settling.ts";
import { Stalls } from "./stalls.ts";
import { QueueSweeper } from "./sweeper.ts";
import { hasUnreadableDelay } from "./unread-record.ts";
import { UnusedLetters } from "./unused-letters.ts";
import {
  type Leased,
  type LeaseRequest,
  noSuchQueue,
  type QueueName,
  WaitingWorkers,
} from "./waiting-workers.ts";
import { Wakeups } from "./wakeups.ts";

/** An unsettled job, and the work queue that it belongs to. */
export interface JobInQueue {
  readonly queue: Queue;
  readonly job: TrackedJob;
}

/** The broker components that the work queues depend on. */
interface QueueDependencies {
  readonly replica: Replica;
  readonly controls: Pick<Controls, "submit">;
  readonly groupCommits: GroupCommits;
  readonly members: GroupMembers;
  readonly records: RecordReads;
  readonly rules: RecordRules;
  readonly shares: Shares;
  readonly topics: Pick<TopicChanges, "create">;
}

/** Manages work queues on the leader: leases their jobs to workers, and settles the jobs. */
export class Queues {
  readonly admin: QueueAdmin;
  readonly stalls: Stalls;
  readonly #replica: Replica;
  readonly #controls: Pick<Controls, "submit">;
  readonly #tuning: BrokerTuning;
  readonly #wakeups: Wakeups;
  readonly #changes: QueueChanges;
  readonly #grace: LeaseGrace;
  readonly #readAhead: ReadAhead;
  readonly #counts: QueueCounts;
  readonly #statuses: QueueStatuses;
  readonly #workers: WaitingWorkers;
  readonly #sweeper: QueueSweeper;
  readonly firingRetries: FiringRetries;
  readonly #settling: Settling;
  readonly #redrive: Redrive;
  readonly #search: JobSearch;
  readonly #kept: KeptJobs;
  readonly #letters: LetterCounts;
  readonly #unused: UnusedLetters;
  readonly #setup: QueueSetup;

  constructor(
    { replica, controls, groupCommits, members, records, rules, shares, topics }: QueueDependencies,
    tuning: BrokerTuning,
  ) {
    this.#replica = replica;
    this.#controls = controls;
    this.#tuning = tuning;
    this.#setup = new QueueSetup({ replica, controls, members, shares }, tuning);
    this.#changes = new QueueChanges(replica, shares, tuning);
    const read: ReadRecords = (request) => records.read(request);
    const readAhead = new ReadAhead(records, this.#changes, tuning);
    this.#readAhead = readAhead;
    const wakeups = new Wakeups(replica, tuning);
    this.#wakeups = wakeups;
    const changes = this.#changes;
    const grace = new LeaseGrace({ replica, wakeups, changes }, tuning);
    this.#grace = grace;
    this.#counts = new QueueCounts({ replica, wakeups, grace, records, shares }, tuning);
    const kept = new KeptJobs({ replica, changes, read, shares }, tuning);
    this.#kept = kept;
    const deadLetters = new DeadLetters(
      { replica, changes, read, rules, kept, grace, topics },
      tuning,
    );
    const backlogs = new KeyBacklogs(replica, changes, read, tuning);
    const giveUp = (queue: Queue, job: TrackedJob): void => giveUpTo(deadLetters, queue, job);
    const merging = new Merging({ replica, changes, backlogs, read }, tuning);
    const deps = { replica, changes, readAhead, backlogs, merging, giveUp, tuning };
    const handOut = new HandOut(deps);
    const cancellations = new Cancellations({ replica, changes, shares }, tuning);
    this.#redrive = new Redrive(
      { replica, controls, groupCommits, changes, read, rules, wakeups },
      tuning,
    );
    const rereading = new Rereading({ replica, controls, wakeups, redrive: this.#redrive });
    this.#workers = new WaitingWorkers(
      { replica, wakeups, handOut, changes, grace, rereading },
      tuning,
    );
    this.#sweeper = new QueueSweeper(
      { replica, wakeups, changes, backlogs, cancellations, kept, grace },
      tuning,
    );
    this.#search = new JobSearch(replica, read, tuning);
    const watched = { replica, counts: this.#counts, workers: this.#workers, search: this.#search };
    this.stalls = new Stalls(watched, tuning);
    const dead = { replica, search: this.#search, redrive: this.#redrive };
    const letters = new LetterCounts(dead, tuning);
    this.#letters = letters;
    this.#unused = new UnusedLetters(replica, controls, tuning);
    this.#statuses = new QueueStatuses({ ...watched, changes, deadLetters, letters }, tuning);
    this.firingRetries = new FiringRetries(replica, changes, grace);
    this.#settling = new Settling(replica, this.#changes, deadLetters, grace);
    const counts = this.#counts;
    const discard = new Discard({ ...deps, handOut, cancellations, grace, counts, read }, tuning);
    const find = this.#find.bind(this);
    this.admin = new QueueAdmin({ ...dead, controls, discard, kept, changes, find }, tuning);
    replica.leadership.onEnd(() => this.#drop());
  }

  /** Creates a work queue, or changes its settings. The result says whether the queue is new. */
  set(request: QueueRequest): ReturnType<QueueSetup["set"]> {
    return this.#setup.set(request);
  }

  /** What `set` would do with a request now. */
  plan(request: QueueRequest): ReturnType<QueueSetup["plan"]> {
    return this.#setup.plan(request);
  }

  /** Deletes a work queue. Its jobs stay in the topic. Fails with `not_found` if there is no such queue. */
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

  /** Finds work queues. Before reporting that one is missing, confirms that this node is still the leader and has applied every committed log entry. */
  #settledFind(
    first: QueueName,
    later: readonly QueueName[] = [],
  ): Promise<Result<[Queue, ...Queue[]], Refusal>> {
    const findAll = (): Result<[Queue, ...Queue[]], Refusal> => {
      const queues: Queue[] = [];
      for (const { topic, group } of [first, ...later]) {
        const found = this.#find(topic, group);
        if (!found.ok) return found;
        queues.push(found.value.queue);
      }
      return succeed(queues as [Queue, ...Queue[]]);
    };
    const gate = this.#replica.gate.refusal;
    const found = gate === undefined ? findAll() : fail(gate);
    if (found.ok || gate !== undefined) return Promise.resolve(found);
    return settled(this.#replica, () => Promise.resolve(findAll()));
  }

  /** Leases jobs to a worker. `leave` cancels the wait: the worker then gets no job, unless one was just leased to it. */
  lease(request: LeaseRequest): { readonly leased: Promise<Leased>; readonly leave: () => void } {
    let leave: (() => void) | undefined;
    let hasLeft = false;
    const leased = this.#settledFind(request, request.later).then((found) => {
      if (!found.ok) return found;
      const asked = hasLeft ? { ...request, isWaiting: false } : request;
      const joined = this.#workers.join(found.value, asked);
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

  /** Applies the results that workers report for leased jobs: ack, retry, release, reject or extend. */
  settle(request: {
    readonly topic: string;
    readonly group: string;
    readonly settlements: readonly Settlement[];
  }): Promise<Result<readonly SettlementOutcome[], Refusal>> {
    return this.#settledFind(request).then((found) => {
      if (found.ok) return this.#settling.settle(found.value[0], request.settlements);
      // A repeat is answered on a full disk too.
      const known =
        found.error.code === "disk_full" ? this.#find(request.topic, request.group) : found;
      return known.ok ? this.#settling.settle(known.value.queue, request.settlements) : found;
    });
  }

  /** Gives dead letters back to the queues in which they died. */
  resend(request: RedriveRequest): Promise<Result<Redriven, Refusal>> {
    return this.#redrive.run(request);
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
      if (this.#redrive.reviving + this.#kept.reviving > 0) return 0;
      const budget = { left: this.#tuning.queueCountedPerStep };
      offset = Math.min(offset, oldestOffsetOf(queue, partition, budget));
    }
    return offset;
  }

  /** Finds the leased job that a transaction acknowledges. Errors: `lease_expired`, `not_found`, `invalid_parameter`. */
  leasedJob(ack: TransactionAck): Result<JobInQueue, Refusal> {
    const found = this.#find(ack.topic, ack.group);
    if (!found.ok) return found;
    const id = parseLease(ack.lease);
    if (id === undefined) return fail(notALease(ack.lease));
    const { queue } = found.value;
    const job = this.#settling.leasedJob(queue, id);
    if (job?.isCancelled)
      return fail(
        refuse("lease_expired", `Message ${ack.lease} was cancelled`, { cancelled: true }),
      );
    return job === undefined
      ? fail(
          refuse(
            "lease_expired",
            `Another worker may have message ${ack.lease}: its lease is over`,
          ),
        )
      : succeed({ queue, job });
  }

  /** Settles a job in the log entry being built, which must have space for the settlement. */
  acknowledge({ queue, job }: JobInQueue): void {
    this.#changes.settle(queue, job, SETTLED.done);
  }

  /** Whether a group of a topic is a work queue. */
  has(topic: string, group: string): boolean {
    return this.#find(topic, group).ok;
  }

  /** Does a step of the work that makes a queue's counts exact. Returns whether more is to do, or a promise if it reads from the disk. */
  count(topic: string, group: string): boolean | Promise<void> {
    const found = this.#find(topic, group);
    if (!found.ok) return false;
    return this.#letters.step(found.value.queue) || this.#counts.step(found.value.queue);
  }

  /** Bytes of memory that the jobs of all work queues take. */
  get memoryBytes(): number {
    return this.#replica.state.queues.memoryBytes + this.#counts.memoryBytes;
  }

  /** The settings and job counts of a work queue. Fails with `not_found` or `topic_not_found`. */
  show(
    topic: string,
    group: string,
  ): Result<{ readonly settings: QueueSettings; readonly status: QueueStatus }, Refusal> {
    const found = this.#find(topic, group);
    if (!found.ok) return found;
    const { queue } = found.value;
    const status = this.#statuses.of(queue, found.value.topic);
    return succeed({ settings: queue.settings, status });
  }

  /** The work queues of a topic, each with its number of unread and unsettled jobs. */
  *backlogs(topicId: number): Iterable<{ readonly group: string; readonly lag: number }> {
    const { state } = this.#replica;
    for (const queue of state.queues.all(topicId))
      yield { group: queue.group, lag: lagOf(queue, state.byId(topicId)) };
  }

  /** The names of all work queues. */
  *names(): Iterable<{ readonly topic: string; readonly group: string }> {
    for (const { topicName, group } of this.#replica.state.queues.all())
      yield { topic: topicName, group };
  }

  /** The job counts of all work queues. Yields nothing unless this node is the leader. */
  *statuses(): Iterable<NamedQueueStatus> {
    const { state, isLeading } = this.#replica;
    if (!isLeading) return;
    for (const queue of state.queues.all()) {
      const topic = state.byId(queue.topicId);
      const stalledMs = this.stalls.of(queue)?.ms ?? 0;
      if (topic !== undefined)
        yield {
          ...this.#statuses.of(queue, topic),
          topic: topic.name,
          group: queue.group,
          stalledMs,
        };
    }
  }

  /** The limit of dead jobs, if it is near and concerns this queue. */
  deadLimitNear(queue: Queue): DeadLimit | undefined {
    return this.#kept.limitNear(queue);
  }

  /** Lists up to `max` leased or waiting jobs of a work queue, each with its last lease. */
  unsettled(request: {
    readonly topic: string;
    readonly group: string;
    readonly isLeased: boolean;
    readonly max: number;
  }): Result<readonly { readonly job: TrackedJob; readonly lease: string }[], Refusal> {
    const found = this.#find(request.topic, request.group);
    if (!found.ok) return found;
    const { queue, topic } = found.value;
    const { isLeased, max } = request;
    const nowMs = this.#replica.writes.entryMs;
    const jobs = queue.tracked.list(isLeased, nowMs).take(max).toArray();
    if (!isLeased)
      jobs.push(
        ...this.#counts
          .indexOf(queue)
          .list(topic, nowMs)
          .take(max - jobs.length),
      );
    return succeed(jobs.map((job) => ({ job, lease: leaseText(job) })));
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
      : this.#search.unsettled(queue, topic, this.#counts.indexOf(queue), request);
    return step.then(succeed);
  }

  /** Resolves once all that this leader has accepted is applied, to a function that reads the job at a place. */
  job(
    name: QueueName,
    place: PartitionOffset,
  ): Promise<
    Result<() => Promise<Result<Job & { readonly state: JobState | "settled" }, Refusal>>, Refusal>
  > {
    const read = () => {
      const gate = this.#replica.isLeading ? undefined : this.#replica.gate.refusal;
      const found = gate === undefined ? this.#find(name.topic, name.group) : fail(gate);
      if (!found.ok) return Promise.resolve(found);
      const { queue, topic } = found.value;
      const { partition, offset } = place;
      const end = topic.nextOffset[partition];
      if (end === undefined) return Promise.resolve(fail(noSuchPartition(topic, partition)));
      if (offset >= end) {
        const message = `Partition ${partition} of ${topic.name} has no readable job at offset ${offset}`;
        return Promise.resolve(fail(refuse("not_found", message)));
      }
      return this.#search.at(queue, topic, this.#counts.indexOf(queue), place).then(succeed);
    };
    return settled(this.#replica, () => Promise.resolve(succeed(read)));
  }

  /** The dead jobs that a queue keeps, after a mark. Each reads its record when it is called. */
  keptJobs(
    name: QueueName,
    isByTime: boolean,
    after: KeptMark | undefined,
  ): IteratorObject<() => Promise<Job & KeptMark>> {
    const found = this.#find(name.topic, name.group);
    if (!found.ok) return [].values();
    const { queue, topic } = found.value;
    return keptJobsOf(queue, topic, isByTime, after)
      .values()
      .map((job) => () => this.#search.record(topic, job).then((record) => ({ ...job, record })));
  }

  /** The dead jobs of a queue, for a reader of its dead-letter topic; undefined if it has none. */
  letters(topic: string, group: string): Result<Letters | undefined, Refusal> {
    const found = this.#find(topic, group);
    return found.ok ? succeed(this.#search.lettersOf(found.value.queue)) : found;
  }

  /** The jobs of a queue in one state, for a reader of their topic. */
  lens(name: QueueName, state: SearchedState): Result<JobLens | undefined, Refusal> {
    const found = this.#find(name.topic, name.group);
    if (!found.ok) return found;
    const { queue, topic } = found.value;
    const lens = this.#search.lens(queue, topic, this.#counts.indexOf(queue), state);
    const isEmpty =
      state !== "dead" && state !== "settled" && !this.#counts.of(queue, topic)[state];
    return succeed(lens && isEmpty ? { ...lens, seek: (at) => topic.nextOffset[at] ?? 0 } : lens);
  }

  /** The counters of all queues, or of one. Each queue keeps its object. */
  totals(name?: QueueName): readonly Totals[] {
    const found = name && this.#find(name.topic, name.group);
    const queues = found ? (found.ok ? [found.value.queue] : []) : this.#replica.state.queues.all();
    return Array.from(queues, (queue) => this.#changes.totals.of(queue));
  }

  /** Lets the queues work that have had an event. */
  turn(): void {
    this.#grace.turn();
    const lone = this.#workers.isAnyWaiting ? this.#replica.writes.loneRecord : undefined;
    if (lone !== undefined) this.#wakeups.topicChanged(lone.topicId);
    this.#wakeups.take(this.#work);
  }

  readonly #work = (queue: Queue): void => {
    this.#workers.serve(queue);
    if (this.#replica.state.queues.byId(queue.id) !== queue) this.#forget(queue);
    else if (this.#replica.isLeading) {
      this.#sweeper.note(queue);
      this.#counts.note(queue);
    }
  };

  #forget(queue: Queue): void {
    this.#sweeper.forget(queue);
    this.#counts.forget(queue);
    for (let partition = 0; partition < PARTITIONS_PER_TOPIC_MAX; partition++)
      this.#readAhead.forget(queue.id, partition);
  }

  /** Wakes the queues whose time has come, and does a step of the background work that events have left. */
  tick(): void {
    this.#grace.tick();
    this.#wakeups.tick();
    this.#workers.refuseIfClosed();
    this.#sweeper.tick();
    this.#kept.tick();
    this.#letters.tick();
    this.#unused.tick();
    this.#counts.tick();
    this.#replica.state.queues.sweep(this.#tuning.queueStepJobsMax);
  }

  /** This node is no longer the leader: the workers that wait for jobs must ask the new leader. */
  #drop(): void {
    this.#readAhead.clear();
    this.#workers.refuseIfClosed();
  }
}

/** Rethrows the error of a broken invariant, which must stop the node. */
function rethrow(error: unknown): void {
  queueMicrotask(() => {
    throw error;
  });
}

/** Gives up a job that a queue cannot hand out any more. */
function giveUpTo(deadLetters: DeadLetters, queue: Queue, job: TrackedJob): void {
  const reason = hasUnreadableDelay(job) ? "unreadable_delay" : "attempts";
  deadLetters.giveUp(queue, job, { reason }).catch(rethrow);
}

// Enforces retention rules on the leader. Once a second, a retention pass finds partitions whose
// oldest records exceed their limits, and proposes higher start offsets. It visits only the topics
// that have changed, or whose oldest record has reached its age. A pass runs in short steps, so
// that it never blocks the thread, however many partitions there are. Applying a log entry never
// compares record times with a clock.
//
// A pass has three phases:
//
// 1. `#check` compares each partition with its limits. `#oldest` caches the time of its oldest
//    batch, so most partitions need no read. The others get a search, which stops at the first
//    record that a work queue keeps. A search that ends in the bucket goes to `PackedRetention`.
// 2. `#walk` runs all searches in one walk over the log. Before it, `#passGaps` moves a search past
//    missing records that are due.
// 3. `#raise` writes the new start offsets. It checks each again first, because a limit may have
//    been loosened, or a queue may have begun to keep records. It also marks where the deleted
//    records end (`floors.ts`), which takes a read in a compacted topic. If only the bucket can
//    tell that, `PackedRetention` takes over.
//
// The pass only makes records unreadable. Each node frees their space later (`log/reclaim/`).

import type { Agenda } from "../../base/lib/collections/agenda.ts";
import { fail, type Result, succeed } from "../../base/lib/result.ts";
import { atOnce } from "../../base/lib/runtime/later.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import { FEATURE } from "../../base/model/features.ts";
import { type FloorSearch, FloorWalk, partitionKey } from "../log/mod.ts";
import type { Replica, Term } from "../replica/mod.ts";
import { type RetentionRule, removedBytesOf, storedBytesOf, type Topic } from "../topics/mod.ts";
import type { Controls } from "./controls.ts";
import { floorCommands, recordsEndOf } from "./floors.ts";
import { passGaps } from "./gap-retention.ts";
import { leavesPacks, type PackedJob, PackedRetention } from "./packed-retention.ts";
import type { Queues } from "./queues/queues.ts";
import type { RecordReads } from "./record-reads.ts";
import type { RocketTopics } from "./rocket/rocket-topics.ts";
import type { BrokerTuning } from "./tuning.ts";

/** A step checks its partitions in so many parts, between which requests are served. */
const CHECK_PARTS = 5;

type LimitsOf = (topic: Topic, partition: number) => RetentionRule;

/** Caches each partition's oldest record batch (offset and time), so that retention can skip most partitions without a log read. */
interface Oldest {
  /** First offset of each partition's oldest record batch. A partition's cache entry is valid while this equals the partition's start offset. */
  readonly offset: Float64Array;
  /** Append time of each partition's oldest record. */
  readonly appendedMs: Float64Array;
  /** For each partition that had only one record batch when its oldest batch was cached, its end offset at that time; otherwise -1. */
  readonly endOffset: Float64Array;
}

/** A partition with the search for its new start offset. */
interface Searched {
  readonly topic: Topic;
  readonly partition: number;
  readonly search: FloorSearch;
}

/** A new start offset with the end of the records that it deletes. The end is undefined if only the bucket can tell it. */
type Ended = readonly [floor: Searched, recordsEnd: number | undefined];

/** The state of one retention pass. */
interface Pass {
  readonly limitsOf: LimitsOf;
  readonly topicIds: ArrayLike<number>;
  /** Learns when each topic needs its next visit. Undefined if the limits are not the configured ones. */
  readonly agenda: Agenda | undefined;
  topicAt: number;
  partitionAt: number;
  /** The earliest time at which one of the present topic's partitions before `partitionAt` may have work. */
  dueMs: number;
  readonly walk: FloorWalk;
  readonly searches: Searched[];
  /** The searches in partitions with gaps, until they join the walk. */
  readonly atGaps: Searched[];
  /** The finished searches that have found a higher start offset. */
  readonly floors: Searched[];
  /** Takes the partitions whose start offsets must be searched in packs. */
  readonly defer: (job: PackedJob) => void;
  readonly startedMs: number;
  /** The stamp of the sizes of compacted partitions when the pass began. */
  readonly stamp: string;
  overdueMs: number;
  /** Whether the retention pass is waiting for a disk read or for a proposed log entry. */
  isWaiting: boolean;
  /** Why the pass has left records that may be due. It goes on with the other partitions. */
  failure: Refusal | undefined;
  readonly end: (failure: Refusal | undefined) => void;
}

/** The broker components that retention depends on. */
interface RetentionDependencies {
  readonly replica: Replica;
  readonly controls: Controls;
  readonly rocket: RocketTopics;
  readonly queues: Pick<Queues, "keptOffset">;
  readonly records: Pick<RecordReads, "read">;
}

/** Enforces retention by raising the start offsets of partitions. Runs one pass at a time. */
export class RetentionPass {
  readonly #replica: Replica;
  readonly #tuning: BrokerTuning;
  readonly #controls: Controls;
  readonly #rocket: RocketTopics;
  readonly #queues: RetentionDependencies["queues"];
  readonly #records: RetentionDependencies["records"];
  readonly #packed: PackedRetention;
  readonly #agenda: Agenda;
  readonly #oldest = new Map<number, Oldest>();
  #pass: Pass | undefined;
  /** Requested retention passes that are queued behind the running pass. Each function starts its pass. */
  readonly #asked: (() => void)[] = [];
  #nextMs = 0;
  /** The longest time by which a record had outlived its retention time (`ttl_ms`) in the last complete retention pass. */
  #overdueMs = 0;
  /** Since when every pass has failed. */
  #failingMs: number | undefined;
  #newestFile = 0;

  constructor(deps: RetentionDependencies, tuning: BrokerTuning) {
    const { replica, controls, rocket, queues, records } = deps;
    this.#queues = queues;
    this.#records = records;
    this.#replica = replica;
    this.#tuning = tuning;
    this.#controls = controls;
    this.#rocket = rocket;
    this.#agenda = replica.state.newAgenda((_topic, _offset, mayHaveRule) => mayHaveRule);
    this.#packed = new PackedRetention(replica, controls, records, tuning);
  }

  /** Starts a retention pass with the configured rules when one is due. */
  tick(nowMs: number): void {
    const { segments } = this.#replica.log;
    const newestFile = segments.all().at(-1)?.sequence ?? 0;
    if (nowMs < this.#nextMs && newestFile === this.#newestFile) return;
    this.#nextMs = nowMs + this.#tuning.retentionPassMs;
    this.#newestFile = newestFile;
    this.start();
  }

  /** Starts a retention pass with the configured rules, unless one is in progress. */
  start(): void {
    const { state, isLeading } = this.#replica;
    if (!isLeading) {
      this.#agenda.wakeAll();
      this.#failingMs = undefined;
    } else if (this.#pass === undefined)
      this.#begin(
        this.#agenda,
        (topic, partition) => state.ruleOf(topic, partition),
        (job) => this.#packed.want(job),
        () => undefined,
      );
  }

  /** Queues one retention pass over all partitions, with the limits that `limitsOf` returns. Fails if the disk or the bucket does, or the lead is lost. */
  run(limitsOf: LimitsOf): Promise<Result<undefined, Refusal>> {
    const jobs: PackedJob[] = [];
    const term = this.#replica.leadership.term();
    const passed = new Promise<Refusal | undefined>((end) => {
      const begin = (): void => this.#begin(undefined, limitsOf, (job) => jobs.push(job), end);
      if (this.#pass === undefined) begin();
      else this.#asked.push(begin);
    });
    const finish = async (): Promise<Result<undefined, Refusal>> => {
      const failure = await term.after(passed);
      const packed = await term.after(this.#packed.run(term, jobs));
      return failure === undefined ? packed : fail(failure);
    };
    return term.outcomeOf(finish());
  }

  /** @param end Called when the retention pass is over. */
  #begin(agenda: Pass["agenda"], limitsOf: LimitsOf, defer: Pass["defer"], end: Pass["end"]): void {
    const { log, state, time } = this.#replica;
    this.#rocket.trim(limitsOf);
    const all = (): number[] => Array.from(state.topics(), ({ id }) => id);
    const topicIds = agenda?.take(time.now(), () => [...all(), ...this.#oldest.keys()]) ?? all();
    this.#pass = {
      limitsOf,
      topicIds,
      agenda,
      topicAt: 0,
      partitionAt: 0,
      dueMs: Infinity,
      walk: new FloorWalk(log.reader, log.segments),
      searches: [],
      atGaps: [],
      floors: [],
      defer,
      startedMs: this.#replica.clock.monotonicMs(),
      stamp: this.#replica.compaction.stamp,
      overdueMs: 0,
      isWaiting: false,
      failure: undefined,
      end,
    };
  }

  /** Continues the current retention pass for about a millisecond, in parts. */
  step(later = atOnce): void {
    for (let part = 1; part < CHECK_PARTS && this.#pass !== undefined; part++)
      later(() => {
        const pass = this.#pass;
        if (pass?.isWaiting === false && this.#replica.isLeading) this.#check(pass);
      });
    later(() => this.#lastPart());
  }

  #lastPart(): void {
    this.#packed.step();
    const pass = this.#pass;
    if (pass === undefined || pass.isWaiting) return;
    if (!this.#replica.isLeading) {
      // The pass has taken topics from the agenda that it will not visit.
      this.#agenda.wakeAll();
      this.#end(pass);
      return;
    }
    if (pass.topicAt < pass.topicIds.length) this.#check(pass);
    if (pass.topicAt < pass.topicIds.length) return;
    if (pass.atGaps.length > 0) this.#passGaps(pass);
    else if (!pass.walk.isDone) this.#walk(pass);
    if (!pass.walk.isDone || pass.isWaiting) return;
    this.#conclude(pass);
    if (pass.floors.length > 0) this.#raise(pass);
    else this.#end(pass);
  }

  /** The longest time that records stayed readable past their `ttl_ms`, including the duration of an unfinished pass, or of those that fail. */
  get overdueMs(): number {
    const nowMs = this.#replica.clock.monotonicMs();
    const runsMs = nowMs - (this.#pass?.startedMs ?? nowMs);
    return Math.max(this.#overdueMs + runsMs, nowMs - (this.#failingMs ?? nowMs));
  }

  #end(pass: Pass): void {
    this.#overdueMs = pass.overdueMs;
    this.#failingMs = pass.failure && (this.#failingMs ?? pass.startedMs);
    this.#pass = undefined;
    pass.end(pass.failure);
    // Start the next requested retention pass at once: periodic passes would otherwise starve it.
    this.#asked.shift()?.();
  }

  /** Checks the next partitions, and searches for a new start offset in those that may exceed their retention limits. */
  #check(pass: Pass): void {
    const nowMs = this.#replica.time.now();
    const partitionsMax = Math.ceil(this.#tuning.partitionsPerStepMax / CHECK_PARTS);
    for (let examined = 0; examined < partitionsMax; ) {
      const topicId = pass.topicIds[pass.topicAt];
      if (topicId === undefined) return;
      const topic = this.#replica.state.byId(topicId);
      if (topic === undefined) this.#oldest.delete(topicId);
      else if (topic.mode === "sealed") {
        // Most topics have one retention rule for all partitions, so look it up only once.
        const common = topic.partitionRules.size === 0 ? pass.limitsOf(topic, 0) : undefined;
        const hasNone = common?.ttlMs === 0 && common.maxBytes === 0;
        for (; !hasNone && pass.partitionAt < topic.partitions; examined++) {
          if (examined >= partitionsMax) return;
          const partition = pass.partitionAt++;
          this.#checkPartition(
            pass,
            topic,
            partition,
            common ?? pass.limitsOf(topic, partition),
            nowMs,
          );
        }
      }
      if (pass.dueMs <= nowMs) pass.agenda?.wake(topicId);
      else pass.agenda?.wakeAt(topicId, pass.dueMs);
      examined += 1;
      pass.topicAt += 1;
      pass.partitionAt = 0;
      pass.dueMs = Infinity;
    }
  }

  #checkPartition(
    pass: Pass,
    topic: Topic,
    partition: number,
    rule: RetentionRule,
    nowMs: number,
  ): void {
    // By the whole rule: no event tells when the size of a compacted partition has been measured.
    pass.dueMs = Math.min(pass.dueMs, this.#dueMs(topic, partition, rule));
    const isSized = this.#replica.compaction.isSizeKnown(topic, partition);
    const limits = isSized ? rule : { ...rule, maxBytes: 0 };
    if (this.#dueMs(topic, partition, limits) > nowMs) return;
    const keptOffset = this.#queues.keptOffset(topic.id, partition);
    // Records that a queue keeps are not overdue.
    if (keptOffset === Number.POSITIVE_INFINITY)
      pass.overdueMs = Math.max(
        pass.overdueMs,
        this.#overdue(topic, partition, limits.ttlMs, nowMs),
      );
    this.#search(pass, topic, partition, searchOf(topic, partition, limits, nowMs, keptOffset));
  }

  #search(pass: Pass, topic: Topic, partition: number, search: FloorSearch): void {
    if (leavesPacks(topic, partition, search)) {
      pass.searches.push({ topic, partition, search });
      if (this.#replica.peerRepair.gaps.has(search.key))
        pass.atGaps.push({ topic, partition, search });
      else pass.walk.add(search);
    } else this.#defer(pass, topic, partition);
  }

  #passGaps(pass: Pass): void {
    pass.isWaiting = true;
    const term = this.#replica.leadership.term();
    const passAll = async (): Promise<Result<undefined, Refusal>> => {
      for (const { topic, partition, search } of pass.atGaps.splice(0)) {
        await term.after(passGaps(term, this.#replica, topic, partition, search, failing(pass)));
        pass.walk.add(search);
      }
      return succeed(undefined);
    };
    void term.outcomeOf(passAll()).then(() => {
      pass.isWaiting = false;
    });
  }

  #defer({ limitsOf, defer }: Pass, topic: Topic, partition: number): void {
    defer({
      topic,
      partition,
      searchOf: () => {
        const keptOffset = this.#queues.keptOffset(topic.id, partition);
        const limits = limitsOf(topic, partition);
        return searchOf(topic, partition, limits, this.#replica.time.now(), keptOffset);
      },
      found: (found) => {
        if (found.oldestMs !== undefined) this.#remember(topic, partition, found);
      },
    });
  }

  /** From when on a partition may exceed its retention limits if it does not change, as far as that is known without reading the log. */
  #dueMs(topic: Topic, partition: number, { ttlMs, maxBytes }: RetentionRule): number {
    const startOffset = topic.startOffset[partition] ?? 0;
    const nextOffset = topic.nextOffset[partition] ?? 0;
    if (startOffset >= nextOffset || (ttlMs === 0 && maxBytes === 0)) return Infinity;
    const bytes = storedBytesOf(topic, partition);
    const isOver = maxBytes > 0 && bytes > maxBytes;
    const oldest = this.#oldest.get(topic.id);
    if (oldest?.offset[partition] !== startOffset) return ttlMs > 0 || isOver ? 0 : Infinity;
    if (isOver && oldest.endOffset[partition] !== nextOffset) return 0;
    return ttlMs > 0 ? (oldest.appendedMs[partition] ?? 0) + ttlMs : Infinity;
  }

  /** Milliseconds by which a partition's oldest record has outlived its retention time (`ttl_ms`), as far as its age is known. */
  #overdue(topic: Topic, partition: number, ttlMs: number, nowMs: number): number {
    const oldest = this.#oldest.get(topic.id);
    const isKnown = oldest?.offset[partition] === topic.startOffset[partition];
    return ttlMs > 0 && isKnown ? nowMs - ttlMs - (oldest?.appendedMs[partition] ?? nowMs) : 0;
  }

  #walk(pass: Pass): void {
    const step = pass.walk.step(this.#tuning.retentionStepBytes);
    if (step === undefined) return;
    pass.isWaiting = true;
    const goOn = (): void => {
      pass.isWaiting = false;
    };
    step.then(goOn, (error: Error) => {
      failing(pass)(error);
      pass.walk.skipSegment();
      goOn();
    });
  }

  /** Collects the new start offsets that the retention pass has found, once all partitions are searched. */
  #conclude(pass: Pass): void {
    for (const { topic, partition, search } of pass.searches) {
      // Compaction by key has shrunk files during the search, so it may have passed too many records.
      const isStale = pass.stamp !== this.#replica.compaction.stamp;
      if (isStale && search.dropToBytes > 0 && topic.marks.has(partition)) continue;
      if (search.oldestMs !== undefined) this.#remember(topic, partition, search);
      if (search.offset > (topic.startOffset[partition] ?? 0))
        pass.floors.push({ topic, partition, search });
    }
    pass.searches.length = 0;
  }

  #remember(topic: Topic, partition: number, search: FloorSearch): void {
    // The topic's next visit sets its due time by this, or forgets it if it was deleted during the search.
    this.#agenda.wake(topic.id);
    let oldest = this.#oldest.get(topic.id);
    if (oldest === undefined || oldest.offset.length < topic.partitions) {
      const { partitions } = topic;
      oldest = {
        offset: new Float64Array(partitions).fill(-1),
        appendedMs: new Float64Array(partitions),
        endOffset: new Float64Array(partitions),
      };
      this.#oldest.set(topic.id, oldest);
    }
    oldest.offset[partition] = search.offset;
    oldest.appendedMs[partition] = search.oldestMs ?? 0;
    oldest.endOffset[partition] = search.isNewest ? search.endOffset : -1;
  }

  #raise(pass: Pass): void {
    const floors = pass.floors.splice(0, this.#tuning.floorsPerEntryMax);
    pass.isWaiting = true;
    const term = this.#replica.leadership.term();
    const raised = this.#readEnds(term, pass, floors).then((ends) => this.#submit(pass, ends));
    void term.outcomeOf(raised).then((outcome) => {
      if (!outcome.ok) pass.failure ??= outcome.error;
      pass.isWaiting = false;
    });
  }

  /** Never asks the bucket, because the other partitions would wait for it. */
  async #readEnds(term: Term, pass: Pass, floors: readonly Searched[]): Promise<Ended[]> {
    const { state } = this.#replica;
    const ends: Ended[] = [];
    for (const floor of floors) {
      const { topic, partition, search } = floor;
      const end =
        state.recordsBoundOf(topic, partition, search.offset) === undefined
          ? succeed(undefined)
          : await term.after(
              recordsEndOf(term, state, this.#records, topic, partition, search.offset),
            );
      if (end.ok) ends.push([floor, end.value?.offset]);
      else pass.failure ??= end.error;
    }
    return ends;
  }

  #submit(pass: Pass, ends: readonly Ended[]): Promise<Result<undefined, Refusal>> {
    const { state, time } = this.#replica;
    const done = { ok: true, value: undefined } as const;
    return this.#controls.submit(() => {
      const nowMs = time.now();
      const commands = ends.flatMap(([{ topic, partition, search }, recordsEnd]) => {
        // The limits may have been loosened since the search, or a queue may have begun to keep records.
        const { offset: startOffset, bytesBelow, olderThanMs, dropToBytes } = search;
        const keptOffset = this.#queues.keptOffset(topic.id, partition);
        const due = searchOf(topic, partition, pass.limitsOf(topic, partition), nowMs, keptOffset);
        const isDue = due.olderThanMs >= olderThanMs && due.dropToBytes >= dropToBytes;
        if (!isDue || startOffset > keptOffset) return [];
        if (recordsEnd === undefined && state.featureLevel >= FEATURE.deletionMarks) {
          this.#defer(pass, topic, partition);
          return [];
        }
        return floorCommands(state, topic, { partition, startOffset, bytesBelow }, recordsEnd ?? 0);
      });
      return commands.length === 0 ? { answer: done } : { commands, outcome: () => done };
    });
  }
}

/** Notes the first failed read of a pass. */
const failing =
  (pass: Pass) =>
  ({ message }: Error): undefined => {
    pass.failure ??= refuse("not_ready", message);
  };

/** Creates the retention search for a partition's new start offset. It begins at the current start offset, and ends before `keptOffset`. */
const searchOf = (
  topic: Topic,
  partition: number,
  { ttlMs, maxBytes }: RetentionRule,
  nowMs: number,
  keptOffset: number,
): FloorSearch => ({
  key: partitionKey(topic.id, partition),
  endOffset: Math.min(topic.nextOffset[partition] ?? 0, keptOffset),
  olderThanMs: ttlMs > 0 ? nowMs - ttlMs : -1,
  dropToBytes:
    maxBytes > 0
      ? Math.max(
          0,
          (topic.bytesTotal[partition] ?? 0) - removedBytesOf(topic, partition) - maxBytes,
        )
      : 0,
  offset: topic.startOffset[partition] ?? 0,
  bytesBelow: topic.bytesBelow[partition] ?? 0,
  oldestMs: undefined,
  isNewest: false,
});

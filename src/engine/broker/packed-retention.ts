// Retention for records in packs. Its searches ask the bucket, so they run beside the retention pass, one at a time and seldom:
// a bucket that does not answer delays nothing else.

import { type Result, succeed } from "../../base/lib/result.ts";
import type { Refusal } from "../../base/model/errors.ts";
import { FEATURE } from "../../base/model/features.ts";
import { packedUpTo } from "../../base/model/pack-commands.ts";
import { type FloorSearch, partitionKey } from "../log/mod.ts";
import type { Replica, Term } from "../replica/mod.ts";
import type { Topic } from "../topics/mod.ts";
import type { Controls } from "./controls.ts";
import { floorCommands, recordsEndOf } from "./floors.ts";
import type { RecordReads } from "./record-reads.ts";
import type { BrokerTuning } from "./tuning.ts";

type Outcome = Promise<Result<undefined, Refusal>>;

const DONE = succeed(undefined);

/** A partition whose start offset is in a pack, and may have to rise. */
export interface PackedJob {
  readonly topic: Topic;
  readonly partition: number;
  /** Creates a search under the limits that hold at the moment. */
  readonly searchOf: () => FloorSearch;
  /** Gets the search when it has succeeded. */
  readonly found: (search: FloorSearch) => void;
}

/** Moves a search past all packed records if the state shows that none is kept. Returns whether the rest of it is local. */
export function leavesPacks(topic: Topic, partition: number, search: FloorSearch): boolean {
  const end = topic.packedEnd[partition] ?? 0;
  const bytes = topic.packedBytes[partition] ?? 0;
  if (search.offset >= end) return true;
  const isOld = (topic.packedMs[partition] ?? 0) <= search.olderThanMs;
  const isOver = end < search.endOffset && bytes <= search.dropToBytes;
  if (end > search.endOffset || !(isOld || isOver)) return false;
  search.offset = end;
  search.bytesBelow = bytes;
  return true;
}

/** Raises start offsets that lie in packs. */
export class PackedRetention {
  readonly #replica: Replica;
  readonly #controls: Controls;
  readonly #records: Pick<RecordReads, "read">;
  readonly #tuning: BrokerTuning;
  /** The jobs that wait, and the times of recent searches, by partition key and oldest first. */
  readonly #waiting = new Map<number, PackedJob>();
  readonly #searchedMs = new Map<number, number>();
  #isBusy = false;
  #nextMs = 0;

  constructor(
    replica: Replica,
    controls: Controls,
    records: Pick<RecordReads, "read">,
    tuning: BrokerTuning,
  ) {
    this.#replica = replica;
    this.#controls = controls;
    this.#records = records;
    this.#tuning = tuning;
  }

  /** Queues a job, unless its partition was searched a short time ago. */
  want(job: PackedJob): void {
    const key = partitionKey(job.topic.id, job.partition);
    if (!this.#searchedMs.has(key)) this.#waiting.set(key, job);
  }

  /** Starts the next job when it is due. */
  step(): void {
    if (!this.#replica.isLeading) this.#waiting.clear();
    if (this.#waiting.size === 0 && this.#searchedMs.size === 0) return;
    const nowMs = this.#replica.clock.monotonicMs();
    for (const [key, atMs] of this.#searchedMs) {
      if (nowMs - atMs < this.#tuning.packedSearchAgainMs) break;
      this.#searchedMs.delete(key);
    }
    const [next] = this.#waiting;
    if (next === undefined || this.#isBusy || nowMs < this.#nextMs) return;
    const [key, job] = next;
    this.#waiting.delete(key);
    this.#searchedMs.set(key, nowMs);
    this.#isBusy = true;
    const term = this.#replica.leadership.term();
    void term.outcomeOf(this.run(term, [job])).then(() => {
      this.#isBusy = false;
      this.#nextMs = this.#replica.clock.monotonicMs() + this.#tuning.packedSearchPauseMs;
    });
  }

  /** Runs jobs now, one after the other. Ends at the first failure of the bucket. Rejects with `Deposed`. */
  async run(term: Term, jobs: readonly PackedJob[]): Outcome {
    const { state } = this.#replica;
    for (const job of jobs) {
      const { topic, partition } = job;
      const bounded = await term.after(this.#storeBound(term, job));
      if (!bounded.ok) return bounded;
      const search = job.searchOf();
      const isPacked = search.offset < (topic.packedEnd[partition] ?? 0);
      if (!isPacked || state.byId(topic.id) !== topic) continue;
      const isPast = leavesPacks(topic, partition, search);
      const advanced = isPast ? DONE : await term.after(this.#controls.packs.advance(search));
      if (!advanced.ok) return advanced;
      const end = await term.after(
        recordsEndOf(term, state, this.#records, topic, partition, search.offset),
      );
      const raised = end.ok ? await term.after(this.#raise(job, search, end.value.offset)) : end;
      if (!raised.ok) return raised;
    }
    return DONE;
  }

  /** Reads and stores the records bound of packs that lack it, so that they can expire without the bucket. */
  async #storeBound(term: Term, { topic, partition }: PackedJob): Outcome {
    const { state } = this.#replica;
    const packed = state.packedEndOf(topic.id, partition);
    if (packed === undefined || state.featureLevel < FEATURE.packedRecordsBound) return DONE;
    const { nextOffset } = packed;
    if (state.recordsBoundOf(topic, partition, nextOffset) !== undefined) return DONE;
    const end = await term.after(
      recordsEndOf(term, state, this.#records, topic, partition, nextOffset),
    );
    if (!end.ok) return end;
    // A missing pack can be put back.
    if (end.value.isGuess) return DONE;
    const commands = [
      packedUpTo(topic.id, partition, { ...packed, recordsBound: end.value.offset }),
    ];
    return this.#controls.submit(() =>
      // Another pack may have been stored during the read, or the topic deleted.
      state.packedEndOf(topic.id, partition)?.nextOffset === nextOffset
        ? { commands, outcome: () => DONE }
        : { answer: DONE },
    );
  }

  #raise(
    { topic, partition, searchOf, found }: PackedJob,
    search: FloorSearch,
    recordsEnd: number,
  ): Outcome {
    found(search);
    const { offset: startOffset, bytesBelow } = search;
    const isHigher = (): boolean =>
      this.#replica.state.byId(topic.id) === topic &&
      startOffset > (topic.startOffset[partition] ?? 0);
    if (!isHigher()) return Promise.resolve(DONE);
    return this.#controls.submit(() => {
      // The limits may have been loosened during the search, or a queue may have begun to keep records.
      const { olderThanMs, dropToBytes, endOffset } = searchOf();
      const isDue = olderThanMs >= search.olderThanMs && dropToBytes >= search.dropToBytes;
      if (!isHigher() || !isDue || startOffset > endOffset) return { answer: DONE };
      const floor = { partition, startOffset, bytesBelow };
      const commands = floorCommands(this.#replica.state, topic, floor, recordsEnd);
      return { commands, outcome: () => DONE };
    });
  }
}

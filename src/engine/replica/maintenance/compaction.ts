// The replicated side of compaction by key. Every node gives its log the rules of the compacted partitions. The leader writes
// their marks: it takes tombstones and aborted ranges through the cycle that `log/DESIGN.md` describes, and states the
// partitions' sizes.

import {
  agreedEndOf,
  type CompactionMarks,
  forgettableEndOf,
  marksSet,
  NO_MARKS,
} from "../../../base/model/compaction-marks.ts";
import { bytesBetween, type KeyRule, partitionKey } from "../../log/mod.ts";
import type { Topic, TopicsState } from "../../topics/mod.ts";
import type { Consensus } from "../consensus.ts";
import type { Writes } from "../entries/writes.ts";
import type { Gate } from "../gate.ts";
import type { PeerRepair } from "../peer-repair/peer-repair.ts";
import type { LogClock } from "../time/log-clock.ts";
import { CleanScan } from "./clean-scan.ts";

/** The components of a replica that compaction by key uses. */
interface Dependencies {
  readonly consensus: Consensus;
  readonly state: TopicsState;
  readonly gate: Gate;
  readonly peerRepair: PeerRepair;
  readonly time: LogClock;
  readonly writes: Writes;
  readonly appliedIndex: number;
}

/** A partition with its applied marks. */
interface Marked {
  readonly topic: Topic;
  readonly partition: number;
  readonly key: number;
  readonly marks: CompactionMarks | undefined;
}

const settingOf = ({ settings }: Topic, name: string, fallback: number): number =>
  Number(settings.named[name] ?? fallback);

/** Controls compaction by key on one replica. */
export class Compaction {
  readonly scan: CleanScan;
  readonly #deps: Dependencies;
  /** The leader writes no marks until it has applied its last ones. */
  #written = { term: 0, index: 0 };
  #nextCheckMs = Number.NEGATIVE_INFINITY;
  /** The `removedBytes` that this leader has measured in its files, valid for one `stamp`. */
  #sizes = { stamp: "", removed: new Map<number, number>() };
  /** Number of measurements under way. */
  #measuring = 0;
  /** Number of ranges that the present step may still release. */
  #releasable = 0;

  constructor(deps: Dependencies, randomId: () => string) {
    this.#deps = deps;
    this.scan = new CleanScan(deps.consensus, deps.peerRepair, randomId);
    deps.consensus.log.keys.rules = () => this.#rules();
    deps.consensus.log.rewriter.appliedIndex = () => deps.appliedIndex;
    deps.consensus.log.reclaimer.sorter.logMs = () => deps.time.now();
  }

  /** Changes whenever a size that this node has measured as the leader may no longer be that of its files. */
  get stamp(): string {
    const { raft, log } = this.#deps.consensus;
    return `${raft.term} ${log.keys.version}`;
  }

  /** Whether the stated size of a partition is that in this leader's files. Only then may retention delete by size. */
  isSizeKnown(topic: Topic, partition: number): boolean {
    const marks = topic.marks.get(partition);
    if (marks === undefined) return true;
    const { stamp, removed } = this.#sizes;
    const measured = removed.get(partitionKey(topic.id, partition));
    return stamp === this.stamp && measured === marks.removedBytes;
  }

  /** The partitions that are compacted, or once were. */
  #partitions(): Marked[] {
    const { state } = this.#deps;
    const found: Marked[] = [];
    for (const topic of state.compactedTopics()) {
      const { isCompacted } = topic.settings;
      if (topic.mode !== "sealed" || (!isCompacted && topic.marks.size === 0)) continue;
      for (let partition = 0; partition < topic.partitions; partition++) {
        const marks = topic.marks.get(partition);
        if (isCompacted || marks !== undefined)
          found.push({ topic, partition, key: partitionKey(topic.id, partition), marks });
      }
    }
    return found;
  }

  #rules(): ReadonlyMap<number, KeyRule> | undefined {
    const { consensus, gate, time } = this.#deps;
    // Until it is ready, a node may have old settings.
    if (!gate.isReady) return undefined;
    const rules = new Map<number, KeyRule>();
    for (const { topic, partition, key, marks } of this.#partitions()) {
      if (marks === undefined) return undefined;
      if (!topic.settings.isCompacted) continue;
      const lagMsMin = settingOf(topic, "min.compaction.lag.ms", 0);
      const lagMsMax = settingOf(topic, "max.compaction.lag.ms", Infinity);
      const waitMs = Math.min(
        consensus.tuning.compactionWaitMsMax,
        lagMsMax,
        settingOf(topic, "segment.ms", Infinity),
      );
      rules.set(key, {
        endOffset: topic.nextOffset[partition] ?? 0,
        writtenOffset: topic.writtenOffset[partition] ?? 0,
        ranges: topic.ranges.get(partition),
        cleanTo: marks.cleanTo,
        purgeTo: marks.purgeTo,
        youngMs: lagMsMin === 0 ? Infinity : time.now() - lagMsMin,
        waitMs: Math.max(waitMs, lagMsMin),
        dirtyRatio: settingOf(topic, "min.cleanable.dirty.ratio", 0.5),
        isStrict: lagMsMax <= Number.MAX_SAFE_INTEGER,
      });
    }
    return rules;
  }

  /** Writes the marks that are due, if this node leads. Call periodically. */
  tick(nowMs: number): void {
    if (nowMs < this.#nextCheckMs) return;
    const { consensus, gate, writes, appliedIndex } = this.#deps;
    const { term } = consensus.raft;
    this.#nextCheckMs = nowMs + consensus.tuning.marksIntervalMs;
    const partitions = this.#partitions().filter(({ topic }) => !topic.isBeingDeleted);
    this.#forgetRanges(partitions);
    const waiting = partitions.flatMap(({ topic, key, marks = NO_MARKS }): [number, number][] =>
      topic.settings.isCompacted && marks.cleanTo > marks.purgeTo && marks.cleanAtMs === 0
        ? [[key, marks.cleanTo]]
        : [],
    );
    consensus.log.keys.probe.waitingPartitions = waiting.length;
    if (partitions.length === 0 || !gate.isLeading || gate.refusal !== undefined) return;
    if (this.#written.term === term && this.#written.index > appliedIndex) return;
    this.scan.step(waiting, consensus.tuning.marksPerStepMax);
    if (this.#sizes.stamp !== this.stamp) this.#sizes = { stamp: this.stamp, removed: new Map() };
    this.#releasable = consensus.tuning.rangesReleasedMax;
    let left = consensus.tuning.marksPerStepMax;
    for (const marked of partitions) {
      const next = this.#next(marked);
      if (next === marked.marks) continue;
      const index = writes.add(marksSet(marked.topic.id, marked.partition, next));
      this.#written = { term, index };
      if (--left === 0) break;
    }
    if (left === 0) this.#nextCheckMs = nowMs;
    if (this.#measuring > 0) return;
    const unknown = partitions.filter(({ key }) => !this.#sizes.removed.has(key));
    for (const marked of unknown.slice(0, consensus.tuning.marksPerStepMax)) this.#measure(marked);
  }

  /** The marks that a partition should have now: its present ones if nothing is due. */
  #next(marked: Marked): CompactionMarks {
    const { topic, key, marks } = marked;
    if (marks === undefined) return NO_MARKS;
    const removedBytes = this.#sizes.removed.get(key) ?? marks.removedBytes;
    if (removedBytes !== marks.removedBytes) return { ...marks, removedBytes };
    const releasedTo = this.#releasedTo(marked, marks);
    if (releasedTo > marks.releasedTo) return { ...marks, releasedTo };
    if (!topic.settings.isCompacted) return marks;
    const { time } = this.#deps;
    const { cleanTo, cleanAtMs, purgeTo } = marks;
    if (purgeTo === cleanTo) return this.#nextCycle(marked, marks);
    const nowMs = Math.max(1, Math.floor(time.now()));
    if (cleanAtMs === 0)
      return this.scan.isClean(key, cleanTo) ? { ...marks, cleanAtMs: nowMs } : marks;
    const isOver = nowMs - cleanAtMs >= settingOf(topic, "delete.retention.ms", 86_400_000);
    return isOver ? { ...marks, purgeTo: cleanTo } : marks;
  }

  /** Begins a cycle if there are new tombstones, or enough aborted ranges to be worth a rewrite of their files. */
  #nextCycle({ topic, partition, key }: Marked, marks: CompactionMarks): CompactionMarks {
    const { consensus } = this.#deps;
    const { rangesPerCycleMin } = consensus.tuning;
    const [ranges, end] = [topic.ranges.get(partition), topic.nextOffset[partition] ?? 0];
    const aborted = ranges
      ?.after(marks.thoroughFrom > 0 ? marks.cleanTo : 0)
      .take(rangesPerCycleMin)
      .filter((range) => ranges.isAborted(range) && range.next <= end);
    const isWorthIt = aborted?.toArray().length === rangesPerCycleMin;
    const cleanTo = isWorthIt ? end : consensus.log.keys.progressOf(key).tombstonesTo;
    if (cleanTo <= marks.cleanTo) return marks;
    const thoroughFrom = marks.thoroughFrom || cleanTo;
    return { ...marks, cleanTo, cleanAtMs: 0, thoroughFrom };
  }

  /** How far ranges can be released now. A hole at the end stays: lag and the last record of the partition depend on it. */
  #releasedTo({ topic, partition }: Marked, marks: CompactionMarks): number {
    const [ranges, end] = [topic.ranges.get(partition), topic.nextOffset[partition] ?? 0];
    const agreedTo = agreedEndOf(marks);
    let { releasedTo } = marks;
    if (ranges === undefined || marks.thoroughFrom === 0 || agreedTo < marks.thoroughFrom)
      return releasedTo;
    for (const range of ranges.after(releasedTo)) {
      const { next } = range;
      const isFree = ranges.isAborted(range) && next <= agreedTo && next < end;
      // Neighbours are joined first.
      if (!isFree || this.#releasable === 0 || ranges.abortedTo(next, next + 1) > next) break;
      this.#releasable -= 1;
      releasedTo = next;
    }
    return releasedTo;
  }

  #forgetRanges(partitions: readonly Marked[]): void {
    const { consensus, state } = this.#deps;
    let left = consensus.tuning.rangesReleasedMax;
    for (const { topic, partition, key, marks = NO_MARKS } of partitions) {
      const to = forgettableEndOf(marks, consensus.log.keys.cleanTo(key));
      left -= state.transactions.forget(topic, partition, to, left);
    }
  }

  /** Measures the size of a partition in this node's files. */
  #measure({ topic, partition, key }: Marked): void {
    const { removed } = this.#sizes;
    const written = (topic.bytesTotal[partition] ?? 0) - (topic.bytesBelow[partition] ?? 0);
    const from = topic.startOffset[partition] ?? 0;
    const to = topic.writtenOffset[partition] ?? 0;
    const end = (stored: number | undefined): void => {
      this.#measuring -= 1;
      if (stored !== undefined) removed.set(key, Math.max(0, written - stored));
    };
    this.#measuring += 1;
    // The reader reports damage itself. The size stays unknown until the next attempt.
    bytesBetween(this.#deps.consensus.log, topic.id, partition, from, to).then(end, () =>
      end(undefined),
    );
  }
}

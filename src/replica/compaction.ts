// The replicated side of compaction by key. Every node gives its log the rules of the compacted partitions. The leader writes
// their marks: it takes tombstones through the cycle that `log/DESIGN.md` describes, and states the partitions' sizes.

import { bytesBetween, type KeyRule, partitionKey } from "../log/mod.ts";
import { type CompactionMarks, marksSet, NO_MARKS } from "../model/compaction-marks.ts";
import { FEATURE } from "../model/features.ts";
import type { Topic, TopicsState } from "../topics/mod.ts";
import { CleanScan } from "./clean-scan.ts";
import type { Consensus } from "./consensus.ts";
import type { Gate } from "./gate.ts";
import type { Healing } from "./healing/healing.ts";
import type { LogClock } from "./log-clock.ts";
import type { Writes } from "./writes.ts";

/** The components of a replica that compaction by key uses. */
interface Parts {
  readonly consensus: Consensus;
  readonly state: TopicsState;
  readonly gate: Gate;
  readonly healing: Healing;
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

/** Steers compaction by key on one replica. */
export class Compaction {
  readonly scan: CleanScan;
  readonly #parts: Parts;
  /** The leader writes no marks until it has applied its last ones. */
  #written = { term: 0, index: 0 };
  #lookMs = Number.NEGATIVE_INFINITY;
  /** The `removedBytes` that this leader has measured in its files, valid for one `stamp`. */
  #sizes = { stamp: "", removed: new Map<number, number>() };
  /** Number of measurements under way. */
  #measuring = 0;

  constructor(parts: Parts, randomId: () => string) {
    this.#parts = parts;
    this.scan = new CleanScan(parts.consensus, parts.healing, randomId);
    parts.consensus.log.keys.rules = () => this.#rules();
  }

  /** Changes whenever a size that this node has measured as the leader may no longer be that of its files. */
  get stamp(): string {
    const { raft, log } = this.#parts.consensus;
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
    const { state } = this.#parts;
    const found: Marked[] = [];
    if (state.featureLevel < FEATURE.keyCompaction) return found;
    for (const topic of state.topics()) {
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
    const { consensus, gate, time } = this.#parts;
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
    if (nowMs < this.#lookMs) return;
    const { consensus, gate, writes, appliedIndex } = this.#parts;
    const { term } = consensus.raft;
    this.#lookMs = nowMs + consensus.tuning.marksIntervalMs;
    const partitions = this.#partitions().filter(({ topic }) => !topic.isBeingDeleted);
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
    let left = consensus.tuning.marksPerStepMax;
    for (const marked of partitions) {
      const next = this.#next(marked);
      if (next === marked.marks) continue;
      const index = writes.add(marksSet(marked.topic.id, marked.partition, next));
      this.#written = { term, index };
      if (--left === 0) break;
    }
    if (left === 0) this.#lookMs = nowMs;
    if (this.#measuring > 0) return;
    const unknown = partitions.filter(({ key }) => !this.#sizes.removed.has(key));
    for (const marked of unknown.slice(0, consensus.tuning.marksPerStepMax)) this.#measure(marked);
  }

  /** The marks that a partition should have now: its present ones if nothing is due. */
  #next({ topic, key, marks }: Marked): CompactionMarks {
    if (marks === undefined) return NO_MARKS;
    const removedBytes = this.#sizes.removed.get(key) ?? marks.removedBytes;
    if (removedBytes !== marks.removedBytes) return { ...marks, removedBytes };
    if (!topic.settings.isCompacted) return marks;
    const { consensus, time } = this.#parts;
    const { cleanTo, cleanAtMs, purgeTo } = marks;
    if (purgeTo === cleanTo) {
      const { tombstonesTo } = consensus.log.keys.progressOf(key);
      return tombstonesTo > cleanTo ? { ...marks, cleanTo: tombstonesTo, cleanAtMs: 0 } : marks;
    }
    const nowMs = Math.max(1, Math.floor(time.now()));
    if (cleanAtMs === 0)
      return this.scan.isClean(key, cleanTo) ? { ...marks, cleanAtMs: nowMs } : marks;
    const isOver = nowMs - cleanAtMs >= settingOf(topic, "delete.retention.ms", 86_400_000);
    return isOver ? { ...marks, purgeTo: cleanTo } : marks;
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
    bytesBetween(this.#parts.consensus.log, topic.id, partition, from, to).then(end, () =>
      end(undefined),
    );
  }
}

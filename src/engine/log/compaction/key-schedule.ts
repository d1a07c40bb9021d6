// Decides when a pass of compaction by key is due, and which partitions it covers. A timed pass covers only the partitions that
// ask for it. What it costs the files that all topics share is a debt, which new records and time pay off: so no setting of one
// topic keeps the disk busy.

import type { SegmentSet } from "../segment-set.ts";
import type { LogTuning } from "../tuning.ts";

/** A partition with work for a pass. */
export interface KeyWork {
  /** Records from this offset on are new. */
  readonly doneTo: number;
  /** Whether tombstones wait for this node. */
  readonly isMarked: boolean;
}

/** The settings by which a partition is scheduled. */
export interface KeyTiming {
  /** How long work waits at least before the node seals its segment and makes a pass. */
  readonly waitMs: number;
  /** The share of new bytes at which a pass is due. */
  readonly dirtyRatio: number;
  /** Whether every replaced record must go after `waitMs`, even if that frees little space. */
  readonly isStrict: boolean;
}

interface Waiting {
  readonly sinceMs: number;
  /** When its bytes are counted again. That reads the index of each of its files, so the pauses grow. */
  countMs: number;
  newBytes: number;
  isDue: boolean;
}

/** The schedule of one log. */
export class KeySchedule {
  readonly #segments: SegmentSet;
  readonly #tuning: LogTuning;
  #waiting = new Map<number, Waiting>();
  /** Bytes of shared work that are not paid for. */
  #debtBytes: number;
  #nowMs: number | undefined;
  #timedMs = Number.NEGATIVE_INFINITY;
  #restedMs = Number.NEGATIVE_INFINITY;
  /** The last pass over all partitions. */
  #whole = { scannedBytes: 0, index: 0 };

  /** @param segmentBytes The first debt: without it, each start would earn a pass. */
  constructor(segments: SegmentSet, tuning: LogTuning, segmentBytes: number) {
    this.#segments = segments;
    this.#tuning = tuning;
    this.#debtBytes = segmentBytes;
  }

  /** The partitions of a timed pass; none if no such pass is due and paid for. */
  timed(
    rules: ReadonlyMap<number, KeyTiming>,
    workOf: (key: number) => KeyWork | undefined,
    nowMs: number,
  ): number[] {
    const { keyDebtBytesPerSecond, keyDebtBytesMax, keyOverdueMs, keyStrictMs } = this.#tuning;
    const paidBytes = (keyDebtBytesPerSecond * (nowMs - (this.#nowMs ?? nowMs))) / 1000;
    this.#debtBytes = Math.max(0, this.#debtBytes - paidBytes);
    this.#nowMs = nowMs;
    const all = new Map<number, Waiting>();
    const due: number[] = [];
    /** The longest wait of a partition that is owed a pass. */
    let owedMs = -1;
    for (const [key, rule] of rules) {
      const work = workOf(key);
      if (work === undefined) continue;
      const fresh = { sinceMs: nowMs, countMs: nowMs, newBytes: 0, isDue: false };
      const waiting = this.#waiting.get(key) ?? fresh;
      all.set(key, waiting);
      const waitedMs = nowMs - waiting.sinceMs;
      if (waitedMs < rule.waitMs) continue;
      if (nowMs >= waiting.countMs) this.#count(key, rule, work, waiting, nowMs);
      const isOwed = rule.isStrict || waitedMs >= keyOverdueMs;
      if (isOwed || work.isMarked || waiting.isDue) due.push(key);
      if (isOwed) owedMs = Math.max(owedMs, waitedMs);
    }
    this.#waiting = all;
    if (nowMs < this.#restedMs) return [];
    if (owedMs >= 0 && nowMs - this.#timedMs >= keyStrictMs) return due;
    // The credit grows with the wait, or one burst of writes would use it up, and its last records would wait for minutes.
    const share = Math.min(1, Math.max(0, owedMs) / this.#tuning.keyCreditMs);
    return this.#debtBytes <= this.#earnedBy(due) + share * keyDebtBytesMax ? due : [];
  }

  #count(key: number, rule: KeyTiming, { doneTo }: KeyWork, waiting: Waiting, nowMs: number): void {
    let allBytes = 0;
    waiting.newBytes = 0;
    for (const file of this.#segments.of(key)) {
      const { bytes = 0, nextOffset = 0 } = file.index.range(key) ?? {};
      allBytes += bytes;
      if (nextOffset > doneTo) waiting.newBytes += bytes;
    }
    waiting.isDue = waiting.newBytes >= allBytes * rule.dirtyRatio;
    waiting.countMs = nowMs + Math.min((nowMs - waiting.sinceMs) / 4, this.#tuning.keyStrictMs);
  }

  #earnedBy(keys: Iterable<number>): number {
    let newBytes = 0;
    for (const key of keys) newBytes += this.#waiting.get(key)?.newBytes ?? 0;
    return newBytes * this.#tuning.keyWorkPerNewByte;
  }

  /** Whether enough was written up to the log index `index` to pay for a pass over all partitions. A short disk does not wait for their dirty ratio. */
  isDirty(
    rules: ReadonlyMap<number, KeyTiming>,
    index: number,
    baseBytes: number,
    isShort: boolean,
  ): boolean {
    const whole = this.#whole;
    if (this.#waiting.size === 0 || index <= whole.index) return false;
    let dirty = 0;
    let wanted = 0;
    for (const [key, { dirtyRatio }] of rules) {
      const files = this.#segments.of(key);
      if ((files.at(-1)?.chain.index ?? 0) <= whole.index) continue;
      for (const file of files) {
        if (file.chain.index > index) break;
        const bytes = file.index.range(key)?.bytes ?? 0;
        wanted += bytes * dirtyRatio;
        if (file.chain.index > whole.index) dirty += bytes;
      }
    }
    const cost = Math.max(whole.scannedBytes / this.#tuning.keyWorkPerNewByte, baseBytes);
    return dirty > 0 && dirty >= Math.max(isShort ? 0 : wanted, cost);
  }

  /** Notes the end of any pass. The next timed one waits for a multiple of the time that it has worked. */
  rest(nowMs: number, workedMs: number): void {
    this.#restedMs = nowMs + this.#tuning.keyRestFactor * workedMs;
  }

  /** Notes that a pass has covered all partitions up to the log index `index`. */
  endedWhole(index: number, scannedBytes: number): void {
    this.#whole = { scannedBytes, index };
  }

  /** Notes that these partitions have had their pass, and what it cost the shared files. */
  endedTimed(keys: readonly number[], sharedBytes: number, nowMs: number): void {
    const debtBytes = Math.min(this.#debtBytes, this.#tuning.keyDebtBytesMax) + sharedBytes;
    this.#debtBytes = Math.max(0, debtBytes - this.#earnedBy(keys));
    this.#timedMs = nowMs;
    for (const key of keys) this.#waiting.delete(key);
  }
}

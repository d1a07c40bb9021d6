// Compaction by key on one node: prepares the passes that are due, and remembers what they have achieved. How
// far the files are clean is stored in the manifest, so it stays true of every copy of the directory.

import { type AbortedOffsets, AbortedRuns } from "../../../base/model/holes.ts";
import { recordSize } from "../../../base/model/record.ts";
import { DiskBytes } from "../disk-bytes.ts";
import { gapsOf } from "../gaps.ts";
import { isReleased, type LogHolds } from "../holds.ts";
import type { LiveSegment } from "../live-segment.ts";
import type { ManifestOwner } from "../maintenance/manifest-owner.ts";
import type { DiskSpace } from "../maintenance/space.ts";
import { deadShareMin } from "../reclaim/live-size.ts";
import type { SegmentSet } from "../segment-set.ts";
import type { LogTuning } from "../tuning.ts";
import { KeyMap } from "./key-map.ts";
import { KeyPass, type KeySteps, type PassPartition } from "./key-pass.ts";
import { KeySchedule, type KeyTiming, type KeyWork } from "./key-schedule.ts";

/** The applied settings and marks of one compacted partition. */
export interface KeyRule extends KeyTiming {
  /** The stable end. */
  readonly endOffset: number;
  /** The end with the records of open transactions, and those behind them. Default: the stable end. */
  readonly writtenOffset?: number;
  /** Knows at least the aborted offsets below `endOffset` whose records are not deleted or removed. */
  readonly ranges: AbortedOffsets | undefined;
  readonly cleanTo: number;
  readonly purgeTo: number;
  /** Records that were appended after this time of the log's clock replace nothing yet. */
  readonly youngMs: number;
}

/** What the passes since the last start or repair have found out about a partition. */
export interface KeyProgress {
  /** A pass has filtered all records below this offset. */
  readonly doneTo: number;
  /** The range of offsets with the tombstones that the last pass has not purged. */
  readonly tombstonesFrom: number;
  readonly tombstonesTo: number;
}

type FloorOf = (key: number) => number;

const NO_PROGRESS: KeyProgress = {
  doneTo: 0,
  tombstonesFrom: Infinity,
  tombstonesTo: 0,
};

interface KeyCompactorOptions {
  readonly segments: SegmentSet;
  readonly clusterId: string;
  readonly tuning: LogTuning;
  readonly manifest: ManifestOwner;
  readonly holds: LogHolds;
  readonly space: DiskSpace;
  readonly segmentBytes: number;
  readonly rewriter: { readonly compresses: boolean };
  readonly randomSalt: () => number;
}

/** Schedules the passes of one log. */
export class KeyCompactor {
  /** For metrics: counters since the start, and the partitions whose tombstones wait until every member is clean. */
  readonly probe = { passes: 0, records: 0, bytes: 0, waitingPartitions: 0 };
  /** Returns the rules by partition key; undefined while they are not complete. */
  rules: () => ReadonlyMap<number, KeyRule> | undefined = () => undefined;
  /** Makes the log continue in a new segment. Returns false if the disk has no room for that. */
  seal: () => boolean = () => false;
  /** Whether a pass waits for a base that covers the sealed segments. */
  wantsBase = false;
  /** Whether the running pass was requested, and is not throttled. */
  isHurried = false;
  /** Grows when a repair begins or ends. */
  epoch = 0;
  /** Grows whenever the stored size of a compacted partition may have changed. */
  version = 0;
  /** The last requested pass has removed every record that an entry up to this index replaces. */
  strictIndex = 0;
  readonly #options: KeyCompactorOptions;
  #progress = new Map<number, KeyProgress>();
  readonly #schedule: KeySchedule;
  /** Kept between passes: two threads refer to it, so a discarded one would be freed late. */
  #map: SharedArrayBuffer | undefined;
  #isRequested = false;
  #nowMs = 0;
  #nextCheckMs = Number.NEGATIVE_INFINITY;
  #spare = DiskBytes.NONE;
  /** How often the last pass has filtered its files. */
  #rounds = 1;
  /** Set if the last pass had to leave out held files, up to this index. No segment is sealed early until they are released. */
  #held: { readonly index: number; readonly isRequested: boolean } | undefined;

  constructor(options: KeyCompactorOptions) {
    this.#options = options;
    this.#schedule = new KeySchedule(options.segments, options.tuning, options.segmentBytes);
  }

  /** Memory of the key map. */
  get mapBytes(): number {
    return this.#map?.byteLength ?? 0;
  }

  /** Whether a requested pass is due or running. */
  get isAsked(): boolean {
    return this.#isRequested || this.isHurried;
  }

  progressOf(key: number): KeyProgress {
    return this.#progress.get(key) ?? NO_PROGRESS;
  }

  /** No file has a record that a tombstone below this offset has deleted. */
  cleanTo(key: number): number {
    return this.#options.manifest.current.clean?.[key] ?? 0;
  }

  /** Prepares for a peer's records, which are clean only up to `offset`. The manifest that lists them will have this too. */
  limitClean(key: number, offset: number): void {
    const { manifest } = this.#options;
    if (offset < this.cleanTo(key))
      manifest.note(({ clean }) => ({ clean: { ...clean, [key]: offset } }));
  }

  /** Requests a pass that removes every replaced record, also from the active segment. */
  hurry(): void {
    this.#isRequested = true;
    this.#nextCheckMs = Number.NEGATIVE_INFINITY;
  }

  /** Voids what passes have found, also the running one: a repair may bring records back that this node had removed. */
  forget(): void {
    this.epoch += 1;
    this.version += 1;
    this.#progress = new Map();
  }

  /** Tells the time, and the disk space that a pass may use. Must be called before `due`, and while a pass runs. */
  tick(nowMs: number, spare: DiskBytes): void {
    this.#spare = spare;
    this.#nowMs = nowMs;
  }

  /** The steps of a pass, if one is due. No other pass may be running. */
  due(floorOf: FloorOf): KeySteps | undefined {
    const nowMs = this.#nowMs;
    if (nowMs < this.#nextCheckMs) return undefined;
    this.#nextCheckMs = nowMs + this.#options.tuning.keyCheckMs;
    const rules = this.rules();
    if (rules === undefined) return undefined;
    const { holds, manifest, space } = this.#options;
    if (this.#held !== undefined && holds.releasedIndex() >= this.#held.index) {
      this.#isRequested ||= this.#held.isRequested;
      this.#held = undefined;
    }
    this.isHurried = this.#isRequested && rules.size > 0;
    this.#isRequested = false;
    if (rules.size === 0) this.#map = undefined;
    const timed = this.#schedule.timed(rules, (key) => this.#workOf(key, rules, floorOf), nowMs);
    if (this.isHurried) return this.#thoroughPass([...rules.keys()], floorOf);
    if (timed.length > 0 && this.#held === undefined) return this.#thoroughPass(timed, floorOf);
    if (rules.size === 0) return undefined;
    const lastIndex = this.#sealedIndex(holds.spareIndex());
    const isDirty = this.#schedule.isDirty(
      rules,
      lastIndex,
      manifest.current.base?.bytes ?? 0,
      space.isShort,
    );
    return isDirty ? this.#wholePass([...rules.keys()], floorOf, lastIndex) : undefined;
  }

  #workOf(key: number, rules: ReadonlyMap<number, KeyRule>, floorOf: FloorOf): KeyWork | undefined {
    const rule = rules.get(key) as KeyRule;
    const { doneTo, tombstonesFrom } = this.progressOf(key);
    const isNew = Math.max(doneTo, floorOf(key)) < rule.endOffset;
    const isMarked = this.cleanTo(key) < rule.cleanTo || tombstonesFrom < this.#purgeTo(key, rule);
    return isNew || isMarked ? { doneTo, isMarked } : undefined;
  }

  /** A partition's last committed record always stays. The node's own files must be clean too: they may be older than the leader's mark. */
  #purgeTo(key: number, rule: KeyRule): number {
    const { endOffset, ranges } = rule;
    const purgeTo = Math.min(rule.purgeTo, this.cleanTo(key), endOffset - 1);
    if (purgeTo <= 0) return purgeTo;
    // Only a run that reaches from there to the end can make an earlier record the last one.
    const [[first, next] = [0, 0]] = ranges?.aborted(purgeTo, endOffset) ?? [];
    if (first > purgeTo || next < endOffset) return purgeTo;
    const last = [...(ranges?.aborted(0, endOffset) ?? [])].at(-1);
    return (last?.[0] ?? 0) - 1;
  }

  /** The end of the last sealed file that ends at or below `indexMax`. */
  #sealedIndex(indexMax: number): number {
    const files = this.#options.segments.all();
    return (
      files.findLast((file) => file.isDerived && file.chain.index <= indexMax)?.chain.index ?? 0
    );
  }

  /** Waits until a condition holds. Gives up after a while: the pass then does what it can. */
  *#until(isMet: () => boolean): KeySteps {
    const endMs = this.#nowMs + this.#options.tuning.keyPrepareMs;
    while (!isMet() && this.#nowMs < endMs) yield { kind: "wait" };
  }

  /** A pass over all partitions, in the files that no reader of entries needs. */
  *#wholePass(keys: readonly number[], floorOf: FloorOf, lastIndex: number): KeySteps {
    const { scannedBytes } = yield* this.#pass(keys, floorOf, lastIndex, 0);
    this.#schedule.endedWhole(lastIndex, scannedBytes);
  }

  /** A pass over all records of some partitions. It seals the active segment if that has some, and waits for holds. */
  *#thoroughPass(keys: readonly number[], floorOf: FloorOf): KeySteps {
    const { segments, holds, manifest, segmentBytes, tuning } = this.#options;
    const { isHurried, epoch } = this;
    const sealedIndex = Math.max(this.#sealedIndex(Infinity), segments.compacted.index);
    const { base } = manifest.current;
    const isFree = this.#held === undefined;
    const newest = new Set(keys.flatMap((key) => segments.of(key).slice(-1)));
    const isInActive = segments.hasActive && newest.has(segments.active);
    const isSealing = isFree && isInActive && this.seal();
    if (isFree && isSealing === isInActive)
      yield* this.#until(() => [...newest].every((file) => file.isDerived || !segments.has(file)));
    const newestIndex = [...newest].reduce((most, { chain }) => Math.max(most, chain.index), 0);
    const lastIndex = Math.min(newestIndex, this.#sealedIndex(Infinity));
    holds.wantedIndex = lastIndex;
    const pass = yield* this.#pass(keys, floorOf, lastIndex, isFree ? tuning.keyPrepareMs : 0);
    if (isHurried && epoch === this.epoch)
      this.strictIndex = Math.min(sealedIndex, pass.skippedIndex - 1);
    const isHeld = pass.isHeld || !isFree;
    const isRequested = isHurried || this.#held?.isRequested === true;
    this.#held = isHeld ? { index: lastIndex, isRequested } : undefined;
    if (!isHeld && keys.length === this.rules()?.size)
      this.#schedule.endedWhole(lastIndex, pass.scannedBytes);
    const mergedBytes = manifest.current.base === base ? 0 : (manifest.current.base?.bytes ?? 0);
    const sharedBytes = (isSealing ? segmentBytes : 0) + mergedBytes + pass.copiedBytes;
    this.#schedule.endedTimed(isHeld ? [] : keys, isHurried ? 0 : sharedBytes, this.#nowMs);
  }

  /** @param patienceMs How long the pass waits for held files before it leaves them out. */
  *#pass(
    keys: readonly number[],
    floorOf: FloorOf,
    lastIndex: number,
    patienceMs: number,
  ): KeySteps<
    Pick<KeyPass, "scannedBytes" | "copiedBytes" | "skippedIndex"> & { readonly isHeld: boolean }
  > {
    const { segments, clusterId, tuning, manifest, holds, randomSalt } = this.#options;
    const baseIndex = (): number => manifest.current.base?.lastIndex ?? 0;
    yield* this.#until(() => {
      this.wantsBase = baseIndex() < lastIndex;
      return !this.wantsBase;
    });
    this.wantsBase = false;
    const { epoch } = this;
    const startMs = this.#nowMs;
    const rules = this.rules();
    const partitions = new Map<number, PassPartition>();
    for (const key of keys) {
      const rule = rules?.get(key);
      if (rule !== undefined) partitions.set(key, this.#begin(key, rule, floorOf(key)));
    }
    const isFree = (file: LiveSegment): boolean => isReleased(file, holds.releasedIndex());
    let waited: { readonly fromMs: number; toMs: number } | undefined;
    let isHeld = false;
    const pass = new KeyPass({
      segments,
      clusterId,
      partitions,
      floorOf,
      lastIndex,
      mayRewrite: (file) => {
        const isMine = isFree(file);
        isHeld ||= !isMine;
        return isMine && !file.isDamaged && !file.isRepairing && file.chain.index <= baseIndex();
      },
      mustWait: (file) => {
        if (isFree(file)) return false;
        waited ??= { fromMs: this.#nowMs, toMs: 0 };
        waited.toMs = Math.min(this.#nowMs, waited.fromMs + patienceMs);
        return this.#nowMs < waited.fromMs + patienceMs;
      },
      map: this.#mapFor(partitions.keys()),
      salt: randomSalt(),
      pieceBytes: tuning.keyPieceBytes,
      stretchesMax: tuning.rangesPerStepMax,
      spillPieceBytes: tuning.reclaimPieceBytes,
      spare: () => this.#spare,
      compresses: () => this.#options.rewriter.compresses,
      rounds: this.#rounds,
      shareMin: (file) =>
        isReleased(file, holds.releasedIndex(true))
          ? deadShareMin(this.#options.space, tuning)
          : 0.5,
    });
    yield* pass.steps();
    this.probe.passes += 1;
    this.#rounds = pass.rounds;
    const waitedMs = waited === undefined ? 0 : waited.toMs - waited.fromMs;
    this.#schedule.rest(this.#nowMs, this.#nowMs - startMs - waitedMs);
    if (epoch === this.epoch) this.#conclude(partitions, floorOf);
    const { scannedBytes, copiedBytes, skippedIndex } = pass;
    return { scannedBytes, copiedBytes, skippedIndex, isHeld };
  }

  #begin(key: number, rule: KeyRule, floor: number): PassPartition {
    return {
      mappedTo: floor,
      cleanTo: this.cleanTo(key) < rule.cleanTo ? rule.cleanTo : 0,
      purgeTo: this.#purgeTo(key, rule),
      isStrict: rule.isStrict || this.isHurried,
      youngMs: rule.youngMs,
      endOffset: rule.endOffset,
      aborted: AbortedRuns.boundsOf(rule.ranges?.aborted(floor, rule.endOffset) ?? []),
      // A gap may have had tombstones, so the partition is not clean beyond it.
      skippedFrom:
        gapsOf(this.#options.segments, key, floor, rule.endOffset)[0]?.offset ?? Infinity,
      spilled: [],
      tombstonesFrom: Infinity,
      tombstonesTo: 0,
    };
  }

  #conclude(partitions: ReadonlyMap<number, PassPartition>, floorOf: FloorOf): void {
    const { manifest } = this.#options;
    const rules = this.rules();
    const progress = new Map([...this.#progress].filter(([key]) => rules?.has(key) === true));
    const raised: [number, number][] = [];
    for (const [key, { tombstonesFrom, tombstonesTo, ...found }] of partitions) {
      const doneTo = Math.min(found.mappedTo, found.skippedFrom);
      const cleanTo = Math.min(found.cleanTo, doneTo);
      if (cleanTo > this.cleanTo(key)) raised.push([key, cleanTo]);
      progress.set(key, { doneTo, tombstonesFrom, tombstonesTo });
    }
    this.#progress = progress;
    if (raised.length === 0) return;
    const all = [...Object.entries(manifest.current.clean ?? {}), ...raised];
    const live = all.filter(([key]) => floorOf(Number(key)) < Infinity);
    manifest.change(
      () => ({ clean: Object.fromEntries(live) }),
      () => undefined,
    );
  }

  /** A key map that is large enough for the records of these partitions, or as large as allowed. */
  #mapFor(keys: Iterable<number>): SharedArrayBuffer {
    const { segments, tuning } = this.#options;
    let records = 1;
    for (const key of keys)
      for (const file of segments.of(key)) {
        // Each file costs a page of its index, and the map has reached its limit.
        if (records > tuning.keyMapBytes / 8) break;
        const { firstOffset = 0, nextOffset = 0, bytes = 0 } = file.index.range(key) ?? {};
        // Earlier passes leave a long hole at the start, which must not count as records.
        const { baseOffset = nextOffset, bytesBefore = bytes } =
          file.index.findAfter(key, firstOffset) ?? {};
        records +=
          recordsIn(baseOffset - firstOffset, bytesBefore) +
          recordsIn(nextOffset - baseOffset, bytes - bytesBefore);
      }
    const bytes = KeyMap.bytesFor(4 ** Math.ceil(Math.log2(records) / 2), tuning.keyMapBytes);
    if (this.#map === undefined || this.#map.byteLength < bytes)
      this.#map = new SharedArrayBuffer(bytes);
    return this.#map;
  }
}

/** The most records that so many offsets and bytes can hold. */
const recordsIn = (offsets: number, bytes: number): number =>
  Math.min(offsets, bytes / recordSize(0, -1, 0));

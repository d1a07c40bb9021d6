// Compaction by key on one node: decides when a pass is due, prepares it, and remembers what the passes have achieved. How
// far the files are clean is stored in the manifest, so it stays true of every copy of the directory.

import { recordSize } from "../../model/record.ts";
import { hasEntries, type LiveSegment } from "../live-segment.ts";
import type { SegmentSet } from "../segment-set.ts";
import type { LogTuning } from "../tuning.ts";
import type { ManifestOwner } from "../upkeep/manifest-owner.ts";
import { KeyMap } from "./key-map.ts";
import { KeyPass, type KeySteps, type PassPartition } from "./key-pass.ts";

/** The applied settings and marks of one compacted partition. */
export interface KeyRule {
  readonly endOffset: number;
  readonly cleanTo: number;
  readonly purgeTo: number;
  /** Records that were appended after this time of the log's clock replace nothing yet. */
  readonly youngMs: number;
  /** How long work may wait before the node seals its segment and makes a pass. */
  readonly waitMs: number;
  /** The share of new bytes at which a pass is due. */
  readonly dirtyRatio: number;
  /** Whether every replaced record must go, even if that frees little space. */
  readonly isStrict: boolean;
}

/** What the passes since the last start or repair have found out about a partition. */
export interface KeyProgress {
  /** A pass has sifted all records below this offset. */
  readonly doneTo: number;
  /** The range of offsets with the tombstones that the last pass has not purged. */
  readonly tombstonesFrom: number;
  readonly tombstonesTo: number;
}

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
  readonly randomSalt: () => number;
}

/** Schedules the passes of one log. */
export class KeyCompactor {
  /** For metrics: counters since the start, and the partitions whose tombstones wait until every member is clean. */
  readonly probe = { passes: 0, records: 0, bytes: 0, waitingPartitions: 0 };
  /** Returns the rules by partition key; undefined while they are not complete. */
  rules: () => ReadonlyMap<number, KeyRule> | undefined = () => undefined;
  /** Makes the log continue in a new segment. */
  seal: () => void = () => undefined;
  /** Returns the last entry that this node need not upload to a bucket any more. */
  shippedIndex: () => number = () => Infinity;
  /** A pass wants the entries up to this index uploaded now: a rewritten file has records, but no entries. */
  wantedIndex = 0;
  /** Whether a pass waits for a base that covers the sealed segments. */
  wantsBase = false;
  /** Whether the running pass was requested, and is not throttled. */
  isHurried = false;
  /** Grows when a repair begins or ends. */
  epoch = 0;
  /** Grows whenever the stored size of a compacted partition may have changed. */
  version = 0;
  readonly #options: KeyCompactorOptions;
  #progress = new Map<number, KeyProgress>();
  /** Since when each partition has had work for a pass. */
  #waiting = new Map<number, number>();
  /** Kept between passes: two threads refer to it, so a discarded one would be freed late. */
  #map: SharedArrayBuffer | undefined;
  #isRequested = false;
  #nowMs = 0;
  #lookMs = Number.NEGATIVE_INFINITY;
  #restedMs = Number.NEGATIVE_INFINITY;
  #last = { windows: 1, scannedBytes: 0, index: 0 };

  constructor(options: KeyCompactorOptions) {
    this.#options = options;
  }

  /** Memory of the key map. */
  get mapBytes(): number {
    return this.#map?.byteLength ?? 0;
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
    this.#lookMs = Number.NEGATIVE_INFINITY;
  }

  /** Voids what passes have found, also the running one: a repair may bring records back that this node had removed. */
  forget(): void {
    this.epoch += 1;
    this.version += 1;
    this.#progress = new Map();
  }

  /** Tells the time. Must be called before `due`, and while a pass runs. */
  tick(nowMs: number): void {
    this.#nowMs = nowMs;
  }

  /** The steps of a pass, if one is due. No other pass may be running. */
  due(floorOf: (key: number) => number): KeySteps | undefined {
    const nowMs = this.#nowMs;
    if (nowMs < this.#lookMs) return undefined;
    this.#lookMs = nowMs + this.#options.tuning.keyLookMs;
    const rules = this.rules();
    if (rules === undefined) return undefined;
    this.isHurried = this.#isRequested && rules.size > 0;
    this.#isRequested = false;
    if (rules.size === 0) this.#map = undefined;
    const waiting = new Map<number, number>();
    let isLate = false;
    for (const [key, rule] of rules) {
      if (!this.#hasWork(key, rule, floorOf(key))) continue;
      const sinceMs = this.#waiting.get(key) ?? nowMs;
      waiting.set(key, sinceMs);
      isLate ||= nowMs - sinceMs >= rule.waitMs;
    }
    this.#waiting = waiting;
    const isThorough = this.isHurried || (isLate && nowMs >= this.#restedMs);
    return isThorough || this.#isDirty(rules) ? this.#pass(rules, floorOf, isThorough) : undefined;
  }

  #hasWork(key: number, rule: KeyRule, floor: number): boolean {
    const { doneTo, tombstonesFrom } = this.progressOf(key);
    const isNew = Math.max(doneTo, floor) < rule.endOffset;
    return isNew || this.cleanTo(key) < rule.cleanTo || tombstonesFrom < this.#purgeTo(key, rule);
  }

  /** A partition's last record always stays. The node's own files must be clean too: they may be older than the leader's mark. */
  #purgeTo(key: number, rule: KeyRule): number {
    return Math.min(rule.purgeTo, this.cleanTo(key), rule.endOffset - 1);
  }

  /** The last log index in the sealed files, without the `kept` newest segments. */
  #sealedIndex(kept: number): number {
    const sealed = this.#options.segments.all().filter((file) => file.isDerived);
    const logs = sealed.filter((file) => file.kind === "log" && hasEntries(file));
    const firstKept = kept === 0 ? undefined : logs.slice(-kept)[0];
    return firstKept === undefined ? (sealed.at(-1)?.chain.index ?? 0) : firstKept.firstIndex - 1;
  }

  /** Whether enough was written since the last pass to pay for another. */
  #isDirty(rules: ReadonlyMap<number, KeyRule>): boolean {
    if (this.#waiting.size === 0) return false;
    const { segments, tuning, manifest } = this.#options;
    const index = this.#sealedIndex(tuning.segmentsKept);
    if (index <= this.#last.index) return false;
    let dirty = 0;
    let wanted = 0;
    for (const key of this.#waiting.keys())
      for (const file of segments.of(key)) {
        if (file.chain.index > index) break;
        const bytes = file.index.range(key)?.bytes ?? 0;
        wanted += bytes * (rules.get(key)?.dirtyRatio ?? 1);
        if (file.chain.index > this.#last.index) dirty += bytes;
      }
    const cost = Math.max(
      this.#last.scannedBytes * tuning.keyScannedShareMin,
      manifest.current.base?.bytes ?? 0,
    );
    return dirty > 0 && dirty >= Math.max(wanted, cost);
  }

  /** Waits until a condition holds. Gives up after a while: the pass then does what it can. */
  *#until(isMet: () => boolean): KeySteps {
    const endMs = this.#nowMs + this.#options.tuning.keyPrepareMs;
    while (!isMet() && this.#nowMs < endMs) yield { kind: "wait" };
  }

  /** Seals the active segment if it has compacted records, and waits for the indexes of the segments with such records. */
  *#sealAll(keys: readonly number[]): KeySteps {
    const { segments } = this.#options;
    const newest = new Set(keys.flatMap((key) => segments.of(key).slice(-1)));
    if (segments.hasActive && newest.has(segments.active)) this.seal();
    yield* this.#until(() => [...newest].every((file) => file.isDerived || !segments.has(file)));
  }

  /** @param isThorough Whether the pass includes the active segment and those that are kept for followers. */
  *#pass(
    rules: ReadonlyMap<number, KeyRule>,
    floorOf: (key: number) => number,
    isThorough: boolean,
  ): KeySteps {
    const { segments, clusterId, tuning, manifest, randomSalt } = this.#options;
    const baseIndex = (): number => manifest.current.base?.lastIndex ?? 0;
    if (isThorough) yield* this.#sealAll([...rules.keys()]);
    const lastIndex = this.#sealedIndex(isThorough ? 0 : tuning.segmentsKept);
    if (isThorough) this.wantedIndex = lastIndex;
    yield* this.#until(() => {
      this.wantsBase = baseIndex() < lastIndex;
      return !this.wantsBase && (!isThorough || this.shippedIndex() >= lastIndex);
    });
    this.wantsBase = false;
    const { epoch } = this;
    const startMs = this.#nowMs;
    const current = this.rules() ?? new Map<number, KeyRule>();
    const partitions = new Map<number, PassPartition>();
    for (const [key, rule] of current) partitions.set(key, this.#begin(key, rule, floorOf(key)));
    const mayRewrite = (file: LiveSegment): boolean =>
      !file.isDamaged && !file.isRepairing && file.chain.index <= baseIndex();
    const pass = new KeyPass({
      segments,
      clusterId,
      partitions,
      floorOf,
      lastIndex,
      mayRewrite,
      map: this.#mapFor(partitions.keys()),
      salt: randomSalt(),
      pieceBytes: tuning.keyPieceBytes,
      windows: this.#last.windows,
    });
    yield* pass.steps();
    this.probe.passes += 1;
    this.#last = { windows: pass.windows, scannedBytes: pass.scannedBytes, index: lastIndex };
    this.#restedMs = this.#nowMs + tuning.keyRestFactor * (this.#nowMs - startMs);
    if (isThorough) this.#waiting.clear();
    if (epoch === this.epoch) this.#conclude(partitions, floorOf);
  }

  #begin(key: number, rule: KeyRule, floor: number): PassPartition {
    return {
      mappedTo: floor,
      cleanTo: this.cleanTo(key) < rule.cleanTo ? rule.cleanTo : 0,
      purgeTo: this.#purgeTo(key, rule),
      isStrict: rule.isStrict || this.isHurried,
      youngMs: rule.youngMs,
      endOffset: rule.endOffset,
      skippedFrom: Infinity,
      tombstonesFrom: Infinity,
      tombstonesTo: 0,
    };
  }

  #conclude(
    partitions: ReadonlyMap<number, PassPartition>,
    floorOf: (key: number) => number,
  ): void {
    const { manifest } = this.#options;
    const progress = new Map<number, KeyProgress>();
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
        const { firstOffset = 0, nextOffset = 0, bytes = 0 } = file.index.range(key) ?? {};
        records += Math.min(nextOffset - firstOffset, bytes / recordSize(0, -1, 0));
      }
    const bytes = KeyMap.bytesFor(4 ** Math.ceil(Math.log2(records) / 2), tuning.keyMapBytes);
    if (this.#map === undefined || this.#map.byteLength < bytes)
      this.#map = new SharedArrayBuffer(bytes);
    return this.#map;
  }
}

// One pass of compaction by key over the sealed files of a node. It fills the key map from the oldest records on: the records
// whose keys fill it once are a window. Several windows go to a temporary file and are merged there, and then the pass filters
// each file once. Without disk space for that, it filters all files up to each further window. The pass is a generator of steps,
// which the reclaimer runs under its throttle. It never sees the chunks of a file: those stay in the plan (`plan.ts`).

import { assert } from "../../../base/lib/assert.ts";
import { DiskBytes } from "../disk-bytes.ts";
import { SEGMENT_DATA_START } from "../format/segment.ts";
import type {
  ChunkSelection,
  DiskJob,
  JobResult,
  KeyFragment,
  MappedPartition,
  PlanKeysJob,
  Remains,
  SpillJob,
} from "../jobs.ts";
import type { LiveSegment } from "../live-segment.ts";
import { sourceOf, WALK_BYTES } from "../reclaim/archive-jobs.ts";
import { type LiveSize, liveSizeOf } from "../reclaim/live-size.ts";
import { stretchesOf } from "../reclaim/stretches.ts";
import type { SegmentSet } from "../segment-set.ts";
import type { FilterSpec, PartitionSpec } from "./filter-spec.ts";
import { KeyMap } from "./key-map.ts";

/** What a pass asks of the reclaimer. If a job or a rewrite fails, the pass is given up. */
export type KeyStep =
  /** The pass holds no file now, so the reclaimer may replace files. */
  | { readonly kind: "pause" }
  /** Like a pause, and the pass cannot continue before time has passed. */
  | { readonly kind: "wait" }
  | {
      readonly kind: "job";
      readonly job: DiskJob;
      readonly file: LiveSegment;
      readonly readBytes: number;
    }
  /** A job on the temporary file, which the reclaimer removes after the pass. */
  | { readonly kind: "spill"; readonly job: SpillJob; readonly writtenBytes: number }
  /** The pass continues when the manifest lists the new archive in place of the file, or when the disk has no room for it. */
  | { readonly kind: "rewrite"; readonly file: LiveSegment; readonly removed: number };

/** Steps that end with a value. */
export type KeySteps<T = void> = Generator<KeyStep, T, JobResult | undefined>;

/** A partition during a pass. */
export interface PassPartition extends Omit<PartitionSpec, "mappedTo">, MappedPartition {
  /** Chunks that were appended after this time replace nothing yet. */
  readonly youngMs: number;
  /** Where the partition ended when the pass began. Later records replace nothing: compaction may be turned off for them. */
  readonly endOffset: number;
  /** The first offset in a file that the pass had to leave out. */
  skippedFrom: number;
  readonly spilled: PartitionSpec["spilled"][number][];
}

/** The inputs of a pass. */
export interface PassOptions {
  readonly segments: SegmentSet;
  readonly clusterId: string;
  readonly partitions: ReadonlyMap<number, PassPartition>;
  readonly floorOf: (key: number) => number;
  /** The pass reads the files that begin at or below this log index. */
  readonly lastIndex: number;
  readonly mayRewrite: (file: LiveSegment) => boolean;
  /** Whether the pass should wait before it filters a file, which it may not rewrite yet. */
  readonly mustWait: (file: LiveSegment) => boolean;
  /** With more index points of its partitions in a file than this, the pass reads the whole file. */
  readonly stretchesMax: number;
  readonly map: SharedArrayBuffer;
  readonly salt: number;
  readonly pieceBytes: number;
  /** Bytes that one job writes to the temporary file. */
  readonly spillPieceBytes: number;
  /** The disk space that can be taken before the disk is short. */
  readonly spare: () => DiskBytes;
  /** Whether new archives are compressed, and whether their entries have many chunks. */
  readonly compresses: () => boolean;
  /** How often the last pass has filtered its files. */
  readonly rounds: number;
  /** The share of a file that its rewrite must free. */
  readonly shareMin: (file: LiveSegment) => number;
}

/** One pass. Its findings are in `options.partitions`. */
export class KeyPass {
  /** How often it has filtered its files. */
  rounds = 0;
  /** About how many bytes the last round has read to filter its files. */
  scannedBytes = 0;
  /** Bytes of other partitions that the pass has copied. */
  copiedBytes = 0;
  /** The first entry of the oldest file that the pass had to leave out. */
  skippedIndex = Infinity;
  readonly #options: PassOptions;
  readonly #map: KeyMap;
  #spill: FilterSpec["spill"];

  constructor(options: PassOptions) {
    this.#options = options;
    this.#map = new KeyMap(options.map);
  }

  *steps(): KeySteps {
    const { lastIndex, salt } = this.#options;
    let fullAt = yield* this.#fill();
    if (fullAt !== undefined && this.#maySpill(0)) {
      let windows = 1;
      yield* this.#spillWindow(windows);
      while (fullAt !== undefined && this.#maySpill(windows)) {
        fullAt = yield* this.#fill();
        yield* this.#spillWindow(++windows);
      }
      yield* this.#eachPage("merge_keys", windows);
      const loaded = new Int32Array(new SharedArrayBuffer(4 * this.#map.pages));
      this.#spill = { salt, loaded: loaded.fill(-1) };
    }
    yield* this.#filterUpTo(fullAt ?? lastIndex);
    this.#spill = undefined;
    while (fullAt !== undefined) {
      fullAt = yield* this.#fill();
      yield* this.#filterUpTo(fullAt ?? lastIndex);
    }
  }

  /** Maps the next window. If the map is full before the end, returns the last log index of the file in which it was. */
  *#fill(): KeySteps<number | undefined> {
    const { salt, lastIndex } = this.#options;
    this.#map.clear(salt);
    for (const file of this.#files(lastIndex)) {
      const floors = this.#unmapped(file);
      if (floors.length === 0) continue;
      const isFull = yield* this.#mapFile(file, floors);
      yield { kind: "pause" };
      if (isFull) return file.chain.index;
    }
    return undefined;
  }

  /** Whether the disk has room for more than so many windows. The file leaves at least as much free as it takes. */
  #maySpill(windows: number): boolean {
    const { map, spare } = this.#options;
    return !spare().isBelow(new DiskBytes((windows + 2) * map.byteLength));
  }

  /** Writes the map as the last of so many windows. */
  *#spillWindow(windows: number): KeySteps {
    for (const { spilled, mappedTo } of this.#options.partitions.values())
      if (mappedTo !== spilled.at(-1)?.end) spilled.push({ window: windows - 1, end: mappedTo });
    yield* this.#eachPage("spill_keys", windows);
  }

  *#eachPage(kind: SpillJob["kind"], windows: number): KeySteps {
    const { map, salt, spillPieceBytes } = this.#options;
    const { pages, pageBytes } = this.#map;
    const bytes = kind === "merge_keys" ? windows * pageBytes : pageBytes;
    const step = Math.ceil(spillPieceBytes / bytes);
    for (let from = 0; from < pages; from += step) {
      const to = Math.min(pages, from + step);
      const job = { kind, map, salt, windows, from, to };
      yield { kind: "spill", job, writtenBytes: (to - from) * bytes };
      yield { kind: "pause" };
    }
  }

  *#filterUpTo(lastIndex: number): KeySteps {
    this.rounds += 1;
    this.scannedBytes = 0;
    let index = 0;
    for (let file = this.#after(0, lastIndex); file; file = this.#after(index, lastIndex)) {
      const isOfPass = this.#rangesOf(file).length > 0;
      if (isOfPass && this.#options.mustWait(file)) {
        yield { kind: "wait" };
        continue;
      }
      index = file.chain.index;
      if (!isOfPass) continue;
      yield* this.#filterFile(file);
      yield { kind: "pause" };
    }
  }

  *#files(lastIndex: number): Generator<LiveSegment> {
    for (
      let file = this.#after(0, lastIndex);
      file;
      file = this.#after(file.chain.index, lastIndex)
    )
      yield file;
  }

  /** The next sealed file. Each is looked up when it is needed, because the reclaimer replaces files meanwhile. */
  #after(index: number, lastIndex: number): LiveSegment | undefined {
    const file = this.#options.segments.all().find(({ chain }) => chain.index > index);
    return file?.isDerived === true && file.firstIndex <= lastIndex ? file : undefined;
  }

  /** The compacted partitions that have live records in a file. */
  #rangesOf(file: LiveSegment) {
    const { partitions, floorOf } = this.#options;
    return [...file.index.ranges()].flatMap(({ key, firstOffset, nextOffset }) => {
      const partition = partitions.get(key);
      const isLive = partition !== undefined && floorOf(key) < nextOffset;
      return isLive ? [{ key, firstOffset, nextOffset, partition }] : [];
    });
  }

  #skip(file: LiveSegment): void {
    for (const { partition, firstOffset } of this.#rangesOf(file)) {
      partition.skippedFrom = Math.min(partition.skippedFrom, firstOffset);
      this.skippedIndex = Math.min(this.skippedIndex, file.firstIndex);
    }
  }

  /** Pairs of partition key and the offset from which the file's records are still to be mapped. */
  #unmapped(file: LiveSegment): number[] {
    if (file.isDamaged) {
      this.#skip(file);
      return [];
    }
    return this.#rangesOf(file).flatMap(({ key, nextOffset, partition: { mappedTo } }) =>
      mappedTo < nextOffset ? [key, mappedTo] : [],
    );
  }

  /** Selects the chunks of some partitions in a file. @param floors Pairs of partition key and first wanted offset. */
  #select(
    file: LiveSegment,
    floors: readonly number[],
  ): { chunks: ChunkSelection; readBytes: number } {
    const { clusterId, stretchesMax } = this.#options;
    const stretches = stretchesOf(file, floors, stretchesMax);
    const readBytes = Math.min(file.position, (stretches?.length ?? Infinity) * WALK_BYTES);
    this.scannedBytes += readBytes;
    const source = sourceOf(file, clusterId);
    return { chunks: { source, floors: Float64Array.from(floors), stretches }, readBytes };
  }

  /** Begins the plan of a file. */
  *#plan(
    file: LiveSegment,
    floors: readonly number[],
    limits?: PlanKeysJob["limits"],
  ): KeySteps<readonly KeyFragment[]> {
    const { chunks, readBytes } = this.#select(file, floors);
    const { pieceBytes } = this.#options;
    const job: DiskJob = { kind: "plan_keys", ...chunks, pieceBytes, ...(limits && { limits }) };
    const planned = (yield { kind: "job", job, file, readBytes })?.planned;
    assert(planned !== undefined, "A plan_keys job must return its pieces");
    return planned;
  }

  /** Notes the keys of a file in the map. Returns true if the map is full. */
  *#mapFile(file: LiveSegment, floors: readonly number[]): KeySteps<boolean> {
    const { partitions } = this.#options;
    const limits = new Map(
      this.#rangesOf(file).map(({ key, partition: { youngMs, endOffset } }) => [
        key,
        { youngMs, endOffset },
      ]),
    );
    for (const [number, piece] of (yield* this.#plan(file, floors, limits)).entries()) {
      const mapped = (yield this.#job("map_keys", file, number, piece))?.mapped;
      assert(mapped !== undefined, "A map_keys job must return what it has mapped");
      for (const [key, seen] of mapped.partitions) {
        const partition = partitions.get(key) as PassPartition;
        partition.mappedTo = Math.max(partition.mappedTo, seen.mappedTo);
        partition.tombstonesFrom = Math.min(partition.tombstonesFrom, seen.tombstonesFrom);
        partition.tombstonesTo = Math.max(partition.tombstonesTo, seen.tombstonesTo);
      }
      if (mapped.isFull) return true;
    }
    return false;
  }

  /** Finds out what remains of a file, and has it rewritten if that frees enough or a record must go. */
  *#filterFile(file: LiveSegment): KeySteps {
    const { floorOf, mayRewrite, partitions } = this.#options;
    if (!mayRewrite(file)) {
      this.#skip(file);
      return;
    }
    const floorsOf = (isOfPass: boolean): number[] =>
      [...file.index.ranges()].flatMap(({ key, nextOffset }) =>
        partitions.has(key) === isOfPass && floorOf(key) < nextOffset ? [key, floorOf(key)] : [],
      );
    const pieces = yield* this.#plan(file, floorsOf(true));
    let remains: Remains = { chunks: 0, dataBytes: 0, savedBytes: 0 };
    let removed = 0;
    let isForced = false;
    for (const [number, { keys, readBytes }] of pieces.entries()) {
      // The job begins with the hole that the last one may have left open.
      const piece = { keys: [...(pieces[number - 1]?.keys.slice(-1) ?? []), ...keys], readBytes };
      const filtered = (yield this.#job("filter_chunks", file, number, piece))?.filtered;
      assert(filtered !== undefined, "A filter_chunks job must return what remains");
      remains = filtered.remains;
      removed += filtered.removed;
      isForced ||= filtered.isForced;
    }
    const others = liveSizeOf(file, (key) => (partitions.has(key) ? Infinity : floorOf(key)));
    if (!isForced && !this.#isWorthIt(file, remains, others)) return;
    const { chunks, readBytes } = this.#select(file, floorsOf(false));
    const spec = this.#specFor(pieces.flatMap(({ keys }) => keys));
    yield { kind: "job", job: { kind: "plan_others", ...chunks, spec }, file, readBytes };
    this.copiedBytes += others.keptBytes;
    yield { kind: "rewrite", file, removed };
    if (this.#options.segments.has(file)) this.#skip(file);
  }

  /** Whether enough of a file is dead. Whole batches count as their records, so that they are compacted as early as those. */
  #isWorthIt(file: LiveSegment, remains: Remains, others: LiveSize): boolean {
    const { compresses, partitions, rounds, shareMin, spare } = this.#options;
    // A segment that was sealed early counts with its whole size, so that it becomes an archive, which can be merged.
    const freed =
      file.fileBytes -
      Math.max(SEGMENT_DATA_START, others.keptBytes) -
      (remains.dataBytes + remains.chunks * others.chunkBytes);
    if (freed < 0 && !compresses() && spare().isBelow(new DiskBytes(-freed))) return false;
    let saved = 0;
    for (const { key, bytes, stored } of file.index.ranges())
      if (partitions.has(key)) saved += bytes - stored.count;
    // Each round sees only its share of the replaced records.
    const dead = Math.max(rounds, this.rounds) * (freed + saved - remains.savedBytes);
    return dead >= shareMin(file) * (file.fileBytes + saved);
  }

  #job(
    kind: "map_keys" | "filter_chunks",
    file: LiveSegment,
    piece: number,
    { keys, readBytes }: KeyFragment,
  ): KeyStep {
    const source = sourceOf(file, this.#options.clusterId);
    return {
      kind: "job",
      job: { kind, source, piece, spec: this.#specFor(keys) },
      file,
      readBytes,
    };
  }

  #specFor(keys: readonly number[]): FilterSpec {
    const partitions = new Map<number, PartitionSpec>();
    for (const key of keys) {
      const partition = this.#options.partitions.get(key);
      if (partition !== undefined) partitions.set(key, partition);
    }
    return { map: this.#options.map, spill: this.#spill, partitions };
  }
}

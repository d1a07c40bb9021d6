// One pass of compaction by key over the sealed files of a node. It fills the key map from the oldest records on: the records
// whose keys fill it once are a window. Several windows go to a temporary file and are merged there, and then the pass sifts
// each file once. Without disk space for that, it sifts all files up to each further window. The pass is a generator of steps,
// which the reclaimer runs under its throttle.

import { assert } from "../../../base/lib/assert.ts";
import { DiskBytes } from "../disk-bytes.ts";
import { KEPT_OVERHEAD_BYTES } from "../format/archive.ts";
import { SEGMENT_DATA_START } from "../format/segment.ts";
import type {
  ArchivePlan,
  DiskJob,
  JobResult,
  KeyJob,
  MappedPartition,
  SpillJob,
} from "../jobs.ts";
import type { LiveSegment } from "../live-segment.ts";
import {
  CHUNK,
  CHUNK_FIELDS,
  planBytes,
  sourceBytes,
  sourceOf,
  WALK_BYTES,
} from "../reclaim/archive-jobs.ts";
import { type LiveShare, shareOf } from "../reclaim/live-share.ts";
import { stretchesOf } from "../reclaim/stretches.ts";
import type { SegmentSet } from "../segment-set.ts";
import { KeyMap } from "./key-map.ts";
import type { PartitionOrder, SieveOrder } from "./sieve-order.ts";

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
  | {
      readonly kind: "rewrite";
      readonly file: LiveSegment;
      readonly plan: ArchivePlan;
      readonly order: SieveOrder;
      readonly removed: number;
    };

/** Steps that end with a value. */
export type KeySteps<T = void> = Generator<KeyStep, T, JobResult | undefined>;

/** A partition during a pass. */
export interface PassPartition extends Omit<PartitionOrder, "mappedTo">, MappedPartition {
  /** Chunks that were appended after this time replace nothing yet. */
  readonly youngMs: number;
  /** Where the partition ended when the pass began. Later records replace nothing: compaction may be turned off for them. */
  readonly endOffset: number;
  /** The first offset in a file that the pass had to leave out. */
  skippedFrom: number;
  readonly spilled: PartitionOrder["spilled"][number][];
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
  /** Whether the pass should wait before it sifts a file, which it may not rewrite yet. */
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
  readonly isSorted: () => boolean;
  /** How often the last pass has sifted its files. */
  readonly rounds: number;
  /** The share of a file that its rewrite must free. */
  readonly shareMin: (file: LiveSegment) => number;
}

/** One pass. Its findings are in `options.partitions`. */
export class KeyPass {
  /** How often it has sifted its files. */
  rounds = 0;
  /** About how many bytes the last round has read to sift its files. */
  scannedBytes = 0;
  /** Bytes of other partitions that the pass has copied. */
  copiedBytes = 0;
  readonly #options: PassOptions;
  readonly #map: KeyMap;
  #spill: SieveOrder["spill"];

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
    yield* this.#siftUpTo(fullAt ?? lastIndex);
    this.#spill = undefined;
    while (fullAt !== undefined) {
      fullAt = yield* this.#fill();
      yield* this.#siftUpTo(fullAt ?? lastIndex);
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

  *#siftUpTo(lastIndex: number): KeySteps {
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
      yield* this.#sift(file);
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
    for (const { partition, firstOffset } of this.#rangesOf(file))
      partition.skippedFrom = Math.min(partition.skippedFrom, firstOffset);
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

  /** Lists the chunks of some partitions in a file. @param floors Pairs of partition key and first wanted offset. */
  *#plan(file: LiveSegment, floors: readonly number[]): KeySteps<Float64Array> {
    if (floors.length === 0) return new Float64Array(0);
    const { clusterId, stretchesMax } = this.#options;
    const source = sourceOf(file, clusterId);
    const stretches = stretchesOf(file, floors, stretchesMax);
    const readBytes = Math.min(file.position, (stretches?.length ?? Infinity) * WALK_BYTES);
    this.scannedBytes += readBytes;
    const job: DiskJob = {
      kind: "plan_archive",
      source,
      floors: Float64Array.from(floors),
      stretches,
    };
    const result = yield { kind: "job", job, file, readBytes };
    assert(result?.plan !== undefined, "A plan_archive job must return a plan");
    return result.plan.chunks;
  }

  /** Notes the keys of a file in the map. Returns true if the map is full. */
  *#mapFile(file: LiveSegment, floors: readonly number[]): KeySteps<boolean> {
    const { partitions, pieceBytes } = this.#options;
    const all = yield* this.#plan(file, floors);
    // Append times never decrease, so this leaves out only the end of a partition.
    const chunks = all.filter((_, i) => {
      const at = i - (i % CHUNK_FIELDS);
      const { youngMs = 0, endOffset = 0 } = partitions.get(all[at + CHUNK.key] ?? 0) ?? {};
      const nextOffset = (all[at + CHUNK.baseOffset] ?? 0) + (all[at + CHUNK.count] ?? 0);
      return (all[at + CHUNK.timestampMs] ?? 0) <= youngMs && nextOffset <= endOffset;
    });
    for (const piece of piecesOf(chunks, pieceBytes)) {
      const mapped = (yield this.#job("map_keys", file, piece))?.mapped;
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
  *#sift(file: LiveSegment): KeySteps {
    const { floorOf, mayRewrite, partitions, pieceBytes } = this.#options;
    if (!mayRewrite(file)) {
      this.#skip(file);
      return;
    }
    const floorsOf = (isOfPass: boolean): number[] =>
      [...file.index.ranges()].flatMap(({ key, nextOffset }) =>
        partitions.has(key) === isOfPass && floorOf(key) < nextOffset ? [key, floorOf(key)] : [],
      );
    const parts: Float64Array[] = [];
    let hole: Float64Array = new Float64Array(0);
    let removed = 0;
    let isForced = false;
    for (const piece of piecesOf(yield* this.#plan(file, floorsOf(true)), pieceBytes)) {
      const sifted = (yield this.#job("sift_chunks", file, joined([hole, piece])))?.sifted;
      assert(sifted !== undefined, "A sift_chunks job must return a plan");
      const { chunks } = sifted;
      const isOpen = chunks[chunks.length - CHUNK_FIELDS + CHUNK.count] === 0;
      const end = chunks.length - (isOpen ? CHUNK_FIELDS : 0);
      parts.push(chunks.subarray(0, end));
      hole = chunks.subarray(end);
      removed += sifted.removed;
      isForced ||= sifted.isForced;
    }
    const own = { chunks: joined([...parts, hole]) };
    const others = shareOf(
      file,
      (key) => (partitions.has(key) ? Infinity : floorOf(key)),
      this.#options.isSorted(),
    );
    if (!isForced && !this.#isWorthIt(file, own.chunks, others)) return;
    const plan = { chunks: byPartition(own.chunks, yield* this.#plan(file, floorsOf(false))) };
    this.copiedBytes += others.keptBytes;
    yield { kind: "rewrite", file, plan, order: this.#orderFor(plan.chunks), removed };
    if (this.#options.segments.has(file)) this.#skip(file);
  }

  /** Whether enough of a file is dead. Whole batches count as their records, so that they are compacted as early as those. */
  #isWorthIt(file: LiveSegment, chunks: Float64Array, others: LiveShare): boolean {
    const { compresses, partitions, rounds, shareMin, spare } = this.#options;
    // A segment that was sealed early counts with its whole size, so that it becomes an archive, which can be merged.
    const freed =
      file.fileBytes -
      Math.max(SEGMENT_DATA_START, others.keptBytes) -
      planBytes(chunks, others.chunkBytes);
    if (freed < 0 && !compresses() && spare().isBelow(new DiskBytes(-freed))) return false;
    let [saved, stillSaved] = [0, 0];
    for (const { key, bytes, stored } of file.index.ranges())
      if (partitions.has(key)) saved += bytes - stored.count;
    for (let at = 0; at < chunks.length; at += CHUNK_FIELDS)
      if (chunks[at + CHUNK.siftedBytes] === 0)
        stillSaved += sourceBytes(chunks, at) - (chunks[at + CHUNK.bytes] ?? 0);
    // Each round sees only its share of the replaced records.
    const dead = Math.max(rounds, this.rounds) * (freed + saved - stillSaved);
    return dead >= shareMin(file) * (file.fileBytes + saved);
  }

  #job(kind: KeyJob["kind"], file: LiveSegment, chunks: Float64Array): KeyStep {
    const source = sourceOf(file, this.#options.clusterId);
    const job = { kind, source, chunks, order: this.#orderFor(chunks) };
    return { kind: "job", job, file, readBytes: planBytes(chunks, KEPT_OVERHEAD_BYTES) };
  }

  #orderFor(chunks: Float64Array): SieveOrder {
    const partitions = new Map<number, PartitionOrder>();
    for (let at = CHUNK.key; at < chunks.length; at += CHUNK_FIELDS) {
      const key = chunks[at] ?? 0;
      const partition = this.#options.partitions.get(key);
      if (partition !== undefined) partitions.set(key, partition);
    }
    return { map: this.#options.map, spill: this.#spill, partitions };
  }
}

/** Divides a plan into parts with about `pieceBytes` of records. */
function* piecesOf(chunks: Float64Array, pieceBytes: number): Generator<Float64Array> {
  let from = 0;
  let bytes = 0;
  for (let end = CHUNK_FIELDS; end <= chunks.length; end += CHUNK_FIELDS) {
    bytes += sourceBytes(chunks, end - CHUNK_FIELDS);
    if (bytes < pieceBytes && end < chunks.length) continue;
    yield chunks.slice(from, end);
    from = end;
    bytes = 0;
  }
}

function joined(parts: readonly Float64Array[]): Float64Array {
  const whole = new Float64Array(parts.reduce((sum, part) => sum + part.length, 0));
  let at = 0;
  for (const part of parts) {
    whole.set(part, at);
    at += part.length;
  }
  return whole;
}

/** Merges two plans of different partitions into one that is sorted by partition. */
function byPartition(left: Float64Array, right: Float64Array): Float64Array {
  const whole = new Float64Array(left.length + right.length);
  for (let i = 0, j = 0; i + j < whole.length; ) {
    const isLeft = (left[i + CHUNK.key] ?? Infinity) < (right[j + CHUNK.key] ?? Infinity);
    const [from, at] = isLeft ? [left, i] : [right, j];
    whole.set(from.subarray(at, at + CHUNK_FIELDS), i + j);
    if (isLeft) i += CHUNK_FIELDS;
    else j += CHUNK_FIELDS;
  }
  return whole;
}

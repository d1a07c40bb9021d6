// Opens the whole batches that a read has found, and keeps their records for the reads that follow. When memory is short, each
// reader keeps an equal share from where it has read last. So workers on many partitions open a batch a few times, not per job.
// A small batch is cheaper to open than to find among thousands, so it is kept only while a read has left a part of it.

import { DamagedRecords, orDamage } from "../../../base/lib/fatal.ts";
import { opened } from "../../../base/model/batches/open.ts";
import { isBatch, keepsEveryBatch, plainBytesOf } from "../../../base/model/batches/whole.ts";
import type { RecordSlice } from "../../../base/model/record.ts";
import type { LogTuning } from "../tuning.ts";
import { type BlockBounds, blocksFor, boundsOf, holdsOffset } from "./chunk-blocks.ts";

/** The records that a read wants, and the batches that it takes whole. */
export interface OpeningRead {
  readonly offset: number;
  readonly maxRecords: number;
  readonly maxBytes: number;
  /** Whether a batch that the read does not enter in the middle is returned whole. Default: none is. See also `keepsEveryBatch`. */
  readonly keepsBatch?: ((batch: RecordSlice) => boolean) | undefined;
}

/** The records of one batch, or of some of its blocks. */
interface Kept extends BlockBounds {
  readonly place: number;
  /** The first offset of the whole batch. */
  readonly baseOffset: number;
  readonly timestampMs: number;
  bytes: Uint8Array;
  offsets: Float64Array;
  starts: Float64Array;
  /** The offset of its last read. */
  readOffset: number;
  /** Whether its last read has reached its end. */
  isSpent: boolean;
}

/** What a read still wants. */
interface Left {
  offset: number;
  records: number;
  bytes: number;
}

/** The opened batches of one log. A `place` is any number that names a partition in one tier of storage. */
export class OpenedBatches {
  /** Memory of the kept records. */
  bytes = 0;
  /** Number of batches that were opened since startup. */
  count = 0;
  /** Changes when stored records may have been removed. What was read before is not kept. */
  generation = 0;
  readonly #tuning: LogTuning;
  readonly #discard: (bytes: Uint8Array) => void;
  /** The least recently read first. */
  readonly #all = new Set<Kept>();
  readonly #places = new Map<number, Kept[]>();
  #isUsed = false;

  /** @param discard Frees records once no result of a read refers to them. */
  constructor(tuning: LogTuning, discard: (bytes: Uint8Array) => void) {
    this.#discard = discard;
    this.#tuning = tuning;
  }

  /** The wanted records, or their beginning, if they are kept. */
  find(place: number, read: OpeningRead): readonly RecordSlice[] | undefined {
    let kept = this.#holding(place, read.offset);
    const isFetch = read.keepsBatch !== undefined;
    if (kept === undefined || (isFetch && kept.baseOffset === read.offset)) return undefined;
    const left = leftOf(read);
    const slices: RecordSlice[] = [];
    while (kept !== undefined) {
      slices.push(this.#take(kept, left));
      kept = isFetch || isDone(left) ? undefined : this.#holding(place, left.offset);
    }
    return slices;
  }

  /**
   * Replaces the batches among the slices of a read by records. The result can end earlier than the slices, and ends before a
   * batch that does not open. Throws `DamagedRecords` if that is the first slice.
   * @param generation Its value before the slices were read.
   */
  open(
    place: number,
    found: readonly RecordSlice[],
    read: OpeningRead,
    generation: number,
  ): readonly RecordSlice[] {
    if (!found.some(isBatch)) return found;
    const left = leftOf(read);
    const slices: RecordSlice[] = [];
    const add = (slice: RecordSlice): void => {
      const isEntered = slice.baseOffset < read.offset && read.keepsBatch !== keepsEveryBatch;
      if (!isBatch(slice) || (!isEntered && read.keepsBatch?.(slice) === true)) {
        slices.push(slice);
        left.offset = slice.baseOffset + slice.count;
      } else if (generation !== this.generation || this.#isUsedUp(slice, left))
        slices.push(counted(this.#opened(slice), left));
      else {
        slices.push(
          this.#take(this.#holding(place, left.offset) ?? this.#keep(place, slice, left), left),
        );
        this.#trim();
      }
    };
    const damage = orDamage(() => {
      for (const slice of found) {
        add(slice);
        if (left.offset < slice.baseOffset + slice.count || isDone(left)) return;
      }
    });
    if (damage instanceof DamagedRecords && slices.length === 0) throw damage;
    return slices;
  }

  /** Forgets all records. */
  clear(): void {
    this.generation += 1;
    this.#all.clear();
    this.#places.clear();
    this.bytes = 0;
  }

  /** Forgets all records, unless some were read since the last call. */
  shrink(): void {
    if (!this.#isUsed && this.bytes > 0) this.clear();
    this.#isUsed = false;
  }

  /** As with a chunk of records, dividing pays only above two blocks. */
  #isSmall(plainBytes: number): boolean {
    return plainBytes <= 2 * this.#tuning.openedBlockBytes;
  }

  /** Whether a batch is small, and the read wants all that is left of it. */
  #isUsedUp(batch: RecordSlice, { offset, records, bytes }: Left): boolean {
    const plainBytes = plainBytesOf(batch);
    const isWanted = batch.baseOffset + batch.count <= offset + records;
    return this.#isSmall(plainBytes) && isWanted && (batch.count === 1 || plainBytes <= bytes);
  }

  #holding(place: number, offset: number): Kept | undefined {
    return this.#places.get(place)?.findLast((kept) => holdsOffset(kept, offset));
  }

  #opened(batch: RecordSlice): RecordSlice {
    this.count += 1;
    return opened(batch);
  }

  #keep(place: number, batch: RecordSlice, left: Left): Kept {
    const { openedBlockBytes, openedBytesMax } = this.#tuning;
    const { baseOffset, timestampMs } = batch;
    const { bytes } = this.#opened(batch);
    const bounds = boundsOf({ bytes, start: 0, end: bytes.length, baseOffset }, openedBlockBytes);
    const readOffset = left.offset;
    const kept = { ...bounds, place, baseOffset, timestampMs, bytes, readOffset, isSpent: false };
    this.#places.getOrInsertComputed(place, () => []).push(kept);
    this.bytes += bytes.length;
    if (this.bytes > openedBytesMax) {
      const { first, end } = blocksFor(kept, readOffset, left.records, left.bytes);
      const wantedBytes = (bounds.starts[end] as number) - (bounds.starts[first] as number);
      this.#narrow(kept, Math.max(wantedBytes, openedBytesMax / (this.#all.size + 1)));
    }
    return kept;
  }

  /** Returns the blocks that a read wants next, and counts them. */
  #take(kept: Kept, left: Left): RecordSlice {
    const { bytes, offsets, starts, timestampMs } = kept;
    const { first, end: behind } = blocksFor(kept, left.offset, left.records, left.bytes);
    const [baseOffset, nextOffset] = [offsets[first] as number, offsets[behind] as number];
    const [start, end] = [starts[first] as number, starts[behind] as number];
    this.#isUsed = true;
    this.#all.delete(kept);
    this.#all.add(kept);
    kept.readOffset = left.offset;
    kept.isSpent = Math.min(nextOffset, left.offset + left.records) >= (offsets.at(-1) as number);
    if (kept.isSpent && this.#isSmall(bytes.length)) this.#drop(kept);
    if (behind < offsets.length - 1) left.bytes = 0;
    return counted(
      { bytes, start, end, baseOffset, count: nextOffset - baseOffset, timestampMs },
      left,
    );
  }

  #trim(): void {
    const { openedBytesMax, openedBatchesMax, openedBlockBytes, openedSpentShare } = this.#tuning;
    // What was read to its end serves only other readers that follow closely.
    for (const kept of this.#all) {
      if (this.bytes <= openedBytesMax * openedSpentShare) break;
      if (kept.isSpent) this.#drop(kept);
    }
    const fits = (): boolean => this.bytes <= openedBytesMax && this.#all.size <= openedBatchesMax;
    const batchesMax = Math.min(openedBatchesMax, openedBytesMax / openedBlockBytes);
    const steps = [
      (kept: Kept) => this.#all.size > batchesMax && this.#drop(kept),
      (kept: Kept) => this.#narrow(kept, openedBytesMax / this.#all.size),
      (kept: Kept) => this.#drop(kept),
    ];
    for (const step of steps)
      for (const kept of this.#all) {
        if (fits()) return;
        step(kept);
      }
  }

  /** Keeps the block that was read last, and those after it that fit. */
  #narrow(kept: Kept, bytesMax: number): void {
    if (kept.bytes.length <= bytesMax) return;
    const { first, end } = blocksFor(kept, kept.readOffset, Infinity, bytesMax);
    const [from, to] = [kept.starts[first] as number, kept.starts[end] as number];
    if (to - from === kept.bytes.length) return;
    this.bytes -= kept.bytes.length - (to - from);
    this.#discard(kept.bytes);
    kept.bytes = Buffer.from(kept.bytes.subarray(from, to));
    kept.offsets = kept.offsets.slice(first, end + 1);
    kept.starts = kept.starts.slice(first, end + 1).map((start) => start - from);
  }

  #drop(kept: Kept): void {
    const own = this.#places.get(kept.place) ?? [];
    own.splice(own.indexOf(kept), 1);
    if (own.length === 0) this.#places.delete(kept.place);
    this.#all.delete(kept);
    this.bytes -= kept.bytes.length;
    this.#discard(kept.bytes);
  }
}

const leftOf = ({ offset, maxRecords, maxBytes }: OpeningRead): Left => ({
  offset,
  records: maxRecords,
  bytes: maxBytes,
});

/** Takes records off what a read still wants, and returns them. */
function counted(records: RecordSlice, left: Left): RecordSlice {
  const nextOffset = records.baseOffset + records.count;
  left.records -= nextOffset - left.offset;
  left.bytes -= records.end - records.start;
  left.offset = nextOffset;
  return records;
}

const isDone = ({ records, bytes }: Left): boolean => records <= 0 || bytes <= 0;

// Decides which records of a chunk compaction by key keeps, and encodes the chunk with holes in place of the others.

import { assert } from "../../../base/lib/assert.ts";
import { DamagedRecords } from "../../../base/lib/fatal.ts";
import { AbortedRuns } from "../../../base/model/holes.ts";
import { holeSize, putHole, RECORD_HOLE, RecordCursor } from "../../../base/model/record.ts";
import type { ReadableFiles } from "../disk.ts";
import type { FilterSpec, PartitionSpec } from "./filter-spec.ts";
import { KeyMap } from "./key-map.ts";
import { KeySpill } from "./key-spill.ts";

/** Filters chunks. The same order and the same chunk always give the same result. */
export class CompactionFilter {
  /** Number of records that were left out so far. */
  removed = 0;
  /** Whether one of them must go. */
  isForced = false;
  /** Whether the last chunk has kept a record. */
  hasRecords = false;
  readonly #map: KeyMap;
  readonly #partitions: FilterSpec["partitions"];
  readonly #cursor = new RecordCursor();
  /** Makes a page of the map that of `#window`, which has the current record. */
  readonly #bring: ((page: number) => void) | undefined;
  #window = 0;
  #windowEnd = 0;

  constructor({ map, partitions, spill }: FilterSpec, files: ReadableFiles) {
    this.#map = new KeyMap(map);
    this.#partitions = partitions;
    if (spill === undefined) return;
    const file = new KeySpill(map, spill.salt);
    this.#bring = (page) => {
      if (spill.loaded[page] === this.#window) return;
      file.load(files, this.#window, page);
      spill.loaded[page] = this.#window;
    };
  }

  /**
   * Filters the verified records of a chunk, and returns the size of the result. Writes the result to `into`, if given.
   * Throws `DamagedRecords` if they are invalid.
   * @param lead Number of offsets before `baseOffset` that join the chunk as a hole.
   */
  apply(
    chunk: { key: number; baseOffset: number; count: number; lead: number },
    records: Uint8Array,
    into?: Uint8Array,
  ): number {
    const { key, baseOffset, count, lead } = chunk;
    const spec = this.#partitions.get(key);
    assert(spec !== undefined, `Partition ${key} must be part of the pass`);
    const cursor = this.#cursor.reset(records, 0, records.length, baseOffset);
    let size = 0;
    let next = baseOffset - lead;
    const holeTo = (offset: number): void => {
      if (offset === next) return;
      if (into !== undefined) putHole(into, size, offset - next);
      size += holeSize(offset - next);
    };
    const aborted = new AbortedRuns(spec.aborted);
    this.hasRecords = false;
    this.#windowEnd = 0;
    while (cursor.position < records.length) {
      const start = cursor.position;
      if (records[start] === RECORD_HOLE) {
        cursor.skipTo(cursor.offset + 2);
        continue;
      }
      if (!cursor.next()) break;
      if (this.#isDead(key, spec, aborted)) {
        this.removed += 1;
        continue;
      }
      holeTo(cursor.offset);
      into?.set(records.subarray(start, cursor.valueEnd), size);
      size += cursor.valueEnd - start;
      next = cursor.offset + 1;
      this.hasRecords = true;
    }
    if (cursor.offset + 1 !== baseOffset + count)
      throw new DamagedRecords(
        `The ${count} records at offset ${baseOffset} end at offset ${cursor.offset}`,
        false,
      );
    holeTo(baseOffset + count);
    return size;
  }

  #isDead(key: number, spec: PartitionSpec, aborted: AbortedRuns): boolean {
    const { bytes, keyStart, keyEnd, offset, isNull } = this.#cursor;
    if (aborted.has(offset)) {
      this.isForced ||= spec.isStrict || offset < spec.cleanTo;
      return true;
    }
    if (keyStart < 0) return false;
    if (isNull && offset < spec.purgeTo) {
      this.isForced = true;
      return true;
    }
    if (offset >= spec.mappedTo) return false;
    if (offset >= this.#windowEnd) {
      const own = spec.spilled.find(({ end }) => offset < end);
      this.#window = own?.window ?? 0;
      this.#windowEnd = own?.end ?? Infinity;
    }
    this.#map.find(key, bytes.subarray(keyStart, keyEnd), this.#bring);
    if (this.#map.lastOffset <= offset) return false;
    this.isForced ||= spec.isStrict || this.#map.isFlagged;
    return true;
  }
}

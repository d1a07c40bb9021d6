// Collects the last change of each key in one segment, for the segment's file of state changes. There may be a million
// keys, so their commands are in one buffer, with no object, string or view per key: that garbage would double the memory.
// If they outgrow their limit, they are written one range of keys at a time, with a further pass over the segment for each.

import { AddressTable } from "../../../base/lib/address-table.ts";
import { ByteWriter, compareBytes, copyBytes, free } from "../../../base/lib/bytes.ts";
import type { CommandCursor } from "../../../base/model/command-codec.ts";
import type { StateFileWriter } from "./state-file.ts";

/** The fields of a row: the namespace or topic id, where the command is in the buffer, and where its key is. */
const ROW = { id: 0, start: 1, end: 2, keyStart: 3, keyEnd: 4, fields: 5 } as const;
/** A key's row, and its part of the hash table and of the sorted list. */
const ROW_OVERHEAD_BYTES = 56;
/** With so many samples, the size of a range is off by about a tenth. */
const SAMPLES_IN_RANGE = 128;

/** The commands that a `KeyItems` collects, and where their keys begin and end in their bytes. */
export interface KeyKind {
  has(kind: number): boolean;
  keyStart(item: CommandCursor): number;
  keyEnd(item: CommandCursor): number;
}

/** A limit for the memory of a segment's keys, and the means to keep to it. */
export interface KeyMemory {
  readonly bytesMax: number;
  /** Visits all commands of the segment again, in log order. */
  readAgain(visit: (item: CommandCursor) => void): void;
}

/** A key that stands for the `bytes` of commands since the sample before it. */
interface Sample {
  readonly id: number;
  readonly key: Uint8Array;
  readonly bytes: number;
}

/** Collects a segment's key-value changes or its keyed commands, and writes the last change of each key. */
export class KeyItems {
  readonly #kind: KeyKind;
  readonly #memory: KeyMemory | undefined;
  readonly #items = new ByteWriter(1 << 12);
  /** The position of each key's row. */
  readonly #places = new AddressTable();
  #rows = new Uint32Array(ROW.fields);
  readonly #samples: Sample[] = [];
  #unsampledBytes = 0;
  #isOutgrown = false;

  /** @param memory Without it, all keys are collected at once. */
  constructor(kind: KeyKind, memory?: KeyMemory) {
    this.#kind = kind;
    this.#memory = memory;
  }

  /** Adds a change. Changes must come in log order. */
  add(item: CommandCursor): void {
    const bytesMax = this.#memory?.bytesMax ?? Number.POSITIVE_INFINITY;
    this.#unsampledBytes += item.bodyEnd - item.start + ROW_OVERHEAD_BYTES;
    if (this.#unsampledBytes >= bytesMax / SAMPLES_IN_RANGE) {
      const key = new Uint8Array(
        item.bytes.subarray(this.#kind.keyStart(item), this.#kind.keyEnd(item)),
      );
      this.#samples.push({ id: item.topicId, key, bytes: this.#unsampledBytes });
      this.#unsampledBytes = 0;
    }
    if (this.#isOutgrown) return;
    this.#keep(item);
    this.#isOutgrown = this.#items.length + this.#places.size * ROW_OVERHEAD_BYTES > bytesMax;
  }

  /** Writes the changes to a state file, in its order. Call it once. */
  write(writer: StateFileWriter): void {
    if (this.#memory !== undefined && this.#isOutgrown) this.#writeRanges(writer, this.#memory);
    else this.#writeKept(writer);
    free(this.#items.bytes);
    free(this.#rows);
  }

  #writeRanges(writer: StateFileWriter, memory: KeyMemory): void {
    const bounds = this.#bounds(memory.bytesMax);
    for (let range = 0; range <= bounds.length; range++) {
      const [from, to] = [bounds[range - 1], bounds[range]];
      this.#items.clear();
      this.#places.clear();
      this.#rows.fill(0);
      memory.readAgain((item) => {
        if (!this.#kind.has(item.kind)) return;
        if (from !== undefined && this.#isBefore(item, from)) return;
        if (to === undefined || this.#isBefore(item, to)) this.#keep(item);
      });
      this.#writeKept(writer);
    }
  }

  /** The first keys of all ranges but the first, in order. */
  #bounds(rangeBytes: number): readonly Sample[] {
    const bounds: Sample[] = [];
    let bytes = 0;
    this.#samples.sort((left, right) => left.id - right.id || Buffer.compare(left.key, right.key));
    for (const sample of this.#samples) {
      if (bytes >= rangeBytes) {
        bounds.push(sample);
        bytes = 0;
      }
      bytes += sample.bytes;
    }
    return bounds;
  }

  #isBefore(item: CommandCursor, { id, key }: Sample): boolean {
    if (item.topicId !== id) return item.topicId < id;
    const start = this.#kind.keyStart(item);
    return compareBytes(item.bytes, start, this.#kind.keyEnd(item), key, 0, key.length) < 0;
  }

  #keep(item: CommandCursor): void {
    const keyStart = this.#kind.keyStart(item);
    const keyEnd = this.#kind.keyEnd(item);
    const length = item.bodyEnd - item.start;
    const row = this.#rowOf(item.topicId, item.bytes, keyStart, keyEnd);
    const known = this.#at(row + ROW.start);
    const start = this.#at(row + ROW.end) - known >= length ? known : this.#items.reserve(length);
    copyBytes(item.bytes, item.start, item.bodyEnd, this.#items.bytes, start);
    const rows = this.#rows;
    rows[row + ROW.id] = item.topicId;
    rows[row + ROW.start] = start;
    rows[row + ROW.end] = start + length;
    rows[row + ROW.keyStart] = start + keyStart - item.start;
    rows[row + ROW.keyEnd] = start + keyEnd - item.start;
  }

  #at(field: number): number {
    return this.#rows[field] ?? 0;
  }

  /** Finds the row of a key, or adds an empty one. */
  #rowOf(id: number, bytes: Uint8Array, start: number, end: number): number {
    const places = this.#places;
    const hash = hashOf(id, bytes, start, end);
    for (let row = places.first(hash); row >= 0; row = places.next())
      if (this.#order(row, id, bytes, start, end) === 0) return row;
    const row = places.size * ROW.fields;
    if (row === this.#rows.length)
      this.#rows = new Uint32Array(this.#rows.buffer.transfer(8 * row));
    places.insert(hash, row);
    return row;
  }

  /** Orders a row and a key by id, and bytewise by key, like `compareItems`. */
  #order(row: number, id: number, bytes: Uint8Array, start: number, end: number): number {
    const from = this.#at(row + ROW.keyStart);
    return (
      this.#at(row + ROW.id) - id ||
      compareBytes(this.#items.bytes, from, this.#at(row + ROW.keyEnd), bytes, start, end)
    );
  }

  readonly #compare = (left: number, right: number): number =>
    this.#order(
      left,
      this.#at(right + ROW.id),
      this.#items.bytes,
      this.#at(right + ROW.keyStart),
      this.#at(right + ROW.keyEnd),
    );

  #writeKept(writer: StateFileWriter): void {
    const rows = new Uint32Array(this.#places.size);
    for (let i = 0; i < rows.length; i++) rows[i] = i * ROW.fields;
    rows.sort(this.#compare).forEach((row) => {
      writer.item(this.#items.bytes, this.#at(row + ROW.start), this.#at(row + ROW.end));
    });
    free(rows);
  }
}

/** FNV-1a of an id and a key, with its high bits folded into the low ones, which choose the slot. */
function hashOf(id: number, bytes: Uint8Array, start: number, end: number): number {
  let hash = Math.imul(id, 0x9e_37_79_b1);
  for (let at = start; at < end; at++) hash = Math.imul(hash ^ (bytes[at] as number), 0x1_00_01_93);
  hash = Math.imul(hash ^ (hash >>> 16), 0x85_eb_ca_6b);
  return (hash ^ (hash >>> 13)) >>> 0;
}

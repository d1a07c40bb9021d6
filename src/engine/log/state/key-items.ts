// Collects the last change of each key in one segment, for the segment's file of state changes. There may be a million
// keys, so their commands are in one buffer, with no object, string or view per key: that garbage would double the memory.

import {
  ByteWriter,
  compareBytes,
  copyBytes,
  free,
  viewOf,
} from "../../../base/lib/codecs/bytes.ts";
import { AddressTable } from "../../../base/lib/collections/address-table.ts";
import { CommandCursor } from "../../../base/model/command-codec.ts";
import { type Collector, ITEM_OVERHEAD_BYTES, type KeyKind } from "./ranged-items.ts";
import type { StateFileWriter } from "./state-file.ts";

/** The fields of a row: where the command is in the buffer, and where its key is. */
const ROW = { start: 0, end: 1, keyStart: 2, keyEnd: 3, fields: 4 } as const;

/** The kind of command under which a later change replaces an earlier one; undefined if it does not. */
type Merge = (later: CommandCursor, earlier: CommandCursor) => number | undefined;

/** Collects a segment's key-value changes, its keyed commands or its groups' offsets. */
export class KeyItems implements Collector {
  readonly kind: KeyKind;
  readonly #merge: Merge | undefined;
  readonly #earlier = new CommandCursor();
  #items = new ByteWriter();
  /** The position of each key's row. */
  readonly #places = new AddressTable();
  #rows = new Uint32Array(ROW.fields);
  #ids: number[] = [];

  /** @param merge Without it, the last change counts. */
  constructor(kind: KeyKind, merge?: Merge) {
    this.kind = kind;
    this.#merge = merge;
  }

  get bytes(): number {
    return this.#items.length + this.#places.size * ITEM_OVERHEAD_BYTES;
  }

  clear(): void {
    free(this.#items.bytes);
    free(this.#rows);
    this.#places.clear();
    [this.#items, this.#rows, this.#ids] = [new ByteWriter(), new Uint32Array(ROW.fields), []];
  }

  add(item: CommandCursor): void {
    const keyStart = this.kind.keyStart(item);
    const keyEnd = this.kind.keyEnd(item);
    const length = item.bodyEnd - item.start;
    const row = this.#rowOf(this.kind.id(item), item.bytes, keyStart, keyEnd);
    const known = this.#at(row + ROW.start);
    const knownEnd = this.#at(row + ROW.end);
    let kind: number | undefined = item.kind;
    if (this.#merge !== undefined && knownEnd > 0) {
      this.#earlier.reset(this.#items.bytes, viewOf(this.#items.bytes), known, knownEnd).next();
      kind = this.#merge(item, this.#earlier);
      if (kind === undefined) return;
    }
    const start = knownEnd - known >= length ? known : this.#items.reserve(length);
    copyBytes(item.bytes, item.start, item.bodyEnd, this.#items.bytes, start);
    this.#items.bytes[start] = kind;
    const rows = this.#rows;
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
    this.#ids.push(id);
    return row;
  }

  /** Orders a row and a key by id, and bytewise by key, like `compareItems`. */
  #order(row: number, id: number, bytes: Uint8Array, start: number, end: number): number {
    const from = this.#at(row + ROW.keyStart);
    return (
      (this.#ids[row / ROW.fields] as number) - id ||
      compareBytes(this.#items.bytes, from, this.#at(row + ROW.keyEnd), bytes, start, end)
    );
  }

  readonly #compare = (left: number, right: number): number =>
    this.#order(
      left,
      this.#ids[right / ROW.fields] as number,
      this.#items.bytes,
      this.#at(right + ROW.keyStart),
      this.#at(right + ROW.keyEnd),
    );

  write(writer: StateFileWriter): void {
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

// Collects the last change of each key in one segment, for the segment's file of state changes. There may be half a million
// keys, so their commands are in one buffer, with no object or string per key.

import { AddressTable } from "../../../base/lib/address-table.ts";
import { ByteWriter } from "../../../base/lib/bytes.ts";
import { hash32 } from "../../../base/lib/checksum.ts";
import type { CommandCursor } from "../../../base/model/command-codec.ts";
import type { StateFileWriter } from "./state-file.ts";

/** The fields of a row: the namespace or topic id, where the command is in the buffer, and where its key is. */
const ROW = { id: 0, start: 1, end: 2, keyStart: 3, keyEnd: 4, fields: 5 } as const;

/** Collects a segment's key-value changes or its keyed commands, and writes the last change of each key. */
export class KeyItems {
  readonly #items = new ByteWriter(1 << 12);
  /** The position of each key's row. */
  readonly #places = new AddressTable();
  #rows = new Uint32Array(ROW.fields);
  readonly #keyOf: (item: CommandCursor) => Uint8Array;

  /** @param keyOf Returns a view of the command's bytes. */
  constructor(keyOf: (item: CommandCursor) => Uint8Array) {
    this.#keyOf = keyOf;
  }

  /** Adds a change. Changes must come in log order. */
  add(item: CommandCursor): void {
    const key = this.#keyOf(item);
    const bytes = item.bytes.subarray(item.start, item.bodyEnd);
    const row = this.#rowOf(item.topicId, key);
    const known = this.#at(row + ROW.start);
    const fits = this.#at(row + ROW.end) - known >= bytes.length;
    const start = fits ? known : this.#items.reserve(bytes.length);
    this.#items.bytes.set(bytes, start);
    const keyStart = start + key.byteOffset - bytes.byteOffset;
    this.#rows.set(
      [item.topicId, start, start + bytes.length, keyStart, keyStart + key.length],
      row,
    );
  }

  #at(field: number): number {
    return this.#rows[field] ?? 0;
  }

  /** Finds the row of a key, or adds an empty one. */
  #rowOf(id: number, key: Uint8Array): number {
    const places = this.#places;
    const hash = (hash32(key) ^ Math.imul(id, 0x9e_37_79_b1)) >>> 0;
    for (let row = places.first(hash); row >= 0; row = places.next()) {
      const known = this.#items.bytes.subarray(
        this.#at(row + ROW.keyStart),
        this.#at(row + ROW.keyEnd),
      );
      if (this.#at(row + ROW.id) === id && Buffer.compare(known, key) === 0) return row;
    }
    const row = places.size * ROW.fields;
    if (row === this.#rows.length)
      this.#rows = new Uint32Array(this.#rows.buffer.transfer(8 * row));
    places.insert(hash, row);
    return row;
  }

  /** Orders rows by id, and bytewise by key, like `compareItems`. */
  readonly #compare = (left: number, right: number): number => {
    const { bytes } = this.#items;
    const [leftEnd, rightEnd] = [this.#at(left + ROW.keyEnd), this.#at(right + ROW.keyEnd)];
    let order = this.#at(left + ROW.id) - this.#at(right + ROW.id);
    let i = this.#at(left + ROW.keyStart);
    let j = this.#at(right + ROW.keyStart);
    while (order === 0 && i < leftEnd && j < rightEnd)
      order = (bytes[i++] ?? 0) - (bytes[j++] ?? 0);
    return order || leftEnd - i - (rightEnd - j);
  };

  /** Writes the changes to a state file, in its order. */
  write(writer: StateFileWriter): void {
    const rows = new Uint32Array(this.#places.size).map((_, i) => i * ROW.fields);
    for (const row of rows.sort(this.#compare))
      writer.item(this.#items.bytes, this.#at(row + ROW.start), this.#at(row + ROW.end));
  }
}

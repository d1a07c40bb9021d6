// Collects the last change of each key-value key in one segment, for the segment's file of state changes. There may be half a
// million keys, so their commands are in one buffer, with only a string and a number per key.

import { ByteWriter, decodeLatin1, viewOf } from "../../lib/bytes.ts";
import { CommandCursor } from "../../model/command-codec.ts";
import { kvKeyOf } from "../../model/kv-codec.ts";
import type { StateFileWriter } from "./state-file.ts";

/** Collects a segment's key-value changes, and writes the last change of each key, sorted, to the segment's file of state changes. */
export class KeyItems {
  readonly #items = new ByteWriter(1 << 12);
  /** Buffer position of the last change of each key, by namespace id and key. Each character of the key string stands for one byte. */
  readonly #places = new Map<number, Map<string, number>>();
  readonly #known = new CommandCursor();

  /** Adds a key-value change to the state changes collected for a segment. Changes must come in log order. */
  add(item: CommandCursor): void {
    const places = this.#places.get(item.topicId) ?? new Map<string, number>();
    this.#places.set(item.topicId, places);
    const key = decodeLatin1(kvKeyOf(item));
    const bytes = item.bytes.subarray(item.start, item.bodyEnd);
    const place = places.get(key);
    if (place !== undefined && this.#lengthAt(place) === bytes.length) {
      this.#items.bytes.set(bytes, place);
      return;
    }
    places.set(key, this.#items.length);
    this.#items.raw(bytes);
  }

  #lengthAt(place: number): number {
    const known = this.#standAt(place);
    return known.bodyEnd - known.start;
  }

  #standAt(place: number): CommandCursor {
    const { bytes, length } = this.#items;
    const known = this.#known;
    if (known.bytes === bytes) known.reset(bytes, known.view, place, length);
    else known.reset(bytes, viewOf(bytes), place, length);
    known.next();
    return known;
  }

  /** Writes the collected key-value changes to a state file, sorted bytewise by namespace and key, like `compareItems`. */
  write(writer: StateFileWriter): void {
    const namespaces = [...this.#places].sort(([left], [right]) => left - right);
    for (const [, places] of namespaces) {
      // JavaScript compares strings by code units. Each code unit is one byte of the key here, so the keys sort in byte order.
      for (const key of [...places.keys()].sort()) {
        const item = this.#standAt(places.get(key) as number);
        writer.item(item.bytes, item.start, item.bodyEnd);
      }
    }
  }
}

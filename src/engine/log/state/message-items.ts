// Collects the last change of each work queue message in one segment, for its file of state changes. There may be a million
// messages, so their commands are in one buffer. A message that the queue first saw and also settled in this segment is
// left out: no older file has it.

import { ByteWriter, free, viewOf } from "../../../base/lib/codecs/bytes.ts";
import { COMMAND, CommandCursor, isMessage } from "../../../base/model/command-codec.ts";
import {
  HELD,
  heldHowOf,
  MESSAGE_HELD_BYTES,
  messageOffsetOf,
} from "../../../base/model/queue-codec.ts";
import { partitionKey } from "../format/offset-index.ts";
import { type Collector, ITEM_OVERHEAD_BYTES, type KeyKind } from "./ranged-items.ts";
import type { StateFileWriter } from "./state-file.ts";

const isFirst = (item: CommandCursor): boolean =>
  item.kind === COMMAND.messageHeld && heldHowOf(item) === HELD.first;

/** Collects a segment's changes to work queue messages, and writes the last change of each, sorted, to the segment's file of state changes. */
export class MessageItems implements Collector {
  readonly kind: KeyKind = {
    has: isMessage,
    id: ({ topicId, partition }) => partitionKey(topicId, partition),
    offset: messageOffsetOf,
    keyStart: () => 0,
    keyEnd: () => 0,
  };
  #items = new ByteWriter();
  /**
   * Buffer position of the last change of each work queue message, by queue and partition, then by offset. Negative (-1 -
   * position) when the queue first saw the message in this segment.
   */
  readonly #places = new Map<number, Map<number, number>>();
  /** Free positions in the buffer of work queue changes. A message frees its position if it is first seen and settled in the same segment. */
  readonly #free: number[] = [];

  get bytes(): number {
    return this.#items.length * (1 + ITEM_OVERHEAD_BYTES / MESSAGE_HELD_BYTES);
  }

  clear(): void {
    free(this.#items.bytes);
    this.#items = new ByteWriter();
    this.#places.clear();
    this.#free.length = 0;
  }

  /** Adds a change of a work queue message to the state changes collected for a segment. Changes must come in log order. */
  add(item: CommandCursor): void {
    const key = this.kind.id(item);
    const places = this.#places.get(key) ?? new Map<number, number>();
    this.#places.set(key, places);
    const offset = messageOffsetOf(item);
    const known = places.get(offset);
    if (known !== undefined && known < 0 && item.kind === COMMAND.messageSettled) {
      places.delete(offset);
      this.#free.push(-1 - known);
      return;
    }
    const at = known === undefined ? this.#take() : Math.max(known, -1 - known);
    const isNew = known === undefined ? isFirst(item) : known < 0;
    this.#items.bytes.set(item.bytes.subarray(item.start, item.bodyEnd), at);
    places.set(offset, isNew ? -1 - at : at);
  }

  /** Allocates buffer space that fits any command about a work queue message. Returns its position. */
  #take(): number {
    return this.#free.pop() ?? this.#items.reserve(MESSAGE_HELD_BYTES);
  }

  /** Writes the collected message changes to a state file, sorted by queue, partition and offset, like `compareItems`. */
  write(writer: StateFileWriter): void {
    const { bytes, length } = this.#items;
    const item = new CommandCursor();
    const view = viewOf(bytes);
    for (const [, places] of [...this.#places].sort(([left], [right]) => left - right)) {
      for (const offset of Float64Array.from(places.keys()).sort()) {
        const place = places.get(offset) as number;
        item.reset(bytes, view, Math.max(place, -1 - place), length).next();
        writer.item(bytes, item.start, item.bodyEnd);
      }
    }
  }
}

// The events that webhooks have stored in one topic, by which a repeat is known. They are kept for weeks, so there is no object
// per event. Only commands add and remove them: unlike idempotency keys, none is evicted.
//
//   row: key (a digest of the hook's name and the event's id) | value: kept until f64 | offset f64 | partition u16 | checksum u32
//
// A checksum of 0 means none. Commands and the state hash leave it out, as the log of 0.4.0 did.

import { assert } from "../../base/lib/assert.ts";
import { sameBytes, viewOf } from "../../base/lib/codecs/bytes.ts";
import { type Fingerprint, PrintSum } from "../../base/lib/codecs/checksum.ts";
import { AddressTable } from "../../base/lib/collections/address-table.ts";
import { secretHash } from "../../base/lib/collections/secret-hash.ts";
import { KEYED_TABLE, type KeyedCommand } from "../../base/model/keyed-commands.ts";

/** The length of an event's key. */
export const HOOK_KEY_FIXED_BYTES = 16;
const VALUE_FIXED_BYTES = 22;
const SHORT_FIXED_BYTES = 18;
const SLOT_BYTES = HOOK_KEY_FIXED_BYTES + VALUE_FIXED_BYTES;

/** Where the record of an event is. */
export interface EventLocation {
  readonly partition: number;
  readonly offset: number;
}

/** The command that remembers an event until a time of the log. */
export function eventKept(
  topicId: number,
  key: Uint8Array,
  { partition, offset }: EventLocation,
  untilMs: number,
  checksum = 0,
): KeyedCommand {
  const value = new Uint8Array(checksum === 0 ? SHORT_FIXED_BYTES : VALUE_FIXED_BYTES);
  const view = viewOf(value);
  view.setFloat64(0, untilMs, true);
  view.setFloat64(8, offset, true);
  view.setUint16(16, partition, true);
  if (checksum !== 0) view.setUint32(SHORT_FIXED_BYTES, checksum, true);
  return { kind: "keyedSet", table: KEYED_TABLE.hookEvent, topicId, partition: 0, key, value };
}

/** The remembered events of a topic, in rows without gaps and without an order. */
export class HookEvents {
  readonly #topicId: number;
  readonly #rows = new AddressTable();
  readonly #sum = new PrintSum();
  #bytes = new Uint8Array(4 * SLOT_BYTES);
  #view = viewOf(this.#bytes);
  #sweptRow = 0;

  constructor(topicId: number) {
    this.#topicId = topicId;
  }

  get size(): number {
    return this.#rows.size;
  }

  get memoryBytes(): number {
    return this.#bytes.length + this.#rows.bytes;
  }

  find(key: Uint8Array): (EventLocation & { readonly checksum: number }) | undefined {
    const row = this.#rowOf(key);
    if (row < 0) return undefined;
    const at = row * SLOT_BYTES + HOOK_KEY_FIXED_BYTES;
    const offset = this.#view.getFloat64(at + 8, true);
    return {
      partition: this.#view.getUint16(at + 16, true),
      offset,
      checksum: this.#checksumAt(row),
    };
  }

  /** The removals of the expired events among the next `rowsMax` rows. Successive calls go round all rows. */
  expired(nowMs: number, rowsMax: number): KeyedCommand[] {
    const place = { table: KEYED_TABLE.hookEvent, topicId: this.#topicId, partition: 0 };
    const removals: KeyedCommand[] = [];
    for (let left = Math.min(rowsMax, this.size); left > 0; left--) {
      const row = (this.#sweptRow + 1) % this.size;
      this.#sweptRow = row;
      if (this.#view.getFloat64(row * SLOT_BYTES + HOOK_KEY_FIXED_BYTES, true) <= nowMs)
        removals.push({ kind: "keyedRemoved", ...place, key: this.#keyAt(row).slice() });
    }
    return removals;
  }

  /** Applies a command of the table `hookEvent`. */
  apply(command: KeyedCommand): void {
    const known = this.#rowOf(command.key);
    if (known >= 0) this.#remove(known);
    if (command.kind !== "keyedSet") return;
    const { key, value } = command;
    const isWhole =
      key.length === HOOK_KEY_FIXED_BYTES &&
      [SHORT_FIXED_BYTES, VALUE_FIXED_BYTES].includes(value.length);
    assert(isWhole, "The event of a hook must have its fixed size");
    const row = this.size;
    if (row * SLOT_BYTES === this.#bytes.length) this.#resize(2 * row);
    this.#bytes.fill(0, row * SLOT_BYTES, (row + 1) * SLOT_BYTES);
    this.#bytes.set(key, row * SLOT_BYTES);
    this.#bytes.set(value, row * SLOT_BYTES + key.length);
    this.#rows.insert(secretHash(key), row);
    this.#sum.add(this.#print(row));
  }

  /** Adds all events to a state hash. */
  addTo(sum: PrintSum): void {
    sum.addAll(this.#sum);
  }

  /** Moves the last row into the gap. */
  #remove(row: number): void {
    this.#sum.subtract(this.#print(row));
    this.#rows.remove(secretHash(this.#keyAt(row)), row);
    const last = this.size;
    if (row < last) {
      const hash = secretHash(this.#keyAt(last));
      this.#rows.remove(hash, last);
      this.#rows.insert(hash, row);
      this.#bytes.copyWithin(row * SLOT_BYTES, last * SLOT_BYTES, (last + 1) * SLOT_BYTES);
    }
    if (last > 0 && 4 * last * SLOT_BYTES <= this.#bytes.length) this.#resize(2 * last);
  }

  #resize(rows: number): void {
    this.#bytes = new Uint8Array(this.#bytes.buffer.transfer(rows * SLOT_BYTES));
    this.#view = viewOf(this.#bytes);
  }

  #rowOf(key: Uint8Array): number {
    for (let row = this.#rows.first(secretHash(key)); row >= 0; row = this.#rows.next()) {
      const at = row * SLOT_BYTES;
      if (sameBytes(this.#bytes, at, at + HOOK_KEY_FIXED_BYTES, key)) return row;
    }
    return -1;
  }

  #keyAt(row: number): Uint8Array {
    return this.#bytes.subarray(row * SLOT_BYTES, row * SLOT_BYTES + HOOK_KEY_FIXED_BYTES);
  }

  #checksumAt(row: number): number {
    return this.#view.getUint32(row * SLOT_BYTES + HOOK_KEY_FIXED_BYTES + SHORT_FIXED_BYTES, true);
  }

  #print(row: number): Fingerprint {
    const bytes =
      this.#checksumAt(row) === 0 ? HOOK_KEY_FIXED_BYTES + SHORT_FIXED_BYTES : SLOT_BYTES;
    const print = this.#sum.print().number(KEYED_TABLE.hookEvent).number(this.#topicId);
    return print.bytes(this.#bytes.subarray(row * SLOT_BYTES, row * SLOT_BYTES + bytes));
  }
}

// The values of Kafka's transactional ids, by scope in the order of their last changes. A stream processor may take a new id
// for each checkpoint, so there is no object per id, and every operation takes constant time.
//
//   slot: key length u16 | value length u16 | row u32 | key | value

import { decodeText } from "../../base/lib/codecs/bytes.ts";
import { type Fingerprint, hash32, PrintSum } from "../../base/lib/codecs/checksum.ts";
import { AddressTable } from "../../base/lib/collections/address-table.ts";
import { SlotArena } from "../../base/lib/collections/slot-arena.ts";
import { KEYED_NO_TOPIC, KEYED_TABLE, type KeyedCommand } from "../../base/model/keyed-commands.ts";
import { partsOfName } from "../../base/model/scopes.ts";
import { idScopeOf, idTimeOf } from "../../base/model/transactional-id.ts";
import type { TopicsTuning } from "./tuning.ts";

const HEAD_BYTES = 8;
/** The first row is never used. */
const NO_ROW = 0;
const OLDER = 0;
const NEWER = 1;

/** An id and its value. Both are views, valid until the table changes. */
export interface StoredId {
  readonly key: Uint8Array;
  readonly value: Uint8Array;
}

/** The ids that have the same `IdState.scope`. */
export interface IdRing {
  readonly scope: string;
  /** The row that holds no id, and closes the ring of the others. */
  readonly head: number;
  size: number;
  storedBytes: number;
}

/** A table of transactional ids. */
export class IdTable {
  /** Bytes of all ids and values. */
  storedBytes = 0;
  readonly #arena: SlotArena;
  readonly #rows = new AddressTable();
  readonly #sum = new PrintSum();
  readonly #rings = new Map<string, IdRing>();
  /** The number of full names that end with each stored scope. */
  readonly #suffixes = new Map<string, number>();
  /** By row: the address of its slot, and its older and newer neighbour. Free rows are linked by `NEWER`. */
  #addresses = new Float64Array(4);
  #links = new Int32Array(8);
  #used = 1;
  #free = NO_ROW;
  /** State files are sorted by key, so loading them leaves the rows out of order. */
  #newestMs = 0;
  #isOrdered = true;

  constructor({ groupPageBytes }: TopicsTuning) {
    this.#arena = new SlotArena({ pageBytes: groupPageBytes, sharedSlotBytesMax: groupPageBytes });
  }

  get size(): number {
    return this.#rows.size;
  }

  get memoryBytes(): number {
    return this.#arena.pageBytes + this.#rows.bytes + 2 * this.#addresses.byteLength;
  }

  /** The value of an id: a view, valid until the table changes. */
  get(key: Uint8Array): Uint8Array | undefined {
    const row = this.#rowOf(key);
    return row < 0 ? undefined : this.#at(row).value;
  }

  rings(): MapIterator<Readonly<IdRing>> {
    return this.#rings.values();
  }

  /** The stored scopes with which full names end. */
  suffixes(): Iterable<string> {
    return this.#suffixes.keys();
  }

  /** The ids of a ring from the oldest on, or from the newest. The table must not change meanwhile. */
  *all({ head }: IdRing, order: "oldest" | "newest"): Generator<StoredId> {
    if (!this.#isOrdered) this.#order();
    const step = order === "oldest" ? NEWER : OLDER;
    for (let row = this.#link(head, step); row !== head; row = this.#link(row, step))
      yield this.#at(row);
  }

  /** Applies a command of the table `transactionState`. */
  apply(command: KeyedCommand): void {
    const known = this.#rowOf(command.key);
    if (known >= 0) this.#remove(known);
    if (command.kind === "keyedSet") this.#add(command);
    for (let left = 2; left > 0; left--) {
      const stray = this.#arena.stray();
      if (stray < 0) break;
      this.#arena.seek(stray);
      const row = this.#arena.view.getUint32(this.#arena.at + 4, true);
      this.#store(row, this.#at(row));
      this.#arena.release(stray);
    }
  }

  /** Adds all ids to a state hash, as `KeyedValues` would. */
  addTo(sum: PrintSum): void {
    sum.addAll(this.#sum);
  }

  #add(id: StoredId): void {
    const row = this.#allocate();
    this.#store(row, id);
    this.#rows.insert(hash32(id.key), row);
    this.#append(this.#count(id, 1), row);
    this.#sum.add(this.#print(id));
    const timeMs = idTimeOf(id.value);
    if (timeMs < this.#newestMs) this.#isOrdered = false;
    else this.#newestMs = timeMs;
  }

  #remove(row: number): void {
    const id = this.#at(row);
    this.#sum.subtract(this.#print(id));
    const ring = this.#count(id, -1);
    this.#rows.remove(hash32(id.key), row);
    this.#arena.release(this.#addresses[row] ?? 0);
    this.#join(this.#link(row, OLDER), this.#link(row, NEWER));
    this.#release(row);
    if (ring.size > 0) return;
    this.#rings.delete(ring.scope);
    this.#release(ring.head);
  }

  /** Counts an id that comes or goes, and returns its ring. */
  #count({ key, value }: StoredId, sign: 1 | -1): IdRing {
    const scope = idScopeOf(value);
    let ring = this.#rings.get(scope);
    if (ring === undefined) {
      ring = { scope, head: this.#allocate(), size: 0, storedBytes: 0 };
      this.#join(ring.head, ring.head);
      this.#rings.set(scope, ring);
    }
    ring.size += sign;
    ring.storedBytes += sign * (key.length + value.length);
    this.storedBytes += sign * (key.length + value.length);
    const { stored } = partsOfName(decodeText(key));
    const names = (this.#suffixes.get(stored) ?? 0) + sign;
    if (stored !== "" && names > 0) this.#suffixes.set(stored, names);
    else this.#suffixes.delete(stored);
    return ring;
  }

  #release(row: number): void {
    this.#links[2 * row + NEWER] = this.#free;
    this.#free = row;
  }

  #store(row: number, { key, value }: StoredId): void {
    const address = this.#arena.take(HEAD_BYTES + key.length + value.length);
    this.#addresses[row] = address;
    this.#arena.seek(address);
    const { bytes, view, at } = this.#arena;
    view.setUint16(at, key.length, true);
    view.setUint16(at + 2, value.length, true);
    view.setUint32(at + 4, row, true);
    bytes.set(key, at + HEAD_BYTES);
    bytes.set(value, at + HEAD_BYTES + key.length);
  }

  #at(row: number): StoredId {
    this.#arena.seek(this.#addresses[row] ?? 0);
    const { bytes, view, at } = this.#arena;
    const keyEnd = at + HEAD_BYTES + view.getUint16(at, true);
    return {
      key: bytes.subarray(at + HEAD_BYTES, keyEnd),
      value: bytes.subarray(keyEnd, keyEnd + view.getUint16(at + 2, true)),
    };
  }

  #rowOf(key: Uint8Array): number {
    for (let row = this.#rows.first(hash32(key)); row >= 0; row = this.#rows.next())
      if (Buffer.compare(this.#at(row).key, key) === 0) return row;
    return -1;
  }

  #allocate(): number {
    const free = this.#free;
    if (free !== NO_ROW) {
      this.#free = this.#link(free, NEWER);
      return free;
    }
    if (this.#used === this.#addresses.length) {
      this.#addresses = new Float64Array(this.#addresses.buffer.transfer(16 * this.#used));
      this.#links = new Int32Array(this.#links.buffer.transfer(16 * this.#used));
    }
    return this.#used++;
  }

  /** Sorts numbers that hold a row's time and position, which is faster than a sort with a comparison function. */
  #order(): void {
    const rowCount = this.#used;
    // Times before this one count as equal, so that the numbers stay exact. With a million rows it lies 100 days back.
    const firstMs = this.#newestMs - Math.floor(Number.MAX_SAFE_INTEGER / rowCount) + 1;
    for (const ring of this.#rings.values()) {
      const { head } = ring;
      const keys = new Float64Array(ring.size);
      for (let i = 0, row = this.#link(head, NEWER); row !== head; row = this.#link(row, NEWER))
        keys[i++] = Math.max(0, idTimeOf(this.#at(row).value) - firstMs) * rowCount + row;
      this.#join(head, head);
      for (const key of keys.sort()) this.#append(ring, key % rowCount);
    }
    this.#isOrdered = true;
  }

  #link(row: number, direction: number): number {
    return this.#links[2 * row + direction] ?? NO_ROW;
  }

  #join(older: number, newer: number): void {
    this.#links[2 * older + NEWER] = newer;
    this.#links[2 * newer + OLDER] = older;
  }

  #append({ head }: IdRing, row: number): void {
    this.#join(this.#link(head, OLDER), row);
    this.#join(row, head);
  }

  #print({ key, value }: StoredId): Fingerprint {
    const print = this.#sum.print().number(KEYED_TABLE.transactionState);
    return print.number(KEYED_NO_TOPIC).number(0).bytes(key).bytes(value);
  }
}

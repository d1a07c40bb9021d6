// The states of idempotent producers, by topic, partition and producer id, in the order of their last batches. They lie in
// rows of one buffer, so that a batch creates no object and many producers do not slow down garbage collection.
//
//   row: older row i32 | newer row i32 | the body of the producer's last command

import { viewOf } from "../../base/lib/codecs/bytes.ts";
import { AddressTable } from "../../base/lib/collections/address-table.ts";
import { COMMAND, type CommandCursor } from "../../base/model/command-codec.ts";
import {
  newProducerState,
  PRODUCER_BODY_BYTES_MAX,
  type ProducerAddress,
  type ProducerState,
  producerTimeAt,
  readProducer,
  readProducerAddress,
  writeProducer,
} from "../../base/model/producer-codec.ts";

const OLDER = 0;
const NEWER = 4;
const BODY = 8;
const ROW_FIXED_BYTES = BODY + PRODUCER_BODY_BYTES_MAX;
/** A row is named by its position in the buffer. The first row holds no state: it closes the ring of the others. */
const RING = 0;
/** Stands in `OLDER` of a row that is not in use. */
const FREE = -1;
const TWO_32 = 2 ** 32;

/** A search for the oldest states of some kind, which continues where it has stopped. */
export interface ProducerSearch {
  /** A state that is not wanted is looked at again only after its next change. */
  readonly isWanted: (place: ProducerAddress) => boolean;
  /** The newest row that the search has passed. */
  passed: number;
}

/** A table of the states of idempotent producers. */
export class ProducerTable {
  #bytes = new Uint8Array(4 * ROW_FIXED_BYTES);
  #view = viewOf(this.#bytes);
  #usedBytes = ROW_FIXED_BYTES;
  /** The first of the free rows, which `NEWER` links; `RING` if there is none. */
  #free = RING;
  readonly #rows = new AddressTable();
  /** The latest time that was stored. State files are sorted by key, so loading them leaves the rows out of order. */
  #newestMs = 0;
  #isOrdered = true;
  readonly #held: ProducerAddress = newProducerState();
  readonly #given: ProducerAddress = newProducerState();
  readonly #sizes = new Map<number, number>();
  #searches: ProducerSearch[] = [];

  /** Number of states by the id of their topic. */
  get sizes(): ReadonlyMap<number, number> {
    return this.#sizes;
  }

  /** Number of pairs of producer and partition. */
  get size(): number {
    return this.#rows.size;
  }

  get memoryBytes(): number {
    return this.#bytes.length + this.#rows.bytes;
  }

  has(place: ProducerAddress): boolean {
    return this.#rowOf(place) >= 0;
  }

  /** Copies the state of a producer into `state`. Returns false if there is none. */
  find(place: ProducerAddress, state: ProducerState): boolean {
    const row = this.#rowOf(place);
    if (row >= 0) readProducer(this.#view, row + BODY, state);
    return row >= 0;
  }

  /** Applies a keyed command of the producers' table. */
  apply({ kind, bytes, view, bodyStart, bodyEnd }: CommandCursor): void {
    const place = this.#given;
    readProducerAddress(view, bodyStart, place);
    if (kind === COMMAND.keyedRemoved) {
      const row = this.#rowOf(place);
      if (row >= 0) this.#remove(row);
      return;
    }
    const at = this.#renew(place, producerTimeAt(view, bodyStart)) + BODY;
    const held = this.#bytes;
    const length = bodyEnd - bodyStart;
    // The state hash covers the whole row, so the rest of it is cleared.
    for (let i = 0; i < PRODUCER_BODY_BYTES_MAX; i++)
      held[at + i] = i < length ? (bytes[bodyStart + i] as number) : 0;
  }

  /** Stores a copy of a producer's state, as the newest. */
  set(state: ProducerState): void {
    const row = this.#renew(state, state.timeMs);
    writeProducer(this.#view, row + BODY, state);
  }

  /** Begins a search, which lasts until `endSearches`. */
  search(isWanted: ProducerSearch["isWanted"]): ProducerSearch {
    const search = { isWanted, passed: RING };
    this.#searches.push(search);
    return search;
  }

  endSearches(): void {
    this.#searches = [];
  }

  /** Copies the wanted state with the earliest time into `state`. Returns false if there is none. */
  oldest(search: ProducerSearch, state: ProducerState): boolean {
    if (!this.#isOrdered) this.#order();
    for (let row = this.#link(search.passed, NEWER); row !== RING; row = this.#link(row, NEWER)) {
      readProducerAddress(this.#view, row + BODY, state);
      if (search.isWanted(state)) {
        readProducer(this.#view, row + BODY, state);
        return true;
      }
      search.passed = row;
    }
    return false;
  }

  /** Removes the states whose time is at most `timeMs`. */
  trim(timeMs: number): void {
    for (let row = this.#oldestRow(); row !== RING; row = this.#oldestRow()) {
      if (producerTimeAt(this.#view, row + BODY) > timeMs) return;
      this.#remove(row);
    }
    this.#newestMs = 0;
  }

  /** Removes the producers of a deleted topic. */
  forgetTopic(topicId: number): void {
    if (!this.#sizes.has(topicId)) return;
    const view = this.#view;
    for (let row = ROW_FIXED_BYTES; row < this.#usedBytes; row += ROW_FIXED_BYTES)
      if (view.getUint32(row + BODY, true) === topicId && this.#link(row, OLDER) !== FREE)
        this.#remove(row);
  }

  /** The states of a topic's producers. One object is reused for all. */
  *of(topicId: number): Generator<ProducerState> {
    const state = newProducerState();
    for (let row = ROW_FIXED_BYTES; row < this.#usedBytes; row += ROW_FIXED_BYTES) {
      if (this.#view.getUint32(row + BODY, true) !== topicId || this.#link(row, OLDER) === FREE)
        continue;
      readProducer(this.#view, row + BODY, state);
      yield state;
    }
  }

  /** The bytes of all states that commands have stored, in no particular order. Later changes of the table do not affect them. */
  snapshot(): Iterator<Uint8Array> {
    return bodiesOf(this.#bytes.slice(0, this.#usedBytes));
  }

  /** Returns the row of a producer, or a new one, and makes it the newest. */
  #renew(place: ProducerAddress, timeMs: number): number {
    let row = this.#rowOf(place);
    if (row < 0) {
      row = this.#allocate();
      this.#rows.insert(hashOf(place), row);
      this.#count(place.topicId, 1);
    } else this.#unlink(row);
    this.#append(row);
    if (timeMs < this.#newestMs) this.#isOrdered = false;
    else this.#newestMs = timeMs;
    return row;
  }

  #rowOf(place: ProducerAddress): number {
    const held = this.#held;
    // Addresses come as floating-point numbers, with which the JIT compiler would not inline the calls of a `DataView`.
    for (let row = this.#rows.first(hashOf(place)) | 0; row >= 0; row = this.#rows.next() | 0) {
      readProducerAddress(this.#view, row + BODY, held);
      const isSameProducer = held.producerId === place.producerId;
      if (isSameProducer && held.topicId === place.topicId && held.partition === place.partition)
        return row;
    }
    return -1;
  }

  #oldestRow(): number {
    if (!this.#isOrdered) this.#order();
    return this.#link(RING, NEWER);
  }

  /** Sorts numbers that hold a row's time and position, which is faster than a sort with a comparison function. */
  #order(): void {
    const rowCount = this.#usedBytes / ROW_FIXED_BYTES;
    // Times before this one count as equal, so that the numbers stay exact. With 200,000 rows it lies a year back.
    const firstMs = this.#newestMs - Math.floor(Number.MAX_SAFE_INTEGER / rowCount) + 1;
    const keys = new Float64Array(this.size);
    for (let i = 0, row = this.#link(RING, NEWER); row !== RING; row = this.#link(row, NEWER)) {
      const sinceMs = Math.max(0, producerTimeAt(this.#view, row + BODY) - firstMs);
      keys[i++] = sinceMs * rowCount + row / ROW_FIXED_BYTES;
    }
    this.#join(RING, RING);
    for (const key of keys.sort()) this.#append(((key % rowCount) * ROW_FIXED_BYTES) | 0);
    for (const search of this.#searches) search.passed = RING;
    this.#isOrdered = true;
  }

  #allocate(): number {
    const free = this.#free;
    if (free !== RING) {
      this.#free = this.#link(free, NEWER);
      return free;
    }
    if (this.#usedBytes === this.#bytes.length) {
      const grown = new Uint8Array(2 * this.#bytes.length);
      grown.set(this.#bytes);
      this.#bytes = grown;
      this.#view = viewOf(grown);
    }
    this.#usedBytes += ROW_FIXED_BYTES;
    return this.#usedBytes - ROW_FIXED_BYTES;
  }

  #remove(row: number): void {
    readProducerAddress(this.#view, row + BODY, this.#held);
    this.#rows.remove(hashOf(this.#held), row);
    this.#count(this.#held.topicId, -1);
    this.#unlink(row);
    this.#view.setInt32(row + OLDER, FREE, true);
    this.#view.setInt32(row + NEWER, this.#free, true);
    this.#free = row;
  }

  #count(topicId: number, change: number): void {
    const size = (this.#sizes.get(topicId) ?? 0) + change;
    if (size === 0) this.#sizes.delete(topicId);
    else this.#sizes.set(topicId, size);
  }

  #link(row: number, direction: number): number {
    return this.#view.getInt32(row + direction, true);
  }

  #join(older: number, newer: number): void {
    this.#view.setInt32(older + NEWER, newer, true);
    this.#view.setInt32(newer + OLDER, older, true);
  }

  #unlink(row: number): void {
    for (const search of this.#searches)
      if (search.passed === row) search.passed = this.#link(row, OLDER);
    this.#join(this.#link(row, OLDER), this.#link(row, NEWER));
  }

  #append(row: number): void {
    this.#join(this.#link(RING, OLDER), row);
    this.#join(row, RING);
  }
}

function* bodiesOf(rows: Uint8Array): Generator<Uint8Array> {
  const view = viewOf(rows);
  for (let row = ROW_FIXED_BYTES; row < rows.length; row += ROW_FIXED_BYTES)
    if (view.getInt32(row + OLDER, true) !== FREE)
      yield rows.subarray(row + BODY, row + ROW_FIXED_BYTES);
}

const hashOf = ({ topicId, partition, producerId }: ProducerAddress): number =>
  mix(mix(mix(producerId | 0) ^ (producerId / TWO_32)) ^ ((topicId << 8) + partition)) >>> 0;

function mix(word: number): number {
  const product = Math.imul(word ^ (word >>> 16), 0x9e_37_79_b1);
  return product ^ (product >>> 15);
}

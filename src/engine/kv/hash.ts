// The hash of all keys and values, a part of the state hash by which nodes are compared. It depends neither on the order in
// memory nor on whether expired tombstones have been freed.

import { decodeLatin1, encodeText, putU64, viewOf } from "../../base/lib/codecs/bytes.ts";
import type { PrintSum } from "../../base/lib/codecs/checksum.ts";
import { Moment } from "../../base/lib/collections/moment.ts";
import type { KeyItem, KeyWalk, Namespace } from "./namespace.ts";
import type { KvState } from "./state.ts";

const NO_KEY = new Uint8Array(0);
/** The work limit of a hashing step is a number of keys. A large value counts as one more key per this many bytes. */
const ITEM_SLOT_BYTES = 1024;

/**
 * Adds up the hashes of all keys, values and tombstones as they were at one moment, in steps, while the state goes on
 * changing.
 */
export class KvHash implements KeyWalk {
  readonly #state: KvState;
  readonly #sum: PrintSum;
  /** The highest key-value namespace id when the state hash was started. Newer namespaces are not hashed. */
  readonly #lastId: number;
  /** The namespaces when the hash was started, by id, and the position of the next one. One that is removed since has no keys. */
  readonly #namespaces: readonly Namespace[];
  #at = 0;
  /** By namespace id: the original `floor` (the `cas` up to which tombstones expired), if it has risen since hashing began. */
  readonly #floors = new Map<number, number>();
  readonly #moment = new Moment();
  readonly #numbers = new Uint8Array(24);
  readonly #view = viewOf(this.#numbers);
  /** The last key hashed. The next hashing step continues after this key. */
  #after = NO_KEY;

  /** Begins to hash the key-value store as it is now. The caller must call `end`. */
  constructor(state: KvState, sum: PrintSum) {
    this.#state = state;
    this.#sum = sum;
    this.#lastId = state.lastNamespaceId;
    this.#namespaces = [...state.namespaces()].sort((one, other) => one.id - other.id);
    state.walks.add(this);
  }

  /** Stops tracking key changes for the hash of the key-value store. Must be called even if hashing was not completed. */
  end(): void {
    this.#state.walks.delete(this);
  }

  /** Hashes about `max` keys of the key-value store. Returns the unused part of `max`: 0 means that there may be more keys. */
  step(max: number): number {
    let left = max;
    for (; this.#at < this.#namespaces.length; this.#at++) {
      if (left <= 0) return 0;
      const namespace = this.#namespaces[this.#at] as Namespace;
      const { id } = namespace;
      for (const item of this.#state.items(namespace, this.#after, this.#after.length > 0)) {
        if (left <= 0) return 0;
        left -= 1 + Math.floor((item.value?.length ?? 0) / ITEM_SLOT_BYTES);
        if (this.#moment.pass(id, decodeLatin1(item.key))) this.#add(id, item);
        if (left <= 0) this.#after = item.key.slice();
      }
      this.#sum.add(
        this.#sum
          .print()
          .bytes(encodeText(namespace.name))
          .bytes(this.#numbersOf(id, this.#floorOf(id), 0)),
      );
      left -= 1;
      this.#after = NO_KEY;
    }
    return Math.max(0, left);
  }

  beforeFloor({ id, floor }: Namespace): void {
    if (!this.#floors.has(id)) this.#floors.set(id, floor);
  }

  /** The version (`cas`) up to which a namespace's tombstones had expired when state hashing began. For a newer namespace: above every version. */
  #floorOf(id: number): number {
    if (id > this.#lastId) return Number.MAX_VALUE;
    return this.#floors.get(id) ?? this.#state.byId(id)?.floor ?? 0;
  }

  beforeChange(namespaceId: number, key: Uint8Array, item: KeyItem | undefined): void {
    if (this.#moment.mustSee(namespaceId, decodeLatin1(key)) && item !== undefined)
      this.#add(namespaceId, item);
  }

  #add(namespaceId: number, { key, value, cas, deadlineMs }: KeyItem): void {
    // Do not hash a tombstone that has expired, or whose namespace was created after hashing began.
    if (value === undefined && cas <= this.#floorOf(namespaceId)) return;
    const numbers = this.#numbersOf(namespaceId, cas, deadlineMs);
    this.#sum.add(this.#sum.print().bytes(numbers).bytes(key).bytes(value));
  }

  #numbersOf(first: number, second: number, third: number): Uint8Array {
    putU64(this.#view, 0, first);
    putU64(this.#view, 8, second);
    putU64(this.#view, 16, third);
    return this.#numbers;
  }
}

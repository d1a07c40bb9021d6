// Finds the topics of a consumer group without scanning all topics. It is a sorted list with one number for each committed
// offset: 21 bits of the hash of the group's name, and then 32 bits of the topic's id.

import { hash32 } from "../../base/lib/codecs/checksum.ts";
import { OrderedAddresses } from "../../base/lib/collections/ordered-addresses.ts";

const TOPIC_IDS = 2 ** 32;

const firstOf = (group: Uint8Array): number => (hash32(group) >>> 11) * TOPIC_IDS;

/** The index from the names of groups to the ids of topics. */
export class GroupIndex {
  readonly #entries: OrderedAddresses;

  /** The parameters are those of `OrderedAddresses`. */
  constructor(blockAddressesMax: number, memory: { bytes: number }) {
    this.#entries = new OrderedAddresses(blockAddressesMax, memory);
  }

  /** Notes one offset of a group in a topic. */
  add(group: Uint8Array, topicId: number): void {
    const entry = firstOf(group) + topicId;
    this.#entries.find((other) => other - entry);
    this.#entries.insert(entry);
  }

  /** Undoes one `add`. */
  remove(group: Uint8Array, topicId: number): void {
    const entry = firstOf(group) + topicId;
    this.#entries.remove(this.#entries.find((other) => other - entry));
  }

  /** The topics of a group, and of the groups with the same hash, in the order of their ids. */
  *candidates(group: Uint8Array): Iterable<number> {
    const first = firstOf(group);
    for (let from = first; ; ) {
      const [entry = Infinity] = this.#entries.from((other) => (other < from ? -1 : 1));
      if (entry >= first + TOPIC_IDS) return;
      yield entry - first;
      from = entry + 1;
    }
  }
}

// The values of keyed commands (`model/keyed-commands.ts`) in memory, for the tables that change rarely. Whoever writes to
// a table limits the number and size of its values.

import { decodeLatin1 } from "../../base/lib/codecs/bytes.ts";
import { type Fingerprint, PrintSum } from "../../base/lib/codecs/checksum.ts";
import { memoized } from "../../base/lib/collections/memo.ts";
import { type KeyedAddress, type KeyedCommand, NO_KEY } from "../../base/model/keyed-commands.ts";
import { TOPICS_TUNING } from "./tuning.ts";

/** A stored value with its place. */
export type KeyedValue = KeyedAddress & { readonly value: Uint8Array };

/** Approximate memory of a stored value besides its bytes: its objects, its name and its entry in a map. */
const OVERHEAD_BYTES = 320;
/** The same for a sole value, which has no objects but its bytes. */
const SOLE_OVERHEAD_BYTES = 160;

/** The latest value of every key. */
export class KeyedValues {
  /** Approximate memory of all values. */
  memoryBytes = 0;
  /** Grows with every command, so that readers can keep what they have decoded. */
  version = 0;
  readonly #byTopic = new Map<number, Map<string, KeyedValue>>();
  /**
   * The sole values, which have neither a key nor a partition, by table and topic. Each of very many topics may have some, such
   * as its settings, and most are equal.
   */
  readonly #sole = new Map<number, Map<number, Uint8Array>>();
  readonly #shared = memoized(
    TOPICS_TUNING.sharedValuesMax,
    (text) => new Uint8Array(Buffer.from(text, "latin1")),
  );
  readonly #sum = new PrintSum();

  get(place: KeyedAddress): Uint8Array | undefined {
    if (isSole(place)) return this.#sole.get(place.table)?.get(place.topicId);
    return this.#byTopic.get(place.topicId)?.get(nameOf(place))?.value;
  }

  /** The values that one table has for a topic, in no particular order. */
  all(table: number, topicId: number): KeyedValue[] {
    const values = [...(this.#byTopic.get(topicId)?.values() ?? [])];
    const value = this.#sole.get(table)?.get(topicId);
    if (value !== undefined) values.push({ table, topicId, partition: 0, key: NO_KEY, value });
    return values.filter((held) => held.table === table);
  }

  /** The ids of the topics that have values of a table, and perhaps of others, in ascending order. */
  topicIds(table: number): number[] {
    const ids = new Set([...this.#byTopic.keys(), ...(this.#sole.get(table)?.keys() ?? [])]);
    return [...ids].sort((one, other) => one - other);
  }

  /** Sets or removes a value. Copies the bytes of the command. */
  apply(command: KeyedCommand): void {
    const { table, topicId, partition } = command;
    this.version += 1;
    this.#remove(command);
    if (command.kind === "keyedRemoved") return;
    const { value: given } = command;
    const value = isSole(command) ? this.#shared(decodeLatin1(given)) : new Uint8Array(given);
    const held = { table, topicId, partition, key: new Uint8Array(command.key), value };
    if (isSole(held)) innerOf(this.#sole, table).set(topicId, value);
    else innerOf(this.#byTopic, topicId).set(nameOf(held), held);
    this.#sum.add(this.#print(held));
    this.memoryBytes += bytesOf(held);
  }

  /** Drops the values of a deleted topic. */
  forgetTopic(topicId: number): void {
    for (const table of this.#sole.keys())
      this.#remove({ table, topicId, partition: 0, key: NO_KEY });
    for (const held of this.#byTopic.get(topicId)?.values() ?? []) this.#release(held);
    this.#byTopic.delete(topicId);
  }

  /** Adds all values to a state hash. Adds nothing if there are none. */
  addTo(sum: PrintSum): void {
    sum.addAll(this.#sum);
  }

  #remove(place: KeyedAddress): void {
    const { table, topicId, partition, key } = place;
    const value = this.get(place);
    if (value === undefined) return;
    this.#release({ table, topicId, partition, key, value });
    if (isSole(place)) this.#sole.get(table)?.delete(topicId);
    else this.#byTopic.get(topicId)?.delete(nameOf(place));
  }

  #release(held: KeyedValue): void {
    this.#sum.subtract(this.#print(held));
    this.memoryBytes -= bytesOf(held);
  }

  #print({ table, topicId, partition, key, value }: KeyedValue): Fingerprint {
    return this.#sum
      .print()
      .number(table)
      .number(topicId)
      .number(partition)
      .bytes(key)
      .bytes(value);
  }
}

const nameOf = ({ table, partition, key }: KeyedAddress): string =>
  `${table} ${partition} ${decodeLatin1(key)}`;

const isSole = ({ partition, key }: KeyedAddress): boolean => partition === 0 && key.length === 0;

const bytesOf = (held: KeyedValue): number =>
  (isSole(held) ? SOLE_OVERHEAD_BYTES : OVERHEAD_BYTES) + 2 * held.key.length + held.value.length;

function innerOf<Key, Value>(outer: Map<number, Map<Key, Value>>, id: number): Map<Key, Value> {
  const inner = outer.get(id) ?? new Map<Key, Value>();
  outer.set(id, inner);
  return inner;
}

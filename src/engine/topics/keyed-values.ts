// The values of keyed commands (`model/keyed-commands.ts`) in memory, for the tables that change rarely. Whoever writes to
// a table limits the number and size of its values.

import { decodeLatin1 } from "../../base/lib/codecs/bytes.ts";
import { type Fingerprint, PrintSum } from "../../base/lib/codecs/checksum.ts";
import type { KeyedAddress, KeyedCommand } from "../../base/model/keyed-commands.ts";

/** A stored value with its place. */
export type KeyedValue = KeyedAddress & { readonly value: Uint8Array };

/** Approximate memory of a stored value besides its bytes: its objects, its name and its entry in a map. */
const OVERHEAD_BYTES = 320;

/** The latest value of every key. */
export class KeyedValues {
  /** Approximate memory of all values. */
  memoryBytes = 0;
  /** Grows with every command, so that readers can keep what they have decoded. */
  version = 0;
  readonly #byTopic = new Map<number, Map<string, KeyedValue>>();
  readonly #sum = new PrintSum();

  get(place: KeyedAddress): Uint8Array | undefined {
    return this.#byTopic.get(place.topicId)?.get(nameOf(place))?.value;
  }

  /** The values that one table has for a topic, in no particular order. */
  all(table: number, topicId: number): KeyedValue[] {
    return [...(this.#byTopic.get(topicId)?.values() ?? [])].filter((held) => held.table === table);
  }

  /** Sets or removes a value. Copies the bytes of the command. */
  apply(command: KeyedCommand): void {
    const { table, topicId, partition } = command;
    const values = this.#byTopic.get(topicId) ?? new Map<string, KeyedValue>();
    this.#byTopic.set(topicId, values);
    this.version += 1;
    const name = nameOf(command);
    const earlier = values.get(name);
    if (earlier !== undefined) this.#release(earlier);
    if (command.kind === "keyedRemoved") {
      values.delete(name);
      return;
    }
    const key = new Uint8Array(command.key);
    const held = { table, topicId, partition, key, value: new Uint8Array(command.value) };
    values.set(name, held);
    this.#sum.add(this.#print(held));
    this.memoryBytes += bytesOf(held);
  }

  /** Drops the values of a deleted topic. */
  forgetTopic(topicId: number): void {
    for (const held of this.#byTopic.get(topicId)?.values() ?? []) this.#release(held);
    this.#byTopic.delete(topicId);
  }

  /** Adds all values to a state hash. Adds nothing if there are none. */
  addTo(sum: PrintSum): void {
    sum.addAll(this.#sum);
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

const bytesOf = ({ key, value }: KeyedValue): number =>
  OVERHEAD_BYTES + 2 * key.length + value.length;

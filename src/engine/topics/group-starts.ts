// The starts of groups (`model/group-starts.ts`) in memory. There can be a million of them, and most are empty, so a group
// costs only a string and an entry of a map, unlike a value of `KeyedValues`.

import { decodeLatin1 } from "../../base/lib/codecs/bytes.ts";
import { type Fingerprint, PrintSum } from "../../base/lib/codecs/checksum.ts";
import type { KeyedCommand } from "../../base/model/keyed-commands.ts";

/** Approximate memory of a group besides its name, and of a value that is not empty besides its bytes. */
const GROUP_OVERHEAD_BYTES = 90;
const VALUE_OVERHEAD_BYTES = 80;
const EMPTY = new Uint8Array(0);

/** The starts of all groups, by topic. */
export class GroupStartsTable {
  /** Approximate memory of all starts. */
  memoryBytes = 0;
  readonly #byTopic = new Map<number, Map<string, Uint8Array>>();
  readonly #sum = new PrintSum();

  /** The value that `groupStartIn` reads. Undefined until the group's first commit or reset over HTTP at `FEATURE.groupStarts`. */
  get(topicId: number, group: Uint8Array): Uint8Array | undefined {
    return this.#byTopic.get(topicId)?.get(decodeLatin1(group));
  }

  /** Sets or removes the starts of a group. Copies the bytes of the command. */
  apply(command: KeyedCommand): void {
    const { topicId } = command;
    const groups = this.#byTopic.get(topicId) ?? new Map<string, Uint8Array>();
    this.#byTopic.set(topicId, groups);
    const name = decodeLatin1(command.key);
    const earlier = groups.get(name);
    if (earlier !== undefined) this.#release(topicId, name, earlier);
    groups.delete(name);
    if (command.kind === "keyedRemoved") return;
    const value = command.value.length === 0 ? EMPTY : new Uint8Array(command.value);
    groups.set(name, value);
    this.#sum.add(this.#print(topicId, name, value));
    this.memoryBytes += bytesOf(name, value);
  }

  /** Drops the starts of a deleted topic. */
  forgetTopic(topicId: number): void {
    for (const [name, value] of this.#byTopic.get(topicId) ?? [])
      this.#release(topicId, name, value);
    this.#byTopic.delete(topicId);
  }

  /** Adds all starts to a state hash. Adds nothing if there are none. */
  addTo(sum: PrintSum): void {
    sum.addAll(this.#sum);
  }

  #release(topicId: number, name: string, value: Uint8Array): void {
    this.#sum.subtract(this.#print(topicId, name, value));
    this.memoryBytes -= bytesOf(name, value);
  }

  #print(topicId: number, name: string, value: Uint8Array): Fingerprint {
    return this.#sum.print().number(topicId).bytes(Buffer.from(name, "latin1")).bytes(value);
  }
}

const bytesOf = (name: string, value: Uint8Array): number =>
  GROUP_OVERHEAD_BYTES +
  name.length +
  (value.length === 0 ? 0 : VALUE_OVERHEAD_BYTES + value.length);

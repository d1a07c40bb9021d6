// The groups that read a topic, or have members in it, and have never committed there. The log has no offset of them, so each node
// remembers them in memory, for the lists of groups, the lag and the problems.

import { encodeText } from "../../../base/lib/codecs/bytes.ts";
import type { Replica } from "../../replica/mod.ts";
import type { BrokerTuning } from "../tuning.ts";

/** A group that has not committed in a topic. */
interface NewReader {
  readonly topicId: number;
  readonly group: string;
  /** Its first and its last read, by the monotonic clock. */
  readonly firstMs: number;
  lastMs: number;
}

/** About the memory of one reader. */
const bytesOf = (group: string): number => 250 + 2 * group.length;

/** The new readers that one node knows. */
export class NewReaders {
  readonly #replica: Replica;
  readonly #tuning: BrokerTuning;
  readonly #readers = new Map<string, NewReader>();
  /** Those that have read at this node since it last told the others of them. */
  readonly #untold = new Set<NewReader>();
  #bytes = 0;

  constructor(replica: Replica, tuning: BrokerTuning) {
    this.#tuning = tuning;
    this.#replica = replica;
  }

  /** Notes that a group reads from its own position, or has a member. @param isHere False if another node has said so. */
  note(topicId: number, group: string, isHere = true): void {
    if (!this.#isNew(topicId, group)) return;
    const [key, nowMs] = [`${topicId} ${group}`, this.#replica.clock.monotonicMs()];
    let reader = this.#readers.get(key);
    if (reader === undefined) {
      if (this.#bytes + bytesOf(group) > this.#tuning.newReadersBytesMax) return;
      this.#bytes += bytesOf(group);
      reader = { topicId, group, firstMs: nowMs, lastMs: nowMs };
      this.#readers.set(key, reader);
    }
    reader.lastMs = nowMs;
    if (isHere) this.#untold.add(reader);
  }

  get memoryBytes(): number {
    return this.#bytes;
  }

  has(topicId: number, group: string): boolean {
    return this.#readers.has(`${topicId} ${group}`);
  }

  /** Yields them, and forgets those that have committed or no longer read. */
  *all(): Iterable<Readonly<NewReader>> {
    for (const reader of this.#readers.values()) {
      const isRecent = this.#replica.clock.monotonicMs() - reader.lastMs < this.#tuning.newReaderMs;
      if (isRecent && this.#isNew(reader.topicId, reader.group)) yield reader;
      else this.forget(reader.topicId, reader.group);
    }
  }

  /** Forgets a group until it reads again. Returns whether it was known. */
  forget(topicId: number, group: string): boolean {
    const key = `${topicId} ${group}`;
    const reader = this.#readers.get(key);
    if (reader === undefined) return false;
    this.#readers.delete(key);
    this.#untold.delete(reader);
    this.#bytes -= bytesOf(group);
    return true;
  }

  /** Takes the next ones of which the other nodes should hear. */
  takeUntold(): readonly (readonly [topicId: number, group: string])[] {
    const taken: [number, string][] = [];
    let bytes = 0;
    for (const reader of this.#untold) {
      if (bytes > this.#tuning.newReadersToldBytes) break;
      bytes += bytesOf(reader.group);
      this.#untold.delete(reader);
      taken.push([reader.topicId, reader.group]);
    }
    return taken;
  }

  #isNew(topicId: number, group: string): boolean {
    const { state } = this.#replica;
    const [commit] = state.groups.named(topicId, encodeText(group));
    const isGroup = state.byId(topicId) !== undefined && !state.queues.byName(topicId, group);
    return commit === undefined && isGroup;
  }
}

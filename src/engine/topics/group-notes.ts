// What Kafka clients store beside a committed offset. Few positions have a note, so notes lie outside the table of offsets.

import { decodeLatin1, viewOf } from "../../base/lib/codecs/bytes.ts";
import { PrintSum } from "../../base/lib/codecs/checksum.ts";
import { type GroupNote, NO_NOTE } from "../../base/model/group-commands.ts";

/** Memory of a note's objects and of its place in the map. */
const NOTE_OVERHEAD_BYTES = 160;

interface TopicNotes {
  readonly notes: Map<string, { readonly leaderEpoch: number; readonly metadata: string }>;
  /** Kept up to date with each change, so that the state hash need not scan the notes. */
  readonly sum: PrintSum;
  bytes: number;
}

/** Bytes of memory that a group's note takes; 0 if there is nothing to store. */
export const noteBytesOf = (group: Uint8Array, { leaderEpoch, metadata }: GroupNote): number =>
  leaderEpoch === NO_NOTE.leaderEpoch && metadata.length === 0
    ? 0
    : NOTE_OVERHEAD_BYTES + group.length + metadata.length;

const keyOf = (partition: number, group: Uint8Array): string =>
  `${partition} ${decodeLatin1(group)}`;

/** The notes of all groups, by topic and partition. */
export class GroupNotes {
  readonly #topics = new Map<number, TopicNotes>();
  readonly #numbers = new Uint8Array(16);
  #bytes = 0;

  /** Bytes of memory that all notes take. The same on every node. */
  get bytes(): number {
    return this.#bytes;
  }

  bytesOf(topicId: number): number {
    return this.#topics.get(topicId)?.bytes ?? 0;
  }

  get(topicId: number, partition: number, group: Uint8Array): GroupNote {
    const found = this.#topics.get(topicId)?.notes.get(keyOf(partition, group));
    return found ? { ...found, metadata: Buffer.from(found.metadata, "latin1") } : NO_NOTE;
  }

  /** Replaces a note with a copy of `note`. `NO_NOTE` removes it. */
  set(topicId: number, partition: number, group: Uint8Array, note: GroupNote): void {
    const bytes = noteBytesOf(group, note);
    const known = this.#topics.get(topicId);
    if (known === undefined && bytes === 0) return;
    const topic = known ?? { notes: new Map(), sum: new PrintSum(), bytes: 0 };
    const print = ({ leaderEpoch, metadata }: GroupNote) => {
      const view = viewOf(this.#numbers);
      for (const [i, number] of [topicId, partition, leaderEpoch, group.length].entries())
        view.setInt32(4 * i, number, true);
      return topic.sum.print().bytes(this.#numbers).bytes(group).bytes(metadata);
    };
    const old = this.get(topicId, partition, group);
    const key = keyOf(partition, group);
    if (topic.notes.delete(key)) topic.sum.subtract(print(old));
    if (bytes > 0) {
      topic.notes.set(key, { ...note, metadata: decodeLatin1(note.metadata) });
      topic.sum.add(print(note));
    }
    const added = bytes - noteBytesOf(group, old);
    topic.bytes += added;
    this.#bytes += added;
    if (topic.notes.size > 0) this.#topics.set(topicId, topic);
    else this.#topics.delete(topicId);
  }

  /** Removes the notes of a deleted topic. */
  forget(topicId: number): void {
    this.#bytes -= this.#topics.get(topicId)?.bytes ?? 0;
    this.#topics.delete(topicId);
  }

  /** Adds all notes to a state hash. */
  hashInto(sum: PrintSum): void {
    for (const topic of this.#topics.values()) sum.addAll(topic.sum);
  }
}

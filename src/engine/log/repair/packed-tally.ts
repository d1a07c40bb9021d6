// Finds out from the commands of a log which records are in packs in the bucket. The files of a log need not have them.

import { COMMAND, CommandCursor } from "../../../base/model/command-codec.ts";
import { KEYED_TABLE, keyedTableOf, keyedValueOf } from "../../../base/model/keyed-commands.ts";
import { decodePackedEnd, type PackedEnd } from "../../../base/model/pack-commands.ts";
import { PARTITIONS_PER_TOPIC_MAX } from "../../../base/model/record.ts";
import { checkLevel, levelIn } from "../format/level.ts";
import { partitionKey } from "../format/offset-index.ts";
import { ENTRY_HEADER_BYTES } from "../format/segment.ts";
import type { EntryVisitor } from "../format/segment-scan.ts";

/** The offsets `[offset, endOffset)` of one partition. */
export interface RecordRange {
  readonly topicId: number;
  /** Name of the topic; undefined if the command that created it is lost. */
  readonly topic: string | undefined;
  readonly partition: number;
  readonly offset: number;
  readonly endOffset: number;
}

/** Collects the packed records of all partitions. Commands may come in any order and repeatedly. */
export class PackedTally {
  /** By partition key. */
  readonly ends = new Map<number, PackedEnd>();
  readonly #starts = new Map<number, number>();
  readonly #names = new Map<number, string>();
  readonly #deleted = new Set<number>();
  readonly #cursor = new CommandCursor();

  /** Throws `FatalError` for an unknown feature level. Salvage, inspect and verify pass every command that they read here. */
  take(item: CommandCursor): void {
    const { kind } = item;
    checkLevel(levelIn(item));
    if (kind === COMMAND.keyedSet && keyedTableOf(item) === KEYED_TABLE.packedUpTo) {
      const key = partitionKey(item.topicId, item.partition);
      const end = decodePackedEnd(keyedValueOf(item));
      if (end.nextOffset > this.endOf(key)) this.ends.set(key, end);
    }
    if (kind === COMMAND.topicDeleted) this.#deleted.add(item.topicId);
    if (kind !== COMMAND.topicCreated && kind !== COMMAND.floorRaised) return;
    const command = item.control();
    if (command?.kind === "topicCreated") this.#names.set(command.topicId, command.name);
    if (command?.kind !== "floorRaised") return;
    const key = partitionKey(command.topicId, command.partition);
    this.#starts.set(key, Math.max(this.#starts.get(key) ?? 0, command.startOffset));
  }

  /** Takes the commands of a log entry. */
  readonly visit: EntryVisitor = (bytes, view, at, header) => {
    const start = at + ENTRY_HEADER_BYTES + header.dataBytes;
    const cursor = this.#cursor.reset(bytes, view, start, start + header.commandBytes);
    while (cursor.next()) this.take(cursor);
  };

  /** The offset after the packed records of a partition; 0 if it has none. */
  endOf(key: number): number {
    return this.ends.get(key)?.nextOffset ?? 0;
  }

  /** The packed records that are not deleted, sorted by topic id and partition. */
  ranges(): RecordRange[] {
    return [...this.ends.keys()]
      .sort((left, right) => left - right)
      .map((key) => {
        const topicId = Math.floor(key / PARTITIONS_PER_TOPIC_MAX);
        return {
          topicId,
          topic: this.#names.get(topicId),
          partition: key % PARTITIONS_PER_TOPIC_MAX,
          offset: this.#starts.get(key) ?? 0,
          endOffset: this.endOf(key),
        };
      })
      .filter(
        ({ topicId, offset, endOffset }) => offset < endOffset && !this.#deleted.has(topicId),
      );
  }
}

// Reads one topic from the files of a log: its records in the order of their offsets, and the committed offsets of its
// groups.

import { decodeText } from "../../../base/lib/codecs/bytes.ts";
import { COMMAND, type CommandCursor } from "../../../base/model/command-codec.ts";
import { isOfGroup } from "../../../base/model/group-commands.ts";
import { type CopiedRecord, copyOf } from "../../../base/model/header-list.ts";
import { KEYED_TABLE, keyedTableOf, keyedValueOf } from "../../../base/model/keyed-commands.ts";
import { RecordCursor } from "../../../base/model/record.ts";
import { type MissingRecords, Salvage, type SalvageableFiles } from "../repair/salvage.ts";
import type { BackupHead } from "./format.ts";

/** A topic's record as read from a backup, with all fields that a client can set. */
export interface StoredRecord extends CopiedRecord {
  readonly partition: number;
  readonly offset: number;
  readonly appendedMs: number;
}

/** A consumer group's committed offset in a partition. */
export interface StoredPosition {
  readonly partition: number;
  readonly group: string;
  /** Offset of the last record that the consumer group had processed. */
  readonly committedOffset: number;
}

/** The properties of a topic that is stored in a backup. */
interface TopicMetadata {
  readonly name: string;
  readonly partitions: number;
  readonly mode: number;
}

interface GroupPosition extends StoredPosition {
  /** Index of the newest log entry that changed the consumer group's committed offset. */
  readonly index: number;
}

/** Reads one topic's records and committed offsets from the files of a backup. */
export class StoredTopic {
  readonly #salvage: Salvage;
  readonly #topics = new Map<number, TopicMetadata>();
  /** The last `topicConfigured` command by topic id. */
  readonly #settings = new Map<number, { readonly text: string; readonly index: number }>();
  /** Committed offsets by topic id, then by partition and group. */
  readonly #groups = new Map<number, Map<string, GroupPosition>>();
  /** The last log index that the backup's state snapshot includes. Consumer group commands in older log entries are ignored. */
  readonly #baseIndex: number;
  readonly #topicId: number | undefined;

  /**
   * Reads all commands of the log in a backup. Throws `FileError`.
   * @param fold Gets the items of the saved state, and then the later commands in their order.
   */
  constructor(
    files: SalvageableFiles,
    name: string,
    { applied, offer }: BackupHead,
    fold?: (command: CommandCursor) => void,
  ) {
    this.#baseIndex = offer.base?.lastIndex ?? 0;
    this.#salvage = new Salvage(files, {
      lastIndex: applied.index,
      onCommand: (command, index, isSaved) => {
        this.#note(command, index);
        if (isSaved || index > this.#baseIndex) fold?.(command);
      },
    });
    this.#salvage.scan();
    this.#topicId = [...this.#topics].find(([, topic]) => topic.name === name)?.[0];
  }

  /** The topic's properties; undefined if the backup has no topic with the requested name. */
  get metadata(): Omit<TopicMetadata, "name"> | undefined {
    return this.#topics.get(this.#topicId ?? 0);
  }

  /** The partitioner, the replication factor (`replicas`) and the settings of the topic, by their names. */
  get settings(): Readonly<Record<string, string>> {
    const text = this.#settings.get(this.#topicId ?? 0)?.text ?? "{}";
    const stored = Object.entries<string>(JSON.parse(text));
    // The names of settings have a dot. Of the notes beside them, only two are needed.
    return Object.fromEntries(
      stored.filter(
        ([name]) =>
          name === "partitioner" ||
          name === "replicas" ||
          (name.includes(".") && !name.startsWith("retention.")),
      ),
    );
  }

  /** Names of all topics in the backup. */
  get names(): readonly string[] {
    return [...this.#topics.values()].map(({ name }) => name).sort();
  }

  /** Yields all intact records of the topic, in offset order within each partition. Throws `FileError`. */
  *records(): Generator<StoredRecord> {
    const cursor = new RecordCursor();
    for (const chunk of this.#salvage.records()) {
      if (chunk.topicId !== this.#topicId) continue;
      const { partition, firstOffset } = chunk;
      cursor.open(chunk).skipTo(firstOffset);
      while (cursor.next())
        yield {
          partition,
          offset: cursor.offset,
          appendedMs: cursor.timestampMs,
          ...copyOf(cursor),
        };
    }
  }

  /** The topic's records that are damaged or missing in the backup. The list is complete after `records` has finished. */
  get missing(): readonly MissingRecords[] {
    return this.#salvage.missing.filter(({ topicId }) => topicId === this.#topicId);
  }

  /** The topic's records that are in the bucket, and not in the backup. */
  get packed(): readonly MissingRecords[] {
    return this.#salvage.packed.filter(({ topicId }) => topicId === this.#topicId);
  }

  /** The committed offsets of the topic's consumer groups. */
  positions(): readonly StoredPosition[] {
    return [...(this.#groups.get(this.#topicId ?? 0)?.values() ?? [])];
  }

  #note(command: CommandCursor, index: number): void {
    const { kind, topicId } = command;
    if (isOfGroup(kind)) this.#noteGroup(command, index);
    if (kind === COMMAND.topicDeleted) this.#topics.delete(topicId);
    if (kind === COMMAND.keyedSet) this.#noteSettings(command, index);
    if (kind !== COMMAND.topicCreated || index < this.#baseIndex) return;
    const created = command.control();
    if (created?.kind !== "topicCreated") return;
    const { name, mode, partitions } = created;
    const before = this.#topics.get(topicId)?.partitions ?? 0;
    this.#topics.set(topicId, { name, mode, partitions: Math.max(partitions, before) });
  }

  #noteSettings(command: CommandCursor, index: number): void {
    const { topicId } = command;
    const isNewest = index >= (this.#settings.get(topicId)?.index ?? this.#baseIndex);
    if (isNewest && keyedTableOf(command) === KEYED_TABLE.topicConfigured)
      this.#settings.set(topicId, { text: decodeText(keyedValueOf(command)), index });
  }

  #noteGroup(command: CommandCursor, index: number): void {
    if (index < this.#baseIndex) return;
    const { kind, topicId, partition, committedOffset } = command;
    const group = decodeText(command.bytes.subarray(command.groupStart, command.bodyEnd));
    let places = this.#groups.get(topicId);
    if (places === undefined) {
      places = new Map();
      this.#groups.set(topicId, places);
    }
    const key = `${partition} ${group}`;
    const known = places.get(key);
    if (known !== undefined && known.index > index) return;
    if (kind !== COMMAND.groupCommitted) places.delete(key);
    if (kind === COMMAND.groupDeleted) return;
    // A committed offset never decreases, unless the group was deleted in between.
    const before = places.get(key)?.committedOffset ?? -1;
    const offset = Math.max(committedOffset, before);
    places.set(key, { partition, group, committedOffset: offset, index });
  }
}

// Finds the topics in a data directory. Commands may come in any order and repeatedly, because topic ids are never reused, and
// start and end offsets only rise.

import { COMMAND, CommandCursor } from "../../../base/model/command-codec.ts";
import {
  KEYED_TABLE,
  keyedAddressOf,
  keyedTableOf,
  keyedValueOf,
} from "../../../base/model/keyed-commands.ts";
import { PARTITIONS_PER_TOPIC_MAX } from "../../../base/model/record.ts";
import {
  ABORTED_LATE,
  decodeRange,
  type TransactionRange,
} from "../../../base/model/transaction-commands.ts";
import { FileError, type ReadableFiles } from "../disk.ts";
import { ChunkCursor } from "../format/chunks.ts";
import { fileName } from "../format/files.ts";
import type { Manifest } from "../format/manifest.ts";
import { ENTRY_HEADER_BYTES } from "../format/segment.ts";
import type { EntryVisitor } from "../format/segment-scan.ts";
import { PackedTally, type RecordRange } from "../repair/packed-tally.ts";
import { StateFileReader } from "../state/state-file.ts";

/** One topic as `ayder inspect` reports it, with totals over its partitions. */
export interface TopicReport {
  readonly name: string;
  readonly topicId: number;
  readonly mode: "sealed" | "rocket";
  readonly partitions: number;
  /** Number of the topic's records that can still be read. */
  readonly records: number;
  /** Number of records that were ever written to the topic. */
  readonly written: number;
}

/** Collects the topics of a data directory and their record counts from the commands in its log and saved state. */
export class TopicTally {
  readonly packed = new PackedTally();
  readonly #topics = new Map<number, Omit<TopicReport, "records" | "written">>();
  readonly #deleted = new Set<number>();
  /** End offsets by partition, as `topicId * PARTITIONS_PER_TOPIC_MAX + partition`. */
  readonly #ends = new Map<number, number>();
  readonly #floors = new Map<number, number>();
  /** The ranges that repairs have aborted, by partition. They may overlap. */
  readonly #holes = new Map<number, TransactionRange[]>();
  /** The offsets that chunks cover, as pairs of a first offset and the one after the last. */
  readonly #covered = new Map<number, [number, number][]>();
  readonly #cursor = new CommandCursor();
  readonly #chunk = new ChunkCursor();
  #isWhole = true;

  /** Collects the topics in the full and incremental state snapshots. Unreadable files are skipped. */
  readState(files: ReadableFiles, manifest: Pick<Manifest, "base" | "segments">): void {
    const baseIndex = manifest.base?.lastIndex ?? 0;
    const deltas = manifest.segments.filter(
      ({ isDerived, lastIndex }) => isDerived && lastIndex > baseIndex,
    );
    const names = deltas.map(({ sequence }) => fileName(sequence, "delta"));
    if (manifest.base !== null) names.unshift(fileName(manifest.base.sequence, "base"));
    for (const name of names) {
      try {
        const reader = new StateFileReader(files, name);
        while (reader.next()) this.take(reader.item);
      } catch (error) {
        if (!(error instanceof FileError)) throw error;
        this.#isWhole = false;
      }
    }
  }

  /** Updates the collected topics with the commands of one log entry. */
  readonly visit: EntryVisitor = (bytes, view, at, header) => {
    const start = at + ENTRY_HEADER_BYTES + header.dataBytes;
    const cursor = this.#cursor.reset(bytes, view, start, start + header.commandBytes);
    while (cursor.next()) this.take(cursor);
  };

  /** Notes the chunks of an entry of an archive, which has no other commands. */
  readonly visitArchive: EntryVisitor = (bytes, view, at, header) => {
    for (const chunk = this.#chunk.open(bytes, view, at, header); chunk.next(); )
      this.cover(chunk.key, chunk.baseOffset, chunk.baseOffset + chunk.count);
  };

  /** Notes that a file has the offsets `[from, to)` of a partition. */
  cover(key: number, from: number, to: number): void {
    const runs = this.#covered.getOrInsertComputed(key, () => []);
    const last = runs.at(-1);
    if (last?.[1] === from) last[1] = to;
    else runs.push([from, to]);
  }

  /**
   * The gaps of the log, once all its commands and chunks were taken. None if its files are ahead of its entries, as they are
   * after a re-sync: they may then lack records that later entries delete.
   */
  gaps(
    lastIndex: number,
    { reclaimedAt = 0 }: Pick<Manifest, "reclaimedAt">,
  ): readonly RecordRange[] {
    const gaps: RecordRange[] = [];
    for (const [key, end] of reclaimedAt > lastIndex ? [] : this.#ends) {
      const [topicId, partition] = [
        Math.floor(key / PARTITIONS_PER_TOPIC_MAX),
        key % PARTITIONS_PER_TOPIC_MAX,
      ];
      const { name: topic, mode } = this.#topics.get(topicId) ?? {};
      if (mode !== "sealed" || this.#deleted.has(topicId)) continue;
      const runs = (this.#covered.get(key) ?? []).sort(([left], [right]) => left - right);
      let offset = Math.max(this.#floors.get(key) ?? 0, this.packed.endOf(key));
      for (const [from, to] of [...runs, [end, end] as const]) {
        const endOffset = Math.min(from, end);
        if (offset < endOffset) gaps.push({ topicId, topic, partition, offset, endOffset });
        offset = Math.max(offset, to);
      }
    }
    return gaps.sort(
      (left, right) => left.topicId - right.topicId || left.partition - right.partition,
    );
  }

  /** Takes a command, or an item of a state file. */
  take(item: CommandCursor): void {
    if (item.kind === COMMAND.chunk) {
      const key = item.topicId * PARTITIONS_PER_TOPIC_MAX + item.partition;
      const end = item.chunkBaseOffset + item.chunkCount;
      raise(this.#ends, key, end);
      this.cover(key, item.chunkBaseOffset, end);
      return;
    }
    this.packed.take(item);
    if (item.kind === COMMAND.keyedSet && keyedTableOf(item) === KEYED_TABLE.transactionRange) {
      const range = decodeRange(keyedAddressOf(item).key, keyedValueOf(item));
      if (range.number === ABORTED_LATE) this.#holes.getOrInsert(keyOf(item), []).push(range);
    }
    if (!CONTROLS.has(item.kind)) return;
    const command = item.control();
    switch (command?.kind) {
      case "topicCreated": {
        const { topicId, name, partitions, mode } = command;
        this.#topics.set(topicId, {
          name,
          topicId,
          mode: mode === 0 ? "sealed" : "rocket",
          partitions,
        });
        return;
      }
      case "topicDeleted":
        this.#deleted.add(command.topicId);
        return;
      case "progressed":
        raise(this.#ends, keyOf(command), command.nextOffset);
        return;
      case "floorRaised":
        raise(this.#floors, keyOf(command), command.startOffset);
        return;
      default:
        return;
    }
  }

  /** Returns all topics that exist in the data directory, sorted by name. */
  report(): readonly TopicReport[] {
    const alive = [...this.#topics.values()].filter(({ topicId }) => !this.#deleted.has(topicId));
    const reports = alive.map((topic) => {
      let records = 0;
      let written = 0;
      for (let partition = 0; partition < topic.partitions; partition++) {
        const key = topic.topicId * PARTITIONS_PER_TOPIC_MAX + partition;
        const end = this.#ends.get(key) ?? 0;
        written += end;
        let from = this.#floors.get(key) ?? 0;
        const holes = (this.#holes.get(key) ?? []).sort((left, right) => left.first - right.first);
        for (const { first, next } of [...holes, { first: end, next: end }]) {
          records += Math.max(0, first - from);
          from = Math.max(from, next);
        }
      }
      return { ...topic, records, written };
    });
    return reports.sort((left, right) => (left.name < right.name ? -1 : 1));
  }

  /**
   * Returns a lookup of each partition's first local offset; undefined if a full or incremental state snapshot could not be read.
   * Must be called before log entries are added.
   */
  floors(): ((key: number) => number) | undefined {
    if (!this.#isWhole) return undefined;
    const topics = new Set(this.#topics.keys()).difference(this.#deleted);
    const floors = new Map(this.#floors);
    for (const [key, { nextOffset }] of this.packed.ends) raise(floors, key, nextOffset);
    return (key) =>
      topics.has(Math.floor(key / PARTITIONS_PER_TOPIC_MAX))
        ? (floors.get(key) ?? 0)
        : Number.POSITIVE_INFINITY;
  }
}

const CONTROLS: ReadonlySet<number> = new Set([
  COMMAND.topicCreated,
  COMMAND.topicDeleted,
  COMMAND.progressed,
  COMMAND.floorRaised,
]);

const keyOf = (command: { readonly topicId: number; readonly partition: number }): number =>
  command.topicId * PARTITIONS_PER_TOPIC_MAX + command.partition;

function raise(map: Map<number, number>, key: number, value: number): void {
  map.set(key, Math.max(map.get(key) ?? 0, value));
}

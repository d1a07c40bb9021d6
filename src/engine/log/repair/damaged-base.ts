// Rebuilds a damaged state snapshot (base): from its intact blocks, and from what the remaining records show about their
// partitions. The new snapshot ends at the last compacted entry, because the log contains every change after it.

import { viewOf } from "../../../base/lib/bytes.ts";
import { crc32 } from "../../../base/lib/checksum.ts";
import { COMMAND, CommandCursor, newRemembered } from "../../../base/model/command-codec.ts";
import { PARTITIONS_PER_TOPIC_MAX } from "../../../base/model/record.ts";
import type { Files, ReadableFiles } from "../disk.ts";
import type { SegmentIndex } from "../format/offset-index.ts";
import type { ChainEnd } from "../format/segment.ts";
import { PIECE_BYTES, Window } from "../format/segment-scan.ts";
import { DeltaBuilder } from "../state/delta.ts";
import { STATE_BLOCK_HEADER_BYTES, STATE_HEADER_BYTES } from "../state/state-file.ts";
import type { RepairNotes } from "./notes.ts";

/**
 * Maximum size of a snapshot block that a repair searches for after damage. Larger blocks contain one large value, and
 * testing their checksums would take hours.
 */
const FOUND_BYTES_MAX = 1 << 20;

/** The pattern of valid topic names. */
const NAME = /^[A-Za-z0-9._-]{1,249}$/;

/** The intact part of a damaged base snapshot. */
export class SalvagedBase {
  readonly #notes: RepairNotes;
  /** The last compacted log entry, at which the rebuilt state snapshot ends. */
  readonly #end: ChainEnd;
  readonly #items = new DeltaBuilder();
  /** Whether the part of the damaged snapshot that lists the topics is intact. */
  #hasAllTopics = true;

  /** Reads the damaged state snapshot in the file `name`. Keeps all its intact items in memory. */
  constructor(files: ReadableFiles, name: string, end: ChainEnd, notes: RepairNotes) {
    this.#notes = notes;
    this.#end = end;
    notes.mending = this.#items;
    const outcome = newRemembered();
    let isPastTopics = false;
    const damaged = (block: CommandCursor): void => {
      this.#hasAllTopics &&= isPastTopics;
      // One bad byte fails the checksum of a whole snapshot block, which can hold a thousand topic names. Keep the names that still look valid.
      while (block.next()) {
        const command = block.kind === COMMAND.topicCreated ? block.control() : undefined;
        if (command?.kind === "topicCreated" && NAME.test(command.name))
          notes.outline.likelyNames.set(command.topicId, command.name);
      }
    };
    for (const item of wholeItems(files, name, damaged)) {
      // A snapshot's items are sorted by command kind, and topics come first.
      isPastTopics ||= item.kind > COMMAND.topicDeleted && item.kind !== COMMAND.featureLevel;
      notes.take(item, end.index);
      if (item.kind === COMMAND.remembered) item.remembered(outcome);
      // Omit idempotency keys newer than the rebuilt snapshot: the log still has them. Omit partition end offsets: `complete` recomputes them.
      const isLeftOut =
        item.kind === COMMAND.progressed ||
        (item.kind === COMMAND.remembered && outcome.timestampMs > end.timestampMs);
      if (!isLeftOut) this.#items.addCommands(item.bytes, item.view, item.start, item.bodyEnd);
    }
  }

  /** Rebuilds the partitions' end offsets and sizes, which only the damaged snapshot had, from the records in segments and archives. */
  complete(files: Iterable<{ readonly index: SegmentIndex; readonly lastIndex: number }>): void {
    const notes = this.#notes;
    const { bytesBelow, ends, floors, packed } = notes.outline;
    notes.mending = this.#items;
    const firsts = new Map<number, number>();
    /** Bytes of live records per partition, up to the last compacted entry. Replaying the log adds the bytes after that entry. */
    const bytes = new Map<number, number>();
    for (const { index, lastIndex } of files)
      for (const { key, firstOffset, nextOffset, bytes: held } of index.ranges()) {
        const topicId = Math.floor(key / PARTITIONS_PER_TOPIC_MAX);
        const partition = key % PARTITIONS_PER_TOPIC_MAX;
        // If the damaged snapshot lost topics, recreate the topic of these records. If it was deleted on purpose, the operator can delete it again.
        const created = this.#hasAllTopics
          ? undefined
          : notes.outline.topicOf({ topicId, partition });
        if (created !== undefined) notes.mend(created);
        firsts.set(key, Math.min(firsts.get(key) ?? firstOffset, firstOffset));
        ends.set(key, Math.max(ends.get(key) ?? 0, nextOffset));
        const floor = Math.max(floors.get(key) ?? 0, packed.endOf(key));
        const dead =
          floor >= nextOffset
            ? held
            : floor <= firstOffset
              ? 0
              : (index.find(key, floor)?.bytesBefore ?? 0);
        const counted = lastIndex > this.#end.index ? held : 0;
        bytes.set(key, (bytes.get(key) ?? 0) + held - dead - counted);
      }
    for (const { topicId, topic, partition, key } of notes.outline.partitions()) {
      const end = Math.max(ends.get(key) ?? 0, packed.endOf(key));
      if (end === 0 || topic.isRocket) continue;
      const startOffset = firsts.get(key) ?? end;
      // Records before the first local one were deleted, unless they are in packs.
      if (!floors.has(key) && startOffset > packed.endOf(key)) {
        floors.set(key, startOffset);
        notes.mend({ kind: "floorRaised", topicId, partition, startOffset, bytesBelow: 0 });
      }
      const below = Math.max(bytesBelow.get(key) ?? 0, packed.ends.get(key)?.bytesEnd ?? 0);
      const known = below + (bytes.get(key) ?? 0);
      this.#items.addProgress(key, end, Math.max(0, known));
    }
  }

  /** Writes the rebuilt base snapshot to a file. */
  write(files: Files, name: string, sequence: number, clusterId: string): void {
    files.remove(name);
    this.#items.write(files, name, sequence, clusterId, this.#end);
  }
}

/**
 * Yields every item in the intact blocks of a damaged snapshot. An item is valid until the next one is requested.
 * @param damaged Called for each damaged block, before the next item is returned, with the items that it seems to contain.
 */
function* wholeItems(
  files: ReadableFiles,
  name: string,
  damaged: (block: CommandCursor) => void,
): Generator<CommandCursor> {
  const size = files.size(name) ?? 0;
  const window = new Window(files, name, PIECE_BYTES);
  const item = new CommandCursor();
  let isBehindDamage = false;
  for (let position = STATE_HEADER_BYTES; position + STATE_BLOCK_HEADER_BYTES < size; ) {
    let at = window.need(position, STATE_BLOCK_HEADER_BYTES);
    const length = window.view.getUint32(at, true);
    const checksum = window.view.getUint32(at + 4, true);
    const end = position + STATE_BLOCK_HEADER_BYTES + length;
    const isLikely = length > 0 && end <= size && (!isBehindDamage || length <= FOUND_BYTES_MAX);
    at = isLikely ? window.need(position, STATE_BLOCK_HEADER_BYTES + length) : -1;
    const start = at + STATE_BLOCK_HEADER_BYTES;
    if (at < 0 || crc32(window.bytes.subarray(start, start + length)) !== checksum) {
      if (!isBehindDamage) {
        const block = window.bytes.slice(start, at < 0 ? start : start + length);
        damaged(new CommandCursor().reset(block, viewOf(block), 0, block.length));
      }
      isBehindDamage = true;
      position += 1;
      continue;
    }
    isBehindDamage = false;
    position = end;
    // Copy the snapshot block, because the caller may read the same file before it requests the next item.
    const block = window.bytes.slice(start, start + length);
    item.reset(block, viewOf(block), 0, length);
    while (item.next()) yield item;
  }
}

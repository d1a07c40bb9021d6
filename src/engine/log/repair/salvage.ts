// Reads the records of a data directory that may be too damaged for a node to open: all entries
// with a valid checksum, file by file. It needs no manifest, index or saved state, but uses them
// where they are readable. It changes nothing.
//
// A later command can delete a topic, raise a start offset or abort a transaction. So there are two
// passes:
//
// 1. `scan` reads the commands of the state files and of all intact entries. It learns the names of
//    topics, what is deleted or in the bucket, and how transactions have ended. It orders the files
//    by their first index.
// 2. `records` reads the files in that order, and yields each chunk whose checksum matches. It
//    remembers where each partition has got to, so it returns no offset twice, although files can
//    overlap, and it notes each gap in `missing`.
//
// A sector that the disk cannot read is treated as damaged bytes, so the scan continues behind it.

import { decodeText } from "../../../base/lib/codecs/bytes.ts";
import { crc32 } from "../../../base/lib/codecs/checksum.ts";
import { DamagedRecords, FatalError, orDamage } from "../../../base/lib/fatal.ts";
import { verified } from "../../../base/model/batches/open.ts";
import { COMMAND, CommandCursor } from "../../../base/model/command-codec.ts";
import { hideAborted } from "../../../base/model/holes.ts";
import { KEYED_TABLE, keyedTableOf, keyedValueOf } from "../../../base/model/keyed-commands.ts";
import { PARTITIONS_PER_TOPIC_MAX } from "../../../base/model/record.ts";
import {
  FileError,
  type Files,
  isUnreadable,
  type ReadableFiles,
  UNREADABLE_BYTE,
} from "../disk.ts";
import { ChunkCursor } from "../format/chunks.ts";
import { lastIndexOf, segmentFiles } from "../format/extents.ts";
import { parseFileName } from "../format/files.ts";
import { type Manifest, manifestOf } from "../format/manifest.ts";
import { partitionKey } from "../format/offset-index.ts";
import { ENTRY_HEADER_BYTES, ENTRY_KIND, SEGMENT_DATA_START } from "../format/segment.ts";
import { SECTOR_BYTES } from "../read/walk.ts";
import { refuseUnknownFormat } from "../recovery/identity.ts";
import { foreignFiles } from "../recovery/own-folder.ts";
import { intactBase, StateFileReader } from "../state/state-file.ts";
import {
  type FoundEntry,
  type IndexedFile,
  indexedEntries,
  indexedFiles,
} from "./indexed-entries.ts";
import { intactEntries } from "./intact-entries.ts";
import { PackedTally, type RecordRange } from "./packed-tally.ts";
import { TransactionTally, type Uncommitted } from "./transaction-tally.ts";

/** Consecutive records of one partition, salvaged from a damaged log. Valid until the next records are requested. */
export interface SalvagedRecords {
  readonly topicId: number;
  /** Name of the topic; undefined if the command that created it is lost. */
  readonly topic: string | undefined;
  /** The topic's number of partitions, and a text of its settings with its partitioner; undefined if it has none, or if they are lost. */
  readonly partitions: number | undefined;
  readonly settingsText: string | undefined;
  readonly partition: number;
  readonly baseOffset: number;
  readonly count: number;
  /** The first offset among these records that is neither deleted nor already returned. */
  readonly firstOffset: number;
  readonly timestampMs: number;
  readonly bytes: Uint8Array;
  readonly start: number;
  readonly end: number;
}

/** Records that are missing. */
export type MissingRecords = RecordRange;

/** A segment or archive that salvage has found, and the range of its entries that belong to the log. */
interface SalvagedFile {
  readonly name: string;
  /** Set if the file need not be scanned. */
  readonly indexed: IndexedFile | undefined;
  readonly firstIndex: number;
  /** What follows this entry, or this position, does not count. */
  readonly lastIndex: number;
  readonly end: number | undefined;
}

/** The files of a log: a data directory or a backup. */
export type SalvageableFiles = Pick<Files, "list" | "read" | "size">;

/** Options for salvaging the records of a damaged log. */
export interface SalvageOptions {
  /**
   * The only topic that the caller needs. Salvage then skips what the indexes show to belong to other topics, and does not
   * notice damage there. It may still yield their records. Not for use with the other options.
   */
  readonly topic?: string | undefined;
  /** Salvage ignores the log entries after this index. */
  readonly lastIndex?: number;
  /**
   * Called with every salvaged command and the log index up to which it is valid: first the commands of state snapshots, then
   * those of log entries, roughly in log order. The command is valid only during the call.
   */
  readonly onCommand?: (command: CommandCursor, index: number, isSaved: boolean) => void;
}

/** Salvages the intact records of one data directory, which may be damaged. */
export class Salvage {
  /** Number of damaged file regions: those that contain neither a valid log entry nor unused space. */
  damagedPlaces = 0;
  /** The offset ranges whose records could not be salvaged. Complete once `records` has finished. */
  readonly missing: MissingRecords[] = [];
  /** The files of other clusters. They are not read, because their topic ids mean other topics. */
  readonly foreign: readonly string[];
  readonly #packed = new PackedTally();
  readonly #transactions = new TransactionTally((topicId) => this.#isDeleted(topicId));
  readonly #files: SalvageableFiles;
  readonly #readable: ReadableFiles;
  readonly #names = new Map<number, string>();
  readonly #partitions = new Map<number, number>();
  /** Any version of a topic's settings serves, because its partitioner never changes. */
  readonly #settings = new Map<number, string>();
  readonly #deleted = new Set<number>();
  /** The topics of a whole base. It has no commands for those that were deleted before it. */
  #based = { idMax: 0, topicIds: new Set<number>() };
  /** The first offset of each partition that is neither deleted nor packed. */
  readonly #floors = new Map<number, number>();
  /** For each partition, the offset after the last record that was salvaged. */
  readonly #ends = new Map<number, number>();
  /** The next offset of each partition, according to the state snapshots on disk. */
  readonly #expectedEnds = new Map<number, number>();

  #logFiles: readonly SalvagedFile[] | undefined;
  readonly #topic: string | undefined;
  readonly #lastIndex: number;
  readonly #onCommand: (command: CommandCursor, index: number, isSaved: boolean) => void;

  /** Throws `FatalError` for an unknown format, and if the files are of several clusters, none of which is known as the owner. */
  constructor(files: SalvageableFiles, options: SalvageOptions = {}) {
    refuseUnknownFormat(files);
    this.foreign = foreignFiles(files, files.list().sort());
    this.#files = without(files, new Set(this.foreign));
    this.#readable = withFiller(this.#files);
    this.#topic = options.topic;
    this.#lastIndex = options.lastIndex ?? Number.POSITIVE_INFINITY;
    this.#onCommand = options.onCommand ?? (() => undefined);
  }

  /**
   * Makes the first pass over the damaged log, which reads all commands. `records` runs this pass if it has not run yet.
   * Throws `FatalError` for an unknown feature level.
   */
  scan(): void {
    if (this.#logFiles !== undefined) return;
    const commands = new CommandCursor();
    this.#readStateFiles(commands);
    this.#logFiles = this.#scan(commands, this.#indexedFiles());
    this.damagedPlaces = 0;
    for (const [key, { nextOffset }] of this.#packed.ends)
      this.#floors.set(key, Math.max(this.#floors.get(key) ?? 0, nextOffset));
  }

  /** The records that are in the bucket. They are neither salvaged nor missing. Complete after `scan`. */
  get packed(): readonly RecordRange[] {
    return this.#packed.ranges();
  }

  /** The offsets of a partition that `records` hides. Complete after `scan`. */
  uncommitted(key: number): Uncommitted {
    return this.#transactions.outcomes(key);
  }

  /** The files of which only the wanted topic's entries need to be read. The state files must have been read. */
  #indexedFiles(): ReadonlyMap<string, IndexedFile> {
    if (this.#topic === undefined || this.damagedPlaces > 0) return new Map();
    // A number may be the id of a topic without a name. Only the log tells whether that topic was deleted.
    if (/^\d+$/.test(this.#topic) && this.#topicIds().size === 0) return new Map();
    return indexedFiles(this.#files, this.#files.list());
  }

  #topicIds(): ReadonlySet<number> {
    const named = [...this.#names].filter(([, name]) => name === this.#topic);
    return new Set(named.map(([topicId]) => topicId).filter((id) => !this.#isDeleted(id)));
  }

  #isDeleted(topicId: number): boolean {
    const { idMax, topicIds } = this.#based;
    return this.#deleted.has(topicId) || (topicId <= idMax && !topicIds.has(topicId));
  }

  /** Yields all intact records, in offset order within each partition, with holes for those of open and aborted transactions. Scans each file twice. Throws `FileError`. */
  *records(): Generator<SalvagedRecords> {
    const chunk = new ChunkCursor();
    this.scan();
    this.#ends.clear();
    this.missing.length = 0;
    const wanted = this.#topicIds();
    for (const file of this.#logFiles ?? [])
      for (const { bytes, view, at, header, topicIds } of this.#entriesOf(file, wanted)) {
        for (chunk.open(bytes, view, at, header); chunk.next(); ) {
          if (topicIds?.has(chunk.topicId) === false) continue;
          const start = at + chunk.start;
          const records = this.#take(chunk, bytes, start, start + chunk.bytes);
          if (records !== undefined) yield records;
        }
        if (!chunk.isComplete) this.damagedPlaces += 1;
      }
    for (const [key, end] of this.#expectedEnds) this.#miss(key, end);
    // A file that is gone, cut off or without an intact entry shows only by the records that it had.
    this.damagedPlaces ||= this.missing.filter(
      ({ topic, topicId }) => this.#topic === undefined || this.#topic === (topic ?? `${topicId}`),
    ).length;
  }

  /** Notes that the records of a partition are missing up to `endOffset`. */
  #miss(key: number, endOffset: number): void {
    const topicId = Math.floor(key / PARTITIONS_PER_TOPIC_MAX);
    const offset = Math.max(this.#ends.get(key) ?? 0, this.#floors.get(key) ?? 0);
    if (offset >= endOffset || this.#isDeleted(topicId)) return;
    const partition = key % PARTITIONS_PER_TOPIC_MAX;
    this.missing.push({ topicId, topic: this.#names.get(topicId), partition, offset, endOffset });
  }

  #take(
    chunk: ChunkCursor,
    bytes: Uint8Array,
    start: number,
    end: number,
  ): SalvagedRecords | undefined {
    const { key, topicId, partition, baseOffset, count, timestampMs } = chunk;
    const firstOffset = Math.max(this.#ends.get(key) ?? 0, this.#floors.get(key) ?? 0, baseOffset);
    if (this.#isDeleted(topicId) || baseOffset + count <= firstOffset) return undefined;
    if (end > bytes.length || crc32(bytes.subarray(start, end)) !== chunk.checksum) {
      this.damagedPlaces += 1;
      return undefined;
    }
    const topic = {
      topicId,
      topic: this.#names.get(topicId),
      partitions: this.#partitions.get(topicId),
      settingsText: this.#settings.get(topicId),
    };
    const place = { ...topic, partition, baseOffset, count, firstOffset, timestampMs };
    const records = orDamage(() => verified({ ...place, bytes, start, end }));
    if (records instanceof DamagedRecords) {
      this.damagedPlaces += 1;
      // They count as missing even if no later record shows the gap.
      this.#expectedEnds.set(key, Math.max(this.#expectedEnds.get(key) ?? 0, baseOffset + count));
      return undefined;
    }
    this.#miss(key, baseOffset);
    this.#ends.set(key, baseOffset + count);
    const hidden = this.#transactions.uncommitted(key);
    return hidden === undefined ? records : { ...records, ...hideAborted(records, hidden) };
  }

  /** Reads topic names, topic deletions and start offsets from full and incremental state snapshots. A damaged file is read up to the damage. */
  #readStateFiles(commands: CommandCursor): void {
    for (const name of this.#files.list()) {
      const { kind, sequence = 0 } = parseFileName(name) ?? {};
      const isBase = kind === "base" || kind === "copy";
      try {
        if (isBase ? name !== intactBase(this.#files, sequence) : kind !== "delta") continue;
        const reader = new StateFileReader(this.#files, name);
        const topicIds = new Set<number>();
        while (reader.next()) {
          const { bytes, view, start, bodyEnd } = reader.item;
          if (reader.item.kind === COMMAND.topicCreated) topicIds.add(reader.item.topicId);
          commands.reset(bytes, view, start, bodyEnd);
          while (commands.next()) this.#note(commands, reader.header.chain.index, true);
        }
        if (!isBase) continue;
        this.#transactions.referToEarlierBackups(reader.header.chain.index);
        if (reader.header.topicIdMax >= this.#based.idMax)
          this.#based = { idMax: reader.header.topicIdMax, topicIds };
      } catch (error) {
        if (!(error instanceof FileError) || error.kind !== "damaged") throw error;
        this.damagedPlaces += 1;
      }
    }
  }

  /** Reads the commands of all log entries outside the `indexed` files once, and returns the log's files in log order. */
  #scan(
    commands: CommandCursor,
    indexed: ReadonlyMap<string, IndexedFile>,
  ): readonly SalvagedFile[] {
    const files: SalvagedFile[] = [];
    const { sealed, open } = segmentFiles(this.#files, this.#manifest());
    const segments = new Map([...sealed, ...open].map((file) => [file.name, file]));
    for (const name of this.#files.list().sort()) {
      const segment = segments.get(name);
      // An archive has only committed records.
      if (segment === undefined && parseFileName(name)?.kind !== "archive") continue;
      const lastIndex = segment ? lastIndexOf(this.#readable, segment, open) : Infinity;
      const file = {
        name,
        lastIndex,
        end: segment?.sealed?.validBytes,
        indexed: indexed.get(name),
      };
      const firstIndex = file.indexed?.firstIndex ?? this.#entries(file).next().value?.header.index;
      if (firstIndex !== undefined) files.push({ ...file, firstIndex });
    }
    // The repaired copy of a segment has a later number than its successors.
    files.sort((left, right) => left.firstIndex - right.firstIndex);
    for (const file of files)
      for (const { bytes, view, at, header } of file.indexed ? [] : this.#entries(file)) {
        if (header.kind !== ENTRY_KIND.commands) continue;
        const start = at + ENTRY_HEADER_BYTES + header.dataBytes;
        commands.reset(bytes, view, start, start + header.commandBytes);
        while (commands.next()) this.#note(commands, header.index, false);
      }
    return files;
  }

  #manifest(): Manifest | undefined {
    try {
      return manifestOf(this.#readable);
    } catch (error) {
      if (error instanceof FatalError) return undefined;
      throw error;
    }
  }

  #note(item: CommandCursor, index: number, isSaved: boolean): void {
    this.#onCommand(item, index, isSaved);
    this.#transactions.take(item, index, isSaved);
    this.#packed.take(item);
    if (item.kind === COMMAND.keyedSet && keyedTableOf(item) === KEYED_TABLE.topicConfigured)
      this.#settings.set(item.topicId, decodeText(keyedValueOf(item)));
    const isKnown =
      item.kind === COMMAND.topicCreated ||
      item.kind === COMMAND.topicDeleted ||
      item.kind === COMMAND.progressed ||
      item.kind === COMMAND.floorRaised;
    const command = isKnown ? item.control() : undefined;
    if (command?.kind === "topicCreated") {
      const { topicId, name, partitions } = command;
      this.#names.set(topicId, name);
      this.#partitions.set(topicId, Math.max(partitions, this.#partitions.get(topicId) ?? 0));
    } else if (command?.kind === "topicDeleted") this.#deleted.add(command.topicId);
    else if (command?.kind === "progressed") {
      const key = partitionKey(command.topicId, command.partition);
      const end = Math.max(this.#expectedEnds.get(key) ?? 0, command.nextOffset);
      this.#expectedEnds.set(key, end);
    } else if (command?.kind === "floorRaised") {
      const key = partitionKey(command.topicId, command.partition);
      this.#floors.set(key, Math.max(this.#floors.get(key) ?? 0, command.startOffset));
    }
  }

  /** Yields the entries of a file through its index as far as that works, and scans the rest. */
  *#entriesOf(file: SalvagedFile, topicIds: ReadonlySet<number>): Generator<FoundEntry> {
    const from =
      file.indexed === undefined
        ? SEGMENT_DATA_START
        : yield* indexedEntries(this.#readable, file.indexed, topicIds, this.#floors);
    if (from !== undefined) yield* this.#entries(file, from);
  }

  /** Yields the intact entries of a file that belong to the log. */
  *#entries(
    { name, lastIndex, end }: Omit<SalvagedFile, "firstIndex">,
    from = SEGMENT_DATA_START,
  ): Generator<FoundEntry, undefined> {
    const onDamage = (): void => {
      this.damagedPlaces += 1;
    };
    for (const entry of intactEntries(this.#readable, name, { from, end, onDamage })) {
      if (entry.header.index > Math.min(lastIndex, this.#lastIndex)) return;
      yield entry;
      if (entry.header.index === lastIndex) return;
    }
  }
}

/** A view of files in which some are missing. */
const without = (files: SalvageableFiles, names: ReadonlySet<string>): SalvageableFiles => ({
  list: () => files.list().filter((name) => !names.has(name)),
  size: (name) => (names.has(name) ? undefined : files.size(name)),
  read: (name, position, into) => (names.has(name) ? 0 : files.read(name, position, into)),
});

/** A view of files that reads with `readAround`. */
export const withFiller = (files: ReadableFiles): ReadableFiles => ({
  size: (name) => files.size(name),
  read: (name, position, into) => readAround(files, name, position, into),
});

/** Reads a log file. Every sector that the disk cannot read is filled with bytes that cannot begin a log entry or match a checksum. */
export function readAround(
  files: ReadableFiles,
  name: string,
  position: number,
  into: Uint8Array,
): number {
  try {
    return files.read(name, position, into);
  } catch (error) {
    if (!isUnreadable(error)) throw error;
  }
  const count = Math.min(into.length, (files.size(name) ?? 0) - position);
  for (let at = 0; at < count; ) {
    const end = Math.min(count, at + SECTOR_BYTES - ((position + at) % SECTOR_BYTES));
    const sector = into.subarray(at, end);
    try {
      files.read(name, position + at, sector);
    } catch (error) {
      if (!isUnreadable(error)) throw error;
      sector.fill(UNREADABLE_BYTE);
    }
    at = end;
  }
  return count;
}

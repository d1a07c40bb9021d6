// The stream format of a backup: a header that lists all files, the files in pieces with checksums, and a trailer (end mark) whose
// checksum covers the whole stream. It can be read in pieces of any size, and no data is used before its checksum was
// verified. Drawn in docs/design/format.md.

import { assert } from "../../../base/lib/assert.ts";
import { decodeText, encodeText, getU64, putU64, viewOf } from "../../../base/lib/codecs/bytes.ts";
import { crc32 } from "../../../base/lib/codecs/checksum.ts";
import { FileError } from "../disk.ts";
import { EXTENDED_FORMAT, fileName, isKnownFormat, parseFileName } from "../format/files.ts";
import type { ChainEnd } from "../format/segment.ts";
import type { RecordRange } from "../repair/packed-tally.ts";
import { filesOf, type SnapshotFile, type SnapshotManifest } from "../snapshot-manifest.ts";

/** A backed-up log segment that was still being written or had no index yet. The copy ends at a position after the backup's last log entry. */
export interface OpenPart {
  readonly sequence: number;
  readonly salt: number;
  readonly firstIndex: number;
  readonly bytes: number;
}

/** Identifies a backup by its time, checksum and size. */
export interface BackupMark {
  /** The point in time that the backup represents. */
  readonly createdMs: number;
  /** The checksum in the backup's trailer, which covers the whole backup stream. */
  readonly checksum: number;
  /** Total size of the files stored in this backup, excluding those that it takes from earlier backups. */
  readonly bytes: number;
}

/** An earlier backup that contains files to which a later incremental backup refers. */
export interface EarlierBackup extends BackupMark {
  /** The files that the earlier backup supplies, as indexes into the later backup's file list. */
  readonly parts: readonly number[];
}

/** The header of a backup: where the backup comes from, and which files it consists of. */
export interface BackupHead {
  readonly format: number;
  /**
   * The point in time that the backup represents: when the backup began, or, for a stopped node, when its last entry was
   * written.
   */
  readonly createdMs: number;
  readonly nodeId: string;
  readonly clusterId: string;
  /**
   * The incarnation (unique id) of the backed-up data directory. Within one incarnation, no two immutable files have the
   * same sequence number and size. Empty in backups of version 0.1.0.
   */
  readonly incarnation: string;
  /** Epoch (version number) of the cluster membership at the time of the backup. */
  readonly epoch: number;
  /** The last Raft log entry that the backup contains. */
  readonly applied: ChainEnd;
  /** Hash of the node's state at the log entry `applied`; null if the state was too large to hash during the backup. */
  readonly stateHash: string | null;
  /** The immutable files of the log: sealed segments, files produced by compaction, and the full state snapshot. */
  readonly offer: SnapshotManifest;
  /**
   * The index and state-change files of the backup's immutable log files. With them, the intact part of a damaged log file
   * can be read. Empty unless the backup may contain damaged files.
   */
  readonly tables: readonly SnapshotFile[];
  /** The backup's newest segments, which were still being written or had no index yet, in log order. */
  readonly open: readonly OpenPart[];
  /** Earlier backups that contain some of this incremental backup's files. This backup does not repeat those files. */
  readonly earlier: readonly EarlierBackup[];
  /** The first gaps of the log, for a reader that does not see all its files. Versions up to 0.8.0 neither write nor read it. */
  readonly gaps?: readonly RecordRange[];
}

/** A header names at most so many gaps. */
const HEAD_GAPS_MAX = 1000;

/** The field `gaps` of a header. */
export const gapsField = (gaps: readonly RecordRange[]): Pick<BackupHead, "gaps"> =>
  gaps.length === 0 ? {} : { gaps: gaps.slice(0, HEAD_GAPS_MAX) };

/** All files of a backup in order, whether they are in it or in an earlier one. */
export const partsOf = ({
  offer,
  tables,
  open,
}: Pick<BackupHead, "offer" | "tables" | "open">): readonly SnapshotFile[] => [
  ...filesOf(offer),
  ...tables,
  ...open.map(({ sequence, bytes }) => ({
    name: fileName(sequence, "log"),
    kind: "log" as const,
    bytes,
  })),
];

/** A file that is stored in this backup, not in an earlier one. */
export interface OwnPart extends SnapshotFile {
  /** Position of this file in the backup's full list of files. */
  readonly part: number;
}

/** The files that are stored in this backup and not in an earlier one, in order. */
export function ownParts(head: BackupHead): readonly OwnPart[] {
  const elsewhere = new Set(head.earlier.flatMap(({ parts }) => parts));
  return partsOf(head).flatMap((file, part) => (elsewhere.has(part) ? [] : { ...file, part }));
}

/** Sums the sizes in bytes of a list of files. */
export const bytesOf = (files: readonly SnapshotFile[]): number =>
  files.reduce((sum, { bytes }) => sum + bytes, 0);

const MAGIC_LOW = 0x45_44_59_41; // "AYDE": the first half of a backup's magic number "AYDERBAK".
const MAGIC_HIGH = 0x4b_41_42_52; // "RBAK": the second half of a backup's magic number "AYDERBAK".
const PIECE_MAGIC = 0x43_45_49_50; // "PIEC": the magic number before each piece of a file in a backup.
const END_MAGIC = 0x45_4e_4f_44; // "DONE": the magic number of a backup's trailer.
const HEAD_BYTES = 24;
const FRAME_BYTES = 32;
/** Size of the end mark, the trailer that closes every backup. */
export const END_MARK_BYTES = FRAME_BYTES;
/** Maximum size of the JSON text in a backup's header, enough for a list of 100,000 files. */
const HEAD_TEXT_BYTES_MAX = 64 << 20;
/** Maximum size of a piece: the unit in which a backup streams and checksums its files. */
export const BACKUP_PIECE_BYTES = 256 << 10;

/** Encodes a backup stream. The methods must be called in stream order: `head`, then `piece` for all data, then `end`. */
export class BackupWriter {
  #checksum = 0;
  #pieces = 0;
  #bytes = 0;

  /** Encodes the header, with which the backup stream begins. */
  head(head: BackupHead): Uint8Array {
    const text = encodeText(JSON.stringify(head));
    assert(text.length <= HEAD_TEXT_BYTES_MAX, "The list of parts must fit its limit");
    const bytes = new Uint8Array(HEAD_BYTES + text.length);
    const view = viewOf(bytes);
    view.setUint32(0, MAGIC_LOW, true);
    view.setUint32(4, MAGIC_HIGH, true);
    const isPlain = head.earlier.length === 0 && head.tables.length === 0;
    view.setUint32(8, isPlain ? head.format : Math.max(head.format, EXTENDED_FORMAT), true);
    view.setUint32(12, text.length, true);
    view.setUint32(16, crc32(text), true);
    this.#checksum = crc32(bytes.subarray(0, 20));
    view.setUint32(20, this.#checksum, true);
    bytes.set(text, HEAD_BYTES);
    return bytes;
  }

  /** Encodes one piece of the backup's file number `part`, for the backup stream. Copies the data. */
  piece(part: number, position: number, data: Uint8Array): Uint8Array {
    assert(
      data.length > 0 && data.length <= BACKUP_PIECE_BYTES,
      "A piece must be within its limits",
    );
    const bytes = new Uint8Array(FRAME_BYTES + data.length);
    const view = viewOf(bytes);
    view.setUint32(0, PIECE_MAGIC, true);
    view.setUint32(8, part, true);
    view.setUint32(12, data.length, true);
    putU64(view, 16, position);
    view.setUint32(28, crc32(data), true);
    bytes.set(data, FRAME_BYTES);
    this.#pieces += 1;
    this.#bytes += data.length;
    return this.#seal(bytes, view);
  }

  /** Encodes the trailer, which closes the backup stream. */
  end(): Uint8Array {
    const bytes = new Uint8Array(FRAME_BYTES);
    const view = viewOf(bytes);
    view.setUint32(0, END_MAGIC, true);
    view.setUint32(8, this.#pieces, true);
    putU64(view, 16, this.#bytes);
    return this.#seal(bytes, view);
  }

  /** Each frame's checksum is seeded with the previous frame's, so the last checksum covers the whole backup stream. */
  #seal(bytes: Uint8Array, view: DataView): Uint8Array {
    this.#checksum = crc32(bytes.subarray(8, FRAME_BYTES), this.#checksum);
    view.setUint32(4, this.#checksum, true);
    return bytes;
  }
}

/** Decodes the trailer of a backup; undefined if the bytes are not a trailer. */
export function readEndMark(bytes: Uint8Array): Omit<BackupMark, "createdMs"> | undefined {
  const view = viewOf(bytes);
  if (bytes.length < END_MARK_BYTES || view.getUint32(0, true) !== END_MAGIC) return undefined;
  return { checksum: view.getUint32(4, true), bytes: getU64(view, 16) };
}

/** Callbacks that receive the contents of a backup while it is parsed. The bytes are valid only during the call. */
export interface BackupVisitor {
  head(head: BackupHead): void;
  /** Receives the next piece of a file in the backup. @param place Position of the bytes in the backup stream. */
  piece(part: number, position: number, bytes: Uint8Array, place: number): void;
}

/** Reads a backup as its bytes arrive. Throws `FileError` (`damaged`) with the position of the first damage. */
export class BackupParser {
  readonly #visitor: BackupVisitor;
  readonly #name: string;
  #buffer = new Uint8Array(FRAME_BYTES + BACKUP_PIECE_BYTES);
  #filled = 0;
  /** Number of bytes that the backup parser needs before it can decode the next element of the stream. */
  #need = HEAD_BYTES;
  #step: (bytes: Uint8Array, view: DataView) => void = (bytes, view) => this.#prefix(bytes, view);
  #checksum = 0;
  #pieces = 0;
  #bytes = 0;
  /** The files that the backup stream contains. */
  #parts: readonly OwnPart[] = [];
  /** Number of the backup's files that were read completely. */
  #whole = 0;
  #position = 0;
  #isComplete = false;
  /** Byte position in the backup stream of the element that is being parsed. */
  position = 0;

  /** @param name Name of the backup in error messages. */
  constructor(visitor: BackupVisitor, name = "the backup") {
    this.#visitor = visitor;
    this.#name = name;
  }

  /** Whether the parser has read the trailer that ends the backup. */
  get isComplete(): boolean {
    return this.#isComplete;
  }

  /** Parses the next bytes of the backup stream. */
  feed(bytes: Uint8Array): void {
    for (let at = 0; at < bytes.length; ) {
      if (this.#isComplete) throw this.#fault("there are bytes after its end");
      const count = Math.min(this.#need - this.#filled, bytes.length - at);
      this.#buffer.set(bytes.subarray(at, at + count), this.#filled);
      this.#filled += count;
      at += count;
      if (this.#filled < this.#need) return;
      const step = this.#buffer.subarray(0, this.#need);
      const length = this.#need;
      this.#filled = 0;
      this.#step(step, viewOf(step));
      this.position += length;
    }
  }

  /** Must be called at the end of the backup stream. Throws if the backup is incomplete. */
  end(): void {
    if (!this.#isComplete) throw this.#fault("it is incomplete: its end mark is missing");
  }

  #fault(what: string): FileError {
    return new FileError("damaged", `Cannot use ${this.#name}: at ${this.position}, ${what}`);
  }

  #expect(bytes: number, step: (bytes: Uint8Array, view: DataView) => void): void {
    if (bytes > this.#buffer.length) this.#buffer = new Uint8Array(bytes);
    this.#need = bytes;
    this.#step = step;
  }

  #prefix(bytes: Uint8Array, view: DataView): void {
    if (view.getUint32(0, true) !== MAGIC_LOW || view.getUint32(4, true) !== MAGIC_HIGH)
      throw this.#fault("it does not begin like a backup");
    this.#checksum = view.getUint32(20, true);
    if (crc32(bytes.subarray(0, 20)) !== this.#checksum)
      throw this.#fault("its head has a checksum that does not match");
    const version = view.getUint32(8, true);
    if (!isKnownFormat(version) && version !== EXTENDED_FORMAT)
      throw this.#fault(
        `it has format ${version}, which this version of the program does not know`,
      );
    const length = view.getUint32(12, true);
    const checksum = view.getUint32(16, true);
    if (length === 0 || length > HEAD_TEXT_BYTES_MAX)
      throw this.#fault(`its head has ${length} bytes`);
    this.#expect(length, (text) => this.#head(text, checksum));
  }

  #head(text: Uint8Array, checksum: number): void {
    if (crc32(text) !== checksum) throw this.#fault("its head has a checksum that does not match");
    const head = headOf(decodeText(text));
    if (head === undefined) throw this.#fault("its head is not valid");
    this.#parts = ownParts(head);
    this.#visitor.head(head);
    this.#expect(FRAME_BYTES, this.#frame);
  }

  readonly #frame = (bytes: Uint8Array, view: DataView): void => {
    const magic = view.getUint32(0, true);
    if (magic !== PIECE_MAGIC && magic !== END_MAGIC) throw this.#fault("a piece is missing");
    this.#checksum = crc32(bytes.subarray(8, FRAME_BYTES), this.#checksum);
    if (view.getUint32(4, true) !== this.#checksum)
      throw this.#fault("a piece has a head whose checksum does not match");
    if (magic === END_MAGIC) {
      this.#end(view.getUint32(8, true), getU64(view, 16));
      return;
    }
    const part = view.getUint32(8, true);
    const length = view.getUint32(12, true);
    const position = getU64(view, 16);
    const checksum = view.getUint32(28, true);
    const next = this.#parts[this.#whole];
    const left = (next?.bytes ?? 0) - position;
    const isNext = part === next?.part && position === this.#position;
    if (!isNext || length === 0 || length > Math.min(left, BACKUP_PIECE_BYTES))
      throw this.#fault("a piece is not the expected one");
    this.#expect(length, (data) => this.#data(next, position, data, checksum));
  };

  #data(
    { part, name, bytes }: OwnPart,
    position: number,
    data: Uint8Array,
    checksum: number,
  ): void {
    if (crc32(data) !== checksum)
      throw this.#fault(`a piece of ${name} at ${position} has a checksum that does not match`);
    this.#visitor.piece(part, position, data, this.position);
    this.#pieces += 1;
    this.#bytes += data.length;
    this.#position += data.length;
    if (this.#position === bytes) {
      this.#whole += 1;
      this.#position = 0;
    }
    this.#expect(FRAME_BYTES, this.#frame);
  }

  #end(pieces: number, bytes: number): void {
    if (this.#whole < this.#parts.length || pieces !== this.#pieces || bytes !== this.#bytes)
      throw this.#fault(`${this.#parts[this.#whole]?.name ?? "a part"} is incomplete`);
    this.#isComplete = true;
  }
}

/** Decodes the JSON header of a backup; undefined if it is not valid. */
function headOf(text: string): BackupHead | undefined {
  try {
    // Defaults for the header fields that backups of version 0.1.0 do not have.
    const added = { incarnation: "", earlier: [], tables: [] };
    return checkedHead({ ...added, ...(JSON.parse(text) as BackupHead) });
  } catch {
    // The checksum matched, so the backup's header was already invalid when it was written.
    return undefined;
  }
}

/** Verifies all sizes and numbers in a backup's header, so that other code can rely on them. Throws if the header has another structure. */
function checkedHead(head: BackupHead): BackupHead | undefined {
  if (!isKnownFormat(head.format)) return undefined;
  const { applied, offer, tables, open, clusterId, earlier } = head;
  if (typeof clusterId !== "string" || !/^[0-9a-f]{32}$/.test(clusterId)) return undefined;
  const numbers = [
    head.epoch,
    head.createdMs,
    applied.index,
    applied.term,
    applied.checksum,
    applied.timestampMs,
    offer.index,
    offer.term,
    ...(head.gaps ?? []).flatMap((gap) => [gap.topicId, gap.partition, gap.offset, gap.endOffset]),
    ...offer.segments.flatMap((segment) => [
      segment.sequence,
      segment.salt,
      segment.validBytes,
      segment.firstIndex,
      segment.lastIndex,
      segment.lastTerm,
      segment.lastChecksum,
      segment.lastTimestampMs,
      segment.previousChecksum,
    ]),
    ...offer.archives.flatMap(({ sequence, firstIndex, lastIndex, validBytes }) => [
      sequence,
      firstIndex,
      lastIndex,
      validBytes,
    ]),
    ...(offer.compacted === null
      ? []
      : [
          offer.compacted.index,
          offer.compacted.term,
          offer.compacted.checksum,
          offer.compacted.timestampMs,
        ]),
    ...open.flatMap(({ sequence, salt, firstIndex, bytes }) => [sequence, salt, firstIndex, bytes]),
    ...earlier.flatMap(({ createdMs, checksum, bytes }) => [createdMs, checksum, bytes]),
    ...filesOf({ ...offer, base: offer.base ?? null }).map(({ bytes }) => bytes),
  ];
  if (!numbers.every((value) => Number.isSafeInteger(value) && value >= 0)) return undefined;
  // Only immutable files may be in earlier backups, and each in only one. Open segments change between backups.
  const elsewhere = earlier.flatMap(({ parts }) => parts);
  const complete = filesOf(offer);
  if (new Set(elsewhere).size < elsewhere.length || !elsewhere.every((part) => part in complete))
    return undefined;
  const sequences = new Set(complete.map(({ name }) => parseFileName(name)?.sequence));
  const isTable = ({ name, kind }: SnapshotFile): boolean =>
    (kind === "index" || kind === "delta") &&
    parseFileName(name)?.kind === kind &&
    sequences.has(parseFileName(name)?.sequence);
  if (!tables.every(isTable)) return undefined;
  // An empty file would have no piece in the backup stream, so the parser would never finish that file.
  return partsOf(head).every(({ bytes }) => bytes > 0) ? head : undefined;
}

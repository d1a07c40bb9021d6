// Deltas and bases: saved state, as sorted items without records. A delta contains the changes of one segment, a base the
// whole state up to an index. A merge keeps the last change of each object and sums partition sizes.
//
// header 96 | keyed items, sorted by key | window items, in log order: idempotency keys, and the settings between them
//
//  0 magic u64 | 8 version u32 | 12 zero u32 | 16 sequence u64 | 24 cluster id 16 | 40 last index u64 | 48 last term u64
// 56 last checksum u32 | 60 zero u32 | 64 last timestamp u64 | 72 keyed bytes u64 | 80 window bytes u64 | 88 topic ids up to u32
// 92 checksum u32 of the 92 bytes before
//
// Then each section in blocks: length u32 | checksum u32 | items. An item is a command (model/command-codec.ts).

import { ByteWriter, copyBytes, getU64, putU64, viewOf } from "../../../base/lib/codecs/bytes.ts";
import { crc32 } from "../../../base/lib/codecs/checksum.ts";
import { COMMAND, CommandCursor, isKeyed, isMessage } from "../../../base/model/command-codec.ts";
import { isOfGroup } from "../../../base/model/group-commands.ts";
import { keyedIdentityOf } from "../../../base/model/keyed-commands.ts";
import { kvKeyOf } from "../../../base/model/kv-codec.ts";
import { messageOffsetOf } from "../../../base/model/queue-codec.ts";
import { damaged, FileError, type Files, isUnreadable, type ReadableFiles } from "../disk.ts";
import { FORMAT_VERSION, fileName } from "../format/files.ts";
import type { ChainEnd } from "../format/segment.ts";

const MAGIC_LOW = 0x45_44_59_41; // "AYDE": the first half of a state file's magic number "AYDESTAT".
const MAGIC_HIGH = 0x54_41_54_53; // "STAT": the second half of a state file's magic number "AYDESTAT".
/** Size in bytes of the header of a state file (snapshot or delta), before its first block. */
export const STATE_HEADER_BYTES = 96;
const BLOCK_BYTES = 1 << 16;
/** Size of the header of each block in a state file: the length and checksum of the block's items. */
export const STATE_BLOCK_HEADER_BYTES = 8;
/** A state file is synced after every this many bytes, so that a concurrent fsync of the log does not have to wait for more. */
const SYNC_BYTES = 1 << 20;

/** The header of a state file: a full or an incremental snapshot of the state. */
export interface StateFileHeader {
  readonly sequence: number;
  readonly clusterId: string;
  readonly chain: ChainEnd;
  readonly topicIdMax: number;
}

function encodeHeader(
  header: StateFileHeader,
  keyedBytes: number,
  windowBytes: number,
): Uint8Array {
  const bytes = new Uint8Array(STATE_HEADER_BYTES);
  const view = viewOf(bytes);
  view.setUint32(0, MAGIC_LOW, true);
  view.setUint32(4, MAGIC_HIGH, true);
  view.setUint32(8, FORMAT_VERSION, true);
  putU64(view, 16, header.sequence);
  bytes.set(Uint8Array.fromHex(header.clusterId), 24);
  putU64(view, 40, header.chain.index);
  putU64(view, 48, header.chain.term);
  view.setUint32(56, header.chain.checksum, true);
  putU64(view, 64, header.chain.timestampMs);
  putU64(view, 72, keyedBytes);
  putU64(view, 80, windowBytes);
  view.setUint32(88, header.topicIdMax, true);
  view.setUint32(92, crc32(bytes.subarray(0, 92)), true);
  return bytes;
}

/** Writes a full or incremental state snapshot item by item. The file is not valid until `finish` has written the header. */
export class StateFileWriter {
  readonly #files: Files;
  readonly #name: string;
  readonly #block = new ByteWriter(BLOCK_BYTES + 1024);
  #position = STATE_HEADER_BYTES;
  #keyedEnd = 0;
  #unsynced = 0;

  /** Creates the file for a state snapshot. The caller must have removed any file of this name that an interrupted job has left. */
  constructor(files: Files, name: string) {
    this.#files = files;
    this.#name = name;
    files.create(name);
  }

  /** Appends one item, which is an encoded command, to the current section of the state file. */
  item(bytes: Uint8Array, start: number, end: number): void {
    if (this.#block.length + end - start > BLOCK_BYTES) this.#flush();
    const at = this.#block.reserve(end - start);
    copyBytes(bytes, start, end, this.#block.bytes, at);
  }

  /** Ends the state file's sorted section, and begins its section of idempotency keys. */
  beginWindow(): void {
    this.#flush();
    this.#keyedEnd = this.#position;
  }

  /** Writes the last block and the header of the state file, and syncs it. Returns the size of the file. */
  finish(header: StateFileHeader): number {
    this.#flush();
    this.#files.write(
      this.#name,
      0,
      encodeHeader(header, this.#keyedEnd - STATE_HEADER_BYTES, this.#position - this.#keyedEnd),
    );
    this.#files.sync(this.#name);
    return this.#position;
  }

  #flush(): void {
    if (this.#block.length === 0) return;
    const items = this.#block.written();
    const head = new ByteWriter(STATE_BLOCK_HEADER_BYTES).u32(items.length).u32(crc32(items));
    this.#files.write(this.#name, this.#position, head.written());
    this.#files.write(this.#name, this.#position + STATE_BLOCK_HEADER_BYTES, items);
    this.#position += STATE_BLOCK_HEADER_BYTES + items.length;
    this.#block.clear();
    this.#unsynced += items.length;
    if (this.#unsynced < SYNC_BYTES) return;
    this.#unsynced = 0;
    this.#files.sync(this.#name);
  }
}

/** Reads a full or incremental state snapshot item by item, with one block in memory at a time. */
export class StateFileReader {
  readonly header: StateFileHeader;
  /** The state file's current item, which `next` has read. */
  readonly item = new CommandCursor();
  readonly name: string;
  readonly #files: ReadableFiles;
  readonly #keyedEnd: number;
  readonly #end: number;
  #position = STATE_HEADER_BYTES;
  #limit: number;

  /** Opens a state file (snapshot or delta) and verifies its header. @param errorOf Makes the error to throw from a message. */
  constructor(files: ReadableFiles, name: string, errorOf: (message: string) => Error = damaged) {
    this.#files = files;
    this.name = name;
    const head = new Uint8Array(STATE_HEADER_BYTES);
    const count = files.size(name) === undefined ? 0 : files.read(name, 0, head);
    const view = viewOf(head);
    if (
      count < STATE_HEADER_BYTES ||
      view.getUint32(0, true) !== MAGIC_LOW ||
      view.getUint32(4, true) !== MAGIC_HIGH ||
      view.getUint32(92, true) !== crc32(head.subarray(0, 92))
    ) {
      throw errorOf(`Cannot read ${name}: its header is missing or damaged`);
    }
    this.#errorOf = errorOf;
    this.header = {
      sequence: getU64(view, 16),
      clusterId: head.subarray(24, 40).toHex(),
      chain: {
        index: getU64(view, 40),
        term: getU64(view, 48),
        checksum: view.getUint32(56, true),
        timestampMs: getU64(view, 64),
      },
      topicIdMax: view.getUint32(88, true),
    };
    this.#keyedEnd = STATE_HEADER_BYTES + getU64(view, 72);
    this.#end = this.#keyedEnd + getU64(view, 80);
    this.#limit = this.#keyedEnd;
  }

  readonly #errorOf: (message: string) => Error;

  /** Moves to the next item in the current section of the state file. Returns false at the end of the section. */
  next(): boolean {
    while (!this.item.next()) {
      if (this.item.isBroken)
        throw this.#errorOf(`Cannot read ${this.name}: an item before ${this.#position} is broken`);
      if (this.#position >= this.#limit) return false;
      this.#readBlock();
    }
    return true;
  }

  /** Skips to the state file's section of idempotency keys, even if the sorted section was not read to its end. */
  beginWindow(): void {
    this.#position = this.#keyedEnd;
    this.#limit = this.#end;
    this.item.reset(this.item.bytes, this.item.view, 0, 0);
  }

  #readBlock(): void {
    const head = new Uint8Array(STATE_BLOCK_HEADER_BYTES);
    const headCount = this.#files.read(this.name, this.#position, head);
    const view = viewOf(head);
    const length = view.getUint32(0, true);
    if (
      headCount < STATE_BLOCK_HEADER_BYTES ||
      this.#position + STATE_BLOCK_HEADER_BYTES + length > this.#limit
    ) {
      throw this.#errorOf(`Cannot read ${this.name}: the block at ${this.#position} does not fit`);
    }
    const items = new Uint8Array(length);
    const count = this.#files.read(this.name, this.#position + STATE_BLOCK_HEADER_BYTES, items);
    if (count < length || crc32(items) !== view.getUint32(4, true)) {
      throw this.#errorOf(`Cannot read ${this.name}: the block at ${this.#position} is damaged`);
    }
    this.#position += STATE_BLOCK_HEADER_BYTES + length;
    this.item.reset(items, viewOf(items), 0, length);
  }
}

/** Reads and verifies a whole state snapshot file. Throws `FileError` if it is damaged. */
export function verifyBase(
  files: ReadableFiles,
  name: string,
  clusterId?: string,
  visit?: (item: CommandCursor) => void,
): void {
  const reader = openState(files, name, clusterId);
  while (reader.next()) visit?.(reader.item);
  reader.beginWindow();
  while (reader.next());
}

/** Opens a state file. If a cluster is given, another's file counts as damaged, as its segments and archives do. */
export function openState(files: ReadableFiles, name: string, clusterId?: string): StateFileReader {
  const reader = new StateFileReader(files, name);
  if (clusterId !== undefined && reader.header.clusterId !== clusterId)
    throw damaged(`Cannot use ${name}: it belongs to cluster ${reader.header.clusterId}`);
  return reader;
}

/** Whether all items of a state file have valid checksums. */
export function isWhole(files: ReadableFiles, name: string): boolean {
  try {
    verifyBase(files, name);
    return true;
  } catch (error) {
    if (isUnreadable(error)) return false;
    throw error;
  }
}

/** Whether the delta of a segment can be read, is intact, and is that of this segment. */
export function isUsableDelta(
  files: ReadableFiles,
  segment: { readonly sequence: number; readonly lastIndex: number; readonly clusterId: string },
): boolean {
  const name = fileName(segment.sequence, "delta");
  try {
    const { chain } = openState(files, name, segment.clusterId).header;
    return chain.index === segment.lastIndex && isWhole(files, name);
  } catch (error) {
    if (error instanceof FileError) return false;
    throw error;
  }
}

/** The file from which to read a base: its copy if only that is intact, and else the base itself. */
export function intactBase(files: ReadableFiles, sequence: number): string {
  const [name, copy] = [fileName(sequence, "base"), fileName(sequence, "copy")];
  const isReplaced =
    files.size(copy) !== undefined && !isWhole(files, name) && isWhole(files, copy);
  return isReplaced ? copy : name;
}

/**
 * The command kind under which an item is sorted in a state file. Items about the same object share it, such as a topic's
 * creation and deletion. The feature level comes first in every file, so that an old version of the program reads it
 * before anything that it does not know.
 */
export function keyKind(kind: number): number {
  if (kind === COMMAND.featureLevel) return 0;
  if (kind === COMMAND.topicDeleted) return COMMAND.topicCreated;
  if (kind === COMMAND.namespaceRemoved) return COMMAND.namespaceCreated;
  if (isOfGroup(kind)) return COMMAND.groupCommitted;
  if (kind === COMMAND.queueDeleted) return COMMAND.queueSet;
  if (isKeyed(kind)) return COMMAND.keyedSet;
  if (isMessage(kind)) return COMMAND.messageHeld;
  return kind === COMMAND.kvDeleted ? COMMAND.kvPut : kind;
}

/** Number of bytes at the start of a command's body that identify what it changes, such as a topic id. A name that follows is not counted. */
export function keyFixedBytes(kind: number): number {
  switch (kind) {
    case COMMAND.topicCreated:
    case COMMAND.topicDeleted:
    case COMMAND.namespaceCreated:
    case COMMAND.namespaceRemoved:
    case COMMAND.namespaceFloor:
    case COMMAND.queueSet:
    case COMMAND.queueDeleted:
      return 4;
    default:
      return 6;
  }
}

/** Orders snapshot items by kind, then by object: (topic, partition, group), (namespace, key) or (queue, partition, offset). 0: same object. */
export function compareItems(left: CommandCursor, right: CommandCursor): number {
  const kind = keyKind(left.kind) - keyKind(right.kind);
  // There is only one cluster membership and one feature level. So two snapshot items that both set one of them compare as equal.
  if (kind !== 0 || left.kind === COMMAND.configured || left.kind === COMMAND.featureLevel)
    return kind;
  const topic = left.topicId - right.topicId;
  if (topic !== 0 || keyFixedBytes(left.kind) < 6) return topic;
  if (keyKind(left.kind) === COMMAND.kvPut) return Buffer.compare(kvKeyOf(left), kvKeyOf(right));
  if (isKeyed(left.kind)) return Buffer.compare(keyedIdentityOf(left), keyedIdentityOf(right));
  const partition = left.partition - right.partition;
  if (partition === 0 && isMessage(left.kind))
    return messageOffsetOf(left) - messageOffsetOf(right);
  if (partition !== 0 || !isOfGroup(left.kind)) return partition;
  const leftGroup = left.bytes.subarray(left.groupStart, left.bodyEnd);
  const rightGroup = right.bytes.subarray(right.groupStart, right.bodyEnd);
  return Buffer.compare(leftGroup, rightGroup);
}

/**
 * Whether a state file item replaces an earlier item about the same object. A lower start offset does not. Nor does a
 * lower committed offset of a consumer group, unless the group was deleted in between.
 */
export function replaces(later: CommandCursor, earlier: CommandCursor): boolean {
  // `committedOffset` also reads a start offset: both kinds of command store their offset at the same position.
  if (later.kind === COMMAND.floorRaised) return later.committedOffset > earlier.committedOffset;
  if (later.kind !== COMMAND.groupCommitted || earlier.kind === COMMAND.groupDeleted) return true;
  // A commit of the same offset also replaces the earlier commit: it shows that the consumer group was still in use.
  return later.committedOffset >= earlier.committedOffset;
}

/**
 * Whether a command belongs to a state file's idempotency key section, which is stored in log order and not sorted. Settings
 * are part of it, because they determine how long the idempotency keys after them are kept.
 */
export const isWindowItem = (kind: number): boolean =>
  kind === COMMAND.remembered || kind === COMMAND.settings;

// The bytes of a pack: an object in the bucket with records of one topic, sorted by partition and compressed in blocks.
// A reader needs three ranges: the head (header and directory), the table of its partition, and the blocks that it wants.
// Every parser returns undefined for damaged bytes. docs/design/format.md describes the layout.

import { assert } from "../../../base/lib/assert.ts";
import { ByteWriter, getU64, viewOf } from "../../../base/lib/codecs/bytes.ts";
import { crc32 } from "../../../base/lib/codecs/checksum.ts";
import { PARTITIONS_PER_TOPIC_MAX } from "../../../base/model/record.ts";
import { partitionKey, type StoredSlice, slicesOfKept } from "../../log/mod.ts";
import type { Zstd } from "../port.ts";

const MAGIC_LOW = 0x45_44_59_41; // "AYDE"
const MAGIC_HIGH = 0x4b_43_41_50; // "PACK"
const VERSION = 1;
const HEADER_BYTES = 40;
const ROW_BYTES = 48;
const TABLE_ROW_BYTES = 36;
const CHECKSUM_BYTES = 4;

/** What the name of a pack says about it. */
export interface PackIdentity {
  readonly topicId: number;
  readonly number: number;
  /** Sixteen hexadecimal digits. */
  readonly writer: string;
}

/** Consecutive records of a partition. Stored bytes count from the partition's first record ever, like `Topic.bytesBelow`. */
export interface PackedRange {
  readonly firstOffset: number;
  readonly nextOffset: number;
  /** Stored bytes below `firstOffset`. */
  readonly bytesBelow: number;
  /** Stored bytes below `nextOffset`. */
  readonly bytesEnd: number;
  /** Append time of the last record batch. */
  readonly lastMs: number;
}

/**
 * A partition in the directory. A row without records repeats the end of the partition's last earlier row, so `nextOffset`,
 * `bytesEnd` and `lastMs` never fall from one pack to the next. Records between two rows were deleted before they were packed.
 */
export interface PackRow extends PackedRange {
  /** Where the partition's table begins in the pack. Its blocks follow it. */
  readonly position: number;
  readonly blocks: number;
}

/** The header and the directory of a pack. */
export interface PackHead extends PackIdentity {
  /** One row for each partition that the topic had when the pack was written. */
  readonly rows: readonly PackRow[];
}

/** A block in the table of a partition. */
export interface PackBlock extends PackedRange {
  /** The range of the compressed block in the pack. */
  readonly position: number;
  readonly length: number;
  readonly plainBytes: number;
  /** Checksum of the compressed block. */
  readonly checksum: number;
}

/** A compressed block for a new pack. */
export interface NewBlock extends Pick<PackBlock, "nextOffset" | "bytesEnd" | "lastMs"> {
  readonly plainBytes: number;
  readonly checksum: number;
  readonly bytes: Uint8Array;
}

/** A partition of a new pack: where it begins, and its blocks. `lastMs` counts only if it has none. */
export interface NewRun extends Pick<PackRow, "firstOffset" | "bytesBelow" | "lastMs"> {
  readonly blocks: readonly NewBlock[];
}

/** Size of the head of a pack with this many partitions. */
export const headBytes = (partitions: number): number =>
  HEADER_BYTES + partitions * ROW_BYTES + CHECKSUM_BYTES;

/** Every pack has at least this size. */
export const HEAD_BYTES_MAX = headBytes(PARTITIONS_PER_TOPIC_MAX);

/** Size of a table with this many blocks. */
export const tableBytes = (blocks: number): number =>
  blocks === 0 ? 0 : blocks * TABLE_ROW_BYTES + CHECKSUM_BYTES;

const NO_ROW: PackRow = {
  firstOffset: 0,
  nextOffset: 0,
  bytesBelow: 0,
  bytesEnd: 0,
  lastMs: 0,
  position: 0,
  blocks: 0,
};

/** The row of a partition; an empty one at offset 0 if the partition was added after the pack was written. */
export const rowOf = (head: PackHead, partition: number): PackRow => head.rows[partition] ?? NO_ROW;

/**
 * Encodes a pack with one run for each partition, as pieces that the caller joins. The first piece is the head. Zeros fill
 * the pack up to the largest head, so a reader can fetch `headBytes` of any number of partitions.
 *
 *   header     magic u64 | version u32 | partitions u32 | topic id u32 | zero u32 | number u64 | writer 8
 *   directory  each: first offset u64 | next offset u64 | bytes below u64 | bytes end u64 | last ms u64 | position u32 | blocks u32
 *   checksum   u32
 */
export function encodePack(identity: PackIdentity, runs: readonly NewRun[]): Uint8Array[] {
  const head = new ByteWriter(headBytes(runs.length));
  head.u32(MAGIC_LOW).u32(MAGIC_HIGH).u32(VERSION).u32(runs.length).u32(identity.topicId).u32(0);
  head.u64(identity.number).raw(Uint8Array.fromHex(identity.writer));
  const pieces = [head.bytes];
  let position = headBytes(runs.length);
  for (const { firstOffset, bytesBelow, lastMs, blocks } of runs) {
    const end = blocks.at(-1) ?? { nextOffset: firstOffset, bytesEnd: bytesBelow, lastMs };
    head.u64(firstOffset).u64(end.nextOffset).u64(bytesBelow).u64(end.bytesEnd).u64(end.lastMs);
    head.u32(position).u32(blocks.length);
    if (blocks.length > 0) pieces.push(encodeTable(blocks));
    position += tableBytes(blocks.length);
    for (const { bytes } of blocks) {
      pieces.push(bytes);
      position += bytes.length;
    }
  }
  head.u32(crc32(head.written()));
  pieces.push(new Uint8Array(Math.max(0, HEAD_BYTES_MAX - position)));
  return pieces;
}

/** Copying a byte counts as this fraction of scanning one. */
const COPY_COST = 1 / 4;

/** Copies the pieces of a pack into one array, in steps. */
export async function joinPack(
  pieces: readonly Uint8Array[],
  spend: (bytes: number) => Promise<void>,
): Promise<Uint8Array> {
  const whole = new Uint8Array(pieces.reduce((sum, { length }) => sum + length, 0));
  let at = 0;
  for (const piece of pieces) {
    whole.set(piece, at);
    at += piece.length;
    await spend(piece.length * COPY_COST);
  }
  return whole;
}

/** Compresses a block, and verifies the result: a pack is the only copy of its records. */
export async function compressBlock(
  zstd: Zstd,
  plain: Uint8Array,
): Promise<Pick<NewBlock, "bytes" | "checksum" | "plainBytes">> {
  const bytes = await zstd.compress(plain);
  const checksum = crc32(bytes);
  const again = await zstd.decompress(bytes, plain.length);
  assert(Buffer.compare(again, plain) === 0, "A block must decompress to its records");
  return { bytes, checksum, plainBytes: plain.length };
}

//   each: next offset u64 | bytes end u64 | last ms u64 | length u32 | plain bytes u32 | checksum of the block u32
//   checksum u32
function encodeTable(blocks: readonly NewBlock[]): Uint8Array {
  const table = new ByteWriter(tableBytes(blocks.length));
  for (const { nextOffset, bytesEnd, lastMs, bytes, plainBytes, checksum } of blocks)
    table.u64(nextOffset).u64(bytesEnd).u64(lastMs).u32(bytes.length).u32(plainBytes).u32(checksum);
  return table.u32(crc32(table.written())).written();
}

/** Whether `bytes[0, length)` ends with the checksum of the bytes before. */
const isSealed = (bytes: Uint8Array, length: number): boolean =>
  length <= bytes.length &&
  viewOf(bytes).getUint32(length - CHECKSUM_BYTES, true) ===
    crc32(bytes.subarray(0, length - CHECKSUM_BYTES));

/** Parses the beginning of a pack, which may be longer than its head. Undefined also if it is another pack than `wanted`. */
export function parseHead(bytes: Uint8Array, wanted: PackIdentity): PackHead | undefined {
  if (bytes.length < headBytes(0)) return undefined;
  const view = viewOf(bytes);
  const u32 = (at: number): number => view.getUint32(at, true);
  const partitions = u32(12);
  if (u32(0) !== MAGIC_LOW || u32(4) !== MAGIC_HIGH || u32(8) !== VERSION) return undefined;
  if (!isSealed(bytes, headBytes(partitions))) return undefined;
  const { topicId, number, writer } = wanted;
  if (u32(16) !== topicId || getU64(view, 24) !== number) return undefined;
  if (bytes.subarray(32, 40).toHex() !== writer) return undefined;
  const rows = Array.from({ length: partitions }, (_, partition): PackRow => {
    const at = HEADER_BYTES + partition * ROW_BYTES;
    return {
      firstOffset: getU64(view, at),
      nextOffset: getU64(view, at + 8),
      bytesBelow: getU64(view, at + 16),
      bytesEnd: getU64(view, at + 24),
      lastMs: getU64(view, at + 32),
      position: u32(at + 40),
      blocks: u32(at + 44),
    };
  });
  return { topicId, number, writer, rows };
}

/** Parses the table of a row, from bytes that begin at `row.position` and have at least `tableBytes(row.blocks)`. */
export function parseTable(bytes: Uint8Array, row: PackRow): readonly PackBlock[] | undefined {
  if (row.blocks === 0) return [];
  if (!isSealed(bytes, tableBytes(row.blocks))) return undefined;
  const view = viewOf(bytes);
  const blocks: PackBlock[] = [];
  let { firstOffset, bytesBelow } = row;
  let position = row.position + tableBytes(row.blocks);
  for (let at = 0; blocks.length < row.blocks; at += TABLE_ROW_BYTES) {
    const block = {
      firstOffset,
      nextOffset: getU64(view, at),
      bytesBelow,
      bytesEnd: getU64(view, at + 8),
      lastMs: getU64(view, at + 16),
      position,
      length: view.getUint32(at + 24, true),
      plainBytes: view.getUint32(at + 28, true),
      checksum: view.getUint32(at + 32, true),
    };
    if (block.nextOffset <= firstOffset) return undefined;
    blocks.push(block);
    firstOffset = block.nextOffset;
    bytesBelow = block.bytesEnd;
    position += block.length;
  }
  return firstOffset === row.nextOffset && bytesBelow === row.bytesEnd ? blocks : undefined;
}

/** Whether these are the compressed bytes of a block. */
export const isBlock = (compressed: Uint8Array, block: PackBlock): boolean =>
  compressed.length === block.length && crc32(compressed) === block.checksum;

/** Verifies a decompressed block and returns its record batches, which share its memory. */
export function parseBlock(
  plain: Uint8Array,
  topicId: number,
  partition: number,
  block: PackBlock,
): readonly StoredSlice[] | undefined {
  const slices = slicesOfKept(plain, partitionKey(topicId, partition));
  const last = slices?.at(-1);
  if (last === undefined || slices?.[0]?.baseOffset !== block.firstOffset) return undefined;
  return last.baseOffset + last.count === block.nextOffset ? slices : undefined;
}

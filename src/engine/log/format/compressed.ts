// The compressed form of a sealed segment or an archive: a table, independent Zstandard frames, and the table again. Each
// frame is one block of the plain file. The tables are skippable frames, so `zstd -d` restores the plain file.

import { getU64, putU64, viewOf } from "../../../base/lib/codecs/bytes.ts";
import { crc32 } from "../../../base/lib/codecs/checksum.ts";
import { decompressFrame } from "../../../base/lib/codecs/zstandard.ts";
import { damaged } from "../disk.ts";
import type { BlockLayout, BlockRow } from "../jobs.ts";
import { COMPRESSED_FORMAT } from "./files.ts";
import { SEGMENT_DATA_START } from "./segment.ts";

const SKIPPABLE_MAGIC = 0x18_4d_2a_5a;
const TABLE_HEADER_BYTES = 24;
const ROW_FIXED_BYTES = 8;
/** Both ends of a table state its length within this many bytes. */
const EDGE_FIXED_BYTES = 8;

/** Name of the compressed form of a segment or archive. */
export const compressedName = (name: string): string => `${name}.zst`;

/** The name of the segment or archive whose compressed form has this name. Any other name is returned as it is. */
export const plainName = (name: string): string =>
  name.replace(/^(\d{12}\.(?:log|archive))\.zst$/, "$1");

/** The number of the block that has a position of the plain file. */
export const blockAt = ({ blockBytes }: BlockLayout, position: number): number =>
  position < SEGMENT_DATA_START ? 0 : 1 + Math.floor((position - SEGMENT_DATA_START) / blockBytes);

/** Where a block begins in the plain file. The block after the last one begins at the end of the file. */
export const plainStart = ({ plainBytes, blockBytes }: BlockLayout, block: number): number =>
  block === 0 ? 0 : Math.min(plainBytes, SEGMENT_DATA_START + (block - 1) * blockBytes);

/** The number of blocks of a file. */
export const blockCount = (layout: BlockLayout): number =>
  blockAt(layout, layout.plainBytes - 1) + 1;

/** Size of one table. It fills whole pages, so that the two copies never share a sector. */
export function tableBytes(layout: BlockLayout): number {
  const bytes = TABLE_HEADER_BYTES + blockCount(layout) * ROW_FIXED_BYTES + EDGE_FIXED_BYTES;
  return Math.ceil(bytes / SEGMENT_DATA_START) * SEGMENT_DATA_START;
}

/**
 * Encodes a table.
 *
 *  0 magic u32 | 4 length of the rest u32 | 8 version u32 | 12 block bytes u32 | 16 plain bytes u64
 * 24 for each block: length u32, checksum u32 | zeros | length of the rest u32, again | checksum u32 of all bytes before
 */
export function encodeTable(layout: BlockLayout, rows: readonly BlockRow[]): Uint8Array {
  const bytes = new Uint8Array(tableBytes(layout));
  const view = viewOf(bytes);
  const rest = bytes.length - EDGE_FIXED_BYTES;
  view.setUint32(0, SKIPPABLE_MAGIC, true);
  view.setUint32(4, rest, true);
  view.setUint32(8, COMPRESSED_FORMAT, true);
  view.setUint32(12, layout.blockBytes, true);
  putU64(view, 16, layout.plainBytes);
  for (const [block, row] of rows.entries()) {
    view.setUint32(TABLE_HEADER_BYTES + block * ROW_FIXED_BYTES, row.bytes, true);
    view.setUint32(TABLE_HEADER_BYTES + block * ROW_FIXED_BYTES + 4, row.checksum, true);
  }
  view.setUint32(rest, rest, true);
  view.setUint32(rest + 4, crc32(bytes.subarray(0, -4)), true);
  return bytes;
}

/** The plain bytes of a frame; undefined if it is damaged. */
export const decodeBlock = (frame: Uint8Array, checksum: number): Uint8Array | undefined =>
  crc32(frame) === checksum ? decompressFrame(frame) : undefined;

/** The table of a compressed file, in memory. */
export class BlockTable implements BlockLayout {
  readonly plainBytes: number;
  readonly blockBytes: number;
  readonly #starts: Float64Array;
  readonly #checksums: Uint32Array;

  /** @param view A verified table. */
  constructor(view: DataView) {
    this.blockBytes = view.getUint32(12, true);
    this.plainBytes = getU64(view, 16);
    this.#checksums = new Uint32Array(blockCount(this));
    this.#starts = new Float64Array(this.#checksums.length + 1);
    this.#starts[0] = view.byteLength;
    for (let block = 0; block < this.#checksums.length; block++) {
      const at = TABLE_HEADER_BYTES + block * ROW_FIXED_BYTES;
      this.#starts[block + 1] = this.start(block) + view.getUint32(at, true);
      this.#checksums[block] = view.getUint32(at + 4, true);
    }
  }

  /** The memory that the table takes. */
  get byteLength(): number {
    return this.#starts.byteLength + this.#checksums.byteLength;
  }

  /** Where the frame of a block begins in the compressed file, and that of the block before it ends. */
  start(block: number): number {
    return this.#starts[block] ?? 0;
  }

  /** The plain bytes of a block. Throws `FileError`, like an unreadable sector, if its frame is damaged. */
  decode(name: string, block: number, frame: Uint8Array): Uint8Array {
    const plain = decodeBlock(frame, this.#checksums[block] ?? 0);
    if (plain?.length === plainStart(this, block + 1) - plainStart(this, block)) return plain;
    throw damaged(
      `Cannot read ${compressedName(name)} at ${this.start(block)}: a block whose checksum does not match`,
    );
  }

  /** Copies what a block has of the plain file's range from `position` on to `into`. */
  copy(block: number, plain: Uint8Array, position: number, into: Uint8Array): void {
    const at = plainStart(this, block) - position;
    into.set(plain.subarray(Math.max(0, -at), into.length - at), Math.max(0, at));
  }
}

/** The copies of the table, in the order in which readers try them. */
export const TABLE_COPIES = ["first", "last"] as const;

/** Steps that each ask for a range of a compressed file, and get its bytes; undefined if not all of them can be read. */
export type TableSearch = Generator<
  readonly [position: number, length: number],
  BlockTable | undefined,
  Uint8Array | undefined
>;

/** Finds the first intact one of these copies of the table. The caller does the reads, with or without blocking. */
export function* findTable(
  fileBytes: number,
  copies: readonly (typeof TABLE_COPIES)[number][] = TABLE_COPIES,
): TableSearch {
  if (fileBytes < SEGMENT_DATA_START) return undefined;
  for (const copy of copies) {
    const isFirst = copy === "first";
    const edge = yield [isFirst ? 0 : fileBytes - EDGE_FIXED_BYTES, EDGE_FIXED_BYTES];
    if (edge === undefined) continue;
    const length = viewOf(edge).getUint32(isFirst ? 4 : 0, true) + EDGE_FIXED_BYTES;
    if (length % SEGMENT_DATA_START !== 0 || length > fileBytes) continue;
    const bytes = yield [isFirst ? 0 : fileBytes - length, length];
    if (bytes === undefined) continue;
    const view = viewOf(bytes);
    const isTable =
      view.getUint32(length - 4, true) === crc32(bytes.subarray(0, -4)) &&
      view.getUint32(8, true) === COMPRESSED_FORMAT;
    if (isTable) return new BlockTable(view);
  }
  return undefined;
}

// Positions of records inside large chunks (record batches). A batch of 100,000 records is one chunk with one checksum, so
// a client that reads it page by page would make the node read and verify the whole chunk for each page. The first read
// divides the chunk into blocks with their own checksums, and later reads load only the blocks they need.

import { crc32 } from "../../../base/lib/codecs/checksum.ts";
import { RecordCursor, type RecordSlice } from "../../../base/model/record.ts";

/** The first offset and the position of each block of some records. A last element of each array is for their end. */
export interface BlockBounds {
  readonly offsets: Float64Array;
  readonly starts: Float64Array;
}

/** How one large record batch is divided into blocks. Their positions count from the first byte of its log entry. */
export interface ChunkBlocks extends BlockBounds {
  /** CRC-32 of each block of a large record batch. */
  readonly checksums: Uint32Array;
  /** Size in bytes of the log entry that holds this record batch, if it holds nothing else; otherwise 0. */
  readonly entryBytes: number;
  readonly timestampMs: number;
  readonly raftIndex: number;
  readonly term: number;
}

/** Properties of a log entry that apply to all records of a batch in it. */
type ChunkMetadata = Pick<ChunkBlocks, "entryBytes" | "timestampMs" | "raftIndex" | "term">;

/** Divides the record batch in `bytes[start, end)` into blocks of about `blockBytes`. The batch's log entry begins at `entryStart`. */
export function divideChunk(
  chunk: ChunkMetadata & {
    readonly bytes: Uint8Array;
    readonly entryStart: number;
    readonly start: number;
    readonly end: number;
    readonly baseOffset: number;
  },
  blockBytes: number,
): ChunkBlocks {
  const { bytes, entryStart, entryBytes, timestampMs, raftIndex, term } = chunk;
  const { offsets, starts } = boundsOf(chunk, blockBytes);
  const checksums = new Uint32Array(starts.length - 1);
  for (let i = 0; i < checksums.length; i++)
    checksums[i] = crc32(bytes.subarray(starts[i], starts[i + 1]));
  const metadata = { entryBytes, timestampMs, raftIndex, term };
  return { offsets, starts: starts.map((at) => at - entryStart), checksums, ...metadata };
}

/** Divides records into blocks of about `blockBytes`. Throws `DamagedRecords` if they are invalid. */
export function boundsOf(
  { bytes, start, end, baseOffset }: Omit<RecordSlice, "count" | "timestampMs">,
  blockBytes: number,
): BlockBounds {
  const cursor = new RecordCursor().reset(bytes, start, end, baseOffset);
  const offsets = [baseOffset];
  const starts = [start];
  let last = start;
  while (cursor.next()) {
    if (cursor.position - last < blockBytes && cursor.position < end) continue;
    last = cursor.position;
    offsets.push(cursor.offset + 1);
    starts.push(last);
  }
  // The records end in a hole.
  if (last !== end) {
    offsets.push(cursor.offset + 1);
    starts.push(end);
  }
  return { offsets: Float64Array.from(offsets), starts: Float64Array.from(starts) };
}

/** Whether the record at `offset` is in one of the blocks of a large record batch. */
export const holdsOffset = ({ offsets }: BlockBounds, offset: number): boolean =>
  offset >= (offsets[0] as number) && offset < (offsets.at(-1) as number);

/** Selects the blocks of a large record batch to read: the block with `offset`, and as many following blocks as the limits allow. */
export function blocksFor(
  { offsets, starts }: BlockBounds,
  offset: number,
  recordsMax: number,
  bytesMax: number,
): { readonly first: number; readonly end: number } {
  let low = 0;
  let high = offsets.length - 2;
  while (low < high) {
    const middle = (low + high + 1) >>> 1;
    if ((offsets[middle] as number) <= offset) low = middle;
    else high = middle - 1;
  }
  let end = low + 1;
  const limit = (starts[low] as number) + bytesMax;
  const isWanted = (block: number): boolean =>
    block < offsets.length - 1 &&
    (offsets[block] as number) < offset + recordsMax &&
    (starts[block + 1] as number) <= limit;
  while (isWanted(end)) end += 1;
  return { first: low, end };
}

/** A cache of the block positions and checksums of large record batches that were read recently. */
export class KnownBlocks {
  readonly #chunksMax: number;
  /** The cached blocks of each record batch, by segment, log entry and partition; the least recently used batch comes first. */
  readonly #known = new Map<string, ChunkBlocks>();

  constructor(chunksMax: number) {
    this.#chunksMax = chunksMax;
  }

  find(sequence: number, position: number, key: number): ChunkBlocks | undefined {
    const name = `${sequence} ${position} ${key}`;
    const found = this.#known.get(name);
    if (found === undefined) return undefined;
    this.#known.delete(name);
    this.#known.set(name, found);
    return found;
  }

  add(sequence: number, position: number, key: number, blocks: ChunkBlocks): void {
    const [oldest] = this.#known.keys();
    if (this.#known.size >= this.#chunksMax && oldest !== undefined) this.#known.delete(oldest);
    this.#known.set(`${sequence} ${position} ${key}`, blocks);
  }

  /** Clears the cached block positions of large record batches, after a log truncation or compaction. */
  clear(): void {
    this.#known.clear();
  }
}

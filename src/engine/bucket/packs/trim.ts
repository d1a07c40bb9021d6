// Makes the successor of a pack: the same pack without the records below some start offsets. Only the block in which a start
// offset lies is compressed again.

import { DamagedRecords, orDamage } from "../../../base/lib/fatal.ts";
import { type ChunkData, plainBytesOf } from "../../../base/model/batches/whole.ts";
import { clipSlice } from "../../../base/model/holes.ts";
import { encodeKept, partitionKey } from "../../log/mod.ts";
import { BucketError, type Zstd } from "../port.ts";
import {
  compressBlock,
  encodePack,
  isBlock,
  type NewBlock,
  type NewRun,
  type PackBlock,
  type PackHead,
  parseBlock,
  parseTable,
} from "./format.ts";

/** What a trim works with. */
export interface TrimTools {
  readonly zstd: Zstd;
  /** Counts work of the main thread as bytes, and may wait. */
  readonly spend: (bytes: number) => Promise<void>;
}

/** Whether a pack has records below these start offsets. */
export const hasDeleted = ({ rows }: PackHead, startOffsets: readonly number[]): boolean =>
  rows.some(({ blocks, firstOffset }, at) => blocks > 0 && firstOffset < (startOffsets[at] ?? 0));

/** Returns the pieces of the successor, which share the memory of `bytes`. Rejects with `damaged` if a live record is. */
export async function trimPack(
  bytes: Uint8Array,
  head: PackHead,
  startOffsets: readonly number[],
  tools: TrimTools,
): Promise<readonly Uint8Array[]> {
  const runs: NewRun[] = [];
  for (const [partition, row] of head.rows.entries()) {
    const start = startOffsets[partition] ?? 0;
    const table = row.nextOffset <= start ? [] : parseTable(bytes.subarray(row.position), row);
    if (table === undefined) throw damaged(partition);
    const live = table.filter(({ nextOffset }) => nextOffset > start);
    let { firstOffset, bytesBelow } = live[0] ?? {
      firstOffset: row.nextOffset,
      bytesBelow: row.bytesEnd,
    };
    const blocks: NewBlock[] = [];
    for (const block of live) {
      const stored = bytes.subarray(block.position, block.position + block.length);
      if (!isBlock(stored, block)) throw damaged(partition);
      await tools.spend(block.length);
      if (block.firstOffset >= start) blocks.push({ ...block, bytes: stored });
      else {
        const cut = await cutBlock(stored, block, { ...head, partition, start }, tools);
        blocks.push(cut.block);
        [firstOffset, bytesBelow] = [start, bytesBelow + cut.deletedBytes];
      }
    }
    runs.push({ firstOffset, bytesBelow, lastMs: row.lastMs, blocks });
  }
  return encodePack(head, runs);
}

async function cutBlock(
  stored: Uint8Array,
  block: PackBlock,
  { topicId, partition, start }: Readonly<Record<"topicId" | "partition" | "start", number>>,
  { zstd, spend }: TrimTools,
): Promise<{ readonly block: NewBlock; readonly deletedBytes: number }> {
  const plain = await zstd.decompress(stored, block.plainBytes);
  const slices = parseBlock(plain, topicId, partition, block);
  if (slices === undefined) throw damaged(partition);
  const kept = orDamage(() =>
    slices
      .filter(({ baseOffset, count }) => baseOffset + count > start)
      .map((slice) => ({ ...slice, ...clipSlice(slice, start, Infinity) })),
  );
  if (kept instanceof DamagedRecords) throw damaged(partition);
  const rest = encodeKept(partitionKey(topicId, partition), kept);
  if (parseBlock(rest, topicId, partition, { ...block, firstOffset: start }) === undefined)
    throw damaged(partition);
  await spend(3 * plain.length);
  const deletedBytes = bytesOf(slices) - bytesOf(kept);
  return { block: { ...block, ...(await compressBlock(zstd, rest)) }, deletedBytes };
}

const bytesOf = (slices: readonly ChunkData[]): number =>
  slices.reduce((sum, slice) => sum + plainBytesOf(slice), 0);

const damaged = (partition: number): BucketError =>
  new BucketError("damaged", `Partition ${partition} of the pack is damaged`);

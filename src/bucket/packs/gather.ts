// The first half of a round: measures by how much the local files exceed their budget, and reads the oldest ones once, for all
// partitions together. It works in small steps, and needs no disk space.

import { DamagedRecords } from "../../lib/fatal.ts";
import { isReleased, type LiveSegment, shareOf } from "../../log/mod.ts";
import type { BucketParts } from "../parts.ts";
import { Gathered } from "./gathered.ts";
import type { Pace } from "./pace.ts";

/** The files that a round may empty, oldest first, and the bytes by which the disk should shrink. */
interface Surplus {
  readonly files: readonly LiveSegment[];
  readonly bytes: number;
}

/** Looking at one partition in an index takes about as long as scanning this many bytes. */
const RANGE_COST_BYTES = 512;

const indexCost = (file: LiveSegment): number => [...file.index.ranges()].length * RANGE_COST_BYTES;

/** The size of a file after reclaiming, which rewrites it only if at most half is live. */
function restingBytes(file: LiveSegment, { floorOf }: Gathered): number {
  const { keptBytes } = shareOf(file, floorOf);
  return 2 * keptBytes <= file.position ? keptBytes : file.position;
}

/** Gathers the records of one round, and sets `backlogBytes`. Gathers nothing while the local files are within their budget. */
export async function gather(parts: BucketParts, pace: Pace): Promise<Gathered> {
  const { settings, status, tuning } = parts;
  const gathered = new Gathered(parts);
  const surplus = await surplusOf(parts, gathered, pace);
  status.backlogBytes = surplus.bytes;
  if (surplus.bytes === 0 || status.fence !== undefined) return gathered;
  // Going below the budget makes fewer and larger packs.
  let left = surplus.bytes + settings.localBytes * tuning.roundExtraShare;
  for (const file of surplus.files) {
    if (left <= 0 || isFull(parts, gathered)) break;
    left -= restingBytes(file, gathered);
    await scan(parts, file, gathered, pace);
    left += restingBytes(file, gathered);
    await pace.spend(3 * indexCost(file));
  }
  gathered.closeBlocks();
  while (gathered.fullBlocks > 0) await pace.after(gathered.compress());
  return gathered;
}

async function surplusOf(parts: BucketParts, gathered: Gathered, pace: Pace): Promise<Surplus> {
  const { replica, settings } = parts;
  const { log } = replica;
  const all = [...log.segments.all()];
  const { freeBytes, reserveBytes } = log.counts;
  const sizeOf = (file: LiveSegment): number => (file.isDerived ? file.position : file.fileBytes);
  const total = all.reduce((sum, file) => sum + sizeOf(file), 0);
  const budget = Math.min(settings.localBytes, total + freeBytes - 2 * reserveBytes);
  if (total <= budget) return { files: [], bytes: 0 };
  // Packing the segments that stay for readers of entries would free nothing.
  const lastIndex = Math.min(log.holds.spareIndex(), replica.appliedIndex);
  const files = all.filter((file) => file.isDerived && isReleased(file, lastIndex));
  const fixed = files.reduce((sum, file) => sum - file.position, total);
  let movable = 0;
  for (const file of files) {
    movable += restingBytes(file, gathered);
    await pace.spend(indexCost(file));
  }
  return { files, bytes: Math.max(0, Math.min(movable, fixed + movable - budget)) };
}

/** A round has half of the memory. Its blocks exist twice while a pack is put together. */
const isFull = ({ settings, tuning }: BucketParts, gathered: Gathered): boolean =>
  gathered.plainBytes > 0 &&
  (4 * gathered.memoryBytes >= settings.memoryBytes || gathered.plainBytes >= tuning.roundBytesMax);

/** The first position in a file with records that continue a partition; its end if it has none. */
function firstWanted(file: LiveSegment, gathered: Gathered): number {
  let { position } = file;
  for (const { key, firstOffset, nextOffset } of file.index.ranges()) {
    const floor = gathered.floorOf(key);
    if (firstOffset <= floor && floor < nextOffset && gathered.wants(key))
      position = Math.min(position, file.index.find(key, floor)?.position ?? position);
  }
  return position;
}

/** Reads a file until it ends or vanishes, or the round is full. A partition whose next records are damaged stays local. */
async function scan(
  parts: BucketParts,
  file: LiveSegment,
  gathered: Gathered,
  pace: Pace,
): Promise<void> {
  const { replica, status, tuning } = parts;
  const { reader, segments } = replica.log;
  try {
    let position = firstWanted(file, gathered);
    const from = position;
    while (position < file.position && segments.has(file) && !isFull(parts, gathered)) {
      const step = reader.scan.visit(file, position, reader.tuning.readPieceBytes, gathered.visit);
      if (typeof step === "number") await pace.spend(step - position);
      position = await pace.after(step);
      status.roundBytes = gathered.memoryBytes;
      while (gathered.fullBlocks >= tuning.packBlocksAtOnce) await pace.after(gathered.compress());
    }
    const { damagedOffset } = gathered;
    const what = `records from offset ${damagedOffset} have a checksum that does not match`;
    if (damagedOffset !== undefined && segments.has(file)) reader.files.damaged(file, from, what);
  } catch (error) {
    // The reader has reported the damage, and a repair follows if a peer has the records.
    if (!(error instanceof DamagedRecords)) throw error;
  } finally {
    gathered.damagedOffset = undefined;
  }
}

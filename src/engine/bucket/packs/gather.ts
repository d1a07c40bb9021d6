// The first half of a round: measures by how much the local files exceed their budget, and reads the oldest records of
// some topics. It works in small steps, and needs no disk space.

import { DamagedRecords } from "../../../base/lib/fatal.ts";
import { DiskBytes, diskBytesOf, isReleased, type LiveSegment } from "../../log/mod.ts";
import type { Topic } from "../../topics/mod.ts";
import type { BucketDependencies } from "../dependencies.ts";
import { addMovable, fleetingOf, largestOf, type Movable, quietOf } from "./choice.ts";
import { Gathered } from "./gathered.ts";
import type { Pace } from "./pace.ts";

/** The files that a round may empty, oldest first, and the plain bytes by which they should shrink. */
interface Surplus {
  readonly files: readonly LiveSegment[];
  readonly bytes: number;
  /** Whether the disk is short of space. */
  readonly isShort: boolean;
  readonly movable: Movable;
}

/** Looking at one partition in an index takes about as long as scanning this many bytes. */
const RANGE_COST_BYTES = 512;

/** A leader has fallen behind if its surplus exceeds the budget, and this many of the largest rounds. */
const BEHIND_ROUNDS = 4;

function indexCost({ index }: LiveSegment): number {
  let cost = 0;
  index.eachStart(() => {
    cost += RANGE_COST_BYTES;
  });
  return cost;
}

/**
 * Gathers the records of one round, and sets `backlogBytes`. Gathers nothing while the local files are within their budget.
 * @param memoryShare The memory that a byte of records is expected to take.
 */
export async function gather(
  deps: BucketDependencies,
  pace: Pace,
  memoryShare: number,
): Promise<Gathered> {
  const { settings, status, tuning } = deps;
  const gathered = new Gathered(deps);
  const surplus = await surplusOf(deps, gathered, pace);
  const { files, movable, isShort } = surplus;
  const quietBytes = isShort ? 0 : settings.localBytes * tuning.quietShare;
  const fleeting = isShort ? [] : fleetingOf(movable, tuning.packBytesMin, tuning.fleetingMsMax);
  for (const topic of fleeting) movable.delete(topic);
  const quiet = quietOf(movable, tuning.packBytesMin, quietBytes);
  for (const topic of quiet) movable.delete(topic);
  status.backlogBytes =
    quiet.length + fleeting.length > 0 && movable.size === 0 ? 0 : surplus.bytes;
  if (surplus.bytes === 0 || movable.size === 0 || status.fence !== undefined) return gathered;
  // Going below the budget makes fewer and larger packs.
  const wantedBytes = surplus.bytes + settings.localBytes * tuning.roundExtraShare;
  const windowBytes = Math.min(wantedBytes, tuning.roundBytesMax);
  const take = async (topics: Iterable<Topic>, some: readonly LiveSegment[]): Promise<void> => {
    gathered.chosen = new Set(topics);
    for (const file of some) {
      if (gathered.plainBytes >= windowBytes || isFull(deps, gathered)) break;
      await scan(deps, file, gathered, pace);
      await pace.spend(indexCost(file));
    }
  };
  // With few topics in a round the files are read more often, which a leader that falls behind cannot afford.
  const behindBytes = Math.max(settings.localBytes, BEHIND_ROUNDS * tuning.roundBytesMax);
  if (!isShort && surplus.bytes <= behindBytes) {
    const oldest = await oldestOf(deps, surplus, windowBytes, pace);
    await take(largestOf(oldest.movable, settings.memoryBytes / 4 / memoryShare), oldest.files);
  }
  // The next records of the chosen topics may also be damaged.
  if (gathered.topics.size === 0) await take(movable.keys(), files);
  gathered.closeBlocks();
  while (gathered.fullBlocks > 0) await pace.after(gathered.compress());
  return gathered;
}

async function surplusOf(
  deps: BucketDependencies,
  gathered: Gathered,
  pace: Pace,
): Promise<Surplus> {
  const { replica, settings } = deps;
  const { log } = replica;
  const all = [...log.segments.all()];
  const sizeOf = (file: LiveSegment): number => (file.isDerived ? file.position : file.fileBytes);
  const total = all.reduce((sum, file) => sum + sizeOf(file), 0);
  let lack = log.space.reserve.times(2).minus(log.space.usable);
  // Full followers have stopped the writes, and only the leader can move records.
  if (replica.gate.fullVoters.length > 0 && lack.isBelow(log.space.reserve))
    lack = log.space.reserve;
  const isShort = lack.isPositive;
  if (total <= settings.localBytes && !isShort)
    return { files: [], bytes: 0, isShort: false, movable: new Map() };
  // Packing the segments that stay for readers of entries would free nothing.
  const lastIndex = Math.min(log.holds.spareIndex(), replica.appliedIndex);
  const files = all.filter((file) => file.isDerived && isReleased(file, lastIndex));
  const fixed = files.reduce((sum, file) => sum - file.position, total);
  const movable: Movable = new Map();
  let [resting, occupied] = [0, DiskBytes.NONE];
  for (const file of files) {
    const { plainBytes, disk } = log.reclaimer.resting(file, gathered.floorOf);
    [resting, occupied] = [resting + plainBytes, occupied.plus(disk)];
    lack = lack.minus(diskBytesOf(file).minus(disk));
    addMovable(deps, file, movable);
    await pace.spend(2 * indexCost(file));
  }
  const lackingBytes = occupied.isPositive ? Math.ceil(resting * lack.shareOf(occupied)) : 0;
  const bytes = Math.max(0, lackingBytes, fixed + resting - settings.localBytes);
  return { files, bytes: Math.min(resting, bytes), isShort, movable };
}

/** The oldest files that have `windowBytes` of the movable topics, and what each of these has in them. */
async function oldestOf(
  deps: BucketDependencies,
  surplus: Surplus,
  windowBytes: number,
  pace: Pace,
): Promise<Pick<Surplus, "files" | "movable">> {
  const files: LiveSegment[] = [];
  const movable: Movable = new Map();
  let sum = 0;
  for (const file of surplus.files) {
    if (sum >= windowBytes) break;
    const own: Movable = new Map();
    addMovable(deps, file, own);
    for (const [topic, bytes] of own) {
      if (!surplus.movable.has(topic)) continue;
      movable.set(topic, (movable.get(topic) ?? 0) + bytes);
      sum += bytes;
    }
    files.push(file);
    await pace.spend(indexCost(file));
  }
  return { files, movable };
}

/** A round has half of the memory. Its blocks exist twice while a pack is put together. */
const isFull = ({ settings, tuning }: BucketDependencies, gathered: Gathered): boolean =>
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
  deps: BucketDependencies,
  file: LiveSegment,
  gathered: Gathered,
  pace: Pace,
): Promise<void> {
  const { replica, status, tuning } = deps;
  const { reader, segments } = replica.log;
  try {
    let position = firstWanted(file, gathered);
    const from = position;
    while (position < file.position && segments.has(file) && !isFull(deps, gathered)) {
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

// Shortens the offset ranges of a topic's partitions, so that together they have about a given number of records. The
// offsets of a range with holes tell only how many records it has at most, so its records are counted.

import { browse, type Source } from "./browse.ts";
import type { PinnedTopic } from "./pinned-topic.ts";

/** The offsets `[from, to)` of a partition. */
interface Range {
  readonly partition: number;
  readonly from: number;
  readonly to: number;
}

interface Limit {
  readonly recordsMax: number;
  /** Whether the ranges keep their newest records, or their oldest. */
  readonly isNewest: boolean;
}

/** How far the records of a range are counted. */
interface Tally<T> {
  readonly range: T;
  at: number;
  isDone: boolean;
}

/** Bounds the memory of one step of a count. */
const STEP_RECORDS = 65_536;

/** Gives each partition an equal share of the limit, and shares out what some do not use. Rejects as `browse` does. */
export async function limitRanges<T extends Range>(
  source: Source & { readonly topic: PinnedTopic },
  ranges: readonly T[],
  limit: Limit,
): Promise<readonly T[]> {
  const { recordsMax, isNewest } = limit;
  const { topic } = source;
  const counts = ranges.map(({ partition, from, to }) => topic.recordCount(partition, from, to));
  const share = fairShare(counts, recordsMax);
  if (counts.every((count) => count <= share)) return ranges;
  const cut = (range: T, at: number): T =>
    isNewest ? { ...range, from: at } : { ...range, to: at };
  const hasAborted = ranges.some(({ from, to }, i) => counts[i] !== to - from);
  if (!hasAborted && !topic.broker.topicSettings(topic.id).mayHaveHoles)
    return ranges.map((range) => {
      const records = Math.min(range.to - range.from, share);
      return cut(range, isNewest ? range.to - records : range.from + records);
    });
  const tallies = ranges.map((range) => {
    const { from, to } = range;
    return { range, at: isNewest ? to : from, isDone: from >= to };
  });
  let open = tallies.filter(({ isDone }) => !isDone);
  for (let left = Math.max(recordsMax, open.length); open.length > 0 && left >= open.length; ) {
    const records = Math.min(Math.floor(left / open.length), STEP_RECORDS);
    for (const tally of open) left -= await countOn(source, tally, records, isNewest);
    open = open.filter(({ isDone }) => !isDone);
  }
  // A range is whole if only holes are left of it.
  for (const tally of open) {
    const beyond = { ...tally };
    if ((await countOn(source, beyond, 1, isNewest)) === 0) tally.at = beyond.at;
  }
  return tallies.map(({ range, at }) => cut(range, at));
}

/** Counts up to `limit` more records of a range, and returns their number. */
async function countOn(
  source: Source,
  tally: Tally<Range>,
  limit: number,
  isBackward: boolean,
): Promise<number> {
  const { partition, from, to } = tally.range;
  let hasLeft = false;
  const page = await browse(source, {
    from: new Map([[partition, tally.at]]),
    isBackward,
    limit,
    keep: ({ offset }) => {
      if (offset >= from && offset < to) return true;
      hasLeft = true;
      return undefined;
    },
    isSpent: () => hasLeft,
  });
  const { length } = page.items;
  const end = isBackward ? from : to;
  const reached = Math.min(Math.max(page.to.get(partition) ?? end, from), to);
  tally.at = length < limit ? end : reached;
  tally.isDone = tally.at === end;
  return length;
}

/** How many records each partition may give, so that all together give about `recordsMax`. */
function fairShare(counts: readonly number[], recordsMax: number): number {
  let left = recordsMax;
  const rising = counts.toSorted((one, other) => one - other);
  for (const [i, count] of rising.entries()) {
    const share = Math.max(1, Math.floor(left / (rising.length - i)));
    if (count > share) return share;
    left -= count;
  }
  return recordsMax;
}

// Names the records from behind a repair's cut that are gone for good: neither the log nor the saved file has them.

import { type BehindCut, partitionKey } from "../log/mod.ts";
import type { Topic, TopicsState } from "../topics/mod.ts";

/** The offsets `[from, to)`. */
export type Span = readonly [from: number, to: number];

/** Lost records of one partition: `[firstOffset, nextOffset)`. */
export interface LostRecords {
  readonly topic: string;
  readonly partition: number;
  readonly firstOffset: number;
  readonly nextOffset: number;
}

/** The last record of a partition that the log or the saved file has. No intact entry tells whether others followed it. */
export interface LastIntact {
  readonly topic: string;
  readonly partition: number;
  /** Null if it has none. */
  readonly offset: number | null;
}

/** The parts of a span that are in none of some others, which are ordered by their starts. */
export function* without([first, to]: Span, others: Iterable<Span>): Generator<Span> {
  let from = first;
  for (const [start, end] of others) {
    if (start >= to) break;
    if (start > from) yield [from, start];
    from = Math.max(from, end);
  }
  if (from < to) yield [from, to];
}

const inOrder = (spans: Span[]): Span[] => spans.sort(([one], [other]) => one - other);

/** Reads the records behind a cut. @param before The records that are lost before it. Returns all losses. */
export function lossesOf(
  state: TopicsState,
  behind: BehindCut,
  before: readonly LostRecords[],
): { readonly lost: LostRecords[]; readonly lastIntact: LastIntact[] } {
  const intact = intactSpans(behind);
  const holes = Map.groupBy(before, ({ topic, partition }) => `${topic} ${partition}`);
  const lost: LostRecords[] = [];
  const lastIntact: LastIntact[] = [];
  for (const topicId of new Set([
    ...Array.from(state.topics(), ({ id }) => id),
    ...behind.topics.keys(),
  ])) {
    const [known, later] = [state.byId(topicId), behind.topics.get(topicId)];
    const topic = known?.name ?? `recovered-${topicId}`;
    const isGone = known === undefined ? later?.isDeleted : known.mode !== "sealed";
    for (
      let partition = 0;
      !isGone && partition < (known ?? later ?? { partitions: 0 }).partitions;
      partition++
    ) {
      const key = partitionKey(topicId, partition);
      const start = Math.max(known?.startOffset[partition] ?? 0, later?.starts.get(partition) ?? 0);
      const end = Math.max(
        known?.writtenOffset[partition] ?? 0,
        (!later?.isDeleted && later?.ends.get(partition)) || 0,
      );
      const own = (holes.get(`${topic} ${partition}`) ?? []).map(
        (one): Span => [one.firstOffset, one.nextOffset],
      );
      const { aborted, undecided } = behind.salvage.uncommitted(key);
      const saved = (intact.get(key) ?? []).flatMap((span) => [...without(span, undecided)]);
      const accounted = inOrder([...decidedAtCut(known, partition), ...own, ...saved, ...aborted]);
      const gone = inOrder([...own, ...without([start, end], accounted)]);
      for (const [firstOffset, nextOffset] of gone)
        lost.push({ topic, partition, firstOffset, nextOffset });
      const empty = inOrder([
        ...gone,
        ...aborted,
        ...(known?.ranges.get(partition)?.aborted(start, end) ?? []),
      ]);
      const last = [...without([start, end], empty)].at(-1);
      lastIntact.push({ topic, partition, offset: last === undefined ? null : last[1] - 1 });
    }
  }
  return { lost, lastIntact };
}

/** The offsets before the cut, without those of the transactions that are open there. */
function decidedAtCut(topic: Topic | undefined, partition: number): Iterable<Span> {
  const ranges = topic?.ranges.get(partition);
  const open = ranges
    ?.after(topic?.nextOffset[partition] ?? 0)
    .filter(({ number }) => ranges.open.has(number))
    .map(({ first, next }): Span => [first, next]);
  return without([0, topic?.writtenOffset[partition] ?? 0], open ?? []);
}

/** The offsets of the intact records, by partition key. */
function intactSpans({ salvage }: BehindCut): ReadonlyMap<number, readonly Span[]> {
  const all = new Map<number, [from: number, to: number][]>();
  for (const { topicId, partition, firstOffset, baseOffset, count } of salvage.records()) {
    const spans = all.getOrInsertComputed(partitionKey(topicId, partition), () => []);
    const last = spans.at(-1);
    if (last?.[1] === firstOffset) last[1] = baseOffset + count;
    else spans.push([firstOffset, baseOffset + count]);
  }
  return all;
}

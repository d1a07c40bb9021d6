// Pages through random topics: skewed partitions, equal times, holes, large records, short and slow reads, and retention.

import { expect, test } from "bun:test";
import fc from "fast-check";
import { putRecord, type RecordSlice, recordSize } from "../../../../src/base/model/record.ts";
import { browse, type KeySearch, type Position } from "../../../../src/server/serving/browse.ts";
import { ReadScheduler } from "../../../../src/server/serving/read-scheduler.ts";
import { runs } from "../../../support/seeded.ts";

interface Stored {
  readonly partition: number;
  readonly offset: number;
  readonly timeMs: number;
  readonly isWanted: boolean;
  readonly bytes: Uint8Array;
}

const PARTITIONS = [0, 1, 2, 3];

const KEY = Uint8Array.of(1);

function encoded(size: number, key = KEY): Uint8Array {
  const bytes = new Uint8Array(recordSize(key.length, -1, size));
  putRecord(bytes, 0, key, undefined, new Uint8Array(size), 0, size);
  return bytes;
}

const [SMALL, LARGE] = [encoded(3), encoded(600_000)];
const OTHER = encoded(3, Uint8Array.of(2));

const worlds = fc.record({
  writes: fc.array(
    fc.record({
      partition: fc.constantFrom(0, 1, 2, 2, 2, 2, 2, 2),
      hole: fc.constantFrom(0, 0, 0, 0, 1, 7, 1_000_000),
      laterMs: fc.constantFrom(0, 0, 1, 50),
      isWanted: fc.boolean(),
      bytes: fc.constantFrom(0, 0, 0, 1),
    }),
    { maxLength: 120, size: "max" },
  ),
  limit: fc.integer({ min: 1, max: 30 }),
  budget: fc.constantFrom(0, 5, Infinity),
  readMax: fc.constantFrom(1, 3, 1000),
  isSlow: fc.boolean(),
  isFiltered: fc.boolean(),
  isBackward: fc.boolean(),
  /** Set for a search by key: one in so many partitions of a read gets a result. */
  setShare: fc.constantFrom(undefined, 1, 2, 4),
});

type World = typeof worlds extends fc.Arbitrary<infer T> ? T : never;

/** A topic with a world's records. @param onRead Runs during each read, and may raise `starts`. */
function topicOf(
  world: World,
  onRead: (starts: number[], ends: readonly number[]) => void = () => undefined,
) {
  const [starts, ends] = [PARTITIONS.map(() => 0), PARTITIONS.map(() => 0)];
  let timeMs = 0;
  const stored = world.writes.map(({ partition, hole, laterMs, isWanted, bytes }): Stored => {
    const offset = (ends[partition] ?? 0) + hole;
    ends[partition] = offset + 1;
    timeMs += laterMs;
    return {
      partition,
      offset,
      timeMs,
      isWanted: isWanted || !world.isFiltered,
      bytes: bytes ? LARGE : isWanted || !world.isFiltered ? SMALL : OTHER,
    };
  });
  const partition = (at: number) => ({
    startOffset: starts[at] ?? 0,
    nextOffset: ends[at] ?? 0,
    bytes: 0,
  });
  const read = (request: { partition: number; offset: number; maxRecords: number }) => {
    expect(request.offset).toBeWithin(starts[request.partition] ?? 0, ends[request.partition] ?? 0);
    const slices = stored
      .filter((one) => one.partition === request.partition && one.offset >= request.offset)
      .slice(0, Math.min(request.maxRecords, world.readMax))
      .map(
        ({ bytes, offset, timeMs: timestampMs }): RecordSlice => ({
          bytes,
          start: 0,
          end: bytes.length,
          baseOffset: offset,
          count: 1,
          timestampMs,
        }),
      );
    onRead(starts, ends);
    const batch = { slices, ...partition(request.partition) };
    return world.isSlow ? Promise.resolve(batch) : batch;
  };
  const source = { topic: { name: "t", partition, read }, reading: new ReadScheduler(() => false) };
  const { setShare } = world;
  const search: KeySearch | undefined =
    setShare === undefined
      ? undefined
      : {
          key: KEY,
          readSet: async (reads) => {
            // Retention during the read of one partition can overtake the next.
            const batches = reads.map((one, i) =>
              (reads.length - 1 - i) % setShare === 0 && one.offset >= (starts[one.partition] ?? 0)
                ? read(one)
                : undefined,
            );
            return { batches: await Promise.all(batches), passedBytes: 0 };
          },
        };
  const page = (from: Position, isBackward: boolean) =>
    browse(source, {
      from,
      isBackward,
      search,
      limit: world.limit,
      keep: ({ offset }, at) =>
        stored.find((one) => one.isWanted && one.partition === at && one.offset === offset),
      isSpent: (records) => records >= world.budget,
    });
  /** Pages to the end, or for a number of pages. */
  const walk = async (start: Position, isBackward: boolean, pagesMax = Infinity) => {
    const names: string[] = [];
    let from = start;
    const isOver = () =>
      [...from].every(([at, offset]) =>
        isBackward ? offset <= (starts[at] ?? 0) : offset >= (ends[at] ?? 0),
      );
    for (let pages = 0; pages < pagesMax && !isOver(); pages++) {
      const { items, to } = await page(from, isBackward);
      expect(to).not.toEqual(from);
      expect(items.length).toBeLessThanOrEqual(world.limit);
      names.push(...items.map(nameOf));
      from = to;
    }
    return { names, to: from };
  };
  const inOrder = stored
    .filter(({ isWanted }) => isWanted)
    .sort((a, b) => a.timeMs - b.timeMs || a.partition - b.partition || a.offset - b.offset);
  const beginning: Position = new Map(
    PARTITIONS.map((at) => [at, world.isBackward ? (ends[at] ?? 0) : 0]),
  );
  return { walk, starts, beginning, wanted: world.isBackward ? inOrder.reverse() : inOrder };
}

const nameOf = ({ partition, offset }: Stored): string => `${partition}:${offset}`;

test("pages give each record once and in order, and so do the pages back from any of them", () =>
  fc.assert(
    fc.asyncProperty(worlds, fc.nat(10), async (world, pages) => {
      const { walk, beginning, wanted } = topicOf(world);
      const there = await walk(beginning, world.isBackward, pages);
      const rest = await walk(there.to, world.isBackward);
      const back = await walk(there.to, !world.isBackward);

      expect([...there.names, ...rest.names]).toEqual(wanted.map(nameOf));
      expect(back.names).toEqual(there.names.toReversed());
    }),
    { numRuns: runs(150) },
  ));

test("retention during the reads repeats no record, and hides none that it keeps", () =>
  fc.assert(
    fc.asyncProperty(
      worlds,
      fc.array(fc.tuple(fc.nat(3), fc.constantFrom(0, 0, 1, 5, 1_000_000)), { size: "medium" }),
      async (world, deletions) => {
        const left = [...deletions];
        const { walk, beginning, wanted, starts } = topicOf(world, (firsts, ends) => {
          const [at, count] = left.pop() ?? [0, 0];
          firsts[at] = Math.min((firsts[at] ?? 0) + count, ends[at] ?? 0);
        });
        const { names } = await walk(beginning, world.isBackward);

        const isDue = (one: Stored) =>
          one.offset >= (starts[one.partition] ?? 0) || names.includes(nameOf(one));
        expect(names).toEqual(wanted.filter(isDue).map(nameOf));
      },
    ),
    { numRuns: runs(150) },
  ));

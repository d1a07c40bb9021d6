// Joins drawn topics in pages of drawn sizes, with appends between the pages, and compares the rows with a nested loop.
// The join's own sizes are drawn small, so that a hundred records take the paths of millions.

import { expect, test } from "bun:test";
import { JOIN_SIZES } from "../../../../src/query/operators/join.ts";
import { Prng } from "../../../support/prng.ts";
import { runs, seeds } from "../../../support/seeded.ts";
import {
  byArrival,
  DISORDER_MS,
  drawJoin,
  isLive,
  nestedLoop,
  pick,
  textOf,
} from "../../../support/streams/drawn-joins.ts";
import { joinInput, joinSpec, runJoinOver } from "../../../support/streams/run.ts";

const SIDES = ["left", "right"];

/** Two topics that grow. `visible` has the ends that a reader sees, which an open transaction holds back. */
class Topics {
  records = { left: [], right: [] };
  nowMs = 1000;

  constructor(random, { disorderMs = DISORDER_MS, hasTransactions = false } = {}) {
    Object.assign(this, { random, disorderMs, hasTransactions, keys: pick(random, [2, 10, 60]) });
    const ends = () => Array(1 + random.below(4)).fill(0);
    this.written = { left: ends(), right: ends() };
    this.visible = structuredClone(this.written);
  }

  append(count) {
    const { random } = this;
    const leftShare = pick(random, [0, 0.1, 0.5, 0.5, 0.5, 0.9, 1]);
    this.nowMs += 1;
    if (random.chance(0.05)) this.written[pick(random, SIDES)].push(0);
    for (let i = 0; i < count; i++) {
      const side = random.chance(leftShare) ? "left" : "right";
      const partition = random.below(this.written[side].length);
      // Markers of transactions and compaction leave holes.
      const offset = this.written[side][partition] + (random.chance(0.1) ? 2 : 0);
      this.written[side][partition] = offset + 1;
      this.nowMs += pick(random, [0, 0, 1, 3, 10]);
      const values = Array.from({ length: random.chance(0.1) ? random.below(4) : 1 }, (_, n) => ({
        id: `${side[0]}${this.records[side].length}.${n}`,
        k: random.chance(0.05) ? null : random.below(this.keys),
        ts: this.nowMs - random.below(this.disorderMs + 1),
      }));
      this.records[side].push({ partition, offset, timeMs: this.nowMs, values });
    }
    for (const side of SIDES) {
      this.records[side].sort(byArrival);
      this.visible[side] = this.written[side].map((end, partition) =>
        this.hasTransactions && random.chance(0.3) ? (this.visible[side][partition] ?? 0) : end,
      );
    }
  }

  inputs(from, to) {
    const inputOf = (side) =>
      joinInput(
        this.records[side],
        to[side].map((end, i) => ({
          from: from?.[side][i] ?? 0,
          to: end,
          hasHidden: (this.written[side][i] ?? 0) > end,
        })),
      );
    return { left: inputOf("left"), right: inputOf("right") };
  }

  expected(join, to) {
    const [lefts, rights] = SIDES.map((side) =>
      this.records[side]
        .filter(({ partition, offset }) => offset < (to[side][partition] ?? 0))
        .flatMap(({ values, ...record }) => values.map((value) => ({ ...record, ...value }))),
    );
    return nestedLoop(join, lefts, rights);
  }
}

const drawSizes = (random) =>
  random.chance(0.2)
    ? JOIN_SIZES
    : {
        lead: 1 + random.below(30),
        sweep: 1 + random.below(10),
        ordered: random.below(30),
        batch: 1 + random.below(40),
        pageReads: 1 + random.below(100),
      };

/** Reads all pages of one round. `cursor` is updated. */
function readRound(random, topics, join, sizes, cursor, between = () => undefined) {
  const to = structuredClone(topics.visible);
  const all = [];
  for (let pages = 0; ; pages++) {
    expect(pages).toBeLessThan(100_000);
    const size = () => pick(random, [1, 2, 7, 30, Infinity]);
    const limits = { left: size(), right: size() };
    const spec = joinSpec({ ...join, max_rows: pick(random, [undefined, undefined, 1, 5, 40]) });
    const page = { saved: cursor.saved, limits, sharesClock: true };
    const { rows, run } = runJoinOver(spec, topics.inputs(cursor.from, to), { page, sizes });
    const lefts = new Set(rows.flatMap(({ left }) => left?.id ?? []));
    expect(lefts.size).toBeLessThanOrEqual(limits.left);
    expect(rows.filter(({ left }) => left === null).length).toBeLessThanOrEqual(limits.right);
    expect(rows.length).toBeLessThanOrEqual(spec.max_rows ?? Infinity);
    all.push(...rows.map(textOf));
    Object.assign(cursor, JSON.parse(JSON.stringify(run.save())));
    if (run.isComplete) return { rows: all, to };
    between();
  }
}

test("all pages together have the rows of a nested loop, also over the records of later rounds", () => {
  for (const seed of seeds(runs(2400))) {
    const random = new Prng(seed);
    const [join, sizes] = [drawJoin(random), drawSizes(random)];
    // The records of a transaction that commits later can come before one that is already paired.
    const hasTransactions = join.dedupe !== "one_to_one";
    const topics = new Topics(random, { hasTransactions });
    const between = () => random.chance(0.05) && topics.append(random.below(6));
    const [cursor, found] = [{}, []];
    for (let round = 0; round < (isLive(join) ? 4 : 1); round++) {
      for (let i = random.below(4); i > 0; i--) topics.append(random.below(40));
      const { rows, to } = readRound(random, topics, join, sizes, cursor, between);
      found.push(...rows);
      const expected = topics.expected(join, to);

      expect({ seed, rows: found.toSorted() }).toEqual({ seed, rows: expected });
      const whole = runJoinOver(joinSpec(join), topics.inputs(undefined, to), { sizes });
      expect({ seed, rows: whole.rows.map(textOf).sort() }).toEqual({ seed, rows: expected });
    }
  }
}, 300_000);

test("pages leave out the same late records as one request", () => {
  for (const seed of seeds(runs(1600))) {
    const random = new Prng(seed);
    const join = { ...drawJoin(random), allowed_lateness_ms: random.below(20) };
    const [topics, sizes] = [new Topics(random, { disorderMs: 150 }), drawSizes(random)];
    for (let i = 0; i < 4; i++) topics.append(random.below(40));

    const { rows, to } = readRound(random, topics, join, sizes, {});

    const whole = runJoinOver(joinSpec(join), topics.inputs(undefined, to), { sizes });
    expect({ seed, rows: rows.sort() }).toEqual({ seed, rows: whole.rows.map(textOf).sort() });
  }
}, 300_000);

/** One record a millisecond on each side, where record n of the right side matches record n of the left one. */
const steady = (count, startMs, timeOf = (n) => n) =>
  Array.from({ length: count }, (_, n) => ({
    partition: 0,
    offset: n,
    timeMs: startMs + n,
    values: [{ k: n, ts: timeOf(n) }],
  }));

const WINDOWED = { size_ms: 10, allowed_lateness_ms: 10, left_field: "ts", right_field: "ts" };
const SMALL = { ...JOIN_SIZES, lead: 100, sweep: 20, ordered: 250 };

test.each([
  ["were appended together", 0, 0, (n) => n, 5000],
  ["were appended left first", 0, 10_000, (n) => n, 5000],
  ["were appended right first", 10_000, 0, (n) => n, 5000],
  ["have one time far in the future", 0, 10_000, (n) => (n === 700 ? 1e12 : n), 4999],
])(
  "a join with lateness holds only its window if the topics %s",
  (_, leftMs, rightMs, timeOf, pairs) => {
    const ranges = [{ from: 0, to: 5000 }];
    const inputs = {
      left: joinInput(steady(5000, leftMs, timeOf), ranges),
      right: joinInput(steady(5000, rightMs), ranges),
    };
    const spec = joinSpec({ ...WINDOWED, type: "full" });
    let most = 0;

    const { rows, run } = runJoinOver(spec, inputs, {
      sizes: SMALL,
      onRow: ({ left, right }) => {
        most = Math.max(most, left.held.length + right.held.length);
      },
    });

    expect(rows.filter(({ left, right }) => left && right)).toHaveLength(pairs);
    expect(run.left.late + run.right.late).toBe(0);
    expect(most).toBeLessThan(1000);
  },
);

test.each([
  ["event times", WINDOWED, 969],
  ["append times", { size_ms: 10, allowed_lateness_ms: undefined }, 989],
])("with %s the last cursor keeps only the records that can still match", (_, window, first) => {
  const records = steady(1000, 0);
  let cursor = { from: { left: [0], right: [0] } };
  for (let isComplete = false; !isComplete; ) {
    const inputOf = (side) => joinInput(records, [{ from: cursor.from[side][0], to: 1000 }]);
    const page = { saved: cursor.saved, limits: { left: 7, right: 7 }, sharesClock: true };
    const inputs = { left: inputOf("left"), right: inputOf("right") };
    const { run } = runJoinOver(joinSpec(window), inputs, { page });
    cursor = run.save();
    ({ isComplete } = run);
  }

  expect(cursor.from).toEqual({ left: [first], right: [first] });
  expect(cursor.saved.left).toMatchObject({ closed: {}, late: {}, matched: {} });
});

// Runs queries and joins over records in memory, like the HTTP routes do over the log.

import {
  compileJoin,
  compileQuery,
  type Fields,
  JoinRun,
  QueryRun,
  type StreamLimits,
  type StreamRecord,
  type Value,
} from "../../../src/query/operators/mod.ts";

/** Query limits so high that no small test reaches them. */
export const WIDE: StreamLimits = {
  groupsMax: 100_000,
  stateBytesMax: 1 << 28,
  pairsMax: 10_000_000,
};

/** A test record with its append time. Its position in the list of records is its offset. */
export interface TimedRecord {
  readonly record: Fields;
  readonly appendMs: number;
  readonly partition?: number;
}

export const timed = (records: readonly Fields[], appendMs = 0): TimedRecord[] =>
  records.map((record) => ({ record, appendMs }));

/** Builds a query's input record in partition 0, without a key. */
export const recordOf = (value: Fields, timeMs = 0, offset = 0): StreamRecord => ({
  value,
  key: null,
  headers: {},
  partition: 0,
  offset,
  timeMs,
});

/** Runs a query over records in memory. Throws if the query is refused. */
export function runQuery(
  spec: Parameters<typeof compileQuery>[0],
  records: readonly TimedRecord[],
  limits = WIDE,
) {
  const plan = compileQuery(spec);
  if (!plan.ok) throw plan.error;
  const rows: Fields[] = [];
  const aggregates: Record<string, Value>[] = [];
  const run = new QueryRun(plan.value, limits, {
    row: (row) => rows.push(row),
    aggregate: (row) => aggregates.push(row),
  });
  let consumed = 0;
  for (const { record, appendMs, partition = 0 } of records) {
    if (run.isFull) break;
    const refusal = run.take({ ...recordOf(record, appendMs, consumed), partition });
    if (refusal !== undefined) throw refusal;
    consumed += 1;
  }
  for (const _ of run.finish());
  return { rows, aggregates, consumed, counts: run.counts, matched: run.matched, run };
}

/** Completes a partial join specification with default values. */
export function joinSpec(
  spec: Partial<Parameters<typeof compileJoin>[0]>,
): Parameters<typeof compileJoin>[0] {
  return {
    left_keys: ["k"],
    right_keys: ["k"],
    type: "inner",
    size_ms: 1000,
    left_first: false,
    allowed_lateness_ms: 0,
    keeps_ties: true,
    dedupe: "none",
    left_fields: [],
    right_fields: [],
    max_rows: 5000,
    missing_as: "null",
    ...spec,
  };
}

/** Runs a join over records in the order of their append times, the left side first on a tie. Throws if the join is refused. */
export function runJoin(
  spec: Parameters<typeof compileJoin>[0],
  left: readonly TimedRecord[],
  right: readonly TimedRecord[],
  limits = WIDE,
) {
  const plan = compileJoin(spec);
  if (!plan.ok) throw plan.error;
  const run = new JoinRun(plan.value, limits);
  for (let l = 0, r = 0; l < left.length || r < right.length; ) {
    const [a, b] = [left[l], right[r]];
    const isLeft = a !== undefined && (b === undefined || a.appendMs <= b.appendMs);
    const side = isLeft ? "left" : "right";
    const { record, appendMs, partition = 0 } = (isLeft ? a : b)!;
    const refusal = run.take(side, {
      ...recordOf(record, appendMs, isLeft ? l++ : r++),
      partition,
    });
    if (refusal !== undefined) throw refusal;
  }
  const pairs = run.pairs();
  const rows = [];
  for (;;) {
    const { done, value } = pairs.next();
    if (done === true) {
      if (value !== undefined) throw value;
      return { rows, run };
    }
    if (value !== undefined) rows.push(value);
  }
}

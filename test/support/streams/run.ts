// Runs queries and joins over records in memory, like the HTTP routes do over the log.

import { JOIN_SIZES } from "../../../src/query/operators/join.ts";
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
    max_rows: undefined,
    missing_as: "null",
    ...spec,
  };
}

/**
 * One side of a join over records in memory, in the order in which a query process would read them.
 * A record has its `partition`, `offset` and `timeMs`, and the objects that it decodes to as `values`.
 */
export function joinInput(records, ranges) {
  const parts = ranges.map(({ from, ...range }, partition) => ({
    ...range,
    partition,
    position: from,
    get isAtEnd() {
      return this.position >= this.to;
    },
  }));
  const left = records.filter(({ partition, offset }) => {
    const part = parts[partition];
    return part !== undefined && offset >= part.position && offset < part.to;
  });
  let at = 0;
  return {
    parts,
    isWhole: false,
    next: () => left[at],
    read(take) {
      const { values, partition, offset, timeMs } = left[at++];
      for (const value of values) take({ ...recordOf(value, timeMs, offset), partition });
      parts[partition].position = offset + 1;
    },
  };
}

/** Runs a join, or a page of it, over two inputs. Throws if the join is refused. */
export function runJoinOver(spec, inputs, { limits = WIDE, page, sizes = JOIN_SIZES, onRow } = {}) {
  const plan = compileJoin(spec);
  if (!plan.ok) throw plan.error;
  const rows = [];
  const row = (one) => {
    rows.push(one);
    onRow?.(run);
  };
  const output = { isFull: false, row };
  const run = new JoinRun(plan.value, limits, inputs, output, page, sizes);
  const refusal = run.run();
  if (refusal !== undefined) throw refusal;
  return { rows, run };
}

/** Runs a join over two lists of records. */
export function runJoin(
  spec: Parameters<typeof compileJoin>[0],
  left: readonly TimedRecord[],
  right: readonly TimedRecord[],
  limits = WIDE,
) {
  const inputOf = (list) => {
    const records = list.map(({ record, appendMs, partition = 0 }, offset) => ({
      values: [record],
      timeMs: appendMs,
      partition,
      offset,
    }));
    const partitions = 1 + Math.max(0, ...records.map(({ partition }) => partition));
    const ranges = Array.from({ length: partitions }, () => ({ from: 0, to: list.length }));
    return joinInput(records, ranges);
  };
  return runJoinOver(spec, { left: inputOf(left), right: inputOf(right) }, { limits });
}

// Groups a query's records and aggregates them per time window. The aggregation's state is limited in groups and in bytes.
// Records are in the same group when the `group_by` fields have equal values of the same type; a missing field counts as
// null.

import { fail, type Result, succeed } from "../../base/lib/result.ts";
import { nearestOf } from "../../base/lib/text/nearest.ts";
import type { Refusal } from "../../base/model/errors.ts";
import type { Accumulator } from "./accumulators.ts";
import { identityOf, keyText, type Value } from "./compare.ts";
import { limitExceeded, type StreamLimits } from "./limits.ts";
import { compileMeasures, type Measure, type MeasureSpec, takeAll } from "./measures.ts";
import { compileOrder, type Order, type OrderField } from "./order.ts";
import { type CompilePath, compilePaths, invalid, type Read, setField } from "./path.ts";
import { type Condition, compileConditions, type Predicate } from "./predicate.ts";
import { type Ranked, Ranking } from "./ranking.ts";
import type { StreamRecord } from "./record.ts";
import { NewestTimes } from "./time.ts";
import { compileWindow, firstStart, type Window, type WindowSpec } from "./window.ts";

/** Maximum number of `group_by` fields in one query. */
export const GROUP_FIELDS_MAX = 32;

/** The grouping and aggregation of a query, as its HTTP request specifies them. */
export interface AggregateSpec {
  readonly group_by?: readonly string[] | undefined;
  readonly measures?: readonly MeasureSpec[] | undefined;
  /** Filter conditions on the aggregated rows, like SQL's `HAVING`. */
  readonly having?: readonly Condition[] | undefined;
  readonly order_by?: readonly OrderField[] | undefined;
  readonly limit?: number | undefined;
}

/** The compiled grouping and aggregation of a query. */
export interface Aggregation {
  readonly names: readonly string[];
  readonly reads: readonly Read[];
  readonly measures: readonly Measure[];
  readonly window: Window | undefined;
  readonly wants: Predicate<RowKey>;
  readonly order: Order<RowKey>;
  readonly groupsMax: number;
}

type RankedCell = RowKey & Ranked & { readonly number: number };

/** Compiles the grouping and aggregation of a query, with or without time windows. The filters of measures add to `warnings`. */
export function compileAggregation(
  spec: AggregateSpec,
  windowSpec: WindowSpec | undefined,
  warnings: string[],
): Result<Aggregation, Refusal> {
  const names = spec.group_by ?? [];
  const reads = compilePaths(names, "aggregate.group_by");
  if (!reads.ok) return reads;
  const measures = compileMeasures(spec.measures ?? [], warnings);
  if (!measures.ok) return measures;
  const window = windowSpec === undefined ? undefined : compileWindow(windowSpec);
  if (window?.ok === false) return window;
  const parts = { names, reads: reads.value, measures: measures.value, window: window?.value };
  const compile = columnCompiler(parts);
  const wants = compileConditions(spec.having ?? [], "aggregate.having", compile);
  if (!wants.ok) return wants;
  const order = compileOrder(spec.order_by ?? [], "aggregate.order_by", compile);
  if (!order.ok) return order;
  const groupsMax = spec.limit ?? Number.POSITIVE_INFINITY;
  return succeed({ ...parts, wants: wants.value, order: order.value, groupsMax });
}

/** Resolves column names in an aggregation's result: aggregates, `group_by` fields, and the start and end of the time window. */
function columnCompiler({
  names,
  measures,
  window,
}: Pick<Aggregation, "names" | "measures" | "window">): CompilePath<RowKey> {
  const columns = new Map<string, Read<RowKey>>();
  for (const [i, name] of names.entries()) columns.set(name, ({ group }) => group.values[i]);
  if (window !== undefined) {
    columns.set("window_start_ms", ({ cell }) => cell.firstMs);
    columns.set("window_end_ms", ({ cell }) => endOf(cell, window));
  }
  for (const [i, { name }] of measures.entries())
    columns.set(name, ({ cell }) => cell.accumulators[i]?.result());
  return (name, parameter) => {
    const read = columns.get(name);
    if (read !== undefined) return succeed(read);
    const nearest = nearestOf(name.slice(0, NAME_CHARS_MAX), columns.keys());
    return fail(
      invalid(parameter, `must name a measure or a field of group_by; the nearest is ${nearest}`),
    );
  };
}

const NAME_CHARS_MAX = 64;

/** The aggregate state of one group in one time window. `firstMs` is the window's start; in a session window, `lastMs` is its newest time. */
interface Cell {
  firstMs: number;
  lastMs: number;
  accumulators: Accumulator[];
}

/** Identifies a row of an aggregation's result: one group in one time window. */
interface RowKey {
  readonly group: Group;
  readonly cell: Cell;
}

/** The end of a time window. A session window ends when its inactivity gap has passed. */
const endOf = ({ firstMs, lastMs }: Cell, { kind, sizeMs }: Window): number =>
  (kind === "session" ? lastMs : firstMs) + sizeMs;

interface Group {
  readonly values: readonly Value[];
  /** The group's aggregate state by window start time; without windows, one entry at 0. Not used for session windows. */
  readonly cells: Map<number, Cell>;
  /** The group's session windows, sorted by time. The gap between two open sessions is longer than `gap_ms`. */
  readonly sessions: Cell[];
}

/** Approximate memory in bytes of an aggregation's group, of its state in one window, and of an accumulator. Measured with 100,000 of each. */
const GROUP_BYTES = 400;
const CELL_BYTES = 200;
const ACCUMULATOR_BYTES = 200;

/** Number of result rows that are processed before the generator yields to other work: some ten microseconds. */
const STEPS_PER_YIELD = 256;

/** One row of an aggregation's result. */
export type AggregateRow = Record<string, Value>;

/** The state of a query's aggregation while records are being added. */
export class Aggregates {
  readonly #plan: Aggregation;
  #ranking: Ranking<RankedCell> | undefined;
  readonly #limits: StreamLimits;
  readonly #groups = new Map<string, Group>();
  /** The groups of a single field by its text, which is quicker to look up than an identity that must first be built. */
  readonly #byText = new Map<string, Group>();
  readonly #cellBytes: number;
  #cells = 0;
  #bytes = 0;
  readonly #newest = new NewestTimes();
  /** Number of late records, which were left out of a time window because it was already closed. */
  late = 0;
  /** Number of records without a valid timestamp, which belong to no time window. */
  withoutTime = 0;
  /** Number of values that an aggregate function cannot use, such as texts for a sum. Known once all rows were returned. */
  notMeasured = 0;

  constructor(plan: Aggregation, limits: StreamLimits) {
    this.#plan = plan;
    this.#limits = limits;
    this.#cellBytes = CELL_BYTES + plan.measures.length * ACCUMULATOR_BYTES;
    // Without `group_by` there is always one group, even without records.
    if (plan.window === undefined && plan.names.length === 0) this.#cell(this.#newGroup("", []), 0);
  }

  /** Number of groups in the aggregation, counted once per time window. */
  get size(): number {
    return this.#cells;
  }

  /** Adds a record to the aggregation. Returns a refusal when a limit is exceeded. */
  take(record: StreamRecord): Refusal | undefined {
    const { window } = this.#plan;
    if (window === undefined) {
      this.#add(this.#cell(this.#group(record), 0), record, record.timeMs);
      return this.#refusal();
    }
    const timeMs = window.times.of(record);
    if (timeMs === undefined) {
      this.withoutTime += 1;
      return undefined;
    }
    const { latenessMs } = window;
    // The watermark: time windows that ended at or before this time are closed for the record's partition.
    const closedMs =
      latenessMs === undefined
        ? undefined
        : this.#newest.advance(record.partition, timeMs) - latenessMs;
    if (window.kind === "session") {
      const cell = this.#session(this.#group(record), window, timeMs, closedMs);
      if (cell === undefined) this.late += 1;
      else this.#add(cell, record, timeMs);
      return this.#refusal();
    }
    const first = firstStart(window, timeMs);
    // The hop of a hopping window may be longer than its size. Then a record's time can fall between two windows.
    if (first > timeMs) return undefined;
    const firstOpen =
      closedMs === undefined ? first : Math.max(first, firstStart(window, closedMs));
    if (firstOpen > first) this.late += 1;
    if (firstOpen > timeMs) return undefined;
    const group = this.#group(record);
    for (let start = firstOpen; start <= timeMs; start += window.hopMs)
      this.#add(this.#cell(group, start), record, timeMs);
    return this.#refusal();
  }

  /**
   * Yields the aggregated rows in the requested order, otherwise by window and in the order in which the groups appeared.
   * Sometimes yields undefined, so that the caller can let other work run.
   */
  *rows(): Generator<AggregateRow | undefined> {
    const { window, wants, order, groupsMax } = this.#plan;
    const first = new Ranking<RankedCell>(
      order,
      groupsMax,
      (a, b) => a.cell.firstMs - b.cell.firstMs || a.number - b.number,
    );
    this.#ranking = first;
    let number = 0;
    for (const group of this.#groups.values()) {
      const cells = window?.kind === "session" ? group.sessions : group.cells.values();
      for (const cell of cells) {
        for (const { unused } of cell.accumulators) this.notMeasured += unused;
        const place = { group, cell };
        number += 1;
        if (wants(place)) first.add({ ...place, rank: order.rankOf(place), number, holders: 0 });
        if (number % STEPS_PER_YIELD === 0) yield undefined;
      }
    }
    for (const place of first.drain()) yield place && this.#row(place.group, place.cell);
  }

  /** After `rows`: whether the strings of a key of `order_by` were ordered as numbers. */
  isNumeric(key: number): boolean {
    return this.#ranking?.isNumeric(key) === true;
  }

  #row({ values }: Group, cell: Cell): AggregateRow {
    const { names, measures, window } = this.#plan;
    const group: Record<string, Value> = {};
    const shown: string[] = [];
    for (const [i, name] of names.entries()) {
      const value = values[i] ?? null;
      setField(group, name, value);
      shown.push(`${name}=${keyText(value)}`);
    }
    const row: AggregateRow = { key: shown.join("|"), group };
    if (window !== undefined) {
      setField(row, "window_start_ms", cell.firstMs);
      setField(row, "window_end_ms", endOf(cell, window));
    }
    for (const [i, { name }] of measures.entries())
      setField(row, name, cell.accumulators[i]?.result() ?? null);
    return row;
  }

  #group(record: StreamRecord): Group {
    const { reads } = this.#plan;
    const text = reads.length === 1 ? reads[0]?.(record) : undefined;
    const known = typeof text === "string" ? this.#byText.get(text) : undefined;
    if (known !== undefined) return known;
    const values = reads.map((read) => read(record) ?? null);
    const identity =
      values.length === 1 ? identityOf(values[0] as Value) : values.map(identityOf).join("");
    const group = this.#groups.get(identity) ?? this.#newGroup(identity, values);
    if (typeof text === "string") this.#byText.set(text, group);
    return group;
  }

  #newGroup(identity: string, values: readonly Value[]): Group {
    const group: Group = { values, cells: new Map(), sessions: [] };
    this.#groups.set(identity, group);
    this.#bytes += GROUP_BYTES + 4 * identity.length;
    return group;
  }

  #cell(group: Group, start: number): Cell {
    const known = group.cells.get(start);
    if (known !== undefined) return known;
    const cell = this.#newCell(start);
    group.cells.set(start, cell);
    return cell;
  }

  #newCell(firstMs: number): Cell {
    this.#cells += 1;
    this.#bytes += this.#cellBytes;
    return {
      firstMs,
      lastMs: firstMs,
      accumulators: this.#plan.measures.map(({ make }) => make()),
    };
  }

  /**
   * Finds a group's session window for a time. Creates or extends a session if necessary, and merges it with the next session if the gap
   * closes. Undefined when the time is too late: a session is closed when no record from `closedMs` on could extend it.
   */
  #session(
    { sessions }: Group,
    { sizeMs: gapMs }: Window,
    timeMs: number,
    closedMs = Number.NEGATIVE_INFINITY,
  ): Cell | undefined {
    let low = 0;
    for (let high = sessions.length; low < high; ) {
      const middle = (low + high) >> 1;
      if ((sessions[middle] as Cell).lastMs + gapMs < Math.max(timeMs, closedMs)) low = middle + 1;
      else high = middle;
    }
    const found = sessions[low];
    if (found === undefined || found.firstMs > timeMs + gapMs) {
      if (timeMs + gapMs < closedMs) return undefined;
      const made = this.#newCell(timeMs);
      sessions.splice(low, 0, made);
      return made;
    }
    found.firstMs = Math.min(found.firstMs, timeMs);
    found.lastMs = Math.max(found.lastMs, timeMs);
    // Sessions that are closed for another partition can lie closer together than the gap.
    for (let next = sessions[low + 1]; next !== undefined; next = sessions[low + 1]) {
      if (next.firstMs > found.lastMs + gapMs) break;
      found.firstMs = Math.min(found.firstMs, next.firstMs);
      found.lastMs = Math.max(found.lastMs, next.lastMs);
      for (const [i, accumulator] of found.accumulators.entries()) {
        const other = next.accumulators[i];
        if (other !== undefined) accumulator.merge(other);
      }
      sessions.splice(low + 1, 1);
      this.#cells -= 1;
      this.#bytes -= this.#cellBytes;
    }
    return found;
  }

  #add({ accumulators }: Cell, record: StreamRecord, timeMs: number): void {
    this.#bytes += takeAll(this.#plan.measures, accumulators, record, timeMs);
  }

  #refusal(): Refusal | undefined {
    const { groupsMax, stateBytesMax } = this.#limits;
    if (this.#cells > groupsMax) return limitExceeded("groups", groupsMax);
    if (this.#bytes > stateBytesMax) return limitExceeded("state_bytes", stateBytesMax);
    return undefined;
  }
}

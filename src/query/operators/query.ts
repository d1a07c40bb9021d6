// A query over records that the caller passes one by one: it filters them, and returns rows and aggregates.

import { fail, type Result, succeed } from "../../base/lib/result.ts";
import type { Refusal } from "../../base/model/errors.ts";
import {
  type AggregateRow,
  type AggregateSpec,
  Aggregates,
  type Aggregation,
  compileAggregation,
} from "./aggregate.ts";
import type { Fields } from "./compare.ts";
import { limitExceeded, type StreamLimits } from "./limits.ts";
import { fieldsIn, MissingFields, warningsOfShares } from "./omissions.ts";
import { compileOrder, type Order, type OrderField } from "./order.ts";
import { compilePath, invalid } from "./path.ts";
import { type Condition, compileFilter, type Predicate } from "./predicate.ts";
import { compileProjection, type Project } from "./project.ts";
import { type Ranked, Ranking } from "./ranking.ts";
import { memoryOf, type StreamRecord } from "./record.ts";
import { compileUnnest, type Unnest } from "./unnest.ts";
import { WatchedFields } from "./watched-fields.ts";
import type { WindowSpec } from "./window.ts";

/** A query without its input topic, as its HTTP request specifies it. */
export interface QuerySpec {
  readonly unnest?: string | undefined;
  readonly filter?: readonly Condition[] | undefined;
  readonly window?: WindowSpec | undefined;
  readonly aggregate?: AggregateSpec | undefined;
  readonly transform?:
    | {
        readonly left_fields?: readonly string[] | undefined;
        readonly order_by?: readonly OrderField[] | undefined;
        readonly emit_rows?: number | undefined;
      }
    | undefined;
}

/** The compiled plan of a query over a topic. */
export interface QueryPlan {
  readonly unnest: Unnest | undefined;
  readonly wants: Predicate;
  /** The filter adds its warnings to this list while it runs. */
  readonly warnings: readonly string[];
  readonly watched: WatchedFields;
  readonly missing: MissingFields;
  /** Judged by the records before they are split. */
  readonly missingList: MissingFields;
  readonly project: Project;
  /** The sort order of the query's rows; undefined when they stay in the order of the records. */
  readonly order: Order | undefined;
  readonly rowsMax: number;
  /** The query's grouping and aggregate functions; undefined when the query does not aggregate. */
  readonly aggregation: Aggregation | undefined;
}

/** Validates the definition of a query, and compiles it into a plan. */
export function compileQuery(spec: QuerySpec): Result<QueryPlan, Refusal> {
  const isAggregated = spec.aggregate !== undefined || spec.window !== undefined;
  const {
    left_fields: fields = [],
    order_by: orderBy,
    emit_rows: rowsMax = isAggregated && orderBy === undefined ? 0 : Infinity,
  } = spec.transform ?? {};
  if (orderBy !== undefined && rowsMax === 0)
    return fail(invalid("transform.order_by", "needs emit_rows above 0"));
  const unnest = spec.unnest === undefined ? undefined : compileUnnest(spec.unnest, "unnest");
  if (unnest?.ok === false) return unnest;
  const warnings: string[] = [];
  const wants = compileFilter(spec.filter ?? [], "filter", warnings);
  if (!wants.ok) return wants;
  const project = compileProjection(fields, "transform.left_fields");
  if (!project.ok) return project;
  const order =
    orderBy === undefined ? undefined : compileOrder(orderBy, "transform.order_by", compilePath);
  if (order?.ok === false) return order;
  const aggregation = isAggregated
    ? compileAggregation(spec.aggregate ?? {}, spec.window, warnings)
    : undefined;
  if (aggregation?.ok === false) return aggregation;
  return succeed({
    unnest: unnest?.value,
    wants: wants.value,
    warnings,
    watched: new WatchedFields(spec.filter, spec.aggregate, orderBy),
    missing: new MissingFields(neededFieldsOf(spec), otherFieldsOf(spec)),
    missingList: new MissingFields([spec.unnest], []),
    project: project.value,
    order: order?.value,
    rowsMax,
    aggregation: aggregation?.value,
  });
}

const neededFieldsOf = ({ window, aggregate }: QuerySpec): (string | undefined)[] => [
  window?.field,
  ...(aggregate?.group_by ?? []),
  ...(aggregate?.measures ?? []).map(({ field }) => field),
];

const otherFieldsOf = ({ filter, aggregate, transform }: QuerySpec): string[] => [
  ...fieldsIn(filter),
  ...(aggregate?.measures ?? []).flatMap((measure) => fieldsIn(measure.filter)),
  ...(transform?.left_fields ?? []),
  ...(transform?.order_by ?? []).map(({ field }) => field),
];

/** Receives the results of a query. */
export interface QueryOutput {
  row(row: Fields): void;
  aggregate(row: AggregateRow): void;
}

/** A result row that a query buffers for sorting until all records were read. */
interface RankedRow extends Ranked {
  readonly row: Fields;
  readonly number: number;
  readonly bytes: number;
}

/** Maximum number of list items into which `unnest` may split one record. That many take a few milliseconds, without a pause. */
const ITEMS_MAX = 10_000;

/** Approximate bytes of a row that is buffered for sorting, besides its fields. */
const ROW_BYTES = 300;

/** The state of a running query: takes records one by one, and produces rows and aggregates. */
export class QueryRun {
  readonly #plan: QueryPlan;
  readonly #limits: StreamLimits;
  readonly #output: QueryOutput;
  readonly #aggregates: Aggregates | undefined;
  readonly #ranked: Ranking<RankedRow> | undefined;
  #rankedBytes = 0;
  /** Number of records that passed the query's filter. With `unnest`, each list item counts as one record. */
  matched = 0;
  rows = 0;
  /** Number of matching records beyond the row limit `emit_rows`, counted when the query reads on to aggregate or sort. */
  rowsLeftOut = 0;

  constructor(plan: QueryPlan, limits: StreamLimits, output: QueryOutput) {
    const { aggregation, order, rowsMax } = plan;
    this.#plan = plan;
    this.#limits = limits;
    this.#output = output;
    this.#aggregates = aggregation && new Aggregates(aggregation, limits);
    this.#ranked =
      order &&
      new Ranking<RankedRow>(
        order,
        rowsMax,
        (a, b) => a.number - b.number,
        ({ bytes }) => {
          this.#rankedBytes -= bytes;
        },
      );
  }

  /** Whether the result depends on all records, because the query aggregates or orders them. */
  get readsAll(): boolean {
    return this.#aggregates !== undefined || this.#ranked !== undefined;
  }

  /**
   * Whether the query needs no more records: it has all rows, which are in the order of the records, and computes no
   * aggregates. The next page starts after the record of the last row, so the rows do not depend on the page size.
   */
  get isFull(): boolean {
    return !this.readsAll && this.#plan.rowsMax > 0 && this.rows >= this.#plan.rowsMax;
  }

  /** The refusal of a query that has read a whole topic, if a field that it needs was in no record, or in none of the items. */
  get unknownField(): Refusal | undefined {
    const { unnest, missing, missingList } = this.#plan;
    if (unnest === undefined) return missing.refusal();
    return missing.hasRecords ? missing.refusal("items") : missingList.refusal();
  }

  /** Feeds a record to the query. @returns a refusal when a limit is exceeded. */
  take(record: StreamRecord): Refusal | undefined {
    const { unnest } = this.#plan;
    if (unnest === undefined) return this.#takeOne(record);
    this.#plan.missingList.take(record);
    let items = 0;
    for (const value of unnest(record.value)) {
      items += 1;
      if (items > ITEMS_MAX) return limitExceeded("items", ITEMS_MAX);
      record.value = value;
      const refusal = this.#takeOne(record);
      if (refusal !== undefined) return refusal;
    }
    return undefined;
  }

  /**
   * Passes a query's sorted rows and its aggregates to the output, once all records were added. Yields after each step, so
   * that the caller can let other work run.
   */
  *finish(): Generator<undefined> {
    for (const ranked of this.#ranked?.drain() ?? []) {
      if (ranked !== undefined) this.#emit(ranked.row);
      yield undefined;
    }
    for (const row of this.#aggregates?.rows() ?? []) {
      if (row !== undefined) this.#output.aggregate(row);
      yield undefined;
    }
  }

  /** Warnings for the client about the times and values of the queried records. */
  get warnings(): readonly string[] {
    const { warnings, aggregation, watched, missing, missingList } = this.#plan;
    return [
      ...missingList.warnings(),
      ...missing.warnings(),
      ...warnings,
      ...(aggregation?.window?.times.warnings ?? []),
      ...watched.warnings({
        row: (key) => this.#ranked?.isNumeric(key) === true,
        group: (key) => this.#aggregates?.isNumeric(key) === true,
        measure: (at) => aggregation?.measures[at]?.kind.isNumber === true,
      }),
      ...warningsOfShares(this.counts, this.matched),
    ];
  }

  /** The counters for the `stats` field of the query's reply. */
  get counts(): {
    readonly groups: number;
    readonly late: number;
    readonly withoutTime: number;
    readonly notMeasured: number;
  } {
    const { size: groups = 0, late = 0, withoutTime = 0, notMeasured = 0 } = this.#aggregates ?? {};
    return { groups, late, withoutTime, notMeasured };
  }

  #takeOne(record: StreamRecord): Refusal | undefined {
    const { wants, order, project, rowsMax } = this.#plan;
    this.#plan.watched.take(record);
    this.#plan.missing.take(record);
    if (!wants(record)) return undefined;
    this.matched += 1;
    if (order !== undefined) {
      const refusal = this.#rank(record, order);
      if (refusal !== undefined) return refusal;
    } else if (rowsMax > 0) {
      this.#emit(project(record));
    }
    return this.#aggregates?.take(record);
  }

  #emit(row: Fields): void {
    // One stored record can contain several objects. A query that neither aggregates nor sorts returns all of them, so
    // there may be a few more rows than requested.
    if (this.rows < this.#plan.rowsMax || !this.readsAll) {
      this.rows += 1;
      this.#output.row(row);
    } else {
      this.rowsLeftOut += 1;
    }
  }

  #rank(record: StreamRecord, order: Order): Refusal | undefined {
    const row = this.#plan.project(record);
    const rank = order.rankOf(record);
    const bytes = rank.reduce<number>(
      (sum, value) => sum + memoryOf(value),
      ROW_BYTES + memoryOf(row),
    );
    this.#rankedBytes += bytes;
    this.#ranked?.add({ row, rank, number: this.matched, bytes, holders: 0 });
    if (this.matched > this.#plan.rowsMax) this.rowsLeftOut += 1;
    const { stateBytesMax } = this.#limits;
    return this.#rankedBytes > stateBytesMax
      ? limitExceeded("state_bytes", stateBytesMax)
      : undefined;
  }
}

// Samples the fields that a query adds up or orders, and warns of strings that it cannot read as their quantity.

import { writeJson } from "../../base/lib/json/json.ts";
import { timeInText } from "../../base/lib/text/time-text.ts";
import { isNumber } from "./compare.ts";
import type { MeasureSpec } from "./measures.ts";
import type { OrderField } from "./order.ts";
import { compilePath, isFields, type Read } from "./path.ts";
import type { Condition } from "./predicate.ts";
import { READ_CHARS_MAX } from "./readings.ts";
import type { StreamRecord } from "./record.ts";
import { type Use, warningAbout } from "./value-warnings.ts";

const RECORDS_MAX = 2000;
const WATCHED_MAX = 16;
const KINDS: Readonly<Record<string, Use>> = {
  sum: "compute",
  avg: "compute",
  percentile: "compute",
  min: "order",
  max: "order",
};

type Named = readonly [field: string | undefined, kind: Use | undefined];

const rangesIn = ({
  field,
  op = "eq",
  value = null,
  any = [],
  all = [],
  not,
}: Condition): Named[] =>
  /^[<>lg]/.test(op) && isNumber(value)
    ? [[field, "compute"]]
    : [...any, ...all, ...(not ? [not] : [])].flatMap(rangesIn);

/** The strings in some fields of a query's first records. */
export class WatchedFields {
  readonly #fields = new Map<
    string,
    { field: string; kind: Use; read: Read; strings: Set<string> }
  >();
  #records = 0;

  constructor(
    filter: readonly Condition[] = [],
    measures: readonly MeasureSpec[] = [],
    order: readonly OrderField[] = [],
  ) {
    const measured = measures.map(({ field, op }): Named => [field, KINDS[op]]);
    const ordered = order.map(({ field }): Named => [field, "order"]);
    for (const [field = "", kind] of [...measured, ...ordered, ...filter.flatMap(rangesIn)]) {
      const read = compilePath(field, "field");
      if (kind && read.ok && this.#fields.size < WATCHED_MAX)
        this.#fields.getOrInsert(field, { field, kind, read: read.value, strings: new Set() });
    }
  }

  take(record: StreamRecord): void {
    if (this.#records++ >= RECORDS_MAX) return;
    for (const { read, strings } of this.#fields.values()) {
      const value = read(record) ?? null;
      const text = isFields(value) ? writeJson(value) : value;
      // Queries compare times as instants.
      if (typeof text === "string" && timeInText(text) === undefined)
        strings.add(text.slice(0, READ_CHARS_MAX + 1));
    }
  }

  get warnings(): string[] {
    return [...this.#fields.values()].flatMap(({ field, kind, strings }) => {
      const warning = warningAbout([...strings], kind);
      const sql = field === "$key" ? "key" : `value->>'$.${field.replaceAll("'", "''")}'`;
      return warning
        ? `Field ${field} ${warning.cause}: use SQL with ${warning.around(sql)}${warning.effect}`
        : [];
    });
  }
}

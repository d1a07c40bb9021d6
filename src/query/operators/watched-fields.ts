// Samples the fields that a query adds up or orders, and warns of strings that it cannot read as their quantity.

import { writeJson } from "../../base/lib/json/json.ts";
import { timeInText } from "../../base/lib/text/time-text.ts";
import type { AggregateSpec } from "./aggregate.ts";
import { isNumber, numberInText } from "./compare.ts";
import type { OrderField } from "./order.ts";
import { compilePath, isFields, type Read } from "./path.ts";
import type { Condition } from "./predicate.ts";
import { READ_CHARS_MAX } from "./readings.ts";
import type { StreamRecord } from "./record.ts";
import { sentenceOf, type Use, warningAbout } from "./value-warnings.ts";

const STRINGS_MAX = 2000;
const SHAPES_MAX = 500;
const WATCHED_MAX = 16;
const KINDS: Readonly<Record<string, Use>> = {
  sum: "compute",
  avg: "compute",
  percentile: "compute",
  min: "order",
  max: "order",
};

type Named = readonly [
  field: string | undefined,
  kind: Use | undefined,
  place?: readonly [keyof Outcome, number],
];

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

/** Whether the query has read the strings of its nth sort key or measure as numbers. */
type Outcome = Readonly<Record<"row" | "group" | "measure", (at: number) => boolean>>;

/** The sample of a field for one use. */
interface Watched {
  readonly field: string;
  readonly kind: Use;
  readonly read: Read;
  readonly strings: Set<string>;
  /** The shapes of the strings that came after the sample was full. */
  readonly shapes: Set<string>;
  readonly places: Named[2][];
}

/** The first strings in some fields of a query's records, and a string of each later shape. */
export class WatchedFields {
  readonly #fields = new Map<string, Watched>();

  constructor(
    filter: readonly Condition[] = [],
    { measures = [], group_by: groups = [], order_by: groupOrder = [] }: AggregateSpec = {},
    order: readonly OrderField[] = [],
  ) {
    const named = [
      ...measures.map(({ field, op }, at): Named => [field, KINDS[op], ["measure", at]]),
      ...order.map(({ field }, at): Named => [field, "order", ["row", at]]),
      ...groupOrder.map(
        ({ field }, at): Named => [
          field,
          groups.includes(field) ? "order" : undefined,
          ["group", at],
        ],
      ),
      ...filter.flatMap(rangesIn),
    ];
    for (const [field = "", kind, place] of named) {
      const read = compilePath(field, "field");
      if (!(kind && read.ok && this.#fields.size < WATCHED_MAX)) continue;
      const watched: Watched = {
        field,
        kind,
        read: read.value,
        strings: new Set(),
        shapes: new Set(),
        places: [],
      };
      this.#fields.getOrInsert(`${kind} ${field}`, watched).places.push(place);
    }
  }

  take(record: StreamRecord): void {
    for (const { read, strings, shapes } of this.#fields.values()) {
      if (shapes.size >= SHAPES_MAX) continue;
      const value = read(record) ?? null;
      const whole = isFields(value) ? writeJson(value) : value;
      if (typeof whole !== "string") continue;
      const text = whole.slice(0, READ_CHARS_MAX + 1);
      if (strings.size >= STRINGS_MAX) {
        const shape = text.replaceAll(/\d/g, "0");
        if (shapes.has(shape)) continue;
        shapes.add(shape);
      }
      // Queries compare times as instants.
      if (!strings.has(text) && timeInText(whole) === undefined) strings.add(text);
    }
  }

  warnings(outcome: Outcome): string[] {
    return [...this.#fields.values()].flatMap(({ field, kind, strings, places }) => {
      if (places.every((place) => place !== undefined && outcome[place[0]](place[1]))) return [];
      // Queries compute with plain numbers in strings.
      const unread = [...strings].filter(
        (text) => kind === "order" || numberInText(text) === undefined,
      );
      const warning = warningAbout(unread, kind);
      return warning ? sentenceOf(field, warning) : [];
    });
  }
}

// The one departure from DuckDB's dialect: `value->>'path'` with a constant path has the type of its values. DuckDB's own
// operator gives text, which sorts 120 before 40.

import { written } from "../../../../base/lib/text/sql-name.ts";
import { absent, mayLack } from "./absent.ts";
import {
  isPartlyQuoted,
  mixed,
  NESTED,
  type Scalars,
  STRINGS,
  scalarTypeOf,
  TIMES,
} from "./field-types.ts";
import type { Macros } from "./functions.ts";
import { misleadingIn } from "./guards/misleading.ts";
import type { TableLoader } from "./load.ts";
import type { Arrow, Path } from "./needs/needs-types.ts";
import { KIND, type Shape } from "./shape.ts";
import { callOf, constant, literalOf, type Node, replace } from "./tree.ts";
import { exact, hasLongFraction, pathOf, spelled } from "./view.ts";

/** Tells the long fractions that are strings for a moment. It is a code point that no text should have. */
const MARK = "\ufdd0";

/** A year, a month or a day in ISO 8601. */
const DATE_PREFIX = /^\d{4}(?:-\d\d){0,2}$/;

/** Replaces each arrow of a statement by the call of a macro that reads its path. Throws `Refused`. */
export function typeArrows(tables: readonly TableLoader[], macros: Macros): void {
  for (const arrow of new Set(tables.flatMap(({ needs }) => needs.arrows))) {
    const own = tables.filter(({ needs }) => needs.arrows.includes(arrow));
    replace(arrow.node, readerOf(arrow, own, macros));
  }
}

function readerOf(
  { value, path, isCast, bounds }: Arrow,
  tables: readonly TableLoader[],
  macros: Macros,
): Node {
  const shapes = tables.flatMap(({ stage }) => shapeAt(stage.root, path) ?? []);
  if (shapes.length === 0) checkAbsent(path, tables);
  const all = shapes.reduce(merged, NONE);
  const isText = all.kinds !== 0 && (all.kinds & ~(STRINGS | NESTED)) === 0;
  const declared = tables.map((table) => table.declared(`${path.at(-1)}`)?.number).find(Boolean);
  // A path without keys also leads to the objects, which only their fields have noted.
  const common = isCast && isPartlyQuoted(all) ? undefined : scalarTypeOf(all, declared);
  const type = isText || path.length === 0 ? "VARCHAR" : common;
  const name = `value->>'${spelled(path, written)}'`;
  if (type === undefined && !isCast)
    throw mixed(
      name,
      shapes.flatMap(({ examples }) => examples),
      all,
    );
  const isOdd = tables.some(
    ({ stage, columns }) => stage.hasHalfPairs || (columns.value && stage.hasOtherValues),
  );
  const isLong = shapes.some(hasLongFraction);
  const isAsText = type === undefined || type === "VARCHAR";
  const json = exact("text_of(v)", isOdd, isLong, isAsText ? MARK : "");
  const text = `json_extract_string(${json}, ${pathOf(path)})`;
  const findings = shapes.flatMap((shape) => misleadingIn(type ?? "JSON", shape, name));
  const reading = (sql: string): Node => macros.callOf(sql, value, "VARCHAR", findings);
  const isInOrder =
    (all.kinds & ~KIND.empty & ~TIMES) === 0 &&
    bounds.length > 0 &&
    bounds.every((bound) => DATE_PREFIX.test(literalOf(bound, "STRING") ?? ""));
  // Such a bound meets only the dates as they are written, and the check of orders lets a `substr` pass.
  if (isInOrder && findings.length > 0)
    return callOf("substr", reading(text), constant("INTEGER", "1"));
  if (isAsText)
    return reading(
      isLong ? `regexp_replace(${text}, '"${MARK}([^"]*)"|^${MARK}', '\\1', 'g')` : text,
    );
  if (type === "NULL") return reading("null");
  return reading(`${(all.kinds & KIND.empty) === 0 ? text : `nullif(${text}, '')`}::${type}`);
}

/** Refuses a path that no record has, unless they may lack it. A list can always be shorter. */
function checkAbsent(path: Path, tables: readonly TableLoader[]): void {
  const at = path.findLastIndex((_, i) =>
    tables.some(({ stage }) => shapeAt(stage.root, path.slice(0, i))),
  );
  const key = path[at];
  const parents = tables.flatMap((table) => {
    const shape = shapeAt(table.stage.root, path.slice(0, at));
    return shape === undefined ? [] : [{ table, shape }];
  });
  if (
    typeof key === "string" &&
    !parents.some(({ table, shape }) => (shape.kinds === 0 && at > 0) || mayLack(table, shape, key))
  )
    throw absent(
      key,
      parents.map(({ shape }) => shape),
      spelled(path, written),
    );
}

const shapeAt = (root: Shape, path: Path): Shape | undefined =>
  path.reduce<Shape | undefined>((shape, step) => {
    if (typeof step === "string") return shape?.members.get(step)?.shape;
    return step < 0 ? shape?.item : shape?.itemsAt.get(step);
  }, root);

const NONE: Scalars = {
  kinds: 0,
  digits: 0,
  scale: 0,
  isLong: false,
  isRounded: false,
  isHuge: false,
  isFar: false,
};

const merged = (one: Scalars, other: Scalars): Scalars => ({
  kinds: one.kinds | other.kinds,
  digits: Math.max(one.digits, other.digits),
  scale: Math.max(one.scale, other.scale),
  isLong: one.isLong || other.isLong,
  isRounded: one.isRounded || other.isRounded,
  isHuge: one.isHuge || other.isHuge,
  isFar: one.isFar || other.isFar,
});

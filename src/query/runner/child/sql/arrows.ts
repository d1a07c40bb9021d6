// The one departure from DuckDB's dialect: `value->>'path'` with a constant path has the type of its values. DuckDB's own
// operator gives text, which sorts 120 before 40.

import { written } from "../../../../base/lib/sql-name.ts";
import type { Database } from "./duckdb.ts";
import { mixed, NESTED, type Scalars, STRINGS, scalarTypeOf } from "./field-types.ts";
import type { TableLoader } from "./load.ts";
import type { Arrow, Path } from "./needs.ts";
import { KIND, type Shape } from "./shape.ts";
import { callOf, replace, stringOf } from "./tree.ts";
import { exact } from "./view.ts";

/** Replaces each arrow of a statement by the call of a macro that reads its path. Throws `Refused`. */
export function typeArrows(database: Database, tables: readonly TableLoader[]): void {
  // Equal arrows must stay equal, as in `select` and `group by`.
  const macros = new Map<string, string>();
  for (const arrow of new Set(tables.flatMap(({ needs }) => needs.arrows))) {
    const body = readerOf(
      arrow,
      tables.filter(({ needs }) => needs.arrows.includes(arrow)),
    );
    const name = macros.getOrInsertComputed(body, () => {
      database.run(`create macro arrow_${macros.size}(v) as ${body}`);
      return `arrow_${macros.size}`;
    });
    replace(arrow.node, callOf(name, arrow.value));
  }
}

function readerOf({ path, isCast }: Arrow, tables: readonly TableLoader[]): string {
  const shapes = tables.flatMap(({ stage }) => shapeAt(stage.root, path) ?? []);
  const all = shapes.reduce(merged, NONE);
  const isText = all.kinds !== 0 && (all.kinds & ~(STRINGS | NESTED)) === 0;
  const isDecimal = tables.some(({ decimals }) => decimals.has(`${path.at(-1)}`));
  // A path without keys also leads to the objects, which only their fields have noted.
  const type = isText || path.length === 0 ? "VARCHAR" : scalarTypeOf(all, isDecimal);
  if (type === undefined && !isCast)
    throw mixed(
      `value->>'${spelled(path, written)}'`,
      shapes.flatMap(({ examples }) => examples),
    );
  const isOdd = tables.some(
    ({ stage, columns }) => stage.hasHalfPairs || (columns.value && stage.hasOtherValues),
  );
  const json = exact("text_of(v)", isOdd, all.isLong && all.scale > 0);
  const text = `json_extract_string(${json}, ${stringOf(spelled(path, (key) => `"${key.replaceAll(/["\\]/g, "\\$&")}"`))})`;
  if (type === undefined || type === "VARCHAR") return text;
  if (type === "NULL") return "null";
  return `${(all.kinds & KIND.empty) === 0 ? text : `nullif(${text}, '')`}::${type}`;
}

const spelled = (path: Path, spell: (key: string) => string): string =>
  `$${path.map((step) => (typeof step === "string" ? `.${spell(step)}` : `[${step < 0 ? "#" : ""}${step}]`)).join("")}`;

const shapeAt = (root: Shape, path: Path): Shape | undefined =>
  path.reduce<Shape | undefined>((shape, step) => {
    if (typeof step === "string") return shape?.members.get(step)?.shape;
    return step < 0 ? shape?.item : shape?.itemsAt.get(step);
  }, root);

const NONE: Scalars = { kinds: 0, digits: 0, scale: 0, isLong: false, isHuge: false, isFar: false };

const merged = (one: Scalars, other: Scalars): Scalars => ({
  kinds: one.kinds | other.kinds,
  digits: Math.max(one.digits, other.digits),
  scale: Math.max(one.scale, other.scale),
  isLong: one.isLong || other.isLong,
  isHuge: one.isHuge || other.isHuge,
  isFar: one.isFar || other.isFar,
});

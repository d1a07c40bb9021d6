// The `unnest` step of a query: splits a record into one record per item of a list field.

import { Decimal } from "../../base/lib/decimal.ts";
import { fail, type Result, succeed } from "../../base/lib/result.ts";
import type { Refusal } from "../../base/model/errors.ts";
import type { Fields, Value } from "./compare.ts";
import { compilePath, invalid, type Read } from "./path.ts";

/** Yields one copy of a record's value per item of a list field, with that item in place of the list. */
export type Unnest = (value: Fields) => Iterable<Fields>;

/** Compiles `unnest` for the path of a list field. A record without this list, or with an empty list, yields no items. */
export function compileUnnest(path: string, parameter: string): Result<Unnest, Refusal> {
  if (path.startsWith("$")) return fail(invalid(parameter, "must name a field of the value"));
  const read = compilePath(path, parameter);
  return read.ok ? succeed((value) => itemsOf(value, path, read.value)) : read;
}

function* itemsOf(value: Fields, path: string, read: Read): Generator<Fields> {
  const items = read({ ...NOWHERE, value });
  if (!Array.isArray(items)) return;
  const steps = Object.hasOwn(value, path) ? [path] : path.split(".");
  for (const item of items) yield replaced(value, steps, item);
}

/** Placeholder record metadata for `unnest`. A field path into the record's value never reads the metadata. */
const NOWHERE = { key: null, headers: {}, partition: 0, offset: 0, timeMs: 0 };

/** Returns a copy of a record's value in which the field at a path is replaced. Copies only the objects along the path. */
function replaced(fields: Fields, [step = "", ...rest]: readonly string[], item: Value): Fields {
  const inner = fields[step];
  const isObject = typeof inner === "object" && inner !== null && !(inner instanceof Decimal);
  const value = rest.length === 0 || !isObject ? item : replaced(inner as Fields, rest, item);
  return { ...fields, [step]: value };
}

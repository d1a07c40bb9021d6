// Reads the objects of NDJSON, of JSON arrays and of pretty-printed JSON as rows.

import { JSON_DEPTH_MAX, type Json, parseExactJson, writeJson } from "../../lib/json.ts";
import { BadInput, shown } from "./bad-input.ts";
import { compact, JsonSplitter, type Located, parseValue } from "./json-values.ts";
import { checkKey, ROW_CHARS_MAX, type Row, type Rows } from "./rows.ts";
import type { Listener, Source } from "./source.ts";

/** Checks all rows of a JSON file. Throws `BadInput`. */
export async function jsonRows(
  source: Source,
  field: string | undefined,
  { note }: Listener,
): Promise<Rows> {
  const rowOf = (value: Located): Row => ({
    line: value.line,
    key: field === undefined ? undefined : keyOf(value, field),
    value: compact(value.text),
  });
  let [count, keyless] = [0, 0];
  let longest: Located | undefined;
  for await (const values of valuesOf(source)) {
    for (const value of values) {
      parseValue(value);
      if (field !== undefined && keyOf(value, field) === undefined) keyless += 1;
      if (value.text.length > (longest?.text.length ?? 0)) longest = value;
    }
    count += values.length;
  }
  if (count === 1 && longest !== undefined) {
    const members = Object.entries(parseValue(longest) as object);
    const [name] = members.find(([, list]) => Array.isArray(list) && isObject(list[0])) ?? [];
    if (name !== undefined)
      note(
        `The file is one object, and so one record; jq '.[${shown(name)}]' gives the rows of its list`,
      );
  }
  return {
    facts: { format: "json" },
    count,
    keyless,
    longest: longest && rowOf(longest),
    async *read() {
      for await (const values of valuesOf(source)) yield values.map(rowOf);
    },
  };
}

async function* valuesOf(source: Source): AsyncGenerator<readonly Located[]> {
  const splitter = new JsonSplitter(ROW_CHARS_MAX);
  for await (const piece of source.read()) {
    const values: Located[] = [];
    try {
      for (const value of splitter.take(piece)) values.push(value);
    } finally {
      // A bad value before the splitter's error is the cause to report.
      yield values;
    }
  }
  splitter.end();
}

const isObject = (value: unknown): value is Readonly<Record<string, Json>> =>
  typeof value === "object" && value !== null;

const memberOf = (value: Json | undefined, name: string): Json | undefined =>
  isObject(value) && Object.hasOwn(value, name) ? value[name] : undefined;

/** The text of the member with this name, or else at this path with dots; undefined when it is missing, null or empty. */
function keyOf({ text, line }: Located, field: string): string | undefined {
  let row: Json;
  try {
    row = parseExactJson(text);
  } catch {
    throw new BadInput(`is nested deeper than ${JSON_DEPTH_MAX} levels`, line);
  }
  const found = memberOf(row, field) ?? field.split(".").reduce<Json | undefined>(memberOf, row);
  if (found === undefined || found === null || found === "") return undefined;
  const key = typeof found === "string" ? found : writeJson(found);
  checkKey(key, line);
  return key;
}

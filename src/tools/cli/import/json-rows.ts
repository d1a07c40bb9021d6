// Reads the objects of NDJSON, of JSON arrays and of pretty-printed JSON as rows.

import {
  compactJson,
  JSON_DEPTH_MAX,
  type Json,
  parseExactJson,
  writeJson,
} from "../../../base/lib/json/json.ts";
import { BadInput } from "./bad-input.ts";
import { itemsAdvice, ListCutter, largestListIn } from "./json-items.ts";
import { JsonSplitter, type Located, parseValue } from "./json-values.ts";
import { checkKey, MEASURED_CHARS_MIN, ROW_CHARS_MAX, type Row, type Rows } from "./rows.ts";
import type { Listener, Source } from "./source.ts";

/** What the user has said about a JSON file. */
interface JsonOptions {
  readonly key: string | undefined;
  /** The path of the list that has the rows. */
  readonly items: string | undefined;
  /** Whether the file is NDJSON, in which an object is a row whatever it contains. */
  readonly isLines: boolean;
}

/** Checks all rows of a JSON file. Throws `BadInput`. */
export async function jsonRows(
  source: Source,
  { key: field, items, isLines }: JsonOptions,
  { note }: Listener,
): Promise<Rows> {
  const adviceFor = (text: string): string => {
    const path = largestListIn(text);
    return itemsAdvice(path && items !== undefined ? `${items}.${path}` : path);
  };
  const read = () =>
    valuesOf(items === undefined ? source.read() : listsOf(source, items, note), adviceFor);
  const rowOf = (value: Located): Row => ({
    line: value.line,
    key: field === undefined ? undefined : keyOf(value, field),
    value: compactJson(value.text),
  });
  let [count, keyless, longestSize] = [0, 0, 0];
  let longest: Located | undefined;
  for await (const values of read()) {
    for (const value of values) {
      parseValue(value);
      if (field !== undefined && keyOf(value, field) === undefined) keyless += 1;
      const { text } = value;
      const size =
        text.length < MEASURED_CHARS_MIN ? text.length : Buffer.byteLength(compactJson(text));
      if (size > longestSize) [longest, longestSize] = [value, size];
    }
    count += values.length;
  }
  const advice = adviceFor(longest?.text ?? "");
  if (count === 1 && items === undefined && !isLines && advice !== "")
    throw new BadInput(`The file is one object: --format ndjson stores it as one record${advice}`);
  return {
    details: { format: "json" },
    count,
    keyless,
    longest: longest && rowOf(longest),
    advice,
    async *read() {
      for await (const values of read()) yield values.map(rowOf);
    },
  };
}

/** The text of the lists at a path, each in its own lines of the file. */
async function* listsOf(
  source: Source,
  path: string,
  note: Listener["note"],
): AsyncGenerator<string> {
  const cutter = new ListCutter(path);
  for await (const piece of source.read()) yield cutter.take(piece);
  cutter.end();
  const { found, withoutList, largest } = cutter;
  if (found === 0)
    throw new BadInput(`--items ${path}: the file has no list of that name${itemsAdvice(largest)}`);
  if (withoutList > 0) note(`${withoutList} objects have no list ${path}, and are left out`);
}

async function* valuesOf(
  texts: AsyncIterable<string>,
  adviceFor: (start: string) => string,
): AsyncGenerator<readonly Located[]> {
  const splitter = new JsonSplitter(ROW_CHARS_MAX, adviceFor);
  for await (const piece of texts) {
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

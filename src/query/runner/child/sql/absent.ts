// Decides what a name means that no loaded record has: a mistake, or a field that is null in this part of the topic.

import { nearField } from "../../../../base/lib/text/nearest.ts";
import { written } from "../../../../base/lib/text/sql-name.ts";
import type { Refused } from "../refused.ts";
import { refusalBy } from "./guards/table.ts";
import type { TableLoader } from "./load.ts";
import type { Shape } from "./shape.ts";

const FRAMED = `None is a JSON object. Records from a schema registry's serializer need "decode":{"type":"registry"}, which is --decode on the command line. If their registry runs elsewhere, read JSON with "decode":{"type":"json","encoding":"confluent"}, and give Avro and Protobuf their schemas`;
const LISTED_MAX = 12;

/** The key of an object that a name most likely means. */
function likeKey(name: string, shape: Shape): string | undefined {
  const keys = [...shape.members.keys()];
  const dotted = keys.find((key) => key.startsWith(`${name}.`) || name.startsWith(`${key}.`));
  return dotted ?? nearField(name, keys);
}

/** Whether a key that an object lacks is null: the table has no rows, its schema has the key, or it is a part without a like key. */
export function mayLack(table: TableLoader, shape: Shape, name: string): boolean {
  const { stage, source } = table;
  if (stage.rows === 0 || table.declared(`${shape.key}.${name}`) !== undefined) return true;
  return source.isPart && stage.root.members.size > 0 && likeKey(name, shape) === undefined;
}

/** The refusal of a key that some objects lack. @param path The JSON path of the key. */
export function absent(name: string, shapes: readonly Shape[], path: string): Refused {
  const keys = shapes.flatMap(({ members }) => [...members.keys()]);
  const like = shapes.map((shape) => likeKey(name, shape)).find((key) => key !== undefined);
  const known =
    like === undefined
      ? `The keys there are ${keys.slice(0, LISTED_MAX).map(written).join(", ") || "none"}${keys.length > LISTED_MAX ? ", …" : ""}`
      : `The nearest is ${written(like)}`;
  const advice = `${known}. json_extract_string(value, '${path}') is null where a record lacks it`;
  const isPlain = keys.length === 0 && path === `$.${written(name)}`;
  return refusalBy("absentField", name, isPlain ? FRAMED : advice);
}

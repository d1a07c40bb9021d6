// A `->>` that does not begin at a topic's `value` has no type, and gives text, as `json_extract_string` does. Where that is ordered,
// its author expects a number to stay one, so the statement fails at the first number.

import {
  argumentsOf,
  callOf,
  folded,
  functionOf,
  isConversion,
  type Node,
  replace,
  walk,
} from "../tree.ts";
import type { Suspect } from "./marks.ts";

/** The untyped arrows of one path. */
type LooseArrows = Suspect & { readonly source: { readonly isCall: (node: Node) => boolean } };

/** The path of a `->>` that has no type, or of its function, if it is a constant without a wildcard. */
function loosePathOf(node: Node): string | undefined {
  const isArrow = /^(?:->>|json_extract_string)$/.test(functionOf(node));
  const path = isArrow ? argumentsOf(node)[1]?.literal?.text : undefined;
  return path?.includes("*") ? undefined : path;
}

/** Those arrows, as one suspect for each path: equal expressions must stay equal. */
export function looseArrowsIn(statement: Node): readonly LooseArrows[] {
  const paths = new Set<string | undefined>();
  walk(statement, (node) => paths.add(loosePathOf(node)));
  paths.delete(undefined);
  return Array.from(paths, (path) => ({
    source: { type: "VARCHAR", isCall: (node) => loosePathOf(node) === path },
    keys: [],
  }));
}

/** Whether an arrow looks like one that has a type. */
export const readsValue = (arrow: Node): boolean =>
  functionOf(arrow) === "->>" &&
  folded(argumentsOf(arrow)[0]?.column_names?.at(-1) ?? "") === "value";

/** Makes those of the arrows fail at a number that pass a test and are not cast: their author expects a number. */
export function guardArrows(statement: Node, test: (arrow: Node) => boolean): void {
  walk(statement, (node, around) => {
    const [value = {}, path = {}] = argumentsOf(node);
    if (loosePathOf(node) !== undefined && test(node) && !isConversion(around.at(-1)))
      replace(node, callOf("no_number", callOf("json_of", value), path));
  });
}

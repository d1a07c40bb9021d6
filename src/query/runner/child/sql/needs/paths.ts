// Notes the constant paths into a topic's `value`: `value->>'$.a.b'`, or `value->'a'->>'b'`. Such a path needs only its field, and gets
// the type of its values (`../arrows.ts`).

import { comparedBy, roleOf } from "../roles.ts";
import { named, scopesOf, sourcesIn } from "../scopes.ts";
import { argumentsOf, folded, functionOf, literalOf, type Node, walk } from "../tree.ts";
import type { Path } from "./needs-types.ts";
import type { Topics } from "./topics.ts";

/** The paths of one statement. */
export class ValuePaths {
  readonly #topics: Topics;
  /** Whether `value` can also be a column of `json_each`, or one that the statement names itself. */
  #hasOtherValue = false;
  /** The inner parts of the paths that were noted. */
  readonly #parts = new Set<Node>();

  constructor(statement: Node, topics: Topics) {
    this.#topics = topics;
    walk(statement, (node, around) => {
      this.#hasOtherValue ||=
        functionOf(node.function).startsWith("json_") ||
        namesGivenBy(node, around).some((name) => folded(name) === "value");
    });
  }

  /** Whether a node is a part of a path that was noted, and so needs nothing of its own. */
  covers(node: Node): boolean {
    return this.#parts.has(node);
  }

  /** Notes the path that ends with a `->>`, if it surely begins at the `value` of a topic. */
  note(node: Node, around: readonly Node[]): void {
    let [value, lastStep] = argumentsOf(node);
    const parts: Node[] = [];
    const steps = [pathOf(lastStep)];
    for (; value?.syntax_type === "SINGLE_ARROW"; value = value.lhs) {
      parts.push(value);
      steps.unshift(pathOf(value.expr));
    }
    const names = value?.column_names?.map(folded) ?? [];
    if (value === undefined || names.at(-1) !== "value" || steps.includes(undefined)) return;
    const sources = sourcesOf(names, around);
    if (sources === undefined) return;
    const areTopics = sources.every((source) => this.#topics.at(source));
    if (!areTopics && this.#hasOtherValue) return;
    // A subquery can pass on the `value` of any topic.
    const isDirect = areTopics && sources.length > 0;
    const topics = isDirect ? sources.flatMap((one) => this.#topics.readBy(one)) : this.#topics.all;
    const isCast = /^(?:cast|count)$/.test(roleOf(node, around) ?? "");
    const bounds = comparedBy(around.at(-1)).filter((operand) => operand !== node);
    const arrow = { node, value, path: steps.flat() as Path, isCast, bounds };
    for (const topic of topics) topic.arrows.push(arrow);
    for (const part of [...parts, value]) this.#parts.add(part);
  }
}

/** The sources of rows that `value` or `table.value` can come from. */
function sourcesOf(names: readonly string[], around: readonly Node[]): readonly Node[] | undefined {
  if (names.length === 1) return sourcesIn(around.findLast((one) => one.from_table)?.from_table);
  return names.length === 2 ? named(names[0] ?? "", scopesOf(around)) : undefined;
}

/** The names that a node gives to columns, which other parts of its statement can read. */
function namesGivenBy(node: Node, around: readonly Node[]): readonly string[] {
  const listed = node.cte_map?.map.flatMap(({ value }) => value.aliases ?? []) ?? [];
  if (!node.class) return [...(node.column_name_alias ?? []), ...listed];
  const isInner = around.some((outer) => outer.subquery || outer.cte_map?.map.length);
  return isInner ? [node.alias ?? ""] : [];
}

/** One step of a JSON path: `."a key"`, `.key`, `[2]` or `[#-1]`. */
const PATH_STEP = /\.(?:"((?:[^"\\]|\\.)*)"|([^.[\]"*]+))|\[(?:#(?=-))?(-?\d+)\]/gy;

/** The path that a constant after an arrow stands for; undefined if it is no constant, or has a wildcard. */
function pathOf(node: Node | null | undefined): Path | undefined {
  const [index, text] = [literalOf(node, "INTEGER"), literalOf(node, "STRING")];
  if (index !== undefined) return [Number(index)];
  if (text === undefined || text.startsWith("/")) return undefined;
  if (!text.startsWith("$")) return [text];
  const steps = [...text.slice(1).matchAll(PATH_STEP)];
  if (steps.map(([all]) => all).join("") !== text.slice(1)) return undefined;
  return steps.map(
    ([, quoted, key, at]) => quoted?.replaceAll(/\\(.)/g, "$1") ?? key ?? Number(at),
  );
}

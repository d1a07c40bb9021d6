// Finds which tables of a statement are topics. In `with recent as (from orders) select * from recent`, only `orders` is one.

import { definitionOf, sourcesIn } from "../scopes.ts";
import { folded, invalid, type Node, walk } from "../tree.ts";
import type { Needs } from "./needs-types.ts";

const TABLES_MAX = 16;

/** The topics of one statement. */
export class Topics {
  /** In the order of their first use. */
  readonly all: readonly Needs[];
  readonly #bySource = new Map<Node, Needs>();

  /** Throws `Refused`. */
  constructor(statement: Node) {
    const byName = new Map<string, Needs>();
    walk(statement, (node, around) => {
      if (node.type !== "BASE_TABLE") return;
      const name = node.table_name ?? "";
      const path = node.qualified_name?.path ?? [];
      if (path.length > 1)
        throw invalid(
          `No such table: ${path.join(".")}. Write a topic name with . in double quotes`,
        );
      if (definitionOf(folded(name), around)) return;
      this.#bySource.set(node, byName.getOrInsert(folded(name), noNeedsOf(name)));
    });
    if (byName.size > TABLES_MAX) throw invalid(`Statement reads more than ${TABLES_MAX} tables`);
    this.all = [...byName.values()];
  }

  /** The topic that a source of rows is; undefined for a subquery, a function or a name from `with`. */
  at(source: Node): Needs | undefined {
    return this.#bySource.get(source);
  }

  /** The topics that a `from`, or a part of one, reads itself. */
  readBy(from: Node | undefined): readonly Needs[] {
    return sourcesIn(from).flatMap((source) => this.at(source) ?? []);
  }
}

const noNeedsOf = (name: string): Needs => ({
  name,
  uses: [],
  arrows: [],
  isAll: false,
  isPassedOn: false,
  rowsMax: Infinity,
});

// `summarize` shows the least and the greatest value of every column. For JSON, and for strings whose order misleads, those become
// null, so that the rest of the summary can be shown.

import type { Database } from "../duckdb.ts";
import { ownSelect, selectFrom } from "../parse.ts";
import { isSummary, type Node, replaceWhole, stringOf, walk } from "../tree.ts";
import { isMarked, markedPlan, type Suspect } from "./marks.ts";
import { hasJson, sortedFieldsIn } from "./plan.ts";

/** Rewrites the summaries of a bound statement. */
export function blankSummaries(
  database: Database,
  statement: Node,
  suspects: readonly Suspect[],
): void {
  for (const [i, select] of summariesIn(statement).entries()) {
    // A copy sorts the whole rows of this summary's query, which shows the type of each column.
    const probe = structuredClone(statement);
    const summary = summariesIn(probe)[i]?.from_table as Node;
    const sorting = ownSelect(database, `select 1 from (select 1) "a row" order by "a row"`);
    summary.query = selectFrom(sorting, summary.query ?? {});
    const names = sortedFieldsIn(markedPlan(database, probe, suspects))
      .filter(([, type]) => isMarked(type) || hasJson(type))
      .map(([name]) => stringOf(name));
    if (names.length === 0) continue;
    const blanked = ["min", "max"].map(
      (column) => `if(column_name in (${names}), null, ${column}) as ${column}`,
    );
    const outer = ownSelect(database, `select * replace (${blanked}) from (select 1)`);
    replaceWhole(select, selectFrom(outer, { ...select }));
  }
}

function summariesIn(statement: Node): readonly Node[] {
  const selects: Node[] = [];
  walk(statement, (node) => {
    if (isSummary(node.from_table)) selects.push(node);
  });
  return selects;
}

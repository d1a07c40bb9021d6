// Guards the order of numbers and times that are stored as strings. A string stays a string, so `"100"` comes before `"7"`.
//
// `misleading.ts` names the suspect strings, and `marks.ts` shows where they arrive. Then, for a field `fee`:
//
// | its strings              | where they arrive              | what happens                                       |
// | ------------------------ | ------------------------------ | -------------------------------------------------- |
// | `"9.5"`, `"100"`         | `summarize`                    | its `min` and `max` are null (`summaries.ts`)      |
// | the same                 | `order by total, fee`          | they are ordered as numbers (`later-keys.ts`)      |
// | the same                 | `max(fee)`, `fee < '50'`       | refused                                            |
// | `"20.50"`, `"43.50"`     | `max(fee)`, `fee < '30.00'`    | right as text, since all have one shape            |
// | the same                 | `fee < '100'`                  | refused (`bounds.ts`)                              |

import type { Database } from "../duckdb.ts";
import type { Node } from "../tree.ts";
import { checkBounds } from "./bounds.ts";
import { orderLaterKeys } from "./later-keys.ts";
import { guardArrows, looseArrowsIn } from "./loose-arrows.ts";
import { isMarked, markedPlan, type Suspect } from "./marks.ts";
import type { Misleading } from "./misleading.ts";
import { comparisonsIn, hasJson, sortedIn } from "./plan.ts";
import { blankSummaries } from "./summaries.ts";
import { refusalBy } from "./table.ts";

/**
 * Refuses a bound statement that would order wrongly, or rewrites it so that it does not. Throws `Refused`.
 * @param mayHaveJson Whether any of its values can be JSON.
 */
export function guardOrders(
  database: Database,
  statement: Node,
  misleading: readonly Misleading[],
  mayHaveJson: boolean,
): void {
  const uneven = misleading.filter(({ shape }) => shape === undefined);
  const aligned = misleading.filter(({ shape }) => shape !== undefined);
  blankSummaries(database, statement, uneven);
  orderLaterKeys(database, statement, uneven);
  checkBounds(database, statement, aligned);
  const suspects = [...uneven, ...looseArrowsIn(statement)];
  if (suspects.length === 0 && !mayHaveJson) return;
  const arrows = Array.from(orderedAmong(database, statement, suspects), (suspect) => {
    if ("advice" in suspect) throw refusalBy("textOrder", suspect.strings, suspect.advice);
    return suspect.source;
  });
  guardArrows(statement, (arrow) => arrows.some(({ isCall }) => isCall(arrow)));
}

/** Yields the suspects that a statement orders. A plan has only one mark, so it finds them by halving. Throws `Refused` if it orders JSON. */
function* orderedAmong<One extends Suspect>(
  database: Database,
  statement: Node,
  suspects: readonly One[],
): Generator<One, undefined> {
  const plan = markedPlan(database, statement, suspects);
  const compared = comparisonsIn(plan).flatMap(({ operands }) => operands);
  const types = [...sortedIn(plan), ...compared].map(({ return_type: type }) => type);
  if (types.some(hasJson)) throw refusalBy("jsonOrder");
  if (!types.some(isMarked)) return;
  const half = suspects.length >> 1;
  if (half === 0) yield* suspects;
  else
    for (const some of [suspects.slice(0, half), suspects.slice(half)])
      yield* orderedAmong(database, statement, some);
}

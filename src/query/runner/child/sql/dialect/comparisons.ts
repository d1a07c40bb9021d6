// Makes a comparison with a constant round neither side. DuckDB converts one side to the type of the other, so that a text `'9.50'`
// would equal 10. The type of the other side is not known yet, so the statement asks for it:
//
//   fee = 10    becomes    if(is_text(fee), as_double(fee) = 10, fee = 10)

import { comparedBy } from "../roles.ts";
import { callOf, constant, contains, literalOf, type Node, replace, walk } from "../tree.ts";

/** By the constants of a comparison: the types of its other side that would round or cut one of the two, and a type that does not. */
const WIDENINGS = [
  { kind: "INTEGER", constant: /^-?\d{16,19}$/, test: "is_text", cast: "as_decimal" },
  { kind: "INTEGER", constant: /^-?\d{1,15}$/, test: "is_text", cast: "as_double" },
  { kind: "NUMERIC", constant: /\d/, test: "is_json", cast: "as_double" },
  { kind: "STRING", constant: /^\d{4}-.*\d:\d/, test: "is_date", cast: "as_time" },
  { kind: "STRING", constant: /^-?\d*\.\d{1,18}$/, test: "is_coarse", cast: "as_decimal" },
] as const;

/** Rewrites the comparisons of a statement, the inner ones first. */
export function widenComparisons(statement: Node): void {
  const comparisons: Node[] = [];
  walk(statement, (node) => {
    if (comparedBy(node).length > 0) comparisons.unshift(node);
  });
  for (const node of comparisons) {
    const operands = comparedBy(node);
    const value = operands.find((operand) => operand.class !== "CONSTANT");
    const widening = WIDENINGS.find(({ kind, constant }) =>
      operands.some((operand) => constant.test(literalOf(operand, kind) ?? "")),
    );
    if (widening === undefined || value === undefined) continue;
    const widen = (): void => {
      const widened = structuredClone(node);
      const other = comparedBy(widened)[operands.indexOf(value)] as Node;
      replace(other, callOf(widening.cast, other));
      replace(node, callOf("if", callOf(widening.test, value), widened, node));
    };
    if (contains(node, (part) => part.class === "SUBQUERY")) withOperandsOnce(node, widen);
    else widen();
  }
}

/** Lets `rewrite` copy the operands of a comparison, which a lambda then gets once. DuckDB would run each copy of a subquery. */
function withOperandsOnce(node: Node, rewrite: () => void): void {
  const operands = comparedBy(node).filter((operand) => operand.class !== "CONSTANT");
  const rows = callOf("list_value", callOf("row", ...operands));
  const row = { class: "COLUMN_REF", type: "COLUMN_REF", column_names: ["operands"] };
  for (const [i, operand] of operands.entries())
    replace(operand, callOf("struct_extract_at", row, constant("INTEGER", `${i + 1}`)));
  rewrite();
  const lambda = {
    class: "LAMBDA",
    type: "LAMBDA",
    syntax_type: "LAMBDA_KEYWORD",
    lhs: row,
    expr: { ...node, alias: "" },
  };
  const results = callOf("list_transform", rows, lambda);
  replace(node, callOf("list_extract", results, constant("INTEGER", "1")));
}

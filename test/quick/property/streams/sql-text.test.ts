// The tokens of SQL statements, compared with what SQLite makes of the same text.

import { expect, test } from "bun:test";
import fc from "fast-check";
import { openDatabase, prepare, rowsOf } from "../../../../src/query/runner/child/sql-statement.ts";
import { markTopics, parametersOf } from "../../../../src/query/runner/child/sql-text.ts";
import { runs } from "../../../support/seeded.ts";

const noise = fc
  .array(fc.constantFrom("'", '"', "`", "[", "?", ":a", "-", "/", ";", " dbstat ", "é"))
  .map((parts) => parts.join(""));
const gap = fc.oneof(
  fc.constant(" "),
  noise.map((text) => `/* ${text} */`),
  noise.map((text) => ` --${text}\n`),
);

test("texts and comments contain neither parameters nor tables", () => {
  using database = openDatabase();
  const column = fc.record({
    gap,
    text: noise,
    parameter: fc.constantFrom("?", ":a", ":b", "@a", "$é"),
  });
  fc.assert(
    fc.property(gap, fc.array(column, { minLength: 1 }), (around, columns) => {
      const list = columns.map(
        ({ gap: between, text, parameter }) =>
          `'${text.replaceAll("'", "''")}',${between}${parameter}`,
      );
      const sql = `${around}select ${list.join(",")};${around}`;
      const names = columns.map(({ parameter }, i) => (parameter === "?" ? `?${i}` : parameter));
      const values = [...new Set(names)];
      expect(markTopics(sql)).toBe(sql);
      expect(parametersOf(sql).count).toBe(values.length);
      expect(rowsOf(prepare(database, sql), values).next().value).toEqual(
        columns.flatMap(({ text }, i) => [text, names[i]]),
      );
    }),
    { numRuns: runs(300) },
  );
});

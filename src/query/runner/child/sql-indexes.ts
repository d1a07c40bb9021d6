// Indexes the expressions such as `value->>'id'` by which a statement joins tables, and the fields that a subquery looks up.
// SQLite builds an index by itself only for the columns of a join.
//
// An index must not change the order of the rows. So it is tried on empty tables first, for which SQLite makes the same plan,
// and is built only if all that it changes is that an inner loop searches instead of scanning.

import type { DatabaseSync } from "node:sqlite";
import { quoted } from "../../../base/lib/sql-name.ts";
import { openDatabase, write } from "./sql-statement.ts";
import type { FieldUse } from "./sql-uses.ts";

const INDEXES_MAX = 8;
/** About what a row takes in an index and in the sort that builds it. */
const ROW_BYTES = 128;

type Step = readonly [id: bigint, parent: bigint, unused: bigint, text: string];

function planOf(database: DatabaseSync, sql: string): Step[] {
  const steps = database.prepare(`explain query plan ${sql}`).all() as unknown as Step[];
  return steps.filter(([, , , text]) => !text.startsWith("BLOOM FILTER"));
}

function keepsOrder(before: readonly Step[], after: readonly Step[]): boolean {
  const changed = before.filter(([, , , text], i) => text !== after[i]?.[3]);
  const isInner = ([id, parent]: Step): boolean =>
    before.some((step) => {
      const [other, itsParent, , text] = step;
      return other === parent
        ? text.startsWith("CORRELATED") || (text.startsWith("CO-ROUTINE") && isCorrelated(step))
        : other < id && itsParent === parent && /^(?:SCAN|SEARCH)/.test(text);
    });
  const isCorrelated = ([, parent]: Step): boolean =>
    before.some(([id, , , text]) => id === parent && text.startsWith("CORRELATED"));
  // For `min` and `max`, SQLite calls a scan a search too.
  const isSearchNow = (step: Step): boolean =>
    after[before.indexOf(step)]?.[3].replace(
      /^SEARCH(.*) USING (?:COVERING )?INDEX \w+ \(.+?=\?\)/,
      "$1",
    ) === step[3].replace(/^(?:SCAN|SEARCH)/, "");
  return (
    before.length === after.length &&
    changed.length > 0 &&
    changed.every((step) => isInner(step) && isSearchNow(step))
  );
}

/** The tables of a statement. */
interface Tables {
  readonly schema: readonly string[];
  readonly rowsOf: (table: string) => number;
  /** The memory that indexes may take. */
  readonly freeBytes: number;
}

/** Builds the indexes that speed up a statement's joins. One that cannot be built, as over a value that is no JSON, is left out. */
export function indexJoins(
  database: DatabaseSync,
  sql: string,
  uses: readonly FieldUse[],
  { schema, rowsOf, freeBytes }: Tables,
): void {
  const joined = uses.filter(
    ({ field, sides }) =>
      (field.sql !== field.column || field.type !== undefined) &&
      sides.some(
        ({ test, words }) =>
          /^==?$/.test(test ?? "") && words.some(({ text }) => /^[\p{L}_"`[]/u.test(text)),
      ),
  );
  const candidates = new Map(
    joined.map(({ field }) => [`${quoted(field.table)} (${field.sql})`, field.table]),
  );
  if (candidates.size === 0) return;
  using empty = openDatabase();
  for (const table of schema) write(empty, table);
  let leftBytes = freeBytes;
  for (const [i, [target, table]] of [...candidates].slice(0, INDEXES_MAX).entries()) {
    const [create, bytes] = [`create index joined_${i} on ${target}`, ROW_BYTES * rowsOf(table)];
    try {
      const before = planOf(empty, sql);
      write(empty, create);
      if (bytes > leftBytes || !keepsOrder(before, planOf(empty, sql)))
        throw new Error("Not wanted");
      write(database, create);
      leftBytes -= bytes;
    } catch {
      write(empty, `drop index if exists joined_${i}`);
    }
  }
}

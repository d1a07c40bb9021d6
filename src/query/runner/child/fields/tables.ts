// Turns the fields that a statement lacks into columns of its tables.
//
// Each table gets those names of the statement that its records have, and SQLite then resolves them as in any database: the
// nearest table wins, and a name that two tables have is ambiguous. Fields that turn out not to be read are left out.
//
// SQLite has no hidden columns, so the fields stand between two marks, which only `*` selects. `shownOf` drops what lies between.

import { quoted, written } from "../../../../base/lib/sql-name.ts";
import { refuse } from "../../../../base/model/errors.ts";
import { BUILT_IN_COLUMNS, DatabaseImage, tableSql } from "../database-image.ts";
import { Refused } from "../refused.ts";
import { complaintAbout, lackedName } from "../sql-statement.ts";
import { unmarked } from "../sql-text.ts";
import { type Typed, typed } from "./inference.ts";
import { folded, type Names } from "./names.ts";
import type { KeptRows } from "./rows.ts";
import type { FieldValues, Found } from "./values.ts";

const [FIRST_MARK, LAST_MARK] = ["<fields>", "</fields>"];
/** The definitions of all tables must fit into the first page of the database. */
const SCHEMA_BYTES_MAX = 14_000;
const EXAMPLES_MAX = 12;

/** A table whose records are loaded. */
export interface LoadedTable {
  readonly name: string;
  readonly values: FieldValues;
  readonly rows: KeptRows;
  /** Whether the topic has records that were not loaded. */
  readonly isPart: boolean;
}

/** A field as a column, without its cells. */
export interface FieldColumn extends Pick<Typed, "type" | "isBlank" | "order"> {
  readonly name: string;
}

/** The tables of a statement with their fields. */
export interface FieldTables {
  readonly image: Uint8Array;
  readonly schema: readonly string[];
  readonly columns: ReadonlyMap<string, readonly FieldColumn[]>;
  readonly warnings: readonly string[];
}

const invalid = (message: string): Refused => new Refused(refuse("invalid_sql", message));

/** Tells for each column of a result whether it is shown. Those that `*` has made of fields are not. */
export function shownOf(names: readonly string[]): boolean[] {
  let isShown = true;
  return names.map((name) => {
    const wasShown = isShown;
    // A subquery numbers repeated names.
    const mark = name.replace(/:\d+$/, "");
    if (mark === FIRST_MARK || mark === LAST_MARK) isShown = mark === LAST_MARK;
    return isShown && wasShown;
  });
}

/** The choice of each table's fields. */
class Choice {
  /** The folded names by table. */
  readonly fields: ReadonlyMap<LoadedTable, Set<string>>;
  readonly #sql: string;
  readonly #names: Names;

  constructor(sql: string, names: Names, tables: readonly LoadedTable[]) {
    this.#sql = sql;
    this.#names = names;
    const wanted = [...names.spellings.keys()].filter((name) => !BUILT_IN_COLUMNS.includes(name));
    this.fields = new Map(
      tables.map((table) => [
        table,
        new Set(wanted.filter((name) => table.values.spellingsOf(name).size > 0)),
      ]),
    );
  }

  #complaint(onRead?: Parameters<typeof complaintAbout>[2]): Refused | undefined {
    const schema = this.fields
      .entries()
      .map(([{ name }, own]) => tableSql(name, this.#names.further, [...own].map(quoted)));
    return complaintAbout(this.#sql, schema, onRead);
  }

  /** Makes the statement valid, and keeps the fields that it reads. Throws `Refused`. */
  settle(): void {
    const read = new Set<string>();
    for (;;) {
      const complaint = this.#complaint((table, column) => read.add(`${table} ${column}`));
      if (complaint === undefined) break;
      const lacked = lackedName(complaint);
      if (lacked === undefined) throw this.#explained(complaint);
      if (!this.#assume(lacked, complaint)) throw this.#unknown(lacked, complaint);
    }
    for (const [table, own] of this.fields)
      for (const name of own)
        if (!read.has(`${table.name} ${name}`) && !this.#names.shared.includes(name))
          own.delete(name);
  }

  /** SQLite's message has the table before the name, and both may have dots. */
  #namesIn(lacked: string): string[] {
    const steps = folded(lacked).split(".");
    return steps
      .map((_, i) => steps.slice(i).join("."))
      .filter((name) => this.#names.spellings.has(name));
  }

  /** The records that a table lacks may have any field. Returns whether such a table can take a name. */
  #assume(lacked: string, { message }: Refused): boolean {
    const without = (name: string) =>
      this.fields
        .entries()
        .filter(([, own]) => !own.has(name) && !BUILT_IN_COLUMNS.includes(name))
        .toArray();
    for (const name of this.#namesIn(lacked)) {
      const open = without(name).filter(([{ isPart, values }]) => isPart || values.rows === 0);
      // `using` needs the name in two tables.
      for (const some of [...open.map((one) => [one]), open]) {
        for (const [, own] of some) own.add(name);
        if (this.#complaint()?.message !== message) return true;
        for (const [, own] of some) own.delete(name);
      }
    }
    return false;
  }

  #explained(complaint: Refused): Refused {
    const [, name = ""] = /^ambiguous column name: (.+)$/s.exec(complaint.message) ?? [];
    const owners = this.fields
      .entries()
      .filter(([, own]) => own.has(folded(name)))
      .map(([table]) => unmarked(table.name))
      .toArray();
    if (owners.length === 0) return complaint;
    return invalid(
      `${complaint.message}. It is a field of ${owners.join(" and of ")}: put its table or that table's alias before it, as in ${written(owners[0] ?? "")}.${written(name)}`,
    );
  }

  #unknown(lacked: string, { message }: Refused): Refused {
    const [name = lacked] = this.#namesIn(lacked).map(
      (one) => [...(this.#names.spellings.get(one) ?? [])][0],
    );
    const tables = [...this.fields.keys()];
    const owner = tables.find(({ values }) => values.spellingsOf(folded(name)).size > 0);
    const isQuoted = message.endsWith("?") && !name.includes(".");
    const start = isQuoted ? message : `no such column: ${lacked}.`;
    if (owner !== undefined)
      return invalid(
        `${start} It is a field of ${unmarked(owner.name)}, but the table or subquery that is read there does not have it`,
      );
    const advice = tables.map((table) => adviceFor(table, name));
    const best = advice.find((one) => one.isNear) ?? advice[0];
    return invalid(`${start} No record has this field${best?.text ?? ""}`);
  }
}

/** Continues a sentence about an unknown field. */
function adviceFor(
  { name: table, values }: LoadedTable,
  name: string,
): { isNear: boolean; text: string } {
  const [near, examples] = [values.nearest(name), values.examples(EXAMPLES_MAX)];
  const [outer = "", inner] = name.split(".");
  if (near === undefined && inner !== undefined && values.has(folded(outer)))
    return {
      isNear: true,
      text: `. If ${outer} is a list, read its items with json_each(${written(outer)})`,
    };
  if (near !== undefined) return { isNear: true, text: `: did you mean ${written(near)}?` };
  const text =
    examples.length > 0
      ? `. Those of ${unmarked(table)} include ${examples.map(written).join(", ")}`
      : `. The values of ${unmarked(table)} are no JSON objects: Avro and Protobuf need a decoder, such as "decode":{"type":"registry"}, which is --decode on the command line`;
  return { isNear: false, text };
}

/** Finds the spelling of a field that a statement means, and its values. Throws `Refused`. */
function valuesOf(
  table: LoadedTable,
  name: string,
  names: Names,
  warnings: string[],
): [string, Found | undefined] {
  const [found, asked] = [
    table.values.spellingsOf(name),
    [...(names.spellings.get(name) ?? [name])],
  ];
  const [topic, [first = name]] = [unmarked(table.name), asked];
  const [only, another] = found;
  if (only === undefined) {
    const { isNear, text } = adviceFor(table, first);
    if (table.values.rows > 0)
      warnings.push(
        `Field ${written(first)} is in none of the records that were loaded of ${topic}, so it is null${isNear ? text : ""}`,
      );
    return [first, undefined];
  }
  if (another === undefined) return only;
  const exact = asked.filter((one) => found.has(one));
  const all = [...found.keys()].map(written).join(" and ");
  const [meant] = exact;
  if (meant === undefined || exact.length > 1)
    throw invalid(
      `Records of ${topic} have the fields ${all}, which differ only in case. Spell one of them exactly, and read others with ->>`,
    );
  warnings.push(`Records of ${topic} have the fields ${all}: only ${written(meant)} is read`);
  return [meant, found.get(meant)];
}

/** An empty table takes any name, also a misspelt field of another table. */
function warningOfEmpty(
  empty: LoadedTable,
  name: string,
  tables: readonly LoadedTable[],
): string[] {
  const [near] = tables.flatMap(({ values }) => values.nearest(name) ?? []);
  return near === undefined || folded(near) === folded(name)
    ? []
    : [
        `${written(name)} is taken for a field of ${unmarked(empty.name)}, which has no records: did you mean ${written(near)}?`,
      ];
}

/** Builds the database of a statement that names fields. Throws `Refused`. */
export function fieldTablesOf(
  sql: string,
  names: Names,
  tables: readonly LoadedTable[],
): FieldTables {
  if (names.objection !== undefined) throw invalid(names.objection);
  const choice = new Choice(sql, names, tables);
  choice.settle();
  const image = new DatabaseImage(
    tables.reduce(
      (sum, { rows, values }) => sum + rows.size + 2 * values.bytes + 16 * values.rows,
      0,
    ),
  );
  const [schema, warnings]: [string[], string[]] = [[], []];
  const columns = new Map<string, FieldColumn[]>();
  for (const [table, own] of choice.fields) {
    const topic = unmarked(table.name);
    const fields = Array.from(own, (plain) => {
      const [name, found] = valuesOf(table, plain, names, warnings);
      if (table.values.rows === 0) warnings.push(...warningOfEmpty(table, name, tables));
      return { name, ...typed(found?.all ?? [], found?.hasFraction) };
    });
    for (const { name, caveat } of fields)
      if (caveat) warnings.push(`Field ${written(name)} of ${topic} ${caveat}`);
    if (fields.length > 0 && table.values.others > 0)
      warnings.push(
        `${table.values.others} values of ${topic} are no JSON objects, so their fields are null`,
      );
    const definitions = fields.map(({ name, declared }) => `${quoted(name)} ${declared}`);
    schema.push(
      tableSql(table.name, names.further, [quoted(FIRST_MARK), ...definitions, quoted(LAST_MARK)]),
    );
    if (
      Buffer.byteLength(schema.join() + tables.map(({ name }) => name + name).join()) >
      SCHEMA_BYTES_MAX
    )
      throw invalid(`The names of the statement's fields take more than ${SCHEMA_BYTES_MAX} bytes`);
    image.beginTable();
    image.addRows(table.values.rows, table.rows.begin, [
      [],
      ...fields.map(({ cells }) => cells),
      [],
    ]);
    image.endTable(table.name, schema.at(-1));
    columns.set(
      table.name,
      fields.map(({ name, type, isBlank, order }) => ({ name, type, isBlank, order })),
    );
  }
  return { image: image.finish(), schema, columns, warnings };
}

// Turns the fields that a statement lacks into columns of its tables.
//
// SQLite decides what a name means. The statement is prepared against empty tables, and each name that SQLite misses is added
// to the tables whose records have such a field, until the statement is valid. So a field never takes the place of an alias or
// a built-in column that would have served, and a name that two tables have is ambiguous as in any database.
//
// SQLite has no hidden columns, so the fields stand between two marks, which only `*` selects. `shownOf` drops what lies between.

import { quoted, written } from "../../../../base/lib/sql-name.ts";
import { refuse } from "../../../../base/model/errors.ts";
import type { Value } from "../../../operators/mod.ts";
import {
  BUILT_IN_COLUMNS,
  DatabaseImage,
  type FurtherColumns,
  tableSql,
} from "../database-image.ts";
import { Refused } from "../refused.ts";
import { complaintAbout, furtherFor, lackedName } from "../sql-statement.ts";
import { unmarked } from "../sql-text.ts";
import { folded, type Names } from "./names.ts";
import type { KeptRows } from "./rows.ts";
import { type Typed, typed } from "./types.ts";
import type { FieldValues } from "./values.ts";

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
export interface FieldColumn extends Pick<Typed, "type" | "declared" | "order"> {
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
  further: FurtherColumns;
  /** The folded names by table. */
  readonly fields: ReadonlyMap<LoadedTable, Set<string>>;
  readonly #sql: string;
  readonly #names: Names;

  constructor(sql: string, names: Names, tables: readonly LoadedTable[], further: FurtherColumns) {
    this.#sql = sql;
    this.#names = names;
    this.further = further;
    this.fields = new Map(tables.map((table) => [table, new Set()]));
  }

  #complaint(): Refused | undefined {
    const schema = this.fields
      .entries()
      .map(([{ name }, own]) => tableSql(name, this.further, [...own].map(quoted)));
    return complaintAbout(this.#sql, schema);
  }

  /** Adds fields until the statement is valid. Throws `Refused`. */
  settle(): void {
    for (
      let complaint = this.#complaint();
      complaint !== undefined;
      complaint = this.#complaint()
    ) {
      const further = furtherFor(complaint, this.further);
      const lacked = lackedName(complaint);
      if (further !== undefined) this.further = further;
      else if (lacked === undefined) throw this.#explained(complaint);
      else if (!this.#add(lacked, complaint)) throw this.#unknown(lacked, complaint);
    }
  }

  /** SQLite's message has the table before the name, and both may have dots. */
  #namesIn(lacked: string): string[] {
    const steps = folded(lacked).split(".");
    return steps
      .map((_, i) => steps.slice(i).join("."))
      .filter((name) => this.#names.spellings.has(name));
  }

  #add(lacked: string, { message }: Refused): boolean {
    const without = (name: string) =>
      this.fields
        .entries()
        .filter(([, own]) => !own.has(name) && !BUILT_IN_COLUMNS.includes(name))
        .toArray();
    for (const name of this.#namesIn(lacked)) {
      const owners = without(name).filter(([{ values }]) => values.spellingsOf(name).size > 0);
      for (const [, own] of owners) own.add(name);
      if (owners.length > 0) return true;
    }
    // The records that a table lacks may have any field.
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
    const start = message.endsWith("?") ? message : `${message}.`;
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
): [string, readonly Value[]] {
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
    return [first, []];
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
  return [meant, found.get(meant) ?? []];
}

/** `using` compares its columns as they are, so their types must agree. */
function warningOfUsing(name: string, columns: FieldTables["columns"]): string[] {
  const types = new Set(
    [...columns.values()].flat().flatMap((one) => (folded(one.name) === name ? one.type : [])),
  );
  return types.size > 1
    ? [
        `Field ${written(name)} has the types ${[...types].join(" and ")} in the tables that using joins, so its values may not match`,
      ]
    : [];
}

/** Builds the database of a statement that names fields. Throws `Refused`. */
export function fieldTablesOf(
  sql: string,
  names: Names,
  tables: readonly LoadedTable[],
  further: FurtherColumns,
): FieldTables {
  const choice = new Choice(sql, names, tables, further);
  choice.settle();
  if (names.countsPastStar)
    throw invalid(
      "Beside fields, a column that follows * must be named in group by and order by, not numbered",
    );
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
      const [name, values] = valuesOf(table, plain, names, warnings);
      return { name, ...typed(values) };
    });
    for (const { name, caveat } of fields)
      if (caveat) warnings.push(`Field ${written(name)} of ${topic} ${caveat}`);
    if (fields.length > 0 && table.values.others > 0)
      warnings.push(
        `${table.values.others} values of ${topic} are no JSON objects, so their fields are null`,
      );
    const definitions = fields.map(({ name, declared }) => `${quoted(name)} ${declared}`);
    schema.push(
      tableSql(table.name, choice.further, [quoted(FIRST_MARK), ...definitions, quoted(LAST_MARK)]),
    );
    if (
      Buffer.byteLength(schema.join() + tables.map(({ name }) => name + name).join()) >
      SCHEMA_BYTES_MAX
    )
      throw invalid(`The names of the statement's fields take more than ${SCHEMA_BYTES_MAX} bytes`);
    image.beginTable();
    image.addRows(table.values.rows, [
      ...table.rows.columnsWith(choice.further),
      [],
      ...fields.map(({ cells }) => cells),
      [],
    ]);
    image.endTable(table.name, schema.at(-1));
    columns.set(
      table.name,
      fields.map(({ name, type, declared, order }) => ({ name, type, declared, order })),
    );
  }
  warnings.push(...names.shared.flatMap((name) => warningOfUsing(name, columns)));
  return { image: image.finish(), schema, columns, warnings };
}

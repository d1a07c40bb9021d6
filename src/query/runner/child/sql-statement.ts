// Prepares SQL statements. SQLite itself tells which tables a statement names and whether it only reads.

import { constants, DatabaseSync, type StatementSync } from "node:sqlite";
import { isSqlKeyword, quoted } from "../../../base/lib/sql-name.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { BUILT_IN_COLUMNS, type FurtherColumns, tableSql } from "./database-image.ts";
import { Refused } from "./refused.ts";
import type { Cell } from "./row-writer.ts";
import { defineFunctions } from "./sql-functions.ts";
import { parametersOf, tokensOf } from "./sql-text.ts";

/** Maximum number of tables in one SQL statement: their names must fit into the first page of the SQLite database. */
const TABLES_MAX = 16;
/** Maximum bytes of one SQL value, so that a short statement cannot create a huge value. Larger than any record. */
const VALUE_BYTES_MAX = 100_000_000;

const { SQLITE_SELECT, SQLITE_READ, SQLITE_FUNCTION, SQLITE_RECURSIVE } = constants;
const READING = new Set<number>([SQLITE_SELECT, SQLITE_READ, SQLITE_FUNCTION, SQLITE_RECURSIVE]);

const READS = /^(?:select|with|values)$/i;

const SQLITE_NOMEM = 7;
const SQLITE_TOOBIG = 18;
const SQLITE_AUTH = 23;

const ONLY_READS = "Statement must read and change nothing: one select, with or values";

/** Converts an error of SQLite into a refusal for the client. */
export function refusalOf(error: unknown): Refusal {
  const { message, errcode } = error as { readonly message: string; readonly errcode?: number };
  if (errcode === SQLITE_AUTH) return refuse("invalid_sql", ONLY_READS);
  if (errcode === SQLITE_NOMEM) return refuse("limit_exceeded", message, { limit: "memory_bytes" });
  if (errcode === SQLITE_TOOBIG)
    return refuse(
      "limit_exceeded",
      `Statement creates a value of more than ${VALUE_BYTES_MAX} bytes`,
      {
        limit: "value_bytes",
        max: VALUE_BYTES_MAX,
      },
    );
  if (/^near "[-.]"/.test(message))
    return refuse("invalid_sql", `${message}. Write a topic name with - or . in double quotes`);
  if (isSqlKeyword(/^near "(\w+)": syntax error/.exec(message)?.[1] ?? ""))
    return refuse(
      "invalid_sql",
      `${message}. If that is the name of a field, write it in double quotes`,
    );
  if (message === "malformed JSON")
    return refuse(
      "invalid_sql",
      `A value is not JSON: leave it out with where json_valid(value), or read the table with a decoder of type json. Records from a schema registry's serializer need "decode":{"type":"registry"}, which is --decode on the command line, or a decoder with "encoding":"confluent"`,
    );
  return refuse("invalid_sql", message);
}

/** Calls SQLite, and throws its errors as refusals. */
export function attempt<T>(call: () => T): T {
  try {
    return call();
  } catch (error) {
    throw new Refused(refusalOf(error));
  }
}

/** Opens an SQLite database in memory. @param image The bytes of the database file; their memory is freed by this call. */
export function openDatabase(image?: Uint8Array): DatabaseSync {
  const database = new DatabaseSync(":memory:", {
    readBigInts: true,
    returnArrays: true,
    limits: { length: VALUE_BYTES_MAX },
  });
  if (image !== undefined) {
    database.deserialize(image);
    // SQLite has copied the database image, so free the original.
    if (image.buffer instanceof ArrayBuffer) image.buffer.transfer(0);
  }
  defineFunctions(database);
  // Keep temporary data in memory: by default SQLite writes large intermediate results to files.
  database.exec("pragma temp_store = memory");
  allowOnlyReads(database);
  return database;
}

type OnRead = (table: string, column: string) => void;

const allowOnlyReads = (database: DatabaseSync, onRead?: OnRead): void =>
  database.setAuthorizer((action, table, column) => {
    if (action === SQLITE_READ) onRead?.(table ?? "", column ?? "");
    return READING.has(action) ? constants.SQLITE_OK : constants.SQLITE_DENY;
  });

/** Runs a statement of our own that changes a database. */
export function write(database: DatabaseSync, sql: string): void {
  database.setAuthorizer(null);
  try {
    attempt(() => database.exec(sql));
  } finally {
    allowOnlyReads(database);
  }
}

/** Prepares the SQL text in `sql`, which must contain exactly one statement. */
export function prepare(database: DatabaseSync, sql: string): StatementSync {
  const first = tokensOf(sql).next().value;
  if (first === undefined)
    throw new Refused(
      refuse(
        "invalid_sql",
        `${ONLY_READS}. This one is empty or only a comment; curl -d @file removes line ends, --data-binary keeps them`,
      ),
    );
  if (!READS.test(first.text)) throw new Refused(refuse("invalid_sql", ONLY_READS));
  const statement = attempt(() => database.prepare(sql));
  if (tokensOf(sql.slice(statement.sourceSQL.length)).next().done !== true)
    throw new Refused(refuse("invalid_sql", "Request has more than one statement"));
  return statement;
}

/** The errors of SQLite that the further columns of a table may cure. */
const LACKS_COLUMN = [
  ["isWide", /\bcolumn\b.*\b(?:event_time_ms|header_list)\b/i],
  ["isTyped", /\bcolumn\b.*\bvalue_type\b/i],
] as const;

/** The further columns that may cure a complaint; undefined if none does. */
function furtherFor({ message }: Refused, further: FurtherColumns): FurtherColumns | undefined {
  const [cure] = LACKS_COLUMN.find(([flag, lack]) => !further[flag] && lack.test(message)) ?? [];
  return cure && { ...further, [cure]: true };
}

const LACKS_NAME =
  /^no such column: (?:"(.+)" - should this be .*|(.+))$|^cannot join using column (.+) - column not present/s;

/** The name of the column that a complaint misses, with its table if the statement gives one. */
export const lackedName = ({ message }: Refused): string | undefined =>
  LACKS_NAME.exec(message)?.slice(1).find(Boolean);

/**
 * Why a statement is invalid beside some empty tables; undefined if it is valid.
 * @param schema The statements that create them. @param onRead Is told of each column that the statement reads.
 */
export function complaintAbout(
  sql: string,
  schema: Iterable<string>,
  onRead?: OnRead,
): Refused | undefined {
  using database = openDatabase();
  for (const table of schema) write(database, table);
  allowOnlyReads(database, onRead);
  try {
    prepare(database, sql);
    return undefined;
  } catch (error) {
    if (error instanceof Refused) return error;
    throw error;
  }
}

/**
 * The names of the tables that an SQL statement reads, spelled as in the statement. The tables get their further columns only
 * if the statement is invalid without them, so that they change neither `select *` nor an alias with the same name.
 */
export function tablesOf(
  sql: string,
  further: FurtherColumns = {},
): { readonly names: readonly string[]; readonly further: FurtherColumns } {
  const { names, complaint } = namesOf(sql, (name) => tableSql(name, further));
  if (complaint === undefined) return { names, further };
  const more = furtherFor(complaint, further);
  if (more === undefined) throw complaint;
  return tablesOf(sql, more);
}

/**
 * The names of the tables of a statement that lacks columns. SQLite finds all tables before it looks for a column.
 * @param shared The names after `using`, which it looks for earlier.
 */
export function tableNamesBeside(sql: string, shared: readonly string[]): readonly string[] {
  const further = { isWide: true, isTyped: true };
  const fields = shared.filter((name) => !BUILT_IN_COLUMNS.includes(name)).map(quoted);
  const { names, complaint } = namesOf(sql, (name) => tableSql(name, further, fields));
  if (complaint !== undefined && /syntax error|^Request has more/.test(complaint.message))
    throw complaint;
  return names;
}

/** Creates the tables that SQLite misses, one by one. Returns their names, and what it complains about then. */
function namesOf(sql: string, create: (name: string) => string) {
  const names: string[] = [];
  for (;;) {
    const complaint = complaintAbout(sql, names.map(create));
    const missing = /^no such table: ([\s\S]+)$/.exec(complaint?.message ?? "")?.[1];
    if (missing === undefined) return { names, complaint };
    if (names.includes(missing))
      throw new Refused(
        refuse(
          "invalid_sql",
          `No such table: ${missing}. Write a topic name with . in double quotes`,
        ),
      );
    if (names.length === TABLES_MAX)
      throw new Refused(refuse("invalid_sql", `Statement reads more than ${TABLES_MAX} tables`));
    names.push(missing);
  }
}

/** Starts a statement. `params` has one value per parameter, in the order of their numbers, also for those with a name. */
export function rowsOf(
  statement: StatementSync,
  params: readonly unknown[],
): Iterator<readonly Cell[]> {
  const { count, named } = parametersOf(statement.sourceSQL);
  if (params.length > count) throw wrongCount(count, params.length);
  const values = params.map(cellOf);
  const numbers = new Set(named.values());
  const byName = Object.fromEntries(
    named.entries().map(([name, number]) => [name, values[number - 1] ?? null]),
  );
  const others = values.filter((_, i) => !numbers.has(i + 1));
  statement.setAllowBareNamedParameters(false);
  return attempt(() => statement.iterate(byName, ...others)) as unknown as Iterator<
    readonly Cell[]
  >;
}

/** Integers are bound as bigints, because SQLite would store a JavaScript number as a float. Those beyond its range become texts. */
function cellOf(value: unknown): Cell {
  if (typeof value === "bigint") return BigInt.asIntN(64, value) === value ? value : String(value);
  return typeof value === "boolean" || Number.isSafeInteger(value)
    ? BigInt(value as number)
    : (value as Cell);
}

const wrongCount = (wanted: number, given: number): Refused =>
  new Refused(
    refuse("invalid_sql", `Statement has ${wanted} parameters, but params has ${given} values`),
  );

/** Checks that an SQL statement has as many parameters as the request has values: SQLite would use null for missing ones. */
export function checkParameters(database: DatabaseSync, sql: string, given: number): void {
  const steps = attempt(() => database.prepare(`explain ${sql}`).all()) as unknown as (
    | string
    | bigint
    | null
  )[][];
  const wanted = steps.reduce(
    (most, [, operation, number]) =>
      operation === "Variable" ? Math.max(most, Number(number)) : most,
    0,
  );
  if (wanted > given) throw wrongCount(wanted, given);
}

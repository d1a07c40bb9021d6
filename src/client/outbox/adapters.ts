// Runs statements through the application's own driver or ORM. Each is known by its shape, so none is imported.

import { pause } from "../waiting.ts";

/** The parameters of a statement. */
export type SqlValues = (string | null)[];
type Listener = (error: unknown) => void;

interface PgQueries {
  query(text: string, values: SqlValues): PromiseLike<unknown>;
}

interface TaggedQueries {
  unsafe(text: string, values: SqlValues): PromiseLike<unknown>;
}

interface PgErrors {
  on(event: "error", listener: Listener): unknown;
  off(event: "error", listener: Listener): unknown;
}

interface PgPool extends PgQueries, PgErrors {
  readonly totalCount: number;
  connect(): Promise<PgQueries & PgErrors & { release(isBroken: boolean): void }>;
}

interface TaggedPool extends TaggedQueries {
  begin(mode: string, run: (db: TaggedQueries) => Promise<void>): Promise<unknown>;
}

/** The packages' own signatures are generic and overloaded, and differ between versions. */
type WithMethod<Name extends string> = Record<Name, (...parameters: never[]) => unknown>;

/**
 * A transaction of node-postgres, postgres.js, Bun, Prisma, Drizzle, Knex, Kysely, Sequelize or TypeORM, or any object whose
 * `query(text, values)` runs a statement in one.
 */
export type OutboxConnection =
  | PgQueries
  | TaggedQueries
  | WithMethod<"$executeRawUnsafe">
  | WithMethod<"execute" | "selectDistinctOn">
  | WithMethod<"raw">
  | WithMethod<"executeQuery">
  | WithMethod<"afterCommit">
  | WithMethod<"getQueryInterface">;

/** A `Pool` of node-postgres, or the `sql` of postgres.js or Bun. */
export type OutboxPool = PgPool | TaggedPool;

/** Runs a statement of a relay, and returns its rows. */
export type Query = <Row>(text: string, values: SqlValues) => Promise<Row[]>;

// biome-ignore lint/suspicious/noExplicitAny: the packages' types cannot be imported.
type Foreign = any;

interface Adapter {
  /** The method by which the object is known. */
  readonly method: string;
  run(db: Foreign, text: string, values: SqlValues): unknown;
  /** Whether the object shows that it has no transaction. */
  isBare(db: Foreign): boolean;
}

/** The first that fits is used. */
const ADAPTERS: readonly Adapter[] = [
  {
    method: "unsafe", // postgres.js and Bun, which allow a plain BEGIN on a reserved or single connection
    run: (db, text, values) => db.unsafe(text, values),
    isBare: (db) => db.options?.max > 1 && !db.savepoint && !db.release,
  },
  {
    method: "getQueryInterface", // Sequelize itself, which has a transaction only through CLS
    run: (db, text, bind) => db.query(text, bind.length > 0 ? { bind } : {}),
    isBare: (db) => !(db.constructor._cls?.get("transaction") ?? db.getCurrentClsTransaction?.()),
  },
  {
    method: "query", // node-postgres, TypeORM and the application's own wrappers
    run: (db, text, values) => db.query(text, values),
    isBare: (db) =>
      "totalCount" in db ||
      // A client that is busy may be about to run a BEGIN.
      (db.getTransactionStatus?.() === "I" && db.readyForQuery !== false) ||
      db.isTransactionActive === false ||
      ("getRepository" in db && !db.queryRunner?.isTransactionActive),
  },
  {
    method: "$executeRawUnsafe", // Prisma
    run: (db, text, values) => db.$executeRawUnsafe(text, ...values),
    isBare: (db) => db.$connect !== undefined,
  },
  {
    method: "selectDistinctOn", // Drizzle
    run: (db, sql, params) => db.execute({ getSQL: () => ({ toQuery: () => ({ sql, params }) }) }),
    isBare: (db) => !db.rollback && adapterOf(db.$client)?.isBare(db.$client) === true,
  },
  {
    method: "executeQuery", // Kysely
    run: (db, sql, parameters) => {
      const query = { kind: "RawNode", sqlFragments: [sql], parameters: [] };
      return db.executeQuery({ sql, parameters, query, queryId: { queryId: "ayder_outbox" } });
    },
    isBare: (db) => !db.isTransaction,
  },
  {
    method: "raw", // Knex
    run: (db, text, values) => db.raw(text.replace(/\$\d/g, "?"), values),
    isBare: (db) => !db.isTransaction,
  },
  {
    method: "afterCommit", // Sequelize, which reads `$$` as an escape if there is a `bind`
    run: (db, text, bind) =>
      db.sequelize.query(text, { transaction: db, ...(bind.length > 0 && { bind }) }),
    isBare: () => false,
  },
];

const adapterOf = (db: Foreign): Adapter | undefined =>
  ADAPTERS.find(({ method }) => typeof db?.[method] === "function");

/** Runs a statement through `db`, and returns what its package returns. */
export async function execute(
  db: OutboxConnection,
  text: string,
  values: SqlValues,
): Promise<unknown> {
  const adapter = adapterOf(db);
  if (adapter !== undefined) return adapter.run(db, text, values);
  throw new TypeError(
    "The outbox needs the transaction of a driver or an ORM, or an object with query(text, values)",
  );
}

/** Whether `db` shows that a statement would run outside a transaction. */
export const lacksTransaction = (db: OutboxConnection): boolean =>
  adapterOf(db)?.isBare(db) === true;

/** The queries of a relay's pool, or of one of its connections. */
export const queryOf =
  (db: PgQueries | TaggedQueries): Query =>
  async (text, values) => {
    const result: Foreign = await execute(db, text, values);
    return result.rows ?? result;
  };

/** A listener for errors that are reported in another way. */
export const ignore = (): void => undefined;

/** With a stricter isolation, the relay could read rows that the previous holder of the lock has deleted. */
const MODE = "isolation level read committed";

/** Runs a transaction of a relay. */
export async function inTransaction(
  pool: OutboxPool,
  run: (query: Query) => Promise<void>,
): Promise<void> {
  if (!("totalCount" in pool)) return inTaggedTransaction(pool, run);
  const client = await pool.connect();
  let isBroken = true;
  client.on("error", ignore);
  try {
    await client.query(`BEGIN ${MODE}`, []);
    await run(queryOf(client));
    await client.query("COMMIT", []);
    isBroken = false;
  } finally {
    client.release(isBroken);
    client.off("error", ignore);
  }
}

/**
 * postgres.js 3.4 rejects `begin` when its connection is lost, yet still sends the callback's statements and its COMMIT: to no
 * socket, which ends the process, or into the transaction of the connection's next user. So such a callback falls silent.
 */
async function inTaggedTransaction(
  pool: TaggedPool,
  run: (query: Query) => Promise<void>,
): Promise<void> {
  let isLost = false;
  let running: Promise<void> | undefined;
  try {
    await pool.begin(MODE, async (db) => {
      running = run((text, values) =>
        isLost ? Promise.reject(new Error("The connection is lost")) : queryOf(db)(text, values),
      );
      // A statement learns of the loss a moment before `begin`.
      await running.catch(() => pause(1));
      return isLost ? new Promise(ignore) : running;
    });
  } catch (error) {
    isLost = true;
    await running?.catch(ignore);
    throw error;
  }
}

// Sends tasks in the transactions of one package, and prints the warnings: outbox-packages.mts PACKAGE NODE DATABASE.
// A test copies it beside the packages, and checks its types there.

import pg from "pg";
import { Ayder, type OutboxConnection } from "./ayder.ts";

type Body = (
  tx: OutboxConnection,
  savepoint: (body: Inner) => Promise<unknown>,
) => Promise<unknown>;
type Inner = (tx: OutboxConnection) => Promise<unknown>;
type Opened = [bare: OutboxConnection, transaction: (body: Body) => Promise<unknown>];

const [name = "", node = "", url = ""] = process.argv.slice(2);
const pool = new pg.Pool({ connectionString: url });
const bySql =
  (tx: OutboxConnection, run: (text: string) => Promise<unknown>) => async (body: Inner) => {
    await run("SAVEPOINT s");
    await body(tx).catch(() => run("ROLLBACK TO s"));
  };
const tagged = (sql: import("postgres").Sql): Opened => [
  sql,
  (body) => sql.begin((tx) => body(tx, (inner) => tx.savepoint(inner))),
];

const PACKAGES: Record<string, () => Promise<Opened>> = {
  async pg() {
    const db = await pool.connect();
    return [
      pool,
      async (body) => {
        await db.query("BEGIN");
        await db.query(
          await body(
            db,
            bySql(db, (text) => db.query(text)),
          ).then(
            () => "COMMIT",
            () => "ROLLBACK",
          ),
        );
      },
    ];
  },
  postgres: async () => tagged((await import("postgres")).default(url)),
  bun: async () => tagged(new (Object(globalThis).Bun.SQL)(url)),
  async prisma() {
    const { PrismaPg } = await import("@prisma/adapter-pg");
    const db = new (await import("./prisma/client.ts")).PrismaClient({
      adapter: new PrismaPg({ connectionString: url }),
    });
    return [
      db,
      (body) =>
        db.$transaction((tx) =>
          body(
            tx,
            bySql(tx, (text) => tx.$executeRawUnsafe(text)),
          ),
        ),
    ];
  },
  async drizzle() {
    const db = (await import("drizzle-orm/node-postgres")).drizzle(pool);
    return [db, (body) => db.transaction((tx) => body(tx, (inner) => tx.transaction(inner)))];
  },
  async knex() {
    const db = (await import("knex")).default({ client: "pg", connection: url });
    return [db, (body) => db.transaction((tx) => body(tx, (inner) => tx.transaction(inner)))];
  },
  async kysely() {
    const { Kysely, PostgresDialect, sql } = await import("kysely");
    const db = new Kysely<object>({ dialect: new PostgresDialect({ pool }) });
    return [
      db,
      (body) =>
        db.transaction().execute((tx) =>
          body(
            tx,
            bySql(tx, (text) => sql.raw(text).execute(tx)),
          ),
        ),
    ];
  },
  async sequelize() {
    const db = new (await import("sequelize")).Sequelize(url, { logging: false });
    return [
      db,
      (body) =>
        db.transaction((transaction) =>
          body(transaction, (inner) => db.transaction({ transaction }, inner)),
        ),
    ];
  },
  async typeorm() {
    const db = await new (await import("typeorm")).DataSource({
      type: "postgres",
      url,
    }).initialize();
    return [
      db.manager,
      (body) =>
        db.transaction((tx) =>
          body(tx, (inner) => tx.transaction((own) => inner(own.queryRunner ?? pool))),
        ),
    ];
  },
};

const [bare, transaction] = await (PACKAGES[name] as () => Promise<Opened>)();
let step = "";
const ayder = new Ayder({
  nodes: [node],
  onWarning: () => process.stdout.write(`warned of ${step}\n`),
});
function send(outbox: OutboxConnection, id: string) {
  step = id;
  return ayder.tasks("mail").send("welcome", { step, text: "$1 ? %s :a '" }, { outbox });
}
const undone: Inner = (tx) => send(tx, "undone").then(() => Promise.reject(new RangeError()));
const expected = (error: unknown) => error instanceof RangeError || Promise.reject(error);

await transaction((tx) => ayder.outbox.create(tx));
await transaction((tx) => send(tx, "first"));
await transaction(undone).catch(expected);
await transaction(async (tx, savepoint) => {
  await savepoint(undone).catch(expected);
  await send(tx, "kept");
});
for (const id of ["bare", "again"])
  await send(bare, id).catch((error: Error) =>
    process.stdout.write(error.message.includes("has the transaction") ? "refused\n" : `${error}`),
  );
process.exit(0);

// Relays the outbox until SIGTERM, and prints the errors: outbox.ts relay pg|bun NODE PORT.

import { SQL } from "bun";
import pg from "pg";
import { Ayder } from "../../../src/client/client/mod.ts";

const [, driver, node = "", port] = process.argv.slice(2);
const url = `postgres://postgres@127.0.0.1:${port}/postgres`;
const pool = driver === "pg" ? new pg.Pool({ connectionString: url }) : new SQL(url, { max: 1 });
const relay = new Ayder({ nodes: [node] }).outbox.relay(pool, {
  onError: (error) => process.stdout.write(`${error}\n`),
});
process.on("SIGTERM", () => relay.stop());
await relay.done;
await pool.end();

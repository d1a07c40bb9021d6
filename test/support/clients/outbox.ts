// Relays the outbox until SIGTERM, and prints the errors: outbox.ts relay pg|bun|postgres NODE PORT.
// SIGHUP prints the refused rows and the age in seconds. postgres.js comes from the working directory.

import { SQL } from "bun";
import pg from "pg";
import { Ayder } from "../../../src/client/mod.ts";

const [, driver, node = "", port] = process.argv.slice(2);
const url = `postgres://postgres@127.0.0.1:${port}/postgres`;
const pool =
  driver === "pg"
    ? new pg.Pool({ connectionString: url })
    : driver === "bun"
      ? new SQL(url, { max: 1 })
      : (await import(Bun.resolveSync("postgres", process.cwd()))).default(url);
const relay = new Ayder({ nodes: [node] }).outbox.relay(pool, {
  onError: (error) => process.stdout.write(`${error}\n`),
});
process.on("SIGTERM", () => relay.stop());
process.on("SIGHUP", () =>
  process.stdout.write(`health ${relay.refusedRows} ${relay.oldestAgeMs / 1000}\n`),
);
await relay.done;
await pool.end();

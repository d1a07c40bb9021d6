// Moves the rows of a PostgreSQL outbox to their topics, each once. Let a supervisor start it again when it ends.
// Run it with PostgreSQL's usual variables: PGHOST=db AYDER_NODES=http://localhost:1109 node outbox.mjs

import { setTimeout } from "node:timers/promises";
import { Ayder } from "ayder/client";
import pg from "pg";

const ayder = new Ayder({
  nodes: process.env.AYDER_NODES?.split(","),
  token: process.env.AYDER_TOKEN,
});
const db = new pg.Client();
await db.connect();
// One relay works at a time, and the others wait here.
await db.query("SELECT pg_advisory_lock(hashtext('outbox'))");

for (;;) {
  const { rows } = await db.query("SELECT * FROM outbox ORDER BY id LIMIT 500");
  await Promise.all(
    rows.map(({ topic, key, value, uuid }) =>
      ayder.produce(topic, value, { key: key ?? undefined, idempotencyKey: uuid }),
    ),
  );
  if (rows.length === 0) await setTimeout(100);
  else await db.query("DELETE FROM outbox WHERE id = ANY($1)", [rows.map(({ id }) => id)]);
}

// Sends records with a commit of PostgreSQL: the application writes them into a table, and a relay moves them to their topics.
// The Python client shares the table.

import type { Cluster } from "../cluster.ts";
import { contentOf, refuseOpaque, type Value } from "../messages.ts";
import { checkMs, optionCheck } from "../options.ts";
import { segmentOf } from "../paths.ts";
import type { Tracing } from "../tracing.ts";
import type { RecordOptions } from "../transaction.ts";
import {
  execute,
  lacksTransaction,
  type OutboxConnection,
  type OutboxPool,
  type SqlValues,
} from "./adapters.ts";
import { checkedHeaders } from "./batches.ts";
import { Relay, type RelayOptions } from "./relay.ts";

/** What a row can hold besides its value. */
export type OutboxOptions = Pick<RecordOptions, "key" | "headers" | "delayMs">;

const checkProduce = optionCheck<OutboxOptions>("outbox.produce", {
  key: 1,
  headers: 1,
  delayMs: 1,
});
const checkRelay = optionCheck<RelayOptions>("outbox.relay", { onError: 1 });

/**
 * A table further along the search path counts only for a role that cannot create its own.
 * Without the lock, one of two concurrent calls could fail in spite of `IF NOT EXISTS`.
 */
const CREATE = `DO $$ BEGIN
  IF to_regclass(CASE WHEN has_schema_privilege(current_schema(), 'CREATE')
    THEN quote_ident(current_schema()) || '.' ELSE '' END || 'ayder_outbox') IS NOT NULL
  THEN RETURN; END IF;
  PERFORM pg_advisory_xact_lock(hashtext('ayder_outbox create'));
  CREATE TABLE IF NOT EXISTS ayder_outbox (
    id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
    uuid uuid NOT NULL DEFAULT (
      lpad(to_hex((extract(epoch FROM clock_timestamp()) * 1000)::bigint), 12, '0')
      || '7' || substr(gen_random_uuid()::text, 16))::uuid,
    topic text NOT NULL, key text, headers text NOT NULL, value text NOT NULL);
END $$`;
/** With a delay, the headers end inside the string of `not-before-ms`. Parameters are texts, which all drivers send alike. */
const INSERT = `INSERT INTO ayder_outbox (topic, key, value, headers) VALUES ($1, $2, $3, $4::text ||
  coalesce((ceil(extract(epoch FROM clock_timestamp()) * 1000)::bigint + $5::text::bigint)::text || '"}', ''))`;
const NO_TRANSACTION =
  "The outbox needs the object that has the transaction, or no rollback would undo its row. Without a transaction, use ayder.produce";
const WAS_COMMITTED =
  "A row of the outbox was written outside a transaction, so no rollback undoes it: pass the transaction";

/** The table `ayder_outbox` of a PostgreSQL database. */
export class Outbox {
  readonly #cluster: Cluster;
  readonly #tracing: Tracing | undefined;

  constructor(cluster: Cluster, tracing: Tracing | undefined) {
    this.#cluster = cluster;
    this.#tracing = tracing;
  }

  /** Creates the table, unless it exists. */
  async create(db: OutboxConnection): Promise<void> {
    await execute(db, CREATE, []);
  }

  /** Writes a row in the transaction of `db`, and calls no node. Key and value must be text. */
  async produce(
    db: OutboxConnection,
    topic: string,
    value: Value,
    options: OutboxOptions = {},
  ): Promise<void> {
    checkProduce(options);
    const span = this.#tracing?.sending(topic);
    try {
      const row = rowOf(topic, value, span?.stamp(options) ?? options);
      if (lacksTransaction(db)) throw new TypeError(NO_TRANSACTION);
      await execute(db, INSERT, row);
      // A busy connection shows it only now.
      if (lacksTransaction(db)) this.#cluster.warn(WAS_COMMITTED);
      span?.end();
    } catch (error) {
      span?.end({ error });
      throw error;
    }
  }

  /** Starts to move committed rows to their topics, each once. Several relays take turns. */
  relay(pool: OutboxPool, options: RelayOptions = {}): Relay {
    checkRelay(options);
    if (!("totalCount" in Object(pool) || typeof Object(pool).begin === "function"))
      throw new TypeError("A relay needs a Pool of node-postgres, or sql of postgres.js or Bun");
    return new Relay(this.#cluster, pool, options);
  }
}

/** Delays that the node surely reads. A time in seconds is none. The largest safe integer means never. */
const DELAY_FORMS = {
  "delay-ms": /^(-?\d{1,15}|9007199254740991)?$/,
  "not-before-ms": /^(-?\d{1,7}|[1-9](\d{10,12}|\d{14})|9007199254740991)?$/,
};

/** The values of `INSERT`. They are checked here, because a failed statement would abort the application's transaction. */
function rowOf(topic: string, value: Value, options: OutboxOptions): SqlValues {
  const { key, headers, delayMs } = options;
  if (typeof topic !== "string") throw new TypeError("The topic must be a string");
  segmentOf(topic);
  checkMs("delayMs", delayMs);
  const row = [
    textOf("topic", topic),
    key === undefined || key === null ? null : textOf("key", key),
    textOf("value", value),
  ];
  // JSON leaves out the headers that are undefined, as it does for any record.
  const own = checkedHeaders(JSON.parse(JSON.stringify(refuseOpaque(headers ?? {}))));
  for (const [name, form] of Object.entries(DELAY_FORMS))
    if (!form.test(own[name] ?? ""))
      throw new TypeError(`The header ${name} must be a whole number of milliseconds`);
  if (delayMs === undefined) return [...row, JSON.stringify(own), null];
  if (delayMs > 1e14) throw new TypeError("delayMs must be at most 1e14");
  if (own["not-before-ms"]) throw new TypeError("Give either delayMs or the header not-before-ms");
  delete own["not-before-ms"];
  const open = JSON.stringify({ ...own, "not-before-ms": "" }).slice(0, -2);
  return [...row, open, `${Math.ceil(delayMs)}`];
}

function textOf(name: string, value: Value): string {
  const content = contentOf(value);
  try {
    const decoder = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true });
    const text = typeof content === "string" ? content : decoder.decode(content);
    if (!text.includes("\0")) return text;
  } catch {
    // Bytes that are not UTF-8 get the same error.
  }
  throw new TypeError(`The ${name} of an outbox row must be UTF-8 without NUL: encode it first`);
}

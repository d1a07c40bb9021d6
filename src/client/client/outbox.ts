// Sends records with a commit of PostgreSQL: the application writes them into a table, and a relay moves them to their topics.
// The driver is the application's own, and is known by its shape. The Python client shares the table and the lock.

import type { Cluster } from "./cluster.ts";
import { AyderError, causeOf, isTransient } from "./errors.ts";
import { contentOf, refuseOpaque, type Value } from "./messages.ts";
import { checkMs, optionCheck, refuse, type StopOptions } from "./options.ts";
import { segmentOf } from "./paths.ts";
import { Producer } from "./producer.ts";
import type { Tracing } from "./tracing.ts";
import type { RecordOptions } from "./transaction.ts";
import { untraced } from "./untraced.ts";
import { afterUnless, onAbort, pause } from "./waiting.ts";

type SqlValues = (string | null)[];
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

/** A client of node-postgres, or the `sql` of a transaction of postgres.js or Bun. */
export type OutboxConnection = PgQueries | TaggedQueries;

/** A `Pool` of node-postgres, or the `sql` of postgres.js or Bun. */
export type OutboxPool = PgPool | TaggedPool;

/** What a row can hold besides its value. */
export type OutboxOptions = Pick<RecordOptions, "key" | "headers" | "delayMs">;

/** How a relay works. */
export interface RelayOptions {
  /** Gets refused rows and failed calls. The relay goes on, unless this throws. Default: `console.error`. */
  readonly onError?: ((error: unknown) => void) | undefined;
}

interface Row {
  readonly id: string;
  readonly uuid: string;
  readonly topic: string;
  readonly key: string | null;
  readonly headers: string;
  readonly value: string;
}

const checkProduce = optionCheck<OutboxOptions>("outbox.produce", {
  key: 1,
  headers: 1,
  delayMs: 1,
});
const checkRelay = optionCheck<RelayOptions>("outbox.relay", { onError: 1 });

const POLL_MS = 100;
/** The pauses after a failure that may pass, and after a refusal. */
const RETRY_MS = 1000;
const REFUSED_MS = 5000;

/** Without the lock, one of two concurrent calls could fail in spite of `IF NOT EXISTS`. */
const CREATE = `DO $$ BEGIN
  PERFORM pg_advisory_xact_lock(hashtext('ayder_outbox create'));
  CREATE TABLE IF NOT EXISTS ayder_outbox (
    id bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY, uuid uuid NOT NULL DEFAULT gen_random_uuid(),
    topic text NOT NULL, key text, headers text NOT NULL, value text NOT NULL);
END $$`;
/** With a delay, the headers end inside the string of `not-before-ms`. Parameters are texts, which all drivers send alike. */
const INSERT = `INSERT INTO ayder_outbox (topic, key, value, headers) VALUES ($1, $2, $3, $4::text ||
  coalesce((ceil(extract(epoch FROM clock_timestamp()) * 1000)::bigint + $5::text::bigint)::text || '"}', ''))`;
const NOT_HELD =
  "FROM ayder_outbox WHERE topic NOT IN (SELECT json_array_elements_text($1::text::json))";
/** The time limit frees the lock of a relay whose machine has vanished. */
const LOCK = `SELECT 1, set_config('idle_in_transaction_session_timeout', $1, true)
  WHERE pg_try_advisory_xact_lock(hashtext('ayder_outbox'))`;
/** At most 500 rows, and no further row after 4 MiB. */
const TAKE = `SELECT id::text, uuid::text, topic, key, headers, value FROM (
  SELECT *, sum(octet_length(value)) OVER (ORDER BY id) - octet_length(value) AS before
  FROM (SELECT * ${NOT_HELD} ORDER BY id LIMIT 500) oldest) sized WHERE before < 4194304 ORDER BY sized.id`;
const DELETE = "DELETE FROM ayder_outbox WHERE id = ANY(string_to_array($1, ',')::bigint[])";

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
    await query(db, CREATE, []);
  }

  /** Writes a row in the transaction of `db`, and calls no node. Key and value must be text. */
  async produce(
    db: OutboxConnection,
    topic: string,
    value: Value,
    options: OutboxOptions = {},
  ): Promise<void> {
    checkProduce(options, refuse);
    const span = this.#tracing?.sending(topic);
    try {
      await query(db, INSERT, rowOf(topic, value, span?.stamp(options) ?? options));
      span?.end();
    } catch (error) {
      span?.end({ error });
      throw error;
    }
  }

  /** Starts to move committed rows to their topics, each once. Several relays take turns. */
  relay(pool: OutboxPool, options: RelayOptions = {}): Relay {
    checkRelay(options, this.#cluster.warn);
    if (!("totalCount" in Object(pool) || typeof Object(pool).begin === "function"))
      throw new TypeError("A relay needs a Pool of node-postgres, or sql of postgres.js or Bun");
    return new Relay(this.#cluster, pool, options);
  }
}

/** A running relay. */
export class Relay {
  /** Resolves when the relay has stopped. Rejects only with what `onError` throws. */
  readonly done: Promise<void>;
  readonly #pool: OutboxPool;
  /** It makes no spans: a row has the headers of its own trace. */
  readonly #producer: Producer;
  readonly #options: RelayOptions;
  readonly #lockMs: number;
  readonly #stopping = new AbortController();
  readonly #abandoning = new AbortController();
  /** The topics whose oldest row has failed, and the time of its next attempt. */
  readonly #held = new Map<string, number>();
  #failure: { readonly error: unknown } | undefined;

  constructor(cluster: Cluster, pool: OutboxPool, options: RelayOptions) {
    this.#pool = pool;
    this.#producer = new Producer(cluster, undefined, Number.POSITIVE_INFINITY);
    this.#options = options;
    this.#lockMs = Math.min(Math.ceil(2 * cluster.timeoutMs) + 10_000, 2 ** 31 - 1);
    this.done = new Promise<void>((resolve, reject) => {
      // A query cannot be aborted, so a stop whose time is over leaves it behind.
      onAbort(this.#abandoning.signal, resolve);
      untraced(() => this.#run()).then(resolve, reject);
    });
  }

  /** Whether the relay moves rows, or waits for the database, the cluster or its turn. False once it stops. */
  get isAlive(): boolean {
    return !this.#stopping.signal.aborted;
  }

  /** Finishes the rows that it has taken. After `timeoutMs` it leaves them to the next relay. */
  stop(options?: StopOptions): Promise<void> {
    checkMs("timeoutMs", options?.timeoutMs);
    afterUnless(this.done, options?.timeoutMs, () => this.#abandoning.abort());
    this.#stopping.abort();
    return this.done;
  }

  async #run(): Promise<void> {
    const [pool, { signal }] = [this.#pool, this.#stopping];
    // Without a listener, node-postgres ends the process when an idle connection breaks.
    if ("totalCount" in pool) pool.on("error", ignore);
    while (!signal.aborted) {
      try {
        if (!(await this.#round())) await pause(POLL_MS, signal);
      } catch (error) {
        this.#report(error);
        await pause(RETRY_MS, signal);
      }
    }
    if ("totalCount" in pool) pool.off("error", ignore);
    if (this.#failure !== undefined) throw this.#failure.error;
  }

  /** Returns whether it has taken rows. It remembers no position, because a row can commit after one with a higher `id`. */
  async #round(): Promise<boolean> {
    for (const [topic, untilMs] of this.#held)
      if (untilMs <= performance.now()) this.#held.delete(topic);
    const held = [JSON.stringify([...this.#held.keys()])];
    if ((await query(this.#pool, `SELECT 1 ${NOT_HELD} LIMIT 1`, held)).length === 0) return false;
    const topics = new Map<string, Row[]>();
    await inTransaction(this.#pool, async (db) => {
      if ((await query(db, LOCK, [`${this.#lockMs}`])).length === 0) return;
      for (const row of await query(db, TAKE, held))
        if (topics.get(row.topic)?.push(row) === undefined) topics.set(row.topic, [row]);
      const stored = await Promise.all([...topics.values()].map((rows) => this.#move(rows)));
      await query(db, DELETE, [stored.flat().join()]);
    });
    return topics.size > 0;
  }

  /** Returns the ids of the stored rows. The oldest goes alone, so that a refused row holds back its topic in every relay. */
  async #move(rows: readonly Row[]): Promise<string[]> {
    const stored: string[] = [];
    for (const part of [rows.slice(0, 1), rows.slice(1)]) {
      const outcomes = await Promise.allSettled(part.map((row) => this.#produce(row)));
      for (const [at, row] of part.entries()) {
        const outcome = outcomes[at];
        if (outcome?.status === "fulfilled") stored.push(row.id);
        else if (!this.#held.has(row.topic)) this.#hold(row, outcome?.reason);
      }
      if (stored.length === 0) break;
    }
    return stored;
  }

  async #produce({ uuid, topic, key, headers, value }: Row): Promise<void> {
    await this.#producer.produce(topic, value, {
      key: key ?? undefined,
      headers: checkedHeaders(JSON.parse(headers)),
      idempotencyKey: uuid,
      signal: this.#abandoning.signal,
    });
  }

  #hold({ id, topic }: Row, cause: unknown): void {
    this.#held.set(topic, performance.now() + (isTransient(cause) ? RETRY_MS : REFUSED_MS));
    const known = cause instanceof AyderError ? cause : undefined;
    const message = `Row ${id} of ayder_outbox holds back the topic ${topic}: ${known?.message ?? causeOf(cause)}`;
    const facts = { status: known?.status ?? 0, reply: { ...known?.reply, row: id, topic }, cause };
    this.#report(new AyderError(known?.code ?? "invalid_parameter", message, facts));
  }

  #report(error: unknown): void {
    if (this.#abandoning.signal.aborted) return;
    try {
      // biome-ignore lint/suspicious/noConsole: a library has no other place for an error that nobody awaits.
      (this.#options.onError ?? console.error)(error);
    } catch (thrown) {
      this.#failure ??= { error: thrown };
      this.#stopping.abort();
    }
  }
}

const ignore = (): void => undefined;

async function query(db: OutboxConnection, text: string, values: SqlValues): Promise<Row[]> {
  const { query: pg, unsafe } = Object(db);
  if (typeof unsafe === "function") return unsafe.call(db, text, values);
  if (typeof pg === "function") return (await pg.call(db, text, values)).rows;
  throw new TypeError("The outbox needs a client of node-postgres, or sql of postgres.js or Bun");
}

/** With a stricter isolation, the relay could read rows that the previous holder of the lock has deleted. */
async function inTransaction(
  pool: OutboxPool,
  run: (db: OutboxConnection) => Promise<void>,
): Promise<void> {
  const mode = "isolation level read committed";
  if (!("totalCount" in pool)) return void (await pool.begin(mode, run));
  const client = await pool.connect();
  let isBroken = true;
  client.on("error", ignore);
  try {
    await client.query(`BEGIN ${mode}`, []);
    await run(client);
    await client.query("COMMIT", []);
    isBroken = false;
  } finally {
    client.release(isBroken);
    client.off("error", ignore);
  }
}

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
  if (delayMs === undefined) return [...row, JSON.stringify(own), null];
  if (delayMs > 1e15) throw new TypeError("delayMs must be at most 1e15");
  delete own["not-before-ms"];
  const open = JSON.stringify({ ...own, "not-before-ms": "" }).slice(0, -2);
  return [...row, open, `${Math.ceil(delayMs)}`];
}

function checkedHeaders(headers: unknown): Record<string, string> {
  const isObject = typeof headers === "object" && headers !== null && !Array.isArray(headers);
  if (isObject && Object.values(headers).every((text) => typeof text === "string"))
    return headers as Record<string, string>;
  throw new TypeError("The headers of an outbox row must be an object of strings");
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

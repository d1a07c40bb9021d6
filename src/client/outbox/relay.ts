// Moves the committed rows of an outbox to their topics. The Python client shares the statements and the locks.

import type { Cluster } from "../cluster.ts";
import { AyderError, causeOf, isTransient, unless } from "../errors.ts";
import { checkStop, type StopOptions } from "../options.ts";
import { type Produced, Producer } from "../producer.ts";
import { untraced } from "../untraced.ts";
import { afterUnless, onAbort, pause } from "../waiting.ts";
import { ignore, inTransaction, type OutboxPool, queryOf } from "./adapters.ts";
import { Batches, headersOf, type Row } from "./batches.ts";
import { REFUSED_MS, RETRY_MS, Refusals } from "./refusals.ts";

/** How a relay works. */
export interface RelayOptions {
  /** Gets refused rows and failed calls. The relay goes on, unless this throws. Default: `console.error`. */
  readonly onError?: ((error: unknown) => void) | undefined;
}

const POLL_MS = 100;
const ROUND_MS = 5000;

/** The rows that wait neither for one of these refused rows, nor for one of these topics. */
const FREE = `WITH refused AS (SELECT id, topic, key FROM ayder_outbox
    WHERE id = ANY(ARRAY(SELECT json_array_elements_text($1::text::json)::bigint)))
  SELECT *, id || ':' || xmin AS version FROM ayder_outbox
  WHERE topic NOT IN (SELECT json_array_elements_text($2::text::json))
    AND id NOT IN (SELECT id FROM refused)
    AND (key IS NULL OR (topic, key) NOT IN (SELECT topic, key FROM refused WHERE key IS NOT NULL))
  ORDER BY id`;
/** The oldest row, the first free one, and the oldest's age in ms if its `uuid` has a time. */
const POLL = `SELECT id::text, (SELECT id::text FROM (${FREE} LIMIT 1) one) AS free,
  (CASE WHEN substr(uuid::text, 15, 1) = '7' THEN extract(epoch FROM clock_timestamp()) * 1000
    - ('x' || left(replace(uuid::text, '-', ''), 12))::bit(48)::bigint ELSE 0 END)::text AS age
  FROM ayder_outbox ORDER BY ayder_outbox.id LIMIT 1`;
/** Each table has its lock. The time limit frees that of a relay whose machine has vanished. */
const LOCK = `SELECT 1, set_config('idle_in_transaction_session_timeout', $1, true)
  WHERE pg_try_advisory_xact_lock(hashtext('ayder_outbox'), 'ayder_outbox'::regclass::oid::int)`;
/** At most 500 rows, and no further row after 4 MiB. */
const TAKE = `SELECT id::text, version, uuid::text, topic, key, headers, value FROM (
  SELECT *, sum(octet_length(value)) OVER (ORDER BY id) - octet_length(value) AS before
  FROM (${FREE} LIMIT 500) oldest) sized WHERE before < 4194304 ORDER BY sized.id`;
/** An update gives a row another version. */
const VERSIONS = `SELECT id || ':' || xmin AS version FROM ayder_outbox
  WHERE id = ANY(string_to_array($1, ',')::bigint[])`;
const DELETE = "DELETE FROM ayder_outbox WHERE id = ANY(string_to_array($1, ',')::bigint[])";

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
  /** The topics that have failed as a whole, and the time of their next attempt. */
  readonly #held = new Map<string, number>();
  readonly #refusals = new Refusals();
  #recountMs = 0;
  #oldest: { readonly id: string; readonly sinceMs: number } | undefined;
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

  /** How many rows stay in the table because the node refuses their content, without those that wait behind them. */
  get refusedRows(): number {
    return this.#refusals.versions.size;
  }

  /** The age of the table's oldest row, whatever it waits for; 0 without one. */
  get oldestAgeMs(): number {
    return this.#oldest === undefined ? 0 : Math.ceil(performance.now() - this.#oldest.sinceMs);
  }

  /** Finishes the rows that it has taken. After `timeoutMs` it leaves them to the next relay. */
  stop(options?: StopOptions): Promise<void> {
    checkStop(options);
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
        // Rows may wait that it cannot see.
        this.#oldest ??= { id: "", sinceMs: performance.now() };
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
    await this.#recount();
    const [isSweep, refusedBefore] = [this.#refusals.isDue, this.refusedRows];
    const held = [this.#refusals.skipped(isSweep), [...this.#held.keys()]].map((list) =>
      JSON.stringify(list),
    );
    let rows: Row[] = [];
    let isLockedOut = false;
    if (await this.#poll(held))
      await inTransaction(this.#pool, async (query) => {
        isLockedOut = (await query(LOCK, [`${this.#lockMs}`])).length === 0;
        if (isLockedOut) return;
        rows = await query<Row>(TAKE, held);
        const topics = new Map<string, Row[]>();
        for (const row of rows)
          if (topics.get(row.topic)?.push(row) === undefined) topics.set(row.topic, [row]);
        const stored = await Promise.all([...topics].map((own) => this.#move(...own)));
        await query(DELETE, [stored.flat().join()]);
      });
    if (isSweep && !isLockedOut) this.#refusals.swept(rows, this.refusedRows < refusedBefore);
    return rows.length > 0;
  }

  async #recount(): Promise<void> {
    if (this.refusedRows === 0 || performance.now() < this.#recountMs) return;
    const ids = [...this.#refusals.versions.keys()].join();
    const rows = await queryOf(this.#pool)<Pick<Row, "version">>(VERSIONS, [ids]);
    this.#refusals.keep(new Set(rows.map(({ version }) => version)));
    this.#recountMs = performance.now() + RETRY_MS;
  }

  /** Notes the oldest row, and returns whether any can move. It needs no lock. */
  async #poll(held: string[]): Promise<boolean> {
    const [row] = await queryOf(this.#pool)<{ id: string; free: string | null; age: string }>(
      POLL,
      held,
    );
    if (row?.id !== this.#oldest?.id)
      this.#oldest = row && {
        id: row.id,
        sinceMs: performance.now() - Math.max(0, Number(row.age)),
      };
    return Boolean(row?.free);
  }

  /** Returns the ids of the stored rows. */
  async #move(topic: string, rows: readonly Row[]): Promise<string[]> {
    const stored: string[] = [];
    const batches = new Batches(rows);
    // Many slow batches must not outlast the lock.
    const endMs = performance.now() + ROUND_MS;
    for (let batch = batches.take(); batch.length > 0; batch = batches.take()) {
      const outcomes = await Promise.allSettled(batch.map((row) => this.#produce(row)));
      for (const [at, row] of batch.entries()) {
        const outcome = outcomes[at];
        if (outcome?.status === "fulfilled") {
          stored.push(row.id);
          this.#refusals.versions.delete(row.id);
          if (outcome.value?.duplicate === false) batches.pass(row);
        } else if (!(this.#held.has(topic) || batches.isHeld(row))) {
          batches.refuse(row);
          this.#fail(row, outcome?.reason, row === rows[0]);
        }
      }
      if (this.#held.has(topic) || (performance.now() > endMs && batch[0] !== rows[0])) break;
    }
    return stored;
  }

  /** Undefined: the row was stored before somebody changed it. */
  async #produce(row: Row): Promise<Produced | undefined> {
    const [headers, error] = [headersOf(row), "invalid_parameter" as const];
    if (headers === undefined)
      throw new AyderError(error, "The headers must be a JSON object of strings", {
        reply: { error },
      });
    return this.#producer
      .produce(row.topic, row.value, {
        key: row.key ?? undefined,
        headers,
        idempotencyKey: row.uuid,
        signal: this.#abandoning.signal,
      })
      .catch(unless("idempotency_key_reused"));
  }

  /** Holds back the row's key or its topic. Of the rows that are refused again, only a topic's first is reported. */
  #fail(row: Row, cause: unknown, isFirst: boolean): void {
    const { id, topic } = row;
    const isRepeat = this.#refusals.versions.has(id);
    const isOwn = isRefusalOfContent(cause) && this.#refusals.add(row);
    if (isOwn && isRepeat && !isFirst) return;
    if (!isOwn)
      this.#held.set(topic, performance.now() + (isTransient(cause) ? RETRY_MS : REFUSED_MS));
    const known = cause instanceof AyderError ? cause : undefined;
    const message = `Row ${id} of ayder_outbox ${isOwn ? "is refused by" : "holds back"} the topic ${topic}: ${known?.message ?? causeOf(cause)}`;
    const details = {
      status: known?.status ?? 0,
      reply: { ...known?.reply, row: id, topic },
      cause,
    };
    this.#report(new AyderError(known?.code ?? "invalid_parameter", message, details));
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

/** The result of one record has no status. An in-memory topic gives all rows the same one. */
const isRefusalOfContent = (error: unknown): boolean =>
  error instanceof AyderError &&
  (error.status === 413 ||
    (error.status === 0 &&
      "error" in error.reply &&
      ["payload_too_large", "invalid_parameter"].includes(error.code) &&
      !error.message.startsWith("A rocket topic")));

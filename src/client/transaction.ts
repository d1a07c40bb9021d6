// Collects changes of records, keys, offsets, jobs and schedules, and stores all of them or none.

import type * as Wire from "../server/http/schemas/reply-types.ts";
import type { Call, CallOptions, Cluster } from "./cluster.ts";
import { AyderError, isTransient } from "./errors.ts";
import {
  contentOf,
  type Header,
  memberOf,
  refuseOpaque,
  toBase64,
  type Value,
} from "./messages.ts";
import { optionCheck } from "./options.ts";
import { segmentOf } from "./paths.ts";
import { randomName } from "./waiting.ts";

/** What a record has besides its value. */
export interface RecordOptions {
  /** Records with the same key go to the same partition, and keep their order. */
  readonly key?: Uint8Array | string | undefined;
  readonly partition?: number | undefined;
  readonly headers?: Readonly<Record<string, string>> | undefined;
  /** In the place of `headers`: with repeated names, bytes and null values. */
  readonly headerList?: readonly Header<Uint8Array | string>[] | undefined;
  /** When the event happened, in milliseconds since 1970. */
  readonly eventTimeMs?: number | undefined;
  /** Stores a null value, whatever value is given. */
  readonly isTombstone?: boolean | undefined;
  /** Work queues hand the record out only after this time. */
  readonly delayMs?: number | undefined;
}

/** Adds the headers of a trace to a record, unless it has a `traceparent`. */
export type Stamp = (options: RecordOptions) => RecordOptions;

/** When a schedule fires, by exactly one of `cron`, `everyMs` and `at`, and the record that it writes. */
export interface ScheduleSettings extends Pick<RecordOptions, "key" | "partition" | "headers"> {
  readonly cron?: string | undefined;
  /** The IANA time zone of `cron`. Default: `UTC`. */
  readonly timeZone?: string | undefined;
  readonly everyMs?: number | undefined;
  /** Fires once. A number is in milliseconds since 1970. */
  readonly at?: Date | number | undefined;
  /** The end of `cron` or `everyMs`: no later time is due. */
  readonly until?: Date | number | undefined;
  /** Which due times fire after an outage or a pause. Default: `last`. */
  readonly missed?: "last" | "all" | undefined;
  /** Default: no bytes. */
  readonly value?: Value | undefined;
}

/** The offsets of the last records that a group has processed. */
export interface Commit {
  readonly topic: string;
  readonly group: string;
  /** By partition. */
  readonly offsets: Readonly<Record<string, number>>;
  readonly member?: string;
  readonly generation?: number;
}

/** What a transaction has stored, in the order of its parts. */
export interface TransactionResult {
  readonly produced: readonly {
    readonly topic: string;
    readonly partition: number;
    readonly offset: number;
  }[];
  /** `value` is the sum after an `add`. */
  readonly kv: readonly {
    readonly key: string;
    readonly cas: number;
    readonly value?: number;
    readonly deleted?: boolean;
  }[];
  /** Whether an earlier call with the same idempotency key had stored it. */
  readonly duplicate: boolean;
}

/** What a write can be given. */
export interface WriteOptions extends CallOptions {
  /** Makes a write count once across restarts of the program. Without it, the client makes a key for its own retries. */
  readonly idempotencyKey?: string | undefined;
}

/** How a transaction is stored. */
export type StoreOptions = WriteOptions & Pick<Call, "isOptional">;

/** When a key expires. */
export interface Expiry {
  /** Above 0, and rounded up. Default: never. */
  readonly ttlMs?: number | undefined;
}

/** The `ttl_ms` of a key. The node would read a remaining time of 0 as "never". */
export function ttlOf({ ttlMs }: Expiry): number | undefined {
  if (ttlMs === undefined || ttlMs === null) return undefined;
  if (ttlMs > 0) return Math.ceil(ttlMs);
  throw new TypeError(`ttlMs must be above 0, not ${ttlMs}. Without it, a key never expires`);
}

/** The names of `RecordOptions`, for `optionCheck`. */
export const RECORD_OPTIONS = {
  key: 1,
  partition: 1,
  headers: 1,
  headerList: 1,
  eventTimeMs: 1,
  isTombstone: 1,
  delayMs: 1,
} as const;
/** The same for `WriteOptions`. */
export const WRITE_OPTIONS = { idempotencyKey: 1, signal: 1, timeoutMs: 1 } as const;
const checkRecord = optionCheck<RecordOptions>("txn.produce", RECORD_OPTIONS);
const checkExpiry = optionCheck<Expiry>("A change of a key in a transaction", { ttlMs: 1 });
const checkSchedule = optionCheck<ScheduleSettings>("A schedule", {
  cron: 1,
  timeZone: 1,
  everyMs: 1,
  at: 1,
  until: 1,
  missed: 1,
  value: 1,
  key: 1,
  partition: 1,
  headers: 1,
});

type KeyChange = { readonly op: "put" | "delete" } | { readonly op: "add"; readonly by: number };

/** JSON writes `NaN` and `Infinity` as null, which the node takes for an absent field. It refuses their names. */
const spelled = (number: number | undefined): number | string | undefined =>
  typeof number === "number" && !Number.isFinite(number) ? `${number}` : number;

/** A record in the JSON of a transaction or a batch. Its shape is always the same, which is faster than a spread. */
export function wireRecord(
  value: Value,
  { key, partition, headers, headerList, eventTimeMs, isTombstone, delayMs }: RecordOptions,
): object {
  const content = isTombstone ? null : contentOf(value);
  // Programs without types often have numbers as keys. They must not become empty bytes.
  const name = key === undefined || key === null ? undefined : contentOf(key);
  return {
    value: typeof content === "string" ? content : undefined,
    value_b64: typeof content === "string" ? undefined : content && toBase64(content),
    event_time_ms: spelled(eventTimeMs),
    header_list: headerList?.map((header) => ({
      ...memberOf("name", header.nameBytes ?? header.name),
      ...(header.value === null ? { value: null } : memberOf("value", header.value)),
    })),
    key: typeof name === "string" ? name : undefined,
    key_b64: typeof name === "object" ? toBase64(name) : undefined,
    partition: spelled(partition),
    headers: refuseOpaque(headers),
    delay_ms: spelled(typeof delayMs === "number" && delayMs > 0 ? Math.ceil(delayMs) : delayMs),
  };
}

/** A schedule in the JSON of a transaction or of its own route. */
export function wireSchedule(settings: ScheduleSettings): object {
  checkSchedule(settings);
  const { cron, timeZone, everyMs, at, missed, value = "", key, partition, headers } = settings;
  const times = { at_ms: msOf("at", at), until_ms: msOf("until", settings.until) };
  const record = wireRecord(value, { key, partition, headers });
  return { ...record, cron, time_zone: timeZone, every_ms: everyMs, ...times, missed };
}

function msOf(name: string, time: Date | number | undefined): number | undefined {
  const ms = time === undefined ? undefined : new Date(time).getTime();
  if (time === null || Number.isNaN(ms))
    throw new TypeError(`${name} must be a valid Date or a number of milliseconds`);
  return ms;
}

/** The parts of one transaction. Keys are written as `namespace/key`. */
export class Transaction {
  readonly #expect: { readonly kv: string; readonly cas: number }[] = [];
  readonly #produce: object[] = [];
  readonly #commit: Commit[] = [];
  readonly #settle: object[] = [];
  readonly #keys = new Map<string, KeyChange>();
  /** By `[topic, name]` in JSON. A schedule is in at most one of the two. */
  readonly #schedule = new Map<string, object>();
  readonly #unschedule = new Map<string, object>();
  readonly #close = new Set<string>();
  readonly #stamp: Stamp | undefined;
  #isSealed = false;

  constructor(stamp?: Stamp) {
    this.#stamp = stamp;
  }

  /** Makes later changes throw, because nothing would store them. @internal */
  static seal(txn: Transaction): void {
    txn.#isSealed = true;
  }

  /** Seals a transaction after a change by the client itself, which it takes even if it is sealed. @internal */
  static amend(txn: Transaction, change: () => unknown): void {
    txn.#isSealed = false;
    try {
      change();
    } finally {
      txn.#isSealed = true;
    }
  }

  #checkOpen(): void {
    if (this.#isSealed)
      throw new TypeError(
        "The transaction has been sent or given up, so this change would be lost: await all that uses txn before its function returns",
      );
  }

  /** The reverse of `toJSON`, for an empty transaction. */
  static fill(txn: Transaction, body: object): void {
    const { expect, produce, commit, settle, kv, schedule, unschedule, close } = body as Partial<
      Record<string, never[]>
    >;
    for (const one of expect ?? []) txn.#expect.push(one);
    for (const one of produce ?? []) txn.#produce.push(one);
    for (const one of commit ?? []) txn.#commit.push(one);
    for (const one of settle ?? []) txn.#settle.push(one);
    for (const one of kv ?? []) txn.#keys.set(one["key"], one);
    for (const topic of close ?? []) txn.#close.add(topic);
    const idOf = ({ topic, name }: never): string => JSON.stringify([topic, name]);
    for (const one of schedule ?? []) txn.#schedule.set(idOf(one), one);
    for (const one of unschedule ?? []) txn.#unschedule.set(idOf(one), one);
  }

  /** Stores nothing unless the key has this `cas`; 0: unless it does not exist. */
  expect(key: string, cas: number): this {
    this.#checkOpen();
    this.#expect.push({ kv: key, cas });
    return this;
  }

  /** Appends a record. The topic must exist, except in the transaction of a job. */
  produce(topic: string, value: Value, options: RecordOptions = {}): this {
    this.#checkOpen();
    checkRecord(options);
    this.#produce.push({ topic, ...wireRecord(value, this.#stamp?.(options) ?? options) });
    return this;
  }

  /** Sets a key. It replaces an earlier change of that key in this transaction. */
  put(key: string, value: Value, options: Expiry = {}): this {
    this.#checkOpen();
    checkExpiry(options);
    const change = {
      op: "put",
      key,
      ...memberOf("value", contentOf(value)),
      ttl_ms: ttlOf(options),
    } as const;
    this.#keys.set(key, change);
    return this;
  }

  /** Deletes a key. It replaces an earlier change of that key in this transaction. */
  delete(key: string, options?: Record<string, never>): this {
    this.#checkOpen();
    for (const name in options)
      throw new TypeError(`txn.delete has no option ${name}. A condition needs txn.expect`);
    const change = { op: "delete", key } as const;
    this.#keys.set(key, change);
    return this;
  }

  /** Takes back this transaction's change of a key. */
  forget(key: string): this {
    this.#checkOpen();
    this.#keys.delete(key);
    return this;
  }

  /** Adds a whole number to a counter. Several additions to one key become one. */
  add(key: string, by = 1, options: Expiry = {}): this {
    this.#checkOpen();
    checkExpiry(options);
    const ttlMs = ttlOf(options);
    const earlier = this.#keys.get(key) ?? { op: "add", by: 0 };
    if (earlier.op !== "add")
      throw new TypeError(`The transaction has a ${earlier.op} of ${key} already`);
    const change = {
      ...earlier,
      key,
      by: earlier.by + by,
      ...(ttlMs !== undefined && { ttl_ms: ttlMs }),
    };
    this.#keys.set(key, change);
    return this;
  }

  /** Commits offsets of a group. */
  commit(commit: Commit): this {
    this.#checkOpen();
    this.#commit.push(commit);
    return this;
  }

  /** Acknowledges a job of a work queue. Stores nothing if its lease is over. */
  ack(job: { readonly topic: string; readonly group: string; readonly lease: string }): this {
    this.#checkOpen();
    this.#settle.push({ topic: job.topic, group: job.group, ack: [job.lease] });
    return this;
  }

  /** Sets a schedule or a timer. The topic must exist. It replaces an earlier change of that schedule in this transaction. */
  schedule(topic: string, name: string, settings: ScheduleSettings): this {
    this.#checkOpen();
    const id = JSON.stringify([topic, name]);
    this.#schedule.set(id, { topic, name, ...wireSchedule(settings) });
    this.#unschedule.delete(id);
    return this;
  }

  /** Cancels a schedule or a timer, if it exists. It replaces an earlier change of that schedule in this transaction. */
  unschedule(topic: string, name: string): this {
    this.#checkOpen();
    const id = JSON.stringify([topic, name]);
    this.#unschedule.set(id, { topic, name });
    this.#schedule.delete(id);
    return this;
  }

  /** Closes a topic, after the records that this transaction gives it. */
  close(topic: string): this {
    this.#checkOpen();
    this.#close.add(topic);
    return this;
  }

  /** Whether the transaction would change nothing. */
  get isEmpty(): boolean {
    const named = this.#keys.size + this.#schedule.size + this.#unschedule.size + this.#close.size;
    return this.#produce.length + this.#commit.length + this.#settle.length + named === 0;
  }

  /** Whether it has neither a change nor a condition. */
  get isBare(): boolean {
    return this.isEmpty && this.#expect.length === 0;
  }

  /** The conditions of `expect`. */
  get conditions(): readonly { readonly kv: string; readonly cas: number }[] {
    return this.#expect;
  }

  /** The body of `POST /broker/txn`. */
  toJSON(): object {
    const [expect, produce, commit, settle] = [
      this.#expect,
      this.#produce,
      this.#commit,
      this.#settle,
    ];
    return {
      expect,
      produce,
      commit,
      settle,
      kv: [...this.#keys.values()],
      ...(this.#schedule.size > 0 && { schedule: [...this.#schedule.values()] }),
      ...(this.#unschedule.size > 0 && { unschedule: [...this.#unschedule.values()] }),
      ...(this.#close.size > 0 && { close: [...this.#close] }),
    };
  }
}

/**
 * Like `store`, and creates the missing topics of the records and schedules by the rule of `produce`.
 * Resolves to the node's refusal if a topic may not be created; nothing is stored then.
 */
export async function storeCreating(
  cluster: Cluster,
  transaction: Transaction,
  options: StoreOptions,
): Promise<AyderError | undefined> {
  const { signal } = options;
  const created = new Set<string>();
  for (;;) {
    let topic: string | undefined;
    try {
      await store(cluster, transaction, options);
      return undefined;
    } catch (error) {
      if (isRefusalOfTopic(error)) return error;
      topic = missingTopicOf(error);
      if (topic === undefined || created.has(topic)) throw error;
    }
    created.add(topic);
    try {
      // An empty batch needs the right and the setting that `produce` needs. Creating a topic outright needs `admin`.
      const path = `/broker/topics/${segmentOf(topic)}/produce-batch`;
      await cluster.text({ path, body: '{"records":[]}', isRepeatable: true, signal });
    } catch (error) {
      if (error instanceof AyderError && !isTransient(error) && error.status !== 401) return error;
      throw error;
    }
  }
}

/** The node checks rights and names before it looks for a topic. */
const isRefusalOfTopic = (error: unknown): error is AyderError =>
  error instanceof AyderError &&
  [400, 403].includes(error.status) &&
  /\btopic\b/i.test(error.message);

function missingTopicOf(error: unknown): string | undefined {
  if (!(error instanceof AyderError && error.code === "topic_not_found")) return undefined;
  const { topic, failed } = error.reply;
  const isWritten = "produce" in Object(failed) || "schedule" in Object(failed);
  return isWritten && typeof topic === "string" ? topic : undefined;
}

/** Stores a transaction, once however often it must be sent. */
export function store(
  cluster: Cluster,
  transaction: Transaction,
  { idempotencyKey = randomName(), ...options }: StoreOptions = {},
  query = "",
): Promise<TransactionResult> {
  const body = JSON.stringify({ idempotency_key: idempotencyKey, ...transaction.toJSON() });
  return cluster.heeding<Wire.TransactionResult>({
    ...options,
    path: `/broker/txn${query}`,
    body,
    isRepeatable: true,
  });
}

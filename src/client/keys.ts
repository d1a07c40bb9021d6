// Reads, writes and watches keys. A key is written as `namespace/key`, as in a transaction.

import type * as Wire from "../server/http/schemas/reply-types.ts";
import type { CallOptions, Cluster } from "./cluster.ts";
import { AyderError } from "./errors.ts";
import { followEvents, type StreamOptions } from "./events.ts";
import { bytesOf, Content, contentOf, type Value } from "./messages.ts";
import { checkCall, optionCheck } from "./options.ts";
import { isSegment, queryOf, segmentOf } from "./paths.ts";
import {
  type Expiry,
  store,
  Transaction,
  ttlOf,
  WRITE_OPTIONS,
  type WriteOptions,
} from "./transaction.ts";
import { randomName } from "./waiting.ts";

/** A key with its value. */
export class Entry extends Content {
  /** With its namespace. */
  readonly key: string;
  /** The version of the key, which each change increases. */
  readonly cas: number;

  /** @internal */
  constructor(key: string, { value, cas }: Wire.KeyValue) {
    super(value);
    this.key = key;
    this.cas = cas;
  }
}

/** What a change of a key can be given. */
export interface KeyWriteOptions extends WriteOptions {
  /** Rejects with `cas_mismatch` unless the key has this version; 0: unless it has no value. */
  readonly cas?: number | undefined;
}

/** Where a watch starts. */
export interface WatchOptions extends StreamOptions {
  /** `start`: a `put` for each key that exists, then `ready`. A number: the first `batchId`. Default: only new changes. */
  readonly from?: "start" | number | undefined;
}

/** An event of a watch. The changes of one transaction have the same `batchId`. */
export type KeyEvent = { readonly batchId: number } & (
  | { readonly kind: "put"; readonly key: string; readonly entry: Entry }
  | { readonly kind: "deleted" | "expired"; readonly key: string }
  | { readonly kind: "ready" }
);

/** The first batch of a watch, and the id that also names its log. */
interface WatchStart {
  readonly from: number | undefined;
  readonly id?: string | undefined;
}

/** A name, split at its first slash. */
interface KeyName {
  /** With its slash, as the caller wrote it. */
  readonly namespace: string;
  /** The path of the namespace. */
  readonly path: string;
  readonly rest: string;
}

/** One read names at most so many keys, in so many characters: a URL has at most 16 KiB. */
const READ_KEYS_MAX = 100;
const READ_BYTES_MAX = 12_000;

const checkWrite = optionCheck<KeyWriteOptions & Expiry>("A change of a key", {
  ...WRITE_OPTIONS,
  cas: 1,
  ttlMs: 1,
});
const checkDelete = optionCheck<KeyWriteOptions>("keys.delete", { cas: 1, ...WRITE_OPTIONS });
const checkWatch = optionCheck<WatchOptions>("keys.watch", { from: 1, signal: 1, timeoutMs: 1 });

/** The keys of a cluster. A read sees every write that was acknowledged before. */
export class Keys {
  readonly #cluster: Cluster;

  constructor(cluster: Cluster) {
    this.#cluster = cluster;
  }

  /** Reads a key; undefined if it has no value. */
  async get(key: string, options?: CallOptions): Promise<Entry | undefined> {
    checkCall(options);
    const { path, rest } = keyAddressOf(key);
    if (!isSegment(rest)) return (await this.getMany([key], options))[0];
    try {
      const call = { ...options, path: `${path}/${segmentOf(rest)}` };
      return new Entry(key, await this.#cluster.json(call));
    } catch (error) {
      if (error instanceof AyderError && error.code === "not_found") return undefined;
      throw error;
    }
  }

  /** Reads several keys, in their order. Many keys, or those of several namespaces, take several requests. */
  async getMany(keys: readonly string[], options?: CallOptions): Promise<(Entry | undefined)[]> {
    checkCall(options);
    const found = new Map<string, Entry>();
    const limits = this.#cluster.limits(options);
    const left = [...new Set(keys)].sort().map(keyAddressOf);
    for (let first = left[0]; first !== undefined; first = left[0]) {
      const { namespace } = first;
      let [query, count] = ["", 0];
      for (const place of left) {
        const isFull = count === READ_KEYS_MAX || query.length > READ_BYTES_MAX;
        if (isFull || place.namespace !== namespace) break;
        query += `&key=${encodeURIComponent(place.rest)}`;
        count++;
      }
      const path = `${first.path}?values=1${query}`;
      const page = await this.#cluster.json<Wire.KeyEntryPage>({ ...limits, path });
      for (const wire of page.keys)
        found.set(namespace + wire.key, new Entry(namespace + wire.key, wire));
      left.splice(0, count);
    }
    return keys.map((key) => found.get(key));
  }

  /** Sets a key, and resolves to its new version. Without `ttlMs` it never expires. */
  async put(
    key: string,
    value: Value,
    options: KeyWriteOptions & Expiry = {},
  ): Promise<{ readonly cas: number }> {
    const place = keyAddressOf(key);
    const { cas } = isSegment(place.rest)
      ? await this.#write<Wire.KeyPut>("PUT", place, options, bytesOf(contentOf(value)))
      : await this.#transact(key, (txn, expiry) => txn.put(key, value, expiry), options);
    return { cas };
  }

  /** Deletes a key. Resolves to whether it had a value. */
  async delete(key: string, options: KeyWriteOptions = {}): Promise<boolean> {
    checkDelete(options);
    const place = keyAddressOf(key);
    if (isSegment(place.rest))
      return (await this.#write<Wire.KeyDeleted>("DELETE", place, options)).deleted;
    return (await this.#transact(key, (txn) => txn.delete(key), options)).deleted === true;
  }

  /** Adds a whole number to a counter, which starts at 0. Resolves to the sum. */
  async add(key: string, by = 1, options: KeyWriteOptions & Expiry = {}): Promise<number> {
    const { value } = await this.#transact(key, (txn, expiry) => txn.add(key, by, expiry), options);
    return value as number;
  }

  /** Yields the keys of `namespace`, or those that start with `namespace/prefix`, sorted. The deadline is that of each page. */
  async *list(prefix: string, options?: CallOptions): AsyncGenerator<Entry, void> {
    checkCall(options);
    const place = placeOf(prefix);
    for await (const { keys } of this.#pages(place, options))
      for (const wire of keys) yield new Entry(place.namespace + wire.key, wire);
  }

  /** Yields the names of the namespaces that the token may read, as they are written in a key. */
  async *namespaces(options?: CallOptions): AsyncGenerator<string, void> {
    checkCall(options);
    let after: string | undefined;
    do {
      const page = await this.#cluster.json<Wire.NamespacePage>({
        ...options,
        path: `/kv${queryOf({ limit: 1000, after })}`,
      });
      for (const { name } of page.namespaces) yield name.replace(/[%/]/g, encodeURIComponent);
      after = page.next_after ?? undefined;
    } while (after !== undefined);
  }

  /** Yields each change of the keys that `list` would yield, once and in order, also across a lost node. */
  async *watch(prefix: string, options: WatchOptions = {}): AsyncGenerator<KeyEvent, void> {
    const place = placeOf(prefix);
    checkWatch(options);
    const { from, signal } = options;
    try {
      const first = from === "start" ? yield* this.#existing(place, options) : { from };
      for await (const change of this.#changes(place, first, options)) {
        if (signal?.aborted === true) return;
        yield change;
      }
    } catch (error) {
      if (signal?.aborted !== true) throw error;
    }
  }

  /** Returns where the changes follow that it has not covered. Unlike a node's stream, a listing resumes in its middle. */
  async *#existing(place: KeyName, options: StreamOptions): AsyncGenerator<KeyEvent, WatchStart> {
    let batchId: number | undefined;
    let id: string | undefined;
    for await (const page of this.#pages(place, options)) {
      if (batchId === undefined) [batchId, id] = [page.batch_id, page.last_event_id];
      for (const wire of page.keys) yield changeOf(place, "put", { ...wire, batch_id: batchId });
    }
    yield { kind: "ready", batchId: batchId ?? 0 };
    return { from: (batchId ?? 0) + 1, id };
  }

  async *#changes(place: KeyName, { from, id: firstId }: WatchStart, options: StreamOptions) {
    const path = place.path + queryOf({ watch: 1, prefix: place.rest || undefined, from });
    let lastId = firstId;
    // Only the last change of a batch has an id. After a reconnect, the node sends the whole batch again.
    let held: KeyEvent[] = [];
    for await (const events of followEvents(this.#cluster, path, () => lastId, options))
      for (const { name, id, data } of events) {
        if (name === "open") held = [];
        if (name === "put" || name === "deleted" || name === "expired")
          held.push(changeOf(place, name, JSON.parse(data ?? "")));
        if (id === undefined) continue;
        lastId = id;
        yield* held.splice(0);
      }
  }

  async *#pages(
    { path, rest }: KeyName,
    options: CallOptions | undefined,
  ): AsyncGenerator<Wire.KeyEntryPage> {
    let after: string | undefined;
    do {
      const prefix = rest || undefined;
      const query = queryOf({ values: 1, position: 1, limit: 1000, prefix, after });
      const page: Wire.KeyEntryPage = await this.#cluster.json({ ...options, path: path + query });
      yield page;
      after = page.next_after ?? undefined;
    } while (after !== undefined);
  }

  #write<T>(method: string, place: KeyName, options: KeyWriteOptions & Expiry, body?: Uint8Array) {
    checkWrite(options);
    const { cas, idempotencyKey = randomName(), signal, timeoutMs } = options;
    const query = queryOf({ cas, ttl_ms: ttlOf(options), idempotency_key: idempotencyKey });
    const path = `${place.path}/${segmentOf(place.rest)}${query}`;
    return this.#cluster.heeding<T>({ method, path, body, isRepeatable: true, signal, timeoutMs });
  }

  /** For what no path can say: an addition, and the keys `.` and `..`. */
  async #transact(
    key: string,
    change: (txn: Transaction, expiry: Expiry) => Transaction,
    options: KeyWriteOptions & Expiry,
  ) {
    checkWrite(options);
    const txn = change(new Transaction(), { ttlMs: options.ttlMs });
    if (options.cas !== undefined) txn.expect(key, options.cas);
    const [changed] = (await store(this.#cluster, txn, options)).kv;
    if (changed === undefined) throw new AyderError("bad_reply", `The reply lacks the key ${key}`);
    return changed;
  }
}

function placeOf(name: string): KeyName {
  const [namespace = ""] = name.split("/", 1);
  // As in a transaction, `%` and `/` in a namespace are percent-encoded.
  const path = `/kv/${segmentOf(decodeURIComponent(namespace))}`;
  return { namespace: `${namespace}/`, path, rest: name.slice(namespace.length + 1) };
}

function keyAddressOf(key: string): KeyName {
  const place = placeOf(key);
  if (place.rest !== "") return place;
  throw new AyderError("invalid_parameter", `The key "${key}" must be written as namespace/key`);
}

function changeOf(
  { namespace }: KeyName,
  kind: "put" | "deleted" | "expired",
  wire: Pick<Wire.KeyEntry, "key" | "value" | "cas"> & { readonly batch_id: number },
): KeyEvent {
  const [key, batchId] = [namespace + wire.key, wire.batch_id];
  return kind === "put"
    ? { kind, key, entry: new Entry(key, wire), batchId }
    : { kind, key, batchId };
}

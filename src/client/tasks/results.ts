// Stores and reads the outcomes and the progress of a set of tasks, and wakes the callers that wait for an outcome.
//
// Both are keys in the namespace `SET.results`: `r/…` for an outcome, and `p/…` for a progress. A key is a *stem*, which names the
// task, and the offset of its send. For the task `mail` in partition 0 (offsets are padded with zeros):
//
//   sent                           its outcome
//   at offset 7, without an id     r/normal/0/mail//7
//   at offset 8, with the id `a`   r/normal/0/mail/a/8, or else the next key of that stem, such as r/normal/0/mail/a/9
//
// A later send with the same id can run in place of an earlier one. Its outcome then counts for both (`handle.ts`).
//
// All waiters share one watch of the keys `r/…`. It only saves time: each waiter also polls, so a failed watch loses nothing.

import type * as Wire from "../../server/http/schemas/reply-types.ts";
import { unless } from "../errors.ts";
import { Entry } from "../keys.ts";
import type { Value } from "../messages.ts";
import { queryOf, segmentOf } from "../paths.ts";
import { store, Transaction } from "../transaction.ts";
import { type Client, keyOf, type Outcome, type SendAddress, stemOf } from "./record.ts";

/** The watch outlasts its last waiter by this long, for the next one. */
const LINGER_MS = 1000;
/** The most reads of waiters at a time, so that a thousand waiters open no thousand connections. */
const READS_MAX = 8;
/** Bounds the memory of `seen`. Forgetting it costs each waiter only one early read. */
const SEEN_MAX = 1000;

/** A value, and the offset of the send that has left it. */
interface Found<T> {
  readonly offset: number;
  readonly value: T;
}

/**
 * Called when the watch sees an outcome. A waiter for a task without an id gets that outcome. One for a task with an id gets
 * undefined, and must read: the outcome may belong to an earlier send of the id.
 */
type Waiter = (outcome: Outcome | undefined) => void;

/** The outcomes of one set of tasks. */
export class Results {
  readonly namespace: string;
  /** Number of tasks whose progress may not be written yet. */
  progressing = 0;
  /**
   * The keys of the outcomes that the watch has seen; undefined while none runs. A handle remembers the set at its send. If that
   * is still the same object and lacks the handle's key, no outcome was missed, and the first read can wait.
   */
  seen: Set<string> | undefined;
  readonly #ayder: Client;
  /** By the key of a task without an id, and by the stem of one with. */
  readonly #waiters = new Map<string, Set<Waiter>>();
  #watch: { readonly begun: Promise<unknown>; readonly end: AbortController } | undefined;
  #linger: ReturnType<typeof setTimeout> | undefined;
  /** The last read of each of the `READS_MAX` lines. */
  readonly #lines: Promise<unknown>[] = [];
  #reads = 0;

  constructor(ayder: Client, set: string) {
    this.#ayder = ayder;
    this.namespace = `${set}.results`;
  }

  /** Reads the outcome (`r`) or the progress (`p`) of a send. With an id, that is the first of its stem at or after its offset. */
  async read<T>(
    kind: "r" | "p",
    place: SendAddress,
    signal?: AbortSignal,
  ): Promise<Found<T> | undefined> {
    const { offset } = place;
    if (place.id === undefined) {
      const entry = await this.#ayder.keys.get(`${this.namespace}/${keyOf(kind, place)}`, {
        signal,
      });
      return entry && { offset, value: entry.json() };
    }
    const after = offset > 0 ? keyOf(kind, { ...place, offset: offset - 1 }) : undefined;
    const [first] = (await this.#first(`${kind}/${stemOf(place)}`, after, signal)).keys;
    return (
      first && { offset: Number(/\d+$/.exec(first.key)), value: new Entry(first.key, first).json() }
    );
  }

  /** Lists the first key with a prefix, after the key `after`. */
  #first(
    prefix: string,
    after: string | undefined,
    signal?: AbortSignal,
  ): Promise<Wire.KeyEntryPage> {
    const query = queryOf({ values: 1, limit: 1, prefix, after });
    return this.#ayder.cluster.json({ path: `/kv/${segmentOf(this.namespace)}${query}`, signal });
  }

  /** Stores an outcome or a progress. It fails at once if the node has no room for keys. */
  async put(
    kind: "r" | "p",
    place: SendAddress,
    value: Value,
    ttlMs: number,
    mayReplace: boolean,
  ): Promise<void> {
    const { cluster } = this.#ayder;
    const key = `${this.namespace}/${keyOf(kind, place)}`;
    const txn = new Transaction().put(key, value, { ttlMs });
    if (!mayReplace) txn.expect(key, 0);
    await store(cluster, txn, { isOptional: true }).catch(unless("cas_mismatch"));
  }

  /** Runs a read when the one before it in its line has ended. */
  inTurn<T>(read: () => Promise<T>): Promise<T> {
    const line = this.#reads++ % READS_MAX;
    const reading = (this.#lines[line] ?? Promise.resolve()).then(read, read);
    this.#lines[line] = reading;
    return reading;
  }

  /** Tells a waiter of outcomes while the watch runs. Returns the function that ends this. */
  subscribe(place: SendAddress, waiter: Waiter): () => void {
    const name = place.id === undefined ? keyOf("r", place) : `r/${stemOf(place)}`;
    const waiters = this.#waiters.get(name) ?? new Set();
    this.#waiters.set(name, waiters.add(waiter));
    clearTimeout(this.#linger);
    return () => {
      if (waiters.delete(waiter) && waiters.size === 0) this.#waiters.delete(name);
      if (this.#waiters.size > 0) return;
      this.#linger = setTimeout(() => {
        this.#watch?.end.abort();
        this.#forgetWatch();
      }, LINGER_MS);
    };
  }

  /** Starts the watch, unless it runs. Resolves once it will see every later outcome, or has failed: the waiters' reads report errors. */
  watch(): Promise<unknown> {
    if (this.#watch !== undefined) return this.#watch.begun;
    const end = new AbortController();
    // No key has this prefix. The empty page tells the present position in the log, after which the watch begins.
    const page = this.#first("none/", undefined, end.signal);
    this.#watch = { begun: page.catch(() => undefined), end };
    void page
      .then(({ batch_id: batchId }) => this.#follow(batchId + 1, end.signal))
      .catch(() => {
        if (this.#watch?.end === end) this.#forgetWatch();
      });
    return this.#watch.begun;
  }

  #forgetWatch(): void {
    this.#watch = undefined;
    this.seen = undefined;
  }

  async #follow(from: number, signal: AbortSignal): Promise<void> {
    if (!signal.aborted) this.seen = new Set();
    for await (const event of this.#ayder.keys.watch(`${this.namespace}/r/`, { from, signal })) {
      if (event.kind !== "put") continue;
      const key = event.key.slice(this.namespace.length + 1);
      if (this.seen?.add(key).size === SEEN_MAX) {
        // A new object tells handles that keys were forgotten. They may still hold the old one, so it is emptied.
        this.seen.clear();
        this.seen = new Set();
      }
      for (const waiter of this.#waiters.get(key) ?? []) waiter(event.entry.json());
      const stem = key.replace(/\d+$/, "");
      for (const waiter of this.#waiters.get(stem) ?? []) waiter(undefined);
    }
  }
}

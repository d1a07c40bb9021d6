// The keys in which a set of tasks has its outcomes and its progress, and the one watch that all who wait for them share.

import type * as Wire from "../../server/http/schemas/reply-types.ts";
import { unless } from "../errors.ts";
import { Entry } from "../keys.ts";
import type { Value } from "../messages.ts";
import { queryOf, segmentOf } from "../paths.ts";
import { store, Transaction } from "../transaction.ts";
import { type Client, keyOf, type Outcome, type SendAddress, stemOf } from "./record.ts";

/** The watch outlasts its last waiter by this long, for the next one. */
const LINGER_MS = 1000;
const READS_MAX = 8;
const SEEN_MAX = 1000;

/** A value, and the offset of the send that has left it. */
interface Found<T> {
  readonly offset: number;
  readonly value: T;
}

/** Gets the outcome of its own place, or undefined if one with its id was stored. */
type Waiter = (outcome: Outcome | undefined) => void;

/** The outcomes of one set of tasks. */
export class Results {
  readonly namespace: string;
  /** Number of tasks whose progress may not be written yet. */
  progressing = 0;
  /** The keys of all outcomes since some moment. It is replaced when it is full, and undefined while no watch runs. */
  seen: Set<string> | undefined;
  readonly #ayder: Client;
  /** By the key of a task without an id, and by the stem of one with. */
  readonly #waiters = new Map<string, Set<Waiter>>();
  #watch: { readonly begun: Promise<unknown>; readonly end: AbortController } | undefined;
  #linger: ReturnType<typeof setTimeout> | undefined;
  /** Reads run in so many lines, so that a thousand waiters open no thousand connections. */
  readonly #lines: Promise<unknown>[] = [];
  #reads = 0;

  constructor(ayder: Client, set: string) {
    this.#ayder = ayder;
    this.namespace = `${set}.results`;
  }

  /** The value for a place: without an id its own, with one the first at or after it. */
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
        [this.#watch, this.seen] = [undefined, undefined];
      }, LINGER_MS);
    };
  }

  /** Resolves when the watch misses no later outcome, or has failed. It only saves time: the waiters' own reads meet its errors too. */
  watch(): Promise<unknown> {
    if (this.#watch !== undefined) return this.#watch.begun;
    const end = new AbortController();
    const page = this.#first("none/", undefined, end.signal);
    this.#watch = { begun: page.catch(() => undefined), end };
    void page
      .then(({ batch_id: batchId }) => this.#follow(batchId + 1, end.signal))
      .catch(() => {
        if (this.#watch?.end === end) [this.#watch, this.seen] = [undefined, undefined];
      });
    return this.#watch.begun;
  }

  async #follow(from: number, signal: AbortSignal): Promise<void> {
    if (!signal.aborted) this.seen = new Set();
    for await (const event of this.#ayder.keys.watch(`${this.namespace}/r/`, { from, signal })) {
      if (event.kind !== "put") continue;
      const key = event.key.slice(this.namespace.length + 1);
      if (this.seen?.add(key).size === SEEN_MAX) {
        // Handles may keep the old set.
        this.seen.clear();
        this.seen = new Set();
      }
      for (const waiter of this.#waiters.get(key) ?? []) waiter(event.entry.json());
      for (const waiter of this.#waiters.get(key.replace(/\d+$/, "")) ?? []) waiter(undefined);
    }
  }
}

// Stores why the last attempt of a task has failed, until the task ends. That is only for people. So it is short, a set has few
// such keys, and no task waits long for one. `last_errors.py` has the same rules.

import type * as Wire from "../../server/http/schemas/reply-types.ts";
import type { Cluster } from "../cluster.ts";
import type { AyderError } from "../errors.ts";
import { queryOf, segmentOf } from "../paths.ts";
import { pause } from "../waiting.ts";
import { errorKeyOf, type SendAddress } from "./record.ts";

const CHARS_MAX = 1000;
/** An outage of another service must not fill the node's keys. */
const KEYS_MAX = 1000;
/** For so long, a worker counts only its own changes of that number. */
const COUNTED_MS = 1000;
const WAIT_MS = 2000;
const BATCH_MAX = 200;

type Change =
  | { readonly op: "put"; readonly value: string; readonly ttl_ms: number }
  | { readonly op: "delete" };

/** The last errors of one set. Its promises never reject. */
export class LastErrors {
  readonly #cluster: Cluster;
  readonly #namespace: string;
  #stored = Promise.resolve(new Set<string>());
  #countedMs = Number.NEGATIVE_INFINITY;
  /** Tasks that end together share a request. */
  #open: { readonly changes: Map<string, Change>; readonly sent: Promise<void> } | undefined;

  constructor(cluster: Cluster, set: string) {
    this.#cluster = cluster;
    this.#namespace = `${set}.results`;
  }

  async note(place: SendAddress, text: string, ttlMs: number): Promise<void> {
    const key = errorKeyOf(place);
    const stored = await this.#storedKeys().catch(this.#warn);
    if (stored === undefined || (stored.size >= KEYS_MAX && !stored.has(key))) return;
    stored.add(key);
    const value = Array.from(text).slice(0, CHARS_MAX).join("");
    await this.#change(key, { op: "put", value, ttl_ms: ttlMs });
  }

  forget(place: SendAddress): Promise<void> {
    return this.#change(errorKeyOf(place), { op: "delete" });
  }

  #storedKeys(): Promise<Set<string>> {
    if (performance.now() - this.#countedMs < COUNTED_MS) return this.#stored;
    this.#countedMs = performance.now();
    const path = `/kv/${segmentOf(this.#namespace)}${queryOf({ prefix: "e/", limit: KEYS_MAX })}`;
    this.#stored = this.#cluster
      .json<Wire.KeyPage>({ path, timeoutMs: WAIT_MS })
      .then(({ keys }) => new Set(keys.map(({ key }) => key)));
    return this.#stored;
  }

  #change(key: string, change: Change): Promise<void> {
    if (this.#open === undefined || this.#open.changes.size === BATCH_MAX) {
      const changes = new Map<string, Change>();
      this.#open = { changes, sent: pause(0).then(() => this.#send(changes)) };
    }
    this.#open.changes.set(key, change);
    return this.#open.sent;
  }

  async #send(changes: ReadonlyMap<string, Change>): Promise<void> {
    this.#open = undefined;
    const all = Array.from(changes, ([key, change]) => ({
      ...change,
      key: `${this.#namespace}/${key}`,
    }));
    const call = { path: "/broker/txn", isRepeatable: true, isOptional: true, timeoutMs: WAIT_MS };
    // Apart, because full keys refuse the puts.
    const parts = ["delete", "put"].map((op) => all.filter((one) => one.op === op));
    await Promise.all(
      parts.map(
        (kv) => kv.length > 0 && this.#cluster.text({ ...call, body: { kv } }).catch(this.#warn),
      ),
    );
  }

  readonly #warn = ({ code }: AyderError): undefined => {
    this.#cluster.warn(`The last errors in ${this.#namespace} are not up to date: ${code}`);
  };
}

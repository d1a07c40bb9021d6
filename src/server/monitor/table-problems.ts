// The problem of a shared table that is nearly full. For keys, it also says which namespace is largest, and how long the room lasts.

import { type Scope, shownScope } from "../../base/model/scopes.ts";
import { isFull, usesOf } from "../../base/model/share-usage.ts";
import type { SharedLimit } from "../../base/model/shares.ts";
import type { Problem } from "../../base/model/vitals.ts";
import type { Broker } from "../../engine/broker/mod.ts";
import { counted, duration, problem, size } from "./problems.ts";

const KEY_TABLES = ["keys", "key_bytes"];
/** The rate of growth is that of the last one or two such periods. */
const PERIOD_MS = 300_000;
/** Room for less time than this may not hold the next batch. */
const NO_ROOM_MS = 3000;

interface Sample {
  readonly atMs: number;
  readonly total: number;
}

/** Watches the shared tables of one node. */
export class TableWatch {
  readonly #samples = new WeakMap<SharedLimit, { older: Sample; newer: Sample }>();

  /** Call it regularly. */
  *problemsOf(node: string, broker: Broker, nowMs: number): Iterable<Problem> {
    for (const limit of broker.shares.limits()) {
      const { name, max, setting } = limit.table;
      const isOfKeys = KEY_TABLES.includes(name);
      const leftMs = isOfKeys ? this.#leftMs(limit, broker, nowMs) : 0;
      const most = isFull(limit) ? usesOf(limit)[0] : undefined;
      if (most === undefined) continue;
      const scope = shownScope(most.scope);
      const part = `${Math.round((100 * most.used) / max)}% of its limit${setting ? ` (${setting})` : ""}`;
      const sentences = [
        `The shared table ${name} is full on ${node}. The scope ${scope} has most: ${part}.`,
      ];
      if (limit.max < max) sentences.push("The node's memory ends before that limit.");
      if (isOfKeys) sentences.push(...largestNamespace(broker, most.scope, name), outlook(leftMs));
      yield problem("table_full", { node, scope }, sentences.join(" "));
    }
  }

  /** Takes a sample, and returns for how long the room lasts at the recent rate of growth. */
  #leftMs(limit: SharedLimit, broker: Broker, atMs: number): number {
    const now = { atMs, total: limit.table.total() };
    // A replay of the log would look like a flood of writes.
    if (!broker.replica.isReady) this.#samples.delete(limit);
    const samples = this.#samples.getOrInsert(limit, { older: now, newer: now });
    if (atMs - samples.newer.atMs >= PERIOD_MS) {
      samples.older = samples.newer;
      samples.newer = now;
    }
    const room = limit.max - now.total;
    const growth = now.total - samples.older.total;
    if (room < limit.max / 1000) return 0;
    return growth > 0 ? (room / growth) * (atMs - samples.older.atMs) : Infinity;
  }
}

function outlook(leftMs: number): string {
  if (leftMs < NO_ROOM_MS) return "No room is left.";
  if (leftMs === Infinity) return "The keys have not grown lately.";
  return `At the recent rate of growth, the room lasts for ${duration(leftMs)}.`;
}

/** Only of the scope that sees the problem. */
function* largestNamespace(
  { replica, shares }: Broker,
  scope: Scope,
  table: string,
): Iterable<string> {
  const measure = table === "keys" ? "live" : "liveBytes";
  let largest = { name: "", live: 0, liveBytes: 0 };
  for (const namespace of replica.kv.namespaces())
    if (namespace[measure] > largest[measure] && shares.ownerOfName(namespace.name) === scope)
      largest = namespace;
  if (largest.live > 0)
    yield `Its largest namespace is ${largest.name}, with ${counted(largest.live, "key")} and ${size(largest.liveBytes)}.`;
}

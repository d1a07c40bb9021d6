// Test clients of a cluster's key-value store: conditional and unconditional puts, transactions, deletions, keys that expire, and
// reads from any node. A watch returns all states of the keys, so that everything that the clients saw can be checked for
// linearizability.

import type { KeyWrite, Operation } from "../judge/history.ts";
import type { Prng } from "../prng.ts";
import type { ClusterNode } from "../process/cluster.ts";
import type { ReplyFields } from "../process/cluster-client.ts";
import { headersOf } from "../process/node-client.ts";

const NAMESPACE = "rounds";
const KEYS = ["a", "b", "c/1", "d"];
const END_KEY = "end";
const TTL_MS_MAX = 1500;
const PAUSE_MS_MAX = 20;
const WATCH_MS_MAX = 20_000;

/** A node's reply to one HTTP request; undefined if the outcome is unknown. */
type Answer = { readonly status: number; readonly fields: KeyFields } | undefined;

type KeyFields = ReplyFields & {
  readonly cas?: number;
  readonly current?: number;
  readonly value?: string;
  readonly deleted?: boolean;
  /** The new versions of the keys, in the reply to a transaction. */
  readonly kv?: readonly { readonly cas: number }[];
};

interface KeyOptions {
  readonly random: Prng;
  readonly isStopping: () => boolean;
  /** Sends a write to one node and follows a redirect. */
  readonly send: (method: string, path: string, body: string) => Promise<Answer>;
  /** Sends a read request to any node of the cluster. */
  readonly read: (path: string) => Promise<Answer>;
}

/** Test clients that read and write a few keys of a cluster's key-value store. */
export class ClusterKeys {
  readonly #options: KeyOptions;
  readonly #history: Operation[] = [];
  /** The last compare-and-set version that the test clients have seen of each key. */
  readonly #seen = new Map<string, number>();
  readonly #states = new Map<string, Map<number, string | undefined>>();
  #requests = 0;
  /** Log index from which the next watch on the key-value store starts. */
  #nextIndex = 1;
  /** Counts of the completed key writes, key reads and failed compare-and-set conditions. */
  counts = { writes: 0, reads: 0, refusals: 0 };

  constructor(options: KeyOptions) {
    this.#options = options;
  }

  /** Runs one key-value operation of a test client. */
  async act(): Promise<void> {
    const { random } = this.#options;
    const key = KEYS[random.below(KEYS.length)] ?? "a";
    if (random.chance(0.45)) await this.#get(key, random.chance(0.7));
    else await this.#write(key);
  }

  async #get(key: string, isLinearizable: boolean): Promise<void> {
    const calledAt = performance.now();
    const query = isLinearizable ? "timeout_ms=3000" : "consistency=local";
    const answer = await this.#options.read(`/kv/${NAMESPACE}/${key}?${query}`);
    const returnedAt = performance.now();
    if (answer === undefined || (answer.status !== 200 && answer.status !== 404)) return;
    if (answer.status === 404 && answer.fields.error !== "not_found") return;
    this.counts.reads += 1;
    const { cas = 0, value } = answer.fields;
    const shown = value === undefined ? undefined : Buffer.from(value, "base64").toString();
    const seen = { kind: "keyRead", key, isLinearizable, cas, calledAt, returnedAt } as const;
    this.#history.push({ ...seen, value: shown });
    if (isLinearizable) this.#seen.set(key, cas);
  }

  async #write(key: string): Promise<void> {
    const { random, isStopping, send } = this.#options;
    const id = `w${this.#requests++}`;
    const isPut = random.chance(0.8);
    const hasKey = random.chance(0.7);
    const expected = random.chance(0.5) ? (this.#seen.get(key) ?? 0) : undefined;
    const ttlMs = isPut && random.chance(0.15) ? 1 + random.below(TTL_MS_MAX) : undefined;
    const change = { key, id, expected, ttlMs, idempotencyKey: hasKey ? id : undefined };
    const isTransaction = isPut && random.chance(0.3);
    const { method, path, body } = isTransaction
      ? transactionOf(change)
      : requestOf(change, isPut ? "PUT" : "DELETE");
    const calledAt = performance.now();
    const value = isPut ? id : undefined;
    const end = (fields: Pick<KeyWrite, "outcome" | "returnedAt" | "cas">): void => {
      // The reply to a key's deletion does not identify the deleted value, so the linearizability history omits deletions.
      if (isPut)
        this.#history.push({ kind: "keyWrite", key, value, calledAt, expected, ...fields });
    };
    let isUncertain = false;
    for (;;) {
      if (isStopping() && isUncertain) return end({ outcome: "unknown", returnedAt: undefined });
      const answer = await send(method, path, body);
      const returnedAt = performance.now();
      if (answer?.status === 200) {
        this.counts.writes += 1;
        const { cas = answer.fields.kv?.[0]?.cas } = answer.fields;
        if (cas !== undefined) this.#seen.set(key, cas);
        return end({ outcome: "stored", returnedAt, cas });
      }
      if (answer?.status === 409) {
        this.counts.refusals += 1;
        const { current: cas = 0 } = answer.fields;
        this.#seen.set(key, cas);
        this.#history.push({
          kind: "keyRead",
          key,
          isLinearizable: true,
          cas,
          calledAt,
          returnedAt,
        });
        const outcome = isUncertain ? "unknown" : "refused";
        return end({ outcome, returnedAt: isUncertain ? undefined : returnedAt });
      }
      const isUnknown = answer === undefined || answer.status === 504;
      if (isUnknown && !hasKey) return end({ outcome: "unknown", returnedAt: undefined });
      if (!isUnknown && answer.status !== 307 && answer.status !== 503)
        throw new Error(`${id}: ${answer.status} ${JSON.stringify(answer.fields)}`);
      isUncertain ||= isUnknown;
      if (isStopping() && !isUncertain) return end({ outcome: "refused", returnedAt });
      await Bun.sleep(random.below(PAUSE_MS_MAX));
    }
  }

  /**
   * Returns the clients' history, including all versions of the keys from a watch on one node. No client may write meanwhile.
   * @param nodes The first of these nodes that has the old changes is watched. A node that was re-synced with files lacks them.
   */
  async history(nodes: readonly ClusterNode[]): Promise<readonly Operation[]> {
    const marker = `m${this.#requests++}`;
    while ((await this.#options.send("PUT", `/kv/${NAMESPACE}/${END_KEY}`, marker))?.status !== 200)
      await Bun.sleep(PAUSE_MS_MAX);
    await this.#follow(nodes, marker);
    const states = [...this.#states].map(
      ([key, known]): Operation => ({ kind: "keyStates", key, states: known }),
    );
    return [...this.#history, ...states];
  }

  /** Watches the key-value store until a change with the value `marker` arrives. */
  async #follow([node, ...others]: readonly ClusterNode[], marker: string): Promise<void> {
    if (node === undefined) throw new Error(`No node has the changes from ${this.#nextIndex} on`);
    const url = `${node.url}/kv/${NAMESPACE}?watch=1&from=${this.#nextIndex}`;
    const reply = await fetch(url, {
      headers: headersOf(url),
      signal: AbortSignal.timeout(WATCH_MS_MAX),
    });
    if (reply.status === 410) return this.#follow(others, marker);
    if (reply.status !== 200) throw new Error(`The watch is refused: ${await reply.text()}`);
    const decoder = new TextDecoder();
    let rest = "";
    for await (const piece of reply.body ?? []) {
      const blocks = `${rest}${decoder.decode(piece, { stream: true })}`.split("\n\n");
      rest = blocks.pop() ?? "";
      for (const block of blocks) if (this.#take(block) === marker) return;
    }
    throw new Error(`The watch ended before ${marker}`);
  }

  #take(block: string): string | undefined {
    const data = block.split("\n").find((line) => line.startsWith("data: "));
    if (data === undefined) return undefined;
    const change = JSON.parse(data.slice(6)) as {
      readonly key: string;
      readonly cas: number;
      readonly value?: string;
      readonly batch_id: number;
    };
    const { key, cas, value } = change;
    const shown = value === undefined ? undefined : Buffer.from(value, "base64").toString();
    // The next watch starts at this log entry again, because the entry may contain more changes, such as an expired key.
    this.#nextIndex = change.batch_id;
    if (key === END_KEY) return shown;
    const states = this.#states.get(key) ?? new Map<number, string | undefined>();
    this.#states.set(key, states.set(cas, shown));
    return undefined;
  }
}

/** A change of a key in the key-value store, sent as a single request or as a transaction. */
interface Change {
  readonly key: string;
  readonly id: string;
  readonly expected: number | undefined;
  readonly ttlMs: number | undefined;
  readonly idempotencyKey: string | undefined;
}

interface Request {
  readonly method: string;
  readonly path: string;
  readonly body: string;
}

function requestOf(change: Change, method: "PUT" | "DELETE"): Request {
  const { key, id, expected, ttlMs, idempotencyKey } = change;
  const query = new URLSearchParams({ timeout_ms: "3000" });
  if (expected !== undefined) query.set("cas", String(expected));
  if (idempotencyKey !== undefined) query.set("idempotency_key", idempotencyKey);
  if (ttlMs !== undefined) query.set("ttl_ms", String(ttlMs));
  return { method, path: `/kv/${NAMESPACE}/${key}?${query}`, body: method === "PUT" ? id : "" };
}

function transactionOf({ key, id, expected, ttlMs, idempotencyKey }: Change): Request {
  const kv = `${NAMESPACE}/${key}`;
  const body = {
    idempotency_key: idempotencyKey,
    expect: expected === undefined ? [] : [{ kv, cas: expected }],
    kv: [{ op: "put", key: kv, value: id, ttl_ms: ttlMs }],
  };
  return {
    method: "POST",
    path: "/broker/txn?timeout_ms=3000",
    body: JSON.stringify(body),
  };
}

// Simulated clients that fill the key-value store to its limits, in ways that cost the most memory: many small keys in one
// order, of which few may survive, short-lived namespaces, and transactions that name one key again and again.

import { encodeText } from "../../../src/base/lib/codecs/bytes.ts";
import type { TransactionKey } from "../../../src/base/model/transaction.ts";
import type { Prng } from "../../support/prng.ts";
import type { Client } from "./clients.ts";
import type { ClusterWorld } from "./world.ts";

const NAMESPACE = "hoard";
const STEPS_MAX = 60;
const MIDDLE = 500_000;
/** The number in the name of the key that is written as the `n`th. */
const ORDERS: readonly ((n: number, prng: Prng) => number)[] = [
  (n) => n,
  (n) => 2 * MIDDLE - 1 - n,
  // Downwards, behind keys that went upwards.
  (n) => (n < 256 ? n : 2 * MIDDLE - 1 - n),
  (n) => (n % 2 === 0 ? n : 2 * MIDDLE - n),
  (n) => (n % 2 === 0 ? MIDDLE + n : MIDDLE - n),
  (_, prng) => prng.below(2 * MIDDLE),
];

const stepOf = (namespace: string, key: string, valueBytes?: number): TransactionKey => ({
  namespace,
  key: encodeText(key),
  value: valueBytes === undefined ? undefined : new Uint8Array(valueBytes).fill(120),
  ttlMs: 0,
});

/** Chooses and sends the hoarding requests. `Budgets` judges what they lead to. */
export class Hoarders {
  /** Number of requests that a limit has refused. */
  refusals = 0;
  readonly #world: ClusterWorld;
  readonly #prng: Prng;
  readonly #order: (typeof ORDERS)[number];
  /** The share of the small keys that deletions spare. */
  readonly #survivingShare: number;
  /** The small keys that may be deleted, oldest first. */
  readonly #keys: string[] = [];
  #written = 0;
  #jobs = 0;

  constructor(world: ClusterWorld, prng: Prng) {
    this.#world = world;
    this.#prng = prng;
    this.#order = ORDERS[prng.below(ORDERS.length)] as (typeof ORDERS)[number];
    this.#survivingShare = [0.02, 0.5, 1][prng.below(3)] as number;
  }

  begin(client: Client): void {
    const draw = this.#prng.below(100);
    if (draw < 15) this.send(client, "one key repeatedly", this.#repeated());
    else if (draw < 25) this.send(client, "a job's lock", this.#lock());
    else if (draw < 40 && this.#keys.length > 0) this.send(client, "deletions", this.#deletions());
    else this.send(client, "small keys", this.#smallKeys());
  }

  #smallKeys(): TransactionKey[] {
    return Array.from({ length: 1 + this.#prng.below(STEPS_MAX) }, () => {
      const key = `${this.#order(this.#written++, this.#prng)}`.padStart(6, "0");
      if (!this.#prng.chance(this.#survivingShare)) this.#keys.push(key);
      return stepOf(NAMESPACE, key, 1);
    });
  }

  #deletions(): TransactionKey[] {
    return this.#keys.splice(0, STEPS_MAX).map((key) => stepOf(NAMESPACE, key));
  }

  /** Changes one large key several times, mostly by deleting it, and puts another. */
  #repeated(): TransactionKey[] {
    const prng = this.#prng;
    const name = (): string => `large-${prng.below(6)}`;
    const key = name();
    const steps = Array.from({ length: prng.below(16) }, () =>
      stepOf("large", key, prng.chance(0.15) ? prng.below(200) : undefined),
    );
    return [...steps, stepOf("large", name(), 1000 + prng.below(4000))];
  }

  /** Takes a lock in a new namespace, and frees that of the job before. */
  #lock(): TransactionKey[] {
    const job = this.#jobs++;
    return [stepOf(`job-${job - 1}`, "lock"), stepOf(`job-${job}`, "lock", 1)];
  }

  /** Sends a transaction that only changes keys. The client does not repeat one that a limit refuses. */
  send(client: Client, name: string, kv: readonly TransactionKey[]): void {
    const { clients } = this.#world;
    const what = `hoard ${name}: ${kv.length} steps`;
    const parts = { expect: [], produce: [], commit: [], settle: [], kv };
    const transaction = { ...parts, idempotencyKey: undefined, ack: "majority" as const };
    clients.start(client, {
      what,
      isRepeatable: false,
      end: () => undefined,
      send: (node, attempt, call) =>
        clients.keys.hand(
          { what, client, call, attempt, node },
          (waiter) => {
            const refusal = node.broker?.transactions.transact(
              waiter,
              transaction,
              () => undefined,
            );
            if (refusal?.code !== "overloaded") return refusal;
            this.refusals += 1;
            return { code: "limit_exceeded" };
          },
          () => undefined,
          () => undefined,
        ),
    });
  }
}

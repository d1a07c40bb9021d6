// Protects the idempotency keys of topics with few writes from eviction by topics with many. The number of keys is
// limited, and every node evicts the oldest first; this file does not change that rule. But before a key is evicted, the
// leader checks the key's topic. If the topic has less than half of its fair share of keys, the leader logs the key again
// with its original time, so that the key is among the newest again. This does not slow down produce requests.

import { newRemembered, putRemembered } from "../model/command-codec.ts";
import type { Replica } from "../replica/mod.ts";
import type { KeyCursor } from "../topics/mod.ts";
import { rememberedBytes } from "./idempotency.ts";
import type { BrokerTuning } from "./tuning.ts";

/** Renews idempotency keys that would be evicted too early. */
export class KeyShares {
  readonly #replica: Replica;
  readonly #tuning: BrokerTuning;
  /** Position of the next idempotency key to check for early eviction. */
  readonly #cursor: KeyCursor = { number: 0, address: 0 };
  readonly #outcome = newRemembered();
  /** Number of idempotency keys that this node has rewritten to the log to protect them from eviction. */
  renewed = 0;

  constructor(replica: Replica, tuning: BrokerTuning) {
    this.#replica = replica;
    this.#tuning = tuning;
  }

  /** Checks each idempotency key that is close to eviction once. If its topic has few keys, logs the key again so that it is kept. */
  tick(): void {
    const replica = this.#replica;
    const tuning = this.#tuning;
    const { keys, idempotencyKeysMax, idempotencyTtlMs } = replica.state;
    const soon = keys.size - idempotencyKeysMax + idempotencyKeysMax / tuning.leavingKeysShare;
    if (soon < 1 || !replica.isLeading || replica.log.isFull) return;
    if (replica.gate.refusal !== undefined) return;
    const share = idempotencyKeysMax / keys.scopeCount / 2;
    const expiredMs = replica.time.now() - idempotencyTtlMs;
    const outcome = this.#outcome;
    for (let left = tuning.leavingKeysPerLookMax; left > 0; left--) {
      const key = keys.pass(this.#cursor, soon, outcome);
      if (key === undefined) return;
      if (outcome.timestampMs <= expiredMs || keys.sizeOf(outcome.topicId) >= share) continue;
      replica.batcher.open(rememberedBytes(key) + outcome.detail.length);
      replica.batcher.addCommand((writer) => putRemembered(writer, outcome, key));
      replica.writes.wantSubmit();
      this.renewed += 1;
      left -= tuning.looksPerRenewal - 1;
    }
  }
}

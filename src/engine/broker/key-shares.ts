// Protects idempotency keys from eviction by the writes of others. Every node evicts the oldest key first; this file does not
// change that rule. But before a key is evicted, the leader logs it again with its original time, if its topic has less than half
// of a fair share of the keys, or if it is within the reserve of its scope. With scopes, each request with a key does a part of that
// work first, so that no burst outruns it.

import { newRemembered, putRemembered } from "../../base/model/command-codec.ts";
import { ALL_TOPICS } from "../../base/model/scopes.ts";
import type { Shares } from "../../base/model/shares.ts";
import type { Pending, Replica } from "../replica/mod.ts";
import type { KeyCursor } from "../topics/mod.ts";
import { type KeyGuard, rememberedBytes } from "./idempotency.ts";
import { KeyOwners } from "./key-owners.ts";
import type { BrokerTuning } from "./tuning.ts";

/** Renews idempotency keys that would be evicted too early. */
export class KeyShares implements KeyGuard {
  readonly #replica: Replica;
  readonly #tuning: BrokerTuning;
  readonly #shares: Shares;
  /** Position of the next idempotency key to check for early eviction. */
  #cursor: KeyCursor = { number: 0, address: 0 };
  readonly #outcome = newRemembered();
  /** Its weight is the number of keys in unapplied entries, each of which will evict one. Counted only with scopes. */
  readonly #underWay: Pending<undefined>;
  #owners: KeyOwners | undefined;
  /** Number of idempotency keys that this node has rewritten to the log to protect them from eviction. */
  renewed = 0;

  constructor(replica: Replica, tuning: BrokerTuning, shares: Shares) {
    this.#replica = replica;
    this.#tuning = tuning;
    this.#shares = shares;
    this.#underWay = replica.leadership.pending();
    // Renewals that were not committed may be lost.
    replica.leadership.onEnd(() => {
      if (this.#owners !== undefined) this.#cursor = { number: 0, address: 0 };
    });
    const { state } = replica;
    shares.limit({
      name: "idempotency_keys",
      get max() {
        return state.idempotencyKeysMax;
      },
      setting: "RF_IDEMPOTENCY_KEYS_MAX",
      isRolling: true,
      total: () => state.keys.size,
      parts: () => this.#owners?.parts() ?? [[ALL_TOPICS, state.keys.size]],
    });
  }

  tick(): void {
    this.#protect(this.#tuning.leavingKeysPerLookMax);
  }

  beforeKeys(count: number): void {
    if (count === 0 || this.#shares.scopes.length === 1) return;
    // With so many renewals per new key, even a window full of protected keys uses up only half of the lead over eviction.
    const renewals = count * 2 * this.#tuning.leavingKeysShare;
    this.#protect(renewals * this.#tuning.looksPerRenewal, count);
  }

  keyAdded(): void {
    if (this.#owners !== undefined)
      this.#underWay.set("", undefined, this.#replica.writes.openIndex, 1);
  }

  #currentOwners(): KeyOwners | undefined {
    const { scopes } = this.#shares;
    const keysMax = this.#replica.state.idempotencyKeysMax;
    if (scopes.length === 1 || keysMax === 0) return undefined;
    const isCurrent = this.#owners?.scopes === scopes && this.#owners.keysMax === keysMax;
    return isCurrent ? this.#owners : new KeyOwners(this.#replica, this.#shares);
  }

  /** Checks each idempotency key that is close to eviction once, and logs it again if it is to be kept. */
  #protect(looksMax: number, coming = 0): void {
    const replica = this.#replica;
    const tuning = this.#tuning;
    const owners = this.#currentOwners();
    this.#owners = owners;
    owners?.follow(looksMax);
    const { keys, idempotencyKeysMax, idempotencyTtlMs } = replica.state;
    const soon =
      keys.size + coming - idempotencyKeysMax + idempotencyKeysMax / tuning.leavingKeysShare;
    if (soon + this.#underWay.weight < 1 || !replica.isLeading || replica.log.isFull) return;
    if (replica.gate.refusal !== undefined) return;
    const share = idempotencyKeysMax / keys.scopeCount / 2;
    const expiredMs = replica.time.now() - idempotencyTtlMs;
    const outcome = this.#outcome;
    for (let left = looksMax; left > 0; left--) {
      const key = keys.pass(this.#cursor, soon + this.#underWay.weight, outcome);
      if (key === undefined) return;
      if (outcome.timestampMs <= expiredMs) continue;
      if (keys.sizeOf(outcome.topicId) >= share && !owners?.isReserved(key, outcome)) continue;
      // An earlier leader may have renewed it.
      if (owners !== undefined && keys.hasCopyFrom(this.#cursor, key, outcome)) continue;
      replica.writes.together(rememberedBytes(key) + outcome.detail.length, () =>
        replica.batcher.addCommand((writer) => putRemembered(writer, outcome, key)),
      );
      this.keyAdded();
      this.renewed += 1;
      left -= tuning.looksPerRenewal - 1;
    }
  }
}

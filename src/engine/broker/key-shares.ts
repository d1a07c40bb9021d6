// Protects idempotency keys from eviction by the writes of others.
//
// The table of keys has a limit, and every node evicts the oldest key first. So a busy topic would
// push out the keys of a quiet one, whose retries would then be stored twice. The rule of eviction
// must be the same on all nodes, so the leader works only through the log:
//
// 1. At each tick, `#protect` scans the keys that are close to eviction. It logs a key again, with
//    its original time, if its topic has less than half of an equal share of the table, or if the
//    key is within the reserve of its tenant (scope). The copy is then the newest key.
// 2. With tenants, each request with keys does a part of that scan first (`beforeKeys`), so that no
//    burst outruns it.
// 3. When the memory pool is short, the leader logs a lower limit, but only after step 1 has
//    renewed the keys that this limit would evict. It raises the limit again when there is memory.
//
// A renewal keeps the key's time, so it never delays the expiry. Keys younger than `youngKeysMs`
// are not evicted to make space for other tables.
//
// There are three limits: the configured one (`settings.wanted`), the applied one that all nodes
// evict by (`state.idempotencyKeysMax`), and the one that the leader is about to log (`#nextMax`).
// `tick` asks how many keys fit into memory (`#allowed`), and sets `#nextMax` unless the applied
// limit is close enough (`#fittingMax`). `#protect` then works by the lower of the applied and the
// next limit. The new limit is proposed only when that scan has finished.

import { newRemembered, putRemembered } from "../../base/model/command-codec.ts";
import { ALL_TOPICS } from "../../base/model/scopes.ts";
import type { SharedLimit, Shares } from "../../base/model/shares.ts";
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
  readonly #firstYoung: KeyCursor = { number: 0, address: 0 };
  /** Its weight is the number of renewed keys in unapplied entries. */
  readonly #renewals: Pending<undefined>;
  readonly #outcome = newRemembered();
  /** Its weight is the number of keys in unapplied entries, each of which will evict one. Counted only with scopes. */
  readonly #underWay: Pending<undefined>;
  #owners: KeyOwners | undefined;
  readonly #limit: SharedLimit;
  /** The limit that the memory asks for, while it differs from the applied one. */
  #nextMax: number | undefined;
  readonly #proposed: Pending<true>;
  /** Number of idempotency keys that this node has rewritten to the log to protect them from eviction. */
  renewed = 0;

  constructor(replica: Replica, tuning: BrokerTuning, shares: Shares) {
    this.#replica = replica;
    this.#tuning = tuning;
    this.#shares = shares;
    this.#underWay = replica.leadership.pending();
    this.#renewals = replica.leadership.pending();
    this.#proposed = replica.leadership.pending();
    replica.leadership.onEnd(() => {
      this.#nextMax = undefined;
      // Renewals that were not committed may be lost.
      if (this.#owners !== undefined) this.#cursor = { number: 0, address: 0 };
    });
    const { state } = replica;
    this.#limit = shares.limit({
      name: "idempotency_keys",
      get max() {
        return state.idempotencyKeysMax;
      },
      setting: "RF_IDEMPOTENCY_KEYS_MAX",
      isRolling: true,
      total: () => state.keys.size,
      bytes: () => state.keys.usedBytes,
      parts: () => this.#owners?.parts() ?? [[ALL_TOPICS, state.keys.size]],
    });
  }

  tick(): void {
    const { gate, settings, writes } = this.#replica;
    const mayPropose = this.#proposed.size === 0 && gate.refusal === undefined;
    const allowed = mayPropose ? this.#allowed() : 0;
    if (mayPropose) this.#nextMax = this.#fittingMax(allowed);
    // The keys that a lower limit would evict too early are renewed before it.
    const isProtected = this.#protect(this.#tuning.leavingKeysPerCheckMax);
    if (!mayPropose || !isProtected) return;
    this.#evictSurplus();
    if (this.#nextMax === undefined) return;
    // The new limit must hold all young keys, the pending renewals, and one more renewal by
    // `#evictSurplus`.
    const least =
      allowed < this.#limit.allowance.max ? this.#youngCount + this.#renewals.weight + 1 : 0;
    const idempotencyKeysMax = Math.min(
      Math.max(this.#nextMax, least),
      settings.wanted.idempotencyKeysMax,
    );
    const wanted = { ...settings.wanted, idempotencyKeysMax };
    this.#proposed.set("", true, writes.propose([{ kind: "settings", ...wanted }]));
  }

  /**
   * A lower limit evicts only when the next key is applied. If other tables need the memory now,
   * this renews the oldest key to trigger that.
   */
  #evictSurplus(): void {
    const { log, state } = this.#replica;
    const isDue = this.#shares.pool.wantedBytes > 0 && state.keys.size > state.idempotencyKeysMax;
    if (!isDue || this.#renewals.size > 0 || log.isFull) return;
    // Young keys are evicted only by new keys, never to free memory.
    if (this.#youngCount >= state.idempotencyKeysMax) return;
    const key = state.keys.pass({ number: 0, address: 0 }, 1, this.#outcome);
    if (key !== undefined) this.#renew(key);
  }

  /** Logs a key again, with the `#outcome` that was just read. */
  #renew(key: Uint8Array): void {
    const { batcher, writes } = this.#replica;
    const outcome = this.#outcome;
    writes.together(rememberedBytes(key) + outcome.detail.length, () =>
      batcher.addCommand((writer) => putRemembered(writer, outcome, key)),
    );
    this.keyAdded();
    this.#renewals.set("", undefined, writes.openIndex, 1);
    this.renewed += 1;
  }

  /**
   * The number of keys that fit into memory. If other tables need memory, it excludes enough old
   * keys to free that.
   */
  #allowed(): number {
    const { max, least } = this.#limit.allowance;
    const { wantedBytes } = this.#shares.pool;
    const { state, time } = this.#replica;
    const { keys } = state;
    if (wantedBytes === 0 || keys.size <= least) return Math.max(1, max);
    const { leavingKeysPerCheckMax, youngKeysMs } = this.#tuning;
    keys.passUpTo(this.#firstYoung, time.now() - youngKeysMs, leavingKeysPerCheckMax);
    const fitting = keys.size * (1 - wantedBytes / keys.usedBytes);
    return Math.max(1, Math.min(max, Math.ceil(Math.max(fitting, least, this.#youngCount + 1))));
  }

  /** The number of keys that may be younger than `youngKeysMs`: the scan for old ones can lag. */
  get #youngCount(): number {
    const { keys } = this.#replica.state;
    return keys.size - Math.max(0, this.#firstYoung.number - keys.dropped);
  }

  /** The limit to log next. Undefined if the applied one is close enough, because each change costs a log entry. */
  #fittingMax(allowed: number): number | undefined {
    const { state, settings } = this.#replica;
    const [applied, configured] = [state.idempotencyKeysMax, settings.wanted.idempotencyKeysMax];
    const step = allowed / this.#tuning.leavingKeysShare / 4;
    if (allowed >= configured) return applied < configured ? configured : undefined;
    const isNear = state.keys.size + step >= Math.min(allowed, applied);
    if (!isNear || Math.abs(allowed - applied) <= step) return undefined;
    return Math.abs(allowed - (this.#nextMax ?? 0)) <= step ? this.#nextMax : allowed;
  }

  get #keysMax(): number {
    return Math.min(this.#replica.state.idempotencyKeysMax, this.#nextMax ?? Infinity);
  }

  beforeKeys(count: number): void {
    if (count === 0 || this.#shares.scopes.length === 1) return;
    // Scans far enough per new key to stay ahead of eviction, even if every scanned key must be
    // renewed.
    const renewals = count * 2 * this.#tuning.leavingKeysShare;
    this.#protect(renewals * this.#tuning.checksPerRenewal, count);
  }

  keyAdded(): void {
    if (this.#owners !== undefined)
      this.#underWay.set("", undefined, this.#replica.writes.openIndex, 1);
  }

  #currentOwners(): KeyOwners | undefined {
    const { scopes } = this.#shares;
    const keysMax = this.#keysMax;
    if (scopes.length === 1 || keysMax === 0) return undefined;
    const isCurrent = this.#owners?.scopes === scopes && this.#owners.keysMax === keysMax;
    return isCurrent ? this.#owners : new KeyOwners(this.#replica, this.#shares, keysMax);
  }

  /** Checks each idempotency key that is close to eviction once, and logs it again if it is to be kept. False: more are to be checked. */
  #protect(checksMax: number, coming = 0): boolean {
    const replica = this.#replica;
    const tuning = this.#tuning;
    const owners = this.#currentOwners();
    this.#owners = owners;
    owners?.follow(checksMax);
    const { keys, idempotencyTtlMs } = replica.state;
    const idempotencyKeysMax = this.#keysMax;
    // So many of the oldest keys are close to eviction: those beyond the limit, and a fraction of the limit.
    const soon =
      keys.size + coming - idempotencyKeysMax + idempotencyKeysMax / tuning.leavingKeysShare;
    if (soon + this.#underWay.weight < 1 || !replica.isLeading || replica.log.isFull) return true;
    if (replica.gate.refusal !== undefined) return true;
    const share = idempotencyKeysMax / keys.scopeCount / 2;
    const expiredMs = replica.time.now() - idempotencyTtlMs;
    const outcome = this.#outcome;
    for (let left = checksMax; left > 0; left--) {
      const key = keys.pass(this.#cursor, soon + this.#underWay.weight, outcome);
      if (key === undefined) return true;
      if (outcome.timestampMs <= expiredMs) continue;
      if (keys.sizeOf(outcome.topicId) >= share && !owners?.isReserved(key, outcome)) continue;
      // An earlier leader may have renewed it.
      if (owners !== undefined && keys.hasCopyFrom(this.#cursor, key, outcome)) continue;
      this.#renew(key);
      left -= tuning.checksPerRenewal - 1;
    }
    return false;
  }
}

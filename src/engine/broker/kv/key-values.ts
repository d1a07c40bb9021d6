// Decides writes to the key-value store: compare-and-set, time to live, limits. The leader checks the applied state and
// its unapplied log entries. An accepted write goes into the log entry being built, with its outcome. A refused write
// never enters the log.

import { decodeLatin1, decodeText, encodeText } from "../../../base/lib/codecs/bytes.ts";
import { type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import type { KvWrite } from "../../../base/model/kv.ts";
import {
  KV_DELETED_COMMAND_BYTES,
  KV_PUT_COMMAND_BYTES,
  putKvDeleted,
  putKvPut,
} from "../../../base/model/kv-codec.ts";
import { DUPLICATE, firstWrite, NO_ENTRY, SYNCED } from "../../../base/model/produce.ts";
import type { Shares } from "../../../base/model/shares.ts";
import type { KeyView, Namespace } from "../../kv/mod.ts";
import type { Pending, Replica } from "../../replica/mod.ts";
import { Idempotency, type KeyGuard, namedKey, rememberedBytes } from "../idempotency.ts";
import { namespaceScope } from "../legacy.ts";
import type { BrokerTuning } from "../tuning.ts";
import { counterIn, sumOf } from "./counters.ts";
import { KEY_OVERHEAD_BYTES, KeyBudget, type KvLimits } from "./key-budget.ts";
import { creationBytes, Namespaces } from "./namespaces.ts";

const NO_DETAIL = new Uint8Array(0);

/** A put or deletion of one key in the key-value store. */
export interface KvStep {
  readonly namespace: string;
  readonly key: Uint8Array;
  /** The key's new value. Undefined: the key is deleted. */
  readonly value: Uint8Array | undefined;
  /** For a put: milliseconds until the key expires; 0: never. */
  readonly ttlMs: number;
  /** Set if the put is an addition to a counter. */
  readonly added?: {
    readonly sum: number;
    /** Whether the sum continues a value, whose expiry time it then keeps. */
    readonly isContinued: boolean;
  };
}

/** A key after an unapplied change. Of its value only the number is kept, if it is one. */
interface PendingKey extends KeyView {
  readonly counter?: number | undefined;
}

/** A key's `cas` as clients see it, and whether its value has expired without that being logged. */
interface KeyLookup {
  readonly current: number;
  readonly isExpired: boolean;
}

/** Validates key-value puts and deletions on the leader, and adds them to the log. */
export class KeyValues {
  readonly budget: KeyBudget;
  readonly #replica: Replica;
  readonly #tuning: BrokerTuning;
  readonly #keys: Idempotency;
  /** Unapplied key-value changes, by namespace and key. */
  readonly #pending: Pending<PendingKey>;
  readonly #namespaces: Namespaces;
  #lastCheckMs = Number.NEGATIVE_INFINITY;

  constructor(
    replica: Replica,
    limits: KvLimits,
    tuning: BrokerTuning,
    shares: Shares,
    guard: KeyGuard,
  ) {
    this.#replica = replica;
    this.#pending = replica.leadership.pending();
    this.#tuning = tuning;
    this.#namespaces = new Namespaces(replica);
    this.budget = new KeyBudget(replica, limits, tuning, this.#namespaces, shares);
    this.#keys = new Idempotency(replica, guard);
  }

  /** Accepts a put or deletion in the key-value store, or returns the reason for refusing it. */
  write(waiter: number, request: KvWrite): Refusal | undefined {
    const replica = this.#replica;
    const gate = replica.gate.retryRefusal;
    if (gate !== undefined) return gate;
    if (request.isRenewal === true) return this.#renew(waiter, request);
    const { idempotencyKey, key, value, expectedCas, addition } = request;
    if (idempotencyKey !== undefined && this.#isRepeat(waiter, request, idempotencyKey))
      return undefined;
    const full = value !== undefined ? replica.gate.diskRefusal : replica.gate.refusal;
    if (full !== undefined) return full;
    const lookup = this.lookUp(request.namespace, key);
    const { current, isExpired } = lookup;
    if (expectedCas >= 0 && expectedCas !== current) {
      // The compare-and-set refusal reports an expired key as missing. Log the expiry, so that no node returns the key's value afterwards.
      if (isExpired) this.expire(request.namespace, key);
      this.#keys.refuseLater(waiter, casMismatch(expectedCas, current));
      return undefined;
    }
    if (addition === undefined) return this.#change(waiter, request, request, lookup);
    const step = this.addition(request, addition.by, lookup);
    if (step.ok) return this.#change(waiter, request, step.value, lookup);
    this.#keys.refuseLater(waiter, step.error);
    return undefined;
  }

  /** Whether the request's idempotency key was used before, under the namespace's id or its name. If so, answers the request. */
  #isRepeat(waiter: number, request: KvWrite, idempotencyKey: Uint8Array): boolean {
    const { namespace, addition } = request;
    this.#keys.guard.beforeKeys(1);
    this.#print(request);
    const note = addition && ((sum: Uint8Array) => addition.note(Number(decodeText(sum))));
    const id = this.#idOf(namespace);
    if (id !== undefined && this.#keys.isKnown(waiter, namespaceScope(id), idempotencyKey, note))
      return true;
    const named = namedKey(namespace, idempotencyKey);
    return this.#keys.isKnown(waiter, named.scope, named.key, note);
  }

  /** Logs the put or deletion that a request leads to, once its conditions hold. */
  #change(
    waiter: number,
    request: KvWrite,
    step: KvStep,
    { current, isExpired }: KeyLookup,
  ): Refusal | undefined {
    const replica = this.#replica;
    const { idempotencyKey, key, value, addition } = request;
    const over = this.overBudget([step]);
    if (over !== undefined) return over;
    const isChange = value !== undefined || current > 0;
    if (!isChange && isExpired) this.expire(request.namespace, key);
    if (!isChange && idempotencyKey === undefined) {
      this.#nothingThere(waiter);
      return undefined;
    }
    const named = idempotencyKey && namedKey(step.namespace, idempotencyKey);
    const detail = (addition && step.value) ?? NO_DETAIL;
    const bytes = this.bytesOf(step) + rememberedBytes(named?.key) + detail.length;
    const tooLarge = this.sizeRefusal(bytes);
    if (tooLarge !== undefined) return tooLarge;
    replica.batcher.open(bytes);
    const cas = isChange ? this.add(step, isExpired) : 0;
    if (step.added !== undefined) addition?.note(step.added.sum);
    const count = isChange ? 1 : 0;
    if (named !== undefined)
      this.#keys.remember(named.scope, named.key, {
        partition: 0,
        count,
        firstOffset: cas,
        detail,
      });
    const duplicate = firstWrite(idempotencyKey);
    replica.concerns.add(request.ack, waiter, cas, count, 0, duplicate);
    replica.batcher.close();
    replica.writes.wantSubmit();
    return undefined;
  }

  /**
   * The put that adds to a counter, or why there is none.
   * @param earlier The sum of an earlier addition to this key in the same transaction.
   */
  addition(
    { namespace, key, ttlMs }: KvStep,
    by: number,
    { current }: KeyLookup,
    earlier?: number,
  ): Result<KvStep, Refusal> {
    const sum = sumOf(key, earlier ?? (current > 0 ? this.#counter(namespace, key) : 0), by);
    if (!sum.ok) return sum;
    const added = { sum: sum.value, isContinued: current > 0 || earlier !== undefined };
    return succeed({ namespace, key, ttlMs, value: encodeText(`${sum.value}`), added });
  }

  /** The number in a key that has a value, including unapplied changes; undefined if the value is no whole number. */
  #counter(namespace: string, key: Uint8Array): number | undefined {
    const pending = this.#pending.get(pendingName(this.#idOf(namespace) ?? 0, key));
    if (pending !== undefined) return pending.counter;
    const known = this.#replica.kv.namespace(namespace);
    const entry = known && this.#replica.kv.get(known, key);
    return entry && counterIn(entry.value);
  }

  /** Changes the expiry time of a key-value entry. The value is logged again, so that the log command holds the key's complete state. */
  #renew(waiter: number, request: KvWrite): Refusal | undefined {
    const replica = this.#replica;
    const { batcher, kv, sink } = replica;
    const { namespace, key, expectedCas, ttlMs } = request;
    const full = replica.gate.diskRefusal;
    if (full !== undefined) return full;
    const known = kv.namespace(namespace);
    const name = pendingName(this.#idOf(namespace) ?? 0, key);
    if (this.#pending.get(name) !== undefined) {
      // The key has unapplied changes, so its value is not available yet: retry once they are applied.
      const again = (): void => {
        const refusal = this.write(waiter, request);
        if (refusal !== undefined) sink.refused(waiter, refusal);
      };
      replica.confirm(again, (reason) => sink.refused(waiter, reason));
      return undefined;
    }
    const { current, isExpired } = this.lookUp(namespace, key);
    if (isExpired) this.expire(namespace, key);
    const entry = known && current > 0 ? kv.get(known, key) : undefined;
    if (
      known === undefined ||
      entry === undefined ||
      (expectedCas >= 0 && expectedCas !== current)
    ) {
      const missing = refuse("not_found", "The key has no value");
      const refusal = expectedCas >= 0 ? casMismatch(expectedCas, current) : missing;
      this.#keys.refuseLater(waiter, refusal);
      return undefined;
    }
    const { value } = entry;
    const bytes = this.bytesOf({ namespace, key, value, ttlMs });
    batcher.open(bytes);
    const deadlineMs = batcher.timestampMs + ttlMs;
    const change = { namespaceId: known.id, key, cas: current };
    batcher.addCommand((writer) => putKvPut(writer, change, deadlineMs, value));
    const after = { cas: current, isLive: true, deadlineMs, bytes: key.length + value.length };
    this.#pending.set(name, { ...after, counter: counterIn(value) }, replica.writes.openIndex);
    replica.concerns.add(request.ack, waiter, current, 1, 0, DUPLICATE.unchecked);
    batcher.close();
    replica.writes.wantSubmit();
    return undefined;
  }

  /** Answers that the key to delete does not exist, once a quorum has confirmed that this node is the leader. */
  #nothingThere(waiter: number): void {
    const { sink } = this.#replica;
    this.#replica.confirm(
      () => sink.produced(waiter, 0, 0, 0, NO_ENTRY, SYNCED.unknown, DUPLICATE.unchecked),
      (reason) => sink.refused(waiter, reason),
    );
  }

  /** The state of a key in the key-value store, including the changes in unapplied log entries. */
  #view(namespace: string, key: Uint8Array): KeyView {
    const id = this.#idOf(namespace);
    if (id === undefined) return NOTHING;
    const known = this.#replica.kv.byId(id);
    const view =
      this.#pending.get(pendingName(id, key)) ??
      (known === undefined ? NOTHING : this.#replica.kv.view(known, key));
    return view.isLive ? view : { ...view, cas: Math.max(view.cas, this.floorOf(namespace)) };
  }

  /**
   * The lowest version (`cas`) from which new keys of a namespace continue counting, including raises in unapplied log
   * entries. It also applies to keys that unapplied entries delete, because it takes effect before their next change.
   */
  floorOf(namespace: string): number {
    return this.#namespaces.floorOf(namespace);
  }

  /**
   * Returns a key's version (`cas`) as clients see it: 0 if the key has no value or has expired.
   * @param nowMs The log time at which expiry is judged. All lookups of one request must share it.
   */
  lookUp(namespace: string, key: Uint8Array, nowMs?: number): KeyLookup {
    const view = this.#view(namespace, key);
    const isExpired = this.#isExpired(view, nowMs);
    return { current: view.isLive && !isExpired ? view.cas : 0, isExpired };
  }

  /** Whether the TTL of a key-value entry has passed, although its expiry is not logged yet. */
  #isExpired({ isLive, deadlineMs }: KeyView, nowMs?: number): boolean {
    return isLive && deadlineMs > 0 && deadlineMs <= (nowMs ?? this.#replica.writes.entryMs);
  }

  /**
   * Returns a refusal when the given puts and deletions together would exceed a limit of the key-value store; otherwise
   * undefined. Writes in flight count as if they were applied. Deletions in flight free their space only once they are
   * applied.
   * @param steps At most one for each key.
   */
  overBudget(steps: readonly KvStep[]): Refusal | undefined {
    const { kv } = this.#replica;
    const puts = steps.filter(({ value }) => value !== undefined);
    if (puts.length === 0) return undefined;
    // An empty key-value namespace does not count towards the namespace limit. Only its name remains, and counts towards the byte limit.
    const fresh = new Set(puts.map(({ namespace }) => namespace));
    for (const name of fresh)
      if ((kv.namespace(name)?.live ?? 0) > 0 || this.#namespaces.isNew(name)) fresh.delete(name);
    if (fresh.size > 0 && fresh.size > this.#namespaces.idsLeft)
      return refuse("limit_exceeded", "Cannot create another namespace: all ids have been used");
    const growth = { namespaces: fresh.size, keys: 0, bytes: 0 };
    for (const step of steps) {
      const before = this.#view(step.namespace, step.key);
      growth.keys += Number(step.value !== undefined) - Number(before.isLive);
      growth.bytes += growthOf(step, before);
    }
    for (const namespace of new Set(puts.map((step) => step.namespace))) {
      const refusal = this.budget.refusal(namespace, growth);
      if (refusal !== undefined) return refusal;
    }
    return undefined;
  }

  #idOf(namespace: string): number | undefined {
    return this.#namespaces.idOf(namespace);
  }

  /** Upper bound of the bytes that a key-value put or deletion takes in a log entry. */
  bytesOf({ namespace, key, value }: KvStep): number {
    const made = creationBytes(namespace);
    // Include the size of a deletion: a put to an expired key is preceded in the log by the deletion of that key.
    const deleted = KV_DELETED_COMMAND_BYTES + key.length;
    return made + deleted + KV_PUT_COMMAND_BYTES + key.length + (value?.length ?? 0);
  }

  /** Returns a refusal if a key-value write of `bytes` is too large for a log entry; otherwise undefined. */
  sizeRefusal(bytes: number): Refusal | undefined {
    const max_bytes = this.#tuning.keyEntryBytesMax;
    if (bytes <= max_bytes) return undefined;
    const message = `Cannot store a key and value of ${bytes} bytes: the limit is ${max_bytes}`;
    return refuse("payload_too_large", message, { max_bytes, got_bytes: bytes });
  }

  /**
   * Adds a put or deletion to the log entry being built, which must have space for it. Returns the key's new `cas`.
   * @param isExpired The key had expired when the change was decided: it is deleted first.
   */
  add(step: KvStep, isExpired: boolean): number {
    const { batcher, openIndex } = this.#replica.writes;
    const { key, value, ttlMs } = step;
    const namespaceId = this.#namespaces.ensure(step.namespace);
    const before = this.#view(step.namespace, key);
    let { cas } = before;
    if (isExpired) {
      cas += 1;
      const change = { namespaceId, key, cas };
      batcher.addCommand((writer) => putKvDeleted(writer, change, true));
      cas = Math.max(cas, this.floorOf(step.namespace));
    }
    const change = { namespaceId, key, cas: cas + 1 };
    const freshMs = ttlMs > 0 ? batcher.timestampMs + ttlMs : 0;
    const deadlineMs = step.added?.isContinued === true ? before.deadlineMs : freshMs;
    if (value === undefined) batcher.addCommand((writer) => putKvDeleted(writer, change, false));
    else batcher.addCommand((writer) => putKvPut(writer, change, deadlineMs, value));
    const isLive = value !== undefined;
    const bytes = isLive ? key.length + value.length : 0;
    const counter = step.added?.sum ?? (value && counterIn(value));
    const after = { cas: cas + 1, isLive, deadlineMs: isLive ? deadlineMs : 0, bytes, counter };
    const isNew = isLive && !before.isLive;
    this.#pending.set(pendingName(namespaceId, key), after, openIndex);
    this.budget.grow(isNew, growthOf(step, before));
    return cas + 1;
  }

  /**
   * Logs the expiry of a key-value entry, unless it is logged already: a value that clients were told is gone must not
   * return. Does nothing when this node is not the leader.
   */
  endExpired(namespace: Namespace, key: Uint8Array): void {
    if (this.#replica.gate.refusal !== undefined) return;
    if (this.#isExpired(this.#view(namespace.name, key))) this.expire(namespace.name, key);
  }

  /** Logs the deletion of an expired key of the key-value store. */
  expire(namespace: string, key: Uint8Array): void {
    const { batcher } = this.#replica;
    const namespaceId = this.#idOf(namespace);
    if (namespaceId === undefined) return;
    batcher.open(KV_DELETED_COMMAND_BYTES + key.length);
    // Read the index of the log entry being built only after reserving space in it: if it was full, the reservation has started the next entry.
    const { openIndex } = this.#replica.writes;
    const cas = this.#view(namespace, key).cas + 1;
    const copy = key.slice();
    batcher.addCommand((writer) => putKvDeleted(writer, { namespaceId, key: copy, cas }, true));
    const after = { cas, isLive: false, deadlineMs: 0, bytes: 0 };
    this.#pending.set(pendingName(namespaceId, copy), after, openIndex);
    batcher.close();
    this.#replica.writes.wantSubmit();
  }

  /** On the leader, deletes expired keys of the key-value store, and removes tombstones and empty namespaces when there are too many. */
  tick(): void {
    const replica = this.#replica;
    const { expiredPerCheckMax, expiryIntervalMs, sweptPerTickMax } = this.#tuning;
    replica.kv.sweep(sweptPerTickMax);
    if (replica.kv.namespaceCount === 0) return;
    this.budget.warnIfOver();
    const nowMs = replica.clock.monotonicMs();
    if (!replica.isLeading || nowMs - this.#lastCheckMs < expiryIntervalMs) return;
    if (replica.gate.refusal !== undefined) return;
    this.#lastCheckMs = nowMs;
    replica.kv.forExpired(replica.time.now(), expiredPerCheckMax, (namespace, key) => {
      if (this.#isExpired(this.#view(namespace.name, key))) this.expire(namespace.name, key);
    });
    let changing: ReadonlySet<number> | undefined;
    this.budget.release(({ id }) => {
      changing ??= new Set([...this.#pending.keys()].map((name) => Number.parseInt(name, 10)));
      return changing.has(id) || this.#keys.hasKeys(namespaceScope(id));
    });
  }

  #print({ key, value, expectedCas, ttlMs, addition }: KvWrite): void {
    const print = this.#keys.fingerprint.reset().number(value === undefined ? 0 : 1);
    print.bytes(key).bytes(value).number(expectedCas).number(ttlMs);
    if (addition !== undefined) print.bytes(encodeText(`${addition.by}`));
  }
}

const NOTHING: KeyView = { cas: 0, isLive: false, deadlineMs: 0, bytes: 0 };

/** Bytes by which a put or deletion grows the key-value store; negative when it frees memory. */
function growthOf({ key, value }: KvStep, { bytes }: KeyView): number {
  const before = bytes === 0 ? 0 : bytes + KEY_OVERHEAD_BYTES;
  const after = value === undefined ? 0 : key.length + value.length + KEY_OVERHEAD_BYTES;
  return after - before;
}

/** The map key of an unapplied key-value change: the namespace id, then one character for each byte of the key. */
const pendingName = (namespaceId: number, key: Uint8Array): string =>
  `${namespaceId} ${decodeLatin1(key)}`;

/** The refusal of a compare-and-set write when the key does not have the expected `cas` version. */
export const casMismatch = (expected: number, current: number): Refusal =>
  refuse("cas_mismatch", `The key has cas ${current}, not ${expected}`, { expected, current });

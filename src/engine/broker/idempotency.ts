// Detects repeated requests by their idempotency keys, both keys stored in the log and keys whose first write is still in
// flight. A repeated request waits for the outcome of the original request and gets the same answer. The keys of refused
// requests are not stored.

import { encodeText } from "../../base/lib/codecs/bytes.ts";
import { Fingerprint, hash32 } from "../../base/lib/codecs/checksum.ts";
import { newRemembered, putRemembered, type Remembered } from "../../base/model/command-codec.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import { DUPLICATE, NO_ENTRY, SYNCED } from "../../base/model/produce.ts";
import { ALL_TOPICS, type Scope } from "../../base/model/scopes.ts";
import type { Replica } from "../replica/mod.ts";
import { KeyWindow } from "../topics/mod.ts";

/** Fixed bytes of the `remembered` log command, which stores an idempotency key. The key and the outcome's detail are extra. */
const REMEMBERED_BYTES = 48;

/** The first scope id of key-value namespaces. Each idempotency key belongs to a scope; a topic's scope is its id. */
export const NAMESPACE_SCOPES = 0x80_00_00_00;
/** Idempotency keys are unique within a scope, such as a topic. This is the id of the scope that all transactions share. */
export const TRANSACTION_SCOPE = 0xff_ff_ff_ff;
/** Half of the scopes of namespaces belong to ids, and half to names. */
export const SCOPES_OF_IDS = 0x40_00_00_00;

/** An idempotency key as it is stored. */
export interface ScopedKey {
  readonly scope: number;
  readonly key: Uint8Array;
}

/** An idempotency key that outlives the removal of its namespace. Names may share a scope, so the key begins with the name. */
export function namedKey(namespace: string, key: Uint8Array): ScopedKey {
  const name = encodeText(`${namespace}\0`);
  const scope = NAMESPACE_SCOPES + SCOPES_OF_IDS + ((hash32(name, 0) >>> 0) % (SCOPES_OF_IDS - 1));
  return { scope, key: Buffer.concat([name, key]) };
}

/** The scope id of the idempotency keys of a topic's batches. It lies between the ids of topics and those of namespaces. */
export const batchScope = (topicId: number): number => NAMESPACE_SCOPES / 2 + topicId;

/** What the scope of an idempotency key stands for, with the id of the topic or the namespace. */
export function originOf(scope: number) {
  const id = scope % SCOPES_OF_IDS;
  if (scope === TRANSACTION_SCOPE) return { kind: "transaction", id } as const;
  if (scope < NAMESPACE_SCOPES) return { kind: "topic", id } as const;
  return { kind: scope < NAMESPACE_SCOPES + SCOPES_OF_IDS ? "namespace" : "name", id } as const;
}

/** A transaction's key belongs to no topic. It has this number as its first offset, which tells for whom it counts. */
export const markOf = (owner: Scope): number =>
  owner === ALL_TOPICS ? 0 : (hash32(encodeText(owner), 0) >>> 0) + 1;

/** Protects idempotency keys from the eviction that new ones cause. */
export interface KeyGuard {
  /** Call it before a request with `count` keys is decided. It may add commands to the log. */
  beforeKeys(count: number): void;
  /** Called when a key has entered the log entry being built. */
  keyAdded(): void;
}

/** Bytes that an idempotency key takes in a log entry. */
export const rememberedBytes = (key: Uint8Array | undefined): number =>
  key === undefined ? 0 : REMEMBERED_BYTES + key.length;

/** The outcome of a request, as stored with its idempotency key. */
export type Done = Pick<Remembered, "partition" | "count" | "firstOffset" | "detail">;

/** Looks up and stores the idempotency keys of one kind of request: produce, key-value write or transaction. */
export class Idempotency {
  /** Hash of the current request, to tell a retry from a reused idempotency key. Reset it, then add every field that can differ. */
  readonly fingerprint = new Fingerprint();
  readonly guard: KeyGuard;
  readonly #replica: Replica;
  /** Idempotency keys whose first write is not applied yet. Their `timestampMs` field holds that write's log index. */
  readonly #underWay: KeyWindow;
  readonly #found = newRemembered();
  readonly #outcome = newRemembered();
  /** Log index of the entry that holds the idempotency key found last, if that entry is not applied yet; otherwise 0. */
  #foundIndex = 0;

  constructor(replica: Replica, guard: KeyGuard) {
    this.guard = guard;
    this.#replica = replica;
    this.#underWay = new KeyWindow(replica.state.tuning);
    const all = Number.MAX_SAFE_INTEGER;
    replica.leadership.onEnd(() => this.#underWay.trim(all, all));
  }

  /**
   * Returns the outcome of the oldest request with this idempotency key, whether applied or in flight; undefined when
   * there is none or its key has expired. The result is valid until the next call.
   * @param partition Considers only requests to this partition; -1: all.
   */
  find(scope: number, key: Uint8Array, partition = -1): Readonly<Remembered> | undefined {
    const { state, appliedIndex } = this.#replica;
    const found = this.#found;
    // Ignore idempotency keys that expire by this request's timestamp: applying the request removes them first.
    const expiredMs = this.#replica.writes.entryMs - state.idempotencyTtlMs;
    this.#foundIndex = 0;
    if (state.keys.find(scope, key, found, partition, expiredMs)) return found;
    this.#underWay.trim(Number.MAX_SAFE_INTEGER, appliedIndex);
    if (!this.#underWay.find(scope, key, found, partition)) return undefined;
    this.#foundIndex = found.timestampMs;
    return found;
  }

  /** Whether the request that `find` has just returned is not applied yet. */
  get isFoundUnderWay(): boolean {
    return this.#foundIndex > 0;
  }

  /** Whether a scope has idempotency keys that have not expired, applied or in flight. */
  hasKeys(scope: number): boolean {
    const { state, appliedIndex, time } = this.#replica;
    const expiredMs = time.now() - state.idempotencyTtlMs;
    return state.keys.hasAfter(scope, expiredMs) || this.#underWay.hasAfter(scope, appliedIndex);
  }

  /** Whether the current request has the same fingerprint as the earlier request with the same idempotency key. */
  isSame(known: Readonly<Remembered>): boolean {
    const { low, high } = this.fingerprint;
    return known.fingerprintLow === low && known.fingerprintHigh === high;
  }

  /** Answers a retried request with the outcome that `find` has just returned for its idempotency key. @param duplicate A value of `DUPLICATE`. */
  repeat(waiter: number, known: Readonly<Remembered>, duplicate: number): void {
    const { callbacks, sink } = this.#replica;
    const { partition, firstOffset, count } = known;
    const answer = (): void =>
      sink.produced(waiter, firstOffset, count, partition, NO_ENTRY, SYNCED.unknown, duplicate);
    // If the original request is committed, answer the retry at once: its outcome stays valid, whichever node is the leader.
    if (this.#foundIndex === 0) queueMicrotask(answer);
    else callbacks.answer(this.#foundIndex, answer, (refusal) => sink.refused(waiter, refusal));
  }

  /**
   * Whether the idempotency key was used before. If so, also answers the request: with the original request's outcome, or
   * with a refusal when the two requests differ.
   * @param note Called with further details of the original outcome, before the answer.
   * @param printOther Computes the request's fingerprint in its other form, if the first does not match.
   */
  isKnown(
    waiter: number,
    scope: number,
    key: Uint8Array,
    note: (detail: Uint8Array) => void = () => undefined,
    printOther?: () => void,
  ): boolean {
    const known = this.find(scope, key);
    if (known === undefined) return false;
    if (!this.isSame(known)) printOther?.();
    if (this.isSame(known)) {
      note(known.detail.slice());
      this.repeat(waiter, known, DUPLICATE.yes);
    } else {
      this.refuseLater(waiter, refuse("idempotency_key_reused"));
    }
    return true;
  }

  /** Writes an idempotency key and its request's outcome into the log entry being built. `find` must have shown that the key is new. */
  remember(scope: number, key: Uint8Array, done: Done): void {
    const { batcher, openIndex } = this.#replica.writes;
    const outcome: Remembered = this.#outcome;
    outcome.topicId = scope;
    outcome.partition = done.partition;
    outcome.count = done.count;
    outcome.firstOffset = done.firstOffset;
    outcome.detail = done.detail;
    outcome.timestampMs = batcher.timestampMs;
    outcome.fingerprintLow = this.fingerprint.low;
    outcome.fingerprintHigh = this.fingerprint.high;
    batcher.addCommand((writer) => putRemembered(writer, outcome, key));
    outcome.timestampMs = openIndex;
    this.#underWay.add(key, outcome);
    this.guard.keyAdded();
  }

  /** Sends a refusal that depends on the current state only once that state is committed and a quorum has confirmed this leader. */
  refuseLater(waiter: number, refusal: Refusal): void {
    const { sink } = this.#replica;
    this.#replica.confirm(
      () => sink.refused(waiter, refusal),
      (reason) => sink.refused(waiter, reason),
    );
  }
}

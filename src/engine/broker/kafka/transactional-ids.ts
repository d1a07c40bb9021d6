// Keeps the states of Kafka's transactional ids on the leader: the applied ones, and those in entries that are not applied yet.
// Forgets ids that are idle, and the oldest ended ones when there are too many.

import { decodeText, encodeText } from "../../../base/lib/codecs/bytes.ts";
import { encodeCommand, putCommand } from "../../../base/model/command-codec.ts";
import { logIdOf } from "../../../base/model/repair-commands.ts";
import { fullName, partsOfName, type Scope } from "../../../base/model/scopes.ts";
import type { SharedLimit, Shares } from "../../../base/model/shares.ts";
import { logTagOf, NO_LOG_TAG } from "../../../base/model/transaction-commands.ts";
import {
  afterLoss,
  decodeIdState,
  encodeIdState,
  type IdState,
  idTagOf,
  idTimeOf,
  placeOfId,
} from "../../../base/model/transactional-id.ts";
import type { Pending, Replica } from "../../replica/mod.ts";
import type { IdRing } from "../../topics/mod.ts";
import type { BrokerTuning } from "../tuning.ts";
import { type KeyedId, ownerOfId } from "./id-owners.ts";
import { SettledTime } from "./settled-time.ts";

/** Reads and writes the states of transactional ids. */
export class TransactionalIds {
  /** Number of ids that this node has forgotten before their time, because there were too many. */
  evicted = 0;
  readonly #replica: Replica;
  readonly #tuning: BrokerTuning;
  /** Its weight is the number by which the unapplied entries change the number of ids. */
  readonly #pending: Pending<{ readonly state: IdState | undefined }>;
  /** The stored scopes in the full names of those entries. */
  readonly #suffixes: Pending<true>;
  readonly #time: SettledTime;
  /** The entry with the last changes of `tick`. The next ones wait for it, because only the applied table knows its bytes. */
  readonly #forgetting: Pending<true>;
  readonly #shares: Shares;
  readonly #count: SharedLimit;
  readonly #bytes: SharedLimit;

  constructor(replica: Replica, shares: Shares, tuning: BrokerTuning) {
    this.#replica = replica;
    this.#pending = replica.leadership.pending();
    this.#suffixes = replica.leadership.pending();
    this.#forgetting = replica.leadership.pending();
    this.#time = new SettledTime(replica, tuning);
    this.#tuning = tuning;
    this.#shares = shares;
    const { ids } = replica.state;
    this.#count = shares.limit({
      name: "transactional_ids",
      max: tuning.transactionalIdsMax,
      total: () => ids.size + this.#pending.weight,
      parts: () => ids.rings().map((ring) => [ownerOfId(shares, ring), ring.size]),
    });
    this.#bytes = shares.limit({
      name: "transactional_id_bytes",
      max: tuning.transactionalIdsBytesMax,
      total: () => ids.storedBytes,
      parts: () => ids.rings().map((ring) => [ownerOfId(shares, ring), ring.storedBytes]),
    });
  }

  /** The space that `set` needs in an entry. */
  static bytesOf(id: string, state: IdState): number {
    const value = encodeIdState(state, true, NO_LOG_TAG);
    return encodeCommand({ kind: "keyedSet", ...placeOfId(id), value }).length;
  }

  get #logTag(): string {
    return logTagOf(logIdOf(this.#replica));
  }

  /** Number of topics that an id remembers. */
  get topicsMax(): number {
    return Math.min(this.#tuning.idTopicsMax, this.#replica.log.writeBytesMax >> 6);
  }

  /** Whether new ids of a scope come faster than old ones go, and must wait. */
  isFull(scope: Scope): boolean {
    const { forgottenPerTickMax, transactionalIdsBytesMax } = this.#tuning;
    const fitsCount = this.#count.fits(scope, 1, -forgottenPerTickMax);
    return !fitsCount || !this.#bytes.fits(scope, 0, -transactionalIdsBytesMax / 10);
  }

  /** The state of an id. One that comes from another log, by a restore, has no producer. */
  get(id: string): IdState | undefined {
    const pending = this.#pending.get(id);
    if (pending !== undefined) return pending.state;
    const value = this.#replica.state.ids.get(encodeText(id));
    if (value === undefined) return undefined;
    const [state, tag] = [decodeIdState(value), idTagOf(value)];
    return tag === undefined || tag === this.#logTag ? state : afterLoss(state);
  }

  /** The ids that scopes have under a name, with their keys. The plain name comes first. */
  named(name: string): KeyedId[] {
    const suffixes = new Set(["", ...this.#replica.state.ids.suffixes(), ...this.#suffixes.keys()]);
    return [...suffixes].flatMap((suffix) => {
      const key = fullName(name, suffix);
      const state = this.get(key);
      return state === undefined ? [] : [{ ...state, key }];
    });
  }

  /** Adds the state of an id, with the time of the entry, to the log entry being built, which must have space for it. */
  set(id: string, given: IdState): void {
    const { batcher, writes } = this.#replica;
    const value = encodeIdState({ ...given, timeMs: batcher.timestampMs }, true, this.#logTag);
    batcher.addCommand((writer) =>
      putCommand(writer, { kind: "keyedSet", ...placeOfId(id), value }),
    );
    const weight = this.get(id) === undefined ? 1 : 0;
    if (weight > 0) this.#suffixes.set(partsOfName(id).stored, true, writes.openIndex);
    this.#pending.set(id, { state: decodeIdState(value) }, writes.openIndex, weight);
  }

  /** Like `set`, in any entry. */
  write(id: string, state: IdState): void {
    this.#replica.writes.together(TransactionalIds.bytesOf(id, state), () => this.set(id, state));
  }

  /** Forgets some of the ids that are idle or too many, and tags some of those from a lower feature level. */
  tick(): void {
    const { state, gate } = this.#replica;
    const { ids } = state;
    if (ids.size === 0 || gate.refusal !== undefined || this.#forgetting.size > 0) return;
    const idleMs = this.#time.now() - this.#tuning.transactionalIdIdleMsMax;
    let surplus = ids.size + this.#pending.weight - this.#tuning.transactionalIdsMax;
    let surplusBytes = ids.storedBytes - this.#tuning.transactionalIdsBytesMax;
    const heaviest =
      surplus > 0 || surplusBytes > 0
        ? (surplus > 0 ? this.#count : this.#bytes).heaviest()
        : undefined;
    const isHeaviest = (ring: IdRing): boolean =>
      this.#shares.ownerOf(ownerOfId(this.#shares, ring)) === heaviest;
    let left = this.#tuning.forgottenPerTickMax;
    for (const ring of ids.rings())
      for (const { key, value } of ids.all(ring, "oldest")) {
        if (left === 0) return;
        const isIdle = idTimeOf(value) <= idleMs;
        const isKept = !isIdle && !((surplus > 0 || surplusBytes > 0) && isHeaviest(ring));
        if (isKept && idTagOf(value) !== undefined) break;
        const id = decodeText(key);
        const { phase, transaction } = decodeIdState(value);
        // A transaction that was lost with a leader's memory stays open until its producer returns.
        const isOpen = transaction > 0 || (phase === "open" && !isIdle);
        if (isOpen || this.#pending.get(id) !== undefined) continue;
        left -= 1;
        if (isKept) {
          this.write(id, decodeIdState(value));
          this.#forgetting.set("", true, this.#replica.writes.openIndex);
          continue;
        }
        this.#forget(id);
        this.evicted += isIdle ? 0 : 1;
        surplus -= 1;
        surplusBytes -= key.length + value.length;
      }
  }

  #forget(id: string): void {
    const index = this.#replica.writes.add({ kind: "keyedRemoved", ...placeOfId(id) });
    this.#pending.set(id, { state: undefined }, index, -1);
    this.#forgetting.set("", true, index);
  }
}

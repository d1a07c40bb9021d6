// Keeps the states of transactional ids on the leader: the applied ones, and those in entries that are not applied yet.
// Forgets ids that are idle.

import { decodeText, encodeText } from "../../lib/bytes.ts";
import { COMMAND_HEADER_BYTES, putCommand } from "../../model/command-codec.ts";
import { KEYED_FIXED_BYTES, KEYED_NO_TOPIC, KEYED_TABLE } from "../../model/keyed-commands.ts";
import {
  decodeIdState,
  encodeIdState,
  type IdState,
  idTimeOf,
  placeOfId,
} from "../../model/transactional-id.ts";
import type { Pending, Replica } from "../../replica/mod.ts";
import type { BrokerTuning } from "../tuning.ts";

/** Reads and writes the states of transactional ids. */
export class TransactionalIds {
  readonly #replica: Replica;
  readonly #tuning: BrokerTuning;
  /** Its weight is the number by which the unapplied entries change the number of ids. */
  readonly #pending: Pending<{ readonly state: IdState | undefined }>;
  /** When the last search for idle ids began, by the log's clock and by the monotonic one. */
  #searched: { readonly logMs: number; readonly atMs: number } | undefined;
  /** The ids that this search has found, and the time since which they were idle. */
  #idle: string[] = [];
  #idleSinceMs = 0;

  constructor(replica: Replica, tuning: BrokerTuning) {
    this.#replica = replica;
    this.#pending = replica.leadership.pending();
    this.#tuning = tuning;
    replica.leadership.onEnd(() => {
      this.#idle = [];
    });
  }

  /** The space that `set` needs in an entry. */
  static bytesOf(id: string, state: IdState): number {
    return commandBytesOf(id) + encodeIdState(state).length;
  }

  /** Number of applied ids. */
  get size(): number {
    return this.#applied().length;
  }

  /** Whether no further id may be added. */
  get isFull(): boolean {
    return this.size + this.#pending.weight >= this.#tuning.transactionalIdsMax;
  }

  get(id: string): IdState | undefined {
    const pending = this.#pending.get(id);
    if (pending !== undefined) return pending.state;
    const value = this.#replica.state.keyed.get(placeOfId(id));
    return value && decodeIdState(value);
  }

  /** Adds the state of an id, with the time of the entry, to the log entry being built, which must have space for it. */
  set(id: string, given: IdState): void {
    const { batcher, writes } = this.#replica;
    const state = { ...given, timeMs: batcher.timestampMs };
    const value = encodeIdState(state);
    batcher.addCommand((writer) =>
      putCommand(writer, { kind: "keyedSet", ...placeOfId(id), value }),
    );
    this.#pending.set(id, { state }, writes.openIndex, this.get(id) === undefined ? 1 : 0);
    writes.wantSubmit();
  }

  /** Forgets some idle ids. */
  tick(): void {
    const { batcher, gate, writes } = this.#replica;
    if (gate.refusal !== undefined) return;
    this.#search();
    for (const id of this.#idle.splice(-this.#tuning.forgottenPerTickMax)) {
      if ((this.get(id)?.timeMs ?? Infinity) > this.#idleSinceMs) continue;
      batcher.open(commandBytesOf(id));
      batcher.addCommand((writer) =>
        putCommand(writer, { kind: "keyedRemoved", ...placeOfId(id) }),
      );
      this.#pending.set(id, { state: undefined }, writes.openIndex, -1);
      writes.wantSubmit();
    }
  }

  /** Judges by the log's time at the search before. A clock that is set forward would otherwise make busy ids idle. */
  #search(): void {
    const { clock, writes } = this.#replica;
    const { producerGraceMs, transactionalIdIdleMsMax, transactionalIdIdleMsMin } = this.#tuning;
    const [earlier, atMs] = [this.#searched, clock.monotonicMs()];
    if (earlier !== undefined && atMs - earlier.atMs < producerGraceMs) return;
    const all = this.#applied();
    this.#searched = { logMs: all.length === 0 ? 0 : writes.entryMs, atMs };
    const isCrowded = 2 * all.length > this.#tuning.transactionalIdsMax;
    this.#idleSinceMs =
      (earlier?.logMs ?? 0) - (isCrowded ? transactionalIdIdleMsMin : transactionalIdIdleMsMax);
    this.#idle = all
      .filter(({ value }) => idTimeOf(value) <= this.#idleSinceMs)
      .map(({ key }) => decodeText(key));
  }

  #applied() {
    return this.#replica.state.keyed.all(KEYED_TABLE.transactionState, KEYED_NO_TOPIC);
  }
}

const commandBytesOf = (id: string): number =>
  COMMAND_HEADER_BYTES + KEYED_FIXED_BYTES + encodeText(id).length;

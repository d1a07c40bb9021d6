// Keeps the states of idempotent producers on the leader: the applied ones, and those in entries that are not applied yet.
// A state goes into the entry of its records, so every later leader knows exactly the batches that its log has. Forgets
// producers that are idle, and when there are too many, the oldest ones of the scope that has most.

import type { ByteWriter } from "../../../base/lib/codecs/bytes.ts";
import { COMMAND_HEADER_BYTES } from "../../../base/model/command-codec.ts";
import type { EncodedBatch } from "../../../base/model/produce.ts";
import {
  newProducerState,
  PRODUCER_BATCHES_MAX,
  PRODUCER_BODY_BYTES_MAX,
  type ProducerState,
  putProducer,
  SEQUENCE_MAX,
} from "../../../base/model/producer-codec.ts";
import { ALL_TOPICS, type Scope } from "../../../base/model/scopes.ts";
import type { SharedLimit, Shares } from "../../../base/model/shares.ts";
import type { Pending, Replica } from "../../replica/mod.ts";
import { type ProducerSearch, ProducerTable } from "../../topics/mod.ts";
import { partsByName } from "../owned.ts";
import type { BrokerTuning } from "../tuning.ts";
import { SettledTime } from "./settled-time.ts";

const COMMAND_RESERVED_BYTES = COMMAND_HEADER_BYTES + PRODUCER_BODY_BYTES_MAX;
/** Bytes that `advance` may add to a log entry: the producer's state, and the removal of the oldest producer. */
export const ADVANCE_RESERVED_BYTES = 2 * COMMAND_RESERVED_BYTES;

/** How a batch relates to the earlier batches of its producer. */
export type Verdict = "next" | "repeat" | "out_of_sequence" | "stale_epoch";

/** Checks and advances the sequence numbers of idempotent producers. */
export class Sequences {
  /** The state of the producer that `check` saw last. It has no batches if the producer is unknown. */
  readonly known: ProducerState = newProducerState();
  /** After the verdict `repeat`: the first offset that the batch has got. */
  repeatedOffset = 0;
  /** After `check`: the index of the entry with the producer's last batch if that entry is not applied yet, otherwise 0. */
  pendingIndex = 0;
  /** Number of producers that this node has forgotten before their time, because there were too many. */
  evicted = 0;
  readonly #replica: Replica;
  readonly #tuning: BrokerTuning;
  /** States in entries that are not applied yet. Their `timeMs` holds the index of the entry. */
  readonly #underWay = new ProducerTable();
  /** Its weight is the number by which those entries change the number of states. */
  readonly #growth: Pending<undefined>;
  /** The same by scope, while tokens have scopes. */
  readonly #growths = new Map<Scope, Pending<undefined>>();
  readonly #shares: Shares;
  readonly #limit: SharedLimit;
  /** The searches for the oldest producers of each scope, and under undefined of all; and the scopes for which they hold. */
  readonly #searches = new Map<Scope | undefined, ProducerSearch>();
  #searchedScopes: readonly Scope[] | undefined;
  readonly #oldest = newProducerState();
  #written = this.known;
  readonly #time: SettledTime;
  readonly #put = (writer: ByteWriter): void => putProducer(writer, this.#written);

  constructor(replica: Replica, tuning: BrokerTuning, shares: Shares) {
    this.#replica = replica;
    this.#growth = replica.leadership.pending();
    this.#tuning = tuning;
    this.#time = new SettledTime(replica, tuning);
    this.#shares = shares;
    const { state } = replica;
    const applied = partsByName(
      shares,
      () => replica.appliedIndex,
      () => Array.from(state.producers.sizes, ([id, size]) => [state.byId(id)?.name, size]),
    );
    this.#limit = shares.limit({
      name: "producers",
      max: tuning.producersMax,
      total: () => state.producers.size + this.#growth.weight,
      parts: () => [
        ...applied(),
        ...Array.from(this.#growths, ([scope, { weight }]) => [scope, weight] as const),
      ],
    });
    replica.leadership.onEnd(() => {
      this.#underWay.trim(Number.MAX_SAFE_INTEGER);
      this.#searchedScopes = undefined;
    });
  }

  /** Compares a batch with the earlier batches of its producer. An unknown producer may begin at any sequence number. */
  check(batch: EncodedBatch): Verdict {
    const { known } = this;
    this.#underWay.trim(this.#replica.appliedIndex);
    const isUnderWay = this.#underWay.find(batch, known);
    this.pendingIndex = isUnderWay ? known.timeMs : 0;
    if (!isUnderWay && !this.#replica.state.producers.find(batch, known)) known.batches = 0;
    if (known.batches === 0) return "next";
    if (batch.epoch < known.epoch) return "stale_epoch";
    if (batch.epoch > known.epoch) return batch.sequence === 0 ? "next" : "out_of_sequence";
    let sequence = known.nextSequence;
    if (batch.sequence === sequence) return "next";
    for (let i = 0; i < known.batches; i++) {
      sequence = (sequence - (known.counts[i] as number)) & SEQUENCE_MAX;
      if (sequence !== batch.sequence || known.counts[i] !== batch.count) continue;
      this.repeatedOffset = known.firstOffsets[i] as number;
      return "repeat";
    }
    return "out_of_sequence";
  }

  /** After `check`: whether a batch is no late copy of an earlier one, although it may leave a gap. */
  isAhead({ epoch, sequence }: EncodedBatch): boolean {
    const { known } = this;
    return (
      epoch !== known.epoch || ((sequence - known.nextSequence) & SEQUENCE_MAX) <= SEQUENCE_MAX / 2
    );
  }

  /** Adds a producer's new state to the entry that has the batch's records. `check` must just have answered `next`. */
  advance(batch: EncodedBatch, firstOffset: number): void {
    const { known } = this;
    const isNew = known.batches === 0;
    const kept = known.epoch === batch.epoch ? known.batches : 0;
    known.topicId = batch.topicId;
    known.partition = batch.partition;
    known.producerId = batch.producerId;
    known.epoch = batch.epoch;
    known.nextSequence = (batch.sequence + batch.count) & SEQUENCE_MAX;
    known.timeMs = this.#replica.batcher.timestampMs;
    known.batches = Math.min(kept + 1, PRODUCER_BATCHES_MAX);
    known.firstOffsets.copyWithin(1, 0)[0] = firstOffset;
    known.counts.copyWithin(1, 0)[0] = batch.count;
    this.#write(known);
    if (!isNew) return;
    this.#grow(batch.topicId, 1);
    if (!this.#findSurplus()) return;
    this.evicted += 1;
    this.#forgetOldest();
  }

  /** Forgets some of the producers that are idle or too many. */
  tick(): void {
    const { gate, state, writes } = this.#replica;
    if (state.producers.size === 0 || gate.refusal !== undefined) return;
    this.#underWay.trim(this.#replica.appliedIndex);
    const idleMs = this.#time.now() - this.#tuning.producerIdleMsMax;
    for (let left = this.#tuning.forgottenPerTickMax; left > 0 && this.#findOldest(); left--) {
      const isIdle = this.#oldest.timeMs <= idleMs;
      if (!isIdle && !this.#findSurplus()) return;
      if (!isIdle) this.evicted += 1;
      writes.together(COMMAND_RESERVED_BYTES, () => this.#forgetOldest());
    }
  }

  get memoryBytes(): number {
    return this.#replica.state.producers.memoryBytes + this.#underWay.memoryBytes;
  }

  /** If there are too many producers, loads the oldest one of the scope that has most into `#oldest`. */
  #findSurplus(): boolean {
    const limit = this.#limit;
    if (limit.table.total() <= limit.max) return false;
    return this.#findOldest(limit.reserve === 0 ? undefined : limit.heaviest());
  }

  /** Loads the oldest state of a scope, or of all, into `#oldest`. Skips producers with a change under way, which a removal would undo. */
  #findOldest(owner?: Scope): boolean {
    const { producers } = this.#replica.state;
    if (this.#searchedScopes !== this.#shares.scopes) {
      this.#searchedScopes = this.#shares.scopes;
      this.#searches.clear();
      producers.endSearches();
    }
    const search =
      this.#searches.get(owner) ??
      producers.search(
        (place) =>
          (owner === undefined || this.#ownerOf(place.topicId) === owner) &&
          !this.#underWay.has(place),
      );
    this.#searches.set(owner, search);
    return producers.oldest(search, this.#oldest);
  }

  #forgetOldest(): void {
    this.#oldest.batches = 0;
    this.#write(this.#oldest);
    this.#grow(this.#oldest.topicId, -1);
  }

  #grow(topicId: number, change: number): void {
    const { leadership, writes } = this.#replica;
    this.#growth.set("", undefined, writes.openIndex, change);
    if (this.#limit.reserve === 0) return;
    const owner = this.#ownerOf(topicId);
    const growth = this.#growths.get(owner) ?? leadership.pending();
    this.#growths.set(owner, growth);
    growth.set("", undefined, writes.openIndex, change);
  }

  #ownerOf(topicId: number): Scope {
    const name = this.#replica.state.byId(topicId)?.name;
    return name === undefined ? ALL_TOPICS : this.#shares.ownerOfName(name);
  }

  #write(state: ProducerState): void {
    const { batcher, writes } = this.#replica;
    this.#written = state;
    batcher.addCommand(this.#put);
    state.timeMs = writes.openIndex;
    this.#underWay.set(state);
  }
}

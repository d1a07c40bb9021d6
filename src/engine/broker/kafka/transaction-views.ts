// What tools can see of Kafka's transactions and producers: the applied state, read-only.

import { decodeText, encodeText } from "../../../base/lib/codecs/bytes.ts";
import { SEQUENCE_MAX } from "../../../base/model/producer-codec.ts";
import type { Shares } from "../../../base/model/shares.ts";
import type { TransactionHead } from "../../../base/model/transaction-commands.ts";
import { decodeIdState, type IdState } from "../../../base/model/transactional-id.ts";
import type { TopicsState } from "../../topics/mod.ts";
import type { BrokerTuning } from "../tuning.ts";
import { type IdUser, mayUseId } from "./id-owners.ts";

/** A transactional id with its open or last transaction. */
export interface TransactionView extends IdState {
  readonly id: string;
  /** When the open transaction began; -1 without one. */
  readonly startMs: number;
  /** The partitions that the open transaction has written, with its first offset in each. */
  readonly partitions: readonly {
    readonly topic: string;
    readonly partition: number;
    readonly offset: number;
  }[];
}

/** An idempotent or transactional producer in one partition. */
export interface ProducerView {
  readonly partition: number;
  readonly producerId: number;
  readonly epoch: number;
  readonly lastSequence: number;
  readonly lastMs: number;
  /** The first offset of its open transaction in the partition; -1 without one. */
  readonly openOffset: number;
}

/** Describes transactions and producers. */
export class TransactionViews {
  readonly #state: TopicsState;
  readonly #shares: Shares;
  readonly #tuning: BrokerTuning;

  constructor(state: TopicsState, shares: Shares, tuning: BrokerTuning) {
    this.#shares = shares;
    this.#state = state;
    this.#tuning = tuning;
  }

  get(id: string): TransactionView | undefined {
    const value = this.#state.ids.get(encodeText(id));
    return value && this.#viewOf(id, decodeIdState(value));
  }

  /** The ids with an open transaction in the log. */
  open(): TransactionView[] {
    return [...this.#state.transactions.open()].flatMap(({ head }) => this.get(head.id) ?? []);
  }

  /** A token sees the ids that it could take. */
  maySee(user: IdUser, id: Pick<IdState, "scope">): boolean {
    return mayUseId(this.#shares, user, id);
  }

  /** The open ids that a token sees, and as many of its others as a list may have: the newest of each scope. */
  recent(user: IdUser): TransactionView[] {
    const { ids } = this.#state;
    const views = this.open().filter((view) => this.maySee(user, view));
    const rings = ids
      .rings()
      .filter((ring) => this.maySee(user, ring))
      .toArray();
    let left = this.#tuning.listedIdsMax;
    for (const [i, ring] of rings.sort((one, other) => one.size - other.size).entries())
      for (const { key, value } of ids
        .all(ring, "newest")
        .take(Math.ceil(left / (rings.length - i)))) {
        const state = decodeIdState(value);
        if (state.transaction === 0) views.push(this.#viewOf(decodeText(key), state));
        left -= 1;
      }
    return views;
  }

  /** The open transaction that begins at a partition's stable end, and so holds its readers back. */
  holding(topicId: number, partition: number): TransactionHead | undefined {
    const topic = this.#state.byId(topicId);
    return topic && this.#state.transactions.holding(topic, partition);
  }

  /** The producers that a topic remembers. */
  producers(topicId: number): ProducerView[] {
    const name = this.#state.byId(topicId)?.name;
    const offsets = new Map<string, number>();
    for (const { producerId, partitions } of this.open())
      for (const { topic, partition, offset } of partitions)
        if (topic === name) offsets.set(`${producerId} ${partition}`, offset);
    return Array.from(this.#state.producers.of(topicId), (one) => ({
      partition: one.partition,
      producerId: one.producerId,
      epoch: one.epoch,
      lastSequence: (one.nextSequence - 1) & SEQUENCE_MAX,
      lastMs: one.timeMs,
      openOffset: offsets.get(`${one.producerId} ${one.partition}`) ?? -1,
    }));
  }

  #viewOf(id: string, state: IdState): TransactionView {
    const logged = this.#state.transactions.get(state.transaction);
    const partitions = Array.from(logged?.partitions.values() ?? [], (written) => ({
      topic: written.topic.name,
      partition: written.partition,
      offset: written.from,
    }));
    const startMs = logged?.head.startMs ?? (state.phase === "open" ? state.timeMs : -1);
    return { ...state, id, startMs, partitions };
  }
}

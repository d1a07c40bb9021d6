// Decides when a produce request is answered: requests wait by their write concern, until enough nodes have synced the write.
//
//   leader: synced here · majority: committed and applied here · wide: applied, and durable on a given number of voters

import type { Membership } from "../model/cluster.ts";
import type { Refusal } from "../model/errors.ts";
import type { Ack, ProduceSink, WriteConcern } from "../model/produce.ts";
import type { Consensus } from "./consensus.ts";

/** Whether a write is synced on as many nodes as its write concern requires. See `ProduceSink.produced`. */
const SYNCED = { no: 0, yes: 1, later: 2 } as const;

/** Writes that need more voters than a majority. They wait until they are applied, then until enough voters have synced them. */
class WideWaiters {
  readonly unapplied: ProduceWaiters;
  readonly unconfirmed: ProduceWaiters;
  readonly #voters: number | "all";

  constructor(voters: number | "all", capacity: number) {
    this.#voters = voters;
    this.unapplied = new ProduceWaiters(capacity);
    this.unconfirmed = new ProduceWaiters(capacity);
  }

  /** The highest log index that enough voters have synced to satisfy this write concern. */
  reached(voters: readonly string[], matchOf: (nodeId: string) => number): number {
    if (voters.length === 0) return Number.POSITIVE_INFINITY;
    const wanted = this.#voters === "all" ? voters.length : Math.min(this.#voters, voters.length);
    return voters.map(matchOf).sort((left, right) => right - left)[wanted - 1] ?? 0;
  }
}

/** Waiting produce requests by write concern. */
export class Concerns {
  readonly #consensus: Consensus;
  readonly #leader: ProduceWaiters;
  readonly #majority: ProduceWaiters;
  readonly #all: WideWaiters;
  /** Writes that wait for the number of voters that the configured write concern requires. */
  readonly #some: WideWaiters;
  readonly #configured: WriteConcern;
  readonly #unconfirmedMax: number;

  constructor(consensus: Consensus, configured: WriteConcern) {
    const { unconfirmedMax, waitersCapacityMin } = consensus.tuning;
    this.#consensus = consensus;
    this.#configured = configured;
    this.#unconfirmedMax = unconfirmedMax;
    this.#leader = new ProduceWaiters(waitersCapacityMin);
    this.#majority = new ProduceWaiters(waitersCapacityMin);
    this.#all = new WideWaiters("all", waitersCapacityMin);
    const voters = typeof configured === "number" ? configured : "all";
    this.#some = new WideWaiters(voters, waitersCapacityMin);
  }

  /** Number of waiting produce requests. */
  get size(): number {
    return [
      this.#leader,
      this.#majority,
      ...this.#wides().flatMap((wide) => [wide.unapplied, wide.unconfirmed]),
    ].reduce((sum, ring) => sum + ring.size, 0);
  }

  #wides(): readonly WideWaiters[] {
    return [this.#all, this.#some];
  }

  /** Registers a write request that waits for the open log entry. */
  add(
    ack: Ack,
    waiter: number,
    firstOffset: number,
    count: number,
    partition: number,
    duplicate: number,
  ): void {
    const { membership, raft } = this.#consensus;
    const ring = this.#ring(ack, membership.voters.length);
    ring.add(raft.lastIndex + 1, waiter, firstOffset, count, partition, duplicate);
  }

  #ring(ack: Ack, voters: number): ProduceWaiters {
    const concern = ack === "configured" ? this.#configured : ack;
    // With a single voter, every write concern is the same as a majority.
    if (concern === "majority" || voters === 1) return this.#majority;
    if (concern === "leader" || concern === 1) return this.#leader;
    if (concern === "all") return this.#all.unapplied;
    return concern <= Math.floor(voters / 2) + 1 ? this.#majority : this.#some.unapplied;
  }

  /** Called when this node's log is durable up to `syncedIndex`: answers the requests that wait only for the leader. */
  synced(syncedIndex: number, commitIndex: number, sink: ProduceSink): void {
    if (this.#leader.size === 0) return;
    this.#leader.wake(Math.min(syncedIndex, commitIndex), SYNCED.yes, sink);
    this.#leader.wake(syncedIndex, SYNCED.no, sink);
  }

  /** Called when the log is committed and applied up to `appliedIndex`: answers the requests that wait for a majority. */
  applied(appliedIndex: number, sink: ProduceSink): void {
    this.#majority.wake(appliedIndex, SYNCED.yes, sink);
    for (const { unapplied, unconfirmed } of [this.#all, this.#some])
      if (unapplied.size > 0) unapplied.wake(appliedIndex, SYNCED.later, sink, unconfirmed);
  }

  /** Followers have synced more entries. @param matchOf Index up to which a voter's log is durable. */
  widened(membership: Membership, matchOf: (nodeId: string) => number, sink: ProduceSink): void {
    for (const wide of [this.#all, this.#some]) {
      if (wide.unconfirmed.size === 0) continue;
      // While a voter is offline, the list of waiting writes must not grow without limit: the oldest writes are answered as
      // committed, but not synced by enough voters.
      while (wide.unconfirmed.size > this.#unconfirmedMax)
        wide.unconfirmed.wake(wide.unconfirmed.nextIndex, SYNCED.no, sink);
      wide.unconfirmed.wake(wide.reached(membership.voters, matchOf), SYNCED.yes, sink);
    }
  }

  /**
   * This node is no longer the leader. Writes that are not committed are answered with `refusalOf`, the others with their known
   * outcome.
   */
  lost(refusalOf: (entryIndex: number) => Refusal, sink: ProduceSink): void {
    this.#leader.refuse(refusalOf, sink);
    this.#majority.refuse(refusalOf, sink);
    for (const wide of this.#wides()) {
      wide.unapplied.refuse(refusalOf, sink);
      wide.unconfirmed.wake(Number.MAX_SAFE_INTEGER, SYNCED.no, sink);
    }
  }
}

/** Produce requests that wait for their entry, in the order of the log. A ring of numbers, without an object per request. */
export class ProduceWaiters {
  #entryIndex: Float64Array;
  #firstOffset: Float64Array;
  #waiter: Int32Array;
  #count: Int32Array;
  #partition: Int32Array;
  #duplicate: Int8Array;
  #head = 0;
  #size = 0;

  /** @param capacity Number of requests that fit at first, a power of two. The ring grows when needed. */
  constructor(capacity: number) {
    this.#entryIndex = new Float64Array(capacity);
    this.#firstOffset = new Float64Array(capacity);
    this.#waiter = new Int32Array(capacity);
    this.#count = new Int32Array(capacity);
    this.#partition = new Int32Array(capacity);
    this.#duplicate = new Int8Array(capacity);
  }

  /** Number of waiting requests. */
  get size(): number {
    return this.#size;
  }

  /** Adds a request. Entry indexes must not decrease. */
  add(
    entryIndex: number,
    waiter: number,
    firstOffset: number,
    count: number,
    partition: number,
    duplicate: number,
  ): void {
    if (this.#size === this.#waiter.length) this.#grow();
    const at = (this.#head + this.#size) & (this.#waiter.length - 1);
    this.#entryIndex[at] = entryIndex;
    this.#firstOffset[at] = firstOffset;
    this.#waiter[at] = waiter;
    this.#count[at] = count;
    this.#partition[at] = partition;
    this.#duplicate[at] = duplicate;
    this.#size += 1;
  }

  /** Index of the entry that the oldest request waits for; `Infinity` when none is waiting. */
  get nextIndex(): number {
    return this.#size === 0 ? Number.POSITIVE_INFINITY : (this.#entryIndex[this.#head] as number);
  }

  /**
   * Answers all requests that wait for an entry up to `index`: the entry is stored, and `synced` tells how widely it is synced.
   * @param into Where these requests wait on, until more nodes have synced the entry.
   */
  wake(index: number, synced: number, sink: ProduceSink, into?: ProduceWaiters): void {
    const mask = this.#waiter.length - 1;
    while (this.#size > 0 && (this.#entryIndex[this.#head] as number) <= index) {
      const at = this.#head;
      this.#head = (at + 1) & mask;
      this.#size -= 1;
      const entryIndex = this.#entryIndex[at] as number;
      const waiter = this.#waiter[at] as number;
      const firstOffset = this.#firstOffset[at] as number;
      const count = this.#count[at] as number;
      const partition = this.#partition[at] as number;
      const duplicate = this.#duplicate[at] as number;
      into?.add(entryIndex, waiter, firstOffset, count, partition, duplicate);
      sink.produced(waiter, firstOffset, count, partition, entryIndex, synced, duplicate);
    }
  }

  /** Refuses all requests, each with what `refusalOf` returns for its entry. */
  refuse(refusalOf: (entryIndex: number) => Refusal, sink: ProduceSink): void {
    const mask = this.#waiter.length - 1;
    while (this.#size > 0) {
      const at = this.#head;
      this.#head = (at + 1) & mask;
      this.#size -= 1;
      sink.refused(this.#waiter[at] as number, refusalOf(this.#entryIndex[at] as number));
    }
  }

  #grow(): void {
    const order = Array.from(
      { length: this.#size },
      (_, i) => (this.#head + i) & (this.#waiter.length - 1),
    );
    const grown = <T extends Float64Array | Int32Array | Int8Array>(from: T, into: T): T => {
      for (const [i, at] of order.entries()) into[i] = from[at] as number;
      return into;
    };
    const capacity = this.#waiter.length * 2;
    this.#entryIndex = grown(this.#entryIndex, new Float64Array(capacity));
    this.#firstOffset = grown(this.#firstOffset, new Float64Array(capacity));
    this.#waiter = grown(this.#waiter, new Int32Array(capacity));
    this.#count = grown(this.#count, new Int32Array(capacity));
    this.#partition = grown(this.#partition, new Int32Array(capacity));
    this.#duplicate = grown(this.#duplicate, new Int8Array(capacity));
    this.#head = 0;
  }
}

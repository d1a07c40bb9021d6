// Requests that wait for the log: produce requests, callbacks that wait for an entry, and readers that wait for records.

import { assert } from "../../../base/lib/assert.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import type { Membership } from "../../../base/model/cluster.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import {
  type Ack,
  DUPLICATE,
  type ProduceSink,
  SYNCED,
  type WriteConcern,
} from "../../../base/model/produce.ts";
import { partitionKey } from "../../log/mod.ts";
import type { ReplicaTuning } from "../tuning.ts";
import { type Orphan, UNKNOWN } from "./orphans.ts";

/** The parts of a node's Raft state that waiting produce requests read. */
interface ConsensusView {
  readonly tuning: ReplicaTuning;
  readonly membership: Membership;
  readonly raft: { readonly lastIndex: number };
}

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

/**
 * Produce requests that wait until enough nodes have synced their write. The write concern says how many:
 * `leader`: synced on this node; `majority`: committed and applied here; wider: applied, and synced on a given number of voters.
 */
export class Concerns {
  /** The configured write concern, or a majority if that is more. */
  readonly committedAck: Ack;
  readonly #consensus: ConsensusView;
  readonly #leader: ProduceWaiters;
  readonly #majority: ProduceWaiters;
  readonly #all: WideWaiters;
  /** Writes that wait for the number of voters that the configured write concern requires. */
  readonly #some: WideWaiters;
  readonly #wides: readonly WideWaiters[];
  readonly #configured: WriteConcern;
  readonly #unconfirmedMax: number;

  constructor(consensus: ConsensusView, configured: WriteConcern) {
    const { unconfirmedMax, waitersCapacityMin } = consensus.tuning;
    this.#consensus = consensus;
    this.#configured = configured;
    this.committedAck = configured === 1 ? "majority" : "configured";
    this.#unconfirmedMax = unconfirmedMax;
    this.#leader = new ProduceWaiters(waitersCapacityMin);
    this.#majority = new ProduceWaiters(waitersCapacityMin);
    this.#all = new WideWaiters("all", waitersCapacityMin);
    const voters = typeof configured === "number" ? configured : "all";
    this.#some = new WideWaiters(voters, waitersCapacityMin);
    this.#wides = [this.#all, this.#some];
  }

  /** Number of waiting produce requests. */
  get size(): number {
    return [
      this.#leader,
      this.#majority,
      ...this.#wides.flatMap((wide) => [wide.unapplied, wide.unconfirmed]),
    ].reduce((sum, ring) => sum + ring.size, 0);
  }

  /** Registers a produce request that waits for the log entry being built. */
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
    for (const { unapplied, unconfirmed } of this.#wides)
      if (unapplied.size > 0) unapplied.wake(appliedIndex, SYNCED.later, sink, unconfirmed);
  }

  /**
   * Called when followers have synced more entries: answers the writes that wait for more than a majority.
   * @param matchOf Returns the index up to which a voter's log is durable.
   */
  widened(membership: Membership, matchOf: (nodeId: string) => number, sink: ProduceSink): void {
    for (const wide of this.#wides) {
      if (wide.unconfirmed.size === 0) continue;
      // While a voter is offline, the list of waiting writes must not grow without limit: the oldest writes are answered as
      // committed, but not synced by enough voters.
      while (wide.unconfirmed.size > this.#unconfirmedMax)
        wide.unconfirmed.wake(wide.unconfirmed.nextIndex, SYNCED.no, sink);
      wide.unconfirmed.wake(wide.reached(membership.voters, matchOf), SYNCED.yes, sink);
    }
  }

  /** Called when this node is no longer the leader. Committed writes get their known outcome, and the others become orphans. */
  lost(adopt: (orphan: Orphan) => void, proposedIndex: number, sink: ProduceSink): void {
    const orphans: ProduceSink["produced"] = (
      waiter,
      first,
      count,
      partition,
      index,
      synced,
      duplicate,
    ) => {
      const stored = () => sink.produced(waiter, first, count, partition, index, synced, duplicate);
      const refused = (refusal: Refusal) => sink.refused(waiter, refusal);
      if (index <= proposedIndex && sink.isImpatient?.(waiter)) refused(UNKNOWN);
      else {
        const isRepeatable = duplicate !== DUPLICATE.unchecked;
        adopt({ index, needsState: false, isWhole: true, isRepeatable, stored, refused });
      }
    };
    // A commit proves a majority, and no more.
    this.#leader.wake(Infinity, SYNCED.yes, { produced: orphans });
    this.#majority.wake(Infinity, SYNCED.yes, { produced: orphans });
    for (const wide of this.#wides) {
      wide.unapplied.wake(Infinity, SYNCED.no, { produced: orphans });
      wide.unconfirmed.wake(Infinity, SYNCED.no, sink);
    }
  }
}

/** Produce requests that wait for their log entry, in log order. They are stored in a ring buffer of typed arrays, not as objects. */
export class ProduceWaiters {
  #entryIndex: Float64Array;
  #firstOffset: Float64Array;
  #waiter: Int32Array;
  #count: Int32Array;
  #partition: Int32Array;
  #duplicate: Int8Array;
  #head = 0;
  #size = 0;

  /** @param capacity Initial capacity of the ring buffer of waiting requests, a power of two. The ring grows when needed. */
  constructor(capacity: number) {
    this.#entryIndex = new Float64Array(capacity);
    this.#firstOffset = new Float64Array(capacity);
    this.#waiter = new Int32Array(capacity);
    this.#count = new Int32Array(capacity);
    this.#partition = new Int32Array(capacity);
    this.#duplicate = new Int8Array(capacity);
  }

  /** Number of produce requests that wait for their log entry. */
  get size(): number {
    return this.#size;
  }

  /** Adds a produce request that waits for a log entry. The entry indexes of successive requests must not decrease. */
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

  /** Index of the log entry that the oldest produce request waits for; `Infinity` when none is waiting. */
  get nextIndex(): number {
    return this.#size === 0 ? Number.POSITIVE_INFINITY : (this.#entryIndex[this.#head] as number);
  }

  /**
   * Answers all produce requests that wait for a log entry up to `index`: the entry is stored, and `synced` tells how widely it is synced.
   * @param into The list in which these requests go on waiting, until more nodes have synced the entry.
   */
  wake(
    index: number,
    synced: number,
    sink: Pick<ProduceSink, "produced">,
    into?: ProduceWaiters,
  ): void {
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

/** A callback that waits until a log entry is applied. */
interface EntryCallback {
  readonly index: number;
  readonly run: () => void;
  readonly lost: (refusal: Refusal) => void;
  /** Set if it outlasts the lead, as an orphan. */
  readonly outlasts: Pick<Orphan, "isWhole" | "needsState"> | undefined;
}

/** Callbacks that wait until a log entry is applied, for requests that are less frequent than produce requests. */
export class EntryCallbacks {
  readonly #waiting: EntryCallback[] = [];

  /** Number of callbacks that wait for a log entry to be applied. */
  get size(): number {
    return this.#waiting.length;
  }

  /** Calls `run` once the log entry at `index` is applied, or `lost` when this node is no longer the leader before that. */
  add(index: number, run: () => void, lost: (refusal: Refusal) => void): void {
    this.#insert({ index, run, lost, outlasts: undefined });
  }

  /**
   * Like `add`, for the answer to a client: it goes on waiting after this node has lost the lead. So `run` must not use what only
   * a leader knows.
   */
  answer(
    index: number,
    run: () => void,
    lost: (refusal: Refusal) => void,
    { isWhole = true, needsState = false } = {},
  ): void {
    this.#insert({ index, run, lost, outlasts: { isWhole, needsState } });
  }

  #insert(callback: EntryCallback): void {
    const { index } = callback;
    let at = this.#waiting.length;
    while (at > 0 && (this.#waiting[at - 1]?.index ?? 0) > index) at -= 1;
    this.#waiting.splice(at, 0, callback);
  }

  /**
   * Resolves with `answer` once the unapplied entry at `index` is applied. If this node loses the lead first, the refusal
   * tells whether the entry may be stored, which that of `Term.after` does not.
   */
  wait<T>(index: number, answer: T, isWhole = true): Promise<Result<T, Refusal>> {
    return new Promise((resolve) =>
      this.answer(
        index,
        () => resolve(succeed(answer)),
        (refusal) => resolve(fail(refusal)),
        { isWhole },
      ),
    );
  }

  /** Runs the callbacks that wait for log entries up to `appliedIndex`. */
  wake(appliedIndex: number): void {
    let count = 0;
    while (count < this.#waiting.length && (this.#waiting[count]?.index ?? 0) <= appliedIndex)
      count += 1;
    if (count === 0) return;
    for (const { run } of this.#waiting.splice(0, count)) run();
  }

  /** Called when this node is no longer the leader. @param refusal What a request gets whose entry has no index. */
  lost(adopt: (orphan: Orphan) => void, proposedIndex: number, refusal: Refusal): void {
    for (const { index, run, lost, outlasts } of this.#waiting.splice(0))
      if (outlasts) adopt({ index, ...outlasts, isRepeatable: true, stored: run, refused: lost });
      else lost(index > proposedIndex ? refusal : UNKNOWN);
  }
}

/** Long-polling readers, grouped by what they wait for: a record in a partition, a new topic, or a change in a key-value namespace. */
export class WaitingReaders {
  readonly #byPartition = new Map<number, Set<WaitingReader>>();
  #granted: WaitingReader[] = [];

  /** Number of readers that wait for new records or key changes. */
  size = 0;

  /** Adds a reader that waits for the record at `offset` of a partition. Returns a function that cancels the wait. */
  add(key: number, offset: number, wake: () => void, only?: Uint8Array): () => void {
    const reader: WaitingReader = { offset, wake, only, isOver: false };
    const waiting = this.#byPartition.get(key) ?? new Set();
    this.#byPartition.set(key, waiting.add(reader));
    this.size += 1;
    return () => {
      reader.isOver = true;
      if (!waiting.delete(reader)) return;
      this.size -= 1;
      if (waiting.size === 0 && this.#byPartition.get(key) === waiting)
        this.#byPartition.delete(key);
    };
  }

  /** Called when a partition has grown to `nextOffset`: marks the readers that wait for an earlier offset to be woken. */
  grant(key: number, nextOffset: number, partition?: number): void {
    const waiting = this.#byPartition.get(key);
    if (waiting === undefined) return;
    for (const reader of waiting) {
      if (reader.offset >= nextOffset) continue;
      if (partition !== undefined && reader.only !== undefined && !reader.only[partition]) continue;
      waiting.delete(reader);
      this.size -= 1;
      this.#granted.push(reader);
    }
    if (waiting.size === 0) this.#byPartition.delete(key);
  }

  /** Called when a partition has grown to `nextOffset`: marks its waiting readers, and those of the whole topic, to be woken. */
  grantRecords(topicId: number, partition: number, nextOffset: number): void {
    if (this.size === 0) return;
    this.grant(partitionKey(topicId, partition), nextOffset);
    this.grant(topicRecordsKey(topicId), 1, partition);
  }

  /** Wakes all waiting readers, because this replica stops or has lost its cluster. */
  wakeAll(): void {
    for (const key of [...this.#byPartition.keys()]) this.grant(key, Number.POSITIVE_INFINITY);
    while (this.wakeSome(1000));
  }

  /** Wakes up to `max` of the readers whose wait is over, so that thousands of them do not block the event loop. Returns true if more remain. */
  wakeSome(max: number): boolean {
    assert(max > 0, "The limit of readers to wake must be positive");
    if (this.#granted.length === 0) return false;
    const now = this.#granted.slice(0, max);
    this.#granted = this.#granted.slice(max);
    for (const reader of now) if (!reader.isOver) reader.wake();
    return this.#granted.length > 0;
  }
}

interface WaitingReader {
  readonly offset: number;
  readonly wake: () => void;
  /** For a reader of a topic: 1 for each partition that it waits for. Undefined: all. */
  readonly only: Uint8Array | undefined;
  isOver: boolean;
}

/** Key under which readers wait for a record in any partition of a topic (see `WaitingReaders`). */
export const topicRecordsKey = (topicId: number): number => -(2 ** 40) - topicId;

/** Key under which readers wait for changes of a namespace (see `WaitingReaders`). Pass undefined for a namespace that does not exist yet. */
export const namespaceWaitKey = (namespaceId: number | undefined): number =>
  -1 - (namespaceId ?? 0);

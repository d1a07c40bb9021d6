// Writes Kafka's transactions into the log. A batch gets its offsets at once, with a range that
// hides them, and the end of a transaction is one entry. The leader's memory adds nothing that a
// client relies on: a new leader rebuilds it from the log.
//
// 1. `open` writes the head of the transaction, under a number that is never used again.
// 2. `addRange` adds the offsets of a batch to the entry that has its records. Adjacent batches of
//    one transaction share a range.
// 3. `addPositions` writes pending offsets of groups. It refuses them if the end would no longer
//    fit into one entry, so that no limit can make a commit fail.
// 4. `end` marks the head as committed and stores the offsets, or removes the head. A range without
//    a head is aborted, so an abort need not touch the ranges.
//
// A pending offset is dropped when a newer one of the same group and partition is committed,
// because the transaction's commit would otherwise replace the newer offset.

import { encodeText } from "../../../base/lib/codecs/bytes.ts";
import { encodeCommand, putCommand } from "../../../base/model/command-codec.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import type { KeyedCommand } from "../../../base/model/keyed-commands.ts";
import type { EncodedBatch } from "../../../base/model/produce.ts";
import { logIdOf } from "../../../base/model/repair-commands.ts";
import { type Scope, storedScope } from "../../../base/model/scopes.ts";
import {
  RESERVE_PART_MAX,
  type SharedLimit,
  type Shares,
  Tally,
} from "../../../base/model/shares.ts";
import {
  logTagOf,
  numberTaken,
  type PendingPosition,
  positionRemoved,
  positionSet,
  rangeSet,
  type TransactionHead,
  type TransactionRange,
  transactionRemoved,
  transactionSet,
} from "../../../base/model/transaction-commands.ts";
import {
  claimBytesMax,
  type IdState,
  NOBODY,
  USER_TEXT_BYTES_MAX,
} from "../../../base/model/transactional-id.ts";
import { partitionKey } from "../../log/mod.ts";
import type { Pending, Replica, Term } from "../../replica/mod.ts";
import { nameOfPlace, rangeCountOf } from "../../topics/mod.ts";
import { GroupCommits, type GroupPartition } from "../groups/group-commits.ts";
import type { BrokerTuning } from "../tuning.ts";
import { ownerOfId } from "./id-owners.ts";
import { TransactionalIds } from "./transactional-ids.ts";

/** The space that a command of `transaction-commands.ts` needs in an entry, besides an id, a group or metadata. */
const COMMAND_RESERVED_BYTES = 64;
/** The space that `addRange` needs in an entry. */
export const RANGE_RESERVED_BYTES = encodeCommand(
  rangeSet({ topicId: 0, partition: 0 }, { first: 0, next: 0, number: 0 }),
).length;
/** Approximate memory of the objects of a transaction or a position, in the state and at the leader. */
const OVERHEAD_BYTES = 1024;

interface Dependencies {
  readonly replica: Replica;
  readonly commits: GroupCommits;
  readonly ids: TransactionalIds;
  readonly shares: Shares;
}

/** An open transaction as the leader sees it, with its unapplied changes. */
export interface Running {
  readonly head: TransactionHead;
  readonly scope: Scope;
  /** When it times out, by the monotonic clock. */
  readonly deadlineMs: number;
  /** A request to end it must come on a connection that was opened at this time or later. */
  connectedMs: number;
  /** The topics that it has written. */
  readonly topicIds: Set<number>;
  /** By group and partition. */
  readonly positions: Map<string, PendingPosition>;
  /** The space that its positions need in the entry that ends it. */
  positionBytes: number;
  /** By partition key: the lowest sequence number that this leader has seen of it, also in a batch that it refused. */
  readonly lowest: Map<number, number>;
}

type NewPosition = Omit<PendingPosition, "order">;

const nameOf = (position: GroupPartition): string => `${nameOfPlace(position)} ${position.group}`;

const bytesOf = ({ group, metadata, nextOffset }: NewPosition): number => {
  const name = encodeText(group);
  const commit = nextOffset < 0 ? GroupCommits.removalBytesOf(name) : GroupCommits.bytesOf(name);
  return commit + metadata.length + COMMAND_RESERVED_BYTES + name.length;
};

const memoryOf = ({ positions, positionBytes }: Running): number =>
  (1 + positions.size) * OVERHEAD_BYTES + 2 * positionBytes;

/** The open transactions in the log, by transactional id. */
export class LoggedTransactions {
  /** Approximate memory of the open transactions, without their ranges. */
  #memory = new Tally();
  readonly #memoryLimit: SharedLimit;
  readonly #rangeLimit: SharedLimit;
  readonly #deps: Dependencies;
  readonly #tuning: BrokerTuning;
  readonly #running = new Map<string, Running>();
  /** The term for which `#running` was loaded. */
  #term: Term | undefined;
  #lastNumber = 0;
  #lastOrder = 0;
  /** The transactions that have a position, by its group and partition. */
  readonly #holders = new Map<string, Set<Running>>();
  /** The newest unapplied range of each partition. Its weight counts new ranges. */
  readonly #ranges: Pending<TransactionRange>;

  constructor(deps: Dependencies, tuning: BrokerTuning) {
    this.#deps = deps;
    this.#tuning = tuning;
    this.#ranges = deps.replica.leadership.pending();
    deps.commits.onCommitted = (place) => this.#overtake(place, Infinity);
    deps.commits.isHeld = (place) => this.running.size > 0 && this.#holders.has(nameOf(place));
    const { shares } = deps;
    const { transactions } = deps.replica.state;
    this.#memoryLimit = shares.limit({
      name: "transaction_bytes",
      max: tuning.transactionBytesMax,
      total: () => this.memoryBytes,
      parts: () => this.#memory.parts(),
    });
    this.#rangeLimit = shares.limit({
      name: "transaction_ranges",
      max: tuning.transactionRangesMax,
      total: () => transactions.rangeCount + this.#ranges.weight,
      *parts() {
        for (const { name, ranges } of transactions.topics())
          for (const { size } of ranges.values()) yield [shares.ownerOfName(name), size];
      },
    });
  }

  get memoryBytes(): number {
    return this.running.size === 0 ? 0 : this.#memory.total();
  }

  /** The open transactions. None if this node does not lead. */
  get running(): ReadonlyMap<string, Running> {
    const term = this.#deps.replica.leadership.term();
    if (term.isOver || term !== this.#term) {
      this.#running.clear();
      this.#holders.clear();
      this.#memory = new Tally();
      this.#term = term;
      if (!term.isOver) this.#load();
    }
    return this.#running;
  }

  /** Takes over the transactions of earlier leaders. Their producers may have spent most of their time looking for this one. */
  #load(): void {
    const { clock, state, writes } = this.#deps.replica;
    const nowMs = clock.monotonicMs();
    this.#lastNumber = state.transactions.lastNumber;
    for (const { head, groups, partitions } of state.transactions.open()) {
      const timeoutMs = this.#deps.ids.get(head.id)?.timeoutMs ?? 0;
      const leftMs = Math.min(timeoutMs, head.startMs + timeoutMs - writes.entryMs);
      const graceMs = Math.max(leftMs, this.#tuning.transactionGraceMs);
      const running = this.#begin(head, this.isRestored(head) ? nowMs : nowMs + graceMs, nowMs);
      for (const { topic } of partitions.values()) running.topicIds.add(topic.id);
      for (const positions of groups.values())
        for (const position of positions.values()) this.#hold(running, position);
    }
  }

  /** Whether a transaction began before a restore or a repair, so that the log may lack some of its batches. */
  isRestored({ logTag }: TransactionHead): boolean {
    return logTag !== logTagOf(logIdOf(this.#deps.replica));
  }

  #begin(head: TransactionHead, deadlineMs: number, connectedMs: number): Running {
    const positions = new Map<string, PendingPosition>();
    const { ids, shares } = this.#deps;
    const running = {
      head,
      scope: ownerOfId(shares, ids.get(head.id) ?? { scope: "" }),
      deadlineMs,
      connectedMs,
      topicIds: new Set<number>(),
      positions,
      positionBytes: 0,
      lowest: new Map(),
    };
    this.#running.set(head.id, running);
    this.#memory.add(running.scope, memoryOf(running));
    return running;
  }

  #hold(running: Running, position: PendingPosition): void {
    const name = nameOf(position);
    this.#release(running, name);
    this.#memory.add(running.scope, -memoryOf(running));
    running.positions.set(name, position);
    running.positionBytes += bytesOf(position);
    this.#memory.add(running.scope, memoryOf(running));
    this.#holders.set(name, (this.#holders.get(name) ?? new Set<Running>()).add(running));
    this.#lastOrder = Math.max(this.#lastOrder, position.order);
  }

  #release(running: Running, name: string): void {
    const position = running.positions.get(name);
    if (position === undefined) return;
    this.#memory.add(running.scope, -memoryOf(running));
    running.positions.delete(name);
    running.positionBytes -= bytesOf(position);
    this.#memory.add(running.scope, memoryOf(running));
    const holders = this.#holders.get(name);
    holders?.delete(running);
    if (holders?.size === 0) this.#holders.delete(name);
  }

  /**
   * Drops the pending positions that are older than one that has just been committed. The removals join its entry, or follow it
   * if that is full. They never precede it, because a change of leader could then lose both positions.
   */
  #overtake(place: GroupPartition, order: number): void {
    if (this.running.size === 0) return;
    const name = nameOf(place);
    for (const running of this.#holders.get(name) ?? []) {
      const position = running.positions.get(name);
      if (position === undefined || position.order > order) continue;
      this.#deps.replica.writes.add(positionRemoved(running.head.number, position));
      this.#release(running, name);
    }
  }

  /** Opens a transaction; undefined if the open ones take all their memory. */
  open(id: string, state: IdState): Running | undefined {
    const { replica, ids } = this.#deps;
    const { batcher, clock, writes } = replica;
    if (!this.#memoryLimit.admits(ownerOfId(this.#deps.shares, state))) return undefined;
    const number = ++this.#lastNumber;
    const bytes = 2 * (TransactionalIds.bytesOf(id, state) + COMMAND_RESERVED_BYTES);
    return writes.together(bytes, () => {
      const logTag = logTagOf(logIdOf(replica));
      const head = { number, id, startMs: batcher.timestampMs, logTag, isCommitted: false };
      this.#add(numberTaken(number));
      this.#add(transactionSet(head));
      ids.set(id, { ...state, phase: "open", transaction: number, replaced: NOBODY });
      return this.#begin(head, clock.monotonicMs() + state.timeoutMs, Number.NEGATIVE_INFINITY);
    });
  }

  /** Why a transaction may not write another batch. Beyond the limit, the topics with few ranges share one reserve. */
  rangeRefusal(topicId: number): Refusal | undefined {
    const { replica, shares } = this.#deps;
    const topic = replica.state.byId(topicId);
    const scope = shares.ownerOfName(topic?.name ?? "");
    if (this.#rangeLimit.fits(scope)) return undefined;
    const { table, max, reserve } = this.#rangeLimit;
    const isSmall = topic !== undefined && rangeCountOf(topic) < this.#tuning.topicRangesReserved;
    if (isSmall && table.total() < max + (reserve || max * RESERVE_PART_MAX)) return undefined;
    const { fields, sentence } = this.#rangeLimit.refused(scope);
    const message = `Open and aborted transactions have ${fields.max} ranges of offsets, which is the limit${sentence}. Retention, compaction and delete-before free those of aborted ones`;
    return refuse("limit_exceeded", message, fields);
  }

  /** Adds the range of a batch to the entry that has its records, which must have `RANGE_RESERVED_BYTES` of space. */
  addRange(batch: EncodedBatch, firstOffset: number): void {
    const { state, writes } = this.#deps.replica;
    const { topicId, partition, count, transaction: number } = batch;
    const name = nameOfPlace(batch);
    const last = this.#ranges.get(name) ?? state.byId(topicId)?.ranges.get(partition)?.last;
    const isJoined = last?.number === number && last.next === firstOffset;
    const range = { first: isJoined ? last.first : firstOffset, next: firstOffset + count, number };
    this.#add(rangeSet(batch, range));
    this.#ranges.set(name, range, writes.openIndex, isJoined ? 0 : 1);
  }

  /** Whether an offset is aborted, or lies where the ranges of aborted records may be forgotten. */
  mayBeAborted({ topicId, partition }: EncodedBatch, offset: number): boolean {
    const topic = this.#deps.replica.state.byId(topicId);
    const floors = [
      topic?.startOffset[partition],
      topic?.packedEnd[partition],
      topic?.marks.get(partition)?.cleanTo,
    ];
    const abortedTo = topic?.ranges.get(partition)?.abortedTo(offset, offset + 1);
    return [...floors, abortedTo].some((end = 0) => offset < end);
  }

  /** Notes a batch's sequence number. Returns the lowest that was noted in its partition before; undefined for the first. */
  noteSequence(
    running: Running,
    { topicId, partition, sequence }: Pick<EncodedBatch, "topicId" | "partition" | "sequence">,
  ): number | undefined {
    const key = partitionKey(topicId, partition);
    const lowest = running.lowest.get(key);
    running.lowest.set(key, Math.min(sequence, lowest ?? sequence));
    return lowest;
  }

  /** Adds checked positions to a transaction. Returns false, and adds none, if its end would not fit one entry or they lack memory. */
  addPositions(running: Running, positions: readonly NewPosition[]): boolean {
    const { gate, writes } = this.#deps.replica;
    const sumOf = (some: readonly NewPosition[]): number =>
      some.reduce((sum, position) => sum + bytesOf(position), 0);
    const bytes = sumOf(positions);
    const replaced = new Set(positions.flatMap((one) => running.positions.get(nameOf(one)) ?? []));
    const grownBytes = bytes - sumOf([...replaced]);
    const ownerBytes = 2 * storedScope(running.scope).length + USER_TEXT_BYTES_MAX;
    const idBytes =
      this.#tuning.transactionalIdBytesMax + ownerBytes + claimBytesMax(this.#deps.ids.topicsMax);
    const endBytes = running.positionBytes + grownBytes + 2 * idBytes;
    if (gate.sizeRefusal(Math.max(bytes, endBytes) + OVERHEAD_BYTES) !== undefined) return false;
    // Counted before it is taken, so that one large request does not use up the reserves of others.
    const memoryBytes = 2 * grownBytes + (positions.length - replaced.size) * OVERHEAD_BYTES;
    if (grownBytes > 0 && !this.#memoryLimit.admits(running.scope, memoryBytes)) return false;
    if (bytes === 0) return true;
    writes.together(bytes, () => {
      for (const added of positions) {
        const position = { ...added, order: this.#lastOrder + 1 };
        this.#add(positionSet(running.head.number, position));
        this.#hold(running, position);
      }
    });
    return true;
  }

  /** Ends a transaction, and writes `next` as the state of its id. This checks no limit: nothing may make a commit fail. */
  end(running: Running, isCommit: boolean, next: IdState): void {
    const { replica, ids } = this.#deps;
    const { head, positionBytes } = running;
    const positions = [...running.positions.values()];
    const bytes =
      positionBytes + 2 * TransactionalIds.bytesOf(head.id, next) + COMMAND_RESERVED_BYTES;
    replica.writes.together(bytes, () => {
      for (const position of positions) {
        if (isCommit) this.#position(position);
        this.#add(positionRemoved(head.number, position));
        this.#release(running, nameOf(position));
      }
      this.#add(
        isCommit ? transactionSet({ ...head, isCommitted: true }) : transactionRemoved(head.number),
      );
      ids.set(head.id, next);
      this.#running.delete(head.id);
      this.#memory.add(running.scope, -memoryOf(running));
    });
    if (isCommit) for (const position of positions) this.#overtake(position, position.order);
  }

  #position(position: PendingPosition): void {
    const { replica, commits } = this.#deps;
    const { topicId, partition, nextOffset } = position;
    const isQueue = replica.state.queues.byName(topicId, position.group) !== undefined;
    if (replica.state.byId(topicId)?.isBeingDeleted !== false || isQueue) return;
    const group = encodeText(position.group);
    if (nextOffset < 0) commits.remove(topicId, partition, group);
    else commits.position(topicId, partition, group, nextOffset - 1, position);
  }

  #add(command: KeyedCommand): void {
    this.#deps.replica.batcher.addCommand((writer) => putCommand(writer, command));
  }
}

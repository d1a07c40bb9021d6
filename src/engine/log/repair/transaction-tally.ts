// Finds out from the commands in the files of a log which records belong to transactions that are not committed. Any command may
// be lost, so the removal of a range counts only with its reason: a commit, a join, or the end of its records. Otherwise a lost
// entry could show aborted records, or a part of a transaction.

import { COMMAND, type CommandCursor } from "../../../base/model/command-codec.ts";
import { AbortedRuns } from "../../../base/model/holes.ts";
import {
  KEYED_TABLE,
  keyedAddressOf,
  keyedTableOf,
  keyedValueOf,
} from "../../../base/model/keyed-commands.ts";
import { decodePackedEnd } from "../../../base/model/pack-commands.ts";
import { PARTITIONS_PER_TOPIC_MAX } from "../../../base/model/record.ts";
import {
  ABORTED_LATE,
  decodeRange,
  decodeTransaction,
  isCommitNote,
  numberIn,
  type PartitionAddress,
  type TransactionHead,
  type TransactionRange,
} from "../../../base/model/transaction-commands.ts";
import { partitionKey } from "../format/offset-index.ts";

interface Noted<Value> {
  /** The last known value, also of one that is removed. */
  value: Value | undefined;
  /** The log index of the entry or state file that removes it; 0 if none does. */
  removedAt: number;
  /** The log index of the state file that has it; 0 if it comes from an entry. */
  savedAt: number;
}

type Table<Value> = Map<number, Noted<Value>>;

/** A range that hides records unless its transaction has committed. */
type Hiding = TransactionRange & Pick<Noted<unknown>, "removedAt">;

/** The offsets `[from, to)` of a partition that are not committed, in order. */
export interface Uncommitted {
  readonly aborted: (readonly [from: number, to: number])[];
  /** Their transaction is open, or its end is lost. */
  readonly undecided: (readonly [from: number, to: number])[];
}

/** Takes the commands of state files in any order, and then those of entries in log order. Ask it after the last command. */
export class TransactionTally {
  readonly #heads: Table<TransactionHead> = new Map();
  /** By partition key and first offset. */
  readonly #ranges = new Map<number, Table<TransactionRange>>();
  readonly #committed = new Set<number>();
  readonly #uncommitted = new Map<number, AbortedRuns>();
  /** By partition key: the offsets below which records were deleted or packed, each with the log index of that. */
  readonly #floors = new Map<number, { readonly offset: number; readonly index: number }[]>();
  readonly #isDeleted: (topicId: number) => boolean;
  #hiding: ReadonlyMap<number, readonly Hiding[]> | undefined;
  #baseIndex = 0;

  constructor(isDeleted: (topicId: number) => boolean) {
    this.#isDeleted = isDeleted;
  }

  take(item: CommandCursor, index: number, isSaved: boolean): void {
    if (index <= this.#baseIndex) return;
    const offset = floorIn(item);
    if (offset > 0) {
      const place = partitionKey(item.topicId, item.partition);
      this.#floors.getOrInsertComputed(place, () => []).push({ offset, index });
    }
    const isSet = item.kind === COMMAND.keyedSet;
    if (!isSet && item.kind !== COMMAND.keyedRemoved) return;
    const table = keyedTableOf(item);
    if (table !== KEYED_TABLE.transaction && table !== KEYED_TABLE.transactionRange) return;
    const { key, topicId, partition } = keyedAddressOf(item);
    const note = <Value>(into: Table<Value>, value: Value | undefined): void => {
      const noted = into.getOrInsert(numberIn(key), {
        value,
        removedAt: 0,
        savedAt: 0,
      });
      const isStale = noted.savedAt >= index + Number(isSaved);
      if (!isStale || noted.removedAt > 0) noted.value = value ?? noted.value;
      if (isStale) return;
      noted.removedAt = isSet ? 0 : index;
      noted.savedAt = isSaved ? index : 0;
    };
    if (table === KEYED_TABLE.transactionRange) {
      const place = partitionKey(topicId, partition);
      const ranges = this.#ranges.getOrInsertComputed(place, () => new Map());
      note(ranges, isSet ? decodeRange(key, keyedValueOf(item)) : undefined);
    } else if (isCommitNote(key)) this.#committed.add(numberIn(key));
    else if (key.length > 0) {
      const head = isSet ? decodeTransaction(key, keyedValueOf(item)) : undefined;
      if (head?.isCommitted === true) this.#committed.add(head.number);
      note(this.#heads, head);
    }
  }

  /** Notes that a whole base was taken. It does not list what is removed, so older files count for nothing. */
  referToEarlierBackups(baseIndex: number): void {
    this.#baseIndex = Math.max(this.#baseIndex, baseIndex);
    for (const table of [this.#heads, ...this.#ranges.values()])
      for (const [number, { savedAt }] of table) if (savedAt < baseIndex) table.delete(number);
  }

  /** The ranges of each partition in order, without those that were joined to an earlier one or removed after their records. */
  #settle(): ReadonlyMap<number, readonly Hiding[]> {
    if (this.#hiding !== undefined) return this.#hiding;
    const all = new Map<number, Hiding[]>();
    for (const [key, table] of this.#ranges) {
      if (this.#isDeleted(placeOf(key).topicId)) continue;
      const known = [...table.values()].flatMap(({ value, removedAt }) =>
        value === undefined ? [] : { ...value, removedAt },
      );
      /** The earliest is last. Those that end before the present range are dropped. */
      const floors = (this.#floors.get(key) ?? []).sort((left, right) => right.index - left.index);
      const hiding: Hiding[] = [];
      let end = 0;
      for (const range of known.sort((left, right) => left.first - right.first)) {
        const { next, number, removedAt } = range;
        if (next <= end) continue;
        end = next;
        while ((floors.at(-1)?.offset ?? Infinity) < next) floors.pop();
        if (removedAt >= (floors.at(-1)?.index ?? Infinity)) continue;
        hiding.push(range);
        // A committed transaction is removed after its ranges, and an aborted one before them.
        const endedAt = this.#heads.get(number)?.removedAt ?? 0;
        if (removedAt > 0 && removedAt <= endedAt) this.#committed.add(number);
      }
      all.set(key, hiding);
    }
    this.#hiding = all;
    return all;
  }

  /** Tells the offsets of `uncommitted` apart. */
  outcomes(key: number): Uncommitted {
    const all: Uncommitted = { aborted: [], undecided: [] };
    for (const { first, next, number } of this.#settle().get(key) ?? []) {
      const isAborted = number === ABORTED_LATE || (this.#heads.get(number)?.removedAt ?? 0) > 0;
      if (!this.#committed.has(number))
        all[isAborted ? "aborted" : "undecided"].push([first, next]);
    }
    return all;
  }

  /** The offsets of a partition that are open or aborted. */
  uncommitted(key: number): AbortedRuns | undefined {
    const hiding = this.#settle().get(key);
    if (hiding === undefined) return undefined;
    return this.#uncommitted.getOrInsertComputed(key, () => {
      const hidden = hiding.filter(({ number }) => !this.#committed.has(number));
      return new AbortedRuns(AbortedRuns.boundsOf(hidden.map(({ first, next }) => [first, next])));
    });
  }
}

const placeOf = (key: number): PartitionAddress => ({
  topicId: Math.floor(key / PARTITIONS_PER_TOPIC_MAX),
  partition: key % PARTITIONS_PER_TOPIC_MAX,
});

/** The offset below which a command deletes or packs the records of a partition; 0 for any other command. */
function floorIn(item: CommandCursor): number {
  if (item.kind === COMMAND.keyedSet && keyedTableOf(item) === KEYED_TABLE.packedUpTo)
    return decodePackedEnd(keyedValueOf(item)).nextOffset;
  const command = item.kind === COMMAND.floorRaised ? item.control() : undefined;
  return command?.kind === "floorRaised" ? command.startOffset : 0;
}

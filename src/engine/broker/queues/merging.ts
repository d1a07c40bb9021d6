// Decides for a queue with `coalesce` which job of a key runs, and which it replaces. Only held jobs can be merged, so the queue
// first holds those that were written before the key's turn came. It knows only hashes, so the keys are then read and compared.

import { decodeLatin1, decodeText } from "../../../base/lib/bytes.ts";
import { DamagedRecords } from "../../../base/lib/fatal.ts";
import { headerTexts, packedHeadersOf } from "../../../base/model/packed-headers.ts";
import { GATHERS, type HeldMessage, hasMark, MARK } from "../../../base/model/queue.ts";
import { MESSAGE_HELD_BYTES } from "../../../base/model/queue-codec.ts";
import type { RecordCursor } from "../../../base/model/record.ts";
import type { Replica } from "../../replica/mod.ts";
import type { Queue, Topic } from "../../topics/mod.ts";
import type { BrokerTuning } from "../tuning.ts";
import { stretchOf } from "./batch-records.ts";
import type { Gathering } from "./key-backlog.ts";
import { groupOfCopy } from "./letter-headers.ts";
import type { QueueChanges } from "./queue-changes.ts";
import type { ReadRecords } from "./unseen.ts";

/** What one request has found out while it waits for a merge. */
export interface Turn {
  /** The ends of the partitions when it began. Later jobs are not waited for, or a busy topic would never get a lease. */
  readonly ends: number[];
  /** By partition and offset, the key of each job that was read; empty if the job must not be merged. */
  readonly keys: Map<string, string>;
}

/** The job that runs and those that it replaces, or what must happen before that is known. */
export type Choice =
  | { readonly survivor: HeldMessage; readonly merged: readonly HeldMessage[] }
  | { readonly heldBelow: number }
  | { readonly reading: Promise<void> };

interface Parts {
  readonly replica: Replica;
  readonly changes: QueueChanges;
  readonly gathering: Gathering;
  readonly read: ReadRecords;
}

const nameOf = (partition: number, offset: number): string => `${partition} ${offset}`;

function fitsHeader({ settings }: Queue, cursor: RecordCursor, key: Uint8Array): boolean {
  if (settings.coalesceHeader === undefined) return true;
  const [kind] = headerTexts(packedHeadersOf(cursor), [settings.coalesceHeader]);
  return kind !== undefined && !kind.includes("/") && decodeText(key).startsWith(`${kind}/`);
}

/** Merges the waiting jobs of a key. */
export class Merging {
  readonly #parts: Parts;
  readonly #tuning: BrokerTuning;

  constructor(parts: Parts, tuning: BrokerTuning) {
    this.#parts = parts;
    this.#tuning = tuning;
  }

  /** @param first The due job whose key has its turn. */
  choose(queue: Queue, topic: Topic, first: HeldMessage, turn: Turn): Choice {
    const { replica, changes, gathering } = this.#parts;
    const { queueMergeWindow, queueChainMax, queueLooksMax } = this.#tuning;
    const { partition, offset, keyHash } = first;
    const alone = { survivor: first, merged: [] };
    if (hasMark(first, MARK.redriven)) return alone;
    const window = Math.ceil(queueMergeWindow / topic.partitions);
    const end = turn.ends[partition] ?? 0;
    const isBehind = queue.nextOf(partition) < Math.min(end, offset + window);
    // It goes a little further, so that the next jobs need not wait again.
    if (isBehind && changes.roomFor(queue) > queueLooksMax)
      return { heldBelow: Math.min(end, offset + window + (window >> 2)) };
    // One entry must take them all.
    const max = Math.min(queueChainMax, replica.log.writeBytesMax / (8 * MESSAGE_HELD_BYTES));
    const chain = queue.messages.ofKey(partition, keyHash, Math.max(2, max));
    const gatherer = chain.find(({ attempts }) => attempts === GATHERS);
    if (gatherer && gatherer.offset < end && chain.length < max)
      return { reading: gathering.open(queue, gatherer) };
    const due = chain.filter(
      (one) =>
        one.readyMs <= replica.writes.entryMs &&
        one.attempts < queue.settings.attemptsMax &&
        one.offset >= (topic.startOffset[partition] ?? 0) &&
        !hasMark(one, MARK.redriven | MARK.cancelled) &&
        !changes.isBusy(queue, one),
    );
    if (due.length < 2) return alone;
    const keyOf = (one: HeldMessage) => turn.keys.get(nameOf(partition, one.offset));
    const unread = due.filter((one) => keyOf(one) === undefined).map((one) => one.offset);
    if (unread.length > 0) return { reading: this.#readKeys(queue, partition, unread, turn) };
    const same = keyOf(first) ? due.filter((one) => keyOf(one) === keyOf(first)) : [];
    const [survivor = first, ...merged] = same.sort((one, other) => other.offset - one.offset);
    return { survivor, merged };
  }

  /** Reads the first of some offsets, and the near ones of all jobs that share a hash. A job that cannot be read is not merged. */
  async #readKeys(queue: Queue, partition: number, unread: number[], turn: Turn): Promise<void> {
    const { queueReadAheadMax: maxRecords, queueReadAheadBytes: maxBytes } = this.#tuning;
    const offset = Math.min(...unread);
    const note = (cursor: RecordCursor): void => {
      const { bytes, keyStart, keyEnd, offset: at } = cursor;
      const message = queue.messages.find(partition, at);
      if (message === undefined || queue.messages.ofKey(partition, message.keyHash, 2).length < 2)
        return;
      const key = bytes.subarray(keyStart, keyEnd);
      const mayMerge =
        groupOfCopy(cursor, queue, partition, at) === undefined && fitsHeader(queue, cursor, key);
      turn.keys.set(nameOf(partition, at), mayMerge ? `=${decodeLatin1(key)}` : "");
    };
    const request = { topicId: queue.topicId, partition, offset, maxRecords, maxBytes };
    const batch = this.#parts.read(request);
    try {
      stretchOf(batch instanceof Promise ? await batch : batch, offset, Infinity, note);
    } catch (error) {
      if (!(error instanceof DamagedRecords) || error.isRepairing) throw error;
    }
    turn.keys.getOrInsert(nameOf(partition, offset), "");
  }
}

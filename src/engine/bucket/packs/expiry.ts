// Deletion of records in packs, on the leader: finds new start offsets for retention and for requests, and drops the packs
// that have only deleted records. Their objects stay until no backup needs them.

import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { plainBytesBelow } from "../../../base/model/batches/open.ts";
import { plainBytesOf } from "../../../base/model/batches/whole.ts";
import { ColdFailure } from "../../../base/model/cold-reads.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { packsDropped, seriesForgotten } from "../../../base/model/pack-commands.ts";
import { PARTITIONS_PER_TOPIC_MAX, type RecordSlice } from "../../../base/model/record.ts";
import type { PackedFloors } from "../../broker/mod.ts";
import type { FloorSearch } from "../../log/mod.ts";
import type { Topic } from "../../topics/mod.ts";
import type { BucketDependencies } from "../dependencies.ts";
import { BucketError, isMissing } from "../port.ts";
import { followingSuccessors, type PackFinder } from "./finder.ts";
import type { PackedRange } from "./format.ts";
import { isDamaged } from "./gets.ts";

/** Number of series that one entry forgets at most. */
const FORGOTTEN_MAX = 50;

/**
 * The stored bytes before a block's records. Its aborted records have left only holes, so their bytes count as if they came
 * first. Otherwise a size limit would delete the other records to make up for them.
 */
function bytesBefore(block: PackedRange, slices: readonly RecordSlice[]): number {
  const held = slices.reduce((sum, slice) => sum + plainBytesOf(slice), 0);
  return Math.max(block.bytesBelow, block.bytesEnd - held);
}

/** Answers the broker's questions about start offsets in packs, and drops packs. It installs itself in the broker. */
export class PackExpiry implements PackedFloors {
  readonly #deps: BucketDependencies;
  readonly #finder: PackFinder;
  /** For each topic, the sum of its start offsets and its next pack at the last complete check. */
  readonly #seen = new WeakMap<Topic, string>();
  #nextMs = 0;
  #isBusy = false;
  #isClosed = false;

  constructor(deps: BucketDependencies, finder: PackFinder) {
    this.#deps = deps;
    this.#finder = finder;
    deps.broker.controls.packs = this;
  }

  bytesBelow(topicId: number, partition: number, offset: number) {
    return this.#attempt(async () => {
      const found = await this.#finder.find({ topicId, partition, offset });
      if (found === undefined || found.block.firstOffset > offset)
        throw new BucketError("missing", `No pack has offset ${offset} of partition ${partition}`);
      const { firstOffset, bytesBelow } = found.block;
      if (firstOffset === offset) return bytesBelow;
      const slices = await this.#finder.records(found);
      const before = bytesBefore(found.block, slices);
      return slices.reduce((sum, slice) => sum + plainBytesBelow(slice, offset), before);
    });
  }

  advance(search: FloorSearch) {
    return this.#attempt(async () => {
      const { key, offset, endOffset, olderThanMs, dropToBytes } = search;
      const topicId = Math.floor(key / PARTITIONS_PER_TOPIC_MAX);
      const partition = key % PARTITIONS_PER_TOPIC_MAX;
      const isReached = ({ nextOffset, lastMs, bytesEnd }: PackedRange): boolean =>
        nextOffset >= endOffset || (lastMs > olderThanMs && bytesEnd >= dropToBytes);
      const guess = this.#deps.replica.state.packs.firstKept(topicId);
      const found = await this.#finder.find({ topicId, partition, offset, isReached, guess });
      if (found === undefined) return undefined;
      const slices = await this.#finder.records(found);
      let bytesBelow = bytesBefore(found.block, slices);
      if (found.block.firstOffset > offset)
        Object.assign(search, { offset: found.block.firstOffset, bytesBelow });
      // The same rule as for local records: whole batches are deleted, and a size limit keeps the newest.
      for (const slice of slices) {
        const { baseOffset, count, timestampMs } = slice;
        const next = baseOffset + count;
        bytesBelow += plainBytesOf(slice);
        if (next <= search.offset) continue;
        const isNewest = next >= endOffset;
        const isKept = timestampMs > olderThanMs && (isNewest || search.bytesBelow >= dropToBytes);
        if (isKept) Object.assign(search, { oldestMs: timestampMs, isNewest });
        if (isKept || next > endOffset) break;
        Object.assign(search, { offset: next, bytesBelow });
      }
      return undefined;
    });
  }

  tick(): void {
    const { replica, tuning, fail: failNode } = this.#deps;
    if (this.#isBusy || !replica.isLeading || replica.clock.monotonicMs() < this.#nextMs) return;
    this.#isBusy = true;
    this.#dropAll().then(() => {
      this.#isBusy = false;
      this.#nextMs = replica.clock.monotonicMs() + tuning.packDropMs;
    }, failNode);
  }

  close(): void {
    this.#isClosed = true;
  }

  async #dropAll(): Promise<void> {
    const { replica, broker } = this.#deps;
    const { packs } = replica.state;
    for (const topic of packs.topicIds().flatMap((id) => replica.state.byId(id) ?? [])) {
      if (packs.storedOf(topic.id).length === 0) continue;
      const starts = topic.startOffset.reduce((sum, offset) => sum + offset, 0);
      const seen = `${starts} ${packs.nextNumber(topic.id)}`;
      if (starts === 0 || this.#seen.get(topic) === seen) continue;
      const needed = await this.#attempt(() => this.#firstNeeded(topic));
      if (this.#isClosed || !replica.isLeading) return;
      if (!needed.ok) continue;
      const firstKept = needed.value;
      const done = succeed(undefined);
      const dropped = await broker.controls.submit(() => {
        if (replica.state.byId(topic.id) !== topic || firstKept <= packs.firstKept(topic.id))
          return { answer: done };
        const forgotten = packs
          .storedOf(topic.id)
          .filter(({ last }) => last < firstKept)
          .slice(0, FORGOTTEN_MAX)
          .map((series) => seriesForgotten(topic.id, series));
        return { commands: [packsDropped(topic.id, firstKept), ...forgotten], outcome: () => done };
      });
      if (dropped.ok) this.#seen.set(topic, seen);
    }
  }

  /** The first pack that may have a readable record. A lost pack is dropped once a later one is. */
  async #firstNeeded(topic: Topic): Promise<number> {
    const { packs } = this.#deps.replica.state;
    const isDeleted = (end: number, partition: number): boolean =>
      end <= (topic.startOffset[partition] ?? 0);
    let [low, high] = [packs.firstKept(topic.id), packs.nextNumber(topic.id)];
    if (topic.packedEnd.every(isDeleted)) return high;
    // Usually the oldest pack is still needed, so it is tried first.
    for (let tried = low, isFirst = true; low < high; tried = Math.floor((low + high) / 2)) {
      const head = await this.#finder.head(topic.id, tried).catch((error: unknown) => {
        if (!isMissing(error) && !isDamaged(error)) throw error;
      });
      if (head?.rows.every((row, at) => isDeleted(row.nextOffset, at))) low = tried + 1;
      else if (head !== undefined || !isFirst) high = tried;
      isFirst = false;
    }
    return low;
  }

  /** Turns a failure of the bucket into a refusal. */
  async #attempt<T>(act: () => Promise<T>): Promise<Result<T, Refusal>> {
    try {
      const value = await followingSuccessors(act);
      return this.#isClosed ? fail(refuse("not_ready", "The log was closed")) : succeed(value);
    } catch (error) {
      if (error instanceof ColdFailure) return fail(error.refusal);
      if (!(error instanceof BucketError)) throw error;
      const message = `The bucket with these records cannot be read. ${error.message}`;
      return fail(refuse("bucket_unavailable", message));
    }
  }
}

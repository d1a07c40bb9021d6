// Reads the records of a partition from wherever they are: the memory of a rocket (in-memory) topic, the log, or packs in the bucket.

import { DamagedRecords, orDamage } from "../../base/lib/fatal.ts";
import { ColdFailure, coldWait } from "../../base/model/cold-reads.ts";
import type { DeletionMarks } from "../../base/model/deletion-marks.ts";
import { type AbortedOffsets, hideAborted, holeSlice } from "../../base/model/holes.ts";
import { type RecordSlice, SLICE_OFFSETS_MAX } from "../../base/model/record.ts";
import { type OpeningRead, partitionKey, type ReadLimits, type ReadRange } from "../log/mod.ts";
import type { Replica } from "../replica/mod.ts";
import { choosePartition, recordCountOf, releasedEndOf, storedBytesOf } from "../topics/mod.ts";
import type { RecordBatch, RecordSet } from "./record-batch.ts";
import type { RocketTopics } from "./rocket/rocket-topics.ts";

/** Which records are wanted. */
export interface ColdRead extends Pick<OpeningRead, "keepsBatch"> {
  readonly topicId: number;
  readonly partition: number;
  /** The first offset to read. Must be within the partition's readable range. */
  readonly offset: number;
  readonly maxRecords: number;
  /** Approximate limit for the bytes of record values in one read. A result may exceed it, and always has at least the first record. */
  readonly maxBytes: number;
}

/** A read of a partition. */
export interface RecordRead extends ColdRead {
  /** Reads beyond the stable end, for a search by time. No client may get those records. */
  readonly includesOpen?: boolean | undefined;
}

/** The port to the records that are only in packs. Its promises reject with `ColdFailure`. */
export interface ColdRecords {
  /** Returns at least the record batch with the offset; directly if it is cached. */
  read(request: ColdRead): readonly RecordSlice[] | Promise<readonly RecordSlice[]>;
  /** The first packed offset from `offset` on whose record was appended at or after a time; undefined if there is none. */
  offsetSince(
    topicId: number,
    partition: number,
    offset: number,
    timeMs: number,
  ): Promise<number | undefined>;
}

/** A read whose records are not at hand: what to ask of the log or the bucket, and what becomes of their answer. */
interface Pending {
  readonly range: ReadRange;
  /** Undefined if the read must be repeated. */
  readonly batchOf: (found: readonly RecordSlice[]) => RecordBatch | undefined;
}

/** Slices without their aborted and open records. Damage in a later one ends them, and the next read reports it. */
function committedOf(
  found: readonly RecordSlice[],
  ranges: AbortedOffsets,
  stableEnd: number,
): readonly RecordSlice[] {
  const [first, last] = [found[0], found.at(-1)];
  if (first === undefined || last === undefined) return found;
  const end = last.baseOffset + last.count;
  const [hidden] = ranges.aborted(first.baseOffset, end);
  if (hidden === undefined && end <= stableEnd) return found;
  const slices: RecordSlice[] = [];
  for (const slice of found) {
    if (slice.baseOffset >= stableEnd) break;
    const shown = orDamage(() => hideAborted(slice, ranges, stableEnd));
    if (!(shown instanceof DamagedRecords)) slices.push(shown);
    else if (slices.length === 0) throw shown;
    else break;
  }
  return slices;
}

const noBucket = (): Promise<never> =>
  Promise.reject(
    new ColdFailure(
      "bucket_unavailable",
      "These records are in the cluster's bucket, but RF_BUCKET is not set on this node",
    ),
  );

/** Reads records for the broker. */
export class RecordReads {
  /** Replaced on a node that has a bucket. */
  cold: ColdRecords = { read: noBucket, offsetSince: noBucket };
  readonly #replica: Replica;
  readonly #rocket: RocketTopics;

  constructor(replica: Replica, rocket: RocketTopics) {
    this.#replica = replica;
    this.#rocket = rocket;
  }

  /** The readable offset range of a partition, and the stored bytes of its records: keys, values and headers. */
  range(topicId: number, partition: number): ReturnType<RocketTopics["range"]> {
    const topic = this.#replica.state.byId(topicId);
    if (topic?.mode === "rocket") return this.#rocket.range(topic, partition);
    return {
      startOffset: topic?.startOffset[partition] ?? 0,
      nextOffset: topic?.nextOffset[partition] ?? 0,
      bytes: topic === undefined ? 0 : storedBytesOf(topic, partition),
    };
  }

  /** The number of readable offsets from `from` up to `to` that are not aborted. Holes of compaction and of packs count. */
  count(topicId: number, partition: number, from = 0, to = Infinity): number {
    const topic = this.#replica.state.byId(topicId);
    if (topic?.mode === "sealed") return recordCountOf(topic, partition, from, to);
    const { startOffset, nextOffset } = this.range(topicId, partition);
    return Math.max(0, Math.min(to, nextOffset) - Math.max(from, startOffset));
  }

  /** The offset after a partition's last record, also of an open transaction. Offsets up to it are valid, but not readable yet. */
  writtenOffset(topicId: number, partition: number): number {
    const topic = this.#replica.state.byId(topicId);
    if (topic?.mode === "rocket") return this.#rocket.range(topic, partition).nextOffset;
    return topic?.writtenOffset[partition] ?? 0;
  }

  /** What the deletions in a partition mean for a reader below its start offset; undefined if the log does not say. */
  deletionMarks(topicId: number, partition: number): DeletionMarks | undefined {
    return this.#replica.state.deletionMarksOf(topicId, partition);
  }

  /** The average size of a partition's chunks near an offset. */
  chunkBytes(topicId: number, partition: number, offset: number): number {
    return this.#replica.log.reader.chunkBytes(topicId, partition, offset);
  }

  /** The first offset of a partition that is on the disks. Readable records below it are only in the bucket. */
  localStart(topicId: number, partition: number): number {
    const packedEnd = this.#replica.state.byId(topicId)?.packedEnd[partition] ?? 0;
    return Math.max(this.#startOf(topicId, partition), packedEnd);
  }

  /** Whether the record at an offset is readable, but only from the bucket. */
  isCold(topicId: number, partition: number, offset: number): boolean {
    const packedEnd = this.#replica.state.byId(topicId)?.packedEnd[partition] ?? 0;
    return offset < packedEnd && offset >= this.#startOf(topicId, partition);
  }

  /**
   * Reads records of a partition. Returns them directly, without a promise, when they are in memory, and a `ColdWait` when they
   * must come from the bucket. No records means that they were deleted. Rejects with `DamagedRecords`.
   */
  read(request: RecordRead): RecordBatch | Promise<RecordBatch> {
    const { topicId, partition, offset } = request;
    const settle = (batch: RecordSet["batches"][number]): RecordBatch | Promise<RecordBatch> =>
      batch instanceof DamagedRecords ? Promise.reject(batch) : (batch ?? this.read(request));
    if (!this.isCold(topicId, partition, offset)) {
      const set = this.readSet([request], request);
      return set instanceof Promise
        ? set.then(({ batches }) => settle(batches[0]))
        : settle(set.batches[0]);
    }
    const begun = orDamage(() => this.#begin(request, true));
    if (!("batchOf" in begun)) return settle(begun);
    const slices = this.cold.read(request);
    const end = (found: readonly RecordSlice[]) => settle(orDamage(() => begun.batchOf(found)));
    if (!(slices instanceof Promise)) return end(slices);
    return coldWait(slices).then(end, (error: unknown) => {
      if (this.isCold(topicId, partition, offset)) throw error;
      return end([]);
    });
  }

  /** Reads different partitions in one pass over the log. Each call gets on with one at least, but leaves out those in the bucket. */
  readSet(requests: readonly RecordRead[], limits: ReadLimits): RecordSet | Promise<RecordSet> {
    const batches: RecordSet["batches"][number][] = requests.map(() => undefined);
    const pending: (readonly [number, Pending])[] = [];
    let [isAtHand, left] = [false, limits.maxBytes];
    for (const [i, request] of requests.entries()) {
      if (left <= 0) break;
      if (this.isCold(request.topicId, request.partition, request.offset)) continue;
      const begun = orDamage(() => this.#begin(request, false));
      if ("batchOf" in begun) pending.push([i, begun]);
      else {
        [batches[i], isAtHand] = [begun, true];
        if ("slices" in begun) for (const { start, end } of begun.slices) left -= end - start;
      }
    }
    // What is at hand would not outlast a wait for the disk.
    if (isAtHand || pending.length === 0) return { batches, passedBytes: 0 };
    const set = this.#replica.log.reader.readSet(
      pending.map(([, { range }]) => range),
      limits,
    );
    const end = ({ found, passedBytes }: Awaited<typeof set>): RecordSet => {
      for (const [at, [i, { batchOf }]] of pending.entries()) {
        const slices = found[at];
        batches[i] =
          slices === undefined || slices instanceof DamagedRecords
            ? slices
            : orDamage(() => batchOf(slices));
      }
      return { batches, passedBytes };
    };
    return set instanceof Promise ? set.then(end) : end(set);
  }

  /** The partition that a produce with this key would choose. */
  partitionOfKey(topicId: number, key: Uint8Array): number {
    const topic = this.#replica.state.byId(topicId);
    return topic ? choosePartition(key, topic.partitions, topic.settings.partitioner) : 0;
  }

  #begin(request: RecordRead, isCold: boolean): RecordBatch | Pending {
    const { topicId, partition, offset, maxRecords, maxBytes } = request;
    const topic = this.#replica.state.byId(topicId);
    if (topic?.mode === "rocket") {
      const { startOffset, nextOffset } = this.#rocket.range(topic, partition);
      return { slices: this.#rocket.read(request), startOffset, nextOffset };
    }
    const startOffset = topic?.startOffset[partition] ?? 0;
    const ends = request.includesOpen === true ? topic?.writtenOffset : topic?.nextOffset;
    const nextOffset = ends?.[partition] ?? 0;
    // Packs have holes for aborted records, but not for those of a transaction that a repair has aborted later.
    const ranges = topic?.ranges.get(partition);
    const holeEnd = Math.min(nextOffset, offset + SLICE_OFFSETS_MAX);
    const isLocal = offset >= startOffset && !isCold;
    const behind = isLocal ? (ranges?.abortedTo(offset, holeEnd) ?? offset) : offset;
    if (behind > offset)
      return { slices: [holeSlice(offset, behind - offset, 0)], startOffset, nextOffset };
    const { transactions } = this.#replica.state;
    const { forgotten } = transactions;
    const { opened } = this.#replica.log.reader;
    const { generation } = opened;
    // What was opened from a local file may have aborted records, whose ranges are forgotten once they are packed.
    const place = isCold ? -partitionKey(topicId, partition) : partitionKey(topicId, partition);
    const visible = (found: readonly RecordSlice[]): RecordBatch => {
      const committed = ranges === undefined ? found : committedOf(found, ranges, nextOffset);
      return {
        slices: opened.open(place, committed, request, generation),
        // It may have risen during the read.
        startOffset: Math.max(startOffset, this.#startOf(topicId, partition)),
        nextOffset,
      };
    };
    const kept = offset < nextOffset ? opened.find(place, request) : undefined;
    if (kept !== undefined) return visible(kept);
    const batchOf: Pending["batchOf"] = (found) => {
      if (isCold) return visible(found);
      const isReleased = topic !== undefined && transactions.forgotten > forgotten;
      if (isReleased && offset < releasedEndOf(topic, partition)) return undefined;
      // Aborted ranges are forgotten once their records are deleted or packed.
      const isUnsure = ranges !== undefined && offset < this.localStart(topicId, partition);
      if (found.length > 0 && !isUnsure) return visible(found);
      // Callers take an empty result for a deletion. But the records may have moved to a pack during the disk read.
      if (this.isCold(topicId, partition, offset)) return undefined;
      if (offset < nextOffset) this.#replica.peerRepair.gaps.refuse(place, offset);
      return visible([]);
    };
    const range = {
      topicId,
      partition,
      offset,
      endOffset: nextOffset,
      maxRecords,
      maxBytes,
      countsStored: request.keepsBatch !== undefined,
      mayCutChunks: true,
      mayHaveHoles: topic?.settings.mayHaveHoles,
    };
    return { range, batchOf };
  }

  #startOf(topicId: number, partition: number): number {
    return this.#replica.state.byId(topicId)?.startOffset[partition] ?? 0;
  }
}

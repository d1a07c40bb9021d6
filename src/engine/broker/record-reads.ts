// Reads the records of a partition from wherever they are: the memory of a rocket (in-memory) topic, the log, or packs in the bucket.

import { opened } from "../../base/model/batches/open.ts";
import { ColdFailure, coldWait } from "../../base/model/cold-reads.ts";
import { hideAborted, holeSlice } from "../../base/model/holes.ts";
import { type RecordSlice, SLICE_OFFSETS_MAX } from "../../base/model/record.ts";
import { type OpeningRead, type PassedRecords, partitionKey } from "../log/mod.ts";
import type { Replica } from "../replica/mod.ts";
import {
  abortedCountOf,
  recordCountOf,
  releasedEndOf,
  storedBytesOf,
  type Topic,
} from "../topics/mod.ts";
import type { RecordBatch } from "./record-batch.ts";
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
  /** Receives records of other partitions that lie in the log entries being read, which saves reading them again. Only the log has such. */
  readonly passed?: PassedRecords | undefined;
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

  /** See `Broker.partition`. */
  range(topicId: number, partition: number): ReturnType<RocketTopics["range"]> {
    const topic = this.#replica.state.byId(topicId);
    if (topic?.mode === "rocket") return this.#rocket.range(topic, partition);
    return {
      startOffset: topic?.startOffset[partition] ?? 0,
      nextOffset: topic?.nextOffset[partition] ?? 0,
      bytes: topic === undefined ? 0 : storedBytesOf(topic, partition),
    };
  }

  /** See `Broker.recordCount`. */
  count(topicId: number, partition: number, from: number, to: number): number {
    const topic = this.#replica.state.byId(topicId);
    if (topic?.mode === "sealed") return recordCountOf(topic, partition, from, to);
    const { startOffset, nextOffset } = this.range(topicId, partition);
    return Math.max(0, Math.min(to, nextOffset) - Math.max(from, startOffset));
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

  /** See `Broker.read`. */
  read(request: RecordRead): RecordBatch | Promise<RecordBatch> {
    const { topicId, partition, offset } = request;
    const topic = this.#replica.state.byId(topicId);
    if (topic?.mode === "rocket") {
      const { startOffset, nextOffset } = this.#rocket.range(topic, partition);
      return { slices: this.#rocket.read(request), startOffset, nextOffset };
    }
    const startOffset = topic?.startOffset[partition] ?? 0;
    const ends = request.includesOpen === true ? topic?.writtenOffset : topic?.nextOffset;
    const nextOffset = ends?.[partition] ?? 0;
    const isCold = this.isCold(topicId, partition, offset);
    // Packs have holes for aborted records, but not for those of a transaction that a repair has aborted later.
    const ranges = topic?.ranges.get(partition);
    const holeEnd = Math.min(nextOffset, offset + SLICE_OFFSETS_MAX);
    const isLocal = offset >= startOffset && !isCold;
    const behind = isLocal ? (ranges?.abortedTo(offset, holeEnd) ?? offset) : offset;
    if (behind > offset)
      return { slices: [holeSlice(offset, behind - offset, 0)], startOffset, nextOffset };
    const { transactions } = this.#replica.state;
    const { forgotten } = transactions;
    const { reader } = this.#replica.log;
    const { generation } = reader.opened;
    // What was opened from a local file may have aborted records, whose ranges are forgotten once they are packed.
    const place = isCold ? -partitionKey(topicId, partition) : partitionKey(topicId, partition);
    const slices =
      (offset < nextOffset ? reader.opened.find(place, request) : undefined) ??
      (isCold
        ? this.cold.read(request)
        : reader.read({
            ...request,
            passed: request.passed && topic && this.#onlyVisible(topic, request.passed),
            endOffset: nextOffset,
            countsStored: request.keepsBatch !== undefined,
            mayCutChunks: true,
            mayHaveHoles: topic?.settings.mayHaveHoles,
          }));
    const visible = (found: readonly RecordSlice[]): readonly RecordSlice[] => {
      const committed =
        ranges === undefined
          ? found
          : found
              .filter(({ baseOffset }) => baseOffset < nextOffset)
              .map((slice) => hideAborted(slice, ranges, nextOffset));
      return reader.opened.open(place, committed, request, generation);
    };
    if (!(slices instanceof Promise)) return { slices: visible(slices), startOffset, nextOffset };
    // The partition's start offset may have risen during the read, so return the current start offset.
    const batchOf = (found: readonly RecordSlice[]): RecordBatch => ({
      slices: visible(found),
      startOffset: Math.max(startOffset, this.#startOf(topicId, partition)),
      nextOffset,
    });
    if (!isCold)
      return slices.then((found) => {
        if (
          transactions.forgotten > forgotten &&
          topic !== undefined &&
          offset < releasedEndOf(topic, partition)
        )
          return this.read(request);
        // Aborted ranges are forgotten once their records are deleted or packed.
        const isUnsure = ranges !== undefined && offset < this.localStart(topicId, partition);
        if (found.length > 0 && !isUnsure) return batchOf(found);
        // Callers take an empty result for a deletion. But the records may have moved to a pack during the disk read.
        return this.isCold(topicId, partition, offset) ? this.read(request) : batchOf([]);
      });
    return coldWait(slices).then(batchOf, (error: unknown) => {
      if (this.isCold(topicId, partition, offset)) throw error;
      return batchOf([]);
    });
  }

  /** Passes on only batches that every reader may see whole. Below the local start it is unknown which records are aborted. */
  #onlyVisible(topic: Topic, passed: PassedRecords): PassedRecords {
    const { transactions } = this.#replica.state;
    const { forgotten } = transactions;
    return {
      wants: (partition, baseOffset, count) =>
        passed.wants(partition, baseOffset, count) &&
        transactions.forgotten === forgotten &&
        baseOffset >= this.localStart(topic.id, partition) &&
        baseOffset + count <= (topic.nextOffset[partition] ?? 0) &&
        abortedCountOf(topic, partition, baseOffset, baseOffset + count) === 0,
      take: (partition, slice) => passed.take(partition, opened(slice)),
    };
  }

  #startOf(topicId: number, partition: number): number {
    return this.#replica.state.byId(topicId)?.startOffset[partition] ?? 0;
  }
}

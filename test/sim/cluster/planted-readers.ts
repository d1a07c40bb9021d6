// Planted bugs in the readers of a log with transactions. Each reader has its own way to the records, so each can fail alone.

import { AbortedRuns } from "../../../src/base/model/holes.ts";
import { ReadAhead } from "../../../src/engine/broker/queues/read-ahead.ts";
import { RecordReads } from "../../../src/engine/broker/record-reads.ts";
import { SegmentReader } from "../../../src/engine/log/read/segment-reader.ts";
import { TransactionTally } from "../../../src/engine/log/repair/transaction-tally.ts";
import { replace, type Stall } from "./replace.ts";

const { read, readSet } = RecordReads.prototype;
const { at } = ReadAhead.prototype;

/** The bugs by name. */
export const READER_BUGS = {
  /** A read of a set returns the records of all partitions but the first as they are in the file. */
  set_records_unhidden: {
    plant: () => {
      const { readSet: readFiles } = SegmentReader.prototype;
      let stored: ReturnType<typeof readFiles> | undefined;
      return [
        replace(SegmentReader.prototype, {
          readSet(...request) {
            stored = readFiles.apply(this, request);
            return stored;
          },
        }),
        replace(RecordReads.prototype, {
          readSet(requests, limits) {
            stored = undefined;
            const set = readSet.call(this, requests, limits);
            const { found = [] } = (stored ?? {}) as Partial<Awaited<ReturnType<typeof readFiles>>>;
            if (set instanceof Promise || found.length !== requests.length) return set;
            const batches = set.batches.map((batch, i) => {
              const slices = found[i];
              const isRead = batch !== undefined && "slices" in batch && Array.isArray(slices);
              return i > 0 && isRead ? { ...batch, slices } : batch;
            });
            return { ...set, batches };
          },
        }),
      ];
    },
  },
  /** A work queue assumes that every offset has a record. */
  queue_leases_holes: {
    plant: () => [
      replace(ReadAhead.prototype, {
        at(...place) {
          const found = at.apply(this, place);
          return "holeEnd" in found ? { keyHash: 0, notBeforeMs: 0 } : found;
        },
      }),
    ],
  },
  /** Compaction by key lets an aborted record replace a committed one. */
  aborted_record_replaces: {
    plant: () => [replace(AbortedRuns.prototype, { has: () => false })],
  },
  /** A read gets nothing if only aborted records are left, so a consumer never reaches the end. */
  aborted_end_not_passed: {
    plant: () => [
      replace(RecordReads.prototype, {
        read(request) {
          const { topicId, partition, offset } = request;
          const range = this.range(topicId, partition);
          const isRest = this.count(topicId, partition, offset, range.nextOffset) === 0;
          return isRest ? { ...range, slices: [] } : read.call(this, request);
        },
      }),
    ],
  },
  /** An export knows nothing of transactions. */
  aborted_records_exported: {
    plant: () => [replace(TransactionTally.prototype, { uncommitted: () => undefined })],
  },
} satisfies Record<string, Stall>;

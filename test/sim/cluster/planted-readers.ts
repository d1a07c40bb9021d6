// Planted bugs in the readers of a log with transactions. Each reader has its own way to the records, so each can fail alone.

import { AbortedRuns } from "../../../src/base/model/holes.ts";
import { UnseenRecords } from "../../../src/engine/broker/queues/unseen.ts";
import { type RecordRead, RecordReads } from "../../../src/engine/broker/record-reads.ts";
import { SegmentReader } from "../../../src/engine/log/read/segment-reader.ts";
import { TransactionTally } from "../../../src/engine/log/repair/transaction-tally.ts";
import { replace, type Stall } from "./replace.ts";

const { read } = RecordReads.prototype;
const { at } = UnseenRecords.prototype;

/** The bugs by name. */
export const READER_BUGS = {
  /** A statement takes the records that its read passes in other partitions as they are in the file. */
  passed_records_unhidden: {
    plant: () => {
      const { read: readFiles } = SegmentReader.prototype;
      let passed: RecordRead["passed"];
      return [
        replace(RecordReads.prototype, {
          read(request) {
            passed = request.passed;
            using _ = {
              [Symbol.dispose]: () => {
                passed = undefined;
              },
            };
            return read.call(this, request);
          },
        }),
        replace(SegmentReader.prototype, {
          read(request) {
            return readFiles.call(this, { ...request, passed });
          },
        }),
      ];
    },
  },
  /** A work queue assumes that every offset has a record. */
  queue_leases_holes: {
    plant: () => [
      replace(UnseenRecords.prototype, {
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

// The types of what reads of records return.

import type { DamagedRecords } from "../../base/lib/fatal.ts";
import type { RecordSlice } from "../../base/model/record.ts";

/** The records that `RecordReads.read` returns. The bytes are valid only until the caller's next `await`: encode them at once. */
export interface RecordBatch {
  readonly slices: readonly RecordSlice[];
  /** The partition's readable offset range at the time of the read. */
  readonly startOffset: number;
  readonly nextOffset: number;
}

/** The result of a read of several partitions, valid as long as a `RecordBatch`. */
export interface RecordSet {
  /** For each partition its records, their damage, or undefined if it must be asked for again. */
  readonly batches: readonly (RecordBatch | DamagedRecords | undefined)[];
  /** Bytes of the log that the read has looked at in vain. */
  readonly passedBytes: number;
}

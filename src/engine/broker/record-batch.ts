// The type of the records that a read of a partition returns.

import type { RecordSlice } from "../../base/model/record.ts";

/** The records that `Broker.read` returns. The bytes are valid only until the caller's next `await`: encode them at once. */
export interface RecordBatch {
  readonly slices: readonly RecordSlice[];
  /** The partition's readable offset range at the time of the read. */
  readonly startOffset: number;
  readonly nextOffset: number;
}

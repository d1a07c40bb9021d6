// The records that a read returns.

import type { RecordSlice } from "../model/record.ts";

/** Result of `read`. The bytes are valid until the caller's next `await`: encode them at once. */
export interface RecordBatch {
  readonly slices: readonly RecordSlice[];
  /** The partition's readable offset range at the time of the read. */
  readonly startOffset: number;
  readonly nextOffset: number;
}

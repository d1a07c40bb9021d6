// Walks over the records of a partition in steps, each of which waits for its turn to read.

import { assert } from "../../base/lib/assert.ts";
import { isBatch } from "../../base/model/batches/whole.ts";
import { RecordCursor, type RecordSlice } from "../../base/model/record.ts";
import type { RecordBatch } from "../../engine/broker/mod.ts";
import type { ColdPartitions, HeldTopic } from "../serving/mod.ts";
import type { Call } from "./api.ts";
import { SCAN_STEP_BYTES } from "./tuning.ts";

/** What to read, and who takes it. */
export interface Scan {
  readonly topic: HeldTopic;
  readonly partition: number;
  readonly from: number;
  readonly to: number;
  /** See `RecordRead`. */
  readonly includesOpen?: boolean;
  /** Takes a record, whose bytes are valid only during the call. False ends the scan. */
  visit(cursor: RecordCursor): boolean;
  /** For a scan that can take whole batches: which it `wants`, and their `visit`. All others are opened. */
  readonly batches?: Readonly<Record<"wants" | "visit", (batch: RecordSlice) => boolean>>;
  /** Called before each step: about how many more bytes are wanted. 0 ends the scan. */
  bytesWanted(): number;
  /** If set, the scan ends where it would have to wait for the bucket. */
  readonly cold?: ColdPartitions;
}

const cursor = new RecordCursor();

/**
 * Reads records until `to`, until retention overtakes the scan, or until the client leaves. Resolves to an offset below which
 * no record is left. Rejects with `DamagedRecords` or `Overtaken`.
 */
export async function scanRecords(call: Call, scan: Scan): Promise<number> {
  const { topic, partition, to, includesOpen, batches } = scan;
  const { reading } = call.serving;
  let offset = scan.from;
  const visitRecords = (slice: RecordSlice): boolean => {
    cursor.open(slice).skipTo(offset);
    while (cursor.next()) if (cursor.offset >= to || !scan.visit(cursor)) return false;
    assert(!cursor.isBroken, `Records at ${slice.baseOffset} of ${topic.name} must be readable`);
    return true;
  };
  /** Returns whether the scan goes on. */
  const take = ({ slices, startOffset }: RecordBatch): boolean => {
    const before = offset;
    if (startOffset > offset) return false;
    for (const slice of slices) {
      if (batches !== undefined && isBatch(slice)) {
        if (slice.baseOffset >= to || !batches.visit(slice)) return false;
      } else if (!visitRecords(slice)) return false;
      offset = Math.max(offset, slice.baseOffset + slice.count);
    }
    return offset > before;
  };
  const step = (): boolean | Promise<boolean> => {
    const maxBytes = Math.min(SCAN_STEP_BYTES, scan.bytesWanted());
    const { startOffset, nextOffset } = topic.partition(partition);
    const end = includesOpen === true ? topic.writtenOffset(partition) : nextOffset;
    if (maxBytes <= 0 || offset < startOffset || offset >= end) return false;
    const request = {
      partition,
      offset,
      maxRecords: to - offset,
      maxBytes,
      includesOpen,
      keepsBatch: batches?.wants,
    };
    const batch = scan.cold === undefined ? topic.read(request) : scan.cold.read(topic, request);
    if (batch === undefined) return false;
    return batch instanceof Promise
      ? batch.then((records) => reading.count(() => take(records)))
      : take(batch);
  };
  while (offset < to && !call.signal.aborted && (await reading.run(step)));
  return Math.min(offset, to);
}

// Builds the data of a chunk that is a whole batch.

import { assert } from "../../src/base/lib/assert.ts";
import { batchBytesAt } from "../../src/base/model/batches/whole.ts";
import { readHeader } from "../../src/server/kafka/batches/batch-check.ts";
import { StoredForm } from "../../src/server/kafka/batches/stored-form.ts";
import { encodeBatch } from "./kafka-batch.ts";

const RULES = {
  recordBytesMax: Infinity,
  keepsEventTime: true,
  needsKeys: false,
  codec: 0,
  wholeBytesMin: 0,
};

/** An uncompressed batch of any size, as the log stores it. */
export function wholeBatch(values: readonly Uint8Array[]): Uint8Array {
  const batch = encodeBatch(values.map((value) => ({ value, timeMs: 1 })));
  const stored = new StoredForm().of(readHeader(batch), undefined, RULES);
  assert(batchBytesAt(stored, 0) > 0, "The batch must stay whole");
  return stored;
}

/** A whole batch that does not open, although the log gives it a valid checksum: its last record is longer than it says. */
export function unreadableBatch(values: readonly Uint8Array[]): Uint8Array {
  const stored = wholeBatch(values);
  stored[stored.length - 1] = 0x7e;
  return stored;
}

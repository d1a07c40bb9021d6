// Reads records for the processes that run queries.

import { limits } from "../../base/config/mod.ts";
import type { ByteWriter } from "../../base/lib/bytes.ts";
import type { PassedRecords, RecordBatch } from "../../engine/broker/mod.ts";
import type { putSlice, WantedRecords } from "../../query/runner/mod.ts";
import type { HeldTopic } from "./held-topic.ts";
import type { ServingParts } from "./parts.ts";

/** A chunk for a query process, and how records are put into it. */
interface Chunk {
  readonly into: ByteWriter;
  readonly put: typeof putSlice;
}

/** Writes the records that a query process asked for into a chunk. Writes nothing when there are none. Rejects with `Overtaken`. */
export async function readChunk(
  { reading }: ServingParts,
  topic: HeldTopic,
  { partition, offset, bytes = limits.QUERY_CHUNK_BYTES, others }: WantedRecords,
  { into, put }: Chunk,
): Promise<void> {
  const passed = passedInto({ into, put }, new Map(others));
  const take = ({ slices }: RecordBatch): undefined => {
    for (const slice of slices) put(into, partition, slice);
  };
  const read = (): undefined | Promise<undefined> => {
    const from = Math.max(offset, topic.partition(partition).startOffset);
    const batch = topic.read({
      partition,
      offset: from,
      maxRecords: Number.MAX_SAFE_INTEGER,
      maxBytes: bytes,
      passed,
    });
    if (!(batch instanceof Promise)) return take(batch);
    return batch.then((records) => {
      if (records.slices.length > 0) return reading.count(() => take(records));
      // An empty chunk ends the partition for the query, but a deletion during the read may have left later records.
      return records.startOffset > from ? reading.count(read) : undefined;
    });
  };
  await reading.run(read);
}

/** Collects records of other partitions that a log read comes across, if the query needs them next. @param nexts The next offsets by partition. */
const passedInto = ({ into, put }: Chunk, nexts: Map<number, number>): PassedRecords => ({
  wants: (partition, baseOffset, count) => {
    const next = nexts.get(partition);
    const isNext = next !== undefined && baseOffset <= next && next < baseOffset + count;
    return isNext && into.length < limits.QUERY_PASSED_BYTES;
  },
  take: (partition, slice) => {
    nexts.set(partition, slice.baseOffset + slice.count);
    put(into, partition, slice);
  },
});

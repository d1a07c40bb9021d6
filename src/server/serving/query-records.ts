// Reads records for the processes that run queries.

import { limits } from "../../base/config/mod.ts";
import type { ByteWriter } from "../../base/lib/codecs/bytes.ts";
import type { putSlice, WantedRecords } from "../../query/runner/mod.ts";
import type { ServingDependencies } from "./dependencies.ts";
import { type PinnedSet, PinnedTopic, type SetRead } from "./pinned-topic.ts";

/** A chunk for a query process, and how records are put into it. */
interface Chunk {
  readonly into: ByteWriter;
  readonly put: typeof putSlice;
}

/**
 * Writes the records that a query process asked for into a chunk, and those of its other partitions that the same reads find.
 * Writes none of its partition only when that has none. Rejects with `DamagedRecords` or `Overtaken`.
 */
export async function readChunk(
  { reading }: ServingDependencies,
  topic: PinnedTopic,
  { partition, offset, bytes = limits.QUERY_CHUNK_BYTES, others }: WantedRecords,
  { into, put }: Chunk,
): Promise<void> {
  const maxRecords = Number.MAX_SAFE_INTEGER;
  const readOf = (of: number, from: number): SetRead => {
    const first = Math.max(from, topic.partition(of).startOffset);
    return { topic, partition: of, offset: first, maxRecords, maxBytes: bytes };
  };
  let rest = others;
  /** Returns whether the partition has its answer. */
  const take = (own: SetRead, { batches: [batch, ...more] }: PinnedSet): boolean => {
    if (batch instanceof Error) throw batch;
    for (const slice of batch?.slices ?? []) put(into, partition, slice);
    for (const [i, [other]] of rest.entries()) {
      const found = more[i];
      if (found === undefined || found instanceof Error) continue;
      for (const slice of found.slices) put(into, other, slice);
    }
    const hasRoom = into.length < limits.QUERY_REPLY_BYTES;
    rest = rest.filter((_, i) => hasRoom && more[i] === undefined);
    if (batch === undefined) return false;
    // An empty chunk ends the partition for the query, but a deletion during the read may have left later records.
    return batch.slices.length > 0 || batch.startOffset <= own.offset;
  };
  const step = (): boolean | Promise<boolean> => {
    const own = readOf(partition, offset);
    rest = rest.filter(([other, from]) => from >= topic.localStart(other));
    const reads = [own, ...rest.map(([other, from]) => readOf(other, from))];
    const set = PinnedTopic.readSet(reads, { maxRecords, maxBytes: limits.QUERY_REPLY_BYTES });
    return set instanceof Promise
      ? set.then((found) => reading.count(() => take(own, found)))
      : take(own, set);
  };
  while (!(await reading.run(step)));
}

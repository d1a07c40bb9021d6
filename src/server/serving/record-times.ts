// Finds the time from which a request reads, and the timestamp of the record at an offset.

import { fail, type Result, succeed } from "../../base/lib/result.ts";
import { type PastTime, resolveTime } from "../../base/lib/text/time-text.ts";
import { isBatch, keepsEveryBatch } from "../../base/model/batches/whole.ts";
import { ColdFailure, isColdWait } from "../../base/model/cold-reads.ts";
import type { Refusal } from "../../base/model/errors.ts";
import { invalidParameter } from "../../base/model/invalid-parameter.ts";
import { RecordCursor } from "../../base/model/record.ts";
import type { RecordBatch } from "../../engine/broker/mod.ts";
import type { ServingDependencies } from "./dependencies.ts";
import { Overtaken, type PinnedTopic } from "./pinned-topic.ts";

/** The request parameters that set the time from which records are read. */
interface Since {
  /** The time from which records are read. */
  readonly since?: PastTime | undefined;
  /** The time from which records are read, as Unix time in milliseconds. */
  readonly since_ms?: number | undefined;
  readonly offset?: number | undefined;
}

/** The Unix time in milliseconds from which a request reads records; undefined when it has neither `since` nor `since_ms`. */
export function sinceOf(
  { broker }: ServingDependencies,
  { since, since_ms: sinceMs, offset }: Since,
): Result<number | undefined, Refusal> {
  if (since === undefined && sinceMs === undefined) return succeed(undefined);
  const timeMs = since === undefined ? sinceMs : resolveTime(since, broker.now());
  if (offset !== undefined || (since !== undefined && sinceMs !== undefined))
    return fail(invalidParameter("since", timeMs, "excludes offset, and since excludes since_ms"));
  return succeed(timeMs);
}

const cursor = new RecordCursor();

/**
 * When the first record from an offset on was appended; undefined when it cannot be read from the disk. The offset must be in
 * the readable range. Rejects with `ColdFailure` or `Overtaken`.
 */
export function timeAt(
  { reading }: ServingDependencies,
  topic: PinnedTopic,
  partition: number,
  offset: number,
): Promise<number | undefined> {
  return Promise.try(() => reading.run(() => readTime(topic, partition, offset))).catch(
    (error: unknown) => {
      if (error instanceof ColdFailure || error instanceof Overtaken) throw error;
      // Ignore a damaged record when only its timestamp is needed: a client that consumes the record gets the error.
      return undefined;
    },
  );
}

/** Like `timeAt`, but never waits for the bucket, and rejects only with `Overtaken`. Until a cold record is cached, the oldest local one stands in for it. */
export function localTimeAt(
  { reading }: ServingDependencies,
  topic: PinnedTopic,
  partition: number,
  offset: number,
): Promise<number | undefined> {
  const read = Promise.try(() =>
    reading.run(() => {
      const time = readTime(topic, partition, offset);
      if (!isColdWait(time)) return time;
      Promise.resolve(time).catch(() => undefined);
      return readTime(topic, partition, topic.localStart(partition));
    }),
  );
  return read.catch((error: unknown) => {
    if (error instanceof Overtaken) throw error;
    return undefined;
  });
}

function readTime(
  topic: PinnedTopic,
  partition: number,
  offset: number,
): number | undefined | Promise<number | undefined> {
  const timeOf = ({ slices, nextOffset }: RecordBatch): ReturnType<typeof readTime> => {
    for (const slice of slices) {
      // The records of a whole batch share one append time.
      if (isBatch(slice)) return slice.timestampMs;
      if (cursor.open(slice).skipTo(offset).next()) return cursor.timestampMs;
    }
    // The read has spent its budget on holes. The next record is no older than the last of them.
    const last = slices.at(-1);
    if (last?.timestampMs !== 0) return last?.timestampMs;
    // An aborted range is skipped without reading it, so its time is unknown.
    const behind = last.baseOffset + last.count;
    return behind < nextOffset ? readTime(topic, partition, behind) : undefined;
  };
  const batch = topic.read({
    partition,
    offset,
    maxRecords: 1,
    maxBytes: 1,
    keepsBatch: keepsEveryBatch,
  });
  return batch instanceof Promise ? batch.then(timeOf) : timeOf(batch);
}

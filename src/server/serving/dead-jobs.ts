// Pages through the dead jobs of a queue by the time of their death, over all partitions of its dead-letter topic.

import { limits } from "../../base/config/mod.ts";
import { DamagedRecords } from "../../base/lib/fatal.ts";
import { type Result, succeed } from "../../base/lib/result.ts";
import { ColdFailure } from "../../base/model/cold-reads.ts";
import type { Refusal } from "../../base/model/errors.ts";
import { packedCopyOf } from "../../base/model/packed-headers.ts";
import type { Job, Letters, RecordBatch } from "../../engine/broker/mod.ts";
import { type Browse, browse, endOf, isAtStart, type Source } from "./browse.ts";
import type { ServingDependencies } from "./dependencies.ts";
import type { Grant } from "./grant.ts";
import type { PinnedRead, PinnedTopic } from "./pinned-topic.ts";
import { findReadable } from "./topic-access.ts";

/** A page to read. `from` is the `next` of the page before. */
interface Wanted<T> {
  readonly from: readonly number[] | undefined;
  readonly limit: number;
  /** Copies what the page needs of a job, which must be small; undefined leaves the job out. */
  readonly keep: (job: Job) => T | undefined;
}

/** `next` has an offset for each partition, and is undefined on the last page. */
interface Page<T> {
  readonly items: readonly T[];
  readonly next?: readonly number[] | undefined;
}

/** Reads a page, the newest job first. It may be short after a long search. Rejects like `browse`. */
export async function newestDeadJobs<T>(
  services: ServingDependencies,
  grant: Grant,
  queue: { readonly topic: string; readonly group: string },
  { from, limit, keep }: Wanted<T>,
): Promise<Result<Page<T>, Refusal>> {
  const found = services.broker.queues.letters(queue.topic, queue.group);
  if (!found.ok) return found;
  const letters = found.value;
  if (letters === undefined) return succeed({ items: [] });
  const held = findReadable(services, grant, letters.topic, 0);
  if (!held.ok) return held;
  if (held.value === undefined) return succeed({ items: [] });
  const source = { topic: unpassed(held.value, letters), reading: services.reading };
  const lateMs = performance.now() + limits.JOB_SEARCH_MS_MAX;
  const end = endOf(held.value);
  const request: Browse<T> = {
    from: from === undefined ? end : new Map(end.keys().map((at) => [at, from[at] ?? 0])),
    isBackward: true,
    limit,
    keep: (cursor, partition) => {
      const record = { ...packedCopyOf(cursor), timestampMs: cursor.timestampMs };
      const job = letters.jobOf({ partition, offset: cursor.offset }, record);
      return job && keep(job);
    },
    isSpent: () => performance.now() > lateMs,
  };
  const { items, to } = await browse(source, request);
  // A look ahead, so that the last page is never empty.
  const ahead = await browse(source, { ...request, from: to, limit: 1 });
  if (ahead.items.length > 0) return succeed({ items, next: [...to.values()] });
  return succeed({ items, next: isAtStart(source, ahead.to) ? undefined : [...ahead.to.values()] });
}

/** The topic without the letters that a redrive has passed. */
const unpassed = (topic: PinnedTopic, letters: Letters): Source["topic"] => ({
  name: topic.name,
  partition: (at) => ({ ...topic.partition(at), startOffset: letters.firstOffset(at) }),
  read: (request) => readIntact(topic, request),
});

/** Damaged records count as missing: they must not hide the other jobs. */
export function readIntact(
  topic: PinnedTopic,
  request: PinnedRead,
): RecordBatch | Promise<RecordBatch> {
  const batch = topic.read(request);
  if (!(batch instanceof Promise)) return batch;
  return batch.catch((error: unknown): RecordBatch => {
    if (!(error instanceof DamagedRecords) || error instanceof ColdFailure) throw error;
    const startOffset = error.nextOffset ?? request.offset + 1;
    return { ...topic.partition(request.partition), slices: [], startOffset };
  });
}

// Searches the jobs of several work queues in the order of their times. It pages through their topics as if they were one.

import { limits } from "../../base/config/mod.ts";
import { fail, type Result, succeed } from "../../base/lib/result.ts";
import type { Refusal } from "../../base/model/errors.ts";
import { invalidParameter } from "../../base/model/invalid-parameter.ts";
import { packedHeadersOf } from "../../base/model/packed-headers.ts";
import type { RecordCursor } from "../../base/model/record.ts";
import type { Job, JobLens, SearchedState } from "../../engine/broker/mod.ts";
import { browse, type Source } from "./browse.ts";
import { readIntact } from "./dead-jobs.ts";
import type { ServingDependencies } from "./dependencies.ts";
import type { Grant } from "./grant.ts";
import type { PinnedTopic } from "./pinned-topic.ts";
import { findTopic } from "./topic-access.ts";

/** A page to read. `from` is the `next` of the page before. */
interface Wanted<T> {
  readonly topics: readonly string[];
  readonly group: string;
  readonly state: SearchedState;
  readonly from?: readonly number[] | undefined;
  readonly limit: number;
  /** A cheap first test of a record. */
  readonly matches?: (cursor: RecordCursor) => boolean;
  /** Copies what the page needs of a job; undefined leaves it out. */
  readonly keep: (job: Job, topic: string) => T | undefined;
}

/** `searched` counts the offsets that the page covers, and `left` those after it. */
interface SearchedJobs<T> {
  readonly items: readonly T[];
  readonly next: readonly number[];
  readonly searched: number;
  readonly left: number;
  readonly reachedMs: number | undefined;
}

/** A partition that is read, and the queues whose jobs it has. */
interface Part {
  readonly held: PinnedTopic;
  readonly partition: number;
  readonly lenses: readonly [JobLens, ...JobLens[]];
}

/** Reads a page: dead and settled jobs newest first, the others oldest first. Rejects like `browse`. */
export async function searchJobs<T>(
  services: ServingDependencies,
  grant: Grant,
  wanted: Wanted<T>,
): Promise<Result<SearchedJobs<T>, Refusal>> {
  const found = partsOf(services, grant, wanted);
  if (!found.ok) return found;
  const [parts, { state, from, limit, matches, keep }] = [found.value, wanted];
  if (from !== undefined && from.length !== parts.length)
    return fail(invalidParameter("after", "set", "must be the next_after of the same search"));
  const isBackward = state === "dead" || state === "settled";
  const topic = asOneTopic(parts);
  const ranges = parts.map((_, at) => topic.partition(at));
  const leftAt = (position: readonly number[]): number =>
    ranges.reduce((sum, { startOffset: start, nextOffset: end }, at) => {
      const offset = Math.min(end, Math.max(start, position[at] ?? 0));
      return sum + Math.max(0, isBackward ? offset - start : end - offset);
    }, 0);
  const begin = from ?? ranges.map((one) => (isBackward ? one.nextOffset : one.startOffset));
  const lateMs = performance.now() + limits.JOB_SEARCH_STEP_MS;
  const { items, to, reachedMs } = await browse<T>(
    { topic, reading: services.reading },
    {
      from: new Map(begin.entries()),
      isBackward,
      areHolesCostly: true,
      limit,
      keep: (cursor, at) => {
        if (matches?.(cursor) === false) return undefined;
        const { lenses, partition } = parts[at] as Part;
        for (const lens of lenses) {
          const metadata = lens.metadataOf(cursor, partition);
          if (metadata === undefined) continue;
          return keep(Object.assign(metadata, { record: viewOf(cursor) }), lens.queueTopic);
        }
        return undefined;
      },
      isSpent: () => performance.now() > lateMs,
    },
  );
  const next = [...to.values()];
  return succeed({
    items,
    next,
    reachedMs,
    searched: leftAt(begin) - leftAt(next),
    left: leftAt(next),
  });
}

/** The record at a cursor, without a copy. */
function viewOf(cursor: RecordCursor): Job["record"] {
  const { bytes, keyStart, keyEnd, valueStart, valueEnd, isNull, eventTimeMs, timestampMs } =
    cursor;
  const key = keyStart < 0 ? undefined : bytes.subarray(keyStart, keyEnd);
  const value = bytes.subarray(valueStart, valueEnd);
  return { key, value, headers: packedHeadersOf(cursor), isNull, eventTimeMs, timestampMs };
}

/** Queues with one dead-letter topic share its partitions, so that it is read once. */
function partsOf(
  services: ServingDependencies,
  grant: Grant,
  { topics, group, state }: Wanted<unknown>,
): Result<readonly Part[], Refusal> {
  const all: JobLens[] = [];
  for (const topic of new Set(topics)) {
    const readable = findTopic(services, grant, topic);
    const lens = readable.ok ? services.broker.queues.lens({ topic, group }, state) : readable;
    if (!lens.ok) return lens;
    if (lens.value === undefined)
      return fail(invalidParameter("state", state, `needs a dead-letter topic of ${topic}`));
    all.push(lens.value);
  }
  const parts: Part[] = [];
  for (const [name, lenses] of Map.groupBy(all, ({ topic }) => topic)) {
    const held = findTopic(services, grant, name);
    if (!held.ok) return held;
    for (let partition = 0; partition < held.value.partitions; partition++)
      parts.push({ held: held.value, partition, lenses: lenses as [JobLens] });
  }
  return succeed(parts);
}

/** Offsets without a wanted job look like deleted ones, so that `browse` passes them unread. */
function asOneTopic(parts: readonly Part[]): Source["topic"] {
  const starts = parts.map(({ lenses, partition }) => lenses[0].seek(partition, 0));
  const ends = parts.map(({ lenses, partition }) => lenses[0].endOffset?.(partition));
  const rangeOf = (at: number): ReturnType<PinnedTopic["partition"]> => {
    const { held, partition } = parts[at] as Part;
    const range = held.partition(partition);
    const nextOffset = ends[at] ?? range.nextOffset;
    return { ...range, startOffset: Math.max(range.startOffset, starts[at] ?? 0), nextOffset };
  };
  return {
    name: "",
    partition: rangeOf,
    read(request) {
      const { held, partition, lenses } = parts[request.partition] as Part;
      const [range, offset] = [
        rangeOf(request.partition),
        lenses[0].seek(partition, request.offset),
      ];
      return offset < request.offset + request.maxRecords && offset < range.nextOffset
        ? readIntact(held, { ...request, partition })
        : { ...range, slices: [], startOffset: offset };
    },
  };
}

// The HTTP route that searches the jobs of work queues, and groups dead ones by their cause.

import type { InferOutput } from "valibot";
import { fail } from "../../../base/lib/result.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import { causeOf, comparedOf } from "../../../base/model/failure-cause.ts";
import { invalidParameter } from "../../../base/model/invalid-parameter.ts";
import {
  headerTexts,
  type PackedHeaders,
  packedHeadersOf,
} from "../../../base/model/packed-headers.ts";
import type { RecordCursor } from "../../../base/model/record.ts";
import type { Job } from "../../../engine/broker/mod.ts";
import { searchJobs } from "../../serving/mod.ts";
import { guarded } from "../guarded.ts";
import { largeJsonReply } from "../reply/buffered-reply.ts";
import type { Call, Outcome, Route, RouteDoc } from "../route.ts";
import { checkPath, checkQuery } from "../schemas/check.ts";
import { JobSearchQuery, JobSearchReply } from "../schemas/job-search.ts";
import { GroupPath } from "../schemas/requests.ts";
import type { HttpServices } from "../services.ts";
import { shownJob } from "./queue-lists.ts";

type Query = InferOutput<typeof JobSearchQuery>;

/** With `by_cause`, a page sums up at most so many jobs. */
const GROUPED_MAX = 5000;

const SEARCH: RouteDoc = {
  method: "GET",
  path: "/broker/groups/:topic/:group/search",
  id: "searchJobs",
  summary: "Search the jobs of one or more work queues",
  description:
    "Lists dead and settled jobs newest first, and the others oldest first. A page ends after a short search, so go on until `next_after` is null. Dead jobs need a dead-letter topic that the token covers.",
  tag: "queues",
  access: "read",
  params: GroupPath,
  query: JobSearchQuery,
  reply: JobSearchReply,
  mayRedirect: true,
};

/** Creates the route. */
export const jobSearchRoute = (services: HttpServices): Route =>
  guarded(services, SEARCH, (call) => search(services, call));

async function search(services: HttpServices, call: Call): Promise<Outcome> {
  const path = checkPath(GroupPath, call.params);
  if (!path.ok) return path;
  const checked = checkQuery(JobSearchQuery, call.request.url);
  if (!checked.ok) return checked;
  const query = checked.value;
  const refusal = refusalOf(query) ?? services.broker.leaderGate();
  if (refusal !== undefined) return fail(refusal);
  const { also = [], state = "ready", limit = 100, by_cause: isGrouped } = query;
  const found = await searchJobs(services, call.grant, {
    topics: [path.value.topic, ...also],
    group: path.value.group,
    state,
    from: query.after,
    limit: isGrouped ? GROUPED_MAX : limit,
    matches: (cursor) => matches(query, cursor),
    keep: (job, topic) => hitOf(query, job, topic),
  });
  if (!found.ok) return found;
  const { items, next, searched, left, reachedMs } = found.value;
  return largeJsonReply(services, call.grant.scope, {
    ok: true,
    [isGrouped ? "causes" : "jobs"]: isGrouped ? grouped(items) : items,
    searched,
    searched_to_ms: reachedMs,
    left,
    next_after: left === 0 ? null : next.join("."),
  });
}

function refusalOf({ state, header, header_value, cause, by_cause }: Query): Refusal | undefined {
  if (header_value !== undefined && header === undefined)
    return invalidParameter("header_value", header_value, "needs header");
  if (state === "dead" || (cause === undefined && !by_cause)) return undefined;
  return invalidParameter(by_cause ? "by_cause" : "cause", "set", "needs state=dead");
}

const valueIn = (headers: PackedHeaders | undefined, { header }: Query): string | undefined =>
  headers && header && comparedOf(headerTexts(headers, [header])[0]);

function matches(query: Query, cursor: RecordCursor): boolean {
  const [{ key_suffix: suffix, header_value: value }, { bytes, keyStart, keyEnd }] = [
    query,
    cursor,
  ];
  if (suffix !== undefined) {
    const start = keyEnd - suffix.length;
    if (keyStart < 0 || start < keyStart || suffix.some((byte, i) => bytes[start + i] !== byte))
      return false;
  }
  return value === undefined || valueIn(packedHeadersOf(cursor), query) === value;
}

/** What a job has in common with its group. */
interface Hit extends Pick<Job, "partition" | "offset"> {
  readonly letter: Job["letter"];
  readonly topic: string;
  readonly header_value: string | undefined;
  readonly cause: string | undefined;
}

function hitOf(query: Query, job: Job, topic: string): Hit | undefined {
  const { partition, offset, letter, reason, record } = job;
  const cause = letter && causeOf(reason);
  if ((query.cause ?? cause) !== cause) return undefined;
  const value = valueIn(record?.headers, query);
  const hit = {
    topic,
    partition,
    offset,
    letter,
    header_value: value,
    cause,
    timestamp_ms: record?.timestampMs,
    reason,
  };
  if (query.by_cause) hit.reason = comparedOf(reason);
  return query.by_cause ? hit : { ...hit, ...shownJob(job, query.encoding === "b64") };
}

const grouped = (hits: readonly Hit[]): object[] =>
  Array.from(
    Map.groupBy(
      hits,
      (hit) => `${hit.letter?.partition} ${hit.cause}\n${hit.header_value}`,
    ).values(),
    (same) => ({
      ...same[0],
      count: same.length,
      first_letter_offset: same.at(-1)?.letter?.offset,
    }),
  );

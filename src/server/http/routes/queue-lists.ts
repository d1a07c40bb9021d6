// The HTTP routes that list work queues, and the jobs of one.

import { limits } from "../../../base/config/mod.ts";
import { decodeText } from "../../../base/lib/bytes.ts";
import { fail } from "../../../base/lib/result.ts";
import { invalidParameter } from "../../../base/model/invalid-parameter.ts";
import type { Job } from "../../../engine/broker/mod.ts";
import { newestDeadJobs, topicRefusal } from "../../serving/mod.ts";
import { inByteOrder } from "../reply/group-page.ts";
import { largeJsonReply } from "../reply/held-reply.ts";
import { type Call, guarded, type Outcome, type Route, type RouteDoc } from "../route.ts";
import { checkPath, checkQuery } from "../schemas/check.ts";
import { JobsQuery, JobsReply, QueuesQuery, QueuesReply } from "../schemas/queues.ts";
import { GroupPath } from "../schemas/requests.ts";
import type { HttpServices } from "../services.ts";
import { countedQueue, shownQueue } from "./queues.ts";

const NO_KEY = new Uint8Array(0);

const QUEUES: RouteDoc = {
  method: "GET",
  path: "/broker/queues",
  id: "listQueues",
  summary: "List the work queues",
  description: "Shows the settings and the counts of each. Sorted by topic and name, in pages.",
  tag: "queues",
  access: "read",
  query: QueuesQuery,
  reply: QueuesReply,
  mayRedirect: true,
};

const JOBS: RouteDoc = {
  method: "GET",
  path: "/broker/groups/:topic/:group/jobs",
  id: "listJobs",
  summary: "List the jobs of a work queue",
  description:
    "Lists the jobs in one state with the beginning of their keys and values, by partition and offset, in pages. `order=newest` lists dead jobs by time. For dead jobs the token must cover the dead-letter topic.",
  tag: "queues",
  access: "read",
  params: GroupPath,
  query: JobsQuery,
  reply: JobsReply,
  mayRedirect: true,
};

/** Creates the HTTP routes that list work queues and their jobs. */
export const queueListRoutes = (services: HttpServices): readonly Route[] => [
  guarded(services, QUEUES, (call) => listQueues(services, call)),
  guarded(services, JOBS, (call) => listJobs(services, call)),
];

function listQueues(services: HttpServices, { request, grant }: Call): Outcome {
  const query = checkQuery(QueuesQuery, request.url);
  if (!query.ok) return query;
  const { topic: only, after = "/", limit = limits.GROUPS_SHOWN_DEFAULT } = query.value;
  const refusal =
    (only === undefined ? undefined : topicRefusal(grant, "read", only)) ??
    services.broker.leaderGate();
  if (refusal !== undefined) return fail(refusal);
  const slash = after.indexOf("/");
  const mark = { topic: after.slice(0, slash), group: after.slice(slash + 1) };
  const compare = (left: typeof mark, right: typeof mark): number =>
    inByteOrder(left.topic, right.topic) || inByteOrder(left.group, right.group);
  const names = Array.from(services.broker.queues.names())
    .filter(
      ({ topic }) => (only ?? topic) === topic && topicRefusal(grant, "read", topic) === undefined,
    )
    .filter((name) => compare(name, mark) > 0)
    .sort(compare);
  const queues = names.slice(0, limit).flatMap((name) => {
    const found = services.broker.queues.show(name.topic, name.group);
    return found.ok ? [shownQueue(name, found.value)] : [];
  });
  const last = names.length > limit ? names[limit - 1] : undefined;
  const next = last === undefined ? null : `${last.topic}/${last.group}`;
  return largeJsonReply(services, grant.scope, { ok: true, queues, next_after: next });
}

async function listJobs(services: HttpServices, call: Call): Promise<Outcome> {
  const path = checkPath(GroupPath, call.params);
  if (!path.ok) return path;
  const query = checkQuery(JobsQuery, call.request.url);
  if (!query.ok) return query;
  const { state = "ready", limit = 100, order, after, key, encoding } = query.value;
  if (order === "newest" && state !== "dead")
    return fail(invalidParameter("order", order, "needs state=dead"));
  if (after !== undefined && Array.isArray(after) !== (order === "newest"))
    return fail(
      invalidParameter("after", "set", "must be the next_after of a reply in the same order"),
    );
  const refusalOf = (topic: string) => topicRefusal(call.grant, "read", topic);
  const refusal = refusalOf(path.value.topic);
  if (refusal !== undefined) return fail(refusal);
  const queue = await countedQueue(services, path.value);
  if (!queue.ok) return queue;
  const jobs: object[] = [];
  const page = (next: string | null): Outcome =>
    largeJsonReply(services, call.grant.scope, { ok: true, jobs, next_after: next });
  const isWanted = (job: Job): boolean =>
    key === undefined || Buffer.compare(key, job.record?.key ?? NO_KEY) === 0;
  if (Array.isArray(after) || order === "newest") {
    const found = await newestDeadJobs(services, call.grant, path.value, {
      from: Array.isArray(after) ? after : undefined,
      limit,
      keep: (job) => (isWanted(job) ? shownJob(job, encoding === "b64") : undefined),
    });
    if (!found.ok) return found;
    jobs.push(...found.value.items);
    return page(found.value.next === undefined ? null : `n${found.value.next.join(".")}`);
  }
  const lateMs = performance.now() + limits.JOB_SEARCH_MS_MAX;
  let from = { partition: after?.partition ?? 0, offset: (after?.offset ?? -1) + 1 };
  for (;;) {
    const request = { ...path.value, state, from, refusalOf };
    const found = await services.reading.run(() => services.broker.queues.jobs(request));
    if (!found.ok) return found;
    for (const job of found.value.jobs) {
      if (!isWanted(job)) continue;
      // The page ends before the first job that does not fit, so that the last page is never empty.
      if (jobs.length === limit) return page(markBefore(from));
      jobs.push(shownJob(job, encoding === "b64"));
      const { partition, offset } = job.letter ?? job;
      from = { partition, offset: offset + 1 };
    }
    if (found.value.next === undefined) return page(null);
    from = found.value.next;
    if (performance.now() > lateMs) return page(markBefore(from));
  }
}

const markBefore = ({ partition, offset }: Pick<Job, "partition" | "offset">): string =>
  `${partition}/${offset - 1}`;

function shownJob({ record, ...job }: Job, isBase64: boolean): object {
  const part = (name: string, bytes: Uint8Array | undefined): object => {
    const start = bytes?.subarray(0, limits.JOB_SHOWN_BYTES_MAX);
    const text = start === undefined ? null : isBase64 ? start.toBase64() : decodeText(start);
    return { [isBase64 ? `${name}_b64` : name]: text, [`${name}_bytes`]: bytes?.length ?? 0 };
  };
  return {
    partition: job.partition,
    offset: job.offset,
    timestamp_ms: record?.timestampMs ?? null,
    ...part("key", record?.key),
    ...part("value", record?.isNull ? undefined : record?.value),
    attempts: job.attempts,
    reason: job.reason,
    until_ms: job.untilMs,
    followers: job.followers,
    letter: job.letter,
  };
}

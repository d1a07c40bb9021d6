// The HTTP routes that list work queues, and the jobs of one.

import { limits } from "../../../base/config/mod.ts";
import { decodeText } from "../../../base/lib/codecs/bytes.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import { isText, listedHeaders } from "../../../base/model/header-list.ts";
import { invalidParameter } from "../../../base/model/invalid-parameter.ts";
import { smallHeaders } from "../../../base/model/packed-headers.ts";
import { shownBytes } from "../../../base/model/shown-bytes.ts";
import type { Job, JobState, KeptMark, QueueName } from "../../../engine/broker/mod.ts";
import {
  currentStep,
  findTopic,
  type Grant,
  newestDeadJobs,
  searchJobs,
  topicRefusal,
} from "../../serving/mod.ts";
import { guarded } from "../guarded.ts";
import { largeJsonReply } from "../reply/buffered-reply.ts";
import { inByteOrder } from "../reply/group-page.ts";
import { jsonReply } from "../reply/replies.ts";
import type { Call, Outcome, Route, RouteDoc } from "../route.ts";
import { checkPath, checkQuery } from "../schemas/check.ts";
import { QueueHistoryReply } from "../schemas/job-search.ts";
import {
  JobPath,
  JobQuery,
  JobReply,
  JobsQuery,
  JobsReply,
  QueuesQuery,
  QueuesReply,
} from "../schemas/queues.ts";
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
    "Lists the jobs in one state with the beginning of their keys and values, by partition and offset, in pages. `order=newest` lists dead jobs by time. For dead letters the token must cover the dead-letter topic.",
  tag: "queues",
  access: "read",
  params: GroupPath,
  query: JobsQuery,
  reply: JobsReply,
  mayRedirect: true,
};

const JOB: RouteDoc = {
  ...JOBS,
  path: "/broker/groups/:topic/:group/jobs/:partition/:offset",
  id: "showJob",
  summary: "Show the state of one job",
  description:
    "Tells whether the job at a partition and offset waits, runs, is dead or is settled.",
  params: JobPath,
  query: JobQuery,
  reply: JobReply,
};

const HISTORY: RouteDoc = {
  method: "GET",
  path: "/broker/groups/:topic/:group/history",
  id: "queueHistory",
  summary: "Show the counters of a work queue in the last hour",
  description: "One reading a minute, oldest first. A new leader begins without readings.",
  tag: "queues",
  access: "read",
  params: GroupPath,
  reply: QueueHistoryReply,
  mayRedirect: true,
};

/** Creates the HTTP routes that list work queues and their jobs. */
export const queueListRoutes = (services: HttpServices): readonly Route[] => [
  guarded(services, QUEUES, (call) => listQueues(services, call)),
  guarded(services, JOBS, (call) => listJobs(services, call)),
  guarded(services, JOB, (call) => showJob(services, call)),
  guarded(services, HISTORY, (call) => showHistory(services, call)),
];

async function listQueues(services: HttpServices, { request, grant }: Call): Promise<Outcome> {
  const query = checkQuery(QueuesQuery, request.url);
  if (!query.ok) return query;
  const { topic: only, after = "/", limit = limits.GROUPS_SHOWN_DEFAULT } = query.value;
  const { prefix = "", group, activity } = query.value;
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
    .filter((name) => name.topic.startsWith(prefix) && (group ?? name.group) === name.group)
    .filter((name) => compare(name, mark) > 0)
    .sort(compare);
  const queues = names.slice(0, limit).flatMap((name) => {
    const found = services.broker.queues.show(name.topic, name.group);
    return found.ok ? [shownQueue(name, found.value)] : [];
  });
  const lateMs = performance.now() + 3 * limits.JOB_SEARCH_STEP_MS;
  for (const queue of activity ? queues : []) {
    const maySearch = queue.ready > 0 && performance.now() < lateMs;
    const oldest = maySearch ? await oldestReadyMs(services, grant, queue) : undefined;
    Object.assign(queue, { ...activityOf(services, grant, queue), oldest_ready_ms: oldest });
  }
  const last = names.length > limit ? names[limit - 1] : undefined;
  const next = last === undefined ? null : `${last.topic}/${last.group}`;
  return largeJsonReply(services, grant.scope, { ok: true, queues, next_after: next });
}

function activityOf(services: HttpServices, grant: Grant, queue: QueueName): object {
  const { broker, monitor } = services;
  const [[totals], held] = [broker.queues.totals(queue), findTopic(services, grant, queue.topic)];
  const rate = totals && monitor.queueHistory.rateOf(totals, Date.now());
  return {
    done_per_second: rate && Number(rate.toPrecision(3)),
    schedules: held.ok ? broker.schedules.count(held.value.id, "unfired") : 0,
  };
}

/** A topic that cannot be read, as in an outage of the bucket, must not hold up the list. */
async function oldestReadyMs(
  services: HttpServices,
  grant: Grant,
  { topic, group }: QueueName,
): Promise<number | undefined> {
  const keep = ({ record }: Job) => record && Math.max(0, Date.now() - record.timestampMs);
  const search = searchJobs(services, grant, {
    topics: [topic],
    group,
    state: "ready",
    limit: 1,
    keep,
  });
  const found = await Promise.race([
    search.catch(() => undefined),
    Bun.sleep(2 * limits.JOB_SEARCH_STEP_MS),
  ]);
  // A search that still waits for the bucket has paused the step.
  await currentStep()?.resume();
  return found?.ok ? found.value.items[0] : undefined;
}

function showHistory({ broker, monitor }: HttpServices, call: Call): Outcome {
  const path = checkPath(GroupPath, call.params);
  if (!path.ok) return path;
  const gate = broker.leaderGate();
  const found = gate ? fail(gate) : broker.queues.show(path.value.topic, path.value.group);
  if (!found.ok) return found;
  const readings = broker.queues
    .totals(path.value)
    .flatMap((totals) => monitor.queueHistory.of(totals))
    .map(({ timeMs, runMs, ...counts }) => ({
      time_ms: timeMs,
      ...counts,
      run_ms: Math.round(runMs),
    }));
  return succeed(jsonReply({ ok: true, now_ms: Date.now(), readings }));
}

async function showJob({ broker, deadlines, reading }: HttpServices, call: Call): Promise<Outcome> {
  const path = checkPath(JobPath, call.params);
  if (!path.ok) return path;
  const query = checkQuery(JobQuery, call.request.url);
  if (!query.ok) return query;
  const gate = broker.leaderGate();
  if (gate !== undefined) return fail(gate);
  const { partition, offset } = path.value;
  const read = await deadlines.bound(broker.queues.job(path.value, { partition, offset }));
  if (!read.ok) return read;
  const found = await reading.run(read.value);
  if (!found.ok) return found;
  const job = shownJob(found.value, query.value.encoding === "b64");
  return succeed(jsonReply({ ok: true, state: found.value.state, ...job }));
}

/** A page of jobs that is being filled. */
interface Page {
  readonly services: HttpServices;
  readonly call: Call;
  readonly queue: QueueName;
  readonly jobs: object[];
  readonly limit: number;
  readonly lateMs: number;
  /** Undefined for a job that is not wanted. */
  readonly show: (job: Job) => object | undefined;
}

/** Where the next page of a list begins; undefined at its end. */
type Next = Promise<Result<string | undefined, Refusal>>;

async function listJobs(services: HttpServices, call: Call): Promise<Outcome> {
  const path = checkPath(GroupPath, call.params);
  if (!path.ok) return path;
  const query = checkQuery(JobsQuery, call.request.url);
  if (!query.ok) return query;
  const { state = "ready", limit = 100, order, after, key, encoding } = query.value;
  const isByTime = order === "newest";
  if (isByTime && state !== "dead")
    return fail(invalidParameter("order", order, "needs state=dead"));
  const kept = after && "kept" in after ? after.kept : undefined;
  const mark = after && !("kept" in after) ? after : undefined;
  if (kept ? state !== "dead" : mark !== undefined && Array.isArray(mark) !== isByTime)
    return fail(
      invalidParameter("after", "set", "must be the next_after of a reply in the same order"),
    );
  const refusal = topicRefusal(call.grant, "read", path.value.topic);
  if (refusal !== undefined) return fail(refusal);
  const found = await countedQueue(services, path.value);
  if (!found.ok) return found;
  const show = (job: Job): object | undefined =>
    key === undefined || Buffer.compare(key, job.record?.key ?? NO_KEY) === 0
      ? shownJob(job, encoding === "b64")
      : undefined;
  const lateMs = performance.now() + limits.JOB_SEARCH_MS_MAX;
  const page: Page = { services, call, queue: path.value, jobs: [], limit, lateMs, show };
  // A queue whose dead-letter topic was set later has both kinds of dead jobs. Those that it keeps are the older ones.
  const lists: (() => Next)[] = [];
  if (isByTime && !kept) lists.push(() => newestLetters(page, mark as number[] | undefined));
  if (state === "dead" && (isByTime || !mark)) lists.push(() => keptJobs(page, isByTime, kept));
  if (!isByTime) lists.push(() => byOffset(page, state, Array.isArray(mark) ? undefined : mark));
  let next: string | undefined;
  for (const list of lists) {
    const listed = await list();
    if (!listed.ok) return listed;
    next = listed.value;
    if (next !== undefined) break;
  }
  const reply = { ok: true, jobs: page.jobs, next_after: next ?? null };
  return largeJsonReply(services, call.grant.scope, reply);
}

async function newestLetters(page: Page, from: readonly number[] | undefined): Next {
  const { services, call, queue, limit, show: keep } = page;
  const found = await newestDeadJobs(services, call.grant, queue, { from, limit, keep });
  if (!found.ok) return found;
  page.jobs.push(...found.value.items);
  return succeed(found.value.next && `n${found.value.next.join(".")}`);
}

async function keptJobs(page: Page, isByTime: boolean, after: KeptMark | undefined): Next {
  const { services, queue, jobs, limit, lateMs } = page;
  let last = after ?? { timeMs: Number.MAX_SAFE_INTEGER, partition: 0, offset: 0 };
  const here = () => succeed(`k${last.timeMs}.${last.partition}.${last.offset}`);
  for (const read of services.broker.queues.keptJobs(queue, isByTime, after)) {
    const job = await services.reading.run(read);
    const shown = page.show(job);
    if (shown && jobs.length === limit) return here();
    if (shown) jobs.push(shown);
    last = job;
    if (performance.now() > lateMs) return here();
  }
  // The letters have no mark before their first.
  const mayHaveLetters = !isByTime && jobs.length === limit && hasLetters(page);
  return mayHaveLetters ? here() : succeed(undefined);
}

function hasLetters({ services, queue }: Page): boolean {
  const found = services.broker.queues.letters(queue.topic, queue.group);
  return found.ok && found.value !== undefined;
}

async function byOffset(
  { services, call, queue, jobs, limit, lateMs, show }: Page,
  state: JobState,
  after: Pick<Job, "partition" | "offset"> | undefined,
): Next {
  const refusalOf = (topic: string) => topicRefusal(call.grant, "read", topic);
  let from = { partition: after?.partition ?? 0, offset: (after?.offset ?? -1) + 1 };
  for (;;) {
    const request = { ...queue, state, from, refusalOf };
    const found = await services.reading.run(() => services.broker.queues.jobs(request));
    if (!found.ok) return found;
    for (const job of found.value.jobs) {
      const shown = show(job);
      if (shown === undefined) continue;
      // The page ends before the first job that does not fit, so that the last page is never empty.
      if (jobs.length === limit) return succeed(markBefore(from));
      jobs.push(shown);
      const { partition, offset } = job.letter ?? job;
      from = { partition, offset: offset + 1 };
    }
    if (found.value.next === undefined) return succeed(undefined);
    from = found.value.next;
    if (performance.now() > lateMs) return succeed(markBefore(from));
  }
}

const markBefore = ({ partition, offset }: Pick<Job, "partition" | "offset">): string =>
  `${partition}/${offset - 1}`;

/** A job, as replies show it. */
export function shownJob({ record, ...job }: Job, isBase64: boolean): object {
  const part = (name: string, bytes: Uint8Array | undefined): object => ({
    ...(bytes === undefined
      ? { [isBase64 ? `${name}_b64` : name]: null }
      : shownBytes(name, bytes, { bytesMax: limits.JOB_SHOWN_BYTES_MAX, isBase64 })),
    [`${name}_bytes`]: bytes?.length ?? 0,
  });
  const { JOB_SHOWN_HEADERS_MAX: max, JOB_SHOWN_HEADER_BYTES_MAX: bytesMax } = limits;
  const headers = record ? smallHeaders(record.headers, max, bytesMax) : [];
  const texts = headers.filter(isText).map(({ name, value }) => [name, value].map(decodeText));
  return {
    partition: job.partition,
    offset: job.offset,
    timestamp_ms: job.timeMs ?? record?.timestampMs ?? null,
    ...part("key", record?.key),
    ...part("value", record?.isNull ? undefined : record?.value),
    headers: texts.length > 0 ? Object.fromEntries(texts) : undefined,
    header_list: texts.length < headers.length ? listedHeaders(headers) : undefined,
    attempts: job.attempts,
    cancelled: job.isCancelled,
    merged_from: job.mergedFrom,
    reason: job.reason,
    stack_trace: job.stackTrace,
    until_ms: job.untilMs,
    followers: job.followers,
    letter: job.letter,
    successor: job.successor,
  };
}

// The HTTP routes of work queues: consumer groups that lease the messages of a topic to workers one by one.

import type { InferOutput } from "valibot";
import { limits } from "../../../base/config/mod.ts";
import { encodeText } from "../../../base/lib/codecs/bytes.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import { invalidParameter } from "../../../base/model/invalid-parameter.ts";
import type { QueueSettings } from "../../../base/model/queue.ts";
import { shownSettings } from "../../../base/model/shown-queue.ts";
import type { QueueStatus } from "../../../engine/broker/mod.ts";
import { groupRefusal, setQueue, topicRefusal } from "../../serving/mod.ts";
import { guarded } from "../guarded.ts";
import { operationRoute } from "../operation.ts";
import { largeJsonReply } from "../reply/buffered-reply.ts";
import { jsonReply } from "../reply/replies.ts";
import type { Call, Outcome, Route, RouteDoc } from "../route.ts";
import { checkPath, checkQuery } from "../schemas/check.ts";
import {
  DiscardDeadReply,
  LeasesQuery,
  LeasesReply,
  QueueBody,
  RedriveBody,
  RedriveReply,
  SetQueueReply,
} from "../schemas/queues.ts";
import { GroupPath } from "../schemas/requests.ts";
import type { HttpServices } from "../services.ts";
import { withJson } from "../with-json.ts";
import { LEASE_OPERATION, SETTLE_OPERATION } from "./leases.ts";

const SET: RouteDoc = {
  method: "PUT",
  path: "/broker/groups/:topic/:group",
  id: "setQueue",
  summary: "Create a work queue",
  description:
    "Makes a group a work queue, or changes the settings of one. A work queue hands out the messages of a topic one by one, to any number of workers. The topic and its other groups do not change.",
  tag: "queues",
  access: "full",
  params: GroupPath,
  body: QueueBody,
  reply: SetQueueReply,
};

const LIST: RouteDoc = {
  method: "GET",
  path: "/broker/groups/:topic/:group/leases",
  id: "listLeases",
  summary: "List unsettled messages",
  description: "Lists messages that workers have, or that wait, in no particular order.",
  tag: "queues",
  access: "read",
  params: GroupPath,
  query: LeasesQuery,
  reply: LeasesReply,
  mayRedirect: true,
};

const REDRIVE: RouteDoc = {
  method: "POST",
  path: "/broker/redrive",
  id: "redrive",
  hasSteps: true,
  summary: "Send dead letters back",
  description:
    "Gives the jobs of a dead-letter topic back to the queues in which they died, each once. Other readers of their topics do not get them again. A letter whose queue does not exist stays.",
  tag: "queues",
  access: "write",
  body: RedriveBody,
  hasUrlFields: true,
  reply: RedriveReply,
};

const DISCARD_DEAD: RouteDoc = {
  ...REDRIVE,
  path: "/broker/discard-dead",
  id: "discardDead",
  summary: "Discard dead letters",
  description:
    "Chooses dead letters as a redrive does, also those without a queue. Their jobs no longer count as dead, and no redrive brings them back. The records stay in their topic.",
  reply: DiscardDeadReply,
};

/** Creates the HTTP routes of work queues. */
export const queueRoutes = (services: HttpServices): readonly Route[] => [
  guarded(services, SET, (call) =>
    withJson(services, call, QueueBody, (body) => set(services, call, body)),
  ),
  guarded(services, LIST, (call) => list(services, call)),
  operationRoute(services, LEASE_OPERATION),
  operationRoute(services, SETTLE_OPERATION),
  ...[REDRIVE, DISCARD_DEAD].map((doc) =>
    guarded(services, doc, (call) =>
      withJson(services, call, RedriveBody, (body) =>
        takeLetters(services, call, body, doc === DISCARD_DEAD),
      ),
    ),
  ),
];

/** The key of jobs that a body names, if any. */
export function keyIn(body: {
  readonly key?: string | undefined;
  readonly key_b64?: string | undefined;
}): Result<Uint8Array | undefined, Refusal> {
  const { key: text, key_b64: base64 } = body;
  if (base64 === undefined) return succeed(text === undefined ? undefined : encodeText(text));
  return text === undefined
    ? succeed(Uint8Array.fromBase64(base64))
    : fail(invalidParameter("key_b64", base64, "excludes key"));
}

async function takeLetters(
  services: HttpServices,
  call: Call,
  body: InferOutput<typeof RedriveBody>,
  isDiscarding: boolean,
): Promise<Outcome> {
  const { from, limit = 1000, topic, group, partition, offset } = body;
  const refusal = topicRefusal(call.grant, "write", from);
  if (refusal !== undefined) return fail(refusal);
  if (offset !== undefined && partition === undefined)
    return fail(invalidParameter("offset", offset, "needs partition"));
  const { last_offset: lastOffset, header: name, header_value: value, cause } = body;
  if (lastOffset !== undefined && partition === undefined)
    return fail(invalidParameter("last_offset", lastOffset, "needs partition"));
  if ((name === undefined) !== (value === undefined))
    return fail(invalidParameter("header", name ?? "", "goes together with header_value"));
  const header = name === undefined ? undefined : { name, value: value ?? "" };
  const key = keyIn(body);
  if (!key.ok) return key;
  const mayWrite = (queue: QueueName): boolean =>
    groupRefusal(call.grant, queue, "write") === undefined;
  const only = { topic, group, key: key.value, partition, offset, lastOffset, header, cause };
  const action = isDiscarding ? "discard" : "retry";
  const sent = await services.deadlines.bound(
    services.broker.queues.resend({ topic: from, max: limit, only, mayWrite, action }),
  );
  if (!sent.ok) return sent;
  const { redriven: discarded, skipped, more } = sent.value;
  return succeed(
    jsonReply({ ok: true, ...(isDiscarding ? { discarded, skipped, more } : sent.value) }),
  );
}

async function set(
  services: HttpServices,
  call: Call,
  body: InferOutput<typeof QueueBody>,
): Promise<Outcome> {
  const path = checkPath(GroupPath, call.params);
  if (!path.ok) return path;
  const { topic, group } = path.value;
  const { dead_letter: deadLetter, order, rate, from = "earliest" } = body;
  const settings = {
    ...(body.lease_ms !== undefined && { leaseMs: body.lease_ms }),
    ...(body.max_attempts !== undefined && { attemptsMax: body.max_attempts }),
    ...(body.backoff_ms !== undefined && { backoffMs: body.backoff_ms }),
    ...(order !== undefined && { isOrderedByKey: order === "key" }),
    ...(deadLetter !== undefined && { deadLetter: deadLetter ?? "" }),
    ...(body.retain !== undefined && { isRetaining: body.retain || undefined }),
    ...(body.timeout_ms !== undefined && { timeoutMs: body.timeout_ms ?? undefined }),
    ...(body.coalesce !== undefined && { isCoalescing: body.coalesce || undefined }),
    ...(body.coalesce_header !== undefined && {
      coalesceHeader: body.coalesce_header ?? undefined,
    }),
    ...(body.max_leased !== undefined && { leasedMax: body.max_leased ?? undefined }),
    ...(rate !== undefined && { rate: rate ? { max: rate.max, perMs: rate.per_ms } : undefined }),
  };
  const done = await setQueue(services, call.grant, { topic, group, settings, from });
  if (!done.ok) return done;
  const { isNew, settings: now } = done.value;
  return succeed(jsonReply({ ok: true, created: isNew, ...shownSettings(now) }));
}

const shownStatus = ({ retainingJob: job, ...status }: QueueStatus) => ({
  ready: status.ready,
  leased: status.leased,
  delayed: status.delayed,
  uncounted: status.uncounted,
  dead: status.dead,
  dead_kept: status.deadKept,
  lost: status.lost,
  done: status.done,
  retried: status.retried,
  merged: status.merged,
  forgotten: status.forgotten,
  runs: status.runs,
  run_ms: Math.round(status.runMs),
  waiting_workers: status.waitingWorkers,
  done_ago_ms: status.doneAgoMs,
  trouble: status.trouble ?? null,
  retained_bytes: status.retainedBytes,
  retaining_job: job && {
    partition: job.partition,
    offset: job.offset,
    bytes: job.bytes,
    state: job.state,
    until_ms: job.untilMs,
  },
});

type QueueName = InferOutput<typeof GroupPath>;
type QueueView = { readonly settings: QueueSettings; readonly status: QueueStatus };

/** A work queue, as replies show it. */
export const shownQueue = ({ topic, group }: QueueName, { settings, status }: QueueView) => ({
  topic,
  group,
  ...shownSettings(settings),
  ...shownStatus(status),
});

/** Finds a work queue with its message counts, which only the leader knows. */
export async function countedQueue(
  services: HttpServices,
  { topic, group }: QueueName,
): Promise<Result<QueueView, Refusal>> {
  // Records that were just written are counted first. A long backlog after a change of leader is left to the background.
  const lateMs = performance.now() + limits.QUEUE_COUNT_MS_MAX;
  const step = () => services.broker.queues.count(topic, group);
  while ((await services.reading.run(step)) !== false && performance.now() < lateMs);
  const gate = services.broker.leaderGate();
  return gate === undefined ? services.broker.queues.show(topic, group) : fail(gate);
}

/** Describes a consumer group that is a work queue, as an HTTP reply. */
export async function showQueue(services: HttpServices, name: QueueName): Promise<Outcome> {
  const found = await countedQueue(services, name);
  return found.ok ? succeed(jsonReply({ ok: true, ...shownQueue(name, found.value) })) : found;
}

function list(services: HttpServices, call: Call): Outcome {
  const path = checkPath(GroupPath, call.params);
  if (!path.ok) return path;
  const query = checkQuery(LeasesQuery, call.request.url);
  if (!query.ok) return query;
  const gate = services.broker.leaderGate();
  if (gate !== undefined) return fail(gate);
  const { state = "leased", limit = 100 } = query.value;
  const isLeased = state === "leased";
  const found = services.broker.queues.unsettled({ ...path.value, isLeased, max: limit });
  if (!found.ok) return found;
  const messages = found.value.map(({ job, lease: name }) => ({
    partition: job.partition,
    offset: job.offset,
    attempts: job.attempts,
    lease: isLeased ? name : null,
    leased_until_ms: isLeased ? job.leasedUntilMs : null,
    ready_ms: job.readyMs,
  }));
  return largeJsonReply(services, call.grant.scope, { ok: true, messages });
}

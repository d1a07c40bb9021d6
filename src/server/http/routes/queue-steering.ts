// The HTTP routes that pause and resume a work queue or one of its keys, and discard its jobs.

import type { InferOutput } from "valibot";
import { fail, succeed } from "../../../base/lib/result.ts";
import { refuse } from "../../../base/model/errors.ts";
import { invalidParameter } from "../../../base/model/invalid-parameter.ts";
import { topicRefusal } from "../../serving/mod.ts";
import { jsonReply } from "../reply/replies.ts";
import { type Call, guarded, type Outcome, type Route, type RouteDoc, withJson } from "../route.ts";
import { checkPath } from "../schemas/check.ts";
import { DiscardBody, DiscardReply, PauseBody, PauseReply } from "../schemas/queues.ts";
import { GroupPath } from "../schemas/requests.ts";
import type { HttpServices } from "../services.ts";
import { keyIn, shownPause } from "./queues.ts";

const OF_QUEUE = {
  method: "POST",
  tag: "queues",
  access: "write",
  params: GroupPath,
  hasUrlFields: true,
} as const;

const PAUSE: RouteDoc = {
  ...OF_QUEUE,
  path: "/broker/groups/:topic/:group/pause",
  id: "pauseQueue",
  summary: "Pause a work queue, or one of its keys",
  description: "No further job is handed out. Workers keep and settle the jobs that they have.",
  body: PauseBody,
  reply: PauseReply,
};

const RESUME: RouteDoc = {
  ...OF_QUEUE,
  path: "/broker/groups/:topic/:group/resume",
  id: "resumeQueue",
  summary: "Resume a work queue, or one of its keys",
  description: "The queue and each key are resumed separately.",
  body: PauseBody,
  reply: PauseReply,
};

const DISCARD: RouteDoc = {
  ...OF_QUEUE,
  path: "/broker/groups/:topic/:group/discard",
  id: "discardJobs",
  summary: "Discard waiting or dead jobs",
  description:
    "The queue never hands out these jobs, and no redrive brings them back. Their records and dead letters stay in their topics.",
  body: DiscardBody,
  reply: DiscardReply,
};

/** Creates the HTTP routes that steer work queues. */
export const queueSteeringRoutes = (services: HttpServices): readonly Route[] => [
  ...[PAUSE, RESUME].map((doc) =>
    guarded(services, doc, (call) =>
      withJson(services, call, PauseBody, (body) => pause(services, call, body, doc === PAUSE)),
    ),
  ),
  guarded(services, DISCARD, (call) =>
    withJson(services, call, DiscardBody, (body) => discard(services, call, body)),
  ),
];

async function pause(
  { broker, deadlines }: HttpServices,
  call: Call,
  body: InferOutput<typeof PauseBody>,
  isPaused: boolean,
): Promise<Outcome> {
  const path = checkPath(GroupPath, call.params);
  if (!path.ok) return path;
  const key = keyIn(body);
  if (!key.ok) return key;
  const done = await deadlines.bound(
    broker.queues.steering.pause({ ...path.value, key: key.value, isPaused }),
  );
  return done.ok ? succeed(jsonReply({ ok: true, ...shownPause(done.value) })) : done;
}

async function discard(
  { broker, deadlines }: HttpServices,
  call: Call,
  body: InferOutput<typeof DiscardBody>,
): Promise<Outcome> {
  const path = checkPath(GroupPath, call.params);
  if (!path.ok) return path;
  const key = keyIn(body);
  if (!key.ok) return key;
  const { state = "waiting", partition, offset, limit = 1000 } = body;
  if (offset === undefined && partition !== undefined)
    return fail(invalidParameter("partition", partition, "needs offset"));
  if (offset !== undefined && partition === undefined)
    return fail(invalidParameter("offset", offset, "needs partition"));
  const place = partition === undefined || offset === undefined ? undefined : { partition, offset };
  if (key.value === undefined && place === undefined)
    return fail(refuse("missing_fields", "Name the jobs by key, key_b64, or partition and offset"));
  const done = await deadlines.bound(
    broker.queues.steering.discard({
      ...path.value,
      isDead: state === "dead",
      key: key.value,
      place,
      max: limit,
      refusalOf: (topic) => topicRefusal(call.grant, "write", topic),
    }),
  );
  return done.ok ? succeed(jsonReply({ ok: true, ...done.value })) : done;
}

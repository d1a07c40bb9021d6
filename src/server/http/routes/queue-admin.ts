// The HTTP routes that pause and resume a work queue or one of its keys, discard its jobs, and bring its dead ones back.

import type { InferOutput } from "valibot";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { invalidParameter } from "../../../base/model/invalid-parameter.ts";
import { shownPause } from "../../../base/model/shown-queue.ts";
import { topicRefusal } from "../../serving/mod.ts";
import { guarded } from "../guarded.ts";
import { jsonReply } from "../reply/replies.ts";
import type { Call, Outcome, Route, RouteDoc } from "../route.ts";
import { checkPath } from "../schemas/check.ts";
import {
  DiscardBody,
  DiscardReply,
  PauseBody,
  PauseReply,
  RedriveReply,
  ReviveBody,
} from "../schemas/queues.ts";
import { GroupPath } from "../schemas/requests.ts";
import type { HttpServices } from "../services.ts";
import { withJson } from "../with-json.ts";
import { keyIn } from "./queues.ts";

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
  hasSteps: true,
  summary: "Discard or cancel jobs",
  description:
    "The queue never hands out these jobs, and no redrive brings them back. Their records and dead letters stay in their topics.",
  body: DiscardBody,
  reply: DiscardReply,
};

const REVIVE: RouteDoc = {
  ...OF_QUEUE,
  path: "/broker/groups/:topic/:group/redrive",
  id: "redriveQueue",
  hasSteps: true,
  summary: "Run the dead jobs of a queue again",
  description:
    "Gives the queue those that it keeps, and its dead letters: all, those with a key, or the one that died last at a place.",
  body: ReviveBody,
  reply: RedriveReply,
};

/** Creates the HTTP routes that administer work queues. */
export const queueAdminRoutes = (services: HttpServices): readonly Route[] => [
  ...[PAUSE, RESUME].map((doc) =>
    guarded(services, doc, (call) =>
      withJson(services, call, PauseBody, (body) => pause(services, call, body, doc === PAUSE)),
    ),
  ),
  guarded(services, DISCARD, (call) =>
    withJson(services, call, DiscardBody, (body) => discard(services, call, body)),
  ),
  guarded(services, REVIVE, (call) =>
    withJson(services, call, ReviveBody, (body) => revive(services, call, body)),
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
    broker.queues.admin.pause({ ...path.value, key: key.value, isPaused }),
  );
  return done.ok ? succeed(jsonReply({ ok: true, ...shownPause(done.value) })) : done;
}

type Chosen = Parameters<HttpServices["broker"]["queues"]["admin"]["revive"]>[0];

/** The jobs that a request names. */
function chosenBy(call: Call, body: InferOutput<typeof ReviveBody>): Result<Chosen, Refusal> {
  const path = checkPath(GroupPath, call.params);
  if (!path.ok) return path;
  const key = keyIn(body);
  if (!key.ok) return key;
  const { partition, offset, limit = 1000 } = body;
  if (offset === undefined && partition !== undefined)
    return fail(invalidParameter("partition", partition, "needs offset"));
  if (offset !== undefined && partition === undefined)
    return fail(invalidParameter("offset", offset, "needs partition"));
  const place = partition === undefined || offset === undefined ? undefined : { partition, offset };
  const refusalOf = (topic: string) => topicRefusal(call.grant, "write", topic);
  return succeed({ ...path.value, key: key.value, place, max: limit, refusalOf });
}

async function discard(
  { broker, deadlines }: HttpServices,
  call: Call,
  body: InferOutput<typeof DiscardBody>,
): Promise<Outcome> {
  const chosen = chosenBy(call, body);
  if (!chosen.ok) return chosen;
  const { state = "waiting", all = false, end_offsets: endOffsets } = body;
  if (endOffsets !== undefined && state === "dead")
    return fail(invalidParameter("end_offsets", "set", "is not for dead jobs"));
  const isNamed = (chosen.value.key ?? chosen.value.place) !== undefined;
  if (all && isNamed) return fail(invalidParameter("all", all, "excludes a key and a place"));
  if (!all && !isNamed)
    return fail(
      refuse(
        "missing_fields",
        'Name the jobs by key, key_b64, or partition and offset, or set "all":true',
      ),
    );
  const done = await deadlines.bound(
    broker.queues.admin.discard({ ...chosen.value, state, endOffsets }),
  );
  return done.ok ? succeed(jsonReply({ ok: true, ...done.value })) : done;
}

async function revive(
  { broker, deadlines }: HttpServices,
  call: Call,
  body: InferOutput<typeof ReviveBody>,
): Promise<Outcome> {
  const chosen = chosenBy(call, body);
  if (!chosen.ok) return chosen;
  const done = await deadlines.bound(broker.queues.admin.revive(chosen.value));
  return done.ok ? succeed(jsonReply({ ok: true, ...done.value })) : done;
}

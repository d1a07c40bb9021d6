// Health checks for load balancers and orchestrators.

import { succeed } from "../../../base/lib/result.ts";
import { JSON_HEADERS, textReply } from "../reply/replies.ts";
import { guarded, type Route, type RouteDoc } from "../route.ts";
import { OkReply, ReadyReply } from "../schemas/replies.ts";
import type { HttpServices } from "../services.ts";

const HEALTH: RouteDoc = {
  method: "GET",
  path: "/health",
  id: "health",
  summary: "Check whether the process is running",
  tag: "node",
  access: "open",
  reply: OkReply,
};

const READY: RouteDoc = {
  method: "GET",
  path: "/ready",
  id: "ready",
  summary: "Check whether the node is ready",
  tag: "node",
  access: "open",
  reply: ReadyReply,
  otherReplies: { 503: ReadyReply },
};

/** Creates the HTTP routes for liveness and readiness checks. */
export const healthRoutes = (services: HttpServices): readonly Route[] => [
  guarded(services, HEALTH, () => succeed(textReply('{"ok":true}'))),
  guarded(services, READY, () => {
    const status = services.broker.status();
    let { reason } = status;
    if (status.ready && !status.hasLeader) reason = "no_leader";
    if (services.lifecycle.isStopping) reason = "stopping";
    if (reason === "") return succeed(textReply('{"ready":true}'));
    const see = "/docs/operating/recovery";
    const body = `${JSON.stringify({ ready: false, reason, see })}\n`;
    return succeed(new Response(body, { ...JSON_HEADERS, status: 503 }));
  }),
];

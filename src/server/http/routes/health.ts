// Health checks for load balancers and orchestrators.

import { succeed } from "../../../base/lib/result.ts";
import { readGate, readinessOf } from "../../serving/mod.ts";
import { guarded } from "../guarded.ts";
import { JSON_HEADERS, textReply } from "../reply/replies.ts";
import type { Route, RouteDoc } from "../route.ts";
import { checkQuery } from "../schemas/check.ts";
import { OkReply, ReadyReply } from "../schemas/replies.ts";
import { HealthQuery } from "../schemas/requests.ts";
import type { HttpServices } from "../services.ts";

/** Longer than caches of DNS keep the old address of a node. A voter that is missing after that is taken to be down. */
const CONNECTING_MS = 60_000;

const HEALTH: RouteDoc = {
  method: "GET",
  path: "/health",
  id: "health",
  memory: "own",
  summary: "Check whether the process is running",
  tag: "node",
  access: "open",
  query: HealthQuery,
  reply: OkReply,
  otherReplies: { 503: ReadyReply },
};

const READY: RouteDoc = {
  method: "GET",
  path: "/ready",
  id: "ready",
  memory: "own",
  summary: "Check whether the node is ready",
  tag: "node",
  access: "open",
  reply: ReadyReply,
  otherReplies: { 503: ReadyReply },
};

function notReady(reason: string, services: HttpServices): Response {
  const { advice, isEmpty } = services.lifecycle;
  const isStale =
    readGate(services, true) === undefined && services.broker.staleGate() !== undefined;
  const body = {
    ready: false,
    reason,
    message: advice,
    see: "/docs/operating/recovery",
    ...(isEmpty && { empty: true }),
    ...(isStale && { stale: true }),
  };
  return new Response(`${JSON.stringify(body)}\n`, { ...JSON_HEADERS, status: 503 });
}

/**
 * Whether a node that has just started could not yet elect a leader with each of the others. A leader is never held back:
 * a cluster with a majority must have a node that serves.
 */
function isConnecting({ liveBroker, config, lifecycle }: HttpServices): boolean {
  if (config.cluster === undefined || performance.now() > lifecycle.openedMs + CONNECTING_MS)
    return false;
  if (liveBroker === undefined) return true;
  const { leaderId, nodes } = liveBroker.membership();
  if (leaderId === config.cluster.nodeId) return false;
  const isLinked = ({ isVoter, health }: (typeof nodes)[number]): boolean =>
    !isVoter || (health.isConnected && Number.isFinite(health.lastContactMs));
  return leaderId === undefined || !nodes.every(isLinked);
}

/** Creates the HTTP routes for liveness and readiness checks. */
export const healthRoutes = (services: HttpServices): readonly Route[] => [
  guarded(services, HEALTH, ({ request }) => {
    const query = checkQuery(HealthQuery, request.url);
    if (!query.ok) return query;
    if (query.value.connected && isConnecting(services))
      return succeed(notReady("waiting_for_peers", services));
    return succeed(textReply('{"ok":true}'));
  }),
  guarded(services, READY, () => {
    const reason = services.lifecycle.isStopping ? "stopping" : readinessOf(services).reason;
    if (reason === "") return succeed(textReply('{"ready":true}'));
    return succeed(notReady(reason, services));
  }),
];

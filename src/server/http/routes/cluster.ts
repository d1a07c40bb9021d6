// Routes with which operators show and change the members of the cluster. The broker decides which
// changes are valid.

import { fail, succeed } from "../../../base/lib/result.ts";
import { guarded } from "../guarded.ts";
import { jsonReply } from "../reply/replies.ts";
import type { Handler, Route, RouteDoc } from "../route.ts";
import { checkQuery } from "../schemas/check.ts";
import { MembershipQuery, MembershipReply } from "../schemas/membership.ts";
import { splitHostPort } from "../schemas/parameters.ts";
import { AddedReply, NodeReply, RemovedReply } from "../schemas/replies.ts";
import { AddNodeBody, NodeBody } from "../schemas/requests.ts";
import type { HttpServices } from "../services.ts";
import { withJson } from "../with-json.ts";

const MEMBERSHIP: RouteDoc = {
  method: "GET",
  path: "/ha/membership",
  id: "membership",
  memory: "own",
  summary: "Show the nodes of the cluster",
  description:
    "Shows the members as this node knows them, even while it is not ready. A single node shows only itself. A node that waits for its cluster to form shows no members.",
  tag: "cluster",
  access: "read",
  isForWholeNode: true,
  query: MembershipQuery,
  reply: MembershipReply,
  mayRedirect: true,
};

/** Builds the OpenAPI description of a route that changes the cluster. */
const change = (
  action: string,
  rest: Pick<RouteDoc, "id" | "summary" | "description" | "body" | "reply">,
): RouteDoc => ({
  method: "POST",
  path: `/ha/${action}`,
  tag: "cluster",
  access: "full",
  isForWholeNode: true,
  ...rest,
});

const ADD = change("membership/add", {
  id: "addNode",
  summary: "Add a node",
  description:
    "The node joins as a learner: it copies all data, but does not vote until it is promoted. A node that is already a member does not change. Only one change can be in progress at a time.",
  body: AddNodeBody,
  reply: AddedReply,
});

const PROMOTE = change("membership/promote", {
  id: "promoteNode",
  summary: "Make a learner a voter",
  description: "From then on the node counts for every majority.",
  body: NodeBody,
  reply: AddedReply,
});

const REMOVE = change("membership/remove", {
  id: "removeNode",
  summary: "Remove a node",
  description: "From then on the node counts for no majority and receives no data.",
  body: NodeBody,
  reply: RemovedReply,
});

const TRANSFER = change("transfer", {
  id: "transferLeadership",
  summary: "Transfer leadership to another node",
  description:
    "The node must be a voter that is up to date, with a working disk. The reply comes once it leads.",
  body: NodeBody,
  reply: NodeReply,
});

/** What a node knows of its cluster while its log is not open. */
const NO_MEMBERS = {
  leaderId: undefined,
  term: 0,
  epoch: 0,
  isChanging: false,
  featureLevel: 0,
  nodes: [],
};

/** Creates the HTTP routes that show and change the members of the cluster. */
export const clusterRoutes = (services: HttpServices): readonly Route[] => [
  guarded(services, MEMBERSHIP, ({ request }) => {
    const query = checkQuery(MembershipQuery, request.url);
    if (!query.ok) return query;
    const elsewhere = query.value.leader === true ? services.broker.leaderGate() : undefined;
    if (elsewhere !== undefined) return fail(elsewhere);
    const { leaderId, term, epoch, isChanging, featureLevel, nodes } =
      services.liveBroker?.membership() ?? NO_MEMBERS;
    const peers = services.peers?.();
    return succeed(
      jsonReply({
        ok: true,
        membership: {
          leader_id: leaderId ?? null,
          term,
          epoch,
          joint_active: isChanging,
          feature_level: featureLevel,
          node_count: nodes.length,
          nodes: nodes.map((node) => ({
            node_id: node.nodeId,
            advertise_addr: node.address,
            http_addr: node.httpUrl,
            priority: node.priority,
            is_voter: node.isVoter,
            is_learner: node.isLearner,
            feature_level: node.featureLevel ?? null,
            version: node.health.version ?? null,
            connected: node.health.isConnected,
            ready: node.health.isReady ?? null,
            lag_entries: node.health.lagEntries ?? null,
            last_contact_ms: Number.isFinite(node.health.lastContactMs)
              ? Math.round(node.health.lastContactMs)
              : null,
            ...copyOf(peers?.find(({ nodeId }) => nodeId === node.nodeId)),
          })),
        },
      }),
    );
  }),
  guarded(services, ADD, (call) =>
    withJson(services, call, AddNodeBody, async (body) => {
      const added = await services.deadlines.bound(
        services.broker.members.add({
          nodeId: body.node_id,
          address: body.advertise_addr,
          httpUrl: body.http_addr ?? guessedUrl(services, body.advertise_addr),
          priority: body.priority,
        }),
      );
      if (!added.ok) return added;
      const { index, isVoter } = added.value;
      const role = isVoter ? "voter" : "learner";
      return succeed(jsonReply({ ok: true, index, node_id: body.node_id, role }));
    }),
  ),
  guarded(
    services,
    PROMOTE,
    changeOf(services, async (nodeId) => {
      const promoted = await services.deadlines.bound(services.broker.members.promote(nodeId));
      if (!promoted.ok) return promoted;
      const { index } = promoted.value;
      return succeed(jsonReply({ ok: true, index, node_id: nodeId, role: "voter" }));
    }),
  ),
  guarded(
    services,
    REMOVE,
    changeOf(services, async (nodeId) => {
      const removed = await services.deadlines.bound(services.broker.members.remove(nodeId));
      if (!removed.ok) return removed;
      const { index } = removed.value;
      return succeed(jsonReply({ ok: true, index, node_id: nodeId, removed: true }));
    }),
  ),
  guarded(
    services,
    TRANSFER,
    changeOf(services, async (nodeId) => {
      const transferred = await services.broker.handOver.request(nodeId);
      return transferred.ok
        ? succeed(jsonReply({ ok: true, node_id: nodeId }))
        : fail(transferred.error);
    }),
  ),
];

type Peer = NonNullable<ReturnType<NonNullable<HttpServices["peers"]>>>[number];

/** How far the leader's copy to another node is. The number of entries does not tell: one can have megabytes. */
const copyOf = (peer: Peer | undefined): object | undefined =>
  peer === undefined || peer.state === "unknown"
    ? undefined
    : {
        lag_bytes: peer.lagBytes,
        sent_bytes: peer.bytesSent,
        resyncing: peer.isConnected && peer.state !== "replicate",
      };

/** Creates the handler of a cluster change whose request body names one node. */
const changeOf =
  (services: HttpServices, handle: (nodeId: string) => ReturnType<Handler>): Handler =>
  (call) =>
    withJson(services, call, NodeBody, ({ node_id: nodeId }) => handle(nodeId));

const PORT_MAX = 65_535;

/** The assumed HTTP address of a node until the node reports its own: one port above its cluster port. */
function guessedUrl({ config }: HttpServices, address: string): string {
  const { host = "", port = 0 } = splitHostPort(address) ?? {};
  if (port === PORT_MAX) return "";
  return `${config.tls === undefined ? "http" : "https"}://${host}:${port + 1}`;
}

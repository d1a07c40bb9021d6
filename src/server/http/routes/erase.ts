// The routes with which an operator erases deleted data from the files of one node.

import { fail, succeed } from "../../../base/lib/result.ts";
import { guarded } from "../guarded.ts";
import { jsonReply } from "../reply/replies.ts";
import type { Outcome, Route, RouteDoc } from "../route.ts";
import { ErasureReply } from "../schemas/erasure.ts";
import type { HttpServices } from "../services.ts";

const BEGIN: RouteDoc = {
  method: "POST",
  path: "/admin/erase",
  id: "erase",
  summary: "Start to erase deleted data from this node's files",
  description:
    "Erases, in the background, what was deleted or overwritten before the request. Only the node that receives the request does so: `ayder erase` asks every member.",
  tag: "node",
  access: "full",
  isForWholeNode: true,
  isLocal: true,
  reply: ErasureReply,
};

const SHOW: RouteDoc = {
  method: "GET",
  path: "/admin/erase",
  id: "showErasure",
  summary: "Show how far this node's erasure is",
  description:
    "A node that has restarted or was re-synced shows the state `none`, and must be asked to erase again.",
  tag: "node",
  access: "full",
  isForWholeNode: true,
  reply: ErasureReply,
};

function statusOf({ broker }: HttpServices): Outcome {
  const { log, self } = broker.replica;
  const { state, index, filesLeft, obstacles } = log.erasure.status;
  return succeed(
    jsonReply({
      ok: true,
      node_id: self.nodeId,
      state,
      index,
      files_left: filesLeft,
      waits_for: obstacles.map(({ kind, nodeId }) => ({ kind, node_id: nodeId })),
    }),
  );
}

/** Creates the routes of erasure. */
export const eraseRoutes = (services: HttpServices): readonly Route[] => [
  guarded(services, SHOW, () => statusOf(services)),
  guarded(services, BEGIN, async () => {
    const { broker, config } = services;
    // A follower may not have applied a deletion that the leader has acknowledged.
    const confirmed = await broker.readBarrier(config.writeTimeoutMs);
    if (!confirmed.ok) return fail(confirmed.error);
    broker.replica.erase();
    return statusOf(services);
  }),
];

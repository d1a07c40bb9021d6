// The route with which an operator names this cluster as the owner of a folder in the bucket.

import * as v from "valibot";
import { succeed } from "../../../base/lib/result.ts";
import { guarded } from "../guarded.ts";
import { jsonReply } from "../reply/replies.ts";
import type { Route, RouteDoc } from "../route.ts";
import { ClaimReply } from "../schemas/replies.ts";
import type { HttpServices } from "../services.ts";
import { withJson } from "../with-json.ts";

const ClaimBody = v.object({
  folder: v.optional(
    v.pipe(
      v.string("must be a string"),
      v.regex(/^[0-9a-fA-F]{32}$/, "must be a cluster id of 32 hexadecimal digits"),
      v.description("The id of the cluster that wrote the folder. Default: this cluster's."),
    ),
  ),
  force: v.optional(
    v.pipe(
      v.boolean("must be true or false"),
      v.description("Confirms what `confirmation_needed` has described."),
    ),
  ),
});

const CLAIM: RouteDoc = {
  method: "POST",
  path: "/admin/bucket/claim",
  id: "claimBucket",
  summary: "Name this cluster as the owner of a folder in its bucket",
  description:
    "Lifts the cluster's fences, and lets it delete again. Fails with `confirmation_needed`, and changes nothing, if another cluster or a backup would suffer.",
  tag: "node",
  access: "full",
  isForWholeNode: true,
  body: ClaimBody,
  reply: ClaimReply,
};

/** Creates the routes of the bucket. */
export const bucketRoutes = (services: HttpServices): readonly Route[] => [
  guarded(services, CLAIM, (call) =>
    withJson(services, call, ClaimBody, async ({ folder, force = false }) => {
      const request = { folder: folder?.toLowerCase(), isForced: force };
      const claimed = await services.broker.backups.claimBucket(request);
      if (!claimed.ok) return claimed;
      const { folder: owned, deletedCount } = claimed.value;
      return succeed(jsonReply({ ok: true, folder: owned, deleted_objects: deletedCount }));
    }),
  ),
];

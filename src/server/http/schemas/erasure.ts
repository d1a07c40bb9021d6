// The reply of the routes of erasure.

import * as v from "valibot";

/** How far the last erasure of a node is. */
export const ErasureReply = v.object({
  ok: v.literal(true),
  node_id: v.string(),
  state: v.pipe(
    v.picklist(["none", "running", "done"]),
    v.description("`none`: the node was not asked to erase since its start or its last re-sync."),
  ),
  index: v.pipe(
    v.number(),
    v.description("The erasure covers the deletions up to this entry of the log."),
  ),
  files_left: v.pipe(v.number(), v.description("The files that it has yet to examine or rewrite.")),
  waits_for: v.pipe(
    v.array(
      v.object({
        kind: v.picklist([
          "follower",
          "transfer",
          "bucket",
          "watch",
          "backup",
          "disk",
          "damage",
          "transaction",
        ]),
        node_id: v.optional(v.string()),
      }),
    ),
    v.description("What holds the erasure up at the moment."),
  ),
});

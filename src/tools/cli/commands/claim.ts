// `ayder claim`: tells a cluster that a folder in its bucket is its own.

import type * as Wire from "../../../server/http/schemas/reply-types.ts";
import type { Given } from "../parse.ts";
import { type Plan, printOutcome, sendForJson } from "./plan.ts";

/** Builds the request of `ayder claim`, and the function that runs the command. */
export function claim({ words: [folder], values: { force } }: Given<"claim">): Plan {
  const request = {
    act: "claim the folder",
    method: "POST",
    path: "/admin/bucket/claim",
    body: { folder, force },
  } as const;
  return {
    request,
    run: async (session) => {
      const reply = await sendForJson<Wire.Claimed>(session, request);
      const { folder: claimed, deleted_objects: count } = reply;
      printOutcome(
        session,
        reply,
        `The cluster owns the folder ${claimed}. Objects deleted: ${count}`,
      );
    },
  };
}

// The schemas of requests and replies of the members of a group.

import * as v from "valibot";
import { limits } from "../../../base/config/mod.ts";
import {
  flag,
  integer,
  integerInBody,
  labelInBody,
  labelInPath,
  labelInQuery,
  parsed,
} from "./parameters.ts";
import { count, yes } from "./replies.ts";

const SAFE_MAX = Number.MAX_SAFE_INTEGER;
const GENERATION = "The `generation` of the page that the member has read.";

const partitionList = (description: string) =>
  parsed(
    (text) =>
      text === "none"
        ? []
        : /^\d{1,3}(,\d{1,3}){0,255}$/.test(text)
          ? text.split(",").map(Number)
          : undefined,
    "must be partitions like 0,3 or none",
    description,
    { schema: { type: "string" } },
  );

/** The URL parameters with which a consume joins a group. */
export const joining = {
  member: labelInQuery(
    "Join the group under this name, and read only the partitions that the leader assigns to it. Each consume says that the member is done with its last page.",
  ),
  session_ms: integer(
    limits.SESSION_MS_MIN,
    limits.SESSION_MS_MAX,
    "Milliseconds after the reply at which a member that has not called again loses its partitions. Default 30000.",
  ),
  paused: partitionList("Partitions of which the member wants no records now. It keeps them."),
};

/** The members of a body with which a member of a group commits. */
export const committer = {
  member: v.optional(labelInBody("The member of the group that commits. Needs `generation`.")),
  generation: v.optional(integerInBody(0, SAFE_MAX, GENERATION)),
};

/** The path parameter that names a member. */
export const memberInPath = labelInPath("Name of the member.", "w1");

/** URL parameters of the request that keeps a session alive. */
export const KeepMemberQuery = v.object({
  generation: integer(0, SAFE_MAX, `${GENERATION} Required.`),
});

/** Reply with the members of a group. */
export const MembersReply = v.strictObject({
  ok: yes,
  generation: v.nullable(count),
  members: v.array(
    v.strictObject({
      member: v.string(),
      partitions: v.array(count),
      session_ms: count,
      expires_in_ms: v.pipe(
        count,
        v.description("When it loses its partitions unless it calls again."),
      ),
      kafka: v.optional(
        v.pipe(
          v.strictObject({
            client_id: v.string(),
            host: v.string(),
            instance_id: v.nullable(v.string()),
          }),
          v.description("Only for a member that uses Kafka's protocol."),
        ),
      ),
    }),
  ),
});

/** Reply to a request that keeps a session alive. */
export const KeptReply = v.strictObject({ ok: yes });

/** Reply to the removal of a member. */
export const LeftReply = v.strictObject({
  ok: yes,
  left: v.pipe(v.boolean(), v.description("Whether it was a member.")),
});

/** The URL parameters of a member's removal. */
export const LeaveMemberQuery = v.object({
  final: flag(
    "The name is not used again, so a consume of this member that is still on its way cannot join it again.",
  ),
});

// The routes that list the members of a group, keep one alive, and remove one. A member joins by consuming.

import { fail, succeed } from "../../../base/lib/result.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import { refuse } from "../../../base/model/errors.ts";
import { findTopic } from "../../serving/mod.ts";
import { checkWithGroup } from "../group-names.ts";
import { guarded } from "../guarded.ts";
import { largeJsonReply } from "../reply/buffered-reply.ts";
import { jsonReply } from "../reply/replies.ts";
import type { Route, RouteDoc } from "../route.ts";
import { checkPath, checkQuery } from "../schemas/check.ts";
import {
  KeepMemberQuery,
  KeptReply,
  LeaveMemberQuery,
  LeftReply,
  MembersReply,
} from "../schemas/members.ts";
import { GroupPath, MemberPath } from "../schemas/requests.ts";
import type { HttpServices } from "../services.ts";

const PATH = "/broker/groups/:topic/:group/members";

const LIST: RouteDoc = {
  method: "GET",
  path: PATH,
  id: "listGroupMembers",
  summary: "List the members of a group",
  description:
    "Only the leader knows them. Includes Kafka clients that have subscribed to the topic.",
  tag: "groups",
  access: "read",
  params: GroupPath,
  reply: MembersReply,
  mayRedirect: true,
};

const KEEP: RouteDoc = {
  method: "PUT",
  path: `${PATH}/:member`,
  id: "keepGroupMember",
  summary: "Keep a member's session alive",
  description:
    "For a page that takes longer than the session. Unlike a consume, it gives up no partition. Returns `partition_reassigned` when the page can no longer be committed.",
  tag: "groups",
  access: "consume",
  params: MemberPath,
  query: KeepMemberQuery,
  reply: KeptReply,
};

const LEAVE: RouteDoc = {
  method: "DELETE",
  path: `${PATH}/:member`,
  id: "removeGroupMember",
  summary: "Remove a member from its group",
  description: "The other members get its partitions at once, and it can no longer commit.",
  tag: "groups",
  access: "consume",
  params: MemberPath,
  query: LeaveMemberQuery,
  reply: LeftReply,
};

/** Creates the HTTP routes for the members of consumer groups. */
export const memberRoutes = (services: HttpServices): readonly Route[] => [
  guarded(services, LIST, ({ params, grant }) => {
    const path = checkWithGroup(services, params, (values) => checkPath(GroupPath, values));
    if (!path.ok) return path;
    const gate = services.broker.leaderGate();
    if (gate !== undefined) return fail(gate);
    const topic = findTopic(services, grant, path.value.topic);
    if (!topic.ok) return topic;
    const all = services.broker.groupMembers.list(topic.value.id, path.value.group);
    const members = all.map(({ member, partitions, sessionMs, leftMs, kafka }) => ({
      member,
      partitions,
      session_ms: sessionMs,
      expires_in_ms: leftMs,
      ...(kafka && {
        kafka: {
          client_id: kafka.clientId,
          host: kafka.clientHost,
          instance_id: kafka.instanceId ?? null,
        },
      }),
    }));
    return largeJsonReply(services, grant.scope, {
      ok: true,
      generation: all[0]?.generation ?? null,
      members,
    });
  }),
  guarded(services, KEEP, ({ params, request }) => {
    const path = checkWithGroup(services, params, (values) => checkPath(MemberPath, values));
    if (!path.ok) return path;
    const query = checkQuery(KeepMemberQuery, request.url);
    if (!query.ok) return query;
    const { generation } = query.value;
    const refusal =
      generation === undefined
        ? missingOf({ member: path.value.member })
        : services.broker.groupMembers.keep(path.value, generation);
    return refusal === undefined ? succeed(jsonReply({ ok: true })) : fail(refusal);
  }),
  guarded(services, LEAVE, async ({ params, request }) => {
    const path = checkWithGroup(services, params, (values) => checkPath(MemberPath, values));
    if (!path.ok) return path;
    const query = checkQuery(LeaveMemberQuery, request.url);
    if (!query.ok) return query;
    const { broker, deadlines } = services;
    const left = await deadlines.bound(broker.groupMembers.leave(path.value, query.value.final));
    return left.ok ? succeed(jsonReply({ ok: true, left: left.value })) : left;
  }),
];

/** Refuses a commit that has only one of `member` and `generation`. */
export function missingOf({
  member,
  generation,
}: {
  readonly member?: string | undefined;
  readonly generation?: number | undefined;
}): Refusal | undefined {
  if ((member === undefined) === (generation === undefined)) return undefined;
  const name = member === undefined ? "member" : "generation";
  return refuse("missing_fields", `Required fields are missing: ${name}`, { missing: [name] });
}

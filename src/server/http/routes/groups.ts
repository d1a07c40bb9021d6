// The routes to list, show, reset and delete consumer groups.

import * as v from "valibot";
import { limits } from "../../../base/config/mod.ts";
import { fail, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { findTopic, partitionsOf, readGate } from "../../serving/mod.ts";
import { checkWithGroup } from "../group-names.ts";
import { asksLocal, guarded } from "../guarded.ts";
import { largeJsonReply } from "../reply/buffered-reply.ts";
import { groupsOf, listGroups, membersOf, showGroup } from "../reply/group-page.ts";
import { jsonReply, textReply } from "../reply/replies.ts";
import type { Call, Outcome, Route, RouteDoc } from "../route.ts";
import { checkPath, checkQuery } from "../schemas/check.ts";
import { QueueReply } from "../schemas/queues.ts";
import {
  AllGroupsReply,
  DeleteGroupReply,
  GroupListReply,
  GroupReply,
  ResetGroupReply,
} from "../schemas/replies.ts";
import {
  AllGroupsQuery,
  GroupListQuery,
  GroupPath,
  GroupQuery,
  ResetGroupBody,
  ResetGroupQuery,
  TopicPath,
} from "../schemas/requests.ts";
import { isDryRunUrl } from "../schemas/url-fields.ts";
import type { HttpServices } from "../services.ts";
import { withJson } from "../with-json.ts";
import { missingOf } from "./members.ts";
import { showQueue } from "./queues.ts";

const ALL: RouteDoc = {
  method: "GET",
  path: "/broker/groups",
  id: "listAllGroups",
  summary: "List the groups of all topics",
  description:
    "Shows how far each group is behind, in records and in time. Sorted by topic and name, in pages.",
  tag: "groups",
  access: "read",
  query: AllGroupsQuery,
  reply: AllGroupsReply,
  mayRedirect: true,
};

const LIST: RouteDoc = {
  method: "GET",
  path: "/broker/groups/:topic",
  id: "listGroups",
  summary: "List the committed offsets of a topic",
  description:
    "Shows the committed offset of each group in each partition, and its lag. Sorted by name, in pages.",
  tag: "groups",
  access: "read",
  params: TopicPath,
  query: GroupListQuery,
  reply: GroupListReply,
};

const GET: RouteDoc = {
  method: "GET",
  path: "/broker/groups/:topic/:group",
  id: "getGroup",
  summary: "Show a group",
  description:
    "Shows the committed offset and the lag of a group in every partition. For a work queue it shows the settings, and how many messages are in which state.",
  tag: "groups",
  access: "read",
  params: GroupPath,
  query: GroupQuery,
  reply: v.union([GroupReply, QueueReply]),
  mayRedirect: true,
};

const RESET: RouteDoc = {
  method: "POST",
  path: "/broker/groups/:topic/:group/reset",
  id: "resetGroup",
  summary: "Set where a group continues",
  description:
    "The only way to move a group back. Stop its consumers first, because their next commit would move it forward again. A member can move the partitions that it holds. A group that does not exist is created.",
  tag: "groups",
  access: "consume",
  params: GroupPath,
  query: ResetGroupQuery,
  body: ResetGroupBody,
  hasUrlFields: true,
  reply: ResetGroupReply,
};

const DELETE: RouteDoc = {
  method: "DELETE",
  path: "/broker/groups/:topic/:group",
  id: "deleteGroup",
  summary: "Delete a group",
  description:
    "Deletes the committed offsets of the group in all partitions of the topic. If the group reads again, it starts at the first record.",
  tag: "groups",
  access: "full",
  params: GroupPath,
  reply: DeleteGroupReply,
};

/** Creates the HTTP routes that list, show, reset and delete consumer groups. */
export const groupRoutes = (services: HttpServices): readonly Route[] => [
  guarded(services, ALL, async (call) => {
    const query = checkQuery(AllGroupsQuery, call.request.url);
    if (!query.ok) return query;
    const { members: hasMembers = false, queues: hasQueues = true } = query.value;
    const refusal = gateOf(services, call, hasMembers);
    if (refusal !== undefined) return fail(refusal);
    const { topic, after, limit = limits.GROUPS_SHOWN_DEFAULT } = query.value;
    if (topic !== undefined) {
      const found = findTopic(services, call.grant, topic);
      if (!found.ok) return found;
    }
    const covers = (name: string): boolean =>
      (topic === undefined || name === topic) && call.grant.may("read", name);
    const page = { after, limit, hasQueues, hasMembers };
    const { groups, nextAfter } = await listGroups(services, covers, page);
    return largeJsonReply(services, call.grant.scope, {
      ok: true,
      groups,
      next_after: nextAfter,
    });
  }),
  guarded(services, LIST, (call) => {
    const query = checkQuery(GroupListQuery, call.request.url);
    if (!query.ok) return query;
    const refusal = readGate(services, asksLocal(call));
    if (refusal !== undefined) return fail(refusal);
    const topic = findTopic(services, call.grant, call.params["topic"] ?? "");
    if (!topic.ok) return topic;
    const { after, limit = limits.GROUP_LIST_MAX } = query.value;
    const { groups, nextAfter } = groupsOf(topic.value, { after, limit });
    return largeJsonReply(services, call.grant.scope, {
      ok: true,
      groups,
      next_after: nextAfter,
    });
  }),
  guarded(services, GET, async (call) => {
    const path = checkWithGroup(services, call.params, (values) => checkPath(GroupPath, values));
    if (!path.ok) return path;
    const query = checkQuery(GroupQuery, call.request.url);
    if (!query.ok) return query;
    const { members: hasMembers = false } = query.value;
    const refusal = gateOf(services, call, hasMembers);
    if (refusal !== undefined) return fail(refusal);
    const topic = findTopic(services, call.grant, path.value.topic);
    if (!topic.ok) return topic;
    const { group } = path.value;
    if (services.broker.queues.has(topic.value.name, group)) return showQueue(services, path.value);
    const offsets = services.broker.groupOffsets(topic.value.id, group);
    const joined = hasMembers ? membersOf(services.broker, topic.value.id, group) : undefined;
    const isRead = hasMembers && services.broker.newReaders.has(topic.value.id, group);
    if (offsets.every((offset) => offset === undefined) && !joined?.members && !isRead)
      return fail(refuse("not_found", `Topic ${topic.value.name} has no group ${group}`));
    const shown = await showGroup(services, topic.value, group);
    return largeJsonReply(services, call.grant.scope, { ok: true, ...shown, ...joined });
  }),
  guarded(services, RESET, (call) =>
    withJson(services, call, ResetGroupBody, (body) => reset(services, call, body)),
  ),
  guarded(services, DELETE, async (call) => {
    const path = checkWithGroup(services, call.params, (values) => checkPath(GroupPath, values));
    if (!path.ok) return path;
    const deleted = await services.deadlines.bound(services.broker.deleteGroup(path.value));
    return deleted.ok ? succeed(textReply('{"ok":true,"deleted":true}')) : deleted;
  }),
];

/** Any node knows the offsets of groups, but only the leader knows their members. */
const gateOf = (services: HttpServices, call: Call, hasMembers: boolean): Refusal | undefined =>
  readGate(services, asksLocal(call)) ?? (hasMembers ? services.broker.leaderGate() : undefined);

async function reset(
  services: HttpServices,
  call: Call,
  {
    to,
    partition,
    dry_run: isDryBody,
    if_new: isOnlyIfNew,
    member,
    generation,
  }: v.InferOutput<typeof ResetGroupBody>,
): Promise<Outcome> {
  const missing = missingOf({ member, generation });
  if (missing !== undefined) return fail(missing);
  const path = checkWithGroup(services, call.params, (values) => checkPath(GroupPath, values));
  if (!path.ok) return path;
  const topic = findTopic(services, call.grant, path.value.topic);
  if (!topic.ok) return topic;
  const isDryRun = isDryBody === true || isDryRunUrl(call.request.url);
  const target =
    typeof to === "string"
      ? to
      : "offset" in to
        ? to.offset
        : await topic.value.offsetsSince(partitionsOf(topic.value, undefined), to.time_ms);
  const request = {
    topic: topic.value,
    group: path.value.group,
    partition,
    to: target,
    isDryRun,
    isOnlyIfNew,
    member,
    generation,
  };
  const moved = await services.deadlines.bound(topic.value.broker.groupChanges.reset(request));
  if (!moved.ok) return moved;
  return succeed(
    jsonReply({
      ok: true,
      ...(isDryRun && { dry_run: true }),
      partitions: moved.value.map((place) => ({
        partition: place.partition,
        committed_offset: place.committedOffset ?? null,
        previous_offset: place.previousOffset ?? null,
      })),
    }),
  );
}

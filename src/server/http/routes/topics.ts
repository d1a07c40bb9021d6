// Routes that create, list, configure, close and delete topics.

import type { InferOutput } from "valibot";
import { limits } from "../../../base/config/mod.ts";
import { FirstNames } from "../../../base/lib/collections/first-names.ts";
import { fail, succeed } from "../../../base/lib/result.ts";
import { RETENTION_ALL_TOPICS } from "../../../base/model/command-codec.ts";
import { invalidParameter } from "../../../base/model/invalid-parameter.ts";
import { onlyOutcome } from "../../../engine/broker/mod.ts";
import { EXPIRY, type SettingChanges } from "../../../engine/topics/mod.ts";
import {
  findTopic,
  holdTopic,
  newTopicDefaults,
  type PinnedTopic,
  readGate,
  recordsGate,
  topicRefusal,
} from "../../serving/mod.ts";
import { asksLocal, asStep, guarded } from "../guarded.ts";
import { largeTextReply } from "../reply/buffered-reply.ts";
import { groupsOf } from "../reply/group-page.ts";
import { jsonReply } from "../reply/replies.ts";
import type { Call, Outcome, Route, RouteDoc } from "../route.ts";
import { checkQuery } from "../schemas/check.ts";
import {
  CloseTopicReply,
  CreateTopicReply,
  DeleteTopicReply,
  TopicListReply,
  TopicReply,
} from "../schemas/replies.ts";
import {
  CloseTopicQuery,
  CreateTopicBody,
  CreateTopicQuery,
  TopicListQuery,
  TopicPath,
  TopicQuery,
  TopicSettingsBody,
} from "../schemas/requests.ts";
import type { HttpServices } from "../services.ts";
import { visitAll } from "../visit-all.ts";
import { timeoutOf } from "../waiters.ts";
import { withJson } from "../with-json.ts";

const CREATE: RouteDoc = {
  method: "POST",
  path: "/broker/topics",
  id: "createTopic",
  summary: "Create a topic",
  description:
    "An existing topic keeps its records. Partitions are added if the request has a higher number. Its other settings do not change, and `differs` lists those that differ from the request. With `strict=1` such a request is refused instead.",
  tag: "topics",
  access: "full",
  query: CreateTopicQuery,
  body: CreateTopicBody,
  reply: CreateTopicReply,
};

const LIST: RouteDoc = {
  method: "GET",
  path: "/broker/topics",
  id: "listTopics",
  summary: "List topics",
  description:
    "Lists topics by name, with the offset range of each partition and the committed offsets of each group.",
  tag: "topics",
  access: "read",
  query: TopicListQuery,
  reply: TopicListReply,
};

const GET: RouteDoc = {
  method: "GET",
  path: "/broker/topics/:topic",
  id: "getTopic",
  memory: "own",
  summary: "Show a topic",
  tag: "topics",
  access: "read",
  params: TopicPath,
  query: TopicQuery,
  reply: TopicReply,
};

const CONFIGURE: RouteDoc = {
  method: "POST",
  path: "/broker/topics/:topic/settings",
  id: "configureTopic",
  summary: "Change settings of a topic",
  description:
    "Settings that the request does not name keep their values. The reply shows the topic.",
  tag: "topics",
  access: "full",
  params: TopicPath,
  body: TopicSettingsBody,
  reply: TopicReply,
};

const CLOSE: RouteDoc = {
  method: "POST",
  path: "/broker/topics/:topic/close",
  id: "closeTopic",
  summary: "Close a topic",
  description:
    "The topic takes no more records, and its readers end after the last one. That cannot be undone. Closing a closed topic changes nothing.",
  tag: "topics",
  access: "write",
  params: TopicPath,
  query: CloseTopicQuery,
  reply: CloseTopicReply,
};

const DELETE: RouteDoc = {
  method: "DELETE",
  path: "/broker/topics/:topic",
  id: "deleteTopic",
  summary: "Delete a topic and its records",
  description:
    "Ends the tails and long polls of the topic. A topic that is created later with the same name starts empty.",
  tag: "topics",
  access: "full",
  params: TopicPath,
  reply: DeleteTopicReply,
};

/** Creates the HTTP routes that create, list and delete topics. */
export const topicRoutes = (services: HttpServices): readonly Route[] => [
  guarded(services, CREATE, (call) =>
    withJson(services, call, CreateTopicBody, async (body) => {
      const query = checkQuery(CreateTopicQuery, call.request.url);
      if (!query.ok) return query;
      const refusal = topicRefusal(call.grant, "full", body.name);
      if (refusal !== undefined) return fail(refusal);
      const { expire_after_ms: expiry, settings } = body;
      if (expiry !== undefined && settings?.[EXPIRY] !== undefined)
        return fail(invalidParameter("expire_after_ms", expiry, `excludes the setting ${EXPIRY}`));
      const created = await services.deadlines.bound(
        services.broker.createTopic({
          name: body.name,
          partitions: body.partitions,
          mode: body.mode,
          ttlMs: body.retention?.ttl_ms,
          maxBytes: body.retention?.max_bytes,
          partitioner: body.partitioner,
          replicas: body.replication_factor,
          settings: changesOf({ ...settings, ...(expiry && { [EXPIRY]: expiry }) }),
          defaults: newTopicDefaults(services),
          isStrict: query.value.strict ?? false,
          movesKeys: query.value.force ? "always" : undefined,
          ...(query.value.existing === true && { expects: "existing" }),
          ...(query.value.if_absent === true && { expects: "missing" }),
        }),
      );
      if (!created.ok) return created;
      const { partitions, differs, warning } = created.value;
      return succeed(
        jsonReply({
          ok: true,
          topic: body.name,
          partitions,
          ...(differs.length > 0 && { differs }),
          ...(warning && { warnings: [warning] }),
        }),
      );
    }),
  ),
  guarded(services, LIST, (call) => {
    const query = checkQuery(TopicListQuery, call.request.url);
    if (!query.ok) return query;
    const refusal = readGate(services, asksLocal(call));
    if (refusal !== undefined) return fail(refusal);
    return listTopics(services, call, query.value);
  }),
  guarded(services, GET, async (call) => {
    const query = checkQuery(TopicQuery, call.request.url);
    if (query.ok && query.value.consistency === "linearizable") {
      const timeoutMs = timeoutOf(query.value.timeout_ms, services.config);
      const confirmed = await services.broker.readBarrier(timeoutMs);
      if (!confirmed.ok) return confirmed;
    }
    return await asStep(services, call, () => showTopic(services, call));
  }),
  guarded(services, CONFIGURE, (call) =>
    withJson(services, call, TopicSettingsBody, async ({ settings }) => {
      const { topic: name = "" } = call.params;
      const request = { name, changesOf: () => succeed(changesOf(settings)) };
      const changed = await services.deadlines.bound(
        services.broker.topicChanges.configure([request]).then(onlyOutcome),
      );
      const topic = changed.ok ? findTopic(services, call.grant, name) : changed;
      if (!topic.ok) return topic;
      return largeTextReply(
        services,
        call.grant.scope,
        `${describe(services, topic.value)},"ok":true}`,
      );
    }),
  ),
  guarded(services, CLOSE, async ({ request, params: { topic = "" } }) => {
    const query = checkQuery(CloseTopicQuery, request.url);
    if (!query.ok) return query;
    const closed = await services.deadlines.bound(
      services.broker.closeTopic(topic, query.value.expected_offset),
    );
    return closed.ok ? succeed(jsonReply({ ok: true, closed: true })) : closed;
  }),
  guarded(services, DELETE, async (call) => {
    const { topic: name = "" } = call.params;
    const topic = findTopic(services, call.grant, name);
    if (!topic.ok) return topic;
    const deleted = await services.deadlines.bound(
      services.broker.deletions.deleteTopic(topic.value),
    );
    if (!deleted.ok) return deleted;
    return succeed(
      jsonReply({ ok: true, deleted: true, deleted_count: deleted.value.deletedRecords }),
    );
  }),
];

function showTopic(services: HttpServices, call: Call): Outcome {
  const refusal = readGate(services, asksLocal(call));
  if (refusal !== undefined) return fail(refusal);
  const { topic: name = "" } = call.params;
  const topic = findTopic(services, call.grant, name);
  if (!topic.ok) return topic;
  // Only the leader knows the offsets of a rocket topic.
  const elsewhere = recordsGate(services, topic.value);
  if (elsewhere?.code === "redirect_to_leader" && services.forwarder?.takes(call.request))
    return fail(elsewhere);
  return largeTextReply(
    services,
    call.grant.scope,
    `${describe(services, topic.value)},"ok":true}`,
  );
}

const changesOf = (settings: Readonly<Record<string, unknown>>): SettingChanges =>
  new Map(
    Object.entries(settings).map(([name, value]) => [
      name,
      value === null ? undefined : `${value}`,
    ]),
  );

/** Builds the topic listing one topic at a time, so that other requests can run in between. Ends early when the reply becomes large. */
async function listTopics(
  services: HttpServices,
  { grant }: Call,
  query: InferOutput<typeof TopicListQuery>,
): Promise<Outcome> {
  const { prefix = "", contains = "", after = "", limit = limits.TOPIC_LIST_MAX, brief } = query;
  const [part, first] = [contains.toLowerCase(), new FirstNames(limit)];
  let total = 0;
  await visitAll(services, services.broker.topics(), ({ name }) => {
    const isWanted = name.startsWith(prefix) && (part === "" || name.toLowerCase().includes(part));
    if (!isWanted || !grant.may("read", name)) return;
    total += 1;
    if (name > after) first.add(name);
  });
  // A re-sync may have begun meanwhile.
  const refusal = readGate(services, true);
  if (refusal !== undefined) return fail(refusal);
  const { names, hasMore } = first.page();
  const topics = names.flatMap((name) => holdTopic(services, name) ?? []);
  const shown: string[] = [];
  let chars = 0;
  let examined = 0;
  for (const topic of topics) {
    if (chars > limits.TOPIC_LIST_CHARS_MAX) break;
    examined += 1;
    const text = await services.reading.run(() =>
      // A topic that is deleted meanwhile is left out.
      topic.refusal?.code === "topic_not_found"
        ? undefined
        : `${describe(services, topic, brief)}}`,
    );
    if (text === undefined) continue;
    shown.push(text);
    chars += text.length;
  }
  const isTruncated = hasMore || examined < topics.length;
  const text = `{"ok":true,"topics":[${shown.join()}],"truncated":${isTruncated},"total":${total}}`;
  return largeTextReply(services, grant.scope, text);
}

/** Describes a topic as JSON text without the closing brace, so that the caller can append fields. */
function describe({ monitor }: HttpServices, topic: PinnedTopic, isBrief = false): string {
  const { broker, id, partitions } = topic;
  const ranges = Array.from({ length: partitions }, (_, partition) => {
    const { startOffset, nextOffset, bytes } = topic.partition(partition);
    const aborted = nextOffset - startOffset - topic.recordCount(partition);
    const open = broker.transactionViews.holding(id, partition);
    return {
      partition,
      start_offset: startOffset,
      next_offset: nextOffset,
      bytes,
      ...(aborted > 0 && { aborted }),
      ...(open !== undefined && {
        open_transaction: {
          transactional_id: open.id,
          started_ms: open.startMs,
          age_ms: Math.max(0, broker.now() - open.startMs),
          held_records: topic.writtenOffset(partition) - nextOffset,
        },
      }),
    };
  });
  const { ttlMs, maxBytes } = broker.retention(id);
  const { partitioner, named, expireAfterMs } = broker.topicSettings(id);
  const { groups, nextAfter } = isBrief
    ? { groups: [], nextAfter: null }
    : groupsOf(topic, { limit: limits.TOPIC_GROUPS_SHOWN_MAX });
  const general = broker.retention(RETENTION_ALL_TOPICS);
  const { writes, reads } = monitor.ratesOf(id);
  const text = JSON.stringify({
    topic: topic.name,
    topic_id: id,
    writes_per_second: writes,
    reads_per_second: reads,
    mode: topic.mode,
    partitions,
    retention: { ttl_ms: ttlMs, max_bytes: maxBytes },
    ...(topic.isClosed && { closed: true }),
    ...(expireAfterMs > 0 && { expire_after_ms: expireAfterMs, expires_ms: broker.expiresMs(id) }),
    ...(partitioner !== "xxhash32" && { partitioner }),
    ...(Object.keys(named).length > 0 && { settings: named }),
    ...(general.ttlMs + general.maxBytes > 0 &&
      expireAfterMs === 0 && {
        default_retention: { ttl_ms: general.ttlMs, max_bytes: general.maxBytes },
      }),
    ...(isBrief && {
      records: ranges.reduce((sum, range) => sum + topic.recordCount(range.partition), 0),
      bytes: ranges.reduce((sum, range) => sum + range.bytes, 0),
    }),
    partition_details: isBrief ? [] : ranges,
    groups,
    ...(nextAfter !== null && { groups_truncated: true }),
  });
  return text.slice(0, -1);
}

// Routes that delete old records: once below an offset, or continuously by retention rules.

import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { noSuchPartition } from "../../../engine/topics/mod.ts";
import {
  createOnDemand,
  findTopic,
  newTopicDefaults,
  nodeRefusal,
  topicRefusal,
} from "../../serving/mod.ts";
import { guarded } from "../guarded.ts";
import { jsonReply } from "../reply/replies.ts";
import type { Call, Route, RouteDoc } from "../route.ts";
import { DeleteBeforeReply, RetentionReply } from "../schemas/replies.ts";
import { DeleteBeforeBody, RetentionBody } from "../schemas/requests.ts";
import type { HttpServices } from "../services.ts";
import { withJson } from "../with-json.ts";

const DELETE_BEFORE: RouteDoc = {
  method: "POST",
  path: "/broker/delete-before",
  id: "deleteBefore",
  summary: "Delete records below an offset",
  description:
    "Consumers no longer see the records at once; the disk space is reclaimed later. An offset past the end deletes all existing records, but no future ones.",
  tag: "retention",
  access: "full",
  body: DeleteBeforeBody,
  hasUrlFields: true,
  reply: DeleteBeforeReply,
};

const RETENTION: RouteDoc = {
  method: "POST",
  path: "/broker/retention",
  id: "setRetention",
  summary: "Set retention rules",
  description:
    "Sets the rules of a topic, of one of its partitions, or of all topics. A rule that is not in the request stays unchanged. 0 removes a rule, and the more general rule applies again. A topic that does not exist is created, unless `RF_AUTO_CREATE_TOPICS` is 0.",
  tag: "retention",
  access: "full",
  body: RetentionBody,
  hasUrlFields: true,
  reply: RetentionReply,
};

/** Creates the HTTP routes that delete old records and set retention rules. */
export const retentionRoutes = (services: HttpServices): readonly Route[] => [
  guarded(services, DELETE_BEFORE, (call) =>
    withJson(services, call, DeleteBeforeBody, async (body) => {
      const refusal = topicRefusal(call.grant, "full", body.topic);
      if (refusal !== undefined) return fail(refusal);
      const removed = await services.deadlines.bound(
        services.broker.deletions.deleteBefore({
          topic: body.topic,
          partition: body.partition,
          beforeOffset: body.before_offset,
        }),
      );
      if (!removed.ok) return removed;
      const { deletedCount, freedBytes } = removed.value;
      return succeed(jsonReply({ ok: true, deleted_count: deletedCount, freed_bytes: freedBytes }));
    }),
  ),
  guarded(services, RETENTION, (call) =>
    withJson(services, call, RetentionBody, async (body) => {
      if (body.ttl_ms === undefined && body.max_bytes === undefined) {
        return fail(refuse("missing_fields", "Required fields are missing: ttl_ms or max_bytes"));
      }
      const refusal =
        body.topic === "*"
          ? nodeRefusal(call.grant, "full")
          : topicRefusal(call.grant, "full", body.topic);
      if (refusal !== undefined) return fail(refusal);
      const made = body.topic === "*" ? succeed(false) : await ensureTopic(services, call, body);
      if (!made.ok) return made;
      const set = await services.deadlines.bound(
        services.broker.controls.setRetention({
          topic: body.topic,
          partition: body.partition,
          ttlMs: body.ttl_ms,
          maxBytes: body.max_bytes,
        }),
      );
      if (!set.ok) return set;
      const { ttlApplied, sizeApplied, sealedBytesAfter } = set.value;
      return succeed(
        jsonReply({
          ok: true,
          ttl_applied: ttlApplied,
          size_applied: sizeApplied,
          sealed_bytes_after: sealedBytesAfter,
          ...(made.value && { created: true }),
        }),
      );
    }),
  ),
];

/**
 * Creates a topic if it does not exist, so that a retention rule applies from its first record on.
 * @returns whether the topic was created.
 */
async function ensureTopic(
  services: HttpServices,
  { grant }: Call,
  {
    topic: name,
    partition = 0,
  }: { readonly topic: string; readonly partition?: number | undefined },
): Promise<Result<boolean, Refusal>> {
  const topic = findTopic(services, grant, name);
  if (topic.ok) {
    return partition < topic.value.partitions
      ? succeed(false)
      : fail(noSuchPartition(topic.value, partition));
  }
  if (!services.config.createsTopics || topic.error.code !== "topic_not_found") return topic;
  const defaults = newTopicDefaults(services);
  if (partition >= defaults.partitions)
    return fail(noSuchPartition({ name, partitions: defaults.partitions }, partition));
  return createOnDemand(services, name);
}

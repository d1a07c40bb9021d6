// Looks up the topic that a request names, creates it on demand, or returns the reason why it cannot be used.

import { limits } from "../../base/config/mod.ts";
import { fail, type Result, succeed } from "../../base/lib/result.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import { invalidParameter } from "../../base/model/invalid-parameter.ts";
import type { ProduceRequest } from "../../base/model/produce.ts";
import type { TopicView } from "../../engine/broker/mod.ts";
import {
  differencesOf,
  EXPIRY,
  isName,
  NAME_RULE,
  NO_ROCKET_KEY,
  noSuchPartition,
  noSuchTopic,
  openPartitionRefusal,
  type Topic,
  type TopicDefaults,
  type TopicRequest,
  topicExists,
} from "../../engine/topics/mod.ts";
import type { ServingDependencies } from "./dependencies.ts";
import { type Grant, topicRefusal } from "./grant.ts";
import { type Holder, PinnedTopic } from "./pinned-topic.ts";

/** The refusal for a missing topic: the name is missing, is invalid, or belongs to no topic. */
export function noTopic(name: string): Refusal {
  if (name === "") return refuse("missing_topic");
  return isName(name) ? noSuchTopic(name) : invalidParameter("topic", name, NAME_RULE);
}

/** The topic with this name, unless it is being deleted and takes no more records. */
export function writableTopic(
  broker: Pick<ServingDependencies["broker"], "topic">,
  name: string,
): TopicView | undefined {
  const topic = broker.topic(name);
  return topic?.isBeingDeleted === true ? undefined : topic;
}

/** The default partition count and mode of a topic that is created without these settings. */
export const newTopicDefaults = ({
  config,
}: Pick<ServingDependencies, "config">): TopicDefaults => ({
  partitions: limits.TOPIC_PARTITIONS_DEFAULT,
  mode: config.rocket.defaultMode,
});

/** Whether the node serves reads, and the reason why `/ready` fails, which is empty if it does not. */
export const readinessOf = ({
  liveBroker,
}: ServingDependencies): {
  readonly ready: boolean;
  readonly servesLocal: boolean;
  readonly reason: string;
} => liveBroker?.status() ?? { ready: false, servesLocal: false, reason: "waiting_for_peers" };

/**
 * Returns why this node currently serves no reads of records and topics; undefined when it does. Followers serve reads, too.
 * @param isLocal Whether the request names `consistency=local`, or has passed this gate before.
 */
export function readGate(services: ServingDependencies, isLocal = false): Refusal | undefined {
  const { ready, servesLocal, reason } = readinessOf(services);
  if (isLocal ? servesLocal : ready) return undefined;
  return refuse("not_ready", `Node is not ready: ${reason}`);
}

/** Returns a refusal if this node cannot read a topic's records: only the leader has the records of a rocket (in-memory) topic. */
export const recordsGate = (
  services: ServingDependencies,
  topic: TopicView,
): Refusal | undefined => (topic.mode === "rocket" ? services.broker.leaderGate() : undefined);

/** A handle of the topic with this name; undefined if there is none. */
export function holdTopic(node: Holder, name: string): PinnedTopic | undefined {
  const topic = node.liveBroker?.topic(name);
  return topic && new PinnedTopic(node, topic);
}

/** Finds a topic by name, if the client may read it. */
export function findTopic(
  services: ServingDependencies,
  grant: Grant,
  name: string,
): Result<PinnedTopic, Refusal> {
  const refusal = topicRefusal(grant, "read", name);
  if (refusal !== undefined) return fail(refusal);
  const topic = holdTopic(services, name);
  return topic === undefined ? fail(noTopic(name)) : succeed(topic);
}

/** The partitions that a request reads: the partition that it names, or else all partitions of the topic. */
export const partitionsOf = (
  { partitions }: Pick<TopicView, "partitions">,
  partition: number | undefined,
): readonly number[] =>
  partition === undefined ? Array.from({ length: partitions }, (_, i) => i) : [partition];

/**
 * Finds a topic by name, if the token permits access, the partition exists and this node has the records. Undefined when the
 * topic does not exist: consumers treat it like an empty topic.
 */
export function findReadable(
  services: ServingDependencies,
  grant: Grant,
  name: string,
  partition: number,
): Result<PinnedTopic | undefined, Refusal> {
  const topic = findTopic(services, grant, name);
  if (!topic.ok) return topic.error.code === "topic_not_found" ? succeed(undefined) : topic;
  const elsewhere = recordsGate(services, topic.value);
  if (elsewhere !== undefined) return fail(elsewhere);
  return partition < topic.value.partitions ? topic : fail(noSuchPartition(topic.value, partition));
}

/** The settings that a produce request names for its topic. */
export interface TopicShape {
  readonly partitions: number | undefined;
  readonly expireAfterMs: number | undefined;
}

/** What of a produce request decides whether a new topic would take it. */
type FirstWrite = Pick<
  ProduceRequest,
  "partition" | "key" | "expectedOffset" | "idempotencyKey"
> & {
  readonly isExisting?: boolean;
  readonly shape?: TopicShape | undefined;
  readonly closes?: boolean;
};

/** A topic that expires is usually one conversation, whose records must keep their order. It is never in memory only. */
function defaultsFor(
  services: Pick<ServingDependencies, "config">,
  shape: TopicShape | undefined,
): TopicDefaults {
  const usual = newTopicDefaults(services);
  if (shape?.expireAfterMs !== undefined)
    return { partitions: shape.partitions ?? 1, mode: "sealed" };
  return { ...usual, partitions: shape?.partitions ?? usual.partitions };
}

const settingsOf = (shape: TopicShape | undefined): TopicRequest["settings"] =>
  shape?.expireAfterMs === undefined ? undefined : new Map([[EXPIRY, `${shape.expireAfterMs}`]]);

/** The refusal of a produce request whose topic has other settings than it names. */
export function shapeRefusal(topic: TopicView, shape: TopicShape): Refusal | undefined {
  const { name } = topic;
  const partitions = shape.partitions ?? 1;
  const differences = differencesOf(topic as Topic, {
    name,
    partitions,
    settings: settingsOf(shape),
  });
  return differences.length === 0 ? undefined : topicExists(name, differences);
}

/** Returns why a missing topic is not created for a produce request; undefined when it is. A topic that would refuse the request is not. */
export function whyNotCreated(
  { config }: Pick<ServingDependencies, "config">,
  name: string,
  { partition, key, expectedOffset, idempotencyKey, isExisting, shape, closes }: FirstWrite,
  mayCreate: boolean,
): Refusal | undefined {
  const missing = noTopic(name);
  if (!config.createsTopics || isExisting === true || missing.code !== "topic_not_found")
    return missing;
  if (!mayCreate)
    return {
      ...missing,
      message: `Topic ${name} does not exist, and creating it needs the right write`,
    };
  const { partitions, mode } = defaultsFor({ config }, shape);
  if (partition >= partitions) return noSuchPartition({ name, partitions }, partition);
  if (expectedOffset > 0) return missing;
  const unsure = openPartitionRefusal({ name, partitions }, { expectedOffset, partition, key });
  if (unsure !== undefined) return unsure;
  if (mode === "rocket" && closes === true)
    return refuse(
      "invalid_parameter",
      `Topic ${name} would be kept in memory only: it cannot be closed`,
    );
  return mode === "rocket" && idempotencyKey !== undefined ? NO_ROCKET_KEY : undefined;
}

/** Creates a topic with the default settings, unless it exists. Resolves to whether this call created it. */
export async function createOnDemand(
  serving: Pick<ServingDependencies, "config" | "deadlines"> & {
    readonly broker: Pick<ServingDependencies["broker"], "createTopic">;
  },
  name: string,
  {
    timeoutMs,
    mode,
    shape,
    writer,
  }: {
    readonly timeoutMs?: number;
    readonly mode?: "sealed";
    readonly shape?: TopicShape | undefined;
    readonly writer?: TopicRequest["writer"];
  } = {},
): Promise<Result<boolean, Refusal>> {
  const defaults = { ...defaultsFor(serving, shape), ...(mode && { mode }) };
  const { partitions } = newTopicDefaults(serving);
  if (writer?.isAdmin === false && defaults.partitions > partitions)
    return fail(
      refuse(
        "forbidden",
        `The token lacks the right admin on ${name}, for more than ${partitions} partitions`,
      ),
    );
  const made = await serving.deadlines.bound(
    serving.broker.createTopic({ name, defaults, settings: settingsOf(shape), writer }),
    timeoutMs,
  );
  return made.ok ? succeed(made.value.created) : made;
}

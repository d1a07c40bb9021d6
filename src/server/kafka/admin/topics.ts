// CreateTopics, CreatePartitions and DeleteTopics. Every node has every partition, so the number of replicas is only shown.
// The reply waits until the change is committed.

import { PARTITIONS_PER_TOPIC_MAX } from "../../../base/model/record.ts";
import type { TopicView } from "../../../engine/broker/mod.ts";
import { isKafkasOwn, type TopicRequest } from "../../../engine/topics/mod.ts";
import type { Call } from "../api.ts";
import { CODE } from "../codes.ts";
import { confirmLead } from "../locate.ts";
import { Pace } from "../steps.ts";
import { isListed, listedTopic, topicFinder, topicIdOf } from "../topics.ts";
import type { ValueOf } from "../wire/fields.ts";
import {
  bool,
  encoderAhead,
  int8,
  int16,
  int32,
  list,
  listOf,
  nullable,
  since,
  string,
  struct,
  until,
  uuid,
  withDefault,
} from "../wire/fields.ts";
import { atLeader } from "./at-leader.ts";
import { changesOf } from "./settings.ts";
import { shownSettings, shownWith } from "./shown-settings.ts";
import {
  changeCheck,
  commitMs,
  DONE,
  logged,
  REPEATED,
  submitAll,
  UNKNOWN,
  type Verdict,
  verdictOf,
} from "./verdicts.ts";

const BAD_COUNT: Verdict = {
  error: CODE.invalidPartitions,
  message: `A topic has 1 to ${PARTITIONS_PER_TOPIC_MAX} partitions`,
};
const isCount = (partitions: number): boolean =>
  partitions >= 1 && partitions <= PARTITIONS_PER_TOPIC_MAX;

const NEW_TOPIC = struct({
  name: string,
  partitions: int32,
  replicas: int16,
  assignments: listOf({ index: int32, brokers: list(int32) }),
  settings: listOf({ name: string, value: nullable(string) }),
});

/** Only flexible versions have it. */
const NEW_SETTING = struct({
  name: string,
  value: nullable(string),
  isReadOnly: bool,
  source: int8,
  isSecret: bool,
});

/** The replication factor of a new topic; undefined if the client leaves it to the cluster. */
const factorOf = ({ replicas, assignments }: ValueOf<typeof NEW_TOPIC>): number | undefined =>
  replicas > 0 ? replicas : assignments[0]?.brokers.length || undefined;

function requestFor(call: Call, topic: ValueOf<typeof NEW_TOPIC>): TopicRequest | Verdict {
  const { name, replicas, assignments } = topic;
  if (isKafkasOwn(name) && call.broker.topic(name) === undefined)
    return { error: CODE.invalidRequest, message: "The node has none of Kafka's internal topics" };
  if (assignments.length > 0 && (topic.partitions !== -1 || replicas !== -1))
    return { error: CODE.invalidRequest, message: "Give either assignments or numbers, not both" };
  if (replicas === 0 || replicas < -1)
    return {
      error: CODE.invalidReplicationFactor,
      message: "The replication factor must be positive",
    };
  const otherwise = assignments.length || (call.serving.config.kafka?.partitions ?? 1);
  const partitions = topic.partitions === -1 ? otherwise : topic.partitions;
  if (!isCount(partitions)) return BAD_COUNT;
  const indexes = assignments.map(({ index }) => index).sort((one, other) => one - other);
  if (indexes.some((index, i) => index !== i))
    return { error: CODE.invalidReplicaAssignment, message: "Partitions must be numbered from 0" };
  const settings = changesOf(topic.settings);
  if (settings === undefined) return REPEATED;
  return {
    name,
    partitions,
    settings,
    replicas: factorOf(topic),
    mode: "sealed",
    expects: "missing",
  };
}

/** Returns the function that submits the steps of one request. The steps of a dry run count towards the limits together. */
function creator(call: Call, action: string, isDryRun: boolean) {
  const assumed = { topics: 0, partitions: 0 };
  return (requests: readonly TopicRequest[]) =>
    logged(
      call,
      isDryRun ? undefined : action,
      requests,
      call.broker.topicChanges.create(requests, isDryRun, assumed),
    );
}

/** Creates topics. */
export const CREATE_TOPICS = atLeader({
  name: "CreateTopics",
  key: 19,
  versions: [0, 7],
  flexibleFrom: 5,
  request: struct({ topics: list(NEW_TOPIC), timeoutMs: int32, isDryRun: since(1, bool) }),
  reply: struct({
    throttleMs: since(2, int32),
    topics: listOf({
      name: string,
      id: since(7, uuid),
      error: int16,
      message: since(1, nullable(string)),
      partitions: since(5, withDefault(-1, int32)),
      replicas: since(5, withDefault(-1, int16)),
      settings: since(5, nullable(list(NEW_SETTING))),
    }),
  }),
  verdictsOf: ({ topics }) => topics,
  handle: async ({ topics, timeoutMs, isDryRun }, call) => {
    const check = changeCheck(
      call,
      topics.map(({ name }) => name),
    );
    const verdicts = await submitAll(
      call,
      topics,
      (topic) => check(topic.name) ?? requestFor(call, topic),
      creator(call, "CreateTopics", isDryRun),
      CODE.invalidConfig,
      timeoutMs,
    );
    const { broker, version } = call;
    const nodes = broker.kafkaBrokers.numbers().brokers.length;
    const encode = encoderAhead(NEW_SETTING, { version, isFlexible: true });
    // Topics without settings of their own all show the same.
    const usual = encode(shownWith(call, {}));
    return {
      topics: await new Pace().map(topics, (topic, i) => {
        const { name } = topic;
        const { outcome, error, message } = verdicts[i] ?? (DONE as (typeof verdicts)[number]);
        if (outcome === undefined || version < 5) return { name, error, message };
        const { topicId, partitions } = outcome;
        const replicas = Math.min(nodes, factorOf(topic) ?? nodes);
        const isUsual = topic.settings.length === 0;
        if (isDryRun) {
          const own = topic.settings.flatMap((one) =>
            one.value === null ? [] : [[one.name, one.value.trim()]],
          );
          return {
            name,
            partitions,
            replicas,
            settings: isUsual ? usual : encode(shownWith(call, Object.fromEntries(own))),
          };
        }
        const settings = isUsual ? usual : encode(shownSettings(call, topicId));
        return { name, id: topicIdOf(broker, topicId), partitions, replicas, settings };
      }),
    };
  },
});

/** Adds partitions to topics. */
export const CREATE_PARTITIONS = atLeader({
  name: "CreatePartitions",
  key: 37,
  versions: [0, 3],
  flexibleFrom: 2,
  request: struct({
    topics: listOf({
      name: string,
      partitions: int32,
      assignments: nullable(listOf({ brokers: list(int32) })),
    }),
    timeoutMs: int32,
    isDryRun: bool,
  }),
  reply: struct({
    throttleMs: int32,
    topics: listOf({ name: string, error: int16, message: nullable(string) }),
  }),
  verdictsOf: ({ topics }) => topics,
  handle: async ({ topics, timeoutMs, isDryRun }, call) => {
    const check = changeCheck(
      call,
      topics.map(({ name }) => name),
    );
    const growth = (name: string, partitions: number): TopicRequest | Verdict => {
      const topic = call.broker.topic(name);
      if (topic !== undefined && !isListed(topic)) return UNKNOWN;
      return isCount(partitions)
        ? { name, partitions, expects: "smaller", movesKeys: "ifCompacted" }
        : BAD_COUNT;
    };
    const verdicts = await submitAll(
      call,
      topics,
      ({ name, partitions }) => check(name) ?? growth(name, partitions),
      creator(call, "CreatePartitions", isDryRun),
      CODE.invalidPartitions,
      timeoutMs,
    );
    return { topics: await new Pace().map(topics, ({ name }, i) => ({ name, ...verdicts[i] })) };
  },
});

const NAME_AND_ID: Verdict = {
  error: CODE.invalidRequest,
  message: "Give either the name or the id of a topic, not both",
};

/** @param byId Set if the client has named the topic by its id. */
async function deleteTopic(
  call: Call,
  name: string,
  byId: TopicView | undefined,
  timeoutMs: number,
): Promise<Verdict> {
  const refusal = call.broker.writeGate("new");
  if (refusal !== undefined) return verdictOf(refusal);
  const topic = byId ?? listedTopic(call.broker, name);
  if (topic === undefined) return UNKNOWN;
  const deleted = await call.serving.deadlines.bound(
    call.broker.deletions.deleteTopic(topic).then((outcome) => {
      if (outcome.ok) call.serving.audit.changed(call.grant, "DeleteTopics", { topic: name });
      return outcome;
    }),
    commitMs(call, timeoutMs),
  );
  if (deleted.ok) return DONE;
  const isGone = byId !== undefined && deleted.error.code === "topic_not_found";
  return isGone ? { error: CODE.unknownTopicId } : verdictOf(deleted.error);
}

/** Deletes topics by name or id, one after the other. */
export const DELETE_TOPICS = atLeader({
  name: "DeleteTopics",
  key: 20,
  versions: [0, 6],
  flexibleFrom: 4,
  request: struct({
    topics: since(6, listOf({ name: nullable(string), id: uuid })),
    names: until(5, list(string)),
    timeoutMs: int32,
  }),
  reply: struct({
    throttleMs: since(1, int32),
    topics: listOf({
      name: nullable(string),
      id: since(6, uuid),
      error: int16,
      message: since(5, nullable(string)),
    }),
  }),
  verdictsOf: ({ topics }) => topics,
  handle: async ({ topics, names, timeoutMs }, call) => {
    const isCurrent = await confirmLead(call);
    const withId = topicFinder(call.broker);
    const nameOf = (id: Uint8Array): string | null => {
      const name = withId(id)?.name;
      return name !== undefined && call.grant.may("any", name) ? name : null;
    };
    const pace = new Pace();
    const wanted = [
      ...names.map((name) => ({ name, id: undefined, byId: undefined })),
      ...(await pace.map(topics, ({ name, id }) => ({
        name: name ?? nameOf(id),
        id,
        byId: name === null ? withId(id) : undefined,
      }))),
    ];
    const check = changeCheck(
      call,
      wanted.map(({ name }) => name ?? ""),
    );
    const replies = [];
    // After a timeout, the other topics would each wait as long.
    let givenUp: Verdict | undefined = isCurrent ? undefined : { error: CODE.notController };
    for (const { name, id, byId } of wanted) {
      if (pace.isOver()) await pace.rest();
      if (call.signal.aborted) break;
      // The two could name different topics: the id may be that of a deleted topic with this name.
      const hasBoth = byId === undefined && name !== null && id?.some((byte) => byte !== 0);
      const verdict = hasBoth
        ? NAME_AND_ID
        : name === null
          ? (givenUp ?? { error: CODE.unknownTopicId })
          : (check(name) ?? givenUp ?? (await deleteTopic(call, name, byId, timeoutMs)));
      if (verdict.error === CODE.requestTimedOut) givenUp = verdict;
      replies.push({ name, id, ...verdict });
    }
    return { topics: replies };
  },
});

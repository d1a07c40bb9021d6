// Metadata, DescribeTopicPartitions and DescribeCluster: the nodes, and the topics that a token covers. The Raft leader leads every partition.

import { FirstNames } from "../../base/lib/collections/first-names.ts";
import type { Need } from "../../base/model/rights.ts";
import type { KafkaBrokers, TopicView } from "../../engine/broker/mod.ts";
import { isKafkasOwn, isName } from "../../engine/topics/mod.ts";
import { api, type ConnectionCall, mayUse } from "./api.ts";
import { CODE, codeOf } from "./codes.ts";
import { leaderEpochOf } from "./epochs.ts";
import { catchUp } from "./locate.ts";
import { Pace } from "./steps.ts";
import { isListed, listedTopic, topicFinder, topicIdOf } from "./topics.ts";
import { PAGE_PARTITIONS_MAX } from "./tuning.ts";
import {
  bool,
  type Given,
  ItemEncoder,
  int8,
  int16,
  int32,
  list,
  listOf,
  nullable,
  optional,
  since,
  string,
  struct,
  until,
  uuid,
  type ValueOf,
  withDefault,
} from "./wire/fields.ts";

/** The first flexible version of Metadata. */
const FLEXIBLE_FROM = 9;
/** The permitted operations, for a client that has not asked for them. */
const operations = withDefault(-(2 ** 31), int32);
/** Kafka's numbers of operations. A reply has a bit for each that is permitted. */
const OPERATION = {
  read: 3,
  write: 4,
  create: 5,
  delete: 6,
  alter: 7,
  describe: 8,
  clusterAction: 9,
  describeConfigs: 10,
  alterConfigs: 11,
  idempotentWrite: 12,
} as const;
type Operations = readonly (readonly [Need, readonly (keyof typeof OPERATION)[]])[];
const ON_TOPICS: Operations = [
  ["any", ["describe"]],
  ["read", ["read", "describeConfigs"]],
  ["produce", ["write"]],
  ["write", ["create"]],
  ["full", ["delete", "alter", "alterConfigs"]],
];
const ON_CLUSTER: Operations = [
  ["any", ["describe", "describeConfigs"]],
  ["produce", ["idempotentWrite"]],
  ["full", ["create", "alter", "clusterAction", "alterConfigs"]],
];

const bitsOf = (operations: Operations, has: (need: Need) => boolean): number =>
  operations
    .flatMap(([need, names]) => (has(need) ? names : []))
    .reduce((bits, name) => bits | (1 << OPERATION[name]), 0);

const onCluster = ({ grant }: ConnectionCall): number =>
  bitsOf(ON_CLUSTER, (need) => grant.allows(need));

const REQUEST = struct({
  topics: nullable(listOf({ id: since(10, uuid), name: nullable(string) })),
  mayCreate: since(4, withDefault(true, bool)),
  wantsClusterOperations: since(8, until(10, bool)),
  wantsTopicOperations: since(8, bool),
});

const TOPIC = struct({
  error: int16,
  name: nullable(string),
  id: since(10, uuid),
  isInternal: since(1, bool),
  partitions: listOf({
    error: int16,
    index: int32,
    leaderId: int32,
    leaderEpoch: since(7, withDefault(-1, int32)),
    replicas: list(int32),
    inSync: list(int32),
    offline: since(5, list(int32)),
  }),
  operations: since(8, operations),
});

type Request = ValueOf<typeof REQUEST>;
type TopicReply = Given<ValueOf<typeof TOPIC>>;

/** Most topics that one request creates. A client asks again for the others. */
const CREATED_MAX = 1000;
/** How long after its arrival a request is answered from local state. Some clients drop their messages after a second. */
const WAIT_MS_MAX = 200;
/** A request that has used up its time behind others still gets one round to a working leader. */
const WAIT_MS_MIN = 25;

/** Resolves with the result of `work`, or with undefined at `untilMs`. */
async function by<T>(untilMs: number, work: Promise<T>): Promise<T | undefined> {
  const { promise: late, resolve } = Promise.withResolvers<undefined>();
  const timer = setTimeout(resolve, Math.max(0, untilMs - performance.now()));
  return Promise.race([work, late]).finally(() => clearTimeout(timer));
}

/** Begins to create the missing topics of a request, if it may. Returns their errors as they are at `untilMs`. */
async function createMissing(
  call: ConnectionCall,
  { topics, mayCreate }: Request,
  untilMs: number,
): Promise<ReadonlyMap<string, number>> {
  const { config, longPolls } = call.serving;
  if (!mayCreate || !config.createsTopics) return new Map();
  const errors = new Map<string, number>();
  await new Pace().map(topics ?? [], ({ name }) => {
    const isWanted =
      name !== null && isName(name) && !isKafkasOwn(name) && call.grant.may("write", name);
    if (isWanted && call.broker.topic(name) === undefined)
      errors.set(name, CODE.leaderNotAvailable);
  });
  if (errors.size === 0) return errors;
  const wanted = [...errors.keys().take(CREATED_MAX)];
  const creating = call.broker.wantedTopics.create(wanted, config.kafka?.partitions ?? 1);
  if (creating === undefined) {
    const [last = "", waitMs] = [wanted.at(-1), untilMs - performance.now()];
    await longPolls.pause(call.signal, waitMs, (wake) => call.broker.onTopic(last, wake));
    return errors;
  }
  const made = await by(untilMs, creating);
  for (const [i, outcome] of made?.ok ? made.value.entries() : [])
    if (!outcome.ok) errors.set(wanted[i] ?? "", codeOf(outcome.error));
  return errors;
}

/** Clients ask every listed broker for its groups, and wait for one that is down. */
function liveBrokers({ broker, listener }: ConnectionCall): KafkaBrokers {
  const { brokers, leaderId } = broker.kafkaBrokers.list(listener);
  return { brokers: brokers.filter(({ state }) => state !== "down"), leaderId };
}

/** Returns a function that describes a topic, with the nodes as they are now. */
function describer(
  call: ConnectionCall,
  hasId: boolean,
  hasOperations: boolean,
): (topic: TopicView) => TopicReply {
  const { broker, grant } = call;
  const { brokers, leaderId } = broker.kafkaBrokers.list(call.listener);
  const error = leaderId < 0 ? CODE.leaderNotAvailable : CODE.none;
  const leaderEpoch = leaderEpochOf(broker);
  // Tools take the first replica for the preferred leader.
  const ranked = brokers.toSorted((a, b) => Number(b.id === leaderId) - Number(a.id === leaderId));
  const placesOf = (count: number) => {
    const own = ranked.slice(0, count);
    return {
      replicas: own.map(({ id }) => id),
      inSync: own.flatMap(({ id, state }) => (state === "inSync" ? id : [])),
      offline: own.flatMap(({ id, state }) => (state === "down" ? id : [])),
    };
  };
  // All topics with the same number of replicas share these, so that a reply with many partitions takes no objects of its own.
  const shared: NonNullable<TopicReply["partitions"]>[number][][] = [];
  return (topic) => {
    const count = Math.min(brokers.length, broker.topicSettings(topic.id).replicas);
    const partitions = shared[count] ?? [];
    shared[count] = partitions;
    for (let index = partitions.length; index < topic.partitions; index++)
      partitions.push({ error, index, leaderId, leaderEpoch, ...placesOf(count) });
    const id = hasId ? topicIdOf(broker, topic.id) : undefined;
    return {
      name: topic.name,
      id,
      partitions: partitions.slice(0, topic.partitions),
      operations: hasOperations
        ? bitsOf(ON_TOPICS, (need) => grant.may(need, topic.name))
        : undefined,
    };
  };
}

/** Visits the topics that the client may see. There may be very many, so it works in steps. */
async function visitTopics(
  { broker, grant }: ConnectionCall,
  visit: (topic: TopicView) => void,
): Promise<void> {
  const pace = new Pace();
  for (const topic of [...broker.topics()]) {
    if (pace.isOver(topic.partitions)) await pace.rest();
    if (isListed(topic) && grant.may("any", topic.name)) visit(topic);
  }
}

/** Why a client learns nothing about a name, whether or not the topic exists. */
function nameError(call: ConnectionCall, name: string): number | undefined {
  if (!isName(name)) return CODE.invalidTopic;
  return mayUse(call, "any", name) ? undefined : CODE.topicAuthorizationFailed;
}

async function allTopics(
  call: ConnectionCall,
  shown: (topic: TopicView) => TopicReply,
): Promise<readonly TopicReply[]> {
  const { version } = call;
  const encoded = new ItemEncoder(TOPIC, { version, isFlexible: version >= FLEXIBLE_FROM });
  await visitTopics(call, (topic) => encoded.add(shown(topic)));
  return encoded.list();
}

async function topicsOf(
  call: ConnectionCall,
  request: Request,
  notCreated: ReadonlyMap<string, number>,
): Promise<readonly TopicReply[]> {
  const { broker, grant, version } = call;
  const shown = describer(call, version >= 10, request.wantsTopicOperations);
  const asked = request.topics;
  if (asked === null || (version === 0 && asked.length === 0)) return await allTopics(call, shown);

  const withId = topicFinder(broker);
  const seen = new Set<string>();
  const replies = await new Pace().map(asked, ({ id, name: given }): TopicReply[] => {
    const isById = given === null || (given === "" && id.some((byte) => byte !== 0));
    const found = isById ? withId(id) : listedTopic(broker, given);
    const name = isById ? found?.name : given;
    if (name === undefined || (isById && !grant.may("any", name)))
      return [{ error: CODE.unknownTopicId, id, name: version >= 12 ? null : "" }];
    // A topic is described once, or a short request could ask for a huge reply.
    if (seen.has(name)) return [];
    seen.add(name);
    const error = nameError(call, name);
    if (error !== undefined) return [{ name, error }];
    if (found !== undefined) return [shown(found)];
    return [{ name, error: notCreated.get(name) ?? CODE.unknownTopicOrPartition }];
  });
  return replies.flat();
}

/** Describes nodes and topics. Any node answers, with what was committed before the request if it can learn that. */
export const METADATA = api({
  name: "Metadata",
  key: 3,
  versions: [0, 12],
  flexibleFrom: FLEXIBLE_FROM,
  request: REQUEST,
  reply: struct({
    throttleMs: since(3, int32),
    brokers: listOf({ id: int32, host: string, port: int32, rack: since(1, nullable(string)) }),
    clusterId: since(2, nullable(string)),
    controllerId: since(1, int32),
    topics: list(TOPIC),
    operations: since(8, until(10, operations)),
  }),
  handle: async (request, call: ConnectionCall) => {
    const nowMs = performance.now();
    const untilMs = Math.max((call.queuedMs ?? nowMs) + WAIT_MS_MAX, nowMs + WAIT_MS_MIN);
    const isCurrent = await by(untilMs, catchUp(call));
    const tried = await createMissing(call, request, untilMs);
    // A node that may be behind must not say that a topic is gone.
    const notCreated = isCurrent
      ? tried
      : new Map(request.topics?.map(({ name }) => [name ?? "", CODE.leaderNotAvailable]));
    const { brokers, leaderId } = liveBrokers(call);
    return {
      brokers,
      clusterId: call.broker.logId,
      controllerId: leaderId,
      topics: await topicsOf(call, request, notCreated),
      operations: request.wantsClusterOperations ? onCluster(call) : undefined,
    };
  },
});

/** The first partition of a page. */
const CURSOR = optional(struct({ name: string, index: int32 }));

/** Describes the named topics, or all, in pages by name and partition (KIP-966). Any node answers. It creates no topic. */
export const DESCRIBE_TOPIC_PARTITIONS = api({
  name: "DescribeTopicPartitions",
  key: 75,
  versions: [0, 0],
  flexibleFrom: 0,
  request: struct({
    topics: listOf({ name: string }),
    partitionsMax: withDefault(PAGE_PARTITIONS_MAX, int32),
    cursor: CURSOR,
  }),
  reply: struct({
    throttleMs: int32,
    topics: listOf({
      error: int16,
      name: nullable(string),
      id: uuid,
      isInternal: bool,
      partitions: listOf({
        error: int16,
        index: int32,
        leaderId: int32,
        leaderEpoch: int32,
        replicas: list(int32),
        inSync: list(int32),
        eligibleLeaders: withDefault([], nullable(list(int32))),
        lastEligibleLeaders: withDefault([], nullable(list(int32))),
        offline: list(int32),
      }),
      operations,
    }),
    next: CURSOR,
  }),
  handle: async ({ topics: asked, partitionsMax, cursor }, call: ConnectionCall) => {
    const isAll = asked.length === 0;
    const from = cursor ?? { name: "", index: 0 };
    const isAsked = cursor === null || isAll || asked.some(({ name }) => name === from.name);
    if (!isAsked || from.index < 0)
      return { topics: asked.map(({ name }) => ({ name, error: CODE.invalidRequest })) };
    // A node that may be behind must not say that a topic is gone.
    const missing = (await catchUp(call)) ? CODE.unknownTopicOrPartition : CODE.leaderNotAvailable;
    let left = Math.max(1, Math.min(partitionsMax, PAGE_PARTITIONS_MAX));
    // The cursor's own topic may have no partition left, and one more name begins the next page.
    const chosen = new FirstNames(isAll ? left + 2 : Infinity);
    const offer = ({ name }: { readonly name: string }): void => {
      if (name >= from.name) chosen.add(name);
    };
    if (isAll) await visitTopics(call, offer);
    else asked.forEach(offer);
    const { names, hasMore } = chosen.page();
    const { broker } = call;
    const shown = describer(call, true, true);
    const pace = new Pace();
    const topics: TopicReply[] = [];
    for (const name of names) {
      // Topics that are deleted meanwhile must not end the listing.
      if (hasMore && name === names.at(-1)) left = 0;
      if (left === 0) return { topics, next: { name, index: 0 } };
      if (pace.isOver()) await pace.rest();
      const [error, found] = [nameError(call, name), listedTopic(broker, name)];
      if (error !== undefined || found === undefined) {
        if (!isAll) topics.push({ name, error: error ?? missing });
        continue;
      }
      const first = name === from.name ? from.index : 0;
      const whole = shown(found);
      const partitions = whole.partitions?.slice(first, first + left) ?? [];
      topics.push({ ...whole, partitions });
      if (first + left < found.partitions) return { topics, next: { name, index: first + left } };
      left -= partitions.length;
    }
    return { topics };
  },
});

/** Describes the nodes. One that is down counts as fenced. */
export const DESCRIBE_CLUSTER = api({
  name: "DescribeCluster",
  key: 60,
  versions: [0, 2],
  flexibleFrom: 0,
  request: struct({
    wantsOperations: bool,
    endpointType: since(1, int8),
    wantsFenced: since(2, bool),
  }),
  reply: struct({
    throttleMs: int32,
    error: int16,
    message: nullable(string),
    endpointType: since(1, withDefault(1, int8)),
    clusterId: string,
    controllerId: int32,
    brokers: listOf({
      id: int32,
      host: string,
      port: int32,
      rack: nullable(string),
      isFenced: since(2, bool),
    }),
    operations,
  }),
  handle: ({ wantsOperations, wantsFenced }, call: ConnectionCall) => {
    const { brokers: all, leaderId } = wantsFenced
      ? call.broker.kafkaBrokers.list(call.listener)
      : liveBrokers(call);
    const brokers = all.map((one) => ({ ...one, isFenced: one.state === "down" }));
    const bits = wantsOperations ? onCluster(call) : undefined;
    return { clusterId: call.broker.logId, controllerId: leaderId, brokers, operations: bits };
  },
});

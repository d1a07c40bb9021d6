// The requests of Kafka's consumer protocol (KIP-848), in which the coordinator assigns the partitions.

import { limits } from "../../../base/config/mod.ts";
import {
  byTopic,
  EPOCH,
  type GroupError,
  isAssignor,
  type PartitionSet,
  type TopicPartitions,
} from "../../../engine/broker/mod.ts";
import { atLeader } from "../admin/at-leader.ts";
import { api, type Call, type ConnectionCall, denial } from "../api.ts";
import { CODE } from "../codes.ts";
import { topicIdOf } from "../topics.ts";
import {
  bool,
  encoderAhead,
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
  uuid,
  type ValueOf,
  withDefault,
} from "../wire/fields.ts";
import { NO_OPERATIONS, operationsOf } from "./directory.ts";
import { codeOfGroup, gateOf, groupOf, groupUserOf, inTime, rightOf, uncovered } from "./shared.ts";

/** A member's id is part of the keys of its rows in the log. */
const MEMBER_ID_BYTES_MAX = 255;
const MEMBER_TYPE = { classic: 0, consumer: 1 } as const;

/** Clients show these texts when they give up. */
const MESSAGES: Partial<Record<GroupError, string>> = {
  groupIdNotFound:
    "The group has classic members that are not consumers with one of Kafka's own assignors",
  inconsistentGroupProtocol:
    "In a subscribed topic, this group is a work queue, or has members that use HTTP or a token for other topics",
  invalidRegularExpression:
    "The pattern must have RE2's syntax and only ASCII, and must not be too long with its repetitions written out",
  groupMaxSizeReached:
    "The group or the node has reached its limit of members, or of their topics and partitions",
  messageTooLarge: "The subscription has too many topics",
  unreleasedInstanceId: "Another member has this instance id, and must leave first",
};

const partitionsById = listOf({ topicId: uuid, partitions: list(int32) });

const heartbeat = struct({
  group: string,
  memberId: string,
  epoch: int32,
  instanceId: nullable(string),
  rackId: nullable(string),
  rebalanceMs: withDefault(-1, int32),
  names: nullable(list(string)),
  pattern: since(1, nullable(string)),
  assignor: nullable(string),
  owned: nullable(partitionsById),
});

/** What is wrong with a heartbeat, whatever the state of its group. */
function flawOf(request: ValueOf<typeof heartbeat>, version: number): string | undefined {
  const { memberId, epoch, instanceId, rackId, rebalanceMs, names, pattern } = request;
  if (request.group === "" || instanceId === "" || rackId === "")
    return "The ids of the group, the instance and the rack must not be empty";
  const needsId = version > 0 || epoch !== EPOCH.join;
  if ((needsId && memberId === "") || Buffer.byteLength(memberId) > MEMBER_ID_BYTES_MAX)
    return `The member id must have 1 to ${MEMBER_ID_BYTES_MAX} bytes`;
  if (epoch < EPOCH.away || (epoch === EPOCH.away && instanceId === null))
    return `This member cannot have epoch ${epoch}`;
  const isFull = rebalanceMs >= 0;
  return epoch === EPOCH.join && isFull && (names ?? pattern) === null
    ? "A member must join with a subscription"
    : undefined;
}

/** Deleted topics count too: a member owns their partitions until it has given them up. */
const numbered = ({ broker }: Call, topics: ValueOf<typeof partitionsById>): TopicPartitions[] =>
  topics.flatMap(({ topicId, partitions }): TopicPartitions[] => {
    const number = Buffer.from(topicId).readUInt32BE(12);
    return Buffer.compare(topicId, topicIdOf(broker, number)) === 0 ? [[number, partitions]] : [];
  });

/** The connections of clients that wait for a reply to a heartbeat however short the interval is. */
const patient = new WeakSet<AbortSignal>();

/** Notes the library that a client has named. Applications rename librdkafka, so only Java's name is relied on. */
export function noteSoftware({ signal }: Call, software: string): void {
  if (software === "apache-kafka-java") patient.add(signal);
}

async function beatHere(request: ValueOf<typeof heartbeat>, call: Call) {
  const gate = gateOf(call, "consume", request.group);
  if (gate !== undefined) return { error: codeOfGroup(gate) };
  const flaw = flawOf(request, call.version);
  if (flaw !== undefined) return { error: CODE.invalidRequest, message: flaw };
  const { assignor, rebalanceMs, owned } = request;
  // librdkafka sends such a join when it subscribes during its leave. This error makes it join properly; Kafka's would end it.
  if (request.epoch === EPOCH.join && (rebalanceMs < 0 || owned?.length !== 0))
    return {
      error: CODE.unknownMemberId,
      message: "A member must join with a rebalance timeout and an empty list of partitions",
    };
  if (assignor !== null && !isAssignor(assignor))
    return { error: CODE.unsupportedAssignor, message: "The assignors are uniform and range" };
  const memberId = request.memberId || crypto.randomUUID();
  const beat = {
    group: request.group,
    memberId,
    epoch: request.epoch,
    instanceId: request.instanceId ?? undefined,
    rackId: request.rackId ?? undefined,
    clientId: call.clientId,
    clientHost: call.clientHost,
    sessionMs: call.serving.config.kafka?.consumerSessionMs ?? limits.CONSUMER_SESSION_MS_DEFAULT,
    mayHurry: patient.has(call.signal),
    rebalanceMs: rebalanceMs < 0 ? undefined : rebalanceMs,
    names: request.names ?? undefined,
    pattern: request.pattern ?? undefined,
    assignor: assignor ?? undefined,
    owned: owned === null ? undefined : numbered(call, owned),
  };
  const answer = await inTime(
    call,
    call.broker.kafkaGroups.beat(beat, groupUserOf(call, rightOf(call, request.group))),
  );
  if (!answer.ok) {
    // Consumers give up after a timeout in the reply, and look for the coordinator again after this error.
    if (answer.error === "requestTimedOut") return { error: CODE.coordinatorNotAvailable };
    if (answer.error.endsWith("AuthorizationFailed")) denial(call, uncovered(request.group));
    return { error: codeOfGroup(answer.error), message: MESSAGES[answer.error] };
  }
  const { epoch, intervalMs, assignment } = answer.value;
  const topics = assignment?.map(([id, partitions]) => ({
    topicId: topicIdOf(call.broker, id),
    partitions,
  }));
  return { memberId, epoch, intervalMs, assignment: topics && { topics } };
}

const HEARTBEAT = {
  name: "ConsumerGroupHeartbeat",
  key: 68,
  versions: [0, 1],
  flexibleFrom: 0,
  request: heartbeat,
  reply: struct({
    throttleMs: int32,
    error: int16,
    message: nullable(string),
    memberId: nullable(string),
    epoch: int32,
    intervalMs: int32,
    assignment: optional(struct({ topics: partitionsById })),
  }),
} as const;

/** Clients do not repeat a leave after a change of leader, and their partitions would wait for the end of the session. */
const LEAVE_AT_LEADER = atLeader({
  ...HEARTBEAT,
  isCoordinated: true,
  verdictsOf: (reply) => [reply],
  handle: (request, call) => beatHere(request, call),
});

/** Joins a group, stays in it or leaves it. The reply has the member's partitions. */
export const CONSUMER_GROUP_HEARTBEAT = api({
  ...HEARTBEAT,
  handle: (request, call: ConnectionCall) =>
    request.epoch < EPOCH.join ? LEAVE_AT_LEADER.handle(request, call) : beatHere(request, call),
});

const shownTopic = struct({ topicId: uuid, name: string, partitions: list(int32) });
const assignment = struct({ topics: list(shownTopic) });

const encodersOf = ({ version }: Call) => ({
  encodeNames: encoderAhead(string, { version, isFlexible: true }),
  encodeTopics: encoderAhead(shownTopic, { version, isFlexible: true }),
});

/** A group as it is now. Each member is a function that encodes its lists, so that a large group can take several turns. */
function describe(
  call: Call,
  name: string,
  { encodeNames, encodeTopics }: ReturnType<typeof encodersOf>,
) {
  const { id, isCovered } = groupOf(call, "read", name);
  const gate = gateOf(call, "read") ?? (isCovered ? undefined : "groupAuthorizationFailed");
  if (gate !== undefined) return { error: codeOfGroup(gate) };
  const { broker } = call;
  const group = broker.kafkaGroups.group(id);
  // After this error, clients ask with DescribeGroups.
  if (group?.type !== "consumer")
    return {
      error: CODE.groupIdNotFound,
      message: "No group of the consumer protocol has this id",
    };
  const names = new Map([...group.topics()].map((topic) => [broker.topic(topic ?? "")?.id, topic]));
  const shown = (set: PartitionSet) => ({
    topics: encodeTopics(
      byTopic(set)
        .filter(([id]) => names.has(id))
        .map(([id, partitions]) => ({
          topicId: topicIdOf(broker, id),
          name: names.get(id),
          partitions,
        })),
    ),
  });
  const { targetEpoch, members } = group.details();
  return {
    state: group.state,
    epoch: group.generation,
    targetEpoch,
    assignor: group.protocol,
    members: members.map(({ memberId, statement, holding }) => () => ({
      ...statement,
      names: encodeNames(statement.names),
      memberId,
      epoch: holding.isAway ? EPOCH.away : holding.epoch,
      clientHost: `/${statement.clientHost}`,
      pattern: statement.pattern || null,
      assignment: shown(holding.assigned),
      target: shown(holding.target),
      type: statement.classic ? MEMBER_TYPE.classic : MEMBER_TYPE.consumer,
    })),
  };
}

/** Shows the epochs of groups, and the partitions that their members have and should have. */
export const CONSUMER_GROUP_DESCRIBE = api({
  name: "ConsumerGroupDescribe",
  key: 69,
  versions: [0, 1],
  flexibleFrom: 0,
  request: struct({ groups: list(string), wantsOperations: bool }),
  reply: struct({
    throttleMs: int32,
    groups: listOf({
      error: int16,
      message: nullable(string),
      group: string,
      state: string,
      epoch: int32,
      targetEpoch: int32,
      assignor: string,
      members: listOf({
        memberId: string,
        instanceId: nullable(string),
        rackId: nullable(string),
        epoch: int32,
        clientId: string,
        clientHost: string,
        names: list(string),
        pattern: nullable(string),
        assignment,
        target: assignment,
        type: since(1, int8),
      }),
      operations: withDefault(NO_OPERATIONS, int32),
    }),
  }),
  async handle(request, call) {
    const operations = operationsOf(call, request.wantsOperations);
    const groups = [];
    const [{ reading }, encoders] = [call.serving, encodersOf(call)];
    for (const group of new Set(request.groups)) {
      const described = await reading.run(() => describe(call, group, encoders));
      const members = [];
      for (const encode of described.members ?? []) members.push(await reading.run(encode));
      groups.push({ group, operations, ...described, members });
    }
    return { groups };
  },
});

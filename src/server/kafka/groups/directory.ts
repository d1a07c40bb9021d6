// The requests that list, describe and delete groups. A group exists while it has members or a position in any topic.

import { encodeText } from "../../../base/lib/codecs/bytes.ts";
import { refuse } from "../../../base/model/errors.ts";
import { hasName } from "../../../base/model/scopes.ts";
import { CONSUMER_TYPE, type GroupView } from "../../../engine/broker/mod.ts";
import { api, type Call, denial } from "../api.ts";
import { CODE } from "../codes.ts";
import { isListed } from "../topics.ts";
import {
  bool,
  int16,
  int32,
  lentBytes,
  list,
  listOf,
  nullable,
  since,
  string,
  struct,
  withDefault,
} from "../wire/fields.ts";
import {
  codeOfGroup,
  confirmedGateOf,
  gateOf,
  groupDenial,
  groupOf,
  groupUserOf,
  inTime,
} from "./shared.ts";

/** Stored positions that one step of a listing passes. */
const STEP_POSITIONS = 2000;
/** Stands for operations that the client has not asked for. */
export const NO_OPERATIONS = -(2 ** 31);
/** The bits of Kafka's operations on a group, by the right that allows each: describe, read, delete. */
const OPERATIONS = [
  ["read", 1 << 8],
  ["consume", 1 << 3],
  ["full", 1 << 6],
] as const;

/** The operations on a group that the client's token allows, if it has asked for them. */
export const operationsOf = ({ grant }: Call, isWanted: boolean): number =>
  isWanted
    ? OPERATIONS.reduce((bits, [access, bit]) => (grant.allows(access) ? bits | bit : bits), 0)
    : NO_OPERATIONS;

/** A group that has only positions is an empty classic group without a protocol, which Java calls simple. */
const summaryOf = (group: GroupView | undefined) => ({
  kind: group?.type ?? "classic",
  state: group?.state ?? "Empty",
  protocolType: group === undefined ? "" : group.protocolType || CONSUMER_TYPE,
});

/** The names of the groups with a position in a topic that the client's token covers. Other requests run between the steps. */
async function storedNames(call: Call): Promise<Set<string>> {
  const names = new Set<string>();
  /** Returns the group after which the next step begins; undefined at the end of the topic. */
  const step = (topicId: number, after: string | undefined): string | undefined => {
    let last: string | undefined;
    let passed = 0;
    for (const { group } of call.broker.groups(
      topicId,
      after === undefined ? after : encodeText(after),
    )) {
      if (passed++ >= STEP_POSITIONS) return last;
      names.add(group);
      last = group;
    }
    return undefined;
  };
  for (const topic of call.broker.readTopicIds().flatMap((id) => call.broker.topicById(id) ?? [])) {
    if (!isListed(topic) || !call.grant.may("read", topic.name)) continue;
    let after: string | undefined;
    do after = await call.serving.reading.run(() => step(topic.id, after));
    while (after !== undefined);
  }
  return names;
}

/** Returns a test for a filter of a listing. An empty filter passes everything. */
function filterOf(wanted: readonly string[]): (name: string) => boolean {
  const names = new Set(wanted.map((name) => name.toLowerCase()));
  return (name) => names.size === 0 || names.has(name.toLowerCase());
}

/** Lists the groups that this node coordinates. Clients ask every node, so a follower answers with none. */
export const LIST_GROUPS = api({
  name: "ListGroups",
  key: 16,
  versions: [0, 5],
  flexibleFrom: 3,
  request: struct({ states: since(4, list(string)), kinds: since(5, list(string)) }),
  reply: struct({
    throttleMs: since(1, int32),
    error: int16,
    groups: listOf({
      group: string,
      protocolType: string,
      state: since(4, string),
      kind: since(5, string),
    }),
  }),
  async handle({ states, kinds }, call) {
    if (gateOf(call, "any") !== undefined)
      return { error: call.broker.status().hasLeader ? CODE.none : CODE.coordinatorNotAvailable };
    const { broker } = call;
    const names = await storedNames(call);
    if (call.serving.liveBroker !== broker) return { error: CODE.coordinatorLoading };
    const { kafkaGroups } = broker;
    for (const name of kafkaGroups.names(groupUserOf(call, "read"))) names.add(name);
    const [hasState, hasKind] = [filterOf(states), filterOf(kinds)];
    const groups = Array.from(names, (group) => ({
      group,
      ...summaryOf(kafkaGroups.group(groupOf(call, "read", group).id)),
    }));
    return { groups: groups.filter(({ state, kind }) => hasState(state) && hasKind(kind)) };
  },
});

function describe(call: Call, given: string) {
  const { id, name, topics, isCovered } = groupOf(call, "read", given);
  const gate = gateOf(call, "read") ?? (isCovered ? undefined : "groupAuthorizationFailed");
  if (gate !== undefined) return { error: codeOfGroup(gate) };
  const { kafkaGroups } = call.broker;
  const group = kafkaGroups.group(id);
  if (
    group === undefined &&
    !kafkaGroups.positions(name).some(({ topic }) => hasName(topics, topic))
  )
    return { state: "Dead" };
  // As in Kafka, the members' bytes are shown only while they belong to one generation.
  const isStable = group?.state === "Stable";
  const members = (group?.members() ?? []).map(({ metadata, assignment, ...member }) => ({
    ...member,
    clientHost: `/${member.clientHost}`,
    ...(isStable && { metadata, assignment }),
  }));
  return { ...summaryOf(group), protocol: isStable ? group.protocol : "", members };
}

/** Shows the state and the members of groups. */
export const DESCRIBE_GROUPS = api({
  name: "DescribeGroups",
  key: 15,
  versions: [0, 5],
  flexibleFrom: 5,
  request: struct({ groups: list(string), wantsOperations: since(3, bool) }),
  reply: struct({
    throttleMs: since(1, int32),
    groups: listOf({
      error: int16,
      group: string,
      state: string,
      protocolType: string,
      protocol: string,
      members: listOf({
        memberId: string,
        instanceId: since(4, nullable(string)),
        clientId: string,
        clientHost: string,
        metadata: lentBytes,
        assignment: lentBytes,
      }),
      operations: since(3, withDefault(NO_OPERATIONS, int32)),
    }),
  }),
  async handle(request, call) {
    const operations = operationsOf(call, request.wantsOperations);
    const groups = [];
    // Each group is described once, so that the limit of the members' bytes also bounds the reply.
    for (const group of new Set(request.groups))
      groups.push({
        group,
        operations,
        ...(await call.serving.reading.run(() => describe(call, group))),
      });
    return { groups };
  },
});

/** Deletes groups without members, with their positions in all topics. */
export const DELETE_GROUPS = api({
  name: "DeleteGroups",
  key: 42,
  versions: [0, 2],
  flexibleFrom: 2,
  request: struct({ groups: list(string) }),
  reply: struct({ throttleMs: int32, groups: listOf({ group: string, error: int16 }) }),
  async handle(request, call) {
    const gate = await confirmedGateOf(call, "full");
    const { reading } = call.serving;
    const remove = async (group: string): Promise<number> => {
      if (gate !== undefined) return codeOfGroup(gate);
      if (groupDenial(call, "full", group)) return CODE.groupAuthorizationFailed;
      const { broker, grant, serving } = call;
      const deleted = await inTime(
        call,
        broker.kafkaGroups.delete(group, groupUserOf(call, "full"), grant.topicsOf("full")),
      );
      if (deleted.ok) serving.audit.changed(grant, "DeleteGroups", { group });
      else if (deleted.error === "groupAuthorizationFailed")
        denial(
          call,
          refuse(
            "forbidden",
            `Deleting the group ${group} needs the right admin on all its topics`,
          ),
        );
      return deleted.ok ? CODE.none : codeOfGroup(deleted.error);
    };
    const groups = [];
    // Each deletion waits for its turn. Their writes overlap.
    for (const group of new Set(request.groups))
      groups.push(await reading.run(() => ({ group, deleted: remove(group) })));
    return {
      groups: await Promise.all(
        groups.map(async ({ group, deleted }) => ({ group, error: await deleted })),
      ),
    };
  },
});

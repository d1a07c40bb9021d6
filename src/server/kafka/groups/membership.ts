// The requests with which a client finds its group's coordinator, joins the group, stays in it and leaves it.

import { rightRefusal } from "../../serving/mod.ts";
import { atLeader } from "../admin/at-leader.ts";
import { api, type ConnectionCall, denial } from "../api.ts";
import { CODE } from "../codes.ts";
import { Pace } from "../steps.ts";
import {
  bool,
  bytes,
  int8,
  int16,
  int32,
  lentBytes,
  list,
  listOf,
  nullable,
  since,
  string,
  struct,
  until,
  withDefault,
} from "../wire/fields.ts";
import {
  callerOf,
  codeOfGroup,
  gateOf,
  groupOf,
  groupUserOf,
  inTime,
  rightOf,
  uncovered,
} from "./shared.ts";

const KEY_OF_GROUP = 0;
const KEY_OF_TRANSACTION = 1;
/** Characters of a client's name with which its member id begins. */
const ID_PREFIX_CHARS_MAX = 200;

const NO_NODE = withDefault(-1, int32);

/** The leader coordinates all groups and transactions. */
function coordinatorOf(call: ConnectionCall, keyType: number) {
  const { broker, grant } = call;
  // Clients repeat most errors of this request without end, and give up on this one.
  const refusal = keyType === KEY_OF_TRANSACTION && denial(call, rightRefusal(grant, "transact"));
  if (refusal) return { error: CODE.transactionalIdAuthorizationFailed, message: refusal.message };
  if (keyType !== KEY_OF_GROUP && keyType !== KEY_OF_TRANSACTION)
    return {
      error: CODE.invalidRequest,
      message: `Coordinators of type ${keyType} are not supported`,
    };
  const { brokers, leaderId, isLeaderStarting } = broker.kafkaBrokers.list(call.listener);
  // kafkajs repeats this request, but not those that a leader refuses before it serves.
  return (
    brokers.find(({ id }) => id === leaderId && !isLeaderStarting) ?? {
      error: CODE.coordinatorNotAvailable,
      message: "The cluster has no leader, or the leader lacks this listener",
    }
  );
}

/** Names the node that coordinates a group or a transactional id. */
export const FIND_COORDINATOR = api({
  name: "FindCoordinator",
  key: 10,
  versions: [0, 4],
  flexibleFrom: 3,
  request: struct({ key: until(3, string), keyType: since(1, int8), keys: since(4, list(string)) }),
  reply: struct({
    throttleMs: since(1, int32),
    error: until(3, int16),
    message: since(1, until(3, nullable(string))),
    id: until(3, NO_NODE),
    host: until(3, string),
    port: until(3, NO_NODE),
    coordinators: since(
      4,
      listOf({
        key: string,
        id: NO_NODE,
        host: string,
        port: NO_NODE,
        error: int16,
        message: nullable(string),
      }),
    ),
  }),
  handle({ keyType, keys }, call: ConnectionCall) {
    const found = coordinatorOf(call, keyType);
    return { ...found, coordinators: keys.map((key) => ({ key, ...found })) };
  },
});

/** Joins the next generation of a group, and waits for the other members. */
export const JOIN_GROUP = api({
  name: "JoinGroup",
  key: 11,
  versions: [0, 9],
  flexibleFrom: 6,
  request: struct({
    group: string,
    sessionMs: int32,
    rebalanceMs: since(1, withDefault(-1, int32)),
    memberId: string,
    instanceId: since(5, nullable(string)),
    protocolType: string,
    protocols: listOf({ name: string, metadata: bytes }),
    reason: since(8, nullable(string)),
  }),
  reply: struct({
    throttleMs: since(2, int32),
    error: int16,
    generation: withDefault(-1, int32),
    protocolType: since(7, nullable(string)),
    protocol: string,
    leaderId: string,
    skipsAssignment: since(9, bool),
    memberId: string,
    members: listOf({
      memberId: string,
      instanceId: since(5, nullable(string)),
      metadata: lentBytes,
    }),
  }),
  handle({ reason: _, ...request }, call: ConnectionCall) {
    const { memberId, instanceId, sessionMs, rebalanceMs } = request;
    const { version, clientId, clientHost } = call;
    const gate = gateOf(call, "consume", request.group);
    if (gate !== undefined) return { error: codeOfGroup(gate), memberId };
    const prefix = (instanceId ?? clientId).slice(0, ID_PREFIX_CHARS_MAX).toWellFormed();
    const freshId = `${prefix}-${crypto.randomUUID()}`;
    const joining = call.broker.kafkaGroups.join(
      {
        ...request,
        instanceId: instanceId ?? undefined,
        rebalanceMs: rebalanceMs < 0 ? sessionMs : rebalanceMs,
        freshId,
        mustRepeat: version >= 4,
        canSkipAssignment: version >= 9,
        clientId,
        clientHost,
      },
      groupUserOf(call, rightOf(call, request.group)),
    );
    // The group has its own copy. Joins that kept the memory of requests while they wait would shut the last members out.
    call.letNextBegin(0);
    return joining.then((joined) => {
      if (joined.ok) return joined.value;
      if (joined.error === "groupAuthorizationFailed") denial(call, uncovered(request.group));
      const id = joined.error === "memberIdRequired" ? freshId : memberId;
      return { error: codeOfGroup(joined.error), memberId: id };
    });
  },
});

const caller = {
  group: string,
  generation: int32,
  memberId: string,
  instanceId: since(3, nullable(string)),
};

/** Fetches a member's assignment. The group's leader brings all of them. */
export const SYNC_GROUP = api({
  name: "SyncGroup",
  key: 14,
  versions: [0, 5],
  flexibleFrom: 4,
  request: struct({
    ...caller,
    protocolType: since(5, nullable(string)),
    protocol: since(5, nullable(string)),
    assignments: listOf({ memberId: string, assignment: bytes }),
  }),
  reply: struct({
    throttleMs: since(1, int32),
    error: int16,
    protocolType: since(5, nullable(string)),
    protocol: since(5, nullable(string)),
    assignment: bytes,
  }),
  handle(request, call: ConnectionCall) {
    const gate = gateOf(call, "consume", request.group);
    if (gate !== undefined) return { error: codeOfGroup(gate) };
    const syncing = call.broker.kafkaGroups.sync({
      ...callerOf(call, request),
      protocolType: request.protocolType ?? undefined,
      protocol: request.protocol ?? undefined,
      assignments: request.assignments,
    });
    // As in a join, the group has copied what it keeps.
    call.letNextBegin(0);
    return syncing.then((synced) =>
      synced.ok ? synced.value : { error: codeOfGroup(synced.error) },
    );
  },
});

/** Keeps a member's session alive, and tells it of a rebalance. */
export const HEARTBEAT = api({
  name: "Heartbeat",
  key: 12,
  versions: [0, 4],
  flexibleFrom: 4,
  request: struct(caller),
  reply: struct({ throttleMs: since(1, int32), error: int16 }),
  handle: (request, call) => ({
    error: codeOfGroup(
      gateOf(call, "consume", request.group) ??
        call.broker.kafkaGroups.heartbeat(callerOf(call, request)),
    ),
  }),
});

/** Removes members from a group. */
export const LEAVE_GROUP = atLeader({
  name: "LeaveGroup",
  key: 13,
  versions: [0, 5],
  flexibleFrom: 4,
  request: struct({
    group: string,
    memberId: until(2, string),
    members: since(
      3,
      listOf({
        memberId: string,
        instanceId: nullable(string),
        reason: since(5, nullable(string)),
      }),
    ),
  }),
  reply: struct({
    throttleMs: since(1, int32),
    error: int16,
    members: since(3, listOf({ memberId: string, instanceId: nullable(string), error: int16 })),
  }),
  // Clients do not repeat it after a change of leader.
  isCoordinated: true,
  verdictsOf: (reply) => (reply.error ? [reply] : reply.members),
  async handle({ group, memberId, members }, call) {
    const gate = gateOf(call, "consume", group);
    if (gate !== undefined) return { error: codeOfGroup(gate) };
    const named: typeof members =
      call.version < 3 ? [{ memberId, instanceId: null, reason: null }] : members;
    const pace = new Pace();
    const leaving = await pace.map(named, (one) => {
      const member = { memberId: one.memberId, instanceId: one.instanceId ?? undefined };
      return { member, ...groupOf(call, "consume", group, { member }) };
    });
    // Instance ids are no secret, unlike member ids.
    if (leaving.some(({ member, isCovered }) => member.instanceId !== undefined && !isCovered))
      return { error: CODE.groupAuthorizationFailed };
    const { kafkaGroups } = call.broker;
    const errors = await pace.map(leaving, ({ id, member }) =>
      codeOfGroup(kafkaGroups.leave(id, member)),
    );
    const reply =
      call.version < 3
        ? { error: errors[0] ?? CODE.none }
        : { members: members.map((one, i) => ({ ...one, error: errors[i] ?? CODE.none })) };
    const stored = await inTime(call, kafkaGroups.stored(...new Set(leaving.map(({ id }) => id))));
    return stored.ok ? reply : { error: codeOfGroup(stored.error) };
  },
});

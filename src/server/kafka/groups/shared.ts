// What the handlers of group requests share: their checks of rights and leadership, and the errors of the coordinator.

import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { type Access, type Need, rightForGroup } from "../../../base/model/rights.ts";
import type {
  Caller,
  FoundGroup,
  GroupError,
  GroupUser,
  Hints,
  TransactionError,
} from "../../../engine/broker/mod.ts";
import { nameRefusal, rightRefusal } from "../../serving/mod.ts";
import { type Call, denial } from "../api.ts";
import { CODE } from "../codes.ts";

/**
 * Kafka's number for an error of the coordinator, or for none.
 * @param knowsFenced Whether the request's version has an error of its own for a fenced producer.
 */
export function codeOfGroup(error: TransactionError | undefined, knowsFenced = false): number {
  if (error === "connectionTooOld") return CODE.coordinatorLoading;
  return error === "producerFenced" && !knowsFenced
    ? CODE.invalidProducerEpoch
    : CODE[error ?? "none"];
}

/** A client as groups know it. @param need `read` only looks at groups; any other right changes them. */
export const groupUserOf = ({ grant }: Call, need: Access): GroupUser => ({
  scope: grant.scope,
  user: grant.user,
  produced: grant.produced,
  topics: grant.topicsOf(need === "full" ? "consume" : need),
  isReadOnly: need === "read",
});

/** The group that a client means by a name. Use it in the same turn. */
export const groupOf = (call: Call, need: Access, name: string, hints?: Hints): FoundGroup =>
  call.broker.kafkaGroups.find(name, groupUserOf(call, need), hints);

/** A full name counts as the name that it stands for. */
const plainName = (call: Call, given: string): string =>
  given.includes("@") ? groupOf(call, "consume", given).name : given;

/** The right that a commit of a group needs on a topic. */
export const rightOf = (call: Call, group: string): Access => rightForGroup(plainName(call, group));

/** Whether a client lacks a right on all topics. @param group The group that the request changes, if any. */
export function groupDenial(call: Call, need: Need, group?: string): boolean {
  const { grant } = call;
  const refusal =
    rightRefusal(grant, need) ??
    (group === undefined ? undefined : nameRefusal(grant, plainName(call, group)));
  return denial(call, refusal) !== undefined;
}

/** The refusal of a member by the coordinator, for the log. */
export const uncovered = (group: string): Refusal =>
  refuse(
    "forbidden",
    `Joining the group ${group} needs the right ${rightForGroup(group)} on the topics of all its members`,
  );

/** Why a request cannot be answered by this node. See `groupDenial`. */
export function gateOf(call: Call, need: Need, group?: string): GroupError | undefined {
  if (groupDenial(call, need, group)) return "groupAuthorizationFailed";
  return call.broker.leaderGate() === undefined ? undefined : "notCoordinator";
}

/** Like `gateOf`, and waits until all committed positions are applied here. A deposed leader would show old ones. */
export async function confirmedGateOf(
  call: Call,
  need: Need,
  group?: string,
): Promise<GroupError | undefined> {
  const gate = gateOf(call, need, group);
  if (gate !== undefined) return gate;
  const confirmed = await call.broker.readBarrier(call.serving.config.writeTimeoutMs);
  return confirmed.ok ? gateOf(call, need, group) : "notCoordinator";
}

/** Waits for a change within the deadline of writes. After `requestTimedOut` it may still take effect. */
export async function inTime<T, Failure>(
  { serving }: Call,
  change: Promise<Result<T, Failure>>,
): Promise<Result<T, Failure | "requestTimedOut">> {
  const ended = await serving.deadlines.bound<Result<T, Failure>>(change.then(succeed));
  return ended.ok ? ended.value : fail("requestTimedOut");
}

/** The sender of a request, as the coordinator names it. @param topics Those whose positions it reads or changes. */
export function callerOf(
  call: Call,
  request: Omit<Caller, "instanceId"> & { readonly instanceId: string | null },
  topics?: readonly { readonly name: string }[] | null,
  need: Access = "consume",
): Caller {
  const member = { memberId: request.memberId, instanceId: request.instanceId ?? undefined };
  const { id } = groupOf(call, need, request.group, {
    member,
    topics: topics?.map(({ name }) => name),
  });
  return { ...member, group: id, generation: request.generation };
}

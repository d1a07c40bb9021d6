// What the handlers of group requests share: their checks of scope and leadership, and the errors of the coordinator.

import type { Caller, FoundGroup, GroupError, Hints, TransactionError } from "../../broker/mod.ts";
import type { Access } from "../../config/mod.ts";
import { fail, type Result, succeed } from "../../lib/result.ts";
import type { Call } from "../api.ts";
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

/** The group that a client means by a name. Use it in the same turn. */
export const groupOf = ({ broker, grant }: Call, name: string, hints?: Hints): FoundGroup =>
  broker.kafkaGroups.find(name, grant.scope, hints);

/** Why a request that needs a scope cannot be answered by this node. */
export function gateOf({ grant, broker }: Call, access: Access): GroupError | undefined {
  if (!grant.allows(access)) return "groupAuthorizationFailed";
  return broker.leaderGate() === undefined ? undefined : "notCoordinator";
}

/** Like `gateOf`, and waits until all committed positions are applied here. A deposed leader would show old ones. */
export async function confirmedGateOf(call: Call, access: Access): Promise<GroupError | undefined> {
  const gate = gateOf(call, access);
  if (gate !== undefined) return gate;
  const confirmed = await call.broker.readBarrier(call.serving.config.writeTimeoutMs);
  return confirmed.ok ? gateOf(call, access) : "notCoordinator";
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
): Caller {
  const member = { memberId: request.memberId, instanceId: request.instanceId ?? undefined };
  const { id } = groupOf(call, request.group, { member, topics: topics?.map(({ name }) => name) });
  return { ...member, group: id, generation: request.generation };
}

// Finds the group that a client means by a name, among the groups of all scopes. ADR 24 has the rule.

import {
  ALL_TOPICS,
  covers,
  fullName,
  hasName,
  overlap,
  partsOfName,
  type Scope,
} from "../../model/scopes.ts";
import type { Identity } from "./classic-protocol.ts";
import type { KafkaCoordinator, Namesake } from "./kafka-coordinator.ts";

/** Undefined stands for a subscription that cannot be read, which may be to any topic. */
type TopicName = string | undefined;

/** What a request says about its group besides the name. */
export interface Hints {
  readonly member?: Identity | undefined;
  readonly topics?: readonly TopicName[] | undefined;
  /** Whether the member states a subscription to `topics`. */
  readonly isJoining?: boolean;
}

/** A group as one client finds it. It need not exist. */
export interface FoundGroup {
  /** Its full name, which the methods of `KafkaGroups` take. */
  readonly id: string;
  /** The plain name, which its positions have. */
  readonly name: string;
  /** The client's scope, or the narrower one of the full name that it has given. */
  readonly scope: Scope;
  /** Whether the client covers all that the members read. */
  readonly isCovered: boolean;
}

/** Whether a scope has a topic of a subscription. */
export const hasTopic = (scope: Scope, topic: TopicName): boolean =>
  topic === undefined ? scope === ALL_TOPICS : hasName(scope, topic);

/** Whether a group may be reading one of some topics. */
export const readsAny = ({ group }: Namesake, topics: readonly TopicName[]): boolean =>
  topics.some((topic) => (topic === undefined ? !isIdle(group) : group.reads(topic)));

const isIdle = (group: Namesake["group"]): boolean =>
  Iterator.from(group.topics()).next().done === true;

/** Whether a scope covers all that the members of a group read. An empty list of topics covers nothing. */
export function coversGroup(scope: Scope, { group, scope: owner }: Namesake): boolean {
  if (scope === ALL_TOPICS) return true;
  if (isIdle(group)) return covers(scope, owner) || group.state === "Empty";
  return Iterator.from(group.topics()).every((topic) => hasTopic(scope, topic));
}

function reaches(scope: Scope, { group, scope: owner }: Namesake): boolean {
  if (scope === owner || isIdle(group)) return overlap(scope, owner);
  return Iterator.from(group.topics()).some((one) => one === undefined || hasName(scope, one));
}

/** The groups of a plain name that a scope can find. */
export const reachedBy = (kafka: KafkaCoordinator, name: string, scope: Scope): Namesake[] =>
  kafka.namesakes(name).filter((one) => reaches(scope, one));

/** Finds the group of a request. @param given A plain name or a full one. */
export function findGroup(
  kafka: KafkaCoordinator,
  given: string,
  own: Scope,
  hints: Hints = {},
): FoundGroup {
  const named = kafka.scopeOf(given);
  const isFull =
    named !== ALL_TOPICS &&
    (own === ALL_TOPICS || (kafka.group(given) !== undefined && covers(own, named)));
  const [name, scope] = isFull ? [partsOfName(given).name, named] : [given, own];
  const reached = reachedBy(kafka, name, scope);
  const exact = isFull && !hints.isJoining ? reached.find(({ id }) => id === given) : undefined;
  const found = exact ?? choose(reached, scope, hints);
  const isCovered = found === undefined || coversGroup(own, found);
  return { id: found?.id ?? fullName(name, scope), name, scope, isCovered };
}

function choose(
  reached: readonly Namesake[],
  scope: Scope,
  { member, topics = [], isJoining = false }: Hints,
): Namesake | undefined {
  const active = reached.filter(({ group }) => !group.isVacant);
  const readers = active.filter((one) => readsAny(one, topics));
  // Two clients can begin a group each before they see the other's topics. One of them then moves to the other's group.
  const seats = isJoining && readers.length > 0 ? readers : active;
  return (
    seats.find(({ group }) => member !== undefined && group.has(member)) ??
    readers[0] ??
    active.find((one) => one.scope === scope) ??
    active.find((one) => topics.every((topic) => hasTopic(one.scope, topic))) ??
    reached.find((one) => one.scope === scope) ??
    (isJoining ? undefined : reached.find((one) => covers(scope, one.scope)))
  );
}

/** The names under which a scope lists the groups that it covers: the plain one where that finds no other group. */
export function listedNames(kafka: KafkaCoordinator, scope: Scope): Set<string> {
  const names = new Set<string>();
  for (const name of new Set(kafka.names().map((id) => partsOfName(id).name))) {
    const reached = reachedBy(kafka, name, scope);
    const isPlain = reached.length === 1 && findGroup(kafka, name, scope).name === name;
    for (const one of reached) {
      const isOwn = covers(scope, one.scope);
      if (one.group.state === "Empty" ? isOwn : coversGroup(scope, one))
        names.add(isPlain || one.scope === scope || !isOwn ? name : one.id);
    }
  }
  return names;
}

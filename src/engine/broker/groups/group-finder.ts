// Finds the group that a client means by a name, among the groups of all scopes. ../kafka/DESIGN.md has the rule.

import {
  ALL_TOPICS,
  covers,
  fullName,
  hasName,
  intersection,
  NO_TOPICS,
  overlap,
  partsOfName,
  type Scope,
  storedScope,
} from "../../../base/model/scopes.ts";
import type { Identity } from "./classic-protocol.ts";
import type { KafkaCoordinator, Namesake } from "./kafka-coordinator.ts";

/** Undefined stands for a subscription that cannot be read, which may be to any topic. */
type TopicName = string | undefined;

/** A client, as groups know it. */
export interface GroupUser {
  /** The owner of the groups that it creates. */
  readonly scope: Scope;
  /** Its name, if it is a user. */
  readonly user?: string | undefined;
  /** The topics that it may consume, or that it may read if it only looks. For a token these are its scope. */
  readonly topics: Scope;
  /** The topics that it may write. Default: its scope. */
  readonly produced?: Scope;
  /** Whether its request changes nothing. */
  readonly isReadOnly?: boolean;
}

/** Whether a client has a say in the groups of a scope, whatever they read. */
const governs = ({ scope, topics, isReadOnly = false }: GroupUser, owner: Scope): boolean =>
  covers(scope, owner) || (isReadOnly && covers(topics, owner));

/** What a request says about its group besides the name. */
export interface Hints {
  readonly member?: Identity | undefined;
  readonly topics?: readonly TopicName[] | undefined;
  /** Whether the member states a subscription to `topics`. */
  readonly isJoining?: boolean;
}

/** A group as one client finds it. It need not exist. `scope` and `topics` are the client's, or narrowed to the full name that it has given. */
export interface FoundGroup extends GroupUser {
  /** Its full name, which the methods of `KafkaGroups` take. */
  readonly id: string;
  /** The plain name, which its positions have. */
  readonly name: string;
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

/** The topics that a client may both read and write. Workers without a subscription keep their state in such topics. */
export const usedBy = ({ scope, topics, produced = scope }: GroupUser): Scope =>
  intersection(topics, produced);

/** Whether a group without topics is a client's, whatever has become of the scope that created it. */
function isHeir(client: GroupUser, one: Namesake, member: Identity | undefined): boolean {
  const { group, scope: owner, isOrphan } = one;
  if (!isIdle(group) || group.isVacant) return false;
  const own = usedBy(client);
  const overlaps = overlap(client.scope, owner);
  const isMember = member !== undefined && member.memberId !== "" && group.has(member);
  if (isMember && (overlaps || isOrphan || (own !== NO_TOPICS && overlap(own, owner)))) return true;
  if (isOrphan && (overlaps || (own !== NO_TOPICS && covers(owner, own)))) return true;
  return (
    client.user !== undefined &&
    group.members().some(({ user, used = owner }) => {
      const hasAll = used !== NO_TOPICS && (covers(own, used) || storedScope(own) === used);
      return user === client.user || hasAll || (user === undefined && overlaps);
    })
  );
}

/** Whether a client covers all that the members of a group read. An empty list of topics covers nothing. */
export function coversGroup(user: GroupUser, one: Namesake, member?: Identity): boolean {
  const { group, scope: owner } = one;
  if (user.scope === ALL_TOPICS) return true;
  if (isIdle(group))
    return governs(user, owner) || group.state === "Empty" || isHeir(user, one, member);
  return Iterator.from(group.topics()).every((topic) => hasTopic(user.topics, topic));
}

function reaches(user: GroupUser, { group, scope: owner }: Namesake): boolean {
  const { scope, topics } = user;
  if (scope === owner || isIdle(group)) return overlap(scope, owner) || governs(user, owner);
  return Iterator.from(group.topics()).some((one) => one === undefined || hasName(topics, one));
}

/** The groups of a plain name that a client can find. */
export const reachedBy = (
  kafka: KafkaCoordinator,
  name: string,
  user: GroupUser,
  member?: Identity,
): Namesake[] =>
  kafka.namesakes(name).filter((one) => reaches(user, one) || isHeir(user, one, member));

/** Finds the group of a request. @param given A plain name or a full one. */
export function findGroup(
  kafka: KafkaCoordinator,
  given: string,
  own: GroupUser,
  hints: Hints = {},
): FoundGroup {
  const named = kafka.scopeOf(given);
  const isFull =
    named !== ALL_TOPICS &&
    governs(own, named) &&
    (governs(own, ALL_TOPICS) || kafka.group(given) !== undefined);
  const name = isFull ? partsOfName(given).name : given;
  const user = isFull
    ? { scope: named, topics: intersection(own.topics, kafka.topicsOf(named)) }
    : own;
  const reached = reachedBy(kafka, name, user, hints.member);
  const exact = isFull && !hints.isJoining ? reached.find(({ id }) => id === given) : undefined;
  const found = exact ?? choose(reached, user, hints);
  const isCovered = found === undefined || coversGroup(own, found, hints.member);
  return { ...user, id: found?.id ?? fullName(name, user.scope), name, isCovered };
}

function choose(
  reached: readonly Namesake[],
  user: GroupUser,
  { member, topics = [], isJoining = false }: Hints,
): Namesake | undefined {
  const { scope } = user;
  const active = reached.filter(({ group }) => !group.isVacant);
  const readers = active.filter((one) => readsAny(one, topics));
  // Two clients can begin a group each before they see the other's topics. One of them then moves to the other's group.
  const seats = isJoining && readers.length > 0 ? readers : active;
  // A topic that the client merely may consume does not draw it into the group of another tenant.
  const isNear = (one: Namesake): boolean => !isJoining || reaches({ scope, topics: scope }, one);
  return (
    seats.find(({ group }) => member !== undefined && group.has(member)) ??
    readers[0] ??
    active.find((one) => one.scope === scope) ??
    active.find((one) => topics.length === 0 && isHeir(user, one, member)) ??
    active.find((one) => isNear(one) && topics.every((topic) => hasTopic(one.scope, topic))) ??
    reached.find((one) => one.scope === scope) ??
    (isJoining ? undefined : reached.find((one) => governs(user, one.scope)))
  );
}

/** The names under which a client lists the groups that it covers: the plain one where that finds no other group. */
export function listedNames(kafka: KafkaCoordinator, user: GroupUser): Set<string> {
  const names = new Set<string>();
  for (const name of new Set(kafka.names().map((id) => partsOfName(id).name))) {
    const reached = reachedBy(kafka, name, user);
    const isPlain = reached.length === 1 && findGroup(kafka, name, user).name === name;
    for (const one of reached) {
      const isOwn = governs(user, one.scope);
      if (one.group.state === "Empty" ? isOwn : coversGroup(user, one))
        names.add(isPlain || one.scope === user.scope || !isOwn ? name : one.id);
    }
  }
  return names;
}

// Decides on the leader the requests of Kafka's consumer groups: who is a member, and who may
// change which position. A Kafka group is the groups of its name in all topics, so its positions
// are the committed offsets that HTTP consumers see. Methods take the full name that `find`
// returns, unless they take the client.
//
// The groups themselves are pure state machines in `KafkaCoordinator`. This file adds what they do
// not know. A join, a sync or a heartbeat of the consumer protocol takes these steps:
//
// 1. It checks that this node leads, and that the request is within the limits and the client's
//    rights. The name must not be a work queue, or have HTTP members, in one of the topics.
// 2. The state machine decides, and answers at once or when the rebalance has got far enough.
// 3. `#onceStored` holds a successful answer back until the group's rows are committed, so that no
//    member knows a generation that the next leader lacks.
//
// A commit checks the member (`fence`) and writes the offsets (`plan`) in the same turn, so no
// rebalance can come between the two. `../kafka/DESIGN.md` has the design.

import { encodeText } from "../../../base/lib/codecs/bytes.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type GroupNote, METADATA_BYTES_MAX } from "../../../base/model/group-commands.ts";
import { KEYED_NO_TOPIC } from "../../../base/model/keyed-commands.ts";
import {
  covers,
  hasName,
  partsOfName,
  type Scope,
  storedScope,
} from "../../../base/model/scopes.ts";
import type { Replica } from "../../replica/mod.ts";
import { isKafkaGroupName, type Topic } from "../../topics/mod.ts";
import type { BrokerTuning } from "../tuning.ts";
import type { ClassicGroup } from "./classic-group.ts";
import { candidateOf } from "./classic-member.ts";
import type {
  Answer,
  Caller,
  GroupError,
  Identity,
  Joined,
  JoinRequest,
  Synced,
  SyncRequest,
} from "./classic-protocol.ts";
import type { ConsumerGroup } from "./consumer-group.ts";
import { type Beat, type Beaten, EPOCH } from "./consumer-member.ts";
import { GroupCommits } from "./group-commits.ts";
import {
  coversGroup,
  type FoundGroup,
  findGroup,
  type GroupUser,
  type Hints,
  hasTopic,
  listedNames,
  reachedBy,
  readsAny,
  usedBy,
} from "./group-finder.ts";
import type { GroupMembers } from "./group-members.ts";
import type { GroupRounds } from "./group-rounds.ts";
import { GroupStore } from "./group-store.ts";
import type { KafkaCoordinator, KafkaGroup } from "./kafka-coordinator.ts";
import { isPattern, searchTopics } from "./topic-patterns.ts";

/** A partition, by the names that clients know. */
export interface NamedPartition {
  readonly topic: string;
  readonly partition: number;
  /** If set, another topic of that name counts as missing. */
  readonly topicId?: number | undefined;
}

/** Where a group continues in a partition. */
export interface Position extends NamedPartition, GroupNote {
  /** The next offset to read, which may lie past the end. Negative: none, except `EARLIEST`. */
  readonly nextOffset: number;
}

/** Checked positions that can go into the log entry being built. Valid only in the turn that checked them. */
interface PositionPlan {
  /** Why each position is left out; undefined for those that `write` writes. */
  readonly errors: Errors;
  /** All positions, with the partition's start offset in place of `EARLIEST`. */
  readonly positions: readonly Position[];
  /** The space that `write` needs in the entry. */
  readonly bytes: number;
  write(): void;
}

/** Like a plan, but `submit` finds the space itself, and may go on in further entries. */
type Change = Omit<PositionPlan, "write" | "positions"> & { submit(): void };

/** A group as listings see it. Do not keep it across an `await`. */
export type GroupView = Pick<ClassicGroup, Shown> | Pick<ConsumerGroup, Shown | "details">;
type Shown = "type" | "state" | "generation" | "protocolType" | "protocol" | "topics" | "members";

type Outcome<T> = Promise<Result<T, GroupError>>;
type Errors = readonly (GroupError | undefined)[];

interface Dependencies {
  readonly replica: Replica;
  readonly commits: GroupCommits;
  readonly rounds: GroupRounds;
  readonly members: GroupMembers;
  readonly kafka: KafkaCoordinator;
  readonly store: GroupStore;
  /** Maximum number of changes that may wait for their log entry. */
  readonly waitingMax: number;
}

/** The offset with which Kafka's clients mean a partition's first record. kafkajs commits it to reset a group. */
const EARLIEST = -2;

const SHORT_NAME = /^[^\0].{0,254}$/su;

const plainOf = (id: string): string => partsOfName(id).name;

const refused = (error: GroupError): Outcome<never> => Promise.resolve(fail(error));

/** Connects the coordinator to the leader: its clock, its topics, its log and the members that use HTTP. */
export class KafkaGroups {
  readonly #deps: Dependencies;
  readonly #tuning: BrokerTuning;

  constructor(deps: Dependencies, tuning: BrokerTuning) {
    this.#deps = deps;
    this.#tuning = tuning;
  }

  get #nowMs(): number {
    return this.#deps.replica.clock.monotonicMs();
  }

  /** The groups with members, their members and memory, and the rebalances that this node has completed. */
  counts() {
    const { size, totals } = this.#deps.kafka;
    return { groups: size, ...totals.counts() };
  }

  /** The group that a client means by a name. Use it in the same turn. */
  find(name: string, user: GroupUser, hints?: Hints): FoundGroup {
    return findGroup(this.#deps.kafka, name, user, hints);
  }

  /** A group that has members, or had some a short time ago. */
  group(name: string): GroupView | undefined {
    const group = this.#deps.kafka.group(name);
    // Tools wait for exactly one session before they change a group, which a tick may miss.
    group?.tick(this.#nowMs);
    return group;
  }

  /** The names under which a client finds the groups that it covers. */
  names(user: GroupUser): Iterable<string> {
    return listedNames(this.#deps.kafka, user);
  }

  /** Why this node takes no request for a group. As in Kafka, an empty name is only for plain commits and for deletion. */
  #gate(id: string, mayBeEmpty = false): GroupError | undefined {
    const group = plainOf(id);
    if (!isKafkaGroupName(group) || (group === "" && !mayBeEmpty)) return "invalidGroupId";
    return this.#deps.replica.isLeading ? undefined : "notCoordinator";
  }

  /** Resolves when the member is in a generation. The client must cover its own topics and those of the other members. */
  join(request: JoinRequest, own: GroupUser): Outcome<Joined> {
    const { kafka, members, replica } = this.#deps;
    const { sessionMs, protocolType, protocols } = request;
    const { memberSessionMsMin, memberSessionMsMax, memberProtocolsMax, memberBytesMax } =
      this.#tuning;
    const gate = this.#gate(this.find(request.group, own).id);
    if (gate !== undefined) return refused(gate);
    if (sessionMs < memberSessionMsMin || sessionMs > memberSessionMsMax)
      return refused("invalidSessionTimeout");
    if (!SHORT_NAME.test(protocolType) || protocols.length > memberProtocolsMax)
      return refused("inconsistentGroupProtocol");
    const bytes = protocols.reduce((sum, { metadata }) => sum + metadata.length, 0);
    if (bytes > memberBytesMax) return refused("messageTooLarge");
    const used = own.user && storedScope(usedBy(own));
    const candidate = candidateOf({ ...request, user: own.user, used });
    if (candidate.row.length > GroupStore.valueBytesMax(replica)) return refused("messageTooLarge");
    const names = [...(candidate.topics ?? [undefined])];
    const hints = { member: request, topics: names, isJoining: true };
    const found = this.find(request.group, own, hints);
    const { id: group, name } = found;
    if (!found.isCovered || !names.every((topic) => hasTopic(found.topics, topic)))
      return refused("groupAuthorizationFailed");
    const topics = candidate.topics
      ? [...candidate.topics].flatMap((topic) => replica.state.byName(topic) ?? [])
      : [...replica.state.topics()];
    if (topics.some((topic) => this.#isOtherKind(topic, name)) || this.#isReadBeside(found, names))
      return refused("inconsistentGroupProtocol");
    this.#leaveOthers(found, request);
    const hasRoom = members.hasRoom(kafka.scopeOf(group), kafka.group(group)?.has(request));
    return this.#onceStored(group, (answer) =>
      kafka.join({ ...candidate, group }, hasRoom, this.#nowMs, answer),
    );
  }

  /** Whether another group of the same plain name reads one of some topics. The two would share its positions. */
  #isReadBeside({ id, name }: FoundGroup, topics: readonly (string | undefined)[]): boolean {
    return this.#deps.kafka.namesakes(name).some((one) => one.id !== id && readsAny(one, topics));
  }

  /** Takes a member that moves to another group of its name out of the one that it was in. */
  #leaveOthers(found: FoundGroup, { memberId }: Identity): void {
    for (const one of reachedBy(this.#deps.kafka, found.name, found))
      if (one.id !== found.id) one.group.leave({ memberId, instanceId: undefined }, this.#nowMs);
  }

  /** Answers a heartbeat of the consumer protocol. A member's pattern matches only topics that its client covers. */
  beat(asked: Beat, own: GroupUser): Outcome<Beaten> {
    const { kafka, members, replica } = this.#deps;
    const { names = [], pattern = "" } = asked;
    const isJoining = asked.epoch === EPOCH.join || names.length > 0;
    const isValid = pattern === "" || isPattern(pattern, this.#tuning.patternSizeMax);
    const isSearch = isValid && pattern !== "" && isJoining && own.topics !== own.scope;
    const topics = isSearch ? [...names, ...this.#readMatches(asked.group, own, pattern)] : names;
    const found = this.find(asked.group, own, { member: asked, topics, isJoining });
    const { id: group, topics: scope } = found;
    const beat = { ...asked, group };
    const gate = this.#gate(group);
    if (gate !== undefined) return refused(gate);
    if (!names.every((name) => hasName(scope, name))) return refused("topicAuthorizationFailed");
    if (beat.epoch === EPOCH.join && !found.isCovered) return refused("groupAuthorizationFailed");
    if (!isValid) return refused("invalidRegularExpression");
    const isTaken = (name: string): boolean => {
      const topic = replica.state.byName(name);
      if (topic !== undefined && this.#isOtherKind(topic, found.name)) return true;
      return this.#isReadBeside(found, [name]);
    };
    if (names.some(isTaken)) return refused("inconsistentGroupProtocol");
    if (isJoining) this.#leaveOthers(found, beat);
    const isKnown = beat.epoch !== EPOCH.join || kafka.group(group)?.has(beat);
    const allowance = {
      hasRoom: members.hasRoom(kafka.scopeOf(group), isKnown),
      scope,
      isTaken,
    };
    return this.#onceStored(group, (answer) => {
      const beaten = kafka.beat(beat, allowance, this.#nowMs);
      if (beaten.ok && beaten.value.assignment === undefined) answer(beaten);
      // A deposed leader could otherwise fence a member, or repeat partitions that it has given up since.
      else replica.reads.confirmLead(({ ok }) => answer(ok ? beaten : fail("notCoordinator")));
    });
  }

  /** The topics that a user's pattern has in common with the groups of other scopes. They tell which of those it means. */
  #readMatches(name: string, user: GroupUser, pattern: string): readonly string[] {
    const { kafka, replica } = this.#deps;
    const read = reachedBy(kafka, name, user)
      .flatMap(({ scope, group }) => (scope === user.scope ? [] : [...group.topics()]))
      .flatMap(
        (topic) => (hasTopic(user.topics, topic) && replica.state.byName(topic ?? "")) || [],
      );
    return searchTopics(pattern, read, this.#tuning.patternStepsMax).found.map((one) => one.name);
  }

  /** Why a member of the consumer protocol may not read its group's positions. Other callers always may. */
  readError(caller: Caller): GroupError | undefined {
    const group = this.#deps.kafka.group(caller.group);
    const isMember = caller.memberId !== "" || caller.generation >= 0;
    return isMember && group?.type === "consumer" ? group.commitError(caller) : undefined;
  }

  /** Holds a successful answer back until the group is committed, so that no member knows more than the next leader. */
  #onceStored<T>(name: string, ask: (answer: Answer<T>) => void): Outcome<T> {
    const term = this.#deps.replica.leadership.term();
    const task = async () => {
      const answer = await term.after(new Promise<Result<T, GroupError>>(ask));
      const stored = answer.ok ? await term.after(this.stored(name)) : answer;
      return succeed(stored.ok ? answer : stored);
    };
    const outcome = term.outcomeOf(task());
    return outcome.then((ended) => (ended.ok ? ended.value : fail("notCoordinator")));
  }

  /** Resolves once the members of some groups are committed as they are now. */
  stored(...groups: readonly string[]): Outcome<undefined> {
    const { store } = this.#deps;
    const storing = groups.map((group) => store.stored({ topicId: KEYED_NO_TOPIC, group }));
    return Promise.all(storing).then((all) =>
      all.every(({ ok }) => ok) ? succeed(undefined) : fail("notCoordinator"),
    );
  }

  /** Whether the group of this name in a topic is a work queue, or has members that use HTTP. */
  #isOtherKind({ id }: Topic, group: string): boolean {
    const { replica, members } = this.#deps;
    return (
      replica.state.queues.byName(id, group) !== undefined || members.hasHttpMembers(id, group)
    );
  }

  /** Resolves with the member's assignment. */
  sync(request: SyncRequest): Outcome<Synced> {
    const gate = this.#gate(request.group);
    const group = this.#deps.kafka.group(request.group);
    if (gate !== undefined || group === undefined) return refused(gate ?? "unknownMemberId");
    return this.#onceStored(request.group, (answer) => group.sync(request, this.#nowMs, answer));
  }

  heartbeat(caller: Caller): GroupError | undefined {
    return this.#ask(caller.group, (group) => group.heartbeat(caller, this.#nowMs));
  }

  leave(name: string, identity: Identity): GroupError | undefined {
    return this.#ask(name, (group) => group.leave(identity, this.#nowMs));
  }

  #ask(name: string, ask: (group: KafkaGroup) => GroupError | undefined): GroupError | undefined {
    const group = this.#deps.kafka.group(name);
    return this.#gate(name) ?? (group === undefined ? "unknownMemberId" : ask(group));
  }

  /**
   * Returns why a caller may not commit; undefined when it may. Call it in the turn that adds the positions to the log. A client
   * that assigns partitions itself has no generation, and may commit while the group has no members.
   */
  fence(caller: Caller, places: readonly NamedPartition[]): GroupError | undefined {
    if (caller.generation < 0 && !this.#hasMembers(caller.group))
      return this.#gate(caller.group, true);
    return this.#ask(caller.group, (group) =>
      group.type === "consumer"
        ? group.commitError(
            caller,
            places.map(({ topic, partition }) => ({ topic, partitions: [partition] })),
          )
        : group.commitError(caller, this.#nowMs),
    );
  }

  #hasMembers(name: string): boolean {
    return (this.group(name)?.state ?? "Empty") !== "Empty";
  }

  /** Checks the positions of a plain name against the topics and the limits. The caller writes them with `Writes.together`. */
  plan(name: string, given: readonly Position[]): PositionPlan {
    const { commits } = this.#deps;
    const positions = given.map((one) => (one.nextOffset === EARLIEST ? this.#atStart(one) : one));
    const group = encodeText(name);
    const limitCheck = commits.limitCheck(group);
    const writes: (() => void)[] = [];
    let bytes = 0;
    const errors = positions.map((position): GroupError | undefined => {
      const { partition, nextOffset, metadata } = position;
      const topic = this.#topicOf(position);
      if (topic === undefined) return "unknownTopicOrPartition";
      if (this.#isOtherKind(topic, name)) return "inconsistentGroupProtocol";
      if (metadata.length > METADATA_BYTES_MAX) return "offsetMetadataTooLarge";
      const lack = nextOffset < 0 ? undefined : limitCheck(topic.id, partition, position);
      if (lack !== undefined)
        return lack === "notes" ? "offsetMetadataTooLarge" : "invalidCommitOffsetSize";
      const offset = Math.min(nextOffset, Number.MAX_SAFE_INTEGER) - 1;
      bytes +=
        nextOffset < 0
          ? GroupCommits.removalBytesOf(group)
          : GroupCommits.bytesOf(group) + metadata.length;
      writes.push(() =>
        nextOffset < 0
          ? commits.remove(topic.id, partition, group)
          : commits.position(topic.id, partition, group, offset, position),
      );
      return undefined;
    });
    const write = (): void => {
      for (const one of writes) one();
    };
    return { errors, positions, bytes, write };
  }

  /** Drops the epoch, which is that of another offset: a consumer could take the pair for a truncation. */
  #atStart(position: Position): Position {
    const nextOffset = this.#topicOf(position)?.startOffset[position.partition] ?? 0;
    return { ...position, nextOffset, leaderEpoch: -1 };
  }

  #topicOf({ topic: name, partition, topicId }: NamedPartition): Topic | undefined {
    const topic = this.#deps.replica.state.byName(name);
    if (topic === undefined || topic.isBeingDeleted || topic.mode === "rocket") return undefined;
    if (topicId !== undefined && topicId !== topic.id) return undefined;
    return partition >= 0 && partition < topic.partitions ? topic : undefined;
  }

  /** Stores positions, all in one log entry. Resolves with the error of each, once that entry is applied. */
  commit(caller: Caller, positions: readonly Position[]): Outcome<Errors> {
    const { commits, replica } = this.#deps;
    const group = plainOf(caller.group);
    const error = this.fence(caller, positions);
    if (error === "unknownMemberId" && !this.#exists(caller.group))
      return refused("groupIdNotFound");
    if (error !== undefined) return refused(error);
    const plan = this.plan(group, positions);
    const submit = (): void => {
      replica.writes.together(plan.bytes, plan.write);
      for (const [i, position] of positions.entries()) {
        const topic = plan.errors[i] === undefined ? this.#topicOf(position) : undefined;
        if (topic) commits.onCommitted({ topicId: topic.id, partition: position.partition, group });
      }
    };
    return this.#write({ ...plan, submit });
  }

  #exists(id: string): boolean {
    const { kafka } = this.#deps;
    const topics = kafka.topicsOf(kafka.scopeOf(id));
    return this.group(id) !== undefined || this.#placesOf(plainOf(id), topics).length > 0;
  }

  /** The partitions of a scope in which a plain name has a position, committed or in an open transaction. */
  #placesOf(name: string, scope: Scope): readonly NamedPartition[] {
    const { commits, replica } = this.#deps;
    const held = commits.heldOf(name).map(({ topicId, partition }) => ({
      topic: replica.state.byId(topicId)?.name ?? "",
      partition,
    }));
    return [...this.positions(name), ...held].filter(({ topic }) => hasName(scope, topic));
  }

  #write({ errors, bytes, submit }: Change): Outcome<Errors> {
    const { replica, waitingMax } = this.#deps;
    const { gate, callbacks } = replica;
    if (bytes === 0) return Promise.resolve(succeed(errors));
    if (gate.refusal !== undefined) return refused("notCoordinator");
    if (callbacks.size >= waitingMax) return refused("coordinatorLoading");
    if (gate.sizeRefusal(bytes) !== undefined) return refused("invalidCommitOffsetSize");
    submit();
    return callbacks
      .wait(replica.writes.openIndex, errors)
      .then((applied) => (applied.ok ? applied : fail("notCoordinator")));
  }

  /** The applied positions of a plain name in a topic, or in all topics. Reading them counts as use of the group. */
  positions(name: string, only?: string): readonly Position[] {
    const { replica, rounds } = this.#deps;
    const { state } = replica;
    const group = encodeText(name);
    const found: Position[] = [];
    const topics =
      only === undefined
        ? Array.from(state.groups.topicsOf(group), (id) => state.byId(id))
        : [state.byName(only)];
    for (const topic of topics) {
      if (topic === undefined || topic.mode === "rocket") continue;
      for (const { partition, committedOffset } of state.groups.named(topic.id, group)) {
        const note = state.groups.notes.get(topic.id, partition, group);
        found.push({ topic: topic.name, partition, nextOffset: committedOffset + 1, ...note });
        if (only !== undefined) rounds.used(topic.id, partition, group);
      }
    }
    return found;
  }

  /** Deletes the groups of a name from all topics of a client, if they have no members. @param administered Those on which it has `admin`. */
  delete(given: string, own: GroupUser, administered: Scope): Outcome<undefined> {
    const found = this.find(given, own);
    const { id, name, scope } = found;
    const gate = this.#gate(id, true);
    if (gate !== undefined) return refused(gate);
    const { kafka } = this.#deps;
    const places = this.#placesOf(name, found.topics);
    const known = reachedBy(kafka, name, found).filter(
      (one) => this.#hasMembers(one.id) || covers(scope, one.scope),
    );
    if (known.length + places.length === 0) return refused("groupIdNotFound");
    const mayDelete = places.every(({ topic }) => hasName(administered, topic));
    if (!mayDelete || !known.every((one) => coversGroup(own, one)))
      return refused("groupAuthorizationFailed");
    const plan = this.#removal(name, places);
    const hasMembers = known.some((one) => this.#hasMembers(one.id));
    if (hasMembers || plan.errors.includes("groupSubscribedToTopic"))
      return refused("nonEmptyGroup");
    return this.#write(plan).then((deleted) => {
      if (!deleted.ok) return deleted;
      for (const one of known) kafka.forget(one.id);
      return this.stored(...known.map((one) => one.id));
    });
  }

  /** Deletes a group's positions in topics that none of its members reads. Resolves with the error of each. */
  deletePositions(id: string, places: readonly NamedPartition[]): Outcome<Errors> {
    const error = this.#gate(id) ?? (this.#exists(id) ? undefined : "groupIdNotFound");
    return error === undefined ? this.#write(this.#removal(plainOf(id), places)) : refused(error);
  }

  #removal(name: string, places: readonly NamedPartition[]): Change {
    const { commits, members } = this.#deps;
    const group = encodeText(name);
    const free: { readonly topicId: number; readonly partition: number }[] = [];
    const errors = places.map((place): GroupError | undefined => {
      const topic = this.#topicOf(place);
      if (topic === undefined) return "unknownTopicOrPartition";
      if (members.refusal(topic.id, name, []) !== undefined) return "groupSubscribedToTopic";
      free.push({ topicId: topic.id, partition: place.partition });
      return undefined;
    });
    const submit = (): void => commits.delete(group, free);
    return { errors, bytes: commits.deletionBytesOf(group, free), submit };
  }
}

// Decides on the leader the requests of Kafka's consumer groups: who is a member, and who may change which position. A Kafka
// group is the groups of its name in all topics, so its positions are the committed offsets that HTTP consumers see.

import { encodeText } from "../../lib/bytes.ts";
import { fail, type Result, succeed } from "../../lib/result.ts";
import { FEATURE } from "../../model/features.ts";
import { type GroupNote, METADATA_BYTES_MAX } from "../../model/group-commands.ts";
import { KEYED_NO_TOPIC } from "../../model/keyed-commands.ts";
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
import type { GroupMembers } from "./group-members.ts";
import type { GroupRounds } from "./group-rounds.ts";
import { GroupStore } from "./group-store.ts";
import type { KafkaCoordinator, KafkaGroup } from "./kafka-coordinator.ts";
import { isPattern } from "./topic-patterns.ts";

/** A partition, by the names that clients know. */
export interface Place {
  readonly topic: string;
  readonly partition: number;
  /** If set, another topic of that name counts as missing. */
  readonly topicId?: number | undefined;
}

/** Where a group continues in a partition. */
export interface Position extends Place, GroupNote {
  /** The next offset to read, which may lie past the end. Negative: none. */
  readonly nextOffset: number;
}

/** Checked positions that can go into the log entry being built. Valid only in the turn that checked them. */
interface PositionPlan {
  /** Why each position is left out; undefined for those that `write` writes. */
  readonly errors: Errors;
  /** The space that `write` needs in the entry. */
  readonly bytes: number;
  write(): void;
}

/** Kafka's groups, as the listener uses them. */
export type KafkaGroupApi = Pick<
  KafkaGroups,
  | "join"
  | "beat"
  | "readError"
  | "sync"
  | "heartbeat"
  | "leave"
  | "stored"
  | "group"
  | "names"
  | "commit"
  | "positions"
  | "delete"
  | "deletePositions"
  | "counts"
>;

/** A group as listings see it. Do not keep it across an `await`. */
export type GroupView = Pick<ClassicGroup, Shown> | Pick<ConsumerGroup, Shown | "details">;
type Shown = "type" | "state" | "generation" | "protocolType" | "protocol" | "topics" | "members";

type Outcome<T> = Promise<Result<T, GroupError>>;
type Errors = readonly (GroupError | undefined)[];
/** Whether the client's token covers a topic. Undefined stands for all topics. */
type Covers = (topic: string | undefined) => boolean;

interface Parts {
  readonly replica: Replica;
  readonly commits: GroupCommits;
  readonly rounds: GroupRounds;
  readonly members: GroupMembers;
  readonly kafka: KafkaCoordinator;
  readonly store: GroupStore;
  /** Maximum number of changes that may wait for their log entry. */
  readonly waitingMax: number;
}

const SHORT_NAME = /^[^\0].{0,254}$/su;

const refused = (error: GroupError): Outcome<never> => Promise.resolve(fail(error));

/** Connects the coordinator to the leader: its clock, its topics, its log and the members that use HTTP. */
export class KafkaGroups {
  readonly #parts: Parts;
  readonly #tuning: BrokerTuning;

  constructor(parts: Parts, tuning: BrokerTuning) {
    this.#parts = parts;
    this.#tuning = tuning;
  }

  get #nowMs(): number {
    return this.#parts.replica.clock.monotonicMs();
  }

  /** The groups with members, their members and memory, and the rebalances that this node has completed. */
  counts() {
    const { size, totals } = this.#parts.kafka;
    return { groups: size, ...totals };
  }

  /** A group that has members, or had some a short time ago. */
  group(name: string): GroupView | undefined {
    const group = this.#parts.kafka.group(name);
    // Tools wait for exactly one session before they change a group, which a tick may miss.
    group?.tick(this.#nowMs);
    return group;
  }

  /** The names for which `group` finds a group. */
  names(): readonly string[] {
    return this.#parts.kafka.names();
  }

  /** Whether the feature level allows a name. A leader of version 0.3.0 could not delete a group that it cannot name. */
  isName(group: string): boolean {
    const isWide = this.#parts.replica.state.featureLevel >= FEATURE.wideGroupNames;
    return isKafkaGroupName(group) && (isWide || SHORT_NAME.test(group));
  }

  /** Why this node takes no request for a group. As in Kafka, an empty name is only for plain commits and for deletion. */
  #gate(group: string, mayBeEmpty = false): GroupError | undefined {
    if (!this.isName(group) || (group === "" && !mayBeEmpty)) return "invalidGroupId";
    return this.#parts.replica.isLeading ? undefined : "notCoordinator";
  }

  /** Resolves when the member is in a generation. The client must cover its own topics and those of the other members. */
  join(request: JoinRequest, covers: Covers): Outcome<Joined> {
    const { kafka, members, replica } = this.#parts;
    const { group, sessionMs, protocolType, protocols } = request;
    const { memberSessionMsMin, memberSessionMsMax, memberProtocolsMax, memberBytesMax } =
      this.#tuning;
    const gate = this.#gate(group);
    if (gate !== undefined) return refused(gate);
    if (sessionMs < memberSessionMsMin || sessionMs > memberSessionMsMax)
      return refused("invalidSessionTimeout");
    if (!SHORT_NAME.test(protocolType) || protocols.length > memberProtocolsMax)
      return refused("inconsistentGroupProtocol");
    const bytes = protocols.reduce((sum, { metadata }) => sum + metadata.length, 0);
    if (bytes > memberBytesMax) return refused("messageTooLarge");
    const candidate = candidateOf(request);
    if (candidate.row.length > GroupStore.valueBytesMax(replica)) return refused("messageTooLarge");
    const names = [...(candidate.topics ?? [undefined]), ...(kafka.group(group)?.topics() ?? [])];
    if (!names.every(covers)) return refused("groupAuthorizationFailed");
    const topics = candidate.topics
      ? [...candidate.topics].flatMap((name) => replica.state.byName(name) ?? [])
      : [...replica.state.topics()];
    if (topics.some((topic) => this.#isOtherKind(topic, group)))
      return refused("inconsistentGroupProtocol");
    const hasRoom = members.size < this.#tuning.membersMax;
    return this.#onceStored(group, (answer) => kafka.join(candidate, hasRoom, this.#nowMs, answer));
  }

  /** Answers a heartbeat of the consumer protocol. A member's pattern matches only topics that its client covers. */
  beat(beat: Beat, covers: Covers): Outcome<Beaten> {
    const { kafka, members, replica, store } = this.#parts;
    const { group, names = [], pattern = "" } = beat;
    const gate = this.#gate(group) ?? (store.isOn ? undefined : "unsupportedVersion");
    if (gate !== undefined) return refused(gate);
    if (!names.every(covers)) return refused("topicAuthorizationFailed");
    if (beat.epoch === EPOCH.join && ![...(kafka.group(group)?.topics() ?? [])].every(covers))
      return refused("groupAuthorizationFailed");
    if (pattern !== "" && !isPattern(pattern, this.#tuning.patternSizeMax))
      return refused("invalidRegularExpression");
    const isTaken = (name: string): boolean => {
      const topic = replica.state.byName(name);
      return topic !== undefined && this.#isOtherKind(topic, group);
    };
    if (names.some(isTaken)) return refused("inconsistentGroupProtocol");
    const allowance = {
      hasRoom: members.size < this.#tuning.membersMax,
      mayMatch: (name: string): boolean => covers(name) && !isTaken(name),
    };
    return this.#onceStored(group, (answer) => {
      const beaten = kafka.beat(beat, allowance, this.#nowMs);
      if (beaten.ok && beaten.value.assignment === undefined) answer(beaten);
      // A deposed leader could otherwise fence a member, or repeat partitions that it has given up since.
      else
        replica.reads.barrier(replica.consensus.tuning.confirmTimeoutMs, ({ ok }) =>
          answer(ok ? beaten : fail("notCoordinator")),
        );
    });
  }

  /** Why a member of the consumer protocol may not read its group's positions. Other callers always may. */
  readError(caller: Caller): GroupError | undefined {
    const group = this.#parts.kafka.group(caller.group);
    const isMember = caller.memberId !== "" || caller.generation >= 0;
    return isMember && group?.type === "consumer" ? group.commitError(caller) : undefined;
  }

  /** Holds a successful answer back until the group is committed, so that no member knows more than the next leader. */
  #onceStored<T>(name: string, ask: (answer: Answer<T>) => void): Outcome<T> {
    const term = this.#parts.replica.leadership.term();
    const task = async () => {
      const answer = await term.after(new Promise<Result<T, GroupError>>(ask));
      const stored = answer.ok ? await term.after(this.stored(name)) : answer;
      return succeed(stored.ok ? answer : stored);
    };
    const outcome = term.outcomeOf(task());
    return outcome.then((ended) => (ended.ok ? ended.value : fail("notCoordinator")));
  }

  /** Resolves once the members of a group are committed as they are now. */
  stored(group: string): Outcome<undefined> {
    const { members, store } = this.#parts;
    members.catchUp();
    return store
      .stored({ topicId: KEYED_NO_TOPIC, group })
      .then((stored) => (stored.ok ? stored : fail("notCoordinator")));
  }

  /** Whether the group of this name in a topic is a work queue, or has members that use HTTP. */
  #isOtherKind({ id }: Topic, group: string): boolean {
    const { replica, members } = this.#parts;
    return (
      replica.state.queues.byName(id, group) !== undefined || members.hasHttpMembers(id, group)
    );
  }

  /** Resolves with the member's assignment. */
  sync(request: SyncRequest): Outcome<Synced> {
    const gate = this.#gate(request.group);
    const group = this.#parts.kafka.group(request.group);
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
    const group = this.#parts.kafka.group(name);
    return this.#gate(name) ?? (group === undefined ? "unknownMemberId" : ask(group));
  }

  /**
   * Returns why a caller may not commit; undefined when it may. Call it in the turn that adds the positions to the log. A client
   * that assigns partitions itself has no generation, and may commit while the group has no members.
   */
  fence(caller: Caller): GroupError | undefined {
    if (caller.generation < 0 && !this.#hasMembers(caller.group))
      return this.#gate(caller.group, true);
    return this.#ask(caller.group, (group) => group.commitError(caller, this.#nowMs));
  }

  #hasMembers(name: string): boolean {
    return (this.group(name)?.state ?? "Empty") !== "Empty";
  }

  /** Checks positions against the topics and the limits. The caller opens an entry with room for them, and has them written. */
  plan(name: string, positions: readonly Position[]): PositionPlan {
    const { commits } = this.#parts;
    const group = encodeText(name);
    const room = commits.room(group, this.#tuning.groupNotesBytesMax);
    const writes: (() => void)[] = [];
    let bytes = 0;
    const errors = positions.map((position): GroupError | undefined => {
      const { partition, nextOffset, metadata } = position;
      const topic = this.#topicOf(position);
      if (topic === undefined) return "unknownTopicOrPartition";
      if (this.#isOtherKind(topic, name)) return "inconsistentGroupProtocol";
      if (metadata.length > METADATA_BYTES_MAX) return "offsetMetadataTooLarge";
      const lack = nextOffset < 0 ? undefined : room(topic.id, partition, position);
      if (lack !== undefined)
        return lack === "notes" ? "offsetMetadataTooLarge" : "invalidCommitOffsetSize";
      const offset = Math.min(nextOffset, Number.MAX_SAFE_INTEGER) - 1;
      bytes += GroupCommits.bytesOf(group) + metadata.length;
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
    return { errors, bytes, write };
  }

  #topicOf({ topic: name, partition, topicId }: Place): Topic | undefined {
    const topic = this.#parts.replica.state.byName(name);
    if (topic === undefined || topic.isBeingDeleted || topic.mode === "rocket") return undefined;
    if (topicId !== undefined && topicId !== topic.id) return undefined;
    return partition >= 0 && partition < topic.partitions ? topic : undefined;
  }

  /** Stores positions, all in one log entry. Resolves with the error of each, once that entry is applied. */
  commit(caller: Caller, positions: readonly Position[]): Outcome<Errors> {
    const { commits, store } = this.#parts;
    const { group } = caller;
    const error = this.fence(caller);
    // Unless groups are stored, a change of leader forgets them. Their members must join again, not give up.
    if (error === "unknownMemberId" && store.isOn && !this.#exists(group))
      return refused("groupIdNotFound");
    if (error !== undefined) return refused(error);
    const plan = this.plan(group, positions);
    const write = (): void => {
      plan.write();
      for (const [i, position] of positions.entries()) {
        const topic = plan.errors[i] === undefined ? this.#topicOf(position) : undefined;
        if (topic) commits.onCommitted({ topicId: topic.id, partition: position.partition, group });
      }
    };
    return this.#write({ ...plan, write });
  }

  #exists(name: string): boolean {
    return this.group(name) !== undefined || this.positions(name).length > 0;
  }

  #write({ errors, bytes, write }: PositionPlan): Outcome<Errors> {
    const { replica, waitingMax } = this.#parts;
    const { gate, callbacks } = replica;
    if (bytes === 0) return Promise.resolve(succeed(errors));
    if (gate.refusal !== undefined) return refused("notCoordinator");
    if (callbacks.size >= waitingMax) return refused("coordinatorLoading");
    if (gate.sizeRefusal(bytes) !== undefined) return refused("invalidCommitOffsetSize");
    replica.batcher.open(bytes);
    write();
    replica.writes.wantSubmit();
    return new Promise((resolve) =>
      callbacks.add(
        replica.writes.openIndex,
        () => resolve(succeed(errors)),
        () => resolve(fail("notCoordinator")),
      ),
    );
  }

  /** A group's applied positions in a topic, or in all topics. Reading them counts as use of the group. */
  positions(name: string, only?: string): readonly Position[] {
    const { replica, rounds } = this.#parts;
    const { state } = replica;
    const group = encodeText(name);
    const found: Position[] = [];
    for (const topic of only === undefined ? state.topics() : [state.byName(only)]) {
      if (topic === undefined || topic.mode === "rocket") continue;
      for (const { partition, committedOffset } of state.groups.named(topic.id, group)) {
        const note = state.groups.notes.get(topic.id, partition, group);
        found.push({ topic: topic.name, partition, nextOffset: committedOffset + 1, ...note });
        if (only !== undefined) rounds.used(topic.id, partition, group);
      }
    }
    return found;
  }

  /** Deletes a group without members from all topics, which the client must cover. */
  delete(name: string, covers: Covers): Outcome<undefined> {
    const gate = this.#gate(name, true);
    if (gate !== undefined) return refused(gate);
    const { kafka } = this.#parts;
    const places = this.positions(name);
    const known = this.group(name);
    if (known === undefined && places.length === 0) return refused("groupIdNotFound");
    if (![...places.map(({ topic }) => topic), ...(known?.topics() ?? [])].every(covers))
      return refused("groupAuthorizationFailed");
    const plan = this.#removal(name, places);
    if (this.#hasMembers(name) || plan.errors.includes("groupSubscribedToTopic"))
      return refused("nonEmptyGroup");
    return this.#write(plan).then((deleted) => {
      if (!deleted.ok) return deleted;
      kafka.forget(name);
      return this.stored(name);
    });
  }

  /** Deletes a group's positions in topics that none of its members reads. Resolves with the error of each. */
  deletePositions(name: string, places: readonly Place[]): Outcome<Errors> {
    const error = this.#gate(name) ?? (this.#exists(name) ? undefined : "groupIdNotFound");
    return error === undefined ? this.#write(this.#removal(name, places)) : refused(error);
  }

  #removal(name: string, places: readonly Place[]): PositionPlan {
    const { commits, members } = this.#parts;
    const group = encodeText(name);
    const free: { readonly topicId: number; readonly partition: number }[] = [];
    const errors = places.map((place): GroupError | undefined => {
      const topic = this.#topicOf(place);
      if (topic === undefined) return "unknownTopicOrPartition";
      if (members.refusal(topic.id, name, []) !== undefined) return "groupSubscribedToTopic";
      free.push({ topicId: topic.id, partition: place.partition });
      return undefined;
    });
    const write = (): void => {
      for (const { topicId, partition } of free) commits.remove(topicId, partition, group);
    };
    return { errors, bytes: free.length * GroupCommits.bytesOf(group), write };
  }
}

// The members of consumer groups, on the leader. `Coordinator` assigns partitions to HTTP members,
// and `KafkaCoordinator` to Kafka's. This file adds limits, committed offsets and storage. A group
// in a topic has members of one kind only, because each kind assigns partitions on its own.
//
// An HTTP member's request for a page of records takes these steps:
//
// 1. `join` checks the group's kind and the limits, and returns a `Seat`, the request's handle.
// 2. `assignment` returns the member's partitions with their committed offsets.
// 3. `confirm` waits until that assignment is committed and this node is known to lead still.
// 4. `answered` tells the coordinator that the reply is sent.
//
// `commitRefusal` stops commits for partitions that a member no longer owns. A new leader loads the
// stored groups (`#begin`), and a deposed one forgets all members (`#drop`).

import { encodeText } from "../../../base/lib/codecs/bytes.ts";
import type { Result } from "../../../base/lib/result.ts";
import { fail, succeed } from "../../../base/lib/result.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import { refuse } from "../../../base/model/errors.ts";
import { GROUP_KIND, type GroupAddress } from "../../../base/model/group-rows.ts";
import { groupStartIn } from "../../../base/model/group-starts.ts";
import { logSaltOf } from "../../../base/model/repair-commands.ts";
import { partsOfName, type Scope } from "../../../base/model/scopes.ts";
import type { SharedLimit, Shares } from "../../../base/model/shares.ts";
import type { Replica } from "../../replica/mod.ts";
import { wrongMode } from "../../topics/mod.ts";
import type { BrokerTuning } from "../tuning.ts";
import { assignedPartitions } from "./consumer-protocol.ts";
import type { Coordinator, Joining, MemberAssignment, Seat } from "./coordinator.ts";
import { assignmentOf } from "./coordinator.ts";
import type { GroupCommits } from "./group-commits.ts";
import type { GroupRounds } from "./group-rounds.ts";
import type { GroupStore } from "./group-store.ts";
import type { KafkaCoordinator, KafkaGroup } from "./kafka-coordinator.ts";

/** Who commits: a member, with the generation of the page that it has read. */
export interface Committer {
  readonly member?: string | undefined;
  readonly generation?: number | undefined;
}

/** A member of a group, by the names that its client knows. */
interface MemberName {
  readonly topic: string;
  readonly group: string;
  readonly member: string;
}

/** A member of either kind, with its partitions of one topic. */
interface ListedMember extends MemberAssignment {
  readonly member: string;
  readonly sessionMs: number;
  /** Milliseconds until its session ends. */
  readonly leftMs: number;
  readonly kafka?: {
    readonly clientId: string;
    readonly clientHost: string;
    readonly instanceId: string | undefined;
  };
}

interface Dependencies {
  readonly replica: Replica;
  readonly commits: GroupCommits;
  readonly rounds: GroupRounds;
  readonly coordinator: Coordinator;
  readonly kafka: KafkaCoordinator;
  readonly store: GroupStore;
  readonly shares: Shares;
}

const keyOf = ({ topic, member, group }: MemberName): string => `${topic} ${member} ${group}`;

const reassigned = (member: string, group: string, generation: number): Refusal =>
  refuse(
    "partition_reassigned",
    `Member ${member} of group ${group} has not held these partitions since generation ${generation}`,
  );

/** Decides on the leader which member of a group reads and commits which partition. */
export class GroupMembers {
  readonly #replica: Replica;
  readonly #commits: GroupCommits;
  readonly #rounds: GroupRounds;
  readonly #tuning: BrokerTuning;
  readonly #coordinator: Coordinator;
  readonly #store: GroupStore;
  readonly #kafka: KafkaCoordinator;
  readonly #shares: Shares;
  readonly #seats: SharedLimit;
  /** The last members that have left for good, the oldest first, each with the scope of its topic. */
  readonly #gone = new Map<string, Scope>();
  readonly #bans: SharedLimit;

  constructor(
    { replica, commits, rounds, coordinator, kafka, store, shares }: Dependencies,
    tuning: BrokerTuning,
  ) {
    this.#coordinator = coordinator;
    this.#store = store;
    this.#replica = replica;
    this.#commits = commits;
    this.#rounds = rounds;
    this.#kafka = kafka;
    this.#tuning = tuning;
    this.#shares = shares;
    this.#seats = shares.limit({
      name: "members",
      max: tuning.membersMax,
      total: () => this.size,
      parts: () => this.#seatsByScope(),
    });
    this.#bans = shares.limit({
      name: "final_leaves",
      max: tuning.goneMembersMax,
      isRolling: true,
      total: () => this.#gone.size,
      parts: () => this.#gone.values().map((scope) => [scope, 1]),
    });
    replica.leadership.onBegin(() => this.#begin());
    replica.leadership.onEnd(() => this.#drop());
  }

  /** Number of members of all groups, of both kinds. */
  get size(): number {
    return this.#coordinator.size + this.#kafka.totals.members.total();
  }

  *#seatsByScope(): Iterable<readonly [Scope, number]> {
    yield* this.#kafka.totals.members.parts();
    for (const { topicId, group } of this.#coordinator.groups()) {
      const scope = this.#shares.ownerOfName(this.#nameOf(topicId));
      yield [scope, this.#coordinator.membersOf(topicId, group).size];
    }
  }

  /** Whether the node takes a member of a Kafka group. One that it knows already needs no room. */
  hasRoom(scope: Scope, isKnown = false): boolean {
    return isKnown || this.#seats.admits(scope);
  }

  #nameOf(topicId: number): string {
    return this.#replica.state.byId(topicId)?.name ?? "";
  }

  hasHttpMembers(topicId: number, group: string): boolean {
    return this.#coordinator.size > 0 && this.#coordinator.membersOf(topicId, group).size > 0;
  }

  /** The Kafka group of a plain name that reads a topic. */
  #kafkaReader(topicId: number, name: string): KafkaGroup | undefined {
    if (this.#kafka.size === 0) return undefined;
    const topic = this.#nameOf(topicId);
    return this.#kafka.namesakes(name).find(({ group }) => group.reads(topic))?.group;
  }

  get #nowMs(): number {
    return this.#replica.clock.monotonicMs();
  }

  get #gate(): Refusal | undefined {
    return this.#replica.isLeading ? undefined : this.#replica.gate.refusal;
  }

  /** Begins a member's request for a page. */
  join(joining: Joining): Result<Seat, Refusal> {
    const gate = this.#gate;
    if (gate !== undefined) return fail(gate);
    this.tick();
    const { topicId, group, member } = joining;
    const queue = this.queueRefusal(topicId, group);
    if (queue !== undefined) return fail(queue);
    const topic = this.#nameOf(topicId);
    if (this.#gone.size > 0 && this.#gone.has(keyOf({ topic, group, member })))
      return fail(
        refuse("partition_reassigned", `Member ${member} has left group ${group} for good`),
      );
    if (this.#kafkaReader(topicId, group) !== undefined)
      return fail(
        refuse(
          "wrong_group_mode",
          `Group ${group} has members that use Kafka's protocol. Stop them first, or use another group`,
        ),
      );
    const { membersMax, groupMembersMax } = this.#tuning;
    const members = this.#coordinator.membersOf(topicId, group);
    const scope = this.#shares.ownerOfName(topic);
    const isGroupFull = members.size >= groupMembersMax;
    if (members.has(member) || (!isGroupFull && this.#seats.fits(scope)))
      return succeed(this.#coordinator.join(joining, this.#nowMs));
    const { fields, sentence } = this.#seats.refused(scope);
    const message = `Cannot add a member: the limits are ${groupMembersMax} in a group and ${membersMax} in all${isGroupFull ? "" : sentence}`;
    return fail(refuse("limit_exceeded", message, { ...fields, max: groupMembersMax }));
  }

  /**
   * The partitions from which a request reads now, each with its committed offset or -1. A commit that is under way counts: its
   * records must not be read again. `confirm` must pass before the member learns any of this.
   * Undefined: the member has left or asked again.
   */
  assignment(
    seat: Seat,
    { topicId, group }: Joining,
    waitMs: number,
  ): (MemberAssignment & { readonly committed: readonly number[] }) | undefined {
    const topic = this.#replica.state.byId(topicId);
    const assignment =
      topic && this.#coordinator.assignment(seat, topic.partitions, this.#nowMs, waitMs);
    if (assignment === undefined) return undefined;
    const name = encodeText(group);
    const committed = assignment.partitions.map((partition) => {
      const offset = this.#commits.committed(topicId, partition, name);
      if (offset >= 0) this.#rounds.used(topicId, partition, name);
      return offset;
    });
    return { ...assignment, committed };
  }

  /** Like `Broker.groupStart`. A change that is under way counts, as in `assignment`. */
  start({ topicId, group }: GroupAddress, partition: number): number | undefined {
    const starts = this.#commits.startsOf(topicId, encodeText(group));
    return starts && groupStartIn(starts, partition);
  }

  /**
   * Resolves when the last `assignment` of a group is certain.
   * A page could otherwise follow a commit that is lost, or come from a deposed leader and repeat committed records.
   */
  confirm(place: GroupAddress): Promise<Result<undefined, Refusal>> {
    const { log, reads } = this.#replica;
    // A full disk stalls all pending entries. If none of them commits offsets of this group,
    // confirming the leadership is enough.
    if (log.space.isOut && !this.#isCommitting(place))
      return new Promise((resolve) => reads.confirmLead(resolve));
    const term = this.#replica.leadership.term();
    const confirmed = async () => {
      const [stored] = await term.after(Promise.all([this.#store.stored(place), term.settled()]));
      return stored;
    };
    return term.outcomeOf(confirmed());
  }

  #isCommitting({ topicId, group }: GroupAddress): boolean {
    const name = encodeText(group);
    const partitions = this.#replica.state.byId(topicId)?.nextOffset.keys() ?? [];
    return [...partitions].some((partition) => this.#commits.isUnderWay(topicId, partition, name));
  }

  answered(seat: Seat): void {
    this.#coordinator.answered(seat, this.#nowMs);
  }

  onChange(seat: Seat, wake: () => void): () => void {
    return this.#coordinator.onChange(seat, wake);
  }

  /** Keeps the session of a member alive while it works on the page of a generation. */
  keep({ topic, group, member }: MemberName, generation: number): Refusal | undefined {
    const topicId = this.#replica.state.byName(topic)?.id ?? 0;
    const isKept = this.#coordinator.keep(topicId, group, member, generation, this.#nowMs);
    return this.#gate ?? (isKept ? undefined : reassigned(member, group, generation));
  }

  /**
   * Removes a member, and resolves when that is committed. False: there was none.
   * @param isFinal A request of it that is still on its way must not join it again.
   */
  leave(name: MemberName, isFinal = false): Promise<Result<boolean, Refusal>> {
    const { topic, group, member } = name;
    if (isFinal) this.#gone.set(keyOf(name), this.#shares.ownerOfName(topic));
    for (const [key] of this.#bans.surplus(this.#gone.entries(), ([, scope]) => scope))
      this.#gone.delete(key);
    const topicId = this.#replica.state.byName(topic)?.id ?? 0;
    const hasLeft = this.#coordinator.leave(topicId, group, member);
    return this.#store
      .stored({ topicId, group })
      .then((stored) => (stored.ok ? succeed(hasLeft) : stored));
  }

  /** A group was deleted from a topic. If that was its last topic, Kafka's clients must not see it either. */
  deleted(group: string): void {
    for (const { id } of this.#kafka.namesakes(group)) this.#kafka.forgetUnused(id);
  }

  /** The groups that have members, once for each topic that these name. */
  *groups(): Iterable<{ readonly topicId: number; readonly group: string }> {
    yield* this.#coordinator.groups();
    for (const id of this.#kafka.names())
      for (const name of this.#kafka.group(id)?.topics() ?? []) {
        const topic = this.#replica.state.byName(name ?? "");
        if (topic !== undefined) yield { topicId: topic.id, group: partsOfName(id).name };
      }
  }

  /** How many members of a group read a topic, and with which protocol. Unlike `list`, it looks at none of them. */
  count(
    topicId: number,
    group: string,
  ): { readonly members: number; readonly protocol?: "http" | "kafka" } {
    const kafka = this.#kafkaReader(topicId, group);
    if (kafka !== undefined)
      return { members: kafka.readers(this.#nameOf(topicId)), protocol: "kafka" };
    const members = this.#coordinator.membersOf(topicId, group).size;
    return members === 0 ? { members } : { members, protocol: "http" };
  }

  /** The members of a group that read a topic. */
  list(topicId: number, group: string): readonly ListedMember[] {
    const leftUntil = (deadlineMs: number): number =>
      Math.max(0, Math.round(deadlineMs - this.#nowMs));
    const topic = this.#nameOf(topicId);
    const kafka = this.#kafkaReader(topicId, group);
    if (kafka !== undefined)
      return kafka
        .members()
        .filter(({ topics }) => topics?.has(topic) ?? true)
        .map(
          ({ memberId, assignment, sessionMs, deadlineMs, clientId, clientHost, instanceId }) => ({
            generation: kafka.generation,
            partitions: assignedPartitions(assignment, topic),
            member: memberId,
            sessionMs,
            leftMs: leftUntil(deadlineMs),
            kafka: { clientId, clientHost, instanceId },
          }),
        );
    return Array.from(this.#coordinator.membersOf(topicId, group).values(), (member) => ({
      ...assignmentOf(member),
      member: member.name,
      sessionMs: member.sessionMs,
      leftMs: leftUntil(member.deadlineMs),
    }));
  }

  /**
   * Returns why offsets of these partitions may not be changed by this caller; undefined when they may. Call it in the turn that
   * adds the change to the log.
   */
  refusal(
    topicId: number,
    group: string,
    partitions: readonly number[],
    { member, generation = 0 }: Committer = {},
  ): Refusal | undefined {
    if (member !== undefined)
      return this.#coordinator.holds(topicId, group, member, generation, partitions)
        ? undefined
        : reassigned(member, group, generation);
    if (!this.hasHttpMembers(topicId, group) && this.#kafkaReader(topicId, group) === undefined)
      return undefined;
    return refuse(
      "wrong_group_mode",
      `Group ${group} has members: only they can change its offsets. Stop them first`,
    );
  }

  /** Refuses a work queue, which has neither members nor committed offsets. */
  queueRefusal(topicId: number, group: string): Refusal | undefined {
    return this.#replica.state.queues.byName(topicId, group) && wrongMode(group, "a work queue");
  }

  /** Why a client may not commit for a group, with a transaction or without. */
  commitRefusal(
    topicId: number,
    group: string,
    partitions: readonly number[],
    committer: Committer,
  ): Refusal | undefined {
    return this.queueRefusal(topicId, group) ?? this.refusal(topicId, group, partitions, committer);
  }

  tick(): void {
    if (this.#replica.isLeading) {
      this.#coordinator.tick(this.#nowMs);
      this.#kafka.tick(this.#nowMs);
    }
    this.#store.tick();
  }

  /** This node has become the leader: takes over the stored groups. */
  #begin(): void {
    this.#coordinator.begin(this.#replica.raft.term, logSaltOf(this.#replica));
    for (const loaded of this.#store.load()) {
      if (loaded.kind === GROUP_KIND.http) this.#coordinator.restore(loaded, this.#nowMs);
      else this.#kafka.restore(loaded, this.#nowMs);
    }
  }

  /** This node is no longer the leader: forgets all members. */
  #drop(): void {
    this.#coordinator.end();
    this.#kafka.end();
    this.#store.end();
  }
}

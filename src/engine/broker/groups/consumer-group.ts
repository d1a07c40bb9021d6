// One group of Kafka's consumer protocol (KIP-848). A pure state machine, like `ClassicGroup`. A
// change of the members, their subscriptions or their topics raises the group's epoch. An assignor
// then gives each member a target, and each member moves towards its own with its heartbeats,
// without waiting for the others. While a group moves from one protocol to the other, it also
// serves classic members: their join counts as a heartbeat.
//
// `beat` takes these steps for each heartbeat:
//
// 1. It checks the member's epoch. The previous one is accepted from a member that missed an
//    answer.
// 2. It stores the member's subscription, and tests some more topics against its pattern.
// 3. `#assign` computes new targets if the group's epoch is ahead of theirs, or a topic has
//    changed.
// 4. `ConsumerRoster.reconcile` moves the member towards its target. A partition goes to its new
//    owner only when the old one has given it up, or has been removed.
//
// `image` and `restore` carry the group to the next leader, with all epochs and targets.
//
// A pattern is tested against a few topics at a time (`#search`, `searchOn`). New matches also go
// to the other members with that pattern (`#shareMatches`). `adopt` converts a classic group, and
// `classicImage` converts back. `join`, `sync` and `heartbeat` serve classic members meanwhile.

import { decodeText, encodeText } from "../../../base/lib/codecs/bytes.ts";
import { crc32 } from "../../../base/lib/codecs/checksum.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { GROUP_KIND } from "../../../base/model/group-rows.ts";
import { hasName } from "../../../base/model/scopes.ts";
import type { BrokerTuning } from "../tuning.ts";
import { ASSIGNORS, type AssignorName } from "./assignors.ts";
import { type ClassicTuning, classicHead } from "./classic-group.ts";
import type { Candidate, Profile } from "./classic-member.ts";
import type {
  Answer,
  Caller,
  GroupError,
  GroupState,
  Identity,
  Joined,
  MemberView,
  Synced,
  SyncRequest,
} from "./classic-protocol.ts";
import {
  type Allowance,
  type Beat,
  type Beaten,
  classicStatement,
  decodeHolding,
  decodeStatement,
  EPOCH,
  holdingAfter,
  isHoldingRow,
  mayCommit,
  namedPartitions,
  numberedPartitions,
  type Statement,
  statementAfter,
} from "./consumer-member.ts";
import {
  assignedTopics,
  CONSUMER_TYPE,
  encodeAssignment,
  type NamedPartitions,
  ownedTopics,
} from "./consumer-protocol.ts";
import { ConsumerRoster, isUnconfirmed, type Member } from "./consumer-roster.ts";
import type { GroupImage, LoadedGroup, MemberImage } from "./group-store.ts";
import type { Account } from "./group-totals.ts";
import {
  areSame,
  byTopic,
  type Catalog,
  NO_PARTITIONS,
  type PartitionSet,
  partitionSetOf,
  type ReadableTopic,
} from "./partition-sets.ts";
import { nextSearcher, type SearchStep, searchStep, sparedBy } from "./pattern-search.ts";

/** The limits and times of groups of both protocols. */
export type ConsumerTuning = ClassicTuning &
  Pick<
    BrokerTuning,
    | "consumerBeatMs"
    | "consumerHurriedBeatMs"
    | "assignedItemsPerMs"
    | "assignStepsMax"
    | "patternStepsMax"
    | "patternPauseMs"
  >;

/** What the log stores of a group besides its members, as JSON. */
interface Head {
  epoch: number;
  /** The epoch for which the targets were computed, and a checksum of the ids and sizes of the topics at that time. */
  targetEpoch: number;
  topicsSum: number;
  /** The last generation that the group had as a classic one. */
  generation: number;
}

const NO_BYTES: Uint8Array = new Uint8Array(0);

/** The members of one group and their epochs. */
export class ConsumerGroup {
  readonly type = "consumer";
  readonly protocolType = CONSUMER_TYPE;
  readonly #tuning: ConsumerTuning;
  readonly #account: Account;
  readonly #catalog: Catalog;
  readonly #changed: () => void;
  readonly #roster: ConsumerRoster;
  #head: Head = { epoch: 0, targetEpoch: 0, topicsSum: 0, generation: 0 };
  #pauseEndMs = 0;
  /** Members that have yet to find a new match of their pattern. The assignment waits for their heartbeats until `#awareMs`. */
  readonly #unaware = new Set<string>();
  #awareMs = 0;

  /** @param changed Called whenever `image` may change. */
  constructor(tuning: ConsumerTuning, account: Account, catalog: Catalog, changed: () => void) {
    this.#tuning = tuning;
    this.#account = account;
    this.#catalog = catalog;
    this.#changed = changed;
    this.#roster = new ConsumerRoster(tuning, account, changed);
  }

  /** What a later leader needs to go on with the group. */
  image(): GroupImage {
    const members = this.#roster.all().map(({ memberId, row, holdingRow }) => ({
      id: memberId,
      state: row,
      assignment: holdingRow,
    }));
    return { kind: GROUP_KIND.consumer, state: encodeText(JSON.stringify(this.#head)), members };
  }

  /** Takes over the group of an earlier leader. Each member gets a new session. */
  restore({ group, state, members, isWhole }: LoadedGroup, nowMs: number): void {
    this.#head = JSON.parse(decodeText(state));
    this.#seatAll(group, members, nowMs);
    if (!isWhole) this.#raise();
  }

  /** Takes over the members of a classic group, with their partitions. Their generation becomes their epoch. */
  adopt(group: string, generation: number, members: readonly MemberImage[], nowMs: number): void {
    this.#head = { epoch: generation + 1, targetEpoch: generation, topicsSum: 0, generation };
    this.#seatAll(group, members, nowMs);
  }

  /** If a change was committed in part, two rows can claim a partition. No member has learned of that change, so either may have it. */
  #seatAll(group: string, images: readonly MemberImage[], nowMs: number): void {
    const roster = this.#roster;
    const adopted: Member[] = [];
    for (const { id, state, assignment = NO_BYTES } of images) {
      const member = roster.seat(id, decodeStatement(state, group, id));
      this.#renew(member, nowMs);
      if (isHoldingRow(assignment)) {
        const holding = decodeHolding(assignment);
        const [assigned, revoking] = [roster.free(holding.assigned), roster.free(holding.revoking)];
        roster.hold(member, holdingAfter(holding, { assigned, revoking }));
        if (revoking.size > 0) member.dueMs = nowMs + member.statement.rebalanceMs;
      } else if (member.statement.classic !== undefined) {
        const epoch = this.#head.generation;
        const assigned = this.#claim(
          numberedPartitions(assignedTopics(assignment) ?? [], this.#catalog),
        );
        roster.hold(member, { epoch, keptEpoch: epoch, assigned, target: assigned });
        adopted.push(member);
      }
    }
    // A cooperative member may still be giving up partitions that the last generation assigned to nobody.
    for (const member of adopted)
      roster.hold(member, { revoking: this.#claim(this.#ownedBy(member.statement.classic)) });
  }

  #claim(partitions: PartitionSet): PartitionSet {
    return this.#roster.fits(partitions) ? this.#roster.free(partitions) : NO_PARTITIONS;
  }

  /**
   * The group as a classic one; undefined until all members are classic, know their assignments,
   * and are in the group's epoch. It begins with a rebalance.
   */
  classicImage(): GroupImage | undefined {
    const members = this.#roster.all();
    if (!members.every(({ statement, isTold }) => statement.classic && isTold)) return undefined;
    if (members.length > 0 && this.state !== "Stable") return undefined;
    return {
      kind: GROUP_KIND.classic,
      state: classicHead(this.#head.epoch, CONSUMER_TYPE),
      members: members.map((member) => ({
        id: member.memberId,
        state: member.row,
        assignment: this.#assignmentOf(member),
      })),
    };
  }

  get state(): GroupState {
    const { epoch, targetEpoch } = this.#head;
    if (this.isVacant) return "Empty";
    if (epoch > targetEpoch) return "Assigning";
    return this.#roster.all().every((member) => this.#isSettled(member)) ? "Stable" : "Reconciling";
  }

  #isSettled({ holding: { epoch, assigned, target } }: Member): boolean {
    return epoch === this.#head.epoch && assigned.size === target.size;
  }

  /** The group's epoch. */
  get generation(): number {
    return this.#head.epoch;
  }

  /** The assignor that most members ask for. */
  get protocol(): AssignorName {
    const votes = (name: AssignorName): number =>
      this.#roster.all().filter(({ statement }) => statement.assignor === name).length;
    return votes("range") > votes("uniform") ? "range" : "uniform";
  }

  get isVacant(): boolean {
    return this.#roster.size === 0;
  }

  /** The topics that its members have subscribed to, by name or by pattern. */
  topics(): Iterable<string> {
    return this.#roster.subscribers.keys();
  }

  reads(topic: string): boolean {
    return this.#roster.subscribers.has(topic);
  }

  readers(topic: string): number {
    return this.#roster.subscribers.get(topic) ?? 0;
  }

  has(identity: Identity): boolean {
    return this.#roster.find(identity) !== undefined;
  }

  /** The members, with their assignments in the classic encoding. */
  members(): readonly MemberView[] {
    return this.#roster.all().map((member) => {
      const { memberId, deadlineMs, topics, statement } = member;
      const { instanceId, clientId, clientHost, sessionMs, classic } = statement;
      return {
        ...{ memberId, instanceId, clientId, clientHost, sessionMs, deadlineMs, topics },
        metadata: classic?.protocols[0]?.metadata ?? NO_BYTES,
        assignment: this.#assignmentOf(member),
      };
    });
  }

  /** The epoch of the targets, and what each member has stated and holds. */
  details(): {
    readonly targetEpoch: number;
    readonly members: readonly Pick<Member, "memberId" | "statement" | "holding">[];
  } {
    const { epoch, targetEpoch } = this.#head;
    return { targetEpoch: this.isVacant ? epoch : targetEpoch, members: this.#roster.all() };
  }

  /** Answers the heartbeat of a member that uses the consumer protocol. */
  beat(beat: Beat, allowance: Allowance, nowMs: number): Result<Beaten, GroupError> {
    const roster = this.#roster;
    const old = roster.find(beat);
    const owned = beat.owned && partitionSetOf(beat.owned);
    const error = this.#beatError(beat, old, owned);
    if (error !== undefined) return fail(error);
    if (old !== undefined && beat.epoch < EPOCH.join) {
      if (beat.epoch === EPOCH.leave || old.statement.instanceId === undefined) this.#expel(old);
      else this.#keepPlace(old, nowMs);
      return succeed({ epoch: beat.epoch, intervalMs: 0 });
    }
    // Names that cannot fit are refused before they are sorted and encoded.
    const areShort = (names: readonly string[] = []): boolean =>
      names.reduce((sum, { length }) => sum + length, 0) <= this.#tuning.memberBytesMax;
    if (!areShort(beat.names) && !areShort([...new Set(beat.names)]))
      return fail("messageTooLarge");
    const stated = statementAfter(beat, old?.statement);
    const { statement, progress } = this.#search(stated, old, allowance);
    const limit = roster.limitError(statement, old, allowance.hasRoom);
    if (limit !== undefined) return fail(limit);
    const member = this.#seat(beat.memberId, statement, old);
    Object.assign(member, progress, { allowance });
    if (beat.epoch === EPOCH.join) member.hasTakenUp = false;
    this.#unaware.delete(member.memberId);
    if (old !== undefined && member !== old) this.#shareMatches(member, old, nowMs);
    // A client sends all fields after an error, so it may have missed an answer.
    const isFull = beat.rebalanceMs !== undefined && owned !== undefined;
    if (!this.#advance(member, owned, beat.epoch, nowMs, isFull))
      return fail("groupMaxSizeReached");
    const { epoch, assigned } = member.holding;
    const mustTell = isFull || epoch !== beat.epoch || !member.isTold;
    member.isTold = true;
    const { consumerBeatMs, consumerHurriedBeatMs } = this.#tuning;
    const isHurried = beat.mayHurry && (member.isSearching || !this.#isSettled(member));
    const beatMs = isHurried ? consumerHurriedBeatMs : consumerBeatMs;
    return succeed({
      epoch,
      intervalMs: Math.min(beatMs, Math.floor(beat.sessionMs / 3)),
      assignment: mustTell ? byTopic(assigned) : undefined,
    });
  }

  #beatError(
    beat: Beat,
    old: Member | undefined,
    owned: PartitionSet | undefined,
  ): GroupError | undefined {
    const { memberId, epoch } = beat;
    if (epoch === EPOCH.join) {
      if (old?.memberId === memberId) return undefined;
      if (this.#roster.find({ memberId, instanceId: undefined })) return "fencedInstanceId";
      const isTaken = old !== undefined && !old.holding.isAway && !old.statement.classic;
      return isTaken ? "unreleasedInstanceId" : undefined;
    }
    if (old === undefined) return "unknownMemberId";
    if (old.memberId !== memberId) return "fencedInstanceId";
    if (old.statement.classic !== undefined) return "unknownMemberId";
    if (epoch < EPOCH.join) return undefined;
    const { holding } = old;
    const hasMissedAnswer =
      epoch === holding.knownEpoch && owned?.isSubsetOf(holding.assigned.union(holding.revoking));
    const isValid = !holding.isAway && (epoch === holding.epoch || hasMissedAnswer);
    return isValid ? undefined : "fencedMemberEpoch";
  }

  /** Whether a member's pattern has topics left to test. */
  isSearching(identity: Identity): boolean {
    return this.#roster.find(identity)?.isSearching ?? false;
  }

  /** Takes one step of a search that a heartbeat has left unfinished. False: there is none. */
  searchOn(nowMs: number): boolean {
    const old = nextSearcher(this.#roster.all());
    if (old?.allowance === undefined) return false;
    const step = this.#search(old.statement, old, old.allowance);
    if (this.#roster.limitError(step.statement, old, true) !== undefined) {
      // Its next heartbeat repeats this step, and gets the error.
      old.isSearching = false;
      return true;
    }
    const member = this.#seat(old.memberId, step.statement, old);
    if (member !== old) this.#shareMatches(member, old, nowMs);
    for (const one of [member, ...sparedBy(step, member, this.#roster.all())])
      Object.assign(one, step.progress);
    return true;
  }

  #search(stated: Statement, old: Member | undefined, allowance: Allowance): SearchStep {
    return searchStep(stated, old, allowance, this.#catalog, this.#tuning.patternStepsMax);
  }

  /** Gives new matches to the other members with the pattern too. The finder would otherwise get all partitions, and revoke most. */
  #shareMatches({ statement: { pattern, matched } }: Member, old: Member, nowMs: number): void {
    if (this.#unaware.size === 0) this.#awareMs = nowMs + 2 * this.#tuning.consumerBeatMs;
    const found = matched.filter((name) => !old.topics.has(name));
    const foundBytes = JSON.stringify(found).length;
    // Limits the bytes that one heartbeat rewrites for other members. The remaining members find
    // the matches themselves.
    let leftBytes = this.#tuning.memberBytesMax / 4;
    for (const other of found.length > 0 ? this.#roster.all() : []) {
      if (other.statement.pattern !== pattern) continue;
      leftBytes -= other.row.length + foundBytes;
      if (leftBytes < 0) {
        if (!other.topics.has(found[0] ?? "")) this.#unaware.add(other.memberId);
        continue;
      }
      const added = found.filter(
        (name) =>
          !other.topics.has(name) && other.allowance && hasName(other.allowance.scope, name),
      );
      const statement = {
        ...other.statement,
        matched: [...other.statement.matched, ...added].sort(),
      };
      if (added.length > 0 && this.#roster.limitError(statement, other, true) === undefined)
        this.#roster.seat(other.memberId, statement, other);
    }
  }

  #seat(memberId: string, statement: Statement, old: Member | undefined): Member {
    const member = this.#roster.seat(memberId, statement, old);
    const isSame =
      old !== undefined &&
      old.statement.assignor === statement.assignor &&
      old.topics.size === member.topics.size &&
      old.topics.isSubsetOf(member.topics);
    if (!isSame) this.#raise();
    if (member.holding.isAway) this.#roster.hold(member, { isAway: false });
    return member;
  }

  /** Renews a member's session, and takes it towards its target. False: it was removed, because its target is too large. */
  #advance(
    member: Member,
    owned: PartitionSet | undefined,
    known: number,
    nowMs: number,
    isFull = false,
  ): boolean {
    this.#renew(member, nowMs);
    this.#assign(nowMs);
    if (this.#roster.find({ ...member, instanceId: undefined }) === undefined) return false;
    this.#roster.reconcile(member, owned, { target: this.#head.targetEpoch, known }, nowMs, isFull);
    return true;
  }

  /** Computes the targets, if the members or their topics have changed. */
  #assign(nowMs: number): void {
    if (nowMs < this.#pauseEndMs || (this.#unaware.size > 0 && nowMs < this.#awareMs)) return;
    this.#unaware.clear();
    const [head, roster] = [this.#head, this.#roster];
    const readable = new Map<string, ReadableTopic>();
    let [topicsSum, items] = [0, 0];
    for (const [name, subscribers] of roster.subscribers) {
      const topic = this.#catalog.byName(name);
      items += subscribers + (topic?.partitions ?? 0);
      if (topic === undefined) continue;
      readable.set(name, topic);
      topicsSum = (topicsSum + crc32(encodeText(`${topic.id} ${topic.partitions}`))) >>> 0;
    }
    this.#pauseEndMs = nowMs + Math.floor(items / this.#tuning.assignedItemsPerMs);
    if (head.epoch === head.targetEpoch && topicsSum === head.topicsSum) return;
    if (head.epoch === head.targetEpoch) this.#raise();
    const members = roster.all();
    const targets = ASSIGNORS[this.protocol](
      members.map(({ memberId, statement, topics, holding }) => ({
        name: statement.instanceId ?? memberId,
        topics: [...topics].map((name) => readable.get(name)).filter((one) => one !== undefined),
        target: holding.target,
      })),
      this.#tuning.assignStepsMax,
    );
    Object.assign(head, { targetEpoch: head.epoch, topicsSum });
    this.#account.rebalanced();
    this.#changed();
    for (const [i, member] of members.entries()) {
      const target = targets[i] ?? NO_PARTITIONS;
      if (areSame(target, member.holding.target)) continue;
      const isGrowing = target.size > member.holding.target.size;
      const isOver = isGrowing && !this.#account.fits(0);
      if (roster.fits(target) && !isOver) roster.hold(member, { target });
      else this.#expel(member);
    }
  }

  /** As `ClassicGroup.join`, but it answers at once. No member leads, so each one fetches its assignment next. */
  join(candidate: Candidate, hasRoom: boolean, nowMs: number, answer: Answer<Joined>): void {
    const old = this.#roster.find(candidate);
    const statement = classicStatement(candidate);
    const error =
      this.#joinError(candidate, old) ?? this.#roster.limitError(statement, old, hasRoom);
    if (error !== undefined) {
      answer(fail(error));
      return;
    }
    const member = this.#seat(candidate.memberId || candidate.freshId, statement, old);
    const isSeated = this.#advance(member, this.#ownedBy(candidate), member.holding.epoch, nowMs);
    member.isTold = false;
    const joined: Joined = {
      generation: member.holding.epoch,
      protocolType: CONSUMER_TYPE,
      protocol: candidate.protocols[0]?.name ?? "",
      leaderId: "",
      memberId: member.memberId,
      skipsAssignment: false,
      members: [],
    };
    answer(isSeated ? succeed(joined) : fail("groupMaxSizeReached"));
  }

  #joinError(candidate: Candidate, old: Member | undefined): GroupError | undefined {
    const { memberId, instanceId, protocolType, protocols, topics } = candidate;
    // The classic members must be able to go on by themselves.
    const others = this.#roster
      .all()
      .flatMap((one) => (one !== old && one.statement.classic) || []);
    const isShared = protocols.some(({ name }) =>
      others.every((other) => other.protocols.some((protocol) => protocol.name === name)),
    );
    if (protocolType !== CONSUMER_TYPE || topics === undefined || !isShared)
      return "inconsistentGroupProtocol";
    if (memberId === "")
      return instanceId === undefined && candidate.mustRepeat ? "memberIdRequired" : undefined;
    if (instanceId === undefined)
      return old?.statement.instanceId === undefined ? undefined : "fencedInstanceId";
    if (old === undefined) return "unknownMemberId";
    return old.memberId === memberId ? undefined : "fencedInstanceId";
  }

  #ownedBy(classic: Profile | undefined): PartitionSet {
    const owned = ownedTopics(classic?.protocols[0]?.metadata ?? NO_BYTES);
    return numberedPartitions(owned, this.#catalog);
  }

  /** Answers a classic member with its assignment. */
  sync(request: SyncRequest, nowMs: number, answer: Answer<Synced>): void {
    const found = this.#classicMember(request, nowMs);
    if (!found.ok) {
      answer(found);
      return;
    }
    const member = found.value;
    const protocol = request.protocol ?? member.statement.classic?.protocols[0]?.name ?? "";
    answer(
      succeed({ protocolType: CONSUMER_TYPE, protocol, assignment: this.#assignmentOf(member) }),
    );
  }

  /** The heartbeat of a classic member. `rebalanceInProgress` tells it to join again, which takes it towards its target. */
  heartbeat(caller: Caller, nowMs: number): GroupError | undefined {
    this.#assign(nowMs);
    const found = this.#classicMember(caller, nowMs);
    if (!found.ok) return found.error;
    const member = found.value;
    const { epoch, revoking, target } = member.holding;
    const isBehind = epoch < this.#head.targetEpoch || revoking.size > 0;
    member.isTold = !isBehind && this.#roster.free(target).size === 0;
    if (member.isTold) return undefined;
    member.dueMs = Math.min(member.dueMs, nowMs + member.statement.rebalanceMs);
    return "rebalanceInProgress";
  }

  #classicMember(caller: Caller, nowMs: number): Result<Member, GroupError> {
    const member = this.#roster.find(caller);
    if (member !== undefined && member.memberId !== caller.memberId)
      return fail("fencedInstanceId");
    if (member?.statement.classic === undefined) return fail("unknownMemberId");
    if (caller.generation !== member.holding.epoch) return fail("illegalGeneration");
    this.#renew(member, nowMs);
    return succeed(member);
  }

  /**
   * Why a member may not commit or read offsets. Its epoch can rise while a commit is on its way, which fences it only for
   * partitions that it has not owned since. @param committed Those of a commit.
   */
  commitError(caller: Caller, committed: readonly NamedPartitions[] = []): GroupError | undefined {
    const member = this.#roster.find({ ...caller, instanceId: undefined });
    if (member === undefined)
      return this.#roster.find(caller) ? "fencedInstanceId" : "unknownMemberId";
    const { holding, statement } = member;
    const isOlder = caller.generation < holding.epoch;
    const partitions = numberedPartitions(isOlder ? committed : [], this.#catalog);
    // A classic member that has lost any partition is fenced for all.
    const isFenced = statement.classic && !mayCommit(holding, caller.generation, NO_PARTITIONS);
    if (!isFenced && mayCommit(holding, caller.generation, partitions)) return undefined;
    return statement.classic ? "illegalGeneration" : "staleMemberEpoch";
  }

  /** As `ClassicGroup.leave`. */
  leave(identity: Identity): GroupError | undefined {
    const member = this.#roster.find(identity);
    if (member === undefined) return "unknownMemberId";
    if (identity.memberId !== "" && identity.memberId !== member.memberId)
      return "fencedInstanceId";
    this.#expel(member);
    return undefined;
  }

  /**
   * Removes the members whose time is up. A member with an unconfirmed report may have revoked its
   * partitions already, so only its session can expire.
   */
  tick(nowMs: number): void {
    for (const member of this.#roster.all())
      if (Math.min(member.deadlineMs, isUnconfirmed(member) ? Infinity : member.dueMs) <= nowMs)
        this.#expel(member);
  }

  /** Forgets all members. */
  end(): void {
    for (const member of this.#roster.all()) this.#roster.remove(member);
  }

  /** A static member has stopped. It has given up what it was revoking, and keeps the rest for one session. */
  #keepPlace(member: Member, nowMs: number): void {
    this.#roster.hold(member, { isAway: true, revoking: NO_PARTITIONS });
    member.dueMs = Infinity;
    this.#renew(member, nowMs);
  }

  #expel(member: Member): void {
    this.#roster.remove(member);
    this.#raise();
  }

  #raise(): void {
    this.#head.epoch += 1;
    this.#changed();
  }

  #renew(member: Member, nowMs: number): void {
    member.deadlineMs = nowMs + member.statement.sessionMs;
  }

  #assignmentOf({ holding }: Member): Uint8Array {
    return encodeAssignment(namedPartitions(holding.assigned, this.#catalog));
  }
}

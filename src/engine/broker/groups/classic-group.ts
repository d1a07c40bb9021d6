// One group of Kafka's classic protocol. A pure state machine: requests and ticks in, answers out. The members agree on a
// generation in two rounds: all join, then one of them (the group's leader) computes the assignments, which all fetch.
//
//   Empty ──join──▶ PreparingRebalance ──all joined, or time is up──▶ CompletingRebalance ──leader's sync──▶ Stable
//                         ▲ a member comes, goes or changes its subscription, in any state
//
// Invariant: assignments are given out only for the newest generation, which begins once every member of the one before has
// joined again or has been given its time to do so.

import { decodeText, encodeText } from "../../../base/lib/codecs/bytes.ts";
import { fail, succeed } from "../../../base/lib/result.ts";
import { GROUP_KIND } from "../../../base/model/group-rows.ts";
import type { BrokerTuning } from "../tuning.ts";
import { type Candidate, type Profile, profileOf, rowOf } from "./classic-member.ts";
import type {
  Answer,
  Caller,
  GroupError,
  GroupState,
  Identity,
  Joined,
  MemberView,
  Protocol,
  Synced,
  SyncRequest,
} from "./classic-protocol.ts";
import type { GroupImage, LoadedGroup } from "./group-store.ts";
import type { Account } from "./group-totals.ts";

/** The limits of Kafka groups. */
export type ClassicTuning = Pick<
  BrokerTuning,
  | "groupMembersMax"
  | "memberBytesMax"
  | "membersBytesMax"
  | "firstRebalanceMs"
  | "sessionScanMs"
  | "emptyGroupMs"
  | "emptyGroupsMax"
  | "emptyGroupsPerScan"
>;

interface Member extends Profile {
  readonly memberId: string;
  /** Whether it has been in no generation yet. It holds nothing then, and is not stored. */
  isNew: boolean;
  assignment: Uint8Array;
  deadlineMs: number;
  /** Set while it waits for an answer, during which its session does not end. */
  joining: Answer<Joined> | undefined;
  syncing: Answer<Synced> | undefined;
}

const NO_BYTES: Uint8Array = new Uint8Array(0);

/** What the log stores of a group besides its members, as JSON. */
interface Head {
  readonly generation: number;
  readonly isStable: boolean;
  readonly protocolType: string;
  readonly protocol: string;
  readonly leaderId: string;
}

/** The stored state of a group that comes from the consumer protocol. Its members, if any, begin a rebalance. */
export function classicHead(generation: number, protocolType: string): Uint8Array {
  const head: Head = { generation, isStable: false, protocolType, protocol: "", leaderId: "" };
  return encodeText(JSON.stringify(head));
}

/** The members of one group and their generation. */
export class ClassicGroup {
  readonly type = "classic";
  readonly #tuning: ClassicTuning;
  readonly #account: Account;
  readonly #changed: () => void;
  readonly #members = new Map<string, Member>();
  readonly #instances = new Map<string, Member>();
  /** Ids that were given out, each with the time until which it may join. */
  readonly #promised = new Map<string, number>();
  /** The number of subscribers by topic; under undefined, those that may read any topic. */
  readonly #topics = new Map<string | undefined, number>();
  /** The number of members by protocol, and of those whose join waits. With them, a join need not look at the other members. */
  readonly #offers = new Map<string, number>();
  #joiningCount = 0;
  #state: GroupState = "Empty";
  #generation = 0;
  #protocolType = "";
  #protocol = "";
  #leaderId = "";
  /** Until then the first rebalance waits for more members. */
  #gatherMs = 0;
  /** When the present round of a rebalance stops waiting. */
  #roundEndMs = 0;

  /** @param changed Called whenever `image` may change. */
  constructor(tuning: ClassicTuning, account: Account, changed: () => void) {
    this.#tuning = tuning;
    this.#account = account;
    this.#changed = changed;
  }

  /** What a later leader needs to go on with the group. Undefined: it has had no generation. */
  image(): GroupImage | undefined {
    if (this.#generation === 0) return undefined;
    const head: Head = {
      generation: this.#generation,
      isStable: this.#state === "Stable",
      protocolType: this.#protocolType,
      protocol: this.#protocol,
      leaderId: this.#leaderId,
    };
    const members = [...this.#members.values()]
      .filter(({ isNew }) => !isNew)
      .map(({ memberId, row, assignment }) => ({ id: memberId, state: row, assignment }));
    return { kind: GROUP_KIND.classic, state: encodeText(JSON.stringify(head)), members };
  }

  /** Takes over the group of an earlier leader. Each member gets a new session, and an unfinished rebalance begins again. */
  restore({ group, state, members, isWhole }: LoadedGroup, nowMs: number): void {
    const head: Head = JSON.parse(decodeText(state));
    for (const { id, state: row, assignment = NO_BYTES } of members) {
      const profile = profileOf(row, group, id);
      this.#add({ ...profile, memberId: id, isNew: false, assignment, ...fresh(profile, nowMs) });
    }
    this.#generation = head.generation;
    this.#protocolType = head.protocolType;
    if (members.length === 0) return;
    this.#protocol = head.protocol;
    this.#leaderId = head.leaderId;
    if (head.isStable && isWhole) this.#state = "Stable";
    else this.#prepare(nowMs);
  }

  get state(): GroupState {
    return this.#state;
  }

  get generation(): number {
    return this.#generation;
  }

  /** That of the members, or of the last ones; empty if none has ever joined. */
  get protocolType(): string {
    return this.#protocolType;
  }

  get protocol(): string {
    return this.#protocol;
  }

  /** Whether it has no member and expects none. */
  get isVacant(): boolean {
    return this.#members.size + this.#promised.size === 0;
  }

  /** The topics that its members have subscribed to. Undefined stands for a subscription that cannot be read. */
  topics(): Iterable<string | undefined> {
    return this.#topics.keys();
  }

  /** Whether a member may be reading a topic. */
  reads(topic: string): boolean {
    return this.#topics.has(topic) || this.#topics.has(undefined);
  }

  /** The number of members that may be reading a topic. */
  readers(topic: string): number {
    return (this.#topics.get(topic) ?? 0) + (this.#topics.get(undefined) ?? 0);
  }

  /** Whether it has a member, or has given out its id. */
  has(identity: Identity): boolean {
    return this.#find(identity) !== undefined || this.#promised.has(identity.memberId);
  }

  members(): readonly MemberView[] {
    return Array.from(this.#members.values(), (member) => ({
      ...member,
      metadata: this.#metadataOf(member),
    }));
  }

  /** Answers once the next generation begins, or at once if the member needs none. @param hasRoom Whether the node takes another member. */
  join(candidate: Candidate, hasRoom: boolean, nowMs: number, answer: Answer<Joined>): void {
    const { memberId, instanceId } = candidate;
    const old = this.#find(candidate);
    const error = this.#joinError(candidate, old, hasRoom);
    if (error !== undefined) {
      answer(fail(error));
      return;
    }
    if (memberId === "" && instanceId === undefined && candidate.mustRepeat) {
      this.#promised.set(candidate.freshId, nowMs + candidate.sessionMs);
      this.#account.addMembers(1);
      answer(fail("memberIdRequired"));
      return;
    }
    if (this.#promised.delete(memberId)) this.#account.addMembers(-1);
    const leaderId = this.#leaderId;
    const member = this.#seat(candidate, old, nowMs);
    if (old !== undefined && this.#goesOn(old, member)) {
      const joined = this.#joined(member);
      // The assignments stand. A restarted leader that cannot be told so must believe that another member leads.
      const isRestartedLeader = memberId === "" && old.memberId === leaderId;
      if (!isRestartedLeader) answer(succeed(joined));
      else if (candidate.canSkipAssignment) answer(succeed({ ...joined, skipsAssignment: true }));
      else answer(succeed({ ...joined, leaderId, members: [] }));
      return;
    }
    member.joining = answer;
    this.#joiningCount += 1;
    const isGathering = this.#state === "Empty" || (old === undefined && nowMs < this.#gatherMs);
    this.#prepare(nowMs);
    if (isGathering)
      this.#gatherMs = Math.min(nowMs + this.#tuning.firstRebalanceMs, this.#roundEndMs);
    this.#completeJoin(nowMs);
  }

  #joinError(
    candidate: Candidate,
    old: Member | undefined,
    hasRoom: boolean,
  ): GroupError | undefined {
    const { memberId, protocolType, protocols } = candidate;
    const isPromised = candidate.instanceId === undefined && this.#promised.has(memberId);
    if (memberId !== "" && !isPromised && old?.memberId !== memberId)
      return old === undefined ? "unknownMemberId" : "fencedInstanceId";
    const others = this.#members.size - Number(old !== undefined);
    const isShared = ({ name }: Protocol): boolean =>
      (this.#offers.get(name) ?? 0) - Number(old !== undefined && supports(old, name)) === others;
    if (!protocols.some(isShared) || (others > 0 && protocolType !== this.#protocolType))
      return "inconsistentGroupProtocol";
    const { groupMembersMax, memberBytesMax } = this.#tuning;
    if (candidate.bytes > memberBytesMax) return "messageTooLarge";
    const isFull = !hasRoom || this.#members.size + this.#promised.size >= groupMembersMax;
    if (isFull && old === undefined && !isPromised) return "groupMaxSizeReached";
    const added = candidate.bytes - (old?.bytes ?? 0);
    return added > 0 && !this.#account.fits(added) ? "groupMaxSizeReached" : undefined;
  }

  /** Makes a candidate a member, in the place of its former self. */
  #seat(candidate: Candidate, old: Member | undefined, nowMs: number): Member {
    const memberId = candidate.memberId || candidate.freshId;
    const instanceId = old?.instanceId ?? candidate.instanceId;
    const profile =
      instanceId === candidate.instanceId
        ? candidate
        : profileOf(rowOf({ ...candidate, instanceId }), candidate.group, memberId);
    const member: Member = {
      ...profile,
      memberId,
      isNew: old?.isNew ?? true,
      assignment: old?.assignment ?? NO_BYTES,
      ...fresh(profile, nowMs),
    };
    if (old !== undefined) {
      this.#remove(
        old,
        old.memberId === member.memberId ? "rebalanceInProgress" : "fencedInstanceId",
      );
      if (this.#leaderId === old.memberId) this.#leaderId = member.memberId;
    }
    this.#protocolType = candidate.protocolType;
    this.#add(member);
    return member;
  }

  #add(member: Member): void {
    this.#members.set(member.memberId, member);
    if (member.instanceId !== undefined) this.#instances.set(member.instanceId, member);
    this.#count(member, 1);
  }

  /** Whether the present generation goes on although a member has joined again. */
  #goesOn(old: Member, member: Member): boolean {
    const isStable = this.#state === "Stable";
    if (old.protocolType !== member.protocolType) return false;
    // A restarted static member has forgotten its partitions, so its metadata differs even if it wants the same topics.
    if (old.memberId !== member.memberId)
      return isStable && this.#vote() === this.#protocol && haveSameTopics(old, member);
    // The leader of a stable group joins again when it has seen new partitions.
    const mayGoOn = isStable
      ? member.memberId !== this.#leaderId
      : this.#state === "CompletingRebalance";
    return mayGoOn && haveSameProtocols(old, member);
  }

  /** Answers with the member's assignment, once the group's leader has brought it. */
  sync(request: SyncRequest, nowMs: number, answer: Answer<Synced>): void {
    const { protocolType = this.#protocolType, protocol = this.#protocol } = request;
    const isAgreed = protocolType === this.#protocolType && protocol === this.#protocol;
    const error =
      this.heartbeat(request, nowMs) ?? (isAgreed ? undefined : "inconsistentGroupProtocol");
    const member = this.#members.get(request.memberId);
    if (error !== undefined || member === undefined) {
      answer(fail(error ?? "unknownMemberId"));
      return;
    }
    member.syncing?.(fail("rebalanceInProgress"));
    member.syncing = answer;
    if (this.#state === "Stable") this.#handOut(member, nowMs);
    else if (member.memberId === this.#leaderId) this.#assign(member, request, nowMs);
  }

  #assign(leader: Member, { assignments }: SyncRequest, nowMs: number): void {
    const given = new Map(assignments.map(({ memberId, assignment }) => [memberId, assignment]));
    const sizes = Array.from(this.#members.keys(), (id) => given.get(id)?.length ?? 0);
    let added = sizes.reduce((sum, size) => sum + size, 0);
    for (const { assignment } of this.#members.values()) added -= assignment.length;
    if (
      (added > 0 && !this.#account.fits(added)) ||
      Math.max(...sizes) > this.#tuning.memberBytesMax
    ) {
      leader.syncing?.(fail("messageTooLarge"));
      leader.syncing = undefined;
      this.#prepare(nowMs);
      return;
    }
    this.#account.addBytes(added);
    this.#account.rebalanced();
    this.#state = "Stable";
    this.#changed();
    for (const member of this.#members.values()) {
      member.assignment = new Uint8Array(given.get(member.memberId) ?? NO_BYTES);
      this.#handOut(member, nowMs);
    }
  }

  #handOut(member: Member, nowMs: number): void {
    const { syncing, assignment } = member;
    if (syncing === undefined) return;
    member.syncing = undefined;
    member.deadlineMs = nowMs + member.sessionMs;
    syncing(succeed({ protocolType: this.#protocolType, protocol: this.#protocol, assignment }));
  }

  /** Starts the session of a member anew. `rebalanceInProgress` tells it to join again. */
  heartbeat(caller: Caller, nowMs: number): GroupError | undefined {
    return (
      this.#check(caller, nowMs) ??
      (this.#state === "PreparingRebalance" ? "rebalanceInProgress" : undefined)
    );
  }

  /** Why a member may not commit offsets now. It may while the others join again: that is when it hands its partitions in. */
  commitError(caller: Caller, nowMs: number): GroupError | undefined {
    return (
      this.#check(caller, nowMs) ??
      (this.#state === "CompletingRebalance" ? "rebalanceInProgress" : undefined)
    );
  }

  #check(caller: Caller, nowMs: number): GroupError | undefined {
    const member = this.#find(caller);
    if (member === undefined) return "unknownMemberId";
    if (member.memberId !== caller.memberId) return "fencedInstanceId";
    if (caller.generation !== this.#generation) return "illegalGeneration";
    member.deadlineMs = nowMs + member.sessionMs;
    return undefined;
  }

  /** Removes a member. An operator names a static member by its instance id alone. */
  leave(identity: Identity, nowMs: number): GroupError | undefined {
    if (this.#promised.delete(identity.memberId)) {
      this.#account.addMembers(-1);
      return undefined;
    }
    const member = this.#find(identity);
    if (member === undefined) return "unknownMemberId";
    if (identity.memberId !== "" && identity.memberId !== member.memberId)
      return "fencedInstanceId";
    this.#expel([member], nowMs);
    this.#completeJoin(nowMs);
    return undefined;
  }

  /** Removes the members whose time is up, and ends the round of a rebalance that is due. */
  tick(nowMs: number): void {
    for (const [id, untilMs] of this.#promised)
      if (untilMs <= nowMs) this.leave({ memberId: id, instanceId: undefined }, nowMs);
    const isSyncOverdue = this.#state === "CompletingRebalance" && this.#roundEndMs <= nowMs;
    const late: Member[] = [];
    for (const member of this.#members.values()) {
      if (member.joining !== undefined || member.syncing !== undefined) continue;
      if (member.deadlineMs <= nowMs || isSyncOverdue) late.push(member);
    }
    if (late.length > 0) this.#expel(late, nowMs);
    this.#completeJoin(nowMs);
  }

  /** Forgets all members. @param error The answer to the requests that wait. */
  end(error: GroupError): void {
    for (const member of this.#members.values()) this.#remove(member, error);
    this.#account.addMembers(-this.#promised.size);
    this.#promised.clear();
  }

  #find({ memberId, instanceId }: Identity): Member | undefined {
    return instanceId === undefined ? this.#members.get(memberId) : this.#instances.get(instanceId);
  }

  #expel(members: readonly Member[], nowMs: number): void {
    for (const member of members) this.#remove(member, "unknownMemberId");
    this.#prepare(nowMs);
  }

  /** @param error The answer to its request, if one waits. */
  #remove(member: Member, error: GroupError): void {
    this.#members.delete(member.memberId);
    if (member.instanceId !== undefined) this.#instances.delete(member.instanceId);
    this.#count(member, -1);
    if (member.joining !== undefined) this.#joiningCount -= 1;
    member.joining?.(fail(error));
    member.syncing?.(fail(error));
  }

  #count({ bytes, assignment, topics, protocols }: Member, sign: 1 | -1): void {
    this.#changed();
    this.#account.addMembers(sign);
    this.#account.addBytes(sign * (bytes + assignment.length));
    for (const topic of topics ?? [undefined]) addCount(this.#topics, topic, sign);
    for (const name of new Set(protocols.map((one) => one.name)))
      addCount(this.#offers, name, sign);
  }

  /** Begins a rebalance, unless one is at its first round. */
  #prepare(nowMs: number): void {
    if (this.#state === "PreparingRebalance") return;
    this.#state = "PreparingRebalance";
    this.#changed();
    this.#roundEndMs = nowMs;
    for (const member of this.#members.values()) {
      this.#roundEndMs = Math.max(this.#roundEndMs, nowMs + member.rebalanceMs);
      if (member.syncing === undefined) continue;
      member.syncing(fail("rebalanceInProgress"));
      member.syncing = undefined;
      member.deadlineMs = nowMs + member.sessionMs;
    }
  }

  /** Begins the next generation, if all members have joined or their time is up. */
  #completeJoin(nowMs: number): void {
    if (this.#state !== "PreparingRebalance") return;
    if (nowMs < this.#gatherMs && this.#members.size > 0) return;
    if (this.#joiningCount < this.#members.size && nowMs < this.#roundEndMs) return;
    // A static member keeps its place until its session ends.
    for (const member of this.#members.values())
      if (member.joining === undefined && member.instanceId === undefined)
        this.#remove(member, "unknownMemberId");
    const present = [...this.#members.values()].filter(({ joining }) => joining !== undefined);
    const leader = present.find(({ memberId }) => memberId === this.#leaderId) ?? present[0];
    if (leader === undefined && this.#members.size > 0) return;
    this.#generation += 1;
    this.#changed();
    this.#gatherMs = 0;
    this.#state = leader === undefined ? "Empty" : "CompletingRebalance";
    this.#leaderId = leader?.memberId ?? "";
    this.#protocol = this.#vote();
    this.#roundEndMs =
      nowMs + Math.max(0, ...present.flatMap((one) => [one.rebalanceMs, one.sessionMs]));
    this.#joiningCount = 0;
    for (const member of present) {
      member.joining?.(succeed(this.#joined(member)));
      member.joining = undefined;
      member.isNew = false;
      member.deadlineMs = nowMs + member.sessionMs;
    }
  }

  /** Of the protocols that all members support, the one that most of them prefer. */
  #vote(): string {
    const members = [...this.#members.values()];
    const shared = (members[0]?.protocols ?? []).filter(
      ({ name }) => this.#offers.get(name) === members.length,
    );
    const votes = new Map(shared.map(({ name }) => [name, 0]));
    for (const { protocols } of members) {
      const name = protocols.find((protocol) => votes.has(protocol.name))?.name ?? "";
      votes.set(name, (votes.get(name) ?? 0) + 1);
    }
    return [...votes].sort(([, one], [, other]) => other - one)[0]?.[0] ?? "";
  }

  #metadataOf({ protocols }: Member): Uint8Array {
    return protocols.find(({ name }) => name === this.#protocol)?.metadata ?? NO_BYTES;
  }

  #joined({ memberId }: Member): Joined {
    return {
      generation: this.#generation,
      protocolType: this.#protocolType,
      protocol: this.#protocol,
      leaderId: this.#leaderId,
      memberId,
      skipsAssignment: false,
      members: memberId === this.#leaderId ? this.members() : [],
    };
  }
}

/** A session that begins now. */
const fresh = ({ sessionMs }: Profile, nowMs: number) => ({
  deadlineMs: nowMs + sessionMs,
  joining: undefined,
  syncing: undefined,
});

function addCount<Key>(counts: Map<Key, number>, key: Key, sign: 1 | -1): void {
  const count = (counts.get(key) ?? 0) + sign;
  if (count === 0) counts.delete(key);
  else counts.set(key, count);
}

const supports = ({ protocols }: Member, name: string): boolean =>
  protocols.some((protocol) => protocol.name === name);

const haveSameTopics = ({ topics: one }: Member, { topics: other }: Member): boolean =>
  one?.size === other?.size && [...(one ?? [])].every((topic) => other?.has(topic));

const haveSameProtocols = ({ protocols: one }: Member, { protocols: other }: Member): boolean =>
  one.length === other.length &&
  one.every(
    ({ name, metadata }, i) =>
      name === other[i]?.name && Buffer.compare(metadata, other[i].metadata) === 0,
  );

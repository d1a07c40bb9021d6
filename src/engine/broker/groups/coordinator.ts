// Shares the partitions of a topic among the members of a group. A pure state machine: calls and ticks in, assignments out.
// Invariant: a partition has at most one owner, and moves only when that owner holds no page of it: when it asks for the next
// page, leaves, or has timed out. A new leader restores the members and their partitions from the log.

import { decodeText, encodeText } from "../../../base/lib/codecs/bytes.ts";
import { GROUP_KIND, type GroupAddress } from "../../../base/model/group-rows.ts";
import type { GroupImage, LoadedGroup } from "./group-store.ts";

/** Generations of one term lie in one range of this size, so they exceed those of all earlier leaders. */
const TERM_GENERATIONS = 1_000_000_000;

/** A consumer that asks for its next page. */
export interface Joining {
  readonly topicId: number;
  readonly group: string;
  readonly member: string;
  readonly sessionMs: number;
}

/** One request of a member for a page. Only the newest request of a member gets partitions. */
export interface Seat {
  readonly member: Member;
}

/** The partitions that a member holds, and the generation with which it commits them. */
export interface MemberAssignment {
  readonly generation: number;
  readonly partitions: readonly number[];
}

interface Member {
  readonly name: string;
  readonly group: Group;
  sessionMs: number;
  deadlineMs: number;
  /** The generation since which it holds each of its partitions. */
  readonly since: Map<number, number>;
  /** Its newest request; undefined if this leader has had none, or it is no member any more. */
  seat: Seat | undefined;
  /** Its stored form; undefined after a change. */
  row: Uint8Array | undefined;
}

/** What the log stores of a member, as JSON. */
interface StoredMember {
  readonly sessionMs: number;
  readonly since: readonly (readonly [partition: number, generation: number])[];
}

interface Group {
  readonly key: string;
  readonly name: string;
  readonly topicId: number;
  /** In the order in which they joined. */
  readonly members: Map<string, Member>;
  readonly owners: Map<number, Member>;
  readonly wakes: Set<() => void>;
  generation: number;
}

const keyOf = (topicId: number, group: string): string => `${topicId} ${group}`;

/** The members of all groups, during one time as the leader. */
export class Coordinator {
  readonly #groups = new Map<string, Group>();
  #generation = 0;
  readonly #changed: (place: GroupAddress) => void;
  #nextCheckMs = Number.POSITIVE_INFINITY;
  /** Number of members of all groups. */
  size = 0;

  /** @param changed Called whenever the image of a group may change. */
  constructor(changed: (place: GroupAddress) => void) {
    this.#changed = changed;
  }

  /** Starts a time as the leader. @param salt See `logSaltOf`. */
  begin(term: number, salt: number): void {
    this.#generation = Math.max(this.#generation, term * TERM_GENERATIONS + salt);
  }

  /** What a later leader needs to go on with a group. Undefined: it has no members. */
  image({ topicId, group: name }: GroupAddress): GroupImage | undefined {
    const group = this.#groups.get(keyOf(topicId, name));
    if (group === undefined) return undefined;
    const members = Array.from(group.members.values(), (member) => {
      const stored = (): StoredMember => ({
        sessionMs: member.sessionMs,
        since: [...member.since],
      });
      member.row ??= encodeText(JSON.stringify(stored()));
      return { id: member.name, state: member.row };
    });
    const state = encodeText(JSON.stringify({ generation: group.generation }));
    return { kind: GROUP_KIND.http, state, members };
  }

  /** Takes over the group of an earlier leader. Each member gets a new session, and can commit the page that it has. */
  restore({ topicId, group: name, state, members }: LoadedGroup, nowMs: number): void {
    if (members.length === 0) return;
    const group = this.#addGroup(topicId, name);
    group.generation = JSON.parse(decodeText(state)).generation;
    this.#generation = Math.max(this.#generation, group.generation);
    for (const { id, state: row } of members) {
      const stored: StoredMember = JSON.parse(decodeText(row));
      const member = this.#addMember(group, id);
      member.sessionMs = stored.sessionMs;
      this.#extend(member, nowMs);
      for (const [partition, generation] of stored.since) {
        // A change that is committed in part can leave a partition with two members. The later one has it.
        const other = group.owners.get(partition);
        if ((other?.since.get(partition) ?? 0) > generation) continue;
        other?.since.delete(partition);
        group.owners.set(partition, member);
        member.since.set(partition, generation);
      }
    }
  }

  /** Forgets all members, because this node is no longer the leader. */
  end(): void {
    for (const group of this.#groups.values())
      for (const member of group.members.values()) this.#remove(member);
  }

  /** The groups that have members. */
  *groups(): Iterable<{ readonly topicId: number; readonly group: string }> {
    for (const { topicId, name, members } of this.#groups.values())
      if (members.size > 0) yield { topicId, group: name };
  }

  /** The members of a group, in the order in which they joined. */
  membersOf(topicId: number, group: string): ReadonlyMap<string, Readonly<Member>> {
    return this.#groups.get(keyOf(topicId, group))?.members ?? new Map();
  }

  /** Adds a member, or notes that it is done with its last page. Its earlier request, if that still waits, gets nothing. */
  join({ topicId, group: name, member: memberName, sessionMs }: Joining, nowMs: number): Seat {
    const group = this.#groups.get(keyOf(topicId, name)) ?? this.#addGroup(topicId, name);
    const known = group.members.get(memberName);
    const member = known ?? this.#addMember(group, memberName);
    if (member.sessionMs !== sessionMs) this.#touch(member);
    member.sessionMs = sessionMs;
    member.seat = { member };
    this.#extend(member, nowMs);
    if (known === undefined) wakeAll(group);
    return member.seat;
  }

  /**
   * Gives up the partitions that a member has too many, and takes free ones. Undefined: the request is not its newest.
   * @param waitMs For how long the request may wait from now on. The session does not end meanwhile.
   */
  assignment(
    seat: Seat,
    partitions: number,
    nowMs: number,
    waitMs: number,
  ): MemberAssignment | undefined {
    const { member } = seat;
    const { group, since } = member;
    if (member.seat !== seat) return undefined;
    this.#extend(member, nowMs + waitMs);
    const quota = quotaOf(member, partitions);
    if (since.size > quota) this.#release(member, [...since.keys()].slice(quota));
    for (let partition = 0; partition < partitions && since.size < quota; partition++) {
      if (group.owners.has(partition)) continue;
      group.generation = ++this.#generation;
      group.owners.set(partition, member);
      since.set(partition, group.generation);
      this.#touch(member);
    }
    return assignmentOf(member);
  }

  /** Starts the session of a member anew, because its request is answered now. */
  answered(seat: Seat, nowMs: number): void {
    if (seat.member.seat === seat) this.#extend(seat.member, nowMs);
  }

  /** Starts the session of a member anew while it works on a page. False: it has been replaced since that generation. */
  keep(topicId: number, group: string, name: string, generation: number, nowMs: number): boolean {
    const member = this.#groups.get(keyOf(topicId, group))?.members.get(name);
    if (member === undefined || !this.holds(topicId, group, name, generation, member.since.keys()))
      return false;
    member.deadlineMs = Math.max(member.deadlineMs, nowMs + member.sessionMs);
    return true;
  }

  /** Whether a member has held all these partitions since a generation. */
  holds(
    topicId: number,
    group: string,
    name: string,
    generation: number,
    partitions: Iterable<number>,
  ): boolean {
    const member = this.#groups.get(keyOf(topicId, group))?.members.get(name);
    if (member === undefined || generation > member.group.generation) return false;
    for (const partition of partitions)
      if ((member.since.get(partition) ?? Number.POSITIVE_INFINITY) > generation) return false;
    return true;
  }

  /** Removes a member. False: there is none of this name. */
  leave(topicId: number, group: string, name: string): boolean {
    const member = this.#groups.get(keyOf(topicId, group))?.members.get(name);
    if (member !== undefined) this.#remove(member);
    return member !== undefined;
  }

  /** Calls `wake` once, when the assignment of a member may change. Returns a function that cancels the call. */
  onChange({ member: { group } }: Seat, wake: () => void): () => void {
    group.wakes.add(wake);
    return () => group.wakes.delete(wake);
  }

  /** Removes the members whose session is over. */
  tick(nowMs: number): void {
    if (nowMs < this.#nextCheckMs) return;
    this.#nextCheckMs = Number.POSITIVE_INFINITY;
    for (const group of this.#groups.values())
      for (const member of group.members.values()) {
        if (member.deadlineMs <= nowMs) this.#remove(member);
        else this.#nextCheckMs = Math.min(this.#nextCheckMs, member.deadlineMs);
      }
  }

  #addGroup(topicId: number, name: string): Group {
    const group: Group = {
      key: keyOf(topicId, name),
      name,
      topicId,
      members: new Map(),
      owners: new Map(),
      wakes: new Set(),
      generation: ++this.#generation,
    };
    this.#groups.set(group.key, group);
    return group;
  }

  #addMember(group: Group, name: string): Member {
    const member = {
      name,
      group,
      sessionMs: 0,
      deadlineMs: 0,
      since: new Map(),
      seat: undefined,
      row: undefined,
    };
    group.members.set(name, member);
    this.size += 1;
    return member;
  }

  #extend(member: Member, fromMs: number): void {
    member.deadlineMs = fromMs + member.sessionMs;
    this.#nextCheckMs = Math.min(this.#nextCheckMs, member.deadlineMs);
  }

  #touch(member: Member): void {
    member.row = undefined;
    this.#changed({ topicId: member.group.topicId, group: member.group.name });
  }

  #release(member: Member, partitions: readonly number[]): void {
    const { group, since } = member;
    this.#touch(member);
    for (const partition of partitions) {
      since.delete(partition);
      group.owners.delete(partition);
    }
    wakeAll(group);
  }

  #remove(member: Member): void {
    const { group } = member;
    member.seat = undefined;
    group.members.delete(member.name);
    this.size -= 1;
    if (group.members.size === 0) this.#groups.delete(group.key);
    this.#release(member, [...member.since.keys()]);
  }
}

/** The present assignment of a member. */
export const assignmentOf = ({ group, since }: Readonly<Member>): MemberAssignment => ({
  generation: group.generation,
  partitions: [...since.keys()].sort((left, right) => left - right),
});

/** How many partitions a member should have. The remainder stays with those that have most, so that few partitions move. */
function quotaOf(member: Member, partitions: number): number {
  const { members } = member.group;
  let rank = 0;
  let isEarlier = true;
  for (const other of members.values()) {
    if (other === member) isEarlier = false;
    else if (other.since.size > member.since.size - (isEarlier ? 1 : 0)) rank += 1;
  }
  return Math.floor(partitions / members.size) + (rank < partitions % members.size ? 1 : 0);
}

function wakeAll({ wakes }: Group): void {
  const all = [...wakes];
  wakes.clear();
  for (const wake of all) wake();
}

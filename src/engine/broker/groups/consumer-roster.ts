// The members of one group of Kafka's consumer protocol, and the partitions that they own. Pure. It keeps the indexes, the
// stored rows and the counts of memory in step with each change.
//
// Invariant: a partition has at most one owner. A member gets it only after its owner has given it up or has been removed.

import { assert } from "../../../base/lib/assert.ts";
import type { BrokerTuning } from "../tuning.ts";
import type { ClassicTuning } from "./classic-group.ts";
import type { GroupError, Identity } from "./classic-protocol.ts";
import {
  type Allowance,
  EPOCH,
  encodeHolding,
  encodeStatement,
  type Holding,
  holdingAfter,
  NO_HOLDING,
  type Statement,
} from "./consumer-member.ts";
import type { Account } from "./group-totals.ts";
import { areSame, NO_PARTITIONS, type PartitionSet } from "./partition-sets.ts";

/** A member. The fields that can be changed are not stored. */
export interface Member {
  readonly memberId: string;
  readonly statement: Statement;
  readonly topics: ReadonlySet<string>;
  readonly row: Uint8Array;
  readonly holding: Holding;
  readonly holdingRow: Uint8Array;
  /** When its session ends. */
  deadlineMs: number;
  /** When it is removed unless it has given up partitions or, with the classic protocol, has joined again. */
  dueMs: number;
  /** The time from which its unconfirmed report is believed. */
  unconfirmedUntilMs?: number | undefined;
  /** Whether it has reported all its partitions to this leader since it last joined or got one. */
  hasTakenUp: boolean;
  /** Whether this leader has sent it its present assignment. */
  isTold: boolean;
  /** The id of the last topic that its pattern was tested on. */
  searchedId: number;
  /** Whether the last step of that search has left topics untested. */
  isSearching: boolean;
  /** That of its last heartbeat to this leader. */
  allowance?: Allowance;
}

type RosterTuning = ClassicTuning & Pick<BrokerTuning, "consumerBeatMs">;
type Seat = { -readonly [Name in keyof Member]: Member[Name] };

/** Memory of the objects of a member, and of each of its topics and partitions. */
const MEMBER_FIXED_BYTES = 1024;
const ITEM_FIXED_BYTES = 48;
/** More than a holding without partitions takes in the log. */
const HOLDING_FIXED_BYTES = 160;
/** More than a partition adds to that, even as the only one of its topic. */
const PARTITION_FIXED_BYTES = 24;

const topicsOf = ({ names, matched }: Statement): ReadonlySet<string> =>
  new Set([...names, ...matched]);

const statedBytes = (row: Uint8Array, topics: ReadonlySet<string>): number =>
  MEMBER_FIXED_BYTES + 2 * row.length + ITEM_FIXED_BYTES * topics.size;

const heldBytes = ({
  holding: { assigned, revoking, target, keptSince },
  holdingRow,
}: Member): number =>
  holdingRow.length +
  ITEM_FIXED_BYTES * (assigned.size + revoking.size + target.size + keptSince.size);

/** Whether a member has reported that it owns none of the partitions that it must give up, and is not believed yet. */
export const isUnconfirmed = ({ holding: { revoking, epoch, disownedEpoch } }: Member): boolean =>
  revoking.size > 0 && disownedEpoch === epoch;

/** The members of a group. */
export class ConsumerRoster {
  readonly #tuning: RosterTuning;
  readonly #account: Account;
  readonly #changed: () => void;
  readonly #seats = new Map<string, Seat>();
  readonly #instances = new Map<string, Seat>();
  readonly #owned = new Set<number>();
  readonly #subscribers = new Map<string, number>();

  constructor(tuning: RosterTuning, account: Account, changed: () => void) {
    this.#tuning = tuning;
    this.#account = account;
    this.#changed = changed;
  }

  get size(): number {
    return this.#seats.size;
  }

  /** The number of subscribers by topic. */
  get subscribers(): ReadonlyMap<string, number> {
    return this.#subscribers;
  }

  all(): readonly Member[] {
    return [...this.#seats.values()];
  }

  find({ memberId, instanceId }: Identity): Member | undefined {
    return instanceId === undefined ? this.#seats.get(memberId) : this.#instances.get(instanceId);
  }

  /** Those of the partitions that no member owns. */
  free(partitions: PartitionSet): PartitionSet {
    return partitions.difference(this.#owned);
  }

  /** Whether a set of partitions may be a target. A stored holding has three such sets. */
  fits(target: PartitionSet): boolean {
    const bytesMax = (this.#tuning.memberBytesMax + HOLDING_FIXED_BYTES) / 3;
    if (HOLDING_FIXED_BYTES + PARTITION_FIXED_BYTES * target.size <= bytesMax) return true;
    return encodeHolding({ ...NO_HOLDING, target }).length <= bytesMax;
  }

  /** Why the limits forbid a statement of a new member, or one in the place of `old`. */
  limitError(
    statement: Statement,
    old: Member | undefined,
    hasRoom: boolean,
  ): GroupError | undefined {
    const { groupMembersMax, memberBytesMax } = this.#tuning;
    if (old === undefined && (!hasRoom || this.size >= groupMembersMax))
      return "groupMaxSizeReached";
    const row = encodeStatement(statement);
    if (row.length > memberBytesMax) return "messageTooLarge";
    const added =
      statedBytes(row, topicsOf(statement)) - (old ? statedBytes(old.row, old.topics) : 0);
    return added > 0 && !this.#account.fits(added) ? "groupMaxSizeReached" : undefined;
  }

  /** Adds a member, in the place of `old` and with its holding. Returns `old` if that changes nothing. */
  seat(memberId: string, statement: Statement, old?: Member): Member {
    const row = encodeStatement(statement);
    if (old?.memberId === memberId && Buffer.compare(old.row, row) === 0) return old;
    if (old !== undefined) this.remove(old);
    const seat: Seat = {
      holding: NO_HOLDING,
      holdingRow: encodeHolding(NO_HOLDING),
      deadlineMs: 0,
      dueMs: Infinity,
      hasTakenUp: false,
      isTold: false,
      searchedId: 0,
      isSearching: false,
      ...old,
      memberId,
      statement,
      topics: topicsOf(statement),
      row,
    };
    this.#seats.set(memberId, seat);
    if (statement.instanceId !== undefined) this.#instances.set(statement.instanceId, seat);
    this.#count(seat, 1);
    return seat;
  }

  remove(member: Member): void {
    const { instanceId } = member.statement;
    this.#seats.delete(member.memberId);
    if (instanceId !== undefined) this.#instances.delete(instanceId);
    this.#count(member, -1);
  }

  /** Changes what a member holds. */
  hold(member: Member, change: Partial<Holding>): void {
    const seat: Seat = member;
    this.#own(seat, -1);
    seat.holding = holdingAfter(seat.holding, change);
    seat.holdingRow = encodeHolding(seat.holding);
    // `fits` leaves no room for the epochs of partitions. Without them, `keptEpoch` counts for all.
    if (seat.holdingRow.length > this.#tuning.memberBytesMax) {
      seat.holding = { ...seat.holding, keptSince: NO_HOLDING.keptSince };
      seat.holdingRow = encodeHolding(seat.holding);
    }
    this.#own(seat, 1);
  }

  /**
   * Takes a member one step towards its target. It stays in its epoch until it has given up what the target lacks.
   *
   * A report can cross an assignment, which the client then takes up, so only one that follows the revocation frees a partition.
   * Java always sends that. librdkafka does not if its partitions stay the same, so its earlier report stands after a while.
   * @param reported What it reports to own. Undefined: it does not say.
   * @param epochs That of the targets, and the one that the member has sent.
   * @param isFull Whether the report is part of a heartbeat with all fields, which a client sends after an error.
   */
  reconcile(
    member: Member,
    reported: PartitionSet | undefined,
    epochs: { readonly target: number; readonly known: number },
    nowMs: number,
    isFull = false,
  ): void {
    const owned = this.#credible(member, reported, isFull && epochs.known !== EPOCH.join);
    const { assigned, revoking, target, epoch, disownedEpoch } = member.holding;
    if (
      revoking.size > 0 &&
      !(owned?.isDisjointFrom(revoking) ?? this.#isBelieved(member, nowMs))
    ) {
      if (owned && disownedEpoch !== undefined) this.hold(member, { disownedEpoch: undefined });
      return;
    }
    const surplus = assigned.difference(target);
    const kept = assigned.intersection(target);
    const isDisowned = owned?.isDisjointFrom(surplus) ?? false;
    const isJoining = member.statement.classic !== undefined || epochs.known === EPOCH.join;
    const isRevoking = surplus.size > 0 && !(isDisowned && isJoining);
    const next = isRevoking
      ? kept
      : kept.union(this.free(target)).union(revoking.intersection(target));
    member.dueMs = isRevoking ? nowMs + member.statement.rebalanceMs : Infinity;
    member.unconfirmedUntilMs = undefined;
    member.hasTakenUp &&= next.isSubsetOf(assigned);
    member.isTold &&= areSame(next, assigned);
    if (epoch === epochs.target && revoking.size === 0 && areSame(next, assigned)) return;
    this.hold(member, {
      assigned: next,
      revoking: isRevoking ? surplus : NO_PARTITIONS,
      disownedEpoch: isRevoking && isDisowned ? epoch : undefined,
      ...(epoch === 0 && { keptEpoch: epochs.target }),
      ...(!isRevoking && { epoch: epochs.target, knownEpoch: epochs.known }),
    });
  }

  /** Takes note of a report. Undefined: it is unconfirmed, because a full heartbeat repeats the last one even while the client takes up more. */
  #credible(
    member: Member,
    owned: PartitionSet | undefined,
    isFull: boolean,
  ): PartitionSet | undefined {
    if (owned === undefined) return undefined;
    const { assigned, revoking, epoch } = member.holding;
    member.hasTakenUp ||= assigned.isSubsetOf(owned) && revoking.isSubsetOf(owned);
    if (!isFull || revoking.size === 0 || !owned.isDisjointFrom(revoking)) return owned;
    if (isUnconfirmed(member)) return undefined;
    if (member.hasTakenUp) return owned;
    this.hold(member, { disownedEpoch: epoch });
    member.unconfirmedUntilMs = undefined;
    return undefined;
  }

  /** Whether an unconfirmed report has stayed uncorrected for long enough, counted from the member's next heartbeat: it may have missed the revocation. */
  #isBelieved(member: Member, nowMs: number): boolean {
    if (!isUnconfirmed(member)) return false;
    member.unconfirmedUntilMs ??= nowMs + this.#tuning.consumerBeatMs;
    return nowMs >= member.unconfirmedUntilMs;
  }

  #count(member: Member, sign: 1 | -1): void {
    this.#account.addMembers(sign, member.statement.classic === undefined);
    this.#account.addBytes(sign * statedBytes(member.row, member.topics));
    for (const topic of member.topics) {
      const subscribers = (this.#subscribers.get(topic) ?? 0) + sign;
      if (subscribers === 0) this.#subscribers.delete(topic);
      else this.#subscribers.set(topic, subscribers);
    }
    this.#own(member, sign);
  }

  #own(member: Member, sign: 1 | -1): void {
    this.#changed();
    this.#account.addBytes(sign * heldBytes(member));
    for (const key of member.holding.assigned.union(member.holding.revoking)) {
      assert(this.#owned.has(key) === sign < 0, "A partition must have one owner");
      if (sign > 0) this.#owned.add(key);
      else this.#owned.delete(key);
    }
  }
}

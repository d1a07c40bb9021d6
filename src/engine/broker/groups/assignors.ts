// The assignors of Kafka's consumer protocol: they decide which member should get which partition. Pure.

import { assert } from "../../../base/lib/assert.ts";
import { type PartitionSet, partitionKey, type ReadableTopic } from "./partition-sets.ts";

/** A member, as an assignor sees it. */
export interface Subscriber {
  /** Orders the members. It stays the same when a static member restarts. */
  readonly name: string;
  readonly topics: readonly ReadableTopic[];
  /** What the last assignment gave it. */
  readonly target: PartitionSet;
}

/** Gives each partition of the subscribed topics to one subscriber. The result has the order of the members. */
type Assignor = (members: readonly Subscriber[], stepsMax: number) => readonly PartitionSet[];

/** The assignors, by the names that clients ask for. */
export const ASSIGNORS = { uniform, range } satisfies Record<string, Assignor>;

/** The name of an assignor. */
export type AssignorName = keyof typeof ASSIGNORS;

/** Whether an assignor has this name. */
export const isAssignor = (name: string): name is AssignorName => Object.hasOwn(ASSIGNORS, name);

interface Seat {
  readonly index: number;
  readonly member: Subscriber;
  readonly given: Set<number>;
  /** The sum of its quotas. */
  load: number;
}

/** Topics with the same subscribers. Any of their partitions can take the place of another. */
interface Pool {
  readonly topics: ReadableTopic[];
  readonly readers: readonly Seat[];
}

/** How many partitions of a pool a member had, and how many it gets. */
interface Claim {
  readonly seat: Seat;
  held: number;
  quota: number;
}

/** The partitions of a pool, each with the claim of its last owner, and the claims of all subscribers. */
interface Division {
  readonly partitions: readonly { readonly key: number; readonly owner: Claim | undefined }[];
  readonly claims: readonly Claim[];
}

const seatOf = (member: Subscriber, index: number): Seat => ({
  index,
  member,
  given: new Set(),
  load: 0,
});

function poolsOf(seats: readonly Seat[]): Pool[] {
  const byId = new Map<number, { topic: ReadableTopic; readers: Seat[] }>();
  for (const seat of seats)
    for (const topic of seat.member.topics)
      if (byId.get(topic.id)?.readers.push(seat) === undefined)
        byId.set(topic.id, { topic, readers: [seat] });
  const pools = new Map<string, Pool>();
  for (const { topic, readers } of byId.values()) {
    const key = String.fromCharCode(...readers.map(({ index }) => index));
    pools.getOrInsert(key, { topics: [], readers }).topics.push(topic);
  }
  return [...pools.values()];
}

/** Cuts each topic into ranges. Topics with the same subscribers and number of partitions are cut alike, which joins need. */
function range(members: readonly Subscriber[]): readonly PartitionSet[] {
  const seats = members.map(seatOf);
  const ordered = seats.toSorted((one, other) => (one.member.name < other.member.name ? -1 : 1));
  for (const { topics, readers } of poolsOf(ordered))
    for (const { id, partitions } of topics)
      for (let i = 0, next = 0; next < partitions; i++) {
        const end = next + Math.ceil((partitions - next) / (readers.length - i));
        for (; next < end; next++) readers[i]?.given.add(partitionKey(id, next));
      }
  return seats.map(({ given }) => given);
}

/**
 * Evens out the numbers of partitions over all topics, and otherwise leaves each partition where it is. It settles the numbers
 * first, so that no partition moves twice.
 */
function uniform(members: readonly Subscriber[], stepsMax: number): readonly PartitionSet[] {
  const seats = members.map(seatOf);
  const divisions = divisionsOf(seats);
  const passSteps = divisions.reduce((sum, { claims }) => sum + claims.length, 0);
  if (divisions.length > 1 && passSteps < stepsMax) lower(seats, divisions, stepsMax / passSteps);
  for (const division of divisions) level(division, 0);
  // A change in one pool can make another uneven, so this goes on until all are even or the work is used up.
  for (let i = 0, even = 0, left = stepsMax; even < divisions.length && left > 0; i++) {
    const division = divisions[i % divisions.length] as Division;
    even = level(division, 0) ? 1 : even + 1;
    left -= division.claims.length;
  }
  divisions.forEach(deal);
  return seats.map(({ given }) => given);
}

/** Lets the fullest members give first. Otherwise one pool fills a new member, and old members even that out among themselves. */
function lower(seats: readonly Seat[], divisions: readonly Division[], passes: number): void {
  const top = Math.max(...seats.map(({ load }) => load));
  for (let kept = top; kept > 0; kept -= Math.ceil(top / passes))
    for (const division of divisions) level(division, kept);
}

/** The pools as the last assignment has divided them. Those with the least choice of members come first. */
function divisionsOf(seats: readonly Seat[]): readonly Division[] {
  const before = new Map<number, Seat>();
  for (const seat of seats) for (const key of seat.member.target) before.set(key, seat);
  const pools = poolsOf(seats).sort((one, other) => one.readers.length - other.readers.length);
  const bySeat = seats.map((): Claim | undefined => undefined);
  return pools.map(({ topics, readers }) => {
    const claims = readers.map((seat): Claim => ({ seat, held: 0, quota: 0 }));
    for (const claim of claims) bySeat[claim.seat.index] = claim;
    const partitions = [];
    // Members give up what comes first here: their highest partitions, as in Kafka.
    for (const topic of topics)
      for (let partition = topic.partitions - 1; partition >= 0; partition--) {
        const key = partitionKey(topic.id, partition);
        const seat = before.get(key);
        const owner = seat && bySeat[seat.index];
        partitions.push({ key, owner });
        if (owner !== undefined) setQuota(owner, ++owner.held);
      }
    for (const { index } of readers) bySeat[index] = undefined;
    return { partitions, claims };
  });
}

function setQuota(claim: Claim, quota: number): void {
  claim.seat.load += quota - claim.quota;
  claim.quota = quota;
}

const elsewhere = ({ seat, quota }: Claim): number => seat.load - quota;

/** The remainder of a pool stays where it is, or else returns to where it was. */
const rank = (claim: Claim, mean: number): number =>
  (claim.seat.load > mean ? 2 : 0) + (elsewhere(claim) + claim.held > mean ? 1 : 0);

/**
 * Sets the quotas of a pool so that they fill its emptiest members up to the same load. Returns whether one has changed.
 * @param kept No member gives so much that its load falls below this.
 */
function level({ partitions, claims }: Division, kept: number): boolean {
  const least = (claim: Claim): number =>
    Math.max(elsewhere(claim), Math.min(claim.seat.load, kept));
  // Members that have more than the mean without this pool get none of it. That lowers the mean of the others.
  let [takers, sum, mean] = [0, 0, 2 ** 30];
  for (let before = -1; before !== takers; mean = Math.floor(sum / takers)) {
    before = takers;
    takers = 0;
    sum = partitions.length;
    for (const claim of claims) {
      sum += elsewhere(claim);
      if (least(claim) > mean) sum -= least(claim);
      else takers += 1;
    }
  }
  // How much of the remainder is left for each rank after the higher ones.
  const extras = new Int32Array(4).fill(sum % takers);
  for (const claim of claims)
    if (least(claim) <= mean)
      for (let lower = rank(claim, mean) - 1; lower >= 0; lower--) (extras[lower] as number)--;
  let hasChanged = false;
  for (const claim of claims) {
    const isFuller = least(claim) <= mean && (extras[rank(claim, mean)] as number)-- > 0;
    const quota = Math.max(mean, least(claim)) - elsewhere(claim) + (isFuller ? 1 : 0);
    hasChanged ||= quota !== claim.quota;
    setQuota(claim, quota);
  }
  return hasChanged;
}

/** Gives each member its quota. Members take free partitions in turn, which spreads each topic over them. */
function deal({ partitions, claims }: Division): void {
  const line = claims.filter(({ held, quota }) => held < quota);
  let next = 0;
  for (const { key, owner } of partitions) {
    if (owner !== undefined && owner.held <= owner.quota) {
      owner.seat.given.add(key);
      continue;
    }
    if (owner !== undefined) owner.held -= 1;
    const taker = line[next++];
    assert(taker !== undefined, "The quotas of a pool must add up to its partitions");
    taker.seat.given.add(key);
    if (++taker.held < taker.quota) line.push(taker);
  }
}

// The assignors of Kafka's consumer protocol: they decide which member should get which partition. Pure.

import {
  type PartitionSet,
  partitionKey,
  type ReadableTopic,
  topicOfKey,
} from "./partition-sets.ts";

/** A member, as an assignor sees it. */
export interface Subscriber {
  /** Orders the members. It stays the same when a static member restarts. */
  readonly name: string;
  readonly topics: readonly ReadableTopic[];
  /** What the last assignment gave it. */
  readonly target: PartitionSet;
}

/** Gives each partition of the subscribed topics to one subscriber. The result has the order of the members. */
type Assignor = (members: readonly Subscriber[], roundsMax: number) => readonly PartitionSet[];

/** The assignors, by the names that clients ask for. */
export const ASSIGNORS = { uniform, range } satisfies Record<string, Assignor>;

/** The name of an assignor. */
export type AssignorName = keyof typeof ASSIGNORS;

/** Whether an assignor has this name. */
export const isAssignor = (name: string): name is AssignorName => Object.hasOwn(ASSIGNORS, name);

interface Seat {
  readonly member: Subscriber;
  readonly topicIds: ReadonlySet<number>;
  readonly given: Set<number>;
}

const seatOf = (member: Subscriber): Seat => ({
  member,
  topicIds: new Set(member.topics.map(({ id }) => id)),
  given: new Set(),
});

function readersOf(seats: readonly Seat[]): Iterable<{ topic: ReadableTopic; readers: Seat[] }> {
  const topics = new Map<number, { topic: ReadableTopic; readers: Seat[] }>();
  for (const seat of seats)
    for (const topic of seat.member.topics)
      topics.getOrInsertComputed(topic.id, () => ({ topic, readers: [] })).readers.push(seat);
  return topics.values();
}

/** Cuts each topic into ranges. Topics with the same subscribers and number of partitions are cut alike, which joins need. */
function range(members: readonly Subscriber[]): readonly PartitionSet[] {
  const seats = members.map(seatOf);
  const ordered = seats.toSorted((one, other) => (one.member.name < other.member.name ? -1 : 1));
  for (const { topic, readers } of readersOf(ordered)) {
    let next = 0;
    for (const [i, { given }] of readers.entries()) {
      const end = next + Math.ceil((topic.partitions - next) / (readers.length - i));
      for (; next < end; next++) given.add(partitionKey(topic.id, next));
    }
  }
  return seats.map(({ given }) => given);
}

/** Evens out the numbers of partitions over all topics, and otherwise leaves each partition where it is. */
function uniform(members: readonly Subscriber[], roundsMax: number): readonly PartitionSet[] {
  const seats = members.map(seatOf);
  const before = new Map<number, Seat>();
  for (const seat of seats)
    for (const key of seat.member.target)
      if (seat.topicIds.has(topicOfKey(key))) before.set(key, seat);
  const free: { readonly key: number; readonly readers: readonly Seat[] }[] = [];
  // Members give up what they got first here: their highest partitions, as in Kafka.
  for (const { topic, readers } of readersOf(seats))
    for (let partition = topic.partitions - 1; partition >= 0; partition--) {
      const key = partitionKey(topic.id, partition);
      if (before.get(key)?.given.add(key) === undefined) free.push({ key, readers });
    }
  for (const { key, readers } of free)
    readers
      .reduce((one, other) => (other.given.size < one.given.size ? other : one))
      .given.add(key);
  // A move can make another possible only if subscriptions differ. The limit bounds the time for those.
  for (let round = 0; round < roundsMax && evenOut([...seats]); round++);
  return seats.map(({ given }) => given);
}

/** Moves partitions from the fullest members to members with at least two fewer. Returns whether any has moved. */
function evenOut(seats: Seat[]): boolean {
  const byLoad = (one: Seat, other: Seat): number => one.given.size - other.given.size;
  let hasMoved = false;
  seats.sort(byLoad);
  for (let giver = seats.at(-1); giver !== undefined; giver = seats.at(-1)) {
    if (handOver(giver, seats)) {
      hasMoved = true;
      seats.sort(byLoad);
    } else seats.pop();
  }
  return hasMoved;
}

/** @param takers The emptiest first. */
function handOver({ given }: Seat, takers: readonly Seat[]): boolean {
  for (const taker of takers) {
    if (taker.given.size + 2 > given.size) return false;
    const key = given.values().find((one) => taker.topicIds.has(topicOfKey(one)));
    if (key === undefined) continue;
    given.delete(key);
    taker.given.add(key);
    return true;
  }
  return false;
}

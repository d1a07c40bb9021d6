// Sets of partitions of several topics. Each partition is one number, so that the operations of `Set` apply.

/** Partitions, each as `partitionKey`. */
export type PartitionSet = ReadonlySet<number>;

/** The partitions of one topic. */
export type TopicPartitions = readonly [topicId: number, partitions: readonly number[]];

/** A topic that members can read. */
export interface ReadableTopic {
  readonly id: number;
  readonly name: string;
  readonly partitions: number;
}

/** The topics of the leader that Kafka's clients see. */
export interface Catalog {
  byName(name: string): ReadableTopic | undefined;
  byId(id: number): ReadableTopic | undefined;
  /** Those with a higher id, in ascending order. */
  after(id: number): readonly ReadableTopic[];
}

/** More than a topic has partitions. */
const SPAN = 2 ** 20;

/** The empty set. */
export const NO_PARTITIONS: PartitionSet = new Set();

/** The number that stands for a partition. */
export const partitionKey = (topicId: number, partition: number): number =>
  topicId * SPAN + partition;

/** The topic of a `partitionKey`. */
export const topicOfKey = (key: number): number => Math.floor(key / SPAN);

/** The set of these partitions, without numbers that no topic has. */
export const partitionSetOf = (topics: readonly TopicPartitions[]): PartitionSet =>
  new Set(
    topics.flatMap(([topicId, partitions]) =>
      partitions.filter((one) => one >= 0 && one < SPAN).map((one) => partitionKey(topicId, one)),
    ),
  );

/** The reverse of `partitionSetOf`, in ascending order. */
export function byTopic(set: PartitionSet): readonly TopicPartitions[] {
  const topics: [topicId: number, partitions: number[]][] = [];
  for (const key of new Float64Array([...set]).sort()) {
    const [topicId, last] = [topicOfKey(key), topics.at(-1)];
    const partition = (key - topicId * SPAN) | 0;
    if (last?.[0] === topicId) last[1].push(partition);
    else topics.push([topicId, [partition]]);
  }
  return topics;
}

/** Whether two sets have the same partitions. */
export const areSame = (one: PartitionSet, other: PartitionSet): boolean =>
  one.size === other.size && one.isSubsetOf(other);

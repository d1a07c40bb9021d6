// Describes consumer groups for HTTP replies: their committed offsets, and their lag in records and in time.

import { limits } from "../../../base/config/mod.ts";
import { encodeText } from "../../../base/lib/codecs/bytes.ts";
import type { Broker } from "../../../engine/broker/mod.ts";
import { localTimeAt, Overtaken, outcomeOf, PinnedTopic } from "../../serving/mod.ts";
import type { HttpServices } from "../services.ts";

/** The committed offset of one consumer group in one partition, as HTTP replies show it. */
interface ShownOffset {
  readonly group: string;
  readonly partition: number;
  readonly committed_offset: number | null;
  readonly lag: number;
}

const shownOffset = (committedOffset: number): number | null =>
  committedOffset < 0 ? null : committedOffset;

/**
 * Lists a topic's committed offsets in byte order of the consumer groups' names, after `after`. A page always has all partitions of a group, so it
 * can be a little longer than `limit`. A partition without a commit is listed if it has records.
 * @returns `nextAfter` is the start of the next page; null after the last page.
 */
export function groupsOf(
  topic: PinnedTopic,
  { after, limit }: { readonly after?: string | undefined; readonly limit: number },
): { readonly groups: readonly ShownOffset[]; readonly nextAfter: string | null } {
  const { broker } = topic;
  const groups: ShownOffset[] = [];
  for (let last = after; ; ) {
    const group = nextGroup(broker, topic.id, last);
    if (group === undefined) return { groups, nextAfter: null };
    // No page ends with the empty name of a Kafka group, because an empty `after` asks for the first page.
    if (groups.length >= limit && last) return { groups, nextAfter: last };
    for (const [partition, committed] of broker.groupOffsets(topic.id, group).entries()) {
      const lag = topic.recordCount(partition, (committed ?? -1) + 1);
      if (committed !== undefined || lag > 0)
        groups.push({ group, partition, committed_offset: shownOffset(committed ?? -1), lag });
    }
    last = group;
  }
}

/** A consumer group, in the format of HTTP replies. */
interface ShownGroup {
  readonly topic: string;
  readonly group: string;
  readonly lag: number;
  readonly lag_ms: number;
  readonly partitions: readonly object[];
}

/** Describes a consumer group in every partition of its topic. Reads the oldest uncommitted record of each partition with lag. */
export async function showGroup(
  services: HttpServices,
  topic: PinnedTopic,
  group: string,
): Promise<ShownGroup> {
  const { broker } = topic;
  const nowMs = broker.now();
  const partitions = [];
  for (const [partition, committed = -1] of broker.groupOffsets(topic.id, group).entries()) {
    const range = topic.partition(partition);
    const lag = topic.recordCount(partition, committed + 1);
    const from = Math.max(committed + 1, range.startOffset);
    const timeMs = lag === 0 ? nowMs : await localTimeAt(services, topic, partition, from);
    partitions.push({
      partition,
      committed_offset: shownOffset(committed),
      next_offset: range.nextOffset,
      lag,
      lag_ms: Math.max(0, nowMs - (timeMs ?? nowMs)),
    });
  }
  return {
    topic: topic.name,
    group,
    lag: partitions.reduce((sum, { lag }) => sum + lag, 0),
    lag_ms: Math.max(...partitions.map(({ lag_ms }) => lag_ms)),
    partitions,
  };
}

/** A work queue, as the HTTP listing of consumer groups shows it. */
interface ShownQueue {
  readonly topic: string;
  readonly group: string;
  readonly mode: "queue";
  readonly lag: number;
}

/** The first consumer group whose name sorts after the given name, in byte order; undefined when there is none. */
function nextGroup(broker: Broker, topicId: number, after: string | undefined): string | undefined {
  for (const { group } of broker.groups(topicId, after === undefined ? after : encodeText(after)))
    return group;
  return undefined;
}

/** Compares two names by their bytes. */
export const inByteOrder = (left: string, right: string): number =>
  Buffer.compare(encodeText(left), encodeText(right));

/** A consumer group or work queue in the listing of all groups. */
interface ListedGroup {
  readonly group: string;
  /** Set if the group is a work queue: the number of its unread and unsettled messages. */
  readonly queueLag?: number;
}

/** The groups of a topic whose names sort after the given name, in order. @param others Groups that may have no committed offset. */
function* groupsAfter(
  topic: PinnedTopic,
  after: string | undefined,
  others: readonly ListedGroup[],
): Iterable<ListedGroup> {
  const left = others
    .filter(({ group }) => after === undefined || inByteOrder(group, after) > 0)
    .sort((one, other) => inByteOrder(one.group, other.group));
  for (let last = after; ; ) {
    const group = nextGroup(topic.broker, topic.id, last);
    for (let [other] = left; other !== undefined; [other] = left) {
      if (group !== undefined && inByteOrder(group, other.group) < 0) break;
      left.shift();
      if (other.group !== group) yield other;
    }
    if (group === undefined) return;
    yield { group };
    last = group;
  }
}

/** How many members a group has in a topic, and which protocol they use. Only the leader knows. */
export function membersOf(
  broker: Broker,
  topicId: number,
  group: string,
): { readonly members: number; readonly protocol: "http" | "kafka" | null } {
  const { members, protocol = null } = broker.groupMembers.count(topicId, group);
  return { members, protocol };
}

/** Which page of groups is wanted. */
interface GroupPage {
  /** `topic/group` after which the page begins. */
  readonly after: string | undefined;
  readonly limit: number;
  readonly hasQueues: boolean;
  /** Whether members are counted, and groups that read or have members are listed even without a commit. */
  readonly hasMembers: boolean;
}

/**
 * Lists the consumer groups of all topics, sorted by topic and name.
 * @returns `nextAfter` is the start of the next page; null after the last page.
 */
export async function listGroups(
  services: HttpServices,
  covers: (topic: string) => boolean,
  { after: from, limit, hasQueues, hasMembers }: GroupPage,
): Promise<{
  readonly groups: readonly (ShownGroup | ShownQueue)[];
  readonly nextAfter: string | null;
}> {
  const slash = from?.indexOf("/") ?? -1;
  const [firstTopic, firstGroup] = [from?.slice(0, slash), from?.slice(slash + 1)];
  const { broker } = services;
  const active = hasMembers ? [...broker.groupMembers.groups(), ...broker.newReaders.all()] : [];
  const joined = Map.groupBy(active, (one) => one.topicId);
  const topics = Array.from(new Set([...broker.readTopicIds(), ...joined.keys()]))
    .flatMap((id) => broker.topicById(id) ?? [])
    .filter(({ name }) => covers(name) && (firstTopic === undefined || name >= firstTopic))
    .sort((one, other) => (one.name < other.name ? -1 : 1))
    .map((topic) => new PinnedTopic(services, topic));
  const groups: (ShownGroup | ShownQueue)[] = [];
  let partitions = 0;
  /** Resolves to whether the page has room for all groups of the topic. */
  const add = async (topic: PinnedTopic): Promise<boolean> => {
    const { id, name } = topic;
    const after = name === firstTopic ? firstGroup : undefined;
    const queues = Array.from(hasQueues ? topic.broker.queues.backlogs(id) : []);
    const others = [
      ...queues.map(({ group, lag }) => ({ group, queueLag: lag })),
      ...Array.from(new Set(joined.get(id)?.map(({ group }) => group)), (group) => ({ group })),
    ];
    for (const { group, queueLag: lag } of groupsAfter(topic, after, others)) {
      if (groups.length === limit || partitions >= limits.GROUP_LIST_MAX) return false;
      const members = hasMembers ? membersOf(topic.broker, id, group) : {};
      if (lag === undefined)
        groups.push({ ...(await showGroup(services, topic, group)), ...members });
      else groups.push({ topic: name, group, mode: "queue", lag });
      partitions += topic.partitions;
    }
    return true;
  };
  for (const topic of topics) {
    const added = await outcomeOf(add(topic));
    // A topic that is deleted meanwhile is left out.
    if (!added.ok && added.error.code !== "topic_not_found") throw new Overtaken(added.error);
    const last = groups.at(-1);
    if (added.ok && !added.value) return { groups, nextAfter: `${last?.topic}/${last?.group}` };
  }
  return { groups, nextAfter: null };
}

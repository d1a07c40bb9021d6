// Refuses the commit of a page's `next_offset`, which Kafka's users send by habit, and which would skip a record on every page.
// The leader remembers in memory how far each group has got in each partition.
//
// The commit of a record that the group has got must never be refused, so any doubt accepts. A group may have got a record
// without this table knowing it: from another node, or before the table began. The table therefore judges only records that were
// appended since it began, and partitions in which the group has committed since. And a read that does not start at a group's
// position, such as a tail or SQL, may be any group's: what it has read is not judged.

import { decodeText, encodeText } from "../../../base/lib/codecs/bytes.ts";
import type { Membership } from "../../../base/model/cluster.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import type { Replica } from "../../replica/mod.ts";
import type { Topic } from "../../topics/mod.ts";
import type { RecordReads } from "../record-reads.ts";
import type { BrokerTuning } from "../tuning.ts";
import type { GroupCommits } from "./group-commits.ts";
import type { Committer } from "./group-members.ts";

/** Where a page has ended in one partition. */
interface PageEnd {
  readonly partition: number;
  readonly nextOffset: number;
  /** The append time of its last record there; undefined if it has none. */
  readonly lastMs?: number | undefined;
}

/** What a group has got of one partition. */
interface Given {
  /** The highest `next_offset` of its pages. */
  nextOffset: number;
  /** `PageEnd.lastMs` of a truncated page with that end; undefined if there was none. */
  truncatedMs: number | undefined;
  hasCommitted: boolean;
}

interface GivenTopic {
  /** The log time since which the table knows what the groups of the topic have got. */
  readonly sinceMs: number;
  readonly groups: Map<string, Map<number, Given>>;
  /** By partition, the offset up to which records were read in another way than from a group's position. */
  readonly readEnds: Map<number, number>;
  bytes: number;
}

/** Approximate memory of a topic, of a group besides its name, and of a partition. */
const MAP_OVERHEAD_BYTES = 300;
const PARTITION_OVERHEAD_BYTES = 100;

/** The pages that this leader has given to groups over HTTP. */
export class GivenPages {
  /** Approximate memory of the table. */
  memoryBytes = 0;
  readonly #replica: Replica;
  readonly #commits: GroupCommits;
  readonly #records: RecordReads;
  readonly #bytesMax: number;
  readonly #topics = new Map<number, GivenTopic>();
  /** When the table was last emptied, by the log's clock, and the members of the cluster at that time. */
  #sinceMs = Number.POSITIVE_INFINITY;
  #membership: Membership | undefined;

  constructor(replica: Replica, commits: GroupCommits, records: RecordReads, tuning: BrokerTuning) {
    this.#replica = replica;
    this.#commits = commits;
    this.#records = records;
    this.#bytesMax = tuning.givenPagesBytesMax;
    replica.leadership.onBegin(() => this.#begin());
    replica.leadership.onEnd(() => this.#clear());
  }

  /** Notes a page of a group. */
  note(topicId: number, group: string, ends: readonly PageEnd[], isTruncated: boolean): void {
    if (!this.#prepare(topicId)) return;
    const known = this.#topics.get(topicId)?.groups.get(group);
    for (const { partition, nextOffset, lastMs } of ends) {
      const given =
        lastMs === undefined ? known?.get(partition) : this.#givenOf(topicId, group, partition);
      if (given === undefined || nextOffset < given.nextOffset) continue;
      if (nextOffset > given.nextOffset) given.truncatedMs = undefined;
      given.nextOffset = nextOffset;
      if (isTruncated) given.truncatedMs ??= lastMs;
    }
  }

  /** Notes a read that may be any group's, of the records below `endOffset`. */
  noteOtherRead(topicId: number, partition: number, endOffset: number): void {
    if (!this.#prepare(topicId)) return;
    const topic = this.#topics.get(topicId) ?? this.#addTopic(topicId, this.#sinceMs);
    const known = topic.readEnds.get(partition);
    if (known === undefined) this.#count(topic, PARTITION_OVERHEAD_BYTES);
    topic.readEnds.set(partition, Math.max(known ?? 0, endOffset));
  }

  /** Notes that a group has committed over HTTP. */
  committed(topicId: number, group: string, partition: number): void {
    if (this.#prepare(topicId)) this.#givenOf(topicId, group, partition).hasCommitted = true;
  }

  /** Forgets a topic that was deleted, or whose present records a group may get in another way than by pages. */
  forget(topicId: number): void {
    this.memoryBytes -= this.#topics.get(topicId)?.bytes ?? 0;
    this.#topics.delete(topicId);
    if (this.#prepare(topicId)) this.#addTopic(topicId, this.#replica.time.now());
  }

  /** Returns a refusal if the group has certainly not got the record that it commits, but has been told its offset. */
  refusal(
    topic: Topic,
    group: string,
    { partition, offset }: { readonly partition: number; readonly offset: number },
    { member }: Committer,
  ): Refusal | undefined {
    if (!this.#prepare(topic.id)) return undefined;
    const known = this.#topics.get(topic.id);
    const given = known?.groups.get(group)?.get(partition);
    if (known === undefined || given?.nextOffset !== offset) return undefined;
    if (given.truncatedMs === undefined || offset < (known.readEnds.get(partition) ?? 0))
      return undefined;
    const isOnlySource = member !== undefined || this.#replica.membership.members.length === 1;
    const isKnown = given.hasCommitted || given.truncatedMs > known.sinceMs;
    const isOpen = this.#commits.floor(topic.id, partition, encodeText(group)) < offset - 1;
    const exists =
      !topic.settings.mayHaveHoles &&
      this.#records.count(topic.id, partition, offset, offset + 1) > 0;
    if (!(isOnlySource && isKnown && isOpen && exists)) return undefined;
    return refuse(
      "invalid_parameter",
      `Cannot commit offset ${offset} in partition ${partition}: it is the next_offset of a page, and group ${group} has not got that record. A commit names the last record that was processed: send the page's commit, or next_offset - 1`,
      { partition },
    );
  }

  /** Begins anew if the table is full, or if a former member of the cluster may have served records. False: it takes no note. */
  #prepare(topicId: number): boolean {
    const { isLeading, membership, state } = this.#replica;
    if (!isLeading || state.byId(topicId) === undefined) return false;
    if (this.memoryBytes > this.#bytesMax || membership !== this.#membership) this.#begin();
    return true;
  }

  #begin(): void {
    this.#clear();
    this.#sinceMs = this.#replica.time.now();
    this.#membership = this.#replica.membership;
  }

  #clear(): void {
    this.#topics.clear();
    this.memoryBytes = 0;
  }

  #addTopic(topicId: number, sinceMs: number): GivenTopic {
    const topic = { sinceMs, groups: new Map(), readEnds: new Map(), bytes: 0 };
    this.#topics.set(topicId, topic);
    this.#count(topic, 2 * MAP_OVERHEAD_BYTES);
    return topic;
  }

  #givenOf(topicId: number, group: string, partition: number): Given {
    const topic = this.#topics.get(topicId) ?? this.#addTopic(topicId, this.#sinceMs);
    let partitions = topic.groups.get(group);
    if (partitions === undefined) {
      partitions = new Map();
      // A slice of the request's text would keep all of it in memory.
      topic.groups.set(decodeText(encodeText(group)), partitions);
      this.#count(topic, MAP_OVERHEAD_BYTES + 2 * group.length);
    }
    let given = partitions.get(partition);
    if (given === undefined) {
      given = { nextOffset: 0, truncatedMs: undefined, hasCommitted: false };
      partitions.set(partition, given);
      this.#count(topic, PARTITION_OVERHEAD_BYTES);
    }
    return given;
  }

  #count(topic: GivenTopic, bytes: number): void {
    topic.bytes += bytes;
    this.memoryBytes += bytes;
  }
}

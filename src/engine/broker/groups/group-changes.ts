// Decides changes of consumer groups: offset commits, offset resets and deletions. These changes are not queued, because
// they do not depend on each other, and many of them share one log entry.

import { encodeText } from "../../../base/lib/codecs/bytes.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import type { Replica } from "../../replica/mod.ts";
import { isLabel, LABEL_RULE, noSuchPartition, noSuchTopic, type Topic } from "../../topics/mod.ts";
import { settled, TOO_MANY } from "../settled.ts";
import type { GivenPages } from "./given-pages.ts";
import { GroupCommits } from "./group-commits.ts";
import type { Committer, GroupMembers } from "./group-members.ts";
import type { GroupRounds, RangeOf } from "./group-rounds.ts";

/** A partition number, and an offset in that partition. */
export interface PartitionOffset {
  readonly partition: number;
  readonly offset: number;
}

/** Outcome of a consumer group's offset commit in one partition. */
export interface Committed {
  /** The consumer group's committed offset after the commit; undefined when the partition has no record to commit. */
  readonly committedOffset: number | undefined;
  /** Whether the commit was ignored because the consumer group had already committed a higher offset. */
  readonly isIgnored: boolean;
}

/** A request to commit offsets of a consumer group. */
interface CommitRequest extends Committer {
  readonly topic: string;
  readonly group: string;
  readonly offsets: readonly PartitionOffset[];
}

/** A request to reset the offsets at which a consumer group continues reading. */
export interface ResetRequest extends Committer {
  /** A later topic of the same name counts as missing. */
  readonly topic: Pick<Topic, "id" | "name">;
  readonly group: string;
  /** The partition in which the consumer group's offset is reset. Undefined: all partitions. */
  readonly partition: number | undefined;
  /** The next offset that the consumer group reads: one value for all partitions, or a list with a value per partition. */
  readonly to: "earliest" | "latest" | number | readonly number[];
  /** If true, the offset reset changes nothing and only reports what would change. */
  readonly isDryRun: boolean;
  /** If true, a group that has an offset in any partition is left as it is. */
  readonly isOnlyIfNew?: boolean | undefined;
}

/** A consumer group's committed offset in one partition, before and after a reset. Undefined: no committed offset. */
export interface Moved {
  readonly partition: number;
  readonly committedOffset: number | undefined;
  readonly previousOffset: number | undefined;
}

const NOTHING_COMMITTED: Committed = { committedOffset: undefined, isIgnored: false };

type Answer<T> = Promise<Result<T, Refusal>>;

const refused = (refusal: Refusal): Answer<never> => Promise.resolve(fail(refusal));

/** Handles offset commits, offset resets and deletions of consumer groups on the leader. */
export class GroupChanges {
  readonly #replica: Replica;
  readonly #groupCommits: GroupCommits;
  readonly #groupRounds: GroupRounds;
  readonly #members: GroupMembers;
  readonly #given: GivenPages;
  readonly #rangeOf: RangeOf;
  readonly #waitingMax: number;

  /**
   * @param rangeOf Returns a partition's readable offset range, also for rocket (in-memory) topics, whose records are not in the log.
   * @param waitingMax Maximum number of consumer group changes that may wait for their log entry.
   */
  constructor(
    replica: Replica,
    groupCommits: GroupCommits,
    groupRounds: GroupRounds,
    members: GroupMembers,
    given: GivenPages,
    rangeOf: RangeOf,
    waitingMax: number,
  ) {
    this.#replica = replica;
    this.#groupCommits = groupCommits;
    this.#groupRounds = groupRounds;
    this.#members = members;
    this.#given = given;
    this.#rangeOf = rangeOf;
    this.#waitingMax = waitingMax;
  }

  /**
   * Commits a consumer group's offsets in one or several partitions, all in the same log entry. Each offset is capped at the partition's
   * last record: the group would otherwise skip records that are written later.
   */
  commit(request: CommitRequest): Answer<readonly Committed[]> {
    return this.#commit(request);
  }

  /**
   * @param before Set only on the second evaluation of an offset commit, after this node has applied all log entries
   *   committed before the request. Holds the id that the topic had when the request arrived.
   */
  #commit(
    request: CommitRequest,
    before?: { readonly topicId: number | undefined },
  ): Answer<readonly Committed[]> {
    const replica = this.#replica;
    const { offsets } = request;
    const nothing = offsets.map(() => NOTHING_COMMITTED);
    const topic = replica.state.byName(request.topic);
    // The topic was deleted or recreated since the request arrived: the offsets to commit refer to the old topic's records.
    if (before?.topicId !== undefined && before.topicId !== topic?.id)
      return Promise.resolve(succeed(nothing));
    const again = (): Answer<readonly Committed[]> =>
      settled(replica, () => this.#commit(request, { topicId: topic?.id }));
    const answer = (result: Result<readonly Committed[], Refusal>): Answer<readonly Committed[]> =>
      before === undefined ? again() : Promise.resolve(result);
    const gate = replica.gate.refusal;
    if (gate !== undefined) return refused(gate);
    if (topic === undefined || topic.isBeingDeleted) return answer(succeed(nothing));
    const partitions = offsets.map(({ partition }) => partition);
    const invalid =
      this.#invalidOf(topic, request) ??
      this.#members.commitRefusal(topic.id, request.group, partitions, request) ??
      offsets
        .map((place) => this.#given.refusal(topic, request.group, place, request))
        .find(Boolean);
    if (invalid !== undefined) return answer(fail(invalid));
    const ends = offsets.map(({ partition, offset }) => this.#endFor(topic, partition, offset + 1));
    if (before === undefined && offsets.some(({ offset }, i) => offset >= (ends[i] ?? 0)))
      return again();
    const group = encodeText(request.group);
    const outcomes = offsets.map(({ partition, offset }, i): Committed => {
      const committedOffset = Math.min(offset, (ends[i] ?? 0) - 1);
      if (committedOffset < 0) return NOTHING_COMMITTED;
      const present = this.#groupCommits.floor(topic.id, partition, group);
      return present > committedOffset
        ? { committedOffset: present, isIgnored: true }
        : { committedOffset, isIgnored: false };
    });
    const places = offsets.flatMap(({ partition }, i) => {
      const { committedOffset: offset } = outcomes[i] ?? NOTHING_COMMITTED;
      return offset === undefined ? [] : [{ partition, offset }];
    });
    for (const { partition } of places) this.#given.committed(topic.id, request.group, partition);
    return this.#move(topic, group, places, outcomes);
  }

  /**
   * The highest next offset for a group that asks for `wanted`. A group may name a record that an open transaction holds back.
   * An offset beyond all records stands for the stable end, so that it skips nothing that no reader could see.
   */
  #endFor(topic: Topic, partition: number, wanted: number): number {
    const { nextOffset } = this.#rangeOf(topic.id, partition);
    const isWritten = topic.mode === "sealed" && wanted <= (topic.writtenOffset[partition] ?? 0);
    return isWritten ? Math.max(wanted, nextOffset) : nextOffset;
  }

  /** A name that is no label is valid once a Kafka client has created that group. */
  #invalidOf(topic: Topic, request: CommitRequest): Refusal | undefined {
    const { group } = request;
    const exists = (partition: number) =>
      this.#groupCommits.has(topic.id, partition, encodeText(group));
    const isNamed = isLabel(group) || partitionsOf(topic).some(exists);
    return (
      invalidOf(topic, request) ??
      (isNamed ? undefined : refuse("invalid_parameter", `A group's name ${LABEL_RULE}`))
    );
  }

  /** Writes the requested offsets to the log where they exceed the consumer group's committed offsets, then answers the commit request. */
  #move<T>(
    topic: Topic,
    group: Uint8Array,
    places: readonly PartitionOffset[],
    answer: T,
  ): Answer<T> {
    const replica = this.#replica;
    const higher = places.filter(
      ({ partition, offset }) => offset > this.#groupCommits.floor(topic.id, partition, group),
    );
    const lacksStarts = places.length > 0 && this.#groupCommits.startsBytesOf(topic.id, group) > 0;
    if (higher.length === 0 && !lacksStarts) {
      for (const { partition } of places) this.#groupRounds.used(topic.id, partition, group);
      const isApplied = places.every(
        ({ partition, offset }) => replica.state.groups.get(topic.id, partition, group) === offset,
      );
      const done = Promise.resolve(succeed(answer));
      return isApplied ? done : settled(replica, () => done);
    }
    return this.#write(topic, group, higher, "add", answer);
  }

  /** Writes offsets of a consumer group into one log entry, and resolves when that entry is applied. */
  #write<T>(
    topic: Topic,
    group: Uint8Array,
    places: readonly PartitionOffset[],
    how: "add" | "reset",
    answer: T,
  ): Answer<T> {
    const replica = this.#replica;
    const partitions = places.map(({ partition }) => partition);
    const tooMany = this.#groupCommits.refusal(topic.id, group, partitions);
    if (tooMany !== undefined) return settled(replica, () => refused(tooMany));
    if (replica.callbacks.size >= this.#waitingMax) return refused(TOO_MANY);
    const startsBytes = this.#groupCommits.startsBytesOf(topic.id, group);
    replica.writes.together(places.length * GroupCommits.bytesOf(group) + startsBytes, () => {
      this.#groupCommits.addStarts(topic.id, group);
      for (const { partition, offset } of places)
        this.#groupCommits[how](topic.id, partition, group, offset);
    });
    return replica.callbacks.wait(replica.writes.openIndex, answer);
  }

  /**
   * Resets a consumer group's offsets, forwards or backwards. A group that does not exist is created. An offset outside
   * the partition's readable range is clamped to that range.
   */
  reset(request: ResetRequest): Answer<readonly Moved[]> {
    const gate = this.#replica.gate.refusal;
    if (gate !== undefined) return refused(gate);
    return settled(this.#replica, () => this.#reset(request));
  }

  #reset(request: ResetRequest): Answer<readonly Moved[]> {
    const replica = this.#replica;
    const gate = replica.gate.refusal;
    if (gate !== undefined) return refused(gate);
    const topic = replica.state.byId(request.topic.id);
    if (topic === undefined || topic.isBeingDeleted)
      return refused(noSuchTopic(request.topic.name));
    const { partition: only, to } = request;
    const partitions = only === undefined ? partitionsOf(topic) : [only];
    const invalid = this.#invalidOf(topic, {
      topic: topic.name,
      group: request.group,
      offsets: partitions.map((partition) => ({ partition, offset: 0 })),
    });
    const group = encodeText(request.group);
    const exists = (partition: number) => this.#groupCommits.has(topic.id, partition, group);
    if (invalid === undefined && request.isOnlyIfNew === true && partitionsOf(topic).some(exists))
      return settled(replica, () => Promise.resolve(succeed([])));
    const refusal =
      invalid ??
      this.#members.queueRefusal(topic.id, request.group) ??
      (request.isDryRun
        ? undefined
        : this.#members.refusal(topic.id, request.group, partitions, request));
    if (refusal !== undefined) return refused(refusal);
    const places = partitions.map((partition) => {
      const { startOffset, nextOffset } = this.#rangeOf(topic.id, partition);
      const wanted =
        to === "earliest"
          ? startOffset
          : to === "latest"
            ? nextOffset
            : typeof to === "number"
              ? to
              : (to[partition] ?? nextOffset);
      const end = this.#endFor(topic, partition, wanted);
      return { partition, offset: Math.min(Math.max(wanted, startOffset), end) - 1 };
    });
    const moved = places.map(({ partition, offset }) => ({
      partition,
      committedOffset: numberOf(offset),
      previousOffset: numberOf(this.#groupCommits.committed(topic.id, partition, group)),
    }));
    return request.isDryRun
      ? Promise.resolve(succeed(moved))
      : this.#write(topic, group, places, "reset", moved);
  }

  /** Deletes a consumer group from all partitions of a topic. */
  delete(request: { readonly topic: string; readonly group: string }): Answer<undefined> {
    return this.#delete(request, false);
  }

  /** @param isSettled Whether this node has applied every entry that was committed before the request arrived. */
  #delete(request: Parameters<GroupChanges["delete"]>[0], isSettled: boolean): Answer<undefined> {
    const replica = this.#replica;
    const gate = replica.gate.refusal;
    if (gate !== undefined) return refused(gate);
    if (replica.callbacks.size >= this.#waitingMax) return refused(TOO_MANY);
    const topic = replica.state.byName(request.topic);
    const group = encodeText(request.group);
    const partitions =
      topic === undefined
        ? []
        : partitionsOf(topic).filter(
            (partition) =>
              this.#groupCommits.has(topic.id, partition, group) ||
              this.#groupCommits.isHeld({ topicId: topic.id, partition, group: request.group }),
          );
    const inUse = topic && this.#members.refusal(topic.id, request.group, partitions);
    if (inUse !== undefined) return refused(inUse);
    if (topic === undefined || partitions.length === 0) {
      if (!isSettled) return settled(replica, () => this.#delete(request, true));
      return refused(
        topic === undefined
          ? noSuchTopic(request.topic)
          : refuse("not_found", `Topic ${topic.name} has no group ${request.group}`),
      );
    }
    this.#groupCommits.delete(
      group,
      partitions.map((partition) => ({ topicId: topic.id, partition })),
    );
    return replica.callbacks.wait(replica.writes.openIndex, undefined).then((deleted) => {
      if (deleted.ok) this.#members.deleted(request.group);
      return deleted;
    });
  }
}

const partitionsOf = ({ partitions }: Topic): readonly number[] =>
  Array.from({ length: partitions }, (_, partition) => partition);

const numberOf = (offset: number): number | undefined => (offset < 0 ? undefined : offset);

/** Returns a refusal if an offset commit names a partition or an offset that cannot exist. */
function invalidOf(topic: Topic, { offsets }: CommitRequest): Refusal | undefined {
  const missing = offsets.find(({ partition }) => partition >= topic.partitions);
  if (missing !== undefined) return noSuchPartition(topic, missing.partition);
  const isOffset = offsets.every(({ offset }) => Number.isSafeInteger(offset) && offset >= 0);
  return isOffset ? undefined : refuse("invalid_parameter", "offset is an integer from 0");
}

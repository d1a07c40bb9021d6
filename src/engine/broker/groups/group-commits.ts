// Tracks the committed offsets of consumer groups, including the leader's unapplied log entries, and logs changes to them.

import { decodeLatin1, decodeText } from "../../../base/lib/codecs/bytes.ts";
import {
  COMMAND_HEADER_BYTES,
  POSITIONED_FIXED_BYTES,
  putCommand,
} from "../../../base/model/command-codec.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { FEATURE } from "../../../base/model/features.ts";
import {
  type GroupNote,
  hourOf,
  NO_NOTE,
  putGroupCommitted,
  putGroupDeleted,
  putGroupPositioned,
  putGroupReset,
} from "../../../base/model/group-commands.ts";
import { encodeGroupStarts, groupStartsAddress } from "../../../base/model/group-starts.ts";
import type { KeyedCommand } from "../../../base/model/keyed-commands.ts";
import type { Scope } from "../../../base/model/scopes.ts";
import type { SharedLimit, Shares } from "../../../base/model/shares.ts";
import type { Pending, Replica } from "../../replica/mod.ts";
import { noteBytesOf, type TopicsState } from "../../topics/mod.ts";

/** Sentinel offsets. `NONE`: the consumer group has committed no offset. `ABSENT`: the group does not exist in the partition. */
const NONE = -1;
const ABSENT = -2;

/** A group in one partition. */
export interface GroupPartition {
  readonly topicId: number;
  readonly partition: number;
  readonly group: string;
}

type Partition = Omit<GroupPartition, "group">;

/** Writes offset commits, resets and deletions of consumer groups to the log, and tracks them until they are applied. */
export class GroupCommits {
  /** Called after the plain commit of a Kafka client, or a deletion, is in the log. It may add commands, and begin another entry. */
  onCommitted: (place: GroupPartition) => void = () => undefined;
  /** Whether an open transaction has a position. */
  isHeld: (place: GroupPartition) => boolean = () => false;
  readonly #replica: Replica;
  readonly #shares: Shares;
  readonly #offsets: SharedLimit;
  readonly #notes: SharedLimit;
  /** Offset commits in unapplied log entries, by topic, partition and consumer group. `weight` counts the groups that they create. */
  readonly #pending: Pending<number>;
  /** The memory of the notes in unapplied log entries. `weight` counts by how much they grow the table of notes. */
  readonly #pendingNotes: Pending<number>;
  /** The starts of groups that unapplied log entries set or remove. */
  readonly #pendingStarts: Pending<KeyedCommand>;

  /** @param groupsMax Maximum number of consumer groups in all topics together. A group counts once per partition. */
  constructor(replica: Replica, shares: Shares, groupsMax: number, notesBytesMax: number) {
    this.#replica = replica;
    this.#pending = replica.leadership.pending();
    this.#pendingNotes = replica.leadership.pending();
    this.#pendingStarts = replica.leadership.pending();
    this.#shares = shares;
    const { groups } = replica.state;
    const partsBy = (amountOf: (topicId: number) => number) => () =>
      groups.topicIds().map((id) => [this.#scopeOf(id), amountOf(id)] as const);
    this.#offsets = shares.limit({
      name: "groups",
      max: groupsMax,
      total: () => groups.size + this.#pending.weight,
      parts: partsBy((id) => groups.sizeOf(id)),
    });
    this.#notes = shares.limit({
      name: "offset_metadata_bytes",
      max: notesBytesMax,
      total: () => groups.notes.bytes + this.#pendingNotes.weight,
      parts: partsBy((id) => groups.notes.bytesOf(id)),
    });
  }

  #scopeOf(topicId: number): Scope {
    return this.#shares.ownerOfName(this.#state.byId(topicId)?.name ?? "");
  }

  /** Most bytes that a command about a group's offset takes in a log entry, apart from its metadata. */
  static bytesOf(group: Uint8Array): number {
    return COMMAND_HEADER_BYTES + POSITIONED_FIXED_BYTES + group.length;
  }

  /** Most bytes that `remove` adds: the starts of a group go with its last offset. */
  static removalBytesOf(group: Uint8Array): number {
    return 2 * GroupCommits.bytesOf(group);
  }

  get #state(): TopicsState {
    return this.#replica.state;
  }

  /** Returns a refusal if adding the consumer group to the given partitions would exceed the group limit; otherwise undefined. */
  refusal(topicId: number, group: Uint8Array, partitions: readonly number[]): Refusal | undefined {
    const added = partitions.filter((partition) => !this.has(topicId, partition, group)).length;
    if (added === 0) return undefined;
    const scope = this.#scopeOf(topicId);
    if (this.#offsets.fits(scope, added, this.#keptFree(topicId))) return undefined;
    const { fields, sentence } = this.#offsets.refused(scope, this.#keptFree(topicId));
    return refuse(
      "limit_exceeded",
      `Cannot create another group: the limit is ${fields.max} groups of all topics, counted per partition, and one topic may have at most as many as are still free${sentence}. Delete groups that are not used any more (DELETE /broker/groups/{topic}/{group}), or let idle ones expire sooner (RF_GROUP_IDLE_MS)`,
      fields,
    );
  }

  /** Beyond its scope's reserve, a topic may have at most as many groups as remain free, so that other topics can always add one. */
  #keptFree(topicId: number): number {
    return this.#state.groups.sizeOf(topicId);
  }

  /**
   * Returns a function that takes room for one position of a group after the other, all for one entry. It names the limit that a
   * position would exceed.
   */
  limitCheck(
    group: Uint8Array,
  ): (topicId: number, partition: number, note: GroupNote) => "groups" | "notes" | undefined {
    const [takeOffset, takeBytes] = [this.#offsets.taker(), this.#notes.taker()];
    return (topicId, partition, note) => {
      const isNew = !this.has(topicId, partition, group);
      const growth = this.#growthOf(topicId, partition, group, note);
      if (!isNew && growth === 0) return undefined;
      const scope = this.#scopeOf(topicId);
      if (isNew && !takeOffset(scope, 1, this.#keptFree(topicId))) return "groups";
      return growth === 0 || takeBytes(scope, growth) ? undefined : "notes";
    };
  }

  /** By how many bytes a note is larger than the one that it replaces. */
  #growthOf(topicId: number, partition: number, group: Uint8Array, note: GroupNote): number {
    const bytes = noteBytesOf(group, note);
    if (bytes === 0) return 0;
    const old =
      this.#pendingNotes.get(nameOf(topicId, partition, group)) ??
      noteBytesOf(group, this.#state.groups.notes.get(topicId, partition, group));
    return Math.max(0, bytes - old);
  }

  /**
   * A consumer group's committed offset, counting unapplied log entries too; -1 when the group has none. A position that a Kafka
   * client has set past the end counts as the last record.
   */
  committed(topicId: number, partition: number, group: Uint8Array): number {
    return Math.min(this.#stored(topicId, partition, group), this.#lastOffset(topicId, partition));
  }

  /** The offset that a commit must exceed to count. Any commit replaces a position past the end: readers would skip records otherwise. */
  floor(topicId: number, partition: number, group: Uint8Array): number {
    const stored = this.#stored(topicId, partition, group);
    return stored > this.#lastOffset(topicId, partition) ? NONE : stored;
  }

  #lastOffset(topicId: number, partition: number): number {
    return (this.#state.byId(topicId)?.reservedOffset[partition] ?? 0) - 1;
  }

  #stored(topicId: number, partition: number, group: Uint8Array): number {
    return Math.max(
      this.#present(nameOf(topicId, partition, group), topicId, partition, group),
      NONE,
    );
  }

  /** Whether a consumer group exists in a partition, counting unapplied log entries too. The group may have committed no offset. */
  has(topicId: number, partition: number, group: Uint8Array): boolean {
    return this.#present(nameOf(topicId, partition, group), topicId, partition, group) > ABSENT;
  }

  #present(name: string, topicId: number, partition: number, group: Uint8Array): number {
    const pending = this.#pending.get(name);
    if (pending !== undefined) return pending;
    const { groups } = this.#state;
    const committed = groups.get(topicId, partition, group);
    return committed >= 0 || groups.has(topicId, partition, group) ? committed : ABSENT;
  }

  /** Whether an unapplied log entry changes the committed offset of a consumer group. */
  isUnderWay(topicId: number, partition: number, group: Uint8Array): boolean {
    return this.#pending.get(nameOf(topicId, partition, group)) !== undefined;
  }

  /** Like `GroupStartsTable.get`, counting unapplied log entries too. */
  startsOf(topicId: number, group: Uint8Array): Uint8Array | undefined {
    const pending = this.#pendingStarts.get(nameOf(topicId, 0, group));
    if (pending === undefined) return this.#state.groupStarts.get(topicId, group);
    return pending.kind === "keyedSet" ? pending.value : undefined;
  }

  /** Most bytes that `addStarts` adds now; 0 if it adds nothing. */
  startsBytesOf(topicId: number, group: Uint8Array): number {
    const value = this.#newStarts(topicId, group);
    return value === undefined ? 0 : GroupCommits.bytesOf(group) + value.length;
  }

  /**
   * Gives a group that has none its starts, in the log entry being built, which must have space for them. Every commit and reset
   * over HTTP calls this. The group must exist after that entry, because only its deletion removes them.
   */
  addStarts(topicId: number, group: Uint8Array): void {
    const value = this.#newStarts(topicId, group);
    if (value !== undefined)
      this.#putStarts({ kind: "keyedSet", ...groupStartsAddress(topicId, group), value });
  }

  /** A rocket topic needs none, because its records go without a refusal. */
  #newStarts(topicId: number, group: Uint8Array): Uint8Array | undefined {
    const topic = this.#state.byId(topicId);
    if (topic?.mode !== "sealed" || this.#state.featureLevel < FEATURE.groupStarts)
      return undefined;
    return this.startsOf(topicId, group) ? undefined : encodeGroupStarts(topic.startOffset);
  }

  #putStarts(command: KeyedCommand): void {
    const { batcher, openIndex } = this.#replica.writes;
    batcher.addCommand((writer) => putCommand(writer, command));
    this.#pendingStarts.set(nameOf(command.topicId, 0, command.key), command, openIndex);
  }

  /** Adds an offset commit to the log entry being built, which must have space for it. */
  add(topicId: number, partition: number, group: Uint8Array, offset: number): void {
    const present = this.#present(nameOf(topicId, partition, group), topicId, partition, group);
    if (offset < present && this.floor(topicId, partition, group) === NONE)
      this.position(topicId, partition, group, offset, NO_NOTE);
    else this.#put(putGroupCommitted, topicId, partition, group, offset, Math.max(offset, present));
  }

  /** Adds the position of a Kafka client to the log entry being built, which must have space for it. @param offset The next one minus 1. */
  position(
    topicId: number,
    partition: number,
    group: Uint8Array,
    offset: number,
    note: GroupNote,
  ): void {
    const { writes } = this.#replica;
    const growth = this.#growthOf(topicId, partition, group, note);
    this.#pendingNotes.set(
      nameOf(topicId, partition, group),
      noteBytesOf(group, note),
      writes.openIndex,
      growth,
    );
    this.#put(
      (...head) => putGroupPositioned(...head, note),
      topicId,
      partition,
      group,
      offset,
      offset,
    );
  }

  /** Adds an offset reset to the log entry being built, which must have space for it. @param offset -1: no committed offset. */
  reset(topicId: number, partition: number, group: Uint8Array, offset: number): void {
    this.#put(putGroupReset, topicId, partition, group, offset, offset);
  }

  #put(
    put: typeof putGroupReset,
    topicId: number,
    partition: number,
    group: Uint8Array,
    offset: number,
    next: number,
  ): void {
    const { batcher, openIndex } = this.#replica.writes;
    const name = nameOf(topicId, partition, group);
    const weight = this.#present(name, topicId, partition, group) === ABSENT ? 1 : 0;
    const hour = hourOf(batcher.timestampMs);
    batcher.addCommand((writer) => put(writer, topicId, partition, offset, group, hour));
    this.#pending.set(name, next, openIndex, weight);
  }

  /** The partitions in which open transactions have acknowledged positions of a group. One may be named several times. */
  heldOf(group: string): readonly Partition[] {
    const held: Partition[] = [];
    for (const { groups } of this.#state.transactions.open())
      for (const position of groups.get(group)?.values() ?? []) held.push(position);
    return held;
  }

  /** Most bytes that `delete` adds. */
  deletionBytesOf(group: Uint8Array, places: readonly Partition[]): number {
    const topicIds = [...new Set(places.map(({ topicId }) => topicId))];
    const started = topicIds.filter((topicId) => this.startsOf(topicId, group) !== undefined);
    return (places.length + started.length) * GroupCommits.bytesOf(group);
  }

  /** Deletes a group from partitions, in one entry. The positions of open transactions go too: a commit would bring it back. */
  delete(group: Uint8Array, places: readonly Partition[]): void {
    this.#replica.writes.together(this.deletionBytesOf(group, places), () => {
      for (const { topicId, partition } of places) this.remove(topicId, partition, group);
    });
    const name = decodeText(group);
    for (const place of places) this.onCommitted({ ...place, group: name });
  }

  /** Adds the deletion of a committed offset to the log entry being built, which must have space for it. */
  remove(topicId: number, partition: number, group: Uint8Array): void {
    const { batcher, openIndex } = this.#replica.writes;
    batcher.addCommand((writer) => putGroupDeleted(writer, topicId, partition, group));
    this.#pending.set(nameOf(topicId, partition, group), ABSENT, openIndex);
    if (this.startsOf(topicId, group) === undefined) return;
    // Deletions go upwards, so a search from the top ends early.
    for (let other = (this.#state.byId(topicId)?.partitions ?? 0) - 1; other >= 0; other--)
      if (this.has(topicId, other, group)) return;
    this.#putStarts({ kind: "keyedRemoved", ...groupStartsAddress(topicId, group) });
  }

  /** Writes a consumer group's committed offset into the log again, so that the group does not count as idle. */
  renew(topicId: number, partition: number, group: Uint8Array): void {
    const replica = this.#replica;
    const offset = this.#stored(topicId, partition, group);
    const note = this.#state.groups.notes.get(topicId, partition, group);
    // A plain commit would clear the note, and cannot name the place before the first record.
    const isPlain = offset !== NONE && note === NO_NOTE;
    if (!isPlain && !this.has(topicId, partition, group)) return;
    replica.writes.together(GroupCommits.bytesOf(group) + note.metadata.length, () => {
      if (isPlain) this.add(topicId, partition, group, offset);
      else this.position(topicId, partition, group, offset, note);
    });
  }
}

const nameOf = (topicId: number, partition: number, group: Uint8Array): string =>
  `${topicId} ${partition} ${decodeLatin1(group)}`;

// The state of topics, consumer groups and idempotency keys, and how commands change it. `apply`
// handles commands of log entries, in log order; `fold` loads items of saved state (snapshots and
// deltas), which describe the same changes without the records.
//
// Both ways must give the same state on every node, so nothing here reads a clock or refuses a
// command. The leader has decided, and `apply` only asserts that the decision fits. `fold` checks
// less, because saved state has only the last change of each item.
//
// A partition has four offsets, which `applyChunk` and the control commands move:
//
// - `startOffset` is the first record that is not deleted.
// - `nextOffset` is where readers stop: at the oldest open transaction, or else at the end.
// - `writtenOffset` is the end of the applied records.
// - `reservedOffset` also counts the leader's unapplied entries. `dropPending` resets it.
//
// A change also calls `touch`, by which retention and the monitor learn which topics to visit.

import { assert } from "../../base/lib/assert.ts";
import { decodeText } from "../../base/lib/codecs/bytes.ts";
import { Agenda } from "../../base/lib/collections/agenda.ts";
import { memoized } from "../../base/lib/collections/memo.ts";
import { FatalError } from "../../base/lib/fatal.ts";
import {
  COMMAND,
  type CommandCursor,
  type ControlCommand,
  isKeyed,
  isMessage,
  newRemembered,
  RETENTION_ALL_PARTITIONS,
  RETENTION_ALL_TOPICS,
} from "../../base/model/command-codec.ts";
import { decodeMarks } from "../../base/model/compaction-marks.ts";
import {
  type DeletionMarks,
  decodeDeletionMarks,
  deletionMarksAddress,
} from "../../base/model/deletion-marks.ts";
import { FEATURE_LEVEL } from "../../base/model/features.ts";
import { isOfGroup, noteOf } from "../../base/model/group-commands.ts";
import { isJobTable } from "../../base/model/job-key.ts";
import {
  KEYED_NO_TOPIC,
  KEYED_TABLE,
  type KeyedCommand,
  keyedAddressOf,
  keyedTableOf,
  keyedValueOf,
} from "../../base/model/keyed-commands.ts";
import {
  decodePackedEnd,
  markOf,
  type PackedEnd,
  packedEndAddress,
} from "../../base/model/pack-commands.ts";
import { lostBytesIn } from "../../base/model/repair-commands.ts";
import { decodeTopicEnd } from "../../base/model/topic-end.ts";
import { TOPIC_SLOTS, topicSlotOf } from "../../base/model/topic-slots.ts";
import { GroupStartsTable } from "./group-starts.ts";
import { GroupTable } from "./groups.ts";
import { HookEvents } from "./hook-events.ts";
import { IdTable } from "./id-table.ts";
import { KeyWindow } from "./key-window.ts";
import { KeyedValues } from "./keyed-values.ts";
import { PackTable } from "./packs.ts";
import { ProducerTable } from "./producers.ts";
import { QueueTable } from "./queues.ts";
import { effectiveRule, NO_RULE, type RetentionRule } from "./retention.ts";
import { ScheduleTable } from "./schedules.ts";
import { parseSettings } from "./settings.ts";
import { addPartitions, newTopic, type Topic, withEntry, withNumber } from "./topic.ts";
import { recordCountOf, renewStableEnd, TransactionTable } from "./transactions.ts";
import { TOPICS_TUNING, type TopicsTuning } from "./tuning.ts";

/** Ordinary retries come within this time, so an idempotency key should last as long. */
const YOUNG_KEY_MS = 60_000;

/** Hears that topics or partitions were added under a name, or removed if the numbers are negative. */
type OnResize = (name: string, topics: number, partitions: number) => void;

/** Whether records that begin at an offset of a partition concern an agenda. */
type WantsRecords = (topic: Topic, baseOffset: number, mayHaveRule: boolean) => boolean;

/** Most topics have one of a few settings, and share their text and their parsed form. */
const settingsOf = memoized(TOPICS_TUNING.sharedValuesMax, (text) => ({
  text,
  settings: parseSettings(text),
}));

/** The state of all topics, groups and idempotency keys, as the log defines it. */
export class TopicsState {
  readonly groups: GroupTable;
  readonly groupStarts = new GroupStartsTable();
  readonly queues: QueueTable;
  readonly keys: KeyWindow;
  readonly keyed = new KeyedValues();
  /** The members of groups, which only a new leader reads. */
  readonly groupRows = new KeyedValues();
  /** The events of webhooks, by the id of their topic. */
  readonly hookEvents = new Map<number, HookEvents>();
  readonly packs = new PackTable(this.keyed);
  readonly producers = new ProducerTable();
  readonly transactions = new TransactionTable((topicId) => this.touch(topicId));
  readonly ids: IdTable;
  readonly schedules: ScheduleTable;
  readonly #byId = new Map<number, Topic>();
  readonly #byName = new Map<string, Topic>();
  readonly #compacted = new Set<Topic>();
  readonly #agendas: { readonly agenda: Agenda; readonly wantsRecords: WantsRecords }[] = [];
  topicIdMax = 0;
  /** Number of topic deletions and changes of settings that were applied to this in-memory state. */
  topicsChanged = 0;
  /** That number after the last such change of a topic, by the `topicSlotOf` its id. */
  readonly changedAt = new Float64Array(TOPIC_SLOTS);
  onResize: OnResize = () => undefined;
  /** The cluster's feature level: the log contains no commands of a higher level (`model/features.ts`). */
  featureLevel = 0;
  /** Set once a repair has cut the log. See `logIdOf`. */
  logMark: Uint8Array | undefined;
  idempotencyTtlMs = 0;
  idempotencyKeysMax = 0;
  /** Number of idempotency keys evicted before their expiry because there were too many: the limit may be too small. */
  keysDroppedEarly = 0;
  /** The log time of the last such eviction of a key younger than `YOUNG_KEY_MS`, and the age of that key. */
  readonly youngKeyDropped = { atMs: -Infinity, ageMs: 0 };
  #allTopicsRule: RetentionRule = NO_RULE;
  #partitionCount = 0;
  readonly #outcome = newRemembered();

  readonly tuning: TopicsTuning;

  /** @param tuning Overrides for the default sizes of the in-memory tables. */
  constructor(tuning: Partial<TopicsTuning> = {}) {
    const whole = { ...TOPICS_TUNING, ...tuning };
    this.tuning = whole;
    this.groups = new GroupTable(whole);
    this.queues = new QueueTable(whole);
    this.keys = new KeyWindow(whole);
    this.ids = new IdTable(whole);
    this.schedules = new ScheduleTable(whole);
  }

  /** Whether the log contains the cluster-wide settings. The first leader writes them into a new log. */
  get hasSettings(): boolean {
    return this.idempotencyKeysMax > 0;
  }

  get topicCount(): number {
    return this.#byId.size;
  }

  get partitionCount(): number {
    return this.#partitionCount;
  }

  byId(id: number): Topic | undefined {
    return this.#byId.get(id);
  }

  byName(name: string): Topic | undefined {
    return this.#byName.get(name);
  }

  /** Every topic, in order of creation. */
  topics(): Iterable<Topic> {
    return this.#byId.values();
  }

  /** The topics that are compacted by key or have marks, and perhaps some that no longer are. */
  compactedTopics(): ReadonlySet<Topic> {
    return this.#compacted;
  }

  /**
   * Returns a new agenda of topic ids. From now on, a topic is woken in it when it is created or deleted, and at each change of
   * its offsets, sizes, rules, settings, groups, queues or transactions.
   * @param wantsRecords Spares the visits after records that cannot matter. Among many topics, each write would cost one.
   */
  newAgenda(wantsRecords: WantsRecords = () => true): Agenda {
    const agenda = new Agenda();
    this.#agendas.push({ agenda, wantsRecords });
    return agenda;
  }

  /** Wakes a topic in all agendas. */
  touch(topicId: number): void {
    for (const { agenda } of this.#agendas) agenda.wake(topicId);
  }

  /** A group's committed offset for HTTP readers: at most that of the last record, which a Kafka client may exceed. -1: none. */
  committedIn(topicId: number, partition: number, group: Uint8Array): number {
    const nextOffset = this.#byId.get(topicId)?.writtenOffset[partition] ?? 0;
    return Math.min(this.groups.get(topicId, partition, group), nextOffset - 1);
  }

  /** Undefined until the first deletion in the partition at `FEATURE.deletionMarks`. */
  deletionMarksOf(topicId: number, partition: number): DeletionMarks | undefined {
    const value = this.keyed.get(deletionMarksAddress(topicId, partition));
    return value && decodeDeletionMarks(value);
  }

  /** Undefined if the partition never had packs. */
  packedEndOf(topicId: number, partition: number): PackedEnd | undefined {
    const value = this.keyed.get(packedEndAddress(topicId, partition));
    return value && decodePackedEnd(value);
  }

  /**
   * An offset up to `end` such that no record lies between the two, and the aborted ranges show the last record below it.
   * Undefined if only the bucket can tell where the records below `end` stop.
   */
  recordsBoundOf(topic: Topic, partition: number, end: number): number | undefined {
    const packedEnd = topic.packedEnd[partition] ?? 0;
    if (packedEnd <= (topic.startOffset[partition] ?? 0)) return end;
    if (end < packedEnd) return undefined;
    if (recordCountOf(topic, partition, packedEnd, end) > 0) return end;
    return this.packedEndOf(topic.id, partition)?.recordsBound;
  }

  /** The retention rule that applies to a partition. */
  ruleOf(topic: Topic, partition: number): RetentionRule {
    if (topic.settings.isKept) return NO_RULE;
    // A topic that expires goes as a whole, so only a rule of its own takes its first records.
    const general = topic.settings.expireAfterMs > 0 ? NO_RULE : this.#allTopicsRule;
    return effectiveRule([topic.partitionRules.get(partition), topic.rule, general]);
  }

  /** False if no retention rule applies to any partition of a topic. */
  #mayHaveRule({ rule, partitionRules }: Topic): boolean {
    return rule !== NO_RULE || partitionRules.size > 0 || this.#allTopicsRule !== NO_RULE;
  }

  /** The retention rule that is set for exactly one partition, one topic or all topics. Needed to change only one of its limits. */
  ruleAt(topic: Topic | undefined, partition: number | undefined): RetentionRule {
    if (topic === undefined) return this.#allTopicsRule;
    return (partition === undefined ? topic.rule : topic.partitionRules.get(partition)) ?? NO_RULE;
  }

  /** Applies a batch of records to its partition. The leader chose the batch's base offset, and it is verified here. */
  applyChunk(
    topicId: number,
    partition: number,
    baseOffset: number,
    count: number,
    bytes: number,
  ): Topic {
    const topic = this.#byId.get(topicId);
    assert(topic !== undefined, "Topic %s of the records must exist", topicId);
    const nextOffset = topic.writtenOffset[partition];
    assert(
      nextOffset === baseOffset,
      "Partition %s of %s continues at %s, not at %s",
      partition,
      topic.name,
      nextOffset,
      baseOffset,
    );
    topic.writtenOffset[partition] = baseOffset + count;
    // An open transaction keeps the stable end below the records.
    if (topic.nextOffset[partition] === baseOffset)
      topic.nextOffset[partition] = baseOffset + count;
    topic.bytesTotal[partition] = (topic.bytesTotal[partition] ?? 0) + bytes;
    if ((topic.reservedOffset[partition] ?? 0) < baseOffset + count)
      topic.reservedOffset[partition] = baseOffset + count;
    const mayHaveRule = this.#mayHaveRule(topic);
    for (const { agenda, wantsRecords } of this.#agendas)
      if (wantsRecords(topic, baseOffset, mayHaveRule)) agenda.wake(topicId);
    return topic;
  }

  /** Applies any log command except a record batch. Returns the topic whose waiting readers must be woken. */
  apply(command: CommandCursor): Topic | undefined {
    if (command.kind === COMMAND.keyedSet) this.#verifyPacks(command);
    if (command.kind === COMMAND.keyedRemoved)
      this.transactions.verify({ kind: "keyedRemoved", ...keyedAddressOf(command) });
    return this.#apply(command);
  }

  #apply(command: CommandCursor): Topic | undefined {
    if (isKeyed(command.kind) && keyedTableOf(command) === KEYED_TABLE.producerAdvanced) {
      if (this.#byId.has(command.topicId)) this.producers.apply(command);
      return undefined;
    }
    switch (command.kind) {
      case COMMAND.remembered:
        this.#remember(command);
        return undefined;
      case COMMAND.groupCommitted:
      case COMMAND.groupDeleted:
      case COMMAND.groupReset:
      case COMMAND.groupPositioned:
        this.#verifyReset(command);
        this.#moveGroup(command);
        return undefined;
      case COMMAND.messageHeld:
      case COMMAND.messageSettled:
        this.#touchQueue(command.topicId);
        this.queues.apply(command, false);
        return undefined;
      default: {
        const control = command.control();
        assert(control !== undefined, "Command kind %s must be known", command.kind);
        if ("topicId" in control) this.#touchKnown(control.topicId);
        else if ("queueId" in control) this.#touchQueue(control.queueId);
        return this.#control(control);
      }
    }
  }

  #touchKnown(topicId: number): void {
    if (this.#byId.has(topicId)) this.touch(topicId);
  }

  #touchQueue(queueId: number): void {
    const queue = this.queues.byId(queueId);
    if (queue !== undefined) this.touch(queue.topicId);
  }

  /** Loads one item from a full or incremental snapshot of the state. Items of deleted topics are skipped. */
  fold(item: CommandCursor): void {
    const isOfTopic =
      item.kind === COMMAND.progressed ||
      item.kind === COMMAND.floorRaised ||
      isOfGroup(item.kind) ||
      item.kind === COMMAND.rocketReserved;
    if (isOfTopic && !this.#byId.has(item.topicId)) return;
    if (isOfGroup(item.kind)) this.#moveGroup(item);
    else if (isMessage(item.kind)) this.queues.apply(item, true);
    else this.#apply(item);
  }

  #remember(command: CommandCursor): void {
    const outcome = this.#outcome;
    command.remembered(outcome);
    // Evict expired idempotency keys before adding this one. The leader ignores expired keys, so the log may contain the same key again.
    const expiredMs = outcome.timestampMs - this.idempotencyTtlMs;
    this.keys.trim(Number.MAX_SAFE_INTEGER, expiredMs);
    this.keys.add(
      command.bytes.subarray(command.rememberedKeyStart, command.rememberedKeyEnd),
      outcome,
    );
    const dropped = this.keys.trim(this.idempotencyKeysMax, expiredMs);
    this.keysDroppedEarly += dropped;
    const ageMs = outcome.timestampMs - this.keys.droppedTagMax;
    if (dropped === 0 || ageMs >= YOUNG_KEY_MS) return;
    this.youngKeyDropped.atMs = outcome.timestampMs;
    this.youngKeyDropped.ageMs = ageMs;
  }

  /** Asserts that a consumer group is not reset past the end of its partition: it would skip the records that are written next. */
  #verifyReset({ kind, topicId, partition, committedOffset }: CommandCursor): void {
    const topic = this.#byId.get(topicId);
    if (kind !== COMMAND.groupReset || topic === undefined) return;
    const nextOffset = topic.writtenOffset[partition];
    assert(
      nextOffset !== undefined && committedOffset < nextOffset,
      `A group of ${topic.name} is reset to ${committedOffset}, within partition ${partition} that ends at ${nextOffset}`,
    );
  }

  /** Asserts that no pack is recorded twice, and that only records which exist leave the disks. */
  #verifyPacks(command: CommandCursor): void {
    const { topicId, partition } = command;
    const topic = this.#byId.get(topicId);
    if (topic === undefined) return;
    const verify = (what: string, least: number, most: number): void => {
      const mark = markOf(keyedValueOf(command));
      assert(
        least <= mark && mark <= most,
        `The ${what} of ${topic.name} must be from ${least} to ${most}, not ${mark}`,
      );
    };
    const table = keyedTableOf(command);
    if (table === KEYED_TABLE.packStored)
      verify("next pack", this.packs.nextNumber(topicId), Number.POSITIVE_INFINITY);
    if (table === KEYED_TABLE.packsDropped)
      verify("first pack", this.packs.firstKept(topicId), this.packs.nextNumber(topicId));
    if (table === KEYED_TABLE.packedUpTo)
      verify("packed end", topic.packedEnd[partition] ?? 0, topic.nextOffset[partition] ?? 0);
  }

  #moveGroup(command: CommandCursor): void {
    if (!this.#byId.has(command.topicId)) return;
    const { kind, topicId, partition, committedOffset, committedHour } = command;
    this.touch(topicId);
    const group = command.bytes.subarray(command.groupStart, command.bodyEnd);
    if (kind !== COMMAND.groupCommitted) this.groups.remove(topicId, partition, group);
    if (kind !== COMMAND.groupDeleted)
      this.groups.commit(
        topicId,
        partition,
        group,
        committedOffset,
        committedHour,
        noteOf(command),
      );
  }

  #control(command: ControlCommand): Topic | undefined {
    switch (command.kind) {
      case "settings":
        this.idempotencyTtlMs = command.idempotencyTtlMs;
        this.idempotencyKeysMax = command.idempotencyKeysMax;
        return undefined;
      case "topicCreated":
        return this.#create(command);
      case "topicDeleted":
        return this.#delete(command.topicId);
      case "retentionSet":
        this.#setRule(command);
        return undefined;
      case "keyedSet":
      case "keyedRemoved":
        return this.#setKeyed(command);
      case "featureLevel":
        this.#raiseFeatureLevel(command.level);
        return undefined;
      case "queueSet": {
        this.topicIdMax = Math.max(this.topicIdMax, command.queueId);
        const topic = this.#byId.get(command.topicId);
        if (topic !== undefined) this.queues.set(command, topic.name);
        return undefined;
      }
      case "queueAdvanced":
        this.queues.advance(command.queueId, command.partition, command);
        return undefined;
      case "queueDeleted":
        this.queues.delete(command.queueId);
        return undefined;
      case "configured":
      case "namespaceCreated":
      case "namespaceRemoved":
      case "namespaceFloor":
        // These commands do not concern topics: `replica/` handles the cluster membership, and `kv/` the key-value store.
        return undefined;
      case "progressed": {
        const topic = this.#byId.get(command.topicId);
        assert(topic !== undefined, `Topic ${command.topicId} of a progress item must exist`);
        topic.writtenOffset[command.partition] = command.nextOffset;
        renewStableEnd(topic, command.partition);
        topic.reservedOffset[command.partition] = command.nextOffset;
        topic.bytesTotal[command.partition] =
          (topic.bytesTotal[command.partition] ?? 0) + command.bytesAdded;
        return undefined;
      }
      case "floorRaised": {
        const topic = this.#byId.get(command.topicId);
        // The topic was deleted before this retention command was applied.
        if (topic === undefined) return undefined;
        const { partition, startOffset } = command;
        if (startOffset <= (topic.startOffset[partition] ?? 0)) return topic;
        topic.startOffset = withNumber(topic.startOffset, partition, startOffset);
        topic.bytesBelow = withNumber(topic.bytesBelow, partition, command.bytesBelow);
        return topic;
      }
      case "rocketReserved":
        this.#reserve(command);
        return undefined;
    }
  }

  /**
   * Applies a reservation of offsets in a rocket (in-memory) partition. The log knows nothing else of such a partition:
   * its records are only in the leader's memory, and are lost with it.
   */
  #reserve(command: Extract<ControlCommand, { kind: "rocketReserved" }>): void {
    const topic = this.#byId.get(command.topicId);
    // The in-memory topic was deleted before this reservation of offsets was applied.
    if (topic === undefined) return;
    const { partition, reservedEnd } = command;
    assert(
      topic.mode === "rocket",
      `Offsets can be reserved only for a rocket topic, not for ${topic.name}`,
    );
    assert(
      reservedEnd >= (topic.nextOffset[partition] ?? 0),
      `Partition ${partition} of ${topic.name} is reserved to ${topic.nextOffset[partition]}, not back to ${reservedEnd}`,
    );
    topic.startOffset = withNumber(topic.startOffset, partition, reservedEnd);
    topic.nextOffset[partition] = reservedEnd;
    topic.writtenOffset[partition] = reservedEnd;
    topic.reservedOffset[partition] = reservedEnd;
  }

  /** Applies a keyed command, unless its topic was deleted. Returns the topic if its settings, its end or its local records have changed. */
  #setKeyed(command: KeyedCommand): Topic | undefined {
    const topic = this.#byId.get(command.topicId);
    if (topic === undefined && command.topicId !== KEYED_NO_TOPIC) return undefined;
    const { table } = command;
    if (table === KEYED_TABLE.transactionState) return void this.ids.apply(command);
    if (table === KEYED_TABLE.hookEvent) return void this.#setHookEvent(command);
    if (isJobTable(table)) return void this.queues.applyKeyed(command);
    if (table === KEYED_TABLE.groupRow) return void this.groupRows.apply(command);
    if (table === KEYED_TABLE.groupStarts) return void this.groupStarts.apply(command);
    if (table === KEYED_TABLE.schedule) return void this.schedules.apply(command);
    if (table === KEYED_TABLE.transactionRange)
      return void (topic && this.transactions.applyRange(command, topic));
    this.keyed.apply(command);
    if (table === KEYED_TABLE.transaction) this.transactions.applyHead(command);
    if (table === KEYED_TABLE.positionPending) return void this.transactions.applyPosition(command);
    if (table === KEYED_TABLE.repaired && command.kind === "keyedSet") {
      if (topic === undefined) this.logMark = command.value.slice();
      else
        topic.lostBytes = withEntry(topic.lostBytes, command.partition, lostBytesIn(command.value));
    }
    if (topic === undefined) return undefined;
    this.packs.changed(topic.id);
    if (command.table === KEYED_TABLE.packedUpTo && command.kind === "keyedSet") {
      const { nextOffset, bytesEnd, lastMs } = decodePackedEnd(command.value);
      topic.packedEnd = withNumber(topic.packedEnd, command.partition, nextOffset);
      topic.packedBytes = withNumber(topic.packedBytes, command.partition, bytesEnd);
      topic.packedMs = withNumber(topic.packedMs, command.partition, lastMs);
      return topic;
    }
    if (command.table === KEYED_TABLE.compactionMarks && command.kind === "keyedSet") {
      const marks = decodeMarks(command.value);
      this.transactions.release(topic, command.partition, marks.releasedTo);
      topic.marks = withEntry(topic.marks, command.partition, marks);
      this.#compacted.add(topic);
    }
    if (command.table === KEYED_TABLE.topicEnd && command.kind === "keyedSet") {
      topic.end = decodeTopicEnd(command.value);
      topic.refusesRecords ||= topic.end.isClosed;
      return topic;
    }
    if (command.table !== KEYED_TABLE.topicConfigured) return undefined;
    const shared = settingsOf(command.kind === "keyedSet" ? decodeText(command.value) : "");
    topic.settingsText = shared.text;
    topic.settings = shared.settings;
    if (topic.settings.isCompacted) this.#compacted.add(topic);
    this.#noteChange(topic.id);
    return topic;
  }

  #noteChange(topicId: number): void {
    this.topicsChanged += 1;
    this.changedAt[topicSlotOf(topicId)] = this.topicsChanged;
  }

  #setHookEvent(command: KeyedCommand): void {
    const { topicId } = command;
    const events = this.hookEvents.get(topicId) ?? new HookEvents(topicId);
    events.apply(command);
    if (events.size > 0) this.hookEvents.set(topicId, events);
    else this.hookEvents.delete(topicId);
  }

  #raiseFeatureLevel(level: number): void {
    if (level > FEATURE_LEVEL)
      throw new FatalError(
        "data_format",
        `Cannot read this log: it has feature level ${level}, and this version of the program knows levels up to ${FEATURE_LEVEL}. Start the newer version that wrote it`,
      );
    this.featureLevel = Math.max(this.featureLevel, level);
  }

  #create(command: Extract<ControlCommand, { kind: "topicCreated" }>): Topic {
    const known = this.#byId.get(command.topicId);
    if (known !== undefined) {
      // A full snapshot and the incremental one after it may both contain the same topic. The number of partitions never decreases.
      const added = command.partitions - known.partitions;
      if (added <= 0) return known;
      addPartitions(known, command.partitions);
      this.#partitionCount += added;
      this.onResize(known.name, 0, added);
      return known;
    }
    assert(!this.#byName.has(command.name), `Topic ${command.name} must be created only once`);
    const topic = newTopic(command);
    this.#byId.set(topic.id, topic);
    this.#byName.set(topic.name, topic);
    this.#partitionCount += topic.partitions;
    this.onResize(topic.name, 1, topic.partitions);
    this.topicIdMax = Math.max(this.topicIdMax, topic.id);
    this.touch(topic.id);
    return topic;
  }

  #delete(topicId: number): Topic | undefined {
    this.topicIdMax = Math.max(this.topicIdMax, topicId);
    const topic = this.#byId.get(topicId);
    if (topic === undefined) return undefined;
    this.#byId.delete(topicId);
    this.#byName.delete(topic.name);
    this.#compacted.delete(topic);
    this.#noteChange(topicId);
    this.#partitionCount -= topic.partitions;
    this.onResize(topic.name, -1, -topic.partitions);
    this.groups.forget(topicId);
    this.queues.forgetTopic(topicId);
    this.keyed.forgetTopic(topicId);
    this.groupRows.forgetTopic(topicId);
    this.groupStarts.forgetTopic(topicId);
    this.schedules.forgetTopic(topicId);
    this.hookEvents.delete(topicId);
    this.packs.changed(topicId);
    this.producers.forgetTopic(topicId);
    this.transactions.forgetTopic(topic);
    return topic;
  }

  #setRule(command: Extract<ControlCommand, { kind: "retentionSet" }>): void {
    const rule: RetentionRule = { ttlMs: command.ttlMs, maxBytes: command.maxBytes };
    if (command.topicId === RETENTION_ALL_TOPICS) {
      this.#allTopicsRule = rule;
      for (const { agenda } of this.#agendas) agenda.wakeAll();
      return;
    }
    const topic = this.#byId.get(command.topicId);
    if (topic === undefined) return;
    if (command.partition === RETENTION_ALL_PARTITIONS) topic.rule = rule;
    else topic.partitionRules = withEntry(topic.partitionRules, command.partition, rule);
  }

  /** Drops the leader's uncommitted topic state: each partition's next offset to assign goes back to its applied end offset. */
  dropPending(): void {
    for (const topic of this.#byId.values()) {
      for (let at = 0; at < topic.partitions; at++)
        topic.reservedOffset[at] = topic.writtenOffset[at] ?? 0;
      topic.isBeingDeleted = false;
      topic.refusesRecords = topic.end?.isClosed === true;
      topic.claimedIndex = 0;
    }
  }
}

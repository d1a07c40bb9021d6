// Work queues, as the log defines them: settings, positions and jobs. A queue is a consumer group
// that delivers jobs one by one. Each job below a queue's position (`nextOf`) is tracked, counted
// in its key's backlog, or settled; the later ones are unread. So a settled job takes no memory,
// however many there are.
//
// Every node builds this state by applying the leader's commands, and decides nothing:
//
// - `queueSet` and `queueDeleted` create, change and delete a queue.
// - `messageHeld` stores the whole new state of a tracked job, and `messageSettled` removes the
//   job.
// - `queueAdvanced` moves the position in a partition, which never decreases.
// - Keyed commands set and remove dead jobs and cancel marks.
//
// Applying asserts that a record becomes a job only once, and that it is settled under only one
// lease. Saved state is exempt, because it has only the last change of each job. `Settlements` and
// `mergedFrom` are caches for replies: they are neither saved nor part of the state hash.
// `broker/queues/DESIGN.md` has the design.

import { assert } from "../../base/lib/assert.ts";
import type { PrintSum } from "../../base/lib/codecs/checksum.ts";
import {
  COMMAND,
  type CommandCursor,
  type ControlCommand,
} from "../../base/model/command-codec.ts";
import { queueOfJobKey } from "../../base/model/job-key.ts";
import { KEYED_TABLE, type KeyedCommand } from "../../base/model/keyed-commands.ts";
import {
  FIRST_POSITION,
  type QueuePosition,
  type QueueSettings,
  REDRIVEN_QUEUE,
  type TrackedJob,
} from "../../base/model/queue.ts";
import {
  HELD,
  heldHowOf,
  messageOffsetOf,
  SETTLED,
  settledHowOf,
  settledTagOf,
  trackedJobOf,
} from "../../base/model/queue-codec.ts";
import { CancelMarks } from "./cancel-marks.ts";
import { DeadJobs } from "./dead-jobs.ts";
import { JobTable } from "./job-table.ts";
import { TrackedJobs } from "./tracked-jobs.ts";
import type { TopicsTuning } from "./tuning.ts";

/** Memory of a dead job besides its reason. */
const DEAD_OVERHEAD_BYTES = 240;
/** Memory of a cancel mark. */
const MARK_OVERHEAD_BYTES = 120;

const keyOf = ({ partition, keyHash }: TrackedJob): number => partition * 2 ** 32 + keyHash;

type QueueSet = Extract<ControlCommand, { kind: "queueSet" }>;

/** The state of one work queue: its settings, its position in each partition, and its unsettled jobs. */
export class Queue {
  readonly id: number;
  readonly topicId: number;
  readonly topicName: string;
  readonly group: string;
  settings: QueueSettings;
  readonly tracked: TrackedJobs;
  readonly dead: DeadJobs;
  readonly cancelMarks: CancelMarks;
  readonly #positions: QueuePosition[] = [];
  /** By key, the lowest offset that was merged into its first job. It is not part of the saved state. */
  readonly #merges = new Map<number, number>();
  readonly #mergesKept: number;

  constructor({ queueId, topicId, group, settings }: QueueSet, topicName: string, table: JobTable) {
    this.id = queueId;
    this.#mergesKept = table.tuning.queueMergesKept;
    this.topicId = topicId;
    this.topicName = topicName;
    this.group = group;
    this.settings = settings;
    this.tracked = new TrackedJobs(table, queueId);
    this.dead = new DeadJobs(queueId);
    this.cancelMarks = new CancelMarks(queueId);
  }

  positionOf(partition: number): QueuePosition {
    return this.#positions[partition] ?? FIRST_POSITION;
  }

  /** The first offset of a partition that the work queue has not read yet. */
  nextOf(partition: number): number {
    return this.positionOf(partition).nextOffset;
  }

  /** One of the counts of the queue's positions, over all partitions. */
  total(count: keyof QueuePosition): number {
    return this.#positions.reduce((sum, position) => sum + position[count], 0);
  }

  advance(partition: number, position: QueuePosition): void {
    assert(position.nextOffset >= this.nextOf(partition), "A queue's offset must not decrease");
    this.#positions[partition] = position;
    this.cancelMarks.pass(partition, position.nextOffset);
  }

  /** The lowest offset that was merged into a job, if that is remembered. */
  mergedFrom(partition: number, offset: number): number | undefined {
    const job = this.tracked.find(partition, offset);
    return job && !this.tracked.waitsForKey(job) ? this.#merges.get(keyOf(job)) : undefined;
  }

  /** Keeps `mergedFrom` right, before a job is settled. */
  noteEnd(partition: number, offset: number, isMerged: boolean): void {
    const merges = this.#merges;
    const job = isMerged || merges.size > 0 ? this.tracked.find(partition, offset) : undefined;
    if (job === undefined) return;
    if (isMerged) merges.set(keyOf(job), Math.min(offset, merges.get(keyOf(job)) ?? offset));
    else merges.delete(keyOf(job));
    if (merges.size > this.#mergesKept) merges.delete(merges.keys().next().value as number);
  }

  /** Adds the whole state of this work queue to the hash by which nodes compare their state. */
  addTo(sum: PrintSum): void {
    const { id, topicId, group, settings } = this;
    const all = (name: keyof QueuePosition): number[] => this.#positions.map((one) => one[name]);
    const state = [id, topicId, group, settings, all("nextOffset"), all("deadCount")];
    // A state without the counts of feature level 3 has the same hash as in older versions.
    if (this.total("redrivenCount") + this.total("lostCount") > 0)
      state.push(all("redrivenCount"), all("lostCount"));
    sum.add(sum.print().bytes(Buffer.from(JSON.stringify(state))));
    sum.addAll(this.tracked.sum);
    sum.addAll(this.dead.sum);
    sum.addAll(this.cancelMarks.sum);
  }
}

/** The in-memory state of all work queues. */
export class QueueTable {
  /** The dead jobs that all queues keep, and the characters of their reasons. */
  readonly dead = { size: 0, chars: 0 };
  cancelMarkCount = 0;
  readonly #table: JobTable;
  readonly #byId = new Map<number, Queue>();
  /** By the name of their dead-letter topic; undefined after a change. */
  #senders: ReadonlyMap<string, Queue> | undefined;
  /** The work queues, by topic id and group name. */
  readonly #byName = new Map<number, Map<string, Queue>>();
  /** Jobs of deleted work queues, whose memory is freed in small steps. */
  readonly #forgotten: Iterator<void>[] = [];
  readonly #settlements: Settlements;
  /** Called when a command has changed or deleted a queue, in the middle of its entry. */
  onChange: (queue: Queue) => void = () => undefined;
  /** Called before a command deletes a queue or replaces its settings. */
  onSettingsEnd: (queue: Queue) => void = () => undefined;
  /** Called when a topic has more readable records, in the middle of their entry. */
  onRecords: (topicId: number) => void = () => undefined;

  constructor(tuning: TopicsTuning) {
    this.#table = new JobTable(tuning);
    this.#settlements = new Settlements(tuning.settlementsKept);
  }

  get size(): number {
    return this.#byId.size;
  }

  /** Number of tracked jobs in all queues. */
  get trackedCount(): number {
    return this.#table.size;
  }

  /** Bytes of memory that the unsettled jobs of all work queues take. */
  get memoryBytes(): number {
    return this.#table.memoryBytes + this.deadBytes + MARK_OVERHEAD_BYTES * this.cancelMarkCount;
  }

  get deadBytes(): number {
    return DEAD_OVERHEAD_BYTES * this.dead.size + this.dead.chars;
  }

  byName(topicId: number, group: string): Queue | undefined {
    return this.#byName.get(topicId)?.get(group);
  }

  byId(id: number): Queue | undefined {
    return this.#byId.get(id);
  }

  /** All work queues that clients have made, or those of one topic. */
  *all(topicId?: number): Generator<Queue> {
    const queues = topicId === undefined ? this.#byId : this.#byName.get(topicId);
    for (const queue of queues?.values() ?? []) if (queue.group !== REDRIVEN_QUEUE) yield queue;
  }

  /** Like `all`, with the queues in which redrives keep their marks. */
  every(): Iterable<Queue> {
    return this.#byId.values();
  }

  /** Under which lease and how a job was last settled; undefined if this node no longer knows. */
  settlementOf(queue: Queue, partition: number, offset: number): Settled | undefined {
    return this.#settlements.find(queue.id, partition, offset);
  }

  /** Applies a command about a dead job or a cancel mark, unless its queue was deleted. */
  applyKeyed(command: KeyedCommand): void {
    const queue = this.#byId.get(queueOfJobKey(command));
    if (queue === undefined) return;
    this.#countKeyed(queue, -1);
    if (command.table === KEYED_TABLE.deadJob) queue.dead.apply(command);
    else queue.cancelMarks.apply(command, queue.nextOf(command.partition));
    this.#countKeyed(queue, 1);
    this.onChange(queue);
  }

  #countKeyed({ dead, cancelMarks }: Queue, by: 1 | -1): void {
    this.cancelMarkCount += by * cancelMarks.size;
    this.dead.size += by * dead.size;
    this.dead.chars += by * dead.chars;
  }

  /**
   * Applies a command about a job, or loads it from saved state. Skips jobs of a queue that was deleted before.
   * @param isSaved Whether the command comes from saved state, which has only the last change of each job.
   */
  apply(command: CommandCursor, isSaved: boolean): void {
    // In commands about jobs, the `topicId` field holds the id of the queue.
    const queue = this.#byId.get(command.topicId);
    if (queue === undefined) return;
    if (command.kind === COMMAND.messageHeld) this.#track(queue, command, isSaved);
    else this.#settle(queue, command, isSaved);
    this.onChange(queue);
  }

  /** Moves a queue's position in a partition, unless the queue was deleted. */
  advance(queueId: number, partition: number, position: QueuePosition): void {
    const queue = this.#byId.get(queueId);
    if (queue === undefined) return;
    queue.advance(partition, position);
    this.onChange(queue);
  }

  #track(queue: Queue, command: CommandCursor, isSaved: boolean): void {
    const job = trackedJobOf(command);
    const { partition, offset } = job;
    if (!isSaved) {
      const how = heldHowOf(command);
      const isNew = offset >= queue.nextOf(partition);
      assert(
        isNew === (how === HELD.first),
        "Message %s of %s must be held only once",
        offset,
        queue.group,
      );
      assert(
        isNew || (queue.tracked.find(partition, offset) === undefined) === (how === HELD.back),
        "Message %s of %s must be held unless it comes back",
        offset,
        queue.group,
      );
    }
    queue.tracked.put(job);
  }

  #settle(queue: Queue, command: CommandCursor, isSaved: boolean): void {
    const offset = messageOffsetOf(command);
    const { partition } = command;
    const tag = settledTagOf(command);
    queue.noteEnd(partition, offset, !isSaved && settledHowOf(command) === SETTLED.merged);
    const wasTracked = queue.tracked.remove(partition, offset);
    // Version 0.2.0 logs a settlement twice if a transaction names its lease twice.
    assert(
      wasTracked ||
        isSaved ||
        (offset < queue.nextOf(partition) &&
          (this.settlementOf(queue, partition, offset)?.tag ?? tag) === tag),
      "Message %s of %s must be settled under only one lease",
      offset,
      queue.group,
    );
    this.#settlements.add(queue.id, partition, offset, tag, settledHowOf(command));
  }

  /** A queue whose dead letters go to a topic. */
  sendingTo(name: string): Queue | undefined {
    this.#senders ??= new Map(Array.from(this.all(), (one) => [one.settings.deadLetter, one]));
    return this.#senders.get(name);
  }

  hasAnyOf(topicId: number): boolean {
    return this.#byName.has(topicId);
  }

  /** The work queues of a topic. */
  ofTopic(topicId: number): Iterable<Queue> {
    return this.#byName.get(topicId)?.values() ?? [];
  }

  /** Creates a work queue, or changes its settings. */
  set(command: QueueSet, topicName: string): void {
    const { queueId, topicId, group, settings } = command;
    this.#senders = undefined;
    const known = this.#byId.get(queueId);
    if (known !== undefined) {
      this.onSettingsEnd(known);
      known.settings = settings;
      // A key may have been resumed.
      known.tracked.unhideAll();
      this.onChange(known);
      return;
    }
    const queue = new Queue(command, topicName, this.#table);
    const ofTopic = this.#byName.get(topicId) ?? new Map<string, Queue>();
    assert(!ofTopic.has(group), `Queue ${group} must be created only once`);
    this.#byId.set(queueId, queue);
    this.#byName.set(topicId, ofTopic.set(group, queue));
    this.onChange(queue);
  }

  /** Deletes a work queue. Its memory is freed by later calls of `sweep`. */
  delete(queueId: number): void {
    const queue = this.#byId.get(queueId);
    if (queue === undefined) return;
    this.onSettingsEnd(queue);
    const { id, topicId, group, tracked } = queue;
    this.#byId.delete(id);
    this.#senders = undefined;
    const ofTopic = this.#byName.get(topicId);
    ofTopic?.delete(group);
    if (ofTopic?.size === 0) this.#byName.delete(topicId);
    this.#countKeyed(queue, -1);
    this.#forgotten.push(tracked.drain());
    this.onChange(queue);
  }

  /** Deletes all work queues of a topic. */
  forgetTopic(topicId: number): void {
    for (const { id } of [...(this.#byName.get(topicId)?.values() ?? [])]) this.delete(id);
  }

  /** Frees the memory of at most `max` jobs of deleted queues. */
  sweep(max: number): void {
    for (let left = max; left > 0; left--) {
      const [tracked] = this.#forgotten;
      if (tracked === undefined) return;
      if (tracked.next().done === true) this.#forgotten.shift();
    }
  }

  /** Adds the whole state of all work queues to the hash by which nodes compare their state. */
  addTo(sum: PrintSum): void {
    for (const queue of this.#byId.values()) queue.addTo(sum);
  }
}

/** The lease under which a job was settled, and one of `SETTLED`. */
interface Settled {
  readonly tag: number;
  readonly how: number;
}

/**
 * Remembers under which leases jobs were settled, so that a repeated acknowledgement gets the same answer as the
 * first. This cache is not replicated state: it has room for a fixed number of settlements, and a restart clears it.
 */
class Settlements {
  readonly #capacity: number;
  #offsets = new Float64Array(0);
  #queues = new Uint32Array(0);
  #tags = new Uint32Array(0);
  #hows = new Uint8Array(0);

  constructor(capacity: number) {
    this.#capacity = capacity;
  }

  #placeOf(queueId: number, partition: number, offset: number): number {
    // Partitions often have similar offsets. Fibonacci hashing sets them far apart, or each would overwrite its neighbour's newest.
    const start = Math.imul(queueId * 256 + partition, 0x9e_37_79_b1) >>> 16;
    return (start + offset) % this.#capacity;
  }

  add(queueId: number, partition: number, offset: number, tag: number, how: number): void {
    if (this.#offsets.length === 0) {
      this.#offsets = new Float64Array(this.#capacity).fill(-1);
      this.#queues = new Uint32Array(this.#capacity);
      this.#tags = new Uint32Array(this.#capacity);
      this.#hows = new Uint8Array(this.#capacity);
    }
    const place = this.#placeOf(queueId, partition, offset);
    this.#offsets[place] = offset * 256 + partition;
    this.#queues[place] = queueId;
    this.#tags[place] = tag;
    this.#hows[place] = how;
  }

  find(queueId: number, partition: number, offset: number): Settled | undefined {
    const place = this.#placeOf(queueId, partition, offset);
    const isHere =
      this.#offsets[place] === offset * 256 + partition && this.#queues[place] === queueId;
    return isHere ? { tag: this.#tags[place] ?? 0, how: this.#hows[place] ?? 0 } : undefined;
  }
}

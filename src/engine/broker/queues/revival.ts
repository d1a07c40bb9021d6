// Gives the job of one dead letter back to the queue in which it died, and to no other reader of its topic.
//
// `revive` skips the letter if the queue has its job in hand, or has cancelled it. If the topic still
// has the original record, the queue tracks that again. Otherwise a copy is appended, with headers
// that address it to this queue. The job and the redrive's progress share one log entry.

import { DamagedRecords } from "../../../base/lib/fatal.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import { editedRecord, type PackedRecord } from "../../../base/model/packed-headers.ts";
import { MESSAGE_HELD_BYTES, QUEUE_ADVANCED_BYTES } from "../../../base/model/queue-codec.ts";
import type { Replica } from "../../replica/mod.ts";
import { choosePartition, type Queue, type Topic } from "../../topics/mod.ts";
import type { RecordRules } from "../record-rules.ts";
import { type Companion, copyRecord } from "./dead-letters.ts";
import { copyHeaders, isCopyForOther, isLetterOf, type Origin } from "./letter-headers.ts";
import { QUEUES_FULL, type QueueChanges } from "./queue-changes.ts";
import { type ReadRecords, readRecord } from "./record-range.ts";
import { keyHashOf } from "./unread-record.ts";

/** `tracked`: the queue tracks the original record again. `copied`: a copy was appended. `skipped`: the queue has the job anyway, or has cancelled it. */
export type Revived = "tracked" | "copied" | "skipped";

/** A dead letter whose queue names its dead-letter topic. */
interface BelievedLetter {
  readonly letter: PackedRecord;
  readonly origin: Origin;
  readonly queue: Queue;
  /** Whether the topic had the letter's job at its origin when that was read. */
  readonly isStored: boolean;
}

/** Brings the jobs of dead letters back. */
export class Revival {
  readonly #replica: Replica;
  readonly #changes: QueueChanges;
  readonly #read: ReadRecords;
  readonly #rules: RecordRules;

  constructor(replica: Replica, changes: QueueChanges, read: ReadRecords, rules: RecordRules) {
    this.#rules = rules;
    this.#replica = replica;
    this.#changes = changes;
    this.#read = read;
  }

  /** Whether the queue's topic still has a letter's job at its origin. A topic that was created again has other records there. */
  isStored(letter: PackedRecord, origin: Origin, queue: Queue): Promise<boolean> {
    const { partition, offset } = origin;
    const topic = this.#replica.state.byId(queue.topicId);
    const isReadable =
      offset >= (topic?.startOffset[partition] ?? 0) &&
      offset < (topic?.nextOffset[partition] ?? 0);
    if (!isReadable) return Promise.resolve(false);
    return readRecord(this.#read, queue.topicId, partition, offset).then(
      (record) =>
        record !== undefined &&
        !isCopyForOther(record.headers, queue, origin) &&
        isLetterOf(letter.headers, queue, origin, record) !== false &&
        record.isNull === letter.isNull &&
        isSame(record.value, letter.value) &&
        isSame(record.key, letter.key),
      (error: unknown) => {
        // The letter takes the place of a record that is damaged for good.
        if (error instanceof DamagedRecords && !error.isRepairing) return false;
        throw error;
      },
    );
  }

  hasRoom(queue: Queue): boolean {
    return this.#changes.capacityFor(queue) > 0;
  }

  /** Writes a letter's job and `progress` into one log entry. Writes nothing if the letter is skipped. */
  revive(believed: BelievedLetter, progress: Companion): Result<Revived, Refusal> {
    const { letter, origin, queue } = believed;
    const { partition, offset } = origin;
    const { state, writes } = this.#replica;
    const changes = this.#changes;
    const topic = state.byId(queue.topicId);
    if (topic === undefined) return succeed("skipped");
    const keyHash = keyHashOf(queue, letter.key);
    const isStored = believed.isStored && offset >= (topic.startOffset[partition] ?? 0);
    if (isStored && changes.isMarked(queue, partition, offset)) return succeed("skipped");
    if (isStored && this.#isUnsettled(queue, origin, keyHash)) {
      if (offset < queue.nextOf(partition)) return succeed("skipped");
      // A queue that was created again, and has not got this far, gets the job by itself.
      writes.together(progress.bytes, progress.write);
      return succeed("tracked");
    }
    const counted = this.#counted(queue, origin, progress);
    if (isStored) {
      if (!this.hasRoom(queue)) return fail(QUEUES_FULL);
      writes.together(MESSAGE_HELD_BYTES + counted.bytes, () => {
        changes.revive(queue, origin, keyHash);
        counted.write();
      });
    } else this.#copy(believed, topic, counted);
    return succeed(isStored ? "tracked" : "copied");
  }

  /** Takes a letter's job out of its queue's count of dead jobs, in one log entry with `progress`. */
  discard(queue: Queue, origin: Origin, progress: Companion): void {
    const { bytes, write } = this.#counted(queue, origin, progress);
    this.#replica.writes.together(bytes, write);
  }

  /** `progress`, preceded by the queue's new count of dead jobs. */
  #counted(queue: Queue, origin: Origin, progress: Companion): Companion {
    const write = (): void => {
      this.#uncountDead(queue, origin);
      progress.write();
    };
    return { bytes: QUEUE_ADVANCED_BYTES + progress.bytes, write };
  }

  #uncountDead(queue: Queue, { partition }: Origin): void {
    const changes = this.#changes;
    const counted =
      partition < (this.#replica.state.byId(queue.topicId)?.partitions ?? 0) ? partition : 0;
    const { deadCount, redrivenCount } = changes.positionOf(queue, counted);
    changes.count(queue, counted, "redrivenCount", Math.min(1, deadCount - redrivenCount));
  }

  /** Whether a queue tracks a job, keeps it as dead, counts it in a backlog, or has not read it yet. */
  #isUnsettled(queue: Queue, origin: Origin, keyHash: number): boolean {
    const { partition, offset } = origin;
    const changes = this.#changes;
    return (
      offset >= queue.nextOf(partition) ||
      queue.tracked.find(partition, offset) !== undefined ||
      queue.dead.find(partition, offset) !== undefined ||
      changes.isBusy(queue, origin) ||
      offset > (changes.backlogHeadOf(queue, partition, keyHash)?.offset ?? offset)
    );
  }

  #copy({ letter, origin, queue }: BelievedLetter, topic: Topic, companion: Companion): void {
    const { key } = letter;
    // The topic may have been created again with fewer partitions.
    const other =
      key === undefined ? 0 : choosePartition(key, topic.partitions, topic.settings.partitioner);
    const partition = origin.partition < topic.partitions ? origin.partition : other;
    const offset = topic.reservedOffset[partition] ?? 0;
    const headers = copyHeaders(queue, partition, offset);
    copyRecord(
      this.#replica,
      this.#rules,
      topic,
      editedRecord(letter, headers),
      companion,
      partition,
    );
  }
}

const isSame = (one: Uint8Array | undefined, other: Uint8Array | undefined): boolean =>
  one === undefined || other === undefined ? one === other : Buffer.compare(one, other) === 0;

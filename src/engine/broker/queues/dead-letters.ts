// Dead-letters jobs of a work queue: copies the record to the dead-letter topic and removes the job
// from the queue in the same log entry. If the copy cannot be written, the job stays, and the
// queue's status says why.
//
// 1. `giveUp` reads the job's record, which may wait for the disk or the bucket. It creates the
//    dead-letter topic again if somebody has deleted it.
// 2. `#write` checks that the job has not changed during the read, and otherwise does nothing.
// 3. A job whose record is deleted is settled as lost. A queue without a dead-letter topic keeps
//    the job itself (`kept-jobs.ts`).
// 4. Otherwise the letter is the record with headers that name its origin and its failure. If it is
//    too large for the topic, the failure is shortened, and at last its stack trace is left out.
// 5. A full disk takes only the letter of a job that stops retention, from the room in its reserve.
//
// Since the letter and the settlement share an entry, no crash leaves a job in both places or in
// neither.

import { decodeText } from "../../../base/lib/codecs/bytes.ts";
import { ColdFailure } from "../../../base/model/cold-reads.ts";
import { editedRecord } from "../../../base/model/packed-headers.ts";
import { type PlainRecord, requestFor } from "../../../base/model/produce.ts";
import {
  BRIEF_REASON_CHARS_MAX,
  type JobFailure,
  LETTER_HEADERS_BYTES_MAX,
  type TrackedJob,
} from "../../../base/model/queue.ts";
import {
  MESSAGE_SETTLED_BYTES,
  QUEUE_ADVANCED_BYTES,
  SETTLED,
} from "../../../base/model/queue-codec.ts";
import { Batcher, type Replica } from "../../replica/mod.ts";
import { choosePartition, type Queue, type Topic } from "../../topics/mod.ts";
import { contentBytes, type RecordRules, settingsRefusal } from "../record-rules.ts";
import type { TopicChanges } from "../topic-changes.ts";
import type { BrokerTuning } from "../tuning.ts";
import { lettersTopicOf } from "./dead-letter-topic.ts";
import { oldestOffsetOf } from "./job-retention.ts";
import type { KeptJobs } from "./kept-jobs.ts";
import type { LeaseGrace } from "./lease-grace.ts";
import { letterHeaders } from "./letter-headers.ts";
import type { QueueChanges } from "./queue-changes.ts";
import { type ReadRecords, readRecord, type TimedRecord } from "./record-range.ts";
import { retainedBytesOf } from "./retained-bytes.ts";
import { hasUnreadableDelay } from "./unread-record.ts";

/** Bytes that dead-lettering a job takes in a log entry, besides the copy of its record. */
const GIVEN_UP = MESSAGE_SETTLED_BYTES + QUEUE_ADVANCED_BYTES;

/** Why a work queue cannot dead-letter jobs, as a machine-readable code. */
export type DeadLetterTrouble =
  | "dead_letter_topic_missing"
  | "dead_letter_refused"
  | "disk_full"
  | "records_damaged"
  | "bucket_unavailable";

/**
 * Outcome of dead-lettering a job. `changed`: nothing was done, because the job has changed, its
 * record is already being read, or the node takes no writes.
 */
export type GivenUp = "done" | "changed" | DeadLetterTrouble;

interface Dependencies {
  readonly replica: Replica;
  readonly changes: QueueChanges;
  readonly grace: LeaseGrace;
  readonly read: ReadRecords;
  readonly rules: RecordRules;
  readonly kept: KeptJobs;
  readonly topics: Pick<TopicChanges, "create">;
}

/** Copies failed jobs to the dead-letter topic of their work queue. */
export class DeadLetters {
  readonly #replica: Replica;
  readonly #changes: QueueChanges;
  readonly #grace: LeaseGrace;
  readonly #read: ReadRecords;
  readonly #rules: RecordRules;
  readonly #kept: KeptJobs;
  readonly #topics: Dependencies["topics"];
  readonly #tuning: BrokerTuning;
  /** The creations of dead-letter topics that are under way, by name. */
  readonly #creating = new Map<string, Promise<unknown>>();
  /** Jobs whose records are being read, to be copied to the dead-letter topic. */
  readonly #reading = new Set<string>();
  readonly #troubles = new Map<number, DeadLetterTrouble>();

  constructor(
    { replica, changes, read, rules, kept, grace, topics }: Dependencies,
    tuning: BrokerTuning,
  ) {
    this.#tuning = tuning;
    this.#topics = topics;
    this.#kept = kept;
    this.#rules = rules;
    this.#replica = replica;
    this.#changes = changes;
    this.#grace = grace;
    this.#read = read;
  }

  /** Why the queue's last attempt to dead-letter a job failed; undefined if it succeeded. */
  troubleOf(queue: Queue): DeadLetterTrouble | undefined {
    return this.#troubles.get(queue.id);
  }

  /** Dead-letters a job, unless its state changes while its record is read. Resolves when the copy is in the log entry being built. */
  giveUp(queue: Queue, job: TrackedJob, failure: JobFailure): Promise<GivenUp> {
    const { partition, offset } = job;
    const name = `${queue.id} ${partition} ${offset}`;
    if (this.#reading.has(name)) return Promise.resolve("changed");
    this.#reading.add(name);
    const end = (outcome: GivenUp): GivenUp => {
      this.#reading.delete(name);
      if (outcome === "done" || outcome === "changed") this.#troubles.delete(queue.id);
      else this.#troubles.set(queue.id, outcome);
      return outcome;
    };
    return readRecord(this.#read, queue.topicId, partition, offset).then(
      (record) => {
        const write = (): GivenUp => end(this.#write(queue, job, record, failure));
        return this.#createTopicOf(queue)?.then(write) ?? write();
      },
      (error: unknown) =>
        end(
          error instanceof ColdFailure && error.isRepairing
            ? "bucket_unavailable"
            : "records_damaged",
        ),
    );
  }

  /** Undefined if the queue's dead-letter topic is not missing. A failure shows as the queue's trouble. */
  #createTopicOf({ id, settings: { deadLetter: name } }: Queue): Promise<unknown> | undefined {
    const { state } = this.#replica;
    if (name === "" || state.byName(name) || !state.queues.byId(id)) return undefined;
    return this.#creating.getOrInsertComputed(name, () =>
      this.#topics.create([lettersTopicOf(name)]).finally(() => this.#creating.delete(name)),
    );
  }

  #write(
    queue: Queue,
    job: TrackedJob,
    record: TimedRecord | undefined,
    failure: JobFailure,
  ): GivenUp {
    const replica = this.#replica;
    const { partition, offset, tag, attempts } = job;
    const present = queue.tracked.find(partition, offset);
    const { settings } = queue;
    const isOver =
      present?.tag !== tag ||
      present.attempts !== attempts ||
      present.isCancelled ||
      // A worker may reject a job only while it holds the lease, which may have expired while the job's record was read.
      (attempts < settings.attemptsMax &&
        !hasUnreadableDelay(present) &&
        this.#grace.withGrace(queue, present).leasedUntilMs <= replica.time.now());
    if (replica.gate.refusal !== undefined || isOver || this.#changes.isBusy(queue, job))
      return "changed";
    const { deadLetter } = settings;
    if (record === undefined) {
      replica.writes.together(GIVEN_UP, () => this.#changes.settle(queue, job, SETTLED.lost));
      return "done";
    }
    if (deadLetter === "") {
      this.#kept.keep(queue, job, failure);
      return "done";
    }
    const topic = replica.state.byName(deadLetter);
    if (topic === undefined || topic.isBeingDeleted || topic.mode !== "sealed")
      return "dead_letter_topic_missing";
    const roomBytes = this.#roomFor(queue, job);
    let trouble: DeadLetterTrouble = "dead_letter_refused";
    // The brief form is for a letter that is too large.
    const brief = { reason: failure.reason.slice(0, BRIEF_REASON_CHARS_MAX) };
    for (const form of [failure, shortened(failure), brief]) {
      const letter = editedRecord(record, letterHeaders(queue, job, record, form));
      if (form !== brief && !fitInUrl(letter.headers)) continue;
      const bytes = Batcher.dataBytes(requestFor(topic.id, 0, letter));
      const refusal =
        settingsRefusal(topic, letter.key, contentBytes(letter)) ?? replica.gate.sizeRefusal(bytes);
      if (refusal !== undefined) continue;
      trouble = "disk_full";
      if (bytes > roomBytes) continue;
      const write = (): void => this.#changes.settle(queue, job, SETTLED.dead);
      copyRecord(replica, this.#rules, topic, letter, { bytes: GIVEN_UP, write });
      if (roomBytes < Infinity) replica.reserve.take(bytes + GIVEN_UP, replica.writes.openIndex);
      return "done";
    }
    return trouble;
  }

  /** The most bytes that the disks have for a job's letter. */
  #roomFor(queue: Queue, job: TrackedJob): number {
    const replica = this.#replica;
    const roomBytes = replica.reserve.bytes;
    if (roomBytes <= 0 || roomBytes === Infinity) return roomBytes;
    const topic = replica.state.byId(queue.topicId);
    const budget = { left: this.#tuning.queueCountedPerStep };
    const isOldest = oldestOffsetOf(queue, job.partition, budget) === job.offset;
    const isRetaining =
      queue.settings.isRetaining &&
      topic !== undefined &&
      retainedBytesOf(replica, topic, job, budget) > 0;
    if (!isRetaining) return 0;
    // Only the oldest job's letter frees anything at once, so the later ones leave it room.
    return isOldest
      ? roomBytes
      : roomBytes - replica.log.writeBytesMax * this.#tuning.oldestLetterShare;
  }
}

/** Keeps both ends of the stack trace: languages differ in which has the cause. */
function shortened({ reason, stackTrace }: JobFailure): JobFailure {
  const half = BRIEF_REASON_CHARS_MAX / 2;
  const isLong = stackTrace !== undefined && stackTrace.length > BRIEF_REASON_CHARS_MAX;
  return {
    reason: reason.slice(0, BRIEF_REASON_CHARS_MAX),
    stackTrace: isLong ? `${stackTrace.slice(0, half)}…${stackTrace.slice(1 - half)}` : stackTrace,
  };
}

/** Measures headers as URL-encoded JSON, the largest form in which a program passes them on. */
const fitInUrl = (headers: Uint8Array = new Uint8Array(0)): boolean =>
  headers.length <= LETTER_HEADERS_BYTES_MAX &&
  encodeURIComponent(JSON.stringify(decodeText(headers))).length <= LETTER_HEADERS_BYTES_MAX;

/** Commands that must share a log entry with another change. `write` adds at most `bytes`. */
export interface Companion {
  readonly bytes: number;
  readonly write: () => void;
}

/**
 * Writes a copy of a record and its companion into one log entry.
 * @param partition The target partition. By default it is chosen by the record's key, or 0 without a key.
 */
export function copyRecord(
  replica: Replica,
  rules: RecordRules,
  topic: Topic,
  record: PlainRecord,
  companion: Companion,
  partition = record.key === undefined
    ? 0
    : choosePartition(record.key, topic.partitions, topic.settings.partitioner),
): void {
  const request = requestFor(topic.id, partition, record);
  rules.prepare(topic, partition, record.traits);
  replica.writes.together(Batcher.dataBytes(request) + companion.bytes, () => {
    rules.append(topic, partition, request);
    companion.write();
  });
}

// Redrive: sends dead letters back to the topics that they came from. The committed offset of one consumer group of the
// dead-letter topic tracks the progress. Each record is written in the same log entry as the offset commit for its dead
// letter.

import { encodeText } from "../../lib/bytes.ts";
import { fail, type Result, succeed } from "../../lib/result.ts";
import { type Refusal, refuse } from "../../model/errors.ts";
import { encodeHeaders } from "../../model/record.ts";
import type { Replica } from "../../replica/mod.ts";
import { noSuchTopic, type Topic } from "../../topics/mod.ts";
import { GroupCommits } from "../group-commits.ts";
import { settled } from "../settled.ts";
import { copyRecord, ORIGIN_HEADERS, readRecord, type StoredRecord } from "./dead-letters.ts";
import type { ReadRecords } from "./unseen.ts";

/** The consumer group whose committed offset tracks which dead letters were sent back to their original topics. */
const GROUP = encodeText("redrive");

/** A request to send dead letters back to their original topics (a redrive). */
export interface RedriveRequest {
  /** Name of the dead-letter topic whose records are sent back to their original topics. */
  readonly topic: string;
  readonly max: number;
  /** Whether the client that requests the redrive may write to a topic. */
  readonly mayWrite: (topic: string) => boolean;
}

/** How many records of a dead-letter topic were sent back to their original topics, and how many were skipped. */
export interface Redriven {
  readonly redriven: number;
  /** Number of records that were skipped because they are not dead letters. */
  readonly skipped: number;
}

/** Sends dead letters back to their original topics, for one redrive request at a time. */
export class Redrive {
  readonly #replica: Replica;
  readonly #groupCommits: GroupCommits;
  readonly #read: ReadRecords;
  #isBusy = false;

  constructor(replica: Replica, groupCommits: GroupCommits, read: ReadRecords) {
    this.#replica = replica;
    this.#groupCommits = groupCommits;
    this.#read = read;
  }

  /** Sends dead letters back to their original topics. Fails with `topic_not_found` if a topic is gone; earlier dead letters stay sent. */
  run(request: RedriveRequest): Promise<Result<Redriven, Refusal>> {
    const from = this.#replica.state.byName(request.topic);
    const refusal =
      this.#replica.gate.refusal ??
      (from === undefined ? noSuchTopic(request.topic) : undefined) ??
      (this.#isBusy ? BUSY : undefined);
    if (refusal !== undefined || from === undefined)
      return Promise.resolve(fail(refusal ?? noSuchTopic(request.topic)));
    this.#isBusy = true;
    return this.#partition(request, from, 0, { redriven: 0, skipped: 0 })
      .then((sent) => (sent.ok ? settled(this.#replica, () => Promise.resolve(sent)) : sent))
      .finally(() => {
        this.#isBusy = false;
      });
  }

  /** Redrives the remaining dead letters of one partition, one by one, and then those of the later partitions. */
  #partition(
    request: RedriveRequest,
    from: Topic,
    partition: number,
    sent: Redriven,
  ): Promise<Result<Redriven, Refusal>> {
    if (partition === from.partitions || sent.redriven + sent.skipped === request.max)
      return Promise.resolve(succeed(sent));
    const committed = this.#groupCommits.committed(from.id, partition, GROUP);
    const offset = Math.max(committed + 1, from.startOffset[partition] ?? 0);
    if (offset >= (from.nextOffset[partition] ?? 0))
      return this.#partition(request, from, partition + 1, sent);
    return readRecord(this.#read, from.id, partition, offset).then((record) => {
      const refusal = this.#replica.gate.refusal ?? this.#replica.gate.diskRefusal;
      if (refusal !== undefined) return fail(refusal);
      const origin = record && originOf(record);
      if (record === undefined || origin === undefined) {
        this.#replica.batcher.open(GroupCommits.bytesOf(GROUP));
        this.#pass(from, partition, offset);
        return this.#partition(request, from, partition, { ...sent, skipped: sent.skipped + 1 });
      }
      const topic = this.#replica.state.byName(origin.topic);
      if (topic?.mode !== "sealed" || topic.isBeingDeleted || !request.mayWrite(origin.topic))
        return fail(noSuchTopic(origin.topic));
      this.#copy(record, topic, origin.partition);
      this.#pass(from, partition, offset);
      return this.#partition(request, from, partition, { ...sent, redriven: sent.redriven + 1 });
    });
  }

  /** Copies a dead letter to its original topic. Reserves space in the same log entry for the offset commit that marks the dead letter as sent. */
  #copy({ key, value, headers }: StoredRecord, topic: Topic, origin: number): void {
    // The dead letter's original topic may have been deleted and recreated with fewer partitions.
    const partition = origin < topic.partitions ? origin : undefined;
    const kept = headers.filter(([name]) => !ORIGIN_HEADERS.includes(name));
    const record = { key, value, headers: kept.length === 0 ? undefined : encodeHeaders(kept) };
    copyRecord(this.#replica, topic, record, GroupCommits.bytesOf(GROUP), partition);
  }

  /** Commits the offset of a processed dead letter, in the open log entry. */
  #pass(from: Topic, partition: number, offset: number): void {
    this.#groupCommits.add(from.id, partition, GROUP, offset);
    this.#replica.writes.wantSubmit();
  }
}

const BUSY = refuse("change_in_progress", "Dead letters are already being sent back");

/** The original topic and partition of a dead letter; undefined when the record is not a dead letter. */
function originOf({
  headers,
}: StoredRecord): { readonly topic: string; readonly partition: number } | undefined {
  const of = new Map(headers);
  const topic = of.get("origin_topic");
  const partition = Number(of.get("origin_partition"));
  return topic === undefined || !Number.isInteger(partition) ? undefined : { topic, partition };
}

// Discards the waiting jobs of a work queue, and cancels leased ones: all, or those with a key or a place. It finds them in the topic. Only a held message can be
// settled, so the queue first holds the jobs up to them, and opens their gatherer.

import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { type HeldMessage, hasMark, MARK } from "../../../base/model/queue.ts";
import {
  HELD,
  MESSAGE_HELD_BYTES,
  MESSAGE_SETTLED_BYTES,
  SETTLED,
} from "../../../base/model/queue-codec.ts";
import type { RecordCursor } from "../../../base/model/record.ts";
import type { Replica, Term } from "../../replica/mod.ts";
import type { Queue, Topic } from "../../topics/mod.ts";
import type { PartitionOffset } from "../groups/group-changes.ts";
import type { RecordBatch } from "../record-batch.ts";
import type { BrokerTuning } from "../tuning.ts";
import { type Stretch, stretchOf } from "./batch-records.ts";
import type { HandOut } from "./hand-out.ts";
import type { Gathering } from "./key-backlog.ts";
import type { QueueChanges } from "./queue-changes.ts";
import { keyHashOf, type ReadRecords } from "./unseen.ts";
import { noSuchQueue } from "./worker-lines.ts";

/** Which jobs to discard: those that have the key and the place, as far as these are given. */
export interface Unwanted {
  readonly key: Uint8Array | undefined;
  readonly place: PartitionOffset | undefined;
  readonly max: number;
}

/** Which of the unsettled jobs a discard takes. */
export type Unsettled = "waiting" | "leased" | "unsettled";

/** What a discard has done. */
export interface Discarded {
  discarded: number;
  /** Number of such jobs that stay, because a worker has them. */
  leased: number;
  /** Number of leased jobs that are discarded when their lease ends. */
  cancelled: number;
  /** Whether it has stopped at its limit. */
  more: boolean;
}

interface Parts {
  readonly replica: Replica;
  readonly changes: QueueChanges;
  readonly handOut: HandOut;
  readonly gathering: Gathering;
  readonly read: ReadRecords;
}

/** A discard in progress. */
interface Run extends Unwanted {
  readonly queue: Queue;
  readonly topic: Topic;
  readonly term: Term;
  readonly result: Discarded;
  readonly state: Unsettled;
}

/** The offset at which a partition's search goes on. */
type Step = Promise<Result<number, Refusal>>;

/** Runs one discard of a queue at a time. */
export class Discard {
  readonly #parts: Parts;
  readonly #tuning: BrokerTuning;
  readonly #running = new Set<Queue>();

  constructor(parts: Parts, tuning: BrokerTuning) {
    this.#parts = parts;
    this.#tuning = tuning;
  }

  /** If it fails, the earlier jobs stay discarded. */
  run(
    queue: Queue,
    topic: Topic,
    unwanted: Unwanted,
    state: Unsettled,
  ): Promise<Result<Discarded, Refusal>> {
    if (this.#running.has(queue)) return Promise.resolve(fail(BUSY));
    this.#running.add(queue);
    const term = this.#parts.replica.leadership.term();
    const result = { discarded: 0, leased: 0, cancelled: 0, more: false };
    const task = this.#run({ ...unwanted, queue, topic, term, result, state });
    return term.outcomeOf(task).finally(() => this.#running.delete(queue));
  }

  async #run(run: Run): Promise<Result<Discarded, Refusal>> {
    const { term, topic, place, result } = run;
    await term.settled();
    // Jobs that are written from now on stay.
    const ends = Array.from(topic.nextOffset, (end, at) =>
      run.state === "leased" ? run.queue.nextOf(at) : end,
    );
    for (const [partition, written] of ends.entries()) {
      if ((place?.partition ?? partition) !== partition) continue;
      const end = Math.min(written, (place?.offset ?? Infinity) + 1);
      for (let offset = place?.offset ?? 0; offset < end && !result.more; ) {
        const step = await term.after(this.#step(run, partition, offset, end));
        await term.settled();
        if (!step.ok) return step;
        offset = step.value;
      }
    }
    return succeed(result);
  }

  #refusal({ queue, topic }: Run): Refusal | undefined {
    const { gate, state } = this.#parts.replica;
    const isGone = state.queues.byId(queue.id) !== queue || topic.isBeingDeleted;
    return gate.refusal ?? (isGone ? noSuchQueue(topic.name, queue.group) : undefined);
  }

  /** Handles the records of one read. */
  async #step(run: Run, partition: number, from: number, end: number): Step {
    const refusal = this.#refusal(run);
    if (refusal !== undefined) return fail(refusal);
    const first = this.#firstUnsettled(run, partition, from);
    if (first >= end) return succeed(end);
    const { term } = run;
    const { offsets, records, to } = await term.after(this.#read(run, partition, first, end));
    const late = this.#refusal(run);
    if (late !== undefined) return fail(late);
    const last = offsets[records.findLastIndex((keyHash) => keyHash !== undefined)] ?? 0;
    for (const [i, keyHash] of records.entries()) {
      const job = { partition, offset: offsets[i] ?? 0 };
      const wait = keyHash === undefined ? undefined : this.#discard(run, job, keyHash, last);
      if (wait !== undefined)
        return wait.then((refused) => (refused ? fail(refused) : succeed(job.offset)));
    }
    return succeed(to);
  }

  /** Skips what is settled or deleted. Gathered records are skipped too: their gatherer comes first, and holds them again. */
  #firstUnsettled({ queue, topic, place }: Run, partition: number, from: number): number {
    const offset = Math.max(from, topic.startOffset[partition] ?? 0);
    const next = queue.nextOf(partition);
    if (place !== undefined || offset >= next) return offset;
    const looks = { left: this.#tuning.queueCountedPerStep };
    const held = queue.messages.offsetsOf(partition);
    return Math.min(next, held.seek(Math.max(offset, held.oldest(looks)), next, looks));
  }

  /** The hash of the key of each unwanted record, and undefined for the others. */
  #read(
    { queue, key }: Run,
    partition: number,
    offset: number,
    end: number,
  ): Promise<Stretch<number | undefined>> {
    const judge = ({ bytes, keyStart, keyEnd }: RecordCursor): number | undefined => {
      const own = keyStart < 0 ? undefined : bytes.subarray(keyStart, keyEnd);
      const isUnwanted = key === undefined || (own !== undefined && Buffer.compare(key, own) === 0);
      return isUnwanted ? keyHashOf(queue, own) : undefined;
    };
    const take = (batch: RecordBatch) => stretchOf(batch, offset, end, judge);
    const maxRecords = Math.min(this.#tuning.queueReadAheadMax, end - offset);
    const maxBytes = this.#tuning.queueReadAheadBytes;
    const batch = this.#parts.read({
      topicId: queue.topicId,
      partition,
      offset,
      maxRecords,
      maxBytes,
    });
    return batch instanceof Promise ? batch.then(take) : Promise.resolve(take(batch));
  }

  /**
   * Discards a job if it waits. Returns a promise if the search must come back to it.
   * @param last The last unwanted job of the same read.
   */
  #discard(
    run: Run,
    job: PartitionOffset,
    keyHash: number,
    last: number,
  ): Promise<Refusal | undefined> | undefined {
    const { changes, gathering, handOut, replica } = this.#parts;
    const { queue, topic, result } = run;
    const { partition, offset } = job;
    const again = (work?: Promise<void>) => Promise.resolve(work).then(() => undefined);
    const ahead = offset - changes.positionOf(queue, partition).nextOffset;
    if (
      ahead >= 0 &&
      changes.roomFor(queue) <= Math.min(ahead, offset - (topic.startOffset[partition] ?? 0))
    )
      return Promise.resolve(TOO_FAR);
    if (ahead >= 0) return again(handOut.pass(queue, topic, partition, last + 1));
    if (offset >= queue.nextOf(partition) || changes.isBusy(queue, job)) return again();
    const message = queue.messages.find(partition, offset);
    const isLeased = (message?.leasedUntilMs ?? 0) > replica.writes.entryMs;
    if (run.state === "leased" && !isLeased) return undefined;
    const gatherer = changes.gathererOf(queue, partition, keyHash);
    if (gatherer?.offset === offset) return again(gathering.open(queue, gatherer));
    if (gatherer !== undefined && gatherer.offset < offset && message === undefined)
      return changes.roomFor(queue) > 0
        ? again(gathering.open(queue, gatherer))
        : Promise.resolve(TOO_FAR);
    if (message === undefined) return undefined;
    if (isLeased && run.state === "waiting") result.leased += 1;
    else if (hasMark(message, MARK.cancelled)) return undefined;
    else if (result.discarded + result.cancelled === run.max) result.more = true;
    else if (isLeased) this.#cancel(run, message);
    else {
      // Without its tag, a worker whose lease has expired is not told that its acknowledgement counted.
      replica.writes.together(MESSAGE_SETTLED_BYTES, () =>
        changes.settle(queue, { ...job, tag: 0 }, SETTLED.discarded),
      );
      result.discarded += 1;
    }
    return result.more ? again() : undefined;
  }

  #cancel({ queue, result }: Run, message: HeldMessage): void {
    const { replica, changes } = this.#parts;
    const marks = (message.marks ?? 0) | MARK.cancelled;
    const cancelled = { ...message, marks, readyMs: message.leasedUntilMs };
    replica.writes.together(MESSAGE_HELD_BYTES, () => changes.hold(queue, cancelled, HELD.again));
    result.cancelled += 1;
  }
}

const BUSY = refuse("change_in_progress", "Jobs of this queue are already being discarded");
const TOO_FAR = refuse(
  "limit_exceeded",
  "More jobs wait before the next such job than the queue can hold: repeat the request when workers have settled some",
  { limit: "queue_messages" },
);

// Restores the work queues of a topic. Each is paused before the first record is stored, and resumed only when its settled
// jobs are discarded. So no worker gets a finished job, wherever the command is interrupted, and each step can be repeated.
//
// A discard cannot be undone, so the command changes only a queue that it creates, or one whose topic it is still filling.

import { hash32 } from "../../base/lib/codecs/checksum.ts";
import { shownSettings } from "../../base/model/shown-queue.ts";
import type { StoredRecord } from "../../engine/log/mod.ts";
import type { Queue } from "../../engine/topics/mod.ts";
import type * as Wire from "../../server/http/schemas/reply-types.ts";
import { groupPath } from "./commands/lookups.ts";
import { type DeadLetters, headerOf } from "./restore-letters.ts";
import { inParallel, type RestoreTarget, unlessMissing } from "./restore-target.ts";

const DISCARDED_MAX = 10_000;
const PLACES_SHOWN_MAX = 10;

/** Consecutive offsets of the restored topic. */
interface Range {
  readonly from: number;
  to: number;
}

/** Jobs that do not come back as they were: their number, and the first places. */
class Tally {
  count = 0;
  readonly #places: string[] = [];

  add(partition: number, offset: number): void {
    if (this.count++ < PLACES_SHOWN_MAX) this.#places.push(`${partition}:${offset}`);
  }

  get places(): string {
    return `${this.#places.join(", ")}${this.count > PLACES_SHOWN_MAX ? ", …" : ""}`;
  }
}

/** The restore of one queue. */
export class QueueRestore {
  readonly letters: DeadLetters;
  readonly #queue: Queue;
  readonly #target: RestoreTarget;
  readonly #path: string;
  /** By partition. */
  readonly #settled = new Map<number, Range[]>();
  readonly #dead = new Tally();
  readonly #early = new Tally();
  /** `refused`: the queue is left as it is. */
  #stage: "paused" | "refused" = "paused";

  /** @param queue Its state in the backup. */
  constructor(queue: Queue, letters: DeadLetters, target: RestoreTarget) {
    this.letters = letters;
    this.#queue = queue;
    this.#target = target;
    this.#path = groupPath(target.topic, queue.group);
  }

  /**
   * Creates the queue unless a worker or an earlier run has, and pauses it.
   * @param hasRecords Whether an earlier run has stored all records.
   * @param wasInterrupted Whether an earlier run has not ended. Only then is a paused queue beside all records its own.
   */
  async open(hasRecords: boolean, wasInterrupted: boolean): Promise<void> {
    const { ask, put, topic, leftOut } = this.#target;
    const { settings, topicName, group } = this.#queue;
    const { paused: _paused, paused_keys: _keys, ...shown } = shownSettings(settings);
    const hasOwnLetters = settings.deadLetter === `${topicName}.dead` && topic !== topicName;
    const body = { ...shown, ...(hasOwnLetters && { dead_letter: undefined }) };
    const isOpen = await this.#target.attempt(`the queue ${group}`, async () => {
      const found = await ask<{ readonly paused?: boolean }>(this.#path).catch(unlessMissing);
      const isNew = found?.paused === undefined;
      if (!isNew && hasRecords && !(wasInterrupted && found.paused)) {
        this.#stage = "refused";
        leftOut.push(
          `the queue ${group}: it exists, and the topic had all records before. Unless an earlier run has completed it, stop its workers, delete it and run the command again`,
        );
        return;
      }
      await this.#target.begin();
      if (isNew) await put(this.#path, body);
      await ask(`${this.#path}/pause`, {});
      // Only then can an earlier run have discarded jobs, which count as done.
      if (!isNew && hasRecords) return;
      // Dead jobs prove nothing: a queue also counts the letters of its predecessor.
      const { leased, done } = await ask<Wire.ListedQueue>(this.#path);
      if (leased + done > 0)
        leftOut.push(
          `the pause of the queue ${group}: workers have got ${leased + done} jobs before it, which may have been finished in the backup`,
        );
    });
    if (!isOpen) this.#stage = "refused";
  }

  /** Notes what has become of a record's job. @param offset The record's offset in the restored topic. */
  take(record: StoredRecord, offset: number): void {
    const { partition } = record;
    const job = this.#queue.tracked.find(partition, record.offset);
    if (this.#queue.dead.find(partition, record.offset)) this.#dead.add(partition, offset);
    if (isUnfinished(this.#queue, record)) {
      // The delay of a job that was never leased is in its record.
      if (job?.tag && job.leasedUntilMs === 0 && job.readyMs > Date.now())
        this.#early.add(partition, offset);
      return;
    }
    const ranges = this.#settled.getOrInsertComputed(partition, () => []);
    const last = ranges.at(-1);
    if (last?.to === offset) last.to += 1;
    else ranges.push({ from: offset, to: offset + 1 });
  }

  /** Discards the settled jobs, once all records are stored. Returns whether the queue is complete. */
  async settle(): Promise<boolean> {
    const { group, settings } = this.#queue;
    const { leftOut, ask } = this.#target;
    if (this.#stage === "refused") return false;
    const isSettled = await this.#target.attempt(
      `the settled jobs of the queue ${group}, which stays paused`,
      async () => {
        for (const [partition, ranges] of this.#settled) await this.#discard(partition, ranges);
        for (const key of settings.pausedKeys ?? [])
          await ask(`${this.#path}/pause`, { key_b64: key });
      },
    );
    const [dead, early] = [this.#dead, this.#early];
    if (dead.count > 0)
      leftOut.push(
        `${dead.count} dead jobs that the queue ${group} kept: no redrive finds them. Their records are at ${dead.places}`,
      );
    if (early.count > 0)
      leftOut.push(
        `the wait of ${early.count} jobs of the queue ${group} for their next attempt: they are due at once. Their records are at ${early.places}`,
      );
    if (!isSettled) this.#stage = "refused";
    return isSettled;
  }

  /** Lets workers have the jobs of a complete queue, unless it was paused in the backup. */
  async resume(): Promise<void> {
    if (this.#stage === "paused" && !this.#queue.settings.isPaused)
      await this.#target.ask(`${this.#path}/resume`, {});
  }

  async #discard(partition: number, ranges: readonly Range[]): Promise<void> {
    const discard = (body: object): Promise<Wire.Discarded> =>
      this.#target.ask(`${this.#path}/discard`, { state: "unsettled", ...body });
    // A request takes either all jobs below an offset, or one job.
    const end = ranges[0]?.from === 0 ? ranges[0].to : 0;
    const ends = [...new Array<number>(partition).fill(0), end];
    for (let hasMore = end > 0; hasMore; )
      hasMore = (await discard({ all: true, end_offsets: ends, limit: DISCARDED_MAX })).more;
    await inParallel(offsetsIn(ranges.slice(end > 0 ? 1 : 0)), (offset) =>
      discard({ partition, offset }),
    );
  }
}

function* offsetsIn(ranges: readonly Range[]): Generator<number> {
  for (const { from, to } of ranges) for (let offset = from; offset < to; offset++) yield offset;
}

/** Whether a queue would still have run the job of a record. */
function isUnfinished(queue: Queue, record: StoredRecord): boolean {
  const { partition, offset, key } = record;
  if (queue.cancelMarks.has(partition, offset)) return false;
  const job = queue.tracked.find(partition, offset);
  if (job !== undefined) return !job.isCancelled;
  if (isCopyForOther(queue, record)) return false;
  if (offset >= queue.nextOf(partition)) return true;
  // The head of a key's backlog stands for the later jobs of its key.
  if (!queue.settings.isOrderedByKey || key === undefined) return false;
  return offset > (queue.tracked.backlogHeadOf(partition, hash32(key) || 1)?.offset ?? offset);
}

/** A redrive addresses its copy of a job by the record's place, which a restore may change. */
function isCopyForOther({ topicName, group }: Queue, record: StoredRecord): boolean {
  if (headerOf(record, "redriven_offset") !== `${record.offset}`) return false;
  const [to, place] = [headerOf(record, "redriven_to"), `${topicName}/${record.partition}/`];
  return to.startsWith(place) && to !== place + group;
}

// Restores the work queues of a topic. Each is paused before the first record is stored, and resumed only when its settled
// jobs are discarded. So no worker gets a finished job, wherever the command is interrupted, and each step can be repeated.
//
// A queue that is running when the topic has all records may be from an earlier run or from anybody else. It gets the same
// discards, and what they find shows which it was.

import { hash32 } from "../../base/lib/codecs/checksum.ts";
import { shownSettings } from "../../base/model/shown-queue.ts";
import type { StoredRecord } from "../../engine/log/mod.ts";
import type { Queue } from "../../engine/topics/mod.ts";
import type * as Wire from "../../server/http/schemas/reply-types.ts";
import { groupPath } from "./commands/lookups.ts";
import { type DeadLetters, headerOf, type JobPlace } from "./restore-letters.ts";
import { inParallel, type RestoreTarget } from "./restore-target.ts";
import { refusalOf } from "./sender.ts";

const DISCARDED_MAX = 10_000;
const PLACES_SHOWN_MAX = 10;
/** The counts of a queue that together cover every job that it has had and that nobody has discarded. */
const COUNTS = ["ready", "leased", "delayed", "done", "merged", "dead", "forgotten"] as const;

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
  /** The places of dead jobs that are not discarded, because a redrive may have brought them back since an earlier run. */
  #spared: ReadonlySet<string> = new Set();
  readonly #sparedJobs: JobPlace[] = [];
  #unfinishedCount = 0;
  #discardedCount = 0;
  #wasFound = false;
  /** `running`: workers have had the queue with all records, and it is not paused now. */
  #stage: "paused" | "running" | "refused" = "paused";

  /** @param queue Its state in the backup. */
  constructor(queue: Queue, letters: DeadLetters, target: RestoreTarget) {
    this.letters = letters;
    this.#queue = queue;
    this.#target = target;
    this.#path = groupPath(target.topic, queue.group);
  }

  /**
   * Creates the queue unless a worker or an earlier run has, and pauses it unless it is running with all records.
   * @param hasRecords Whether an earlier run has stored all records.
   */
  async open(hasRecords: boolean): Promise<void> {
    const { ask, put, topic } = this.#target;
    const { settings, topicName, group } = this.#queue;
    const { paused: _paused, paused_keys: _keys, ...shown } = shownSettings(settings);
    const hasOwnLetters = settings.deadLetter === `${topicName}.dead` && topic !== topicName;
    const body = { ...shown, ...(hasOwnLetters && { dead_letter: undefined }) };
    const isOpen = await this.#target.attempt(`the queue ${group}`, async () => {
      const found = await ask<{ readonly paused?: boolean }>(this.#path).catch((error: unknown) =>
        /not_found$/.test(String(refusalOf(error)["error"])) ? undefined : Promise.reject(error),
      );
      if (found?.paused === undefined) await put(this.#path, body);
      else this.#wasFound = true;
      const isRunning = hasRecords && found?.paused === false;
      if (isRunning || (hasRecords && this.#wasFound && settings.isPaused))
        this.#spared = new Set(this.letters.places.map(nameOf));
      // After a pause and an interruption, the next run would not spare the redriven jobs.
      if (isRunning) this.#stage = "running";
      if (!isRunning || settings.isPaused) await ask(`${this.#path}/pause`, {});
    });
    if (!isOpen) this.#stage = "refused";
  }

  /** Notes what has become of a record's job. @param offset The record's offset in the restored topic. */
  take(record: StoredRecord, offset: number): void {
    const { partition } = record;
    const job = this.#queue.tracked.find(partition, record.offset);
    if (this.#queue.dead.find(partition, record.offset)) this.#dead.add(partition, offset);
    if (isUnfinished(this.#queue, record)) {
      this.#unfinishedCount += 1;
      // The delay of a job that was never leased is in its record.
      if (job?.tag && job.leasedUntilMs === 0 && job.readyMs > Date.now())
        this.#early.add(partition, offset);
      return;
    }
    if (this.#spared.size > 0 && this.#spared.has(nameOf({ partition, offset }))) {
      this.#sparedJobs.push({ partition, offset });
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
      `the settled jobs of the queue ${group}${this.#stage === "paused" ? ", which stays paused" : ""}`,
      async () => {
        for (const [partition, ranges] of this.#settled) await this.#discard(partition, ranges);
        for (const key of settings.pausedKeys ?? [])
          await ask(`${this.#path}/pause`, { key_b64: key });
        if (this.#wasFound) await this.#compare();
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

  /** Names how a queue that this run has not created differs from the backup. */
  async #compare(): Promise<void> {
    const { group } = this.#queue;
    const { leftOut, ask } = this.#target;
    if (this.#stage === "running" && this.#discardedCount > 0)
      leftOut.push(
        `the pause of the queue ${group}: it was running with ${this.#discardedCount} jobs that were settled in the backup. They are discarded now, but workers may have run some jobs again`,
      );
    const revived = new Tally();
    await inParallel(this.#sparedJobs.values(), async ({ partition, offset }) => {
      const { state } = await ask<{ state: string }>(`${this.#path}/jobs/${partition}/${offset}`);
      if (state !== "settled" && state !== "dead") revived.add(partition, offset);
    });
    if (revived.count > 0)
      leftOut.push(
        `the end of ${revived.count} jobs of the queue ${group} that were dead in the backup: they stay unfinished, because a redrive may have brought them back. Their records are at ${revived.places}`,
      );
    // A queue that was created with `"from":"latest"` has passed its jobs without counting them.
    const counts = await ask<Readonly<Record<(typeof COUNTS)[number], number>>>(this.#path);
    const lacking = COUNTS.reduce((rest, name) => rest - counts[name], this.#unfinishedCount);
    if (lacking > 0)
      leftOut.push(
        `${lacking} unfinished jobs of the queue ${group}: it neither has them nor counts them as done. Unless they have run, delete the queue and run the command again`,
      );
  }

  async #discard(partition: number, ranges: readonly Range[]): Promise<void> {
    const discard = async (jobs: object): Promise<Wire.Discarded> => {
      const body = { state: "unsettled", ...jobs };
      const reply = await this.#target.ask<Wire.Discarded>(`${this.#path}/discard`, body);
      this.#discardedCount += reply.discarded + reply.cancelled;
      return reply;
    };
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

const nameOf = ({ partition, offset }: JobPlace): string => `${partition}:${offset}`;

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

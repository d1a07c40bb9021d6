// Counts the dead jobs whose letters are deleted, as by retention. The log does not say whose letters those were, so the leader
// counts the ones that are left. It remembers only finished counts, and takes every other letter to exist. This is not
// replicated state.

import { DamagedRecords } from "../../../base/lib/fatal.ts";
import type { QueueSettings } from "../../../base/model/queue.ts";
import type { Replica } from "../../replica/mod.ts";
import type { Queue } from "../../topics/mod.ts";
import type { PartitionOffset } from "../groups/group-changes.ts";
import type { FoundJobs, JobSearch } from "./job-search.ts";

/** After a count, its queue rests this many times as long. */
const REST_FACTOR = 20;

/** A number of deleted letters, and what it was counted under. */
interface Tally {
  readonly settings: QueueSettings;
  readonly topicId: number;
  readonly start: number;
  deleted: number;
}

/** A count in progress. Its tally falls with each letter before `ends`. */
interface Count {
  readonly tally: Tally;
  readonly queue: Queue;
  readonly ends: readonly number[];
  readonly redriven: number;
  readonly beganMs: number;
  /** Undefined during a read. */
  from: PartitionOffset | undefined;
}

const sum = (offsets: ArrayLike<number>): number =>
  Array.from(offsets).reduce((all, one) => all + one, 0);
/** The letters that a queue has written and not got back. */
const writtenOf = (queue: Queue): number =>
  Math.max(0, queue.total("deadCount") - queue.total("redrivenCount") - queue.dead.size);

/** Counts for one queue at a time, with one read per tick. */
export class DeletedLetters {
  readonly #replica: Replica;
  readonly #search: JobSearch;
  readonly #tallies = new WeakMap<Queue, Readonly<Tally>>();
  readonly #againMs = new WeakMap<Queue, number>();
  readonly #wanted = new Set<Queue>();
  #count: Count | undefined;

  constructor(replica: Replica, search: JobSearch) {
    this.#replica = replica;
    this.#search = search;
    replica.leadership.onEnd(() => {
      this.#wanted.clear();
      this.#count = undefined;
    });
  }

  /** The number as far as it is known. Asks for a count if letters may have been deleted since the last. */
  of(queue: Queue): number {
    const { state, clock, isLeading } = this.#replica;
    const written = queue.settings.deadLetter === "" || !isLeading ? 0 : writtenOf(queue);
    const topic = state.byName(queue.settings.deadLetter);
    if (written === 0 || topic?.mode !== "sealed") return written;
    const start = sum(topic.startOffset);
    const last = this.#tallies.get(queue);
    const tally = last?.topicId === topic.id ? last : undefined;
    const isCurrent = tally?.start === start && tally.settings === queue.settings;
    const isRested = clock.monotonicMs() >= (this.#againMs.get(queue) ?? -Infinity);
    if (!isCurrent && isRested && this.#count?.queue !== queue) this.#wanted.add(queue);
    const least = written - (sum(topic.reservedOffset) - start);
    return Math.min(written, Math.max(0, least, tally?.deleted ?? 0));
  }

  tick(): void {
    this.#count ??= this.#begin();
    const [count, from] = [this.#count, this.#count?.from];
    if (count === undefined || from === undefined) return;
    count.from = undefined;
    void this.#search.dead(count.queue, from).then(
      (found) => this.#take(count, found),
      (error: unknown) => {
        if (!(error instanceof DamagedRecords)) throw error;
        this.#end(count, false);
      },
    );
  }

  #begin(): Count | undefined {
    const [[queue], { state, clock }] = [this.#wanted, this.#replica];
    if (queue === undefined) return undefined;
    this.#wanted.delete(queue);
    const topic = state.byName(queue.settings.deadLetter);
    // Letters behind an open transaction count as written, and cannot be read yet.
    if (topic === undefined || sum(topic.reservedOffset) > sum(topic.nextOffset)) return undefined;
    return {
      queue,
      tally: {
        settings: queue.settings,
        topicId: topic.id,
        start: sum(topic.startOffset),
        deleted: writtenOf(queue),
      },
      ends: Array.from(topic.nextOffset),
      redriven: queue.total("redrivenCount"),
      beganMs: clock.monotonicMs(),
      from: { partition: 0, offset: 0 },
    };
  }

  #take(count: Count, { jobs, next, unreadable = 0 }: FoundJobs): void {
    const { queue, tally, ends } = count;
    const isOld = ({ partition, offset }: PartitionOffset): boolean =>
      offset < (ends[partition] ?? 0);
    tally.deleted -= unreadable + jobs.filter(({ letter }) => letter && isOld(letter)).length;
    // A letter would look deleted if it was sent back meanwhile, or if the queue has turned to another topic.
    if (count.redriven !== queue.total("redrivenCount") || tally.settings !== queue.settings)
      this.#end(count, false);
    else if (next === undefined || tally.deleted <= 0) this.#end(count, true);
    else count.from = isOld(next) ? next : { partition: next.partition + 1, offset: 0 };
  }

  #end(count: Count, isValid: boolean): void {
    if (this.#count !== count) return;
    this.#count = undefined;
    const nowMs = this.#replica.clock.monotonicMs();
    this.#againMs.set(count.queue, nowMs + REST_FACTOR * (nowMs - count.beganMs));
    if (isValid) this.#tallies.set(count.queue, count.tally);
  }
}

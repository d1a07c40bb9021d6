// Counts the dead jobs whose letters are deleted, as by retention. The log does not say whose letters those were, so the leader
// counts the ones that are left. This is not replicated state.

import { DamagedRecords } from "../../../base/lib/fatal.ts";
import type { Replica } from "../../replica/mod.ts";
import type { Queue, Topic } from "../../topics/mod.ts";
import type { PartitionOffset } from "../groups/group-changes.ts";
import type { FoundJobs, JobSearch } from "./job-search.ts";

/** After a count, its queue rests this many times as long. */
const REST_FACTOR = 20;

/** The last count of a queue. `stamp` names the dead-letter topic and its start. */
interface Known {
  stamp: string;
  deleted: number;
  againMs: number;
}

/** A count in progress. `deleted` falls with each letter before `ends`. */
interface Count extends Omit<Known, "againMs"> {
  readonly queue: Queue;
  readonly ends: readonly number[];
  readonly redriven: number;
  readonly beganMs: number;
  /** Undefined during a read. */
  from: PartitionOffset | undefined;
}

const sum = (offsets: ArrayLike<number>): number =>
  Array.from(offsets).reduce((all, one) => all + one, 0);
const stampOf = ({ id, startOffset }: Topic): string => `${id} ${sum(startOffset)}`;
/** The letters that a queue has written and not got back. */
const writtenOf = (queue: Queue): number =>
  Math.max(0, queue.total("deadCount") - queue.total("redrivenCount") - queue.dead.size);

/** Counts for one queue at a time, with one read per tick. */
export class DeletedLetters {
  readonly #replica: Replica;
  readonly #search: JobSearch;
  readonly #known = new WeakMap<Queue, Known>();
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
    const least = written - sum(topic.reservedOffset) + sum(topic.startOffset);
    const known = this.#known.getOrInsert(queue, { stamp: "", deleted: 0, againMs: -Infinity });
    const isStale = known.stamp !== stampOf(topic) && clock.monotonicMs() >= known.againMs;
    if (isStale && this.#count?.queue !== queue) this.#wanted.add(queue);
    known.deleted = Math.min(written, Math.max(least, known.deleted));
    return known.deleted;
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
      stamp: stampOf(topic),
      deleted: writtenOf(queue),
      ends: Array.from(topic.nextOffset),
      redriven: queue.total("redrivenCount"),
      beganMs: clock.monotonicMs(),
      from: { partition: 0, offset: 0 },
    };
  }

  #take(count: Count, { jobs, next }: FoundJobs): void {
    const isOld = ({ partition, offset }: PartitionOffset): boolean =>
      offset < (count.ends[partition] ?? 0);
    count.deleted -= jobs.filter(({ letter }) => letter && isOld(letter)).length;
    // A letter that was sent back meanwhile would look deleted.
    if (next === undefined || count.deleted <= 0)
      this.#end(count, count.redriven === count.queue.total("redrivenCount"));
    else count.from = isOld(next) ? next : { partition: next.partition + 1, offset: 0 };
  }

  #end(count: Count, isValid: boolean): void {
    if (this.#count !== count) return;
    this.#count = undefined;
    const nowMs = this.#replica.clock.monotonicMs();
    const { stamp = "", deleted = 0 } = (isValid ? count : this.#known.get(count.queue)) ?? {};
    const againMs = nowMs + REST_FACTOR * (nowMs - count.beganMs);
    this.#known.set(count.queue, { stamp, deleted: Math.max(0, deleted), againMs });
  }
}

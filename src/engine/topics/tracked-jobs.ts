// The tracked jobs of one work queue. Each is in the heap of its state, and moves on as time passes, so the sizes of the
// heaps are the queue's counts.
//
// In a queue that is ordered by key, only the first job of a key's chain is in a heap. When it is settled, the next one follows.

import { PrintSum } from "../../base/lib/codecs/checksum.ts";
import { DeadlineHeap } from "../../base/lib/collections/deadline-heap.ts";
import type { TrackedJob } from "../../base/model/queue.ts";
import { printJob } from "../../base/model/queue-codec.ts";
import { type JobTable, NONE, NOWHERE } from "./job-table.ts";
import { OffsetBuckets } from "./offset-buckets.ts";

/** The tracked jobs of one work queue. Which heap a job is in is not replicated state. */
export class TrackedJobs {
  readonly #table: JobTable;
  readonly #queueId: number;
  /** Jobs with a lease, by its end. */
  readonly #leased: DeadlineHeap;
  /** Jobs that wait for their time, and those whose time has come, both by that time. */
  readonly #waiting: DeadlineHeap;
  readonly #due: DeadlineHeap;
  /** Jobs that can run and have never waited for a time: a heap by offset for each partition that has any. */
  readonly #fresh = new Map<number, DeadlineHeap>();
  /** Jobs that lease requests skip, by the time until which they do. */
  readonly #hidden: DeadlineHeap;
  /** The sum of the fingerprints of the queue's unsettled jobs, for the state hash. */
  readonly sum = new PrintSum();
  readonly #buckets: OffsetBuckets[] = [];
  /** The offset of the head of each key's backlog, by partition and hash of the key. */
  readonly #backlogHeads = new Map<string, number>();
  /** Number of the queue's tracked jobs, and of the followers of all heads among them. */
  size = 0;
  followerCount = 0;
  /** Called when a key has got its first job, or has lost its last one. */
  onKeyChange: (partition: number, keyHash: number) => void = () => undefined;
  /** The jobs that are discarded when their lease ends, by partition and offset. */
  readonly cancelled = new Map<string, TrackedJob>();
  #isDeleted = false;

  constructor(table: JobTable, queueId: number) {
    this.#table = table;
    this.#queueId = queueId;
    this.#leased = this.#newHeap();
    this.#waiting = this.#newHeap();
    this.#due = this.#newHeap();
    this.#hidden = this.#newHeap();
  }

  readonly #newHeap = (): DeadlineHeap =>
    new DeadlineHeap(this.#table.tuning.queueHeapMin, this.#table.placed);

  get #heaps(): readonly DeadlineHeap[] {
    return [this.#waiting, this.#due, ...this.#fresh.values(), this.#hidden, this.#leased];
  }

  /** Finds a tracked job; undefined if there is none, or if the queue was deleted. */
  find(partition: number, offset: number): TrackedJob | undefined {
    const address = this.#isDeleted ? NONE : this.#table.find(this.#queueId, partition, offset);
    return address < 0 ? undefined : this.#table.read(address);
  }

  /** Whether the work queue has an unsettled job with this record key in the partition. */
  hasKey(partition: number, keyHash: number): boolean {
    return keyHash !== 0 && this.#table.lastOfKey(this.#queueId, partition, keyHash) >= 0;
  }

  /** The job of a key that is leased, or is the next to be. */
  firstOfKey(partition: number, keyHash: number): TrackedJob | undefined {
    const last = this.#table.lastOfKey(this.#queueId, partition, keyHash);
    return last < 0 ? undefined : this.#table.read(this.#table.nextOf(last));
  }

  /** The first `max` jobs of a key. */
  ofKey(partition: number, keyHash: number, max: number): TrackedJob[] {
    const table = this.#table;
    const last = table.lastOfKey(this.#queueId, partition, keyHash);
    const jobs: TrackedJob[] = [];
    for (let at = last; at >= 0 && jobs.length < max; at = at === last ? NONE : at) {
      at = table.nextOf(at);
      jobs.push(table.read(at));
    }
    return jobs;
  }

  /** The offsets of a key's jobs, in the order in which they will run. The queue must not change meanwhile. */
  *offsetsOfKey(partition: number, keyHash: number): Generator<number> {
    const table = this.#table;
    const last = table.lastOfKey(this.#queueId, partition, keyHash);
    for (let at = last; at >= 0; at = at === last ? NONE : at) {
      at = table.nextOf(at);
      yield table.read(at).offset;
    }
  }

  /** Up to `max` jobs with a lease, which may have just ended, after the first `skipped` in no particular order. */
  leases(skipped: number, max: number): readonly TrackedJob[] {
    const length = Math.min(max, this.#leased.size - skipped);
    return Array.from({ length }, (_, i) => this.#table.read(this.#leased.addressAt(skipped + i)));
  }

  /** Number of the leases that `advance` has not ended. */
  get leaseCount(): number {
    return this.#leased.size;
  }

  /** Whether a job has such a lease. */
  hasLease({ partition, offset }: TrackedJob): boolean {
    const address = this.#table.find(this.#queueId, partition, offset);
    return address >= 0 && isAt(this.#leased, this.#table.placeOf(address), address);
  }

  /** The jobs that have such a lease at the first step. The queue may change between steps; a job that is gone is undefined. */
  *presentLeases(): Generator<TrackedJob | undefined> {
    const count = this.#isDeleted ? 0 : this.#leased.size;
    const partitions = new Uint16Array(count);
    const offsets = new Float64Array(count);
    for (let place = 0; place < count; place++) {
      const job = this.#table.read(this.#leased.addressAt(place));
      partitions[place] = job.partition;
      offsets[place] = job.offset;
    }
    for (const [place, offset] of offsets.entries())
      yield this.find(partitions[place] ?? 0, offset);
  }

  /** Whether a tracked job waits for an earlier one with its key. */
  waitsForKey({ partition, offset }: TrackedJob): boolean {
    return this.#table.placeOf(this.#table.find(this.#queueId, partition, offset)) === NOWHERE;
  }

  /** The job that counts the untracked backlog of a key; undefined if the key has none. */
  backlogHeadOf(partition: number, keyHash: number): TrackedJob | undefined {
    if (this.#backlogHeads.size === 0) return undefined;
    const offset = this.#backlogHeads.get(`${partition} ${keyHash}`);
    return offset === undefined ? undefined : this.find(partition, offset);
  }

  /** Finds the tracked jobs of a partition by their offsets. */
  offsetsOf(partition: number): OffsetBuckets {
    this.#buckets[partition] ??= new OffsetBuckets(
      (offset) => this.#table.find(this.#queueId, partition, offset) >= 0,
    );
    return this.#buckets[partition];
  }

  /** Up to `max` jobs whose delay, backoff or lease has ended, the earliest first. */
  due(max: number): readonly TrackedJob[] {
    return this.#due.due(Infinity, max).map((address) => this.#table.read(address));
  }

  /** Up to `max` jobs of a partition that can run and have never waited for a time, the oldest first. */
  fresh(partition: number, max: number): readonly TrackedJob[] {
    const addresses = this.#fresh.get(partition)?.due(Infinity, max) ?? [];
    return addresses.map((address) => this.#table.read(address));
  }

  get dueCount(): number {
    return this.#due.size;
  }

  /** The offset of a partition's oldest fresh job; infinite if it has none. */
  firstFreshOffset(partition: number): number {
    return this.#fresh.get(partition)?.deadlineAt(0) ?? Infinity;
  }

  freshCount(partition: number): number {
    return this.#fresh.get(partition)?.size ?? 0;
  }

  /** When `advance` will next move a job; infinite if time changes nothing. */
  get nextMoveMs(): number {
    return Math.min(this.#leased.soonestMs, this.#waiting.soonestMs, this.#hidden.soonestMs);
  }

  /** The time before which neither `due` nor `fresh` finds a job. */
  get nextReadyMs(): number {
    return this.#due.size + this.#fresh.size > 0 ? 0 : this.nextMoveMs;
  }

  /** Moves up to `max` jobs of each state whose time is over to their next state. Returns how many it moved. */
  advance(nowMs: number, max: number): number {
    return (
      this.#move(this.#leased, nowMs, max) +
      this.#move(this.#waiting, nowMs, max) +
      this.#move(this.#hidden, nowMs, max)
    );
  }

  #move(from: DeadlineHeap, nowMs: number, max: number): number {
    let moved = 0;
    for (; moved < max && from.soonestMs <= nowMs; moved++) {
      const [address, endMs] = [from.addressAt(0), from.soonestMs];
      const job = this.#table.read(address);
      from.remove(0);
      if (job.readyMs === 0) this.#enterHeap(address, job);
      else if (from === this.#leased || endMs === Infinity) this.#waiting.add(job.readyMs, address);
      // A hidden job goes behind those that are due by now, so that jobs which cannot run never block the line.
      else this.#due.add(endMs, address);
    }
    return moved;
  }

  /** Counts the jobs that workers have, those that a worker can lease, and the hidden ones. Visits only those that `advance` has not moved yet. */
  counts(nowMs: number): {
    readonly leased: number;
    readonly ready: number;
    readonly hidden: number;
  } {
    let leased = this.#leased.size;
    let ready = this.#due.size;
    for (const { size } of this.#fresh.values()) ready += size;
    this.#waiting.visitDue(nowMs, () => {
      ready += 1;
    });
    this.#leased.visitDue(nowMs, (address) => {
      leased -= 1;
      if (this.#table.read(address).readyMs <= nowMs) ready += 1;
    });
    return { leased, ready, hidden: this.#hidden.size };
  }

  /** Hides a job from lease requests until `untilMs`, or until the job changes. It must not wait for its key. */
  hide({ partition, offset }: TrackedJob, untilMs: number): void {
    const address = this.#table.find(this.#queueId, partition, offset);
    this.#leaveHeap(address, partition);
    this.#hidden.add(untilMs, address);
  }

  isHidden({ partition, offset }: TrackedJob): boolean {
    const address = this.#table.find(this.#queueId, partition, offset);
    return isAt(this.#hidden, this.#table.placeOf(address), address);
  }

  /** Shows all hidden jobs to lease requests again. */
  unhideAll(): void {
    this.#move(this.#hidden, Infinity, this.#hidden.size);
  }

  /** The jobs that workers have, or all others, in no particular order. The queue must not change meanwhile. */
  *list(isLeased: boolean, nowMs: number): Generator<TrackedJob> {
    const table = this.#table;
    for (const heap of isLeased ? [this.#leased] : this.#heaps)
      for (let place = 0; place < heap.size; place++) {
        const first = heap.addressAt(place);
        const job = table.read(first);
        if (job.leasedUntilMs > nowMs === isLeased) yield job;
        if (isLeased) continue;
        for (let at = table.nextOf(first); at !== NONE && at !== first; at = table.nextOf(at))
          yield table.read(at);
      }
  }

  /** Adds a tracked job to the work queue, or updates it if it is already stored. */
  put(job: TrackedJob): void {
    const table = this.#table;
    const { partition, offset, keyHash, leasedUntilMs } = job;
    const known = table.find(this.#queueId, partition, offset);
    if (known >= 0) this.#count(table.read(known), -1);
    else this.offsetsOf(partition).count(offset, 1);
    this.#count(job, 1);
    if (known >= 0) {
      table.write(known, this.#queueId, job);
      if (this.#leaveHeap(known, partition)) this.#enterHeap(known, job);
      else if (leasedUntilMs > 0) {
        table.unchain(this.#queueId, job, known);
        this.#chain(known, job);
      }
    } else if (keyHash === 0) this.#enterHeap(table.add(this.#queueId, job), job);
    else this.#chain(table.add(this.#queueId, job), job);
  }

  /** Adds a job to the chain of its key. A leased job goes first, so that no other job of the key is leased beside it. */
  #chain(address: number, job: TrackedJob): void {
    const isLeased = job.leasedUntilMs > 0;
    const first = this.#table.chain(this.#queueId, job, address, isLeased ? "first" : "last");
    if (first >= 0 && isLeased) this.#leaveHeap(first, job.partition);
    if (first < 0 || isLeased) this.#enterHeap(address, job);
    if (first < 0) this.onKeyChange(job.partition, job.keyHash);
  }

  /** Removes a settled job from the work queue. Returns false when the job is not stored. */
  remove(partition: number, offset: number): boolean {
    const table = this.#table;
    const address = table.find(this.#queueId, partition, offset);
    if (address < 0) return false;
    const job = table.read(address);
    const wasFirst = this.#leaveHeap(address, partition);
    const first = this.#release(address, job);
    if (wasFirst && first >= 0) this.#enterHeap(first, table.read(first));
    this.#count(job, -1);
    this.offsetsOf(partition).count(offset, -1);
    if (first < 0 && job.keyHash !== 0) this.onKeyChange(partition, job.keyHash);
    return true;
  }

  /** Frees a job. Returns the address of the first job of its key that remains, or -1. */
  #release(address: number, job: TrackedJob): number {
    const table = this.#table;
    const first = job.keyHash === 0 ? NONE : table.unchain(this.#queueId, job, address);
    table.release(this.#queueId, job, address);
    return first;
  }

  #enterHeap(address: number, { partition, offset, leasedUntilMs, readyMs }: TrackedJob): void {
    if (leasedUntilMs > 0) this.#leased.add(leasedUntilMs, address);
    else if (readyMs > 0) this.#waiting.add(readyMs, address);
    else this.#fresh.getOrInsertComputed(partition, this.#newHeap).add(offset, address);
  }

  /** Takes a job out of its heap. Returns false if it was in none. */
  #leaveHeap(address: number, partition: number): boolean {
    const place = this.#table.placeOf(address);
    const fresh = this.#fresh.get(partition);
    for (const heap of [this.#leased, this.#hidden, fresh, this.#due, this.#waiting]) {
      if (heap === undefined || !isAt(heap, place, address)) continue;
      heap.remove(place);
      if (fresh?.size === 0) this.#fresh.delete(partition);
      this.#table.placed(address, NOWHERE);
      return true;
    }
    return false;
  }

  /**
   * Deletes all jobs of the work queue. Operations in progress on one of them do not find it any more.
   * @returns Steps that free the memory of one job each.
   */
  drain(): Generator<void> {
    this.#isDeleted = true;
    this.#table.size -= this.size;
    return this.#releaseAll();
  }

  *#releaseAll(): Generator<void> {
    for (const heap of this.#heaps)
      for (let place = 0; place < heap.size; place++)
        for (let address = heap.addressAt(place); address >= 0; yield)
          address = this.#release(address, this.#table.read(address));
  }

  #count(job: TrackedJob, by: 1 | -1): void {
    const { partition, offset, keyHash, followers } = job;
    const print = printJob(this.sum.print(), this.#queueId, job);
    if (by > 0) this.sum.add(print);
    else this.sum.subtract(print);
    this.size += by;
    this.#table.size += by;
    if (job.isCancelled) {
      if (by > 0) this.cancelled.set(`${partition} ${offset}`, job);
      else this.cancelled.delete(`${partition} ${offset}`);
    }
    if (followers === undefined) return;
    this.followerCount += by * followers;
    const name = `${partition} ${keyHash}`;
    if (by > 0) this.#backlogHeads.set(name, offset);
    else if (this.#backlogHeads.get(name) === offset) this.#backlogHeads.delete(name);
  }
}

const isAt = (heap: DeadlineHeap, place: number, address: number): boolean =>
  place < heap.size && heap.addressAt(place) === address;

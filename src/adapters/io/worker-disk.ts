// The disk backend for machines without a usable io_uring: a worker thread writes and syncs, from shared memory.
// Background jobs have workers of their own, so that an append never waits until a new segment is filled with zeros.

import { read } from "node:fs";
import { assert } from "../../base/lib/assert.ts";
import { Histogram } from "../../base/lib/collections/histogram.ts";
import { relieveMemory } from "../../base/lib/runtime/collector.ts";
import {
  type DiskCompletion,
  type DiskFile,
  type DiskJob,
  FileError,
  type Files,
} from "../../engine/log/mod.ts";
import { asReadError } from "./file-errors.ts";
import { NodeFiles } from "./files.ts";
import { type DiskOptions, JobWorkers } from "./job-workers.ts";
import type { LoopWatchOrder } from "./loop-watch.ts";
import type { MappedReads } from "./mapped-reads.ts";
import { SYNC_LATENCY_BOUNDS_US, slabBytes, type WatchingDisk } from "./measured-disk.ts";
import { OpenFile } from "./open-file.ts";
import { WorkerClient } from "./worker-client.ts";

/** Implements the log's `Disk` interface with blocking system calls in worker threads. */
export class WorkerDisk implements WatchingDisk {
  readonly kind = "worker";
  readonly files: Files;
  readonly mapped: MappedReads | undefined;
  readonly syncLatencyUs = new Histogram(SYNC_LATENCY_BOUNDS_US);
  appends = 0;
  appendBytes = 0;
  syncs = 0;
  reads = 0;
  submits = 0;
  onWake: () => void = () => undefined;

  readonly #directory: string;
  readonly #appender: WorkerClient;
  readonly #jobs: JobWorkers;
  /** Ids by which the append worker knows the shared buffers; 0 for a buffer that was not sent to the worker yet. */
  readonly #slabs = new WeakMap<Uint8Array, number>();
  #slabsSent = 0;
  /** The worker must let go of a buffer too, or each write that is larger than a usual buffer would stay in memory. */
  readonly #dropped = new FinalizationRegistry<number>((slab) => {
    if (!this.#isClosed) this.#appender.post({ kind: "drop", slab });
  });
  #completions: DiskCompletion[] = [];
  #appendStarted = 0;
  #isClosed = false;
  #readsUnderWay = 0;
  #whenRead: (() => void) | undefined;

  /** @param directory The data directory, which must exist. */
  constructor(directory: string, options: DiskOptions = {}) {
    this.#directory = directory;
    this.files = new NodeFiles(directory);
    this.mapped = options.mapped;
    this.#appender = new WorkerClient(directory, "appends", (completion) => {
      this.syncLatencyUs.record((performance.now() - this.#appendStarted) * 1000);
      if (completion.error === undefined) this.syncs += 1;
      this.#complete(completion);
    });
    this.#jobs = new JobWorkers(directory, options, (completion) => this.#complete(completion));
  }

  watchLoop(order: LoopWatchOrder): void {
    this.#jobs.watchLoop(order);
  }

  open(name: string): DiskFile {
    return new OpenFile(this.#directory, name, this.mapped?.closing);
  }

  allocate(bytes: number): Uint8Array {
    relieveMemory(bytes);
    const slab = new Uint8Array(new SharedArrayBuffer(slabBytes(bytes)));
    this.#slabs.set(slab, 0);
    return slab;
  }

  append(
    file: DiskFile,
    slab: Uint8Array,
    start: number,
    end: number,
    position: number,
    token: number,
  ): void {
    assert(!this.#isClosed, "Cannot append: the disk is closed");
    assert(this.#appender.owed === 0, "Cannot append: another append is in flight");
    assert(start >= 0 && start < end, "Cannot append from %s to %s", start, end);
    assert(end <= slab.length, "Cannot append up to %s: the slab has %s bytes", end, slab.length);
    this.#appendStarted = performance.now();
    if (this.mapped !== undefined) this.mapped.activeName = file.name;
    this.appends += 1;
    this.appendBytes += end - start;
    this.submits += 1;
    this.#appender.submit({
      kind: "append",
      token,
      name: file.name,
      descriptor: OpenFile.descriptorOf(file),
      slab: this.#slabNumber(slab),
      start,
      end,
      position,
    });
  }

  read(file: DiskFile, position: number, into: Uint8Array, length: number): Promise<number> {
    const act = `read ${length} bytes at ${position} of ${file.name}`;
    if (this.#isClosed) {
      return Promise.reject(new FileError("io", `Cannot ${act}: the disk is closed`));
    }
    assert(length <= into.length, `Cannot ${act} into ${into.length} bytes`);
    const descriptor = OpenFile.descriptorOf(file);
    this.reads += 1;
    if (this.mapped?.copy(file, position, into, length)) return Promise.resolve(length);
    this.submits += 1;
    this.#readsUnderWay += 1;
    return new Promise((resolve, reject) => {
      let done = 0;
      const next = (): void =>
        read(descriptor, into, done, length - done, position + done, (error, count) => {
          done += error === null ? count : 0;
          if (error === null && count > 0 && done < length) {
            next();
            return;
          }
          this.#readsUnderWay -= 1;
          if (error === null) resolve(done);
          else reject(asReadError(error, act));
          if (this.#readsUnderWay === 0) this.#whenRead?.();
        });
      next();
    });
  }

  run(job: DiskJob, token: number): void {
    assert(!this.#isClosed, "Cannot run a job: the disk is closed");
    this.#jobs.run(job, token);
  }

  poll(): DiskCompletion[] {
    const completions = this.#completions;
    if (completions.length > 0) this.#completions = [];
    return completions;
  }

  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    if (this.#readsUnderWay > 0) {
      await new Promise<void>((resolve) => {
        this.#whenRead = resolve;
      });
    }
    await Promise.all([this.#appender.close(), this.#jobs.close()]);
  }

  /** The id of a shared buffer, which is sent to the append worker at its first append. Read buffers are never sent. */
  #slabNumber(slab: Uint8Array): number {
    const known = this.#slabs.get(slab);
    assert(known !== undefined, "Cannot append from memory that this disk did not allocate");
    if (known !== 0) return known;
    this.#slabsSent += 1;
    this.#slabs.set(slab, this.#slabsSent);
    this.#dropped.register(slab, this.#slabsSent);
    this.#appender.post({ kind: "slab", slab: this.#slabsSent, bytes: slab });
    return this.#slabsSent;
  }

  #complete(completion: DiskCompletion): void {
    this.#completions.push(completion);
    this.onWake();
  }
}

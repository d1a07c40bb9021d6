// A disk in memory for simulations. An operation completes only when the simulation calls `step`, and a crash loses what a
// real disk may lose. The seed determines every choice. `directory.ts` and `file.ts` decide what survives.

import {
  type MeasuredDisk,
  SYNC_LATENCY_BOUNDS_US,
  slabBytes,
} from "../../../src/adapters/io/measured-disk.ts";
import { assert } from "../../../src/base/lib/assert.ts";
import { isZero } from "../../../src/base/lib/codecs/bytes.ts";
import { Histogram } from "../../../src/base/lib/collections/histogram.ts";
import {
  type DiskCompletion,
  type DiskFile,
  FileError,
  type FileErrorKind,
} from "../../../src/engine/log/disk.ts";
import { type DiskQueue, diskQueueOf } from "../../../src/engine/log/job-queues.ts";
import type { DiskJob } from "../../../src/engine/log/jobs.ts";
import { runJob } from "../../../src/engine/log/run-job.ts";
import type { Prng } from "../prng.ts";
import { SimCrash, SimDirectory } from "./directory.ts";
import type { SimFile } from "./file.ts";

export { SimCrash } from "./directory.ts";

/** Options of a simulated disk. */
export interface SimDiskOptions {
  readonly prng: Prng;
  /** Sector size of the simulated disk, which is the unit of an atomic write; random by default. */
  readonly sectorBytes?: 512 | 4096;
  /** Free space of the simulated disk in bytes; default 1 TiB. */
  readonly freeBytesLimit?: number;
  /** Whether a read of the simulated disk completes by itself in a microtask, or only when the simulation calls `step`. */
  readonly reads?: "microtask" | "step";
  /** Whether the simulated disk checks that appends overwrite only zeros, because no byte of a segment is written twice. */
  readonly writesOnce?: boolean;
  /** Maximum number of concurrent appends to the simulated disk. Only a planted bug needs more than 1, the default. */
  readonly appendsMax?: number;
}

interface AppendUnderWay {
  readonly file: SimFile;
  readonly name: string;
  readonly slab: Uint8Array;
  readonly start: number;
  readonly end: number;
  readonly position: number;
  readonly token: number;
  /** A copy of the append's buffer, taken when the append was submitted. */
  readonly submitted: Uint8Array;
}

class SimHandle implements DiskFile {
  readonly name: string;
  readonly file: SimFile;
  isOpen = true;
  readonly #release: () => void;

  constructor(name: string, files: SimDirectory) {
    this.name = name;
    this.file = files.file(name);
    this.#release = files.hold(this.file);
  }

  close(): void {
    this.isOpen = false;
    this.#release();
  }
}

/** A simulated disk that implements the `Disk` interface in memory. */
export class SimDisk implements MeasuredDisk {
  readonly kind = "simulated";
  readonly mapped = undefined;
  readonly files: SimDirectory;
  readonly syncLatencyUs = new Histogram(SYNC_LATENCY_BOUNDS_US);
  appends = 0;
  appendBytes = 0;
  syncs = 0;
  reads = 0;
  submits = 0;
  onWake: () => void = () => undefined;
  /** While true, the simulated disk is stalled: no append completes. */
  isStalled = false;

  readonly #options: SimDiskOptions;
  readonly #prng: Prng;
  readonly #generation: number;
  readonly #slabs = new WeakSet<Uint8Array>();
  #appends: AppendUnderWay[] = [];
  #jobs: { readonly job: DiskJob; readonly token: number }[] = [];
  #readSteps: (() => void)[] = [];
  #completions: DiskCompletion[] = [];
  #nextAppendFailure: FileErrorKind | undefined;
  #nextReadFailure: FileErrorKind | undefined;
  /** The last append, if it found no space. */
  #refused: AppendUnderWay | undefined;
  #isClosed = false;

  /** @param files The files that an earlier simulated disk has left, when a node restarts. */
  constructor(options: SimDiskOptions, files?: SimDirectory) {
    this.#options = options;
    this.#prng = options.prng;
    const drawn = this.#prng.chance(0.5) ? 512 : 4096;
    this.files =
      files ??
      new SimDirectory(
        this.#prng.fork("crash"),
        options.sectorBytes ?? drawn,
        options.freeBytesLimit ?? 2 ** 40,
      );
    this.#generation = this.files.generation;
  }

  /** Number of disk operations that have not completed, including stalled appends. */
  get pending(): number {
    return this.#appends.length + this.#jobs.length + this.#readSteps.length;
  }

  open(name: string): DiskFile {
    this.#checkAlive();
    return new SimHandle(name, this.files);
  }

  allocate(bytes: number): Uint8Array {
    const slab = new Uint8Array(slabBytes(bytes));
    this.#slabs.add(slab);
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
    this.#checkAlive();
    assert(!this.#isClosed, "Cannot append: the disk is closed");
    const appendsMax = this.#options.appendsMax ?? 1;
    assert(this.#appends.length < appendsMax, "Cannot append: another append is in flight");
    assert(start >= 0 && start < end, `Cannot append from ${start} to ${end}`);
    assert(end <= slab.length, `Cannot append up to ${end}: the slab has ${slab.length} bytes`);
    assert(this.#slabs.has(slab), "Cannot use memory that this disk did not allocate");
    this.appends += 1;
    this.appendBytes += end - start;
    this.submits += 1;
    const target = fileOf(file);
    const submitted = slab.slice(start, end);
    const { name } = file;
    const refused = this.#refused;
    if (refused?.file === target && refused.position === position) {
      assert(Buffer.compare(refused.submitted, submitted) === 0, "A retry has other bytes");
    } else if (this.#options.writesOnce === true) {
      const there = new Uint8Array(end - start);
      target.read(position, there, there.length);
      assert(isZero(there), `The bytes at ${position} of ${name} are written twice`);
    }
    this.#appends.push({ file: target, name, slab, start, end, position, token, submitted });
  }

  read(file: DiskFile, position: number, into: Uint8Array, length: number): Promise<number> {
    const act = `read ${length} bytes at ${position} of ${file.name}`;
    this.#checkAlive();
    if (this.#isClosed) {
      return Promise.reject(new FileError("io", `Cannot ${act}: the disk is closed`));
    }
    assert(length >= 0 && length <= into.length, `Cannot ${act} into ${into.length} bytes`);
    assert(this.#slabs.has(into), "Cannot use memory that this disk did not allocate");
    const target = fileOf(file);
    this.reads += 1;
    this.submits += 1;
    const failure = this.#nextReadFailure;
    this.#nextReadFailure = undefined;
    const { promise, resolve, reject } = Promise.withResolvers<number>();
    const complete = (): void => {
      if (!target.isReadable(position, length)) reject(new FileError("damaged", `Cannot ${act}`));
      else if (failure === undefined) resolve(target.read(position, into, length));
      else reject(new FileError(failure, `Cannot ${act}`));
    };
    if (this.#options.reads === "step") this.#readSteps.push(complete);
    else complete();
    return promise;
  }

  run(job: DiskJob, token: number): void {
    this.#checkAlive();
    assert(!this.#isClosed, "Cannot run a job: the disk is closed");
    // Copy the background job, because a real worker thread also receives a copy.
    this.#jobs.push({ job: structuredClone(job), token });
  }

  poll(): DiskCompletion[] {
    this.#checkAlive();
    const completions = this.#completions;
    this.#completions = [];
    return completions;
  }

  /** Closes the simulated disk: completes all operations, including stalled ones, and refuses new ones. */
  async close(): Promise<void> {
    if (this.#isClosed) return;
    this.#isClosed = true;
    // Yield first: a disk must not call `onWake` synchronously from inside one of its methods.
    await Promise.resolve();
    this.isStalled = false;
    this.completeAll();
  }

  /**
   * Completes one random disk operation: an append, the oldest job of a queue or any read.
   * @returns false if there is none.
   * @throws SimCrash at a simulated power failure. Call `crash` and `reopened` afterwards.
   */
  step(): boolean {
    this.#checkAlive();
    const choices: (() => void)[] = [];
    for (const append of this.isStalled ? [] : this.#appends)
      choices.push(() => this.#completeAppend(append));
    for (const queue of new Set(this.#jobs.map(({ job }) => diskQueueOf(job))))
      choices.push(() => this.#completeJob(queue));
    this.#readSteps.forEach((complete, i) => {
      choices.push(() => {
        this.#readSteps.splice(i, 1);
        complete();
      });
    });
    const chosen = choices[choices.length < 2 ? 0 : this.#prng.below(choices.length)];
    if (chosen === undefined) return false;
    chosen();
    if (this.#completions.length > 0) this.onWake();
    return true;
  }

  /** Completes all pending operations of the simulated disk except stalled appends. */
  completeAll(): void {
    while (this.step());
  }

  /** Makes the simulated disk's next append fail. Its bytes may be written completely, partly or not at all. */
  failNextAppend(kind: FileErrorKind): void {
    this.#nextAppendFailure = kind;
  }

  /** Makes the simulated disk's next read fail. */
  failNextRead(kind: FileErrorKind): void {
    this.#nextReadFailure = kind;
  }

  /** Makes the next fsync fail, in an append or in a background job. Data that it should have made durable may be lost silently. */
  failNextSync(): void {
    this.files.failNextSync();
  }

  /** Schedules a simulated power failure inside the `count`th modifying file operation from now, which then throws `SimCrash`. */
  crashAfterPrimitives(count: number): void {
    this.files.crashAfterPrimitives(count);
  }

  /** Flips bits in the sector of a synced byte. Reads return the changed bytes immediately. */
  corruptSyncedSector(name: string, position: number): void {
    const file = this.files.file(name);
    assert(file.isSynced(position), `The byte ${position} of ${name} is not synced`);
    const first = Math.floor(position / this.files.sectorBytes) * this.files.sectorBytes;
    const bytes = Math.min(this.files.sectorBytes, file.size - first);
    file.flipBit(position);
    if (bytes > 1)
      file.flipBit(first + ((position - first + 1 + this.#prng.below(bytes - 1)) % bytes));
  }

  /** Makes the sector of a synced byte unreadable until it is written again. */
  breakSyncedSector(name: string, position: number): void {
    const file = this.files.file(name);
    assert(file.isSynced(position), `The byte ${position} of ${name} is not synced`);
    file.breakSector(position);
  }

  /** Simulates a power failure. This disk is unusable afterwards; `reopened` returns the next one. */
  crash(): void {
    this.#checkAlive();
    this.#writeInFlight();
    this.files.crash();
  }

  /** Opens a new simulated disk on the same files. After `crash` it has only the data that survived, otherwise all written data. */
  reopened(): SimDisk {
    if (this.files.generation === this.#generation) {
      if (this.#prng.chance(0.5)) this.#writeInFlight();
      this.files.restart();
    }
    const prng = this.#prng.fork(`life ${this.files.generation}`);
    return new SimDisk({ ...this.#options, prng }, this.files);
  }

  #completeAppend(append: AppendUnderWay): void {
    const { file, name, slab, start, end, position, token, submitted } = append;
    const now = slab.slice(start, end);
    const isUnchanged = Buffer.compare(now, submitted) === 0;
    assert(
      isUnchanged || this.files.planted.ignoresBufferChanges,
      `The buffer of the append ${token} to ${name} changed before its completion`,
    );
    this.#appends = this.#appends.filter((other) => other !== append);
    const failure = this.files.refusesAppends ? "no_space" : this.#nextAppendFailure;
    this.#nextAppendFailure = undefined;
    this.#refused = failure === "no_space" ? append : undefined;
    try {
      if (failure !== undefined) {
        this.#writeInPart(append);
        throw new FileError(failure, `Cannot write ${now.length} bytes at ${position} of ${name}`);
      }
      this.files.writeTo(file, name, position, this.#torn(submitted, now));
      this.files.syncFile(file, name);
      this.syncs += 1;
      this.#completions.push({ token, error: undefined });
    } catch (error) {
      if (!(error instanceof FileError)) throw error;
      this.#completions.push({ token, error });
    }
  }

  #completeJob(queue: DiskQueue): void {
    const at = this.#jobs.findIndex(({ job }) => diskQueueOf(job) === queue);
    const [next] = this.#jobs.splice(at, 1);
    assert(next !== undefined, "The queue has no job");
    const { job, token } = next;
    // A job is one step here, while real queues overlap. So no two queues may write one small file.
    this.files.onWrite = (name) => {
      const owner = { state: "state", manifest: "log", meta: "log" }[name.split(".")[0] ?? ""];
      assert((owner ?? queue) === queue, `The queue ${queue} writes ${name}`);
    };
    try {
      this.#completions.push({ token, error: undefined, result: runJob(this.files, job) });
    } catch (error) {
      if (!(error instanceof FileError)) throw error;
      this.#completions.push({ token, error });
    } finally {
      this.files.onWrite = undefined;
    }
  }

  /**
   * Mixes the versions of a buffer that changed during a write. A kernel may copy it at any time, so some sectors contain the
   * bytes at submission and others the current bytes.
   */
  #torn(submitted: Uint8Array, now: Uint8Array): Uint8Array {
    const mixed = submitted.slice();
    for (let at = 0; at < mixed.length; at += this.files.sectorBytes) {
      const end = at + this.files.sectorBytes;
      if (this.#prng.chance(0.5)) mixed.set(now.subarray(at, end), at);
    }
    return mixed;
  }

  /** Simulates a torn append: writes a random subset of its sectors. */
  #writeInPart({ file, name, position, submitted }: AppendUnderWay): void {
    for (let at = 0; at < submitted.length; at += this.files.sectorBytes) {
      if (this.#prng.chance(0.5)) continue;
      const piece = submitted.subarray(at, at + this.files.sectorBytes);
      if (position + at + piece.length > file.size) continue;
      this.files.writeTo(file, name, position + at, piece);
    }
  }

  /** An append in progress at a crash counts as written but not synced. */
  #writeInFlight(): void {
    for (const { file, name, position, submitted } of this.#appends) {
      const fits =
        Math.max(0, position + submitted.length - file.size) <= this.files.freeBytesLimit;
      if (fits) this.files.writeTo(file, name, position, submitted);
    }
    this.#appends = [];
  }

  #checkAlive(): void {
    if (this.files.generation !== this.#generation) throw new SimCrash("This disk has crashed");
  }
}

function fileOf(handle: DiskFile): SimFile {
  assert(handle instanceof SimHandle, `The file ${handle.name} belongs to another disk`);
  assert(handle.isOpen, `The file ${handle.name} is closed`);
  return handle.file;
}

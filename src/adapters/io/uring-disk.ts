// The disk backend that uses io_uring. Everything runs on the serving thread: no thread of its own, no polling, one system call per append.
//
// An append is a chain of three hard-linked entries: WRITE, FSYNC of the data, and SEND of one byte into a socket pair. The
// other end of the pair belongs to Bun's event loop, which wakes when the sync is done. A read is READ, SEND. The links are
// hard so that the wake also comes after a failed write: every single result must therefore be checked.

import { closeSync } from "node:fs";
import { constants } from "node:os";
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
import type { Libc } from "./ffi-libc.ts";
import {
  addressOf,
  ENTRY_HARD_LINK,
  FSYNC_DATA_ONLY,
  OPERATION,
  Ring,
  SETUP_COOP_TASKRUN,
  SETUP_SINGLE_ISSUER,
  type UringLibrary,
} from "./ffi-uring.ts";
import { errnoName, fileError } from "./file-errors.ts";
import { NodeFiles } from "./files.ts";
import { type DiskOptions, JobWorkers } from "./job-workers.ts";
import type { LoopWatchOrder } from "./loop-watch.ts";
import type { MappedReads } from "./mapped-reads.ts";
import { SYNC_LATENCY_BOUNDS_US, slabBytes, type WatchingDisk } from "./measured-disk.ts";
import { OpenFile } from "./open-file.ts";
import { type ReadUnderWay, UringReads } from "./uring-reads.ts";

/**
 * Each io_uring operation wakes the event loop with a SEND of one byte to a socket. This limits the unread bytes. Each takes
 * about 768 B of socket buffer. 128 of them take 96 KiB of the usual 208 KiB, so that a SEND always finds space.
 */
const WAKES_MAX = 128;
/** Size of the io_uring submission queue. 128 operations of up to three linked entries need 384, so one submit always fits. */
const RING_ENTRIES = 512;

/** Timeout of the startup test in which io_uring must wake the event loop. The wake-up normally takes microseconds. */
const WAKE_MS_MAX = 2000;

const { EAGAIN, EBUSY, EINTR } = constants.errno;
/** Errors of a submission that pass: the kernel is short of memory or was interrupted, and has taken no entry. */
const PASSING: ReadonlySet<number> = new Set([EAGAIN, EBUSY, EINTR]);
/** Pause before such a submission is repeated, and the number of repetitions after which the ring counts as broken. */
const RESUBMIT_MS = 5;
const RESUBMITS_MAX = 1000;

// Tags (`user_data`) of a log append's io_uring entries. A read has the tag `FIRST_READ + 2 * slot`, its wake-up SEND the next tag.
const APPEND_WRITE = 1;
const APPEND_SYNC = 2;
const APPEND_WAKE = 3;
const FIRST_READ = 4;

interface AppendUnderWay {
  readonly token: number;
  readonly name: string;
  readonly descriptor: number;
  readonly address: number;
  readonly bytes: number;
  readonly position: number;
  /** Number of bytes that the kernel has written so far. */
  done: number;
  readonly started: number;
  /** The append's buffer, referenced here so that it is not freed while the kernel may read it. */
  readonly slab: Uint8Array;
  error: FileError | undefined;
}

/** Implements the log's `Disk` interface with one io_uring instance. */
export class UringDisk implements WatchingDisk {
  readonly kind = "uring";
  readonly files: Files;
  readonly mapped: MappedReads | undefined;
  readonly syncLatencyUs = new Histogram(SYNC_LATENCY_BOUNDS_US);
  appends = 0;
  appendBytes = 0;
  syncs = 0;
  reads = 0;
  submits = 0;
  onWake: () => void = () => undefined;
  /** Whether the kernel supports the io_uring flags with which completions do not interrupt the thread. */
  readonly isCooperative: boolean;

  readonly #directory: string;
  readonly #ring: Ring;
  readonly #jobs: JobWorkers;
  readonly #wakeDescriptor: number;
  #socket: Bun.Socket | undefined;
  /** Cache of the memory address of each I/O buffer. */
  readonly #addresses = new WeakMap<Uint8Array, number>();
  readonly #wakeByte = new Uint8Array(new ArrayBuffer(1024));
  readonly #wakeAddress = addressOf(this.#wakeByte);

  #append: AppendUnderWay | undefined;
  readonly #reads = new UringReads(WAKES_MAX, (read) => this.#startRead(read));
  #completions: DiskCompletion[] = [];
  /** Each io_uring operation wakes the event loop by sending a byte to a socket. Counts the sends not yet seen to complete, and the unread bytes. */
  #wakesToReap = 0;
  #wakesToReceive = 0;
  /** Number of prepared entries that the kernel has not taken yet. */
  #unsubmitted = 0;
  #resubmits = 0;
  #resubmitTimer: Timer | undefined;
  /** The error after which the io_uring accepts no more work; undefined while it works. */
  #breakage: FileError | undefined;
  #isClosed = false;
  #whenIdle: (() => void) | undefined;

  private constructor(
    directory: string,
    library: UringLibrary,
    wakeDescriptor: number,
    options: DiskOptions,
  ) {
    this.#directory = directory;
    this.files = new NodeFiles(directory);
    this.mapped = options.mapped;
    this.#wakeDescriptor = wakeDescriptor;
    const { ring, isCooperative } = setUpRing(library);
    this.#ring = ring;
    this.isCooperative = isCooperative;
    this.#jobs = new JobWorkers(directory, options, (completion) => {
      this.#completions.push(completion);
      this.onWake();
    });
  }

  /**
   * Sets up the io_uring instance and the socket that wakes the event loop.
   * @param directory The data directory, which must exist.
   * @throws RingError when the kernel refuses a ring; Error when there is no socket pair.
   */
  static async open(
    directory: string,
    library: UringLibrary,
    libc: Libc,
    diskOptions: DiskOptions = {},
  ): Promise<UringDisk> {
    const pair = new Int32Array(2);
    const result = libc.connectPair(pair);
    if (result < 0) throw new Error(`Cannot make a socket pair: ${errnoName(-result)}`);
    const [receiver = -1, sender = -1] = pair;
    let disk: UringDisk;
    try {
      disk = new UringDisk(directory, library, sender, diskOptions);
    } catch (error) {
      closeSync(receiver);
      closeSync(sender);
      throw error;
    }
    const options: Bun.FdSocketOptions = {
      fd: receiver,
      socket: {
        // The wake-up socket has no `error` handler, because that handler would swallow what `onWake` throws.
        data: (_socket, bytes) => disk.#woken(bytes.length),
        close: () => disk.#break("the socket that wakes it is closed"),
      },
    };
    // `Bun.connect` accepts a file descriptor, although its types do not say so.
    disk.#socket = await Bun.connect(options as unknown as Bun.UnixSocketOptions);
    await disk.#proveWake();
    return disk;
  }

  /** Tests that the ring can wake the event loop: a sandbox may offer io_uring without supporting all of it. */
  async #proveWake(): Promise<void> {
    let timer: Timer | undefined;
    const isWoken = new Promise<boolean>((resolve) => {
      this.#whenIdle = () => resolve(true);
      timer = setTimeout(() => resolve(false), WAKE_MS_MAX);
    });
    this.#prepareWake(APPEND_WAKE);
    this.#submit(1);
    const hasCome = await isWoken;
    clearTimeout(timer);
    this.#whenIdle = undefined;
    if (hasCome && this.#breakage === undefined) return;
    const error = this.#breakage ?? new Error(`Cannot wake the event loop in ${WAKE_MS_MAX} ms`);
    this.#break(error.message);
    await this.close();
    throw error;
  }

  watchLoop(order: LoopWatchOrder): void {
    this.#jobs.watchLoop(order);
  }

  open(name: string): DiskFile {
    return new OpenFile(this.#directory, name, this.mapped?.closing);
  }

  allocate(bytes: number): Uint8Array {
    relieveMemory(bytes);
    const slab = new Uint8Array(new ArrayBuffer(slabBytes(bytes)));
    this.#addresses.set(slab, addressOf(slab));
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
    assert(this.#append === undefined, "Cannot append: another append is in flight");
    assert(start >= 0 && start < end, "Cannot append from %s to %s", start, end);
    assert(end <= slab.length, "Cannot append up to %s: the slab has %s bytes", end, slab.length);
    const descriptor = OpenFile.descriptorOf(file);
    const address = this.#addressOf(slab) + start;
    const bytes = end - start;
    if (this.mapped !== undefined) this.mapped.activeName = file.name;
    this.appends += 1;
    this.appendBytes += bytes;
    const started = performance.now();
    this.#append = {
      token,
      name: file.name,
      descriptor,
      address,
      bytes,
      position,
      done: 0,
      started,
      slab,
      error: undefined,
    };
    if (this.#breakage !== undefined) {
      setImmediate(() => this.#failAll());
      return;
    }
    this.#startAppend(this.#append);
  }

  /** Submits the unwritten rest of an append, and its sync. */
  #startAppend({ descriptor, address, bytes, position, done }: AppendUnderWay): void {
    const ring = this.#ring;
    ring.prepare(
      OPERATION.write,
      descriptor,
      address + done,
      bytes - done,
      position + done,
      0,
      ENTRY_HARD_LINK,
      APPEND_WRITE,
    );
    ring.prepare(
      OPERATION.fsync,
      descriptor,
      0,
      0,
      0,
      FSYNC_DATA_ONLY,
      ENTRY_HARD_LINK,
      APPEND_SYNC,
    );
    this.#prepareWake(APPEND_WAKE);
    this.#submit(3);
  }

  read(file: DiskFile, position: number, into: Uint8Array, length: number): Promise<number> {
    const act = `read ${length} bytes at ${position} of ${file.name}`;
    if (this.#isClosed) {
      return Promise.reject(new FileError("io", `Cannot ${act}: the disk is closed`));
    }
    if (this.#breakage !== undefined) return Promise.reject(this.#breakage);
    assert(length >= 0 && length <= into.length, `Cannot ${act} into ${into.length} bytes`);
    const descriptor = OpenFile.descriptorOf(file);
    const address = this.#addressOf(into);
    this.reads += 1;
    if (this.mapped?.copy(file, position, into, length)) return Promise.resolve(length);
    return new Promise((resolve, reject) => {
      const { name } = file;
      this.#reads.add({ name, descriptor, position, into, address, length, resolve, reject });
      this.#startReads();
      // An io_uring read from the page cache completes during submission, so handle completions now instead of waiting for
      // the event loop to be woken.
      this.#reap();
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
    if (!this.#isIdle()) {
      await new Promise<void>((resolve) => {
        this.#whenIdle = resolve;
      });
    }
    await this.#jobs.close();
    this.#ring.close();
    this.#socket?.end();
    closeSync(this.#wakeDescriptor);
  }

  #addressOf(slab: Uint8Array): number {
    const address = this.#addresses.get(slab);
    assert(address !== undefined, "Cannot use memory that this disk did not allocate");
    return address;
  }

  #prepareWake(tag: number): void {
    this.#wakesToReap += 1;
    this.#wakesToReceive += 1;
    this.#ring.prepare(OPERATION.send, this.#wakeDescriptor, this.#wakeAddress, 1, 0, 0, 0, tag);
  }

  #submit(prepared: number): void {
    this.submits += 1;
    const entries = this.#unsubmitted + prepared;
    const taken = this.#ring.submit();
    if (taken === entries) {
      this.#unsubmitted = 0;
      this.#resubmits = 0;
      return;
    }
    if (PASSING.has(-taken) && this.#resubmits < RESUBMITS_MAX) {
      this.#unsubmitted = entries;
      this.#resubmitTimer ??= setTimeout(() => this.#resubmit(), RESUBMIT_MS);
      return;
    }
    // If the kernel took only some of the linked entries, an fsync may run before its write. The io_uring can no longer be trusted.
    const why = taken < 0 ? errnoName(-taken) : `it took ${taken} of ${entries} entries`;
    this.#break(`the kernel refused entries: ${why}`);
  }

  #resubmit(): void {
    this.#resubmitTimer = undefined;
    if (this.#unsubmitted === 0 || this.#breakage !== undefined) return;
    this.#resubmits += 1;
    this.#submit(0);
  }

  /** Submits as many queued file reads to io_uring as `WAKES_MAX` allows. */
  #startReads(): void {
    this.#reads.startWhile(() => this.#wakesToReceive < WAKES_MAX && this.#breakage === undefined);
  }

  #startRead(read: ReadUnderWay): void {
    const { descriptor, address, length, position, done, slot } = read;
    const tag = FIRST_READ + 2 * slot;
    const rest = length - done;
    const ring = this.#ring;
    ring.prepare(
      OPERATION.read,
      descriptor,
      address + done,
      rest,
      position + done,
      0,
      ENTRY_HARD_LINK,
      tag,
    );
    read.wakesOwed += 1;
    this.#prepareWake(tag + 1);
    this.#submit(2);
  }

  /** Called when the wake-up socket receives bytes. Each byte means that an io_uring operation has ended. */
  #woken(bytes: number): void {
    this.#wakesToReceive -= bytes;
    this.#reap();
    // The byte that wakes the event loop could arrive before its io_uring completion is visible (never observed). No
    // second wake-up would come: poll again.
    if (this.#wakesToReap > this.#wakesToReceive) setImmediate(() => this.#woken(0));
    if (this.#reads.waiting > 0) this.#startReads();
    if (this.#completions.length > 0) this.onWake();
    this.#checkIdle();
  }

  /** Handles all entries of the io_uring completion queue. */
  #reap(): void {
    while (this.#ring.next()) this.#taken(this.#ring.tag, this.#ring.result);
  }

  #taken(tag: number, result: number): void {
    // After the io_uring has failed, ignore its completions: all operations in flight get an error.
    if (this.#breakage !== undefined) return;
    if (tag >= FIRST_READ) {
      const slot = (tag - FIRST_READ) >> 1;
      if ((tag & 1) === 0) this.#reads.taken(slot, result);
      else {
        this.#wakeTaken(result);
        this.#reads.wakeTaken(slot);
      }
      return;
    }
    const append = this.#append;
    if (tag === APPEND_WAKE) {
      this.#wakeTaken(result);
      return;
    }
    assert(append !== undefined, "A completion came for the append tag %s, which is free", tag);
    if (tag === APPEND_WRITE) this.#writeTaken(append, result);
    else this.#syncTaken(append, result);
  }

  #writeTaken(append: AppendUnderWay, result: number): void {
    const { name, bytes, position } = append;
    append.done += Math.max(0, result);
    if (result > 0) return;
    const act = `write ${bytes} bytes at ${position} of ${name}`;
    append.error =
      result < 0
        ? fileError(errnoName(-result), act)
        : new FileError("io", `Cannot ${act}: the disk accepted only ${append.done}`);
  }

  #syncTaken(append: AppendUnderWay, result: number): void {
    // Keep the first error of a log append's linked operations: later errors are only its consequences.
    if (result < 0) append.error ??= fileError(errnoName(-result), `sync ${append.name}`);
    // A short write has no error number. Writing the rest either succeeds or names the cause, such as a full disk.
    if (append.error === undefined && append.done < append.bytes) this.#startAppend(append);
    else this.#finishAppend(append);
  }

  #finishAppend({ token, error, started }: AppendUnderWay): void {
    this.#append = undefined;
    this.syncLatencyUs.record((performance.now() - started) * 1000);
    if (error === undefined) this.syncs += 1;
    this.#completions.push({ token, error });
  }

  #wakeTaken(result: number): void {
    this.#wakesToReap -= 1;
    if (result !== 1) this.#break(`a wake failed: ${errnoName(-result)}`);
  }

  /** Stops using the io_uring. Operations in flight fail with the given cause. Their buffers are kept: the kernel may still use them. */
  #break(why: string): void {
    if (this.#breakage !== undefined || (this.#isClosed && this.#isIdle())) return;
    this.#breakage = new FileError("io", `Cannot use the ring: ${why}`);
    setImmediate(() => this.#failAll());
  }

  #failAll(): void {
    const error = this.#breakage as FileError;
    if (this.#append !== undefined) {
      this.#append.error ??= error;
      this.#finishAppend(this.#append);
    }
    this.#reads.failAll(error);
    if (this.#completions.length > 0) this.onWake();
    this.#checkIdle();
  }

  #isIdle(): boolean {
    if (this.#breakage !== undefined) return this.#append === undefined;
    const isQuiet = this.#wakesToReap === 0 && this.#reads.waiting === 0;
    return isQuiet && this.#append === undefined;
  }

  #checkIdle(): void {
    if (this.#isIdle()) this.#whenIdle?.();
  }
}

/** Sets up an io_uring, first with the flags that avoid interrupts. Kernels before 6.0 do not know these flags and return EINVAL. */
function setUpRing(library: UringLibrary): { ring: Ring; isCooperative: boolean } {
  const EINVAL = 22;
  try {
    const flags = SETUP_COOP_TASKRUN | SETUP_SINGLE_ISSUER;
    return { ring: new Ring(library, RING_ENTRIES, flags), isCooperative: true };
  } catch (error) {
    if ((error as { readonly errno?: number }).errno !== EINVAL) throw error;
    return { ring: new Ring(library, RING_ENTRIES, 0), isCooperative: false };
  }
}

// Shares the thread between consumers' reads and all other work. Replies to readers are built in chunks. In one pass of
// the event loop, all readers together may use a millisecond or two; the remaining chunks are built in later passes, in
// order. So reads delay writes, heartbeats and health checks by no more than that.

import { limits } from "../../base/config/mod.ts";
import { ColdWait } from "../../base/model/cold-reads.ts";
import { currentStep, inStep } from "./step.ts";

/**
 * Schedules the reads of all consumers of a node. Writes have priority: while writes are in flight, reads pause briefly
 * between two passes of the event loop, so that not every step of a write (request, disk, reply) waits for readers.
 */
export class ReadScheduler {
  readonly #areWritesWaiting: () => boolean;
  readonly #waiting: (() => void)[] = [];
  /** Milliseconds spent on replies to readers in the current event-loop iteration. */
  #usedMs = 0;
  #isPassCounted = false;
  /** When the last chunk of a reply to a reader was built. */
  #lastMs = 0;
  /** Number of reply chunks that wait for a disk read. Several may complete in one event-loop iteration. */
  #onDisk = 0;
  /** When a read by key has last met a write. */
  #busyMs = Number.NEGATIVE_INFINITY;

  constructor(areWritesWaiting: () => boolean) {
    this.#areWritesWaiting = areWritesWaiting;
  }

  get #hasTime(): boolean {
    return this.#usedMs < limits.READ_PASS_MS && this.#onDisk < limits.READS_ON_DISK_MAX;
  }

  /** The limits of the next step of a read by key. Large steps cost less, and small ones delay writes less. */
  searchStep(): { readonly maxRecords: number; readonly maxBytes: number } {
    const nowMs = performance.now();
    if (this.#areWritesWaiting()) this.#busyMs = nowMs;
    const isBusy = nowMs - this.#busyMs < limits.KEY_BUSY_MS;
    const maxBytes = isBusy ? limits.KEY_BUSY_STEP_BYTES : limits.KEY_STEP_BYTES;
    return { maxRecords: Number.MAX_SAFE_INTEGER, maxBytes };
  }

  /**
   * Builds a reply chunk, some 100 KiB of records, now or in a later event-loop iteration. If it must wait for the bucket,
   * the caller's step leaves the memory gate, and the chunk is built once the gate has admitted it again.
   */
  run<T>(make: () => T): T | Promise<Awaited<T>> {
    if (this.#waiting.length === 0 && this.#hasTime) return this.#make(make);
    this.#countPass();
    const step = currentStep();
    return new Promise((resolve, reject) => {
      this.#waiting.push(() => {
        try {
          resolve(inStep(step, () => this.#make(make)) as Awaited<T>);
        } catch (error) {
          reject(error);
        }
      });
    });
  }

  #make<T>(make: () => T): T {
    const made = this.count(make);
    // A wait for the bucket takes no turn: a bucket that hangs would stop all reads from the disk.
    if (made instanceof ColdWait) {
      const step = currentStep();
      step?.pause();
      if (step !== undefined) made.origin.beforeUse = step.resume;
    } else if (made instanceof Promise) {
      this.#onDisk += 1;
      const end = (): void => {
        this.#onDisk -= 1;
        if (this.#waiting.length > 0) this.#countPass();
      };
      made.then(end, end);
    }
    return made;
  }

  /**
   * Builds a chunk of a consume reply at once, while its records are in memory. This counts towards the time that reads
   * may use per event-loop pass.
   */
  count<T>(make: () => T): T {
    this.#countPass();
    const startMs = performance.now();
    try {
      return make();
    } finally {
      this.#lastMs = performance.now();
      this.#usedMs += this.#lastMs - startMs;
    }
  }

  /** Counts the time that the socket will take for a chunk. It follows in the same pass, and is as long as encoding the chunk. */
  countSent(bytes: number): void {
    this.#countPass();
    this.#usedMs += bytes / limits.SENT_BYTES_PER_MS;
  }

  #countPass(): void {
    if (this.#isPassCounted) return;
    this.#isPassCounted = true;
    setImmediate(this.#nextPass);
  }

  readonly #nextPass = (): void => {
    const restedMs = performance.now() - this.#lastMs;
    if (this.#waiting.length > 0 && restedMs < limits.READ_REST_MS && this.#areWritesWaiting()) {
      // Writes are waiting, so pause consumers' reads. Use a timer: polling would use up the CPU time that the OS scheduler grants this process.
      setTimeout(this.#nextPass, 1);
      return;
    }
    this.#isPassCounted = false;
    this.#usedMs = 0;
    while (this.#hasTime) {
      const next = this.#waiting.shift();
      if (next === undefined) return;
      next();
    }
    // At the limit of concurrent disk reads, schedule nothing: the waiting consumers are resumed when one of those reads ends.
    if (this.#onDisk < limits.READS_ON_DISK_MAX) this.#countPass();
  };
}

// Tracks the file jobs that the worker thread runs for the log, and calls the handler of each job when it completes.

import { assert } from "../../../base/lib/assert.ts";
import type { Disk, DiskCompletion, FileError } from "../disk.ts";
import type { HardState } from "../format/metadata.ts";
import type { DiskJob, JobResult } from "../jobs.ts";

/** Events that the log reports to the replica when a disk operation completes. */
export type LogEvent =
  | { readonly kind: "synced"; readonly index: number }
  | { readonly kind: "state_saved"; readonly state: HardState };

type Done = (error: FileError | undefined, result: JobResult | undefined) => LogEvent | undefined;

/** Tracks the background file jobs of one log that are in progress. */
export class DiskJobs {
  /** Whether the log is about to be closed. Work that takes many jobs then starts no further one. */
  isEnding = false;
  /** Number of jobs that were begun, without the regular checks of the free space. */
  begunCount = 0;
  readonly #disk: Disk;
  readonly #jobs = new Map<number, Done>();
  /** The id (token) of the next disk job. Ids start at 1, because log appends use 0. */
  #nextToken = 1;
  /** For each reader, the files that it has yet to read by name. */
  readonly #pins = new Set<Pick<ReadonlySet<string>, "has">>();
  readonly #postponed: (() => void)[] = [];

  constructor(disk: Disk) {
    this.#disk = disk;
  }

  /** Whether no background file job is in progress. */
  get isQuiet(): boolean {
    return this.#jobs.size === 0;
  }

  /**
   * Postpones the removal of these files. Call `release()` after taking names out of the set, and
   * `release(names)` when the reader has finished.
   */
  pin(names: Pick<ReadonlySet<string>, "has">): void {
    this.#pins.add(names);
  }

  /** Whether the removal of a file waits for a reader. */
  get hasPostponed(): boolean {
    return this.#postponed.length > 0;
  }

  isPinned(name: string): boolean {
    return this.#pins.values().some((pin) => pin.has(name));
  }

  /** Removes the files that no reader pins any more. @param ended The names of a reader that has finished. */
  release(ended?: Pick<ReadonlySet<string>, "has">): void {
    if (ended !== undefined) this.#pins.delete(ended);
    if (!this.isEnding) for (const run of this.#postponed.splice(0)) run();
  }

  /** Starts a background file job. The jobs of a queue run in the order of these calls; only the removal of a pinned file waits. */
  run(job: DiskJob, done: Done): void {
    if (job.kind === "remove_files" && job.names.some((name) => this.isPinned(name))) {
      this.#postponed.push(() => this.run(job, done));
      return;
    }
    if (job.kind !== "free_bytes") this.begunCount += 1;
    const token = this.#nextToken++;
    this.#jobs.set(token, done);
    this.#disk.run(job, token);
  }

  /** Removes files that the log no longer uses. If that fails, the next start removes them. */
  removeFiles(names: readonly string[]): void {
    this.run({ kind: "remove_files", names }, () => undefined);
  }

  /** Handles the completion of a background file job. Throws `FatalError`. */
  completed(completion: DiskCompletion): LogEvent | undefined {
    const done = this.#jobs.get(completion.token);
    assert(done !== undefined, `Job ${completion.token} is unknown`);
    this.#jobs.delete(completion.token);
    return done(completion.error, completion.result);
  }
}

// Tracks the free space of the log's file system.

import { FatalError } from "../../lib/fatal.ts";
import type { Files } from "../disk.ts";
import { META_FILE } from "../format/metadata.ts";
import type { DiskJobs } from "./disk-jobs.ts";

/** The free space of one log's file system. */
export class DiskSpace {
  /** Free bytes on the log's file system, as of the last check. 0 after an operation failed because the disk was full. */
  freeBytes = Number.POSITIVE_INFINITY;
  /** Whether the file system is so full that it refused a write to a preallocated file. Nothing can be written until space is freed. */
  isOut = false;
  #isAsking = false;
  readonly #jobs: DiskJobs;
  readonly #files: Files;

  constructor(jobs: DiskJobs, files: Files) {
    this.#jobs = jobs;
    this.#files = files;
  }

  /**
   * Handles a write to preallocated space that failed because the disk was full: deletes the file that reserves space.
   * Returns whether space is free now, so that the write can be retried.
   */
  makeRoom(): boolean {
    this.freeBytes = 0;
    this.isOut = true;
    return this.#files.giveRoom();
  }

  /** Checks the free disk space in the background, and calls `then` when the result is known. */
  ask(then: () => void): void {
    if (this.#isAsking) return;
    this.#isAsking = true;
    this.#jobs.run({ kind: "free_bytes" }, (_error, result) => {
      this.#isAsking = false;
      if (result?.isGone === true)
        throw new FatalError(
          "data_unusable",
          `Cannot find ${META_FILE}: the data directory was removed, replaced or unmounted under the running node`,
        );
      this.freeBytes = result?.freeBytes ?? this.freeBytes;
      then();
      return undefined;
    });
  }
}

// What all reads of records share: the open files of the log, the buffers, and the report of damage.

import { DamagedRecords } from "../../../base/lib/fatal.ts";
import { type Disk, isUnreadable } from "../disk.ts";
import { type LiveSegment, nameOf } from "../live-segment.ts";
import type { LogTuning } from "../tuning.ts";
import type { OpenFile, OpenFiles } from "./open-files.ts";
import { ReadBuffers } from "./read-buffers.ts";
import type { Damaged } from "./walk.ts";

/** Reads ranges of segments and archives for the readers of records. */
export class SegmentFiles {
  readonly buffers: ReadBuffers;
  readonly #disk: Disk;
  readonly #open: OpenFiles;
  /** A counter that changes whenever the file positions of records become invalid. */
  generation = 0;
  /** Bytes requested from the disk since startup. */
  diskBytes = 0;
  /** Bytes of log entries scanned since startup, in memory or from the disk. */
  walkedBytes = 0;
  /** Called when a read finds a damaged segment, before its promise is rejected. Returns whether the segment is being repaired. */
  onDamage: (segment: LiveSegment, message: string) => boolean = () => false;

  constructor(disk: Disk, open: OpenFiles, tuning: LogTuning) {
    this.#disk = disk;
    this.#open = open;
    this.buffers = new ReadBuffers(disk, tuning);
  }

  acquire(segment: LiveSegment): OpenFile {
    return this.#open.acquire(segment);
  }

  release(open: OpenFile): void {
    this.#open.release(open);
  }

  /** Reads a range of a file into a buffer. Returns the number of bytes read, or -1 if the disk cannot read all of them. */
  async read(open: OpenFile, position: number, into: Uint8Array, length: number): Promise<number> {
    this.diskBytes += length;
    try {
      return await this.#disk.read(open.file, position, into, length);
    } catch (error) {
      if (isUnreadable(error)) return -1;
      throw error;
    }
  }

  readonly damaged: Damaged = (segment, position, what) => {
    const message = `Cannot read ${nameOf(segment)} at ${position}: ${what}`;
    throw new DamagedRecords(message, this.onDamage(segment, message));
  };
}

// The log's files that are open for reading. A log may have more files than a process may open, so only those that were read
// last stay open. A file that was deleted stays open, and readable, until the last read of it has ended.

import { LogReplaced } from "../../../base/lib/fatal.ts";
import type { Disk, DiskFile } from "../disk.ts";
import { type LiveSegment, nameOf } from "../live-segment.ts";

/** A segment or archive file that is open for reading. */
export interface OpenFile {
  readonly file: DiskFile;
  /** Number of reads of the file that are in progress. */
  reads: number;
  /** Whether the log has deleted this open file. The file is closed when its last read ends. */
  isGone: boolean;
}

/** A cache of the log's open segment and archive files, by sequence number. */
export class OpenFiles {
  readonly #disk: Disk;
  readonly #idleMax: number;
  /** The open log files by sequence number; the least recently used file comes first. */
  readonly #files = new Map<number, OpenFile>();
  #isClosed = false;

  /** @param idleMax Number of files that may stay open while no read uses them. */
  constructor(disk: Disk, idleMax: number) {
    this.#disk = disk;
    this.#idleMax = idleMax;
  }

  /** Opens the file of a segment or archive, unless it is open. Call `release` when the read has ended. Throws `LogReplaced`. */
  acquire(segment: LiveSegment): OpenFile {
    if (this.#isClosed) throw new LogReplaced(nameOf(segment));
    const { sequence } = segment;
    let open = this.#files.get(sequence);
    if (open === undefined) {
      this.#closeIdle();
      open = { file: this.#disk.open(nameOf(segment)), reads: 0, isGone: false };
    }
    this.#files.delete(sequence);
    this.#files.set(sequence, open);
    open.reads += 1;
    return open;
  }

  /** Closes the least recently read log files until the limit allows one more open file. Files that are being read stay open. */
  #closeIdle(): void {
    for (const [sequence, { file, reads }] of this.#files) {
      if (this.#files.size < this.#idleMax) return;
      if (reads > 0) continue;
      file.close();
      this.#files.delete(sequence);
    }
  }

  /** Notes that a file read which began with `acquire` has ended, so that the file may be closed. */
  release(open: OpenFile): void {
    open.reads -= 1;
    if (open.isGone && open.reads === 0) open.file.close();
  }

  /** Closes a file that the log no longer uses, once no read uses it. */
  drop(sequence: number): void {
    const open = this.#files.get(sequence);
    if (open === undefined) return;
    this.#files.delete(sequence);
    open.isGone = true;
    if (open.reads === 0) open.file.close();
  }

  /** Closes all open log files, each as soon as no read uses it. */
  close(): void {
    this.#isClosed = true;
    for (const sequence of [...this.#files.keys()]) this.drop(sequence);
  }
}

// The budget of the log's disk. Every decision about space is made here, in what files really occupy. Background work takes its
// space before it writes, and uses the reserve only to free more than it takes. What it is about to give back does not count
// against clients, so it never makes the node refuse records.

import { FatalError } from "../../../base/lib/fatal.ts";
import { FileError, type Files } from "../disk.ts";
import { DiskBytes } from "../disk-bytes.ts";
import { META_FILE } from "../format/metadata.ts";
import type { SegmentSet } from "../segment-set.ts";
import type { DiskJobs } from "./disk-jobs.ts";

const MIB = 1 << 20;

/**
 * The free disk space below which a node refuses new records: two segments and 64 MiB, so that its background work always
 * has room. On a small volume the reserve is an eighth of the volume, but at least one segment and 8 MiB.
 */
export const reserveFor = (segmentBytes: number, volumeBytes: number): number =>
  Math.min(2 * segmentBytes + 64 * MIB, Math.max(segmentBytes + 8 * MIB, volumeBytes / 8));

/** The budget has refused a job its space. */
export class NoSpace extends FileError {
  constructor() {
    super("no_space", "The disk has no room for this work now");
  }
}

/** The disk space of one job that writes a file in place of others. */
export interface SpaceGrant {
  /** Takes space for so much in all. Throws `NoSpace`. */
  take(needs: DiskBytes): void;
  /** Notes the present size of the new file. */
  use(size: DiskBytes): void;
  /** Call once the removal of the old files, or of the unfinished one, is submitted. `then` follows when the space is free. */
  end(then?: () => void): void;
}

interface SpaceOptions {
  readonly jobs: DiskJobs;
  readonly files: Files;
  readonly segments: SegmentSet;
  readonly segmentBytes: number;
  readonly reserveBytes: number;
  /** Size of the state snapshot. The reserve has room for a second one. */
  readonly baseBytes: () => number;
}

/** The space of one log's file system. */
export class DiskSpace {
  /** As last measured, with the log's own changes since. None after an operation has failed for lack of space. */
  free: DiskBytes;
  /** What the next segment has yet to get. Its preallocation waits while the disk is full, which leaves the reserve to reclaiming. */
  owed = DiskBytes.NONE;
  /** Whether the file system is so full that it refused a write to a preallocated file. Nothing can be written until space is freed. */
  isOut = false;
  readonly #options: SpaceOptions;
  /** What jobs have taken and not written yet, and what they have written. */
  #promised = DiskBytes.NONE;
  #lent = DiskBytes.NONE;
  /** What the ballast file `room` holds for work that frees space. */
  #kept = DiskBytes.NONE;
  #isAsking = false;

  constructor(options: SpaceOptions) {
    this.#options = options;
    this.free = new DiskBytes(options.files.freeBytes());
  }

  /** The free space once the work under way has ended. */
  get usable(): DiskBytes {
    return new DiskBytes(this.#usable);
  }

  /** Every produce asks this, so it creates no object. */
  get #usable(): number {
    const { segments, segmentBytes, baseBytes } = this.#options;
    // A backup can delay the removal of many files. Clients must not spend more of that in advance than the reserve covers.
    const lent = Math.min(this.#lent.count, segmentBytes + baseBytes());
    return Math.max(0, this.free.count + lent + segments.sums.tails.count - this.owed.count);
  }

  /** With less usable space than this, the node refuses new records. */
  get reserve(): DiskBytes {
    return new DiskBytes(this.#options.reserveBytes + this.#options.baseBytes());
  }

  get isFull(): boolean {
    return this.#usable < this.#options.reserveBytes + this.#options.baseBytes();
  }

  /** Whether the node refuses new records, or soon will. */
  get isShort(): boolean {
    return this.isFull || this.#usable < 2 * this.#options.reserveBytes;
  }

  /**
   * What the log of a full disk can still take for records that let retention go on: the segments that it has, and the next one if
   * the rewrite of a file still fits beside that. An eighth of the last segment stays for acknowledgements and deletions.
   */
  get roomBytes(): number {
    const { segments, segmentBytes, baseBytes } = this.#options;
    if (this.isOut || !segments.hasActive) return 0;
    const { fileBytes, position } = segments.active;
    const rewriteBytes = segmentBytes + baseBytes() + this.margin().count;
    const hasNext = !this.owed.isPositive || this.#usable >= rewriteBytes;
    const bytes = fileBytes - position + (hasNext ? segmentBytes * (7 / 8) : -fileBytes / 8);
    return Math.max(0, Math.floor(bytes));
  }

  /** No job takes the last bytes: the next manifest needs them, which has a row for each file. */
  margin(files = this.#options.segments.all().length): DiskBytes {
    return new DiskBytes(this.#options.segmentBytes / 32 + 512 * files);
  }

  /** Whether so much is free, also in the reserve, that no job has taken. */
  has(needs: DiskBytes): boolean {
    return !this.free.minus(this.#promised).isBelow(needs.plus(this.margin()));
  }

  /** Like `has`, for a step towards freeing space. It gives up the ballast file `room` if the step then fits. */
  claim(needs: DiskBytes): boolean {
    if (this.has(needs)) return true;
    return this.has(needs.minus(this.#kept)) && this.claimAll() && this.has(needs);
  }

  /** Gives up the ballast file `room` for a step of unknown size. Returns whether there is any space to try it in. */
  claimAll(): boolean {
    if (this.#kept.isPositive && this.#options.files.releaseBallast("freeing"))
      this.free = this.free.plus(this.#kept);
    this.#kept = DiskBytes.NONE;
    return this.has(DiskBytes.NONE);
  }

  /**
   * The size of the ballast file (`room` on disk): the margin, which has two manifests, and as much to work in. With a large state it also has
   * the segment that must follow the one with the deletions of keys. It never fills the disk.
   */
  get #ballastBytes(): number {
    const { baseBytes, segmentBytes, segments } = this.#options;
    const next = baseBytes() >= segmentBytes ? segmentBytes : 0;
    const bytes = 2 * this.margin(2 * segments.all().length).count + next;
    return this.#usable < this.reserve.count + 2 * bytes ? 0 : bytes;
  }

  /** Whether a job may write `needs` in order to remove `frees`. @param taken The part of `needs` that it already has. */
  allows(needs: DiskBytes, frees: DiskBytes, taken = DiskBytes.NONE): boolean {
    const spared = needs.isBelow(frees) ? DiskBytes.NONE : this.reserve.plus(this.owed);
    return this.has(needs.minus(taken).plus(spared));
  }

  /** Opens the account of a job that removes `frees` when it succeeds. */
  grant(frees: DiskBytes): SpaceGrant {
    let [taken, used] = [DiskBytes.NONE, DiskBytes.NONE];
    const unwritten = (): DiskBytes => (used.isBelow(taken) ? taken.minus(used) : DiskBytes.NONE);
    const set = (nowTaken: DiskBytes, nowUsed: DiskBytes): void => {
      const others = this.#promised.minus(unwritten());
      this.#lent = this.#lent.plus(nowUsed.minus(used));
      [taken, used] = [nowTaken, nowUsed];
      this.#promised = others.plus(unwritten());
    };
    return {
      take: (needs) => {
        if (!taken.isBelow(needs)) return;
        const held = used.plus(unwritten());
        if (needs.isBelow(frees)) this.claim(needs.minus(held));
        if (!this.allows(needs, frees, held)) throw new NoSpace();
        set(needs, used);
      },
      use: (size) => {
        this.free = this.free.minus(size.minus(used));
        set(taken, size);
      },
      end: (then) =>
        this.#measure(() => {
          set(DiskBytes.NONE, DiskBytes.NONE);
          then?.();
        }),
    };
  }

  /** Notes that an operation has failed for lack of space. */
  ranOut(): void {
    this.free = DiskBytes.NONE;
  }

  /**
   * Handles a write to preallocated space that failed because the disk was full: deletes the file that reserves space.
   * Returns whether space is free now, so that the write can be retried.
   */
  makeRoom(): boolean {
    this.ranOut();
    this.isOut = true;
    return this.#options.files.releaseBallast("writing");
  }

  /** Checks the free disk space in the background, and calls `then` when the result is known. */
  ask(then: () => void): void {
    if (this.#isAsking) return;
    this.#isAsking = true;
    this.#measure(() => {
      this.#isAsking = false;
      then();
    });
  }

  #measure(then: () => void): void {
    this.#options.jobs.run(
      { kind: "free_bytes", ballastBytes: this.#ballastBytes },
      (_error, result) => {
        if (result?.isGone === true)
          throw new FatalError(
            "data_unusable",
            `Cannot find ${META_FILE}: the data directory was removed, replaced or unmounted under the running node`,
          );
        if (result?.freeBytes !== undefined) this.free = new DiskBytes(result.freeBytes);
        if (result?.ballastBytes !== undefined) this.#kept = new DiskBytes(result.ballastBytes);
        then();
        return undefined;
      },
    );
  }
}

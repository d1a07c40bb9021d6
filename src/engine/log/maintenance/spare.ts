// Preallocates the log's next segment. Beside writes it takes one step per tick, and more only to stay ahead of them.

import { DiskBytes } from "../disk-bytes.ts";
import { writeFailed } from "../format/damage.ts";
import { fileName } from "../format/files.ts";
import { encodeSegmentHeader, type SegmentHeader } from "../format/segment.ts";
import type { DiskJob } from "../jobs.ts";
import { newSegmentHeader } from "../live-segment.ts";
import type { LogTuning } from "../tuning.ts";
import type { DiskJobs } from "./disk-jobs.ts";
import type { ManifestOwner } from "./manifest-owner.ts";
import type { DiskSpace } from "./space.ts";
import { WriteSizes } from "./write-sizes.ts";

interface SpareOptions {
  readonly jobs: DiskJobs;
  readonly manifest: ManifestOwner;
  readonly space: DiskSpace;
  readonly tuning: LogTuning;
  readonly clusterId: string;
  readonly segmentBytes: number;
  readonly randomSalt: () => number;
  /** Whether work is under way or due after which more space may be free. */
  readonly isFreeing: () => boolean;
}

/** Beside writes, the zeros of the next segment keep so many times as far as the entries of the active one. */
const LEAD = 2;

/** The segment that follows the active one. */
export class Spare {
  /** The segment whose file is complete. */
  prepared: SegmentHeader | undefined;
  readonly size: DiskBytes;
  readonly #options: SpareOptions;
  readonly #sizes: WriteSizes;
  #preparing: SegmentHeader | undefined;
  /** The next step of the preparation, while it leaves the disk to writes. */
  #paused: { readonly header: SegmentHeader; readonly position: number } | undefined;
  /** The bytes written since the last segment was taken. After a start, the active one may be almost full. */
  #writtenBytes = Number.POSITIVE_INFINITY;
  /** Whether the manifest on disk lists the prepared segment. Nothing may be written to it before. */
  #isNamed = true;
  /** Whether a write waits for it. Written zeros make small fsyncs quicker, but are not worth waiting for. */
  #isAwaited = false;
  /** Whether the spare and the active segment were preallocated without written zeros. */
  readonly #unwritten = { spare: false, active: false };

  constructor(options: SpareOptions, recovered: SegmentHeader | undefined) {
    this.#options = options;
    this.#sizes = new WriteSizes(options.tuning);
    this.size = new DiskBytes(options.segmentBytes);
    this.prepared = recovered;
    if (recovered === undefined) options.space.owed = this.size;
  }

  get isReady(): boolean {
    return this.prepared !== undefined && this.#isNamed;
  }

  /** The sequence number of its file, complete or not. */
  get sequence(): number | undefined {
    return (this.prepared ?? this.#preparing)?.sequence;
  }

  /** Notes the size of a write. Returns whether the log should leave the active segment early, for one that suits small writes. */
  noteWrite(bytes: number): boolean {
    this.#sizes.note(bytes);
    this.#writtenBytes += bytes;
    if (this.#paused !== undefined && this.#isBehind(this.#paused.position)) this.#resume();
    return this.#unwritten.active && !this.#sizes.areLarge;
  }

  /** Hands the ready segment to the log, and begins the next one. */
  take(): SegmentHeader | undefined {
    const { prepared } = this;
    this.prepared = undefined;
    this.#isAwaited = false;
    this.#writtenBytes = 0;
    this.#options.space.owed = this.size;
    this.#unwritten.active = this.#unwritten.spare;
    this.prepare();
    return prepared;
  }

  /**
   * Begins the next segment, or takes a step of a paused one.
   * @param isNeeded Whether a write waits. Only then does a segment come out of the reserve.
   */
  prepare(isNeeded = false): void {
    this.#isAwaited ||= isNeeded;
    this.#resume();
    if (this.sequence !== undefined) return;
    const { clusterId, isFreeing, manifest, space } = this.#options;
    if ((space.isFull && !isNeeded) || !space.has(this.size)) return;
    // A follower that catches up would otherwise take the room in which its files can be compressed.
    if (!space.has(this.size.times(2)) && isFreeing()) return;
    this.#preparing = newSegmentHeader(manifest.allocate(), this.#options, clusterId);
    this.#fill(this.#preparing, 0);
  }

  #isBehind(position: number): boolean {
    return this.#isAwaited || position < LEAD * this.#writtenBytes;
  }

  #resume(): void {
    const paused = this.#paused;
    if (paused === undefined || this.#options.jobs.isEnding) return;
    this.#paused = undefined;
    this.#fill(paused.header, paused.position);
  }

  /** Writes zeros from `position` on, in steps, so that a manifest or a waiting write is delayed by one step at most. */
  #fill(header: SegmentHeader, position: number): void {
    const { jobs, manifest, space, tuning } = this.#options;
    const job: DiskJob = {
      kind: "prepare_segment",
      name: fileName(header.sequence, "log"),
      bytes: header.fileBytes,
      header: encodeSegmentHeader(header),
      part: { position, bytes: tuning.prepareJobBytes },
      isUnwritten: this.#isAwaited || this.#sizes.areLarge,
    };
    const writtenBytes = this.#writtenBytes;
    jobs.run(job, (error, result) => {
      const next = position + tuning.prepareJobBytes;
      this.#unwritten.spare = result?.isUnwritten === true;
      if (error !== undefined) {
        if (error.kind !== "no_space") throw writeFailed("Cannot prepare a segment", error);
        space.ranOut();
        space.owed = this.size;
        this.#preparing = undefined;
      } else if (!this.#unwritten.spare && next < header.fileBytes) {
        const part = new DiskBytes(tuning.prepareJobBytes);
        space.free = space.free.minus(part);
        space.owed = space.owed.minus(part);
        // Recovery removes a segment whose preallocation has not ended.
        this.#paused = { header, position: next };
        if (this.#writtenBytes === writtenBytes || this.#isBehind(next)) this.#resume();
      } else {
        this.#preparing = undefined;
        this.prepared = header;
        this.#isNamed = false;
        space.free = new DiskBytes(result?.freeBytes ?? 0);
        space.owed = DiskBytes.NONE;
        manifest.save(() => {
          this.#isNamed = true;
        });
      }
      return undefined;
    });
  }
}

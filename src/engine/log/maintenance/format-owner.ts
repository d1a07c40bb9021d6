// Raises the format version in `meta.json` of an open log, so that older programs refuse what they would misread.

import { CommandCursor } from "../../../base/model/command-codec.ts";
import { writeFailed } from "../format/damage.ts";
import { dataFormat, SORTED_FORMAT } from "../format/files.ts";
import { levelIn } from "../format/level.ts";
import { encodeChecked, META_FILE, type Meta } from "../format/metadata.ts";
import {
  ENTRY_HEADER_BYTES,
  FRAME_BYTES,
  newEntryHeader,
  readEntryHeader,
} from "../format/segment.ts";
import type { Slab } from "../read/tail-buffer.ts";
import type { DiskJobs } from "./disk-jobs.ts";

/** A write frame and its entries in a write buffer. */
interface Write {
  readonly slab: Slab;
  readonly start: number;
  readonly end: number;
}

/** Keeps the format version of one data directory in step with the feature level of its log. */
export class FormatOwner {
  /** The version that is known to be durable. */
  saved: number;
  /** Called when a higher version has become durable. */
  onRaised: () => void = () => undefined;
  /** The content with the highest version that was asked for. */
  #wanted: Meta;
  #writes = 0;
  readonly #jobs: DiskJobs;
  readonly #stamped: (meta: Meta) => Meta;
  readonly #header = newEntryHeader();
  readonly #commands = new CommandCursor();

  /** @param stamped Raises the version to the one that rewritten files need. */
  constructor(meta: Meta, jobs: DiskJobs, stamped: (meta: Meta) => Meta) {
    this.saved = meta.format;
    this.#wanted = meta;
    this.#jobs = jobs;
    this.#stamped = stamped;
  }

  /** Writes `meta.json` in the background, if this raises its version. */
  save(meta: Meta): void {
    if (meta.format <= this.#wanted.format) return;
    this.#wanted = meta;
    this.#write();
  }

  /** Repeats a write that failed because the disk was full. */
  retry(): void {
    if (this.saved < this.#wanted.format && this.#writes === 0) this.#write();
  }

  /**
   * Whether entries may go to the disk now. One that raises the level to 6 waits for the format, because older tools do not
   * look at the level. It waits for one attempt only: a full disk must still take the deletions that free it.
   */
  admits(write: Write): boolean {
    if (this.saved >= SORTED_FORMAT) return true;
    const format = dataFormat(this.#levelOf(write));
    if (format < SORTED_FORMAT) return true;
    this.save({ ...this.#wanted, format });
    return this.#writes === 0;
  }

  #levelOf({ slab: { bytes, view }, start, end }: Write): number {
    const header = this.#header;
    let level = 0;
    let at = start + FRAME_BYTES;
    for (; at < end && readEntryHeader(view, at, header); at += header.bytes) {
      // The leader proposes a level in an entry without records.
      if (header.dataBytes > 0) continue;
      const from = at + ENTRY_HEADER_BYTES;
      const commands = this.#commands.reset(bytes, view, from, from + header.commandBytes);
      while (commands.next()) level = Math.max(level, levelIn(commands));
    }
    return level;
  }

  #write(): void {
    const meta = this.#stamped(this.#wanted);
    const bytes = encodeChecked(meta);
    this.#writes += 1;
    this.#jobs.run({ kind: "replace_file", name: META_FILE, bytes }, (error) => {
      this.#writes -= 1;
      if (error === undefined) {
        this.saved = meta.format;
        this.onRaised();
      } else if (error.kind !== "no_space")
        throw writeFailed("Cannot maintain the log's files", error);
      return undefined;
    });
  }
}

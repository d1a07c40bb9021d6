// Repairs a damaged archive, or a damaged segment whose entries no peer has any more: writes a new archive with the records
// that a peer still has. The damaged file is no longer used once the manifest lists the new one. A gap is repaired in the same
// way: its records join those of a neighbouring file.

import { crc32 } from "../../../base/lib/codecs/checksum.ts";
import { DamagedRecords, orDamage } from "../../../base/lib/fatal.ts";
import { batchBytesAt } from "../../../base/model/batches/whole.ts";
import { clipSlice, recordsIn } from "../../../base/model/holes.ts";
import type { FileError } from "../disk.ts";
import { encodeArchiveHeader, encodeLead, endOfKept, slicesOfKept } from "../format/archive.ts";
import { layOut } from "../format/archive-layout.ts";
import type { ArchiveForm } from "../format/chunks.ts";
import { fileName } from "../format/files.ts";
import type { IndexSummary } from "../format/offset-index.ts";
import { SEGMENT_DATA_START } from "../format/segment.ts";
import type { Gap } from "../gaps.ts";
import { type LiveSegment, openArchive } from "../live-segment.ts";
import type { StoredSlice } from "../read/walk.ts";
import type { RepairHost } from "./incoming-files.ts";

/** Completion callback for one step of an archive repair. Gets the error if the step failed. */
type Done = (error: FileError | undefined) => void;

/** The records of one partition that a repair must fetch from a peer: the offsets `[offset, endOffset)`. */
export interface WantedRecords {
  readonly key: number;
  offset: number;
  readonly endOffset: number;
  /** Set if they are not of the replaced file, but fill this gap. */
  readonly gap?: Gap;
}

/** Replaces one damaged segment or archive by a new archive with records from a peer. The steps must run one after the other. */
export class ArchiveRepair {
  /** The damaged segment or archive that this repair replaces. */
  readonly damaged: LiveSegment;
  readonly sequence: number;
  /** The offset ranges that the repair has yet to fetch from a peer. The caller fetches the first range next. */
  readonly wanted: WantedRecords[] = [];
  readonly #host: RepairHost;
  readonly #clusterId: string;
  readonly #form: ArchiveForm;
  readonly #floorOf: (key: number) => number;
  #position = SEGMENT_DATA_START;

  constructor(
    damaged: LiveSegment,
    host: RepairHost,
    clusterId: string,
    floorOf: (key: number) => number,
    form: ArchiveForm,
    gaps: readonly Gap[] = [],
  ) {
    this.#form = form;
    this.#floorOf = floorOf;
    this.damaged = damaged;
    damaged.isRepairing = true;
    this.#host = host;
    this.#clusterId = clusterId;
    [this.sequence = 0] = host.allocate(1);
    for (const { key, firstOffset, nextOffset: endOffset } of damaged.index.ranges()) {
      const offset = Math.max(firstOffset, floorOf(key));
      if (offset < endOffset) this.wanted.push({ key, offset, endOffset });
    }
    for (const gap of gaps) this.wanted.push({ ...gap, gap });
    this.wanted.sort((left, right) => left.key - right.key || left.offset - right.offset);
  }

  get #name(): string {
    return fileName(this.sequence, "archive");
  }

  /** Creates the archive file that will replace the damaged file. */
  begin(done: Done): void {
    this.#host.noteIncoming([this.sequence], () => {
      const bytes = new Uint8Array(SEGMENT_DATA_START);
      const piece = { name: this.#name, position: 0, bytes, isNew: true };
      this.#host.run({ kind: "write_piece", ...piece }, done);
    });
  }

  /** Drops the first wanted ranges if this node has deleted their records since the repair began. Returns whether it has dropped any. */
  dropDeleted(): boolean {
    const live = this.wanted.findIndex(({ key, endOffset }) => this.#floorOf(key) < endOffset);
    return this.wanted.splice(0, live < 0 ? this.wanted.length : live).length > 0;
  }

  /**
   * Appends record batches that a peer has sent for the first missing offset range to the replacement archive.
   * @param floor The peer's start offset of the partition. Records below it are deleted there.
   * @returns False if the batches are not the requested ones, or are invalid.
   */
  add(sent: Uint8Array, floor: number, done: Done): boolean {
    const [first] = this.wanted;
    if (first === undefined) return false;
    const offset = Math.max(first.offset, floor);
    const sentEnd = endOfKept(sent, first.key, offset);
    if (sentEnd === undefined || sentEnd === first.offset) return false;
    const end = Math.min(sentEnd, first.endOffset);
    const slices = slicesOfKept(sent, first.key) ?? [];
    const fitted = orDamage(() => slices.map((slice) => this.#fitted(slice, offset, end)));
    if (fitted instanceof DamagedRecords) return false;
    const kept = this.#encode(
      first.key,
      fitted.filter(({ count }) => count > 0),
    );
    first.offset = end;
    if (end >= first.endOffset) this.wanted.shift();
    const position = this.#position;
    this.#position += kept.length;
    const piece = { name: this.#name, position, bytes: kept, isNew: false };
    this.#host.run({ kind: "write_piece", ...piece }, done);
    return true;
  }

  #encode(key: number, slices: readonly StoredSlice[]): Uint8Array {
    const chunks = slices.map((slice) => {
      const data = slice.bytes.subarray(slice.start, slice.end);
      const metadata = {
        bytes: data.length,
        checksum: crc32(data),
        batchBytes: batchBytesAt(data, 0),
      };
      return { ...slice, key, data, ...metadata };
    });
    const entries = layOut(this.#form, chunks, (chunk) => chunk);
    const needsLead = this.#form.isSorted && this.isEmpty && entries.length > 0;
    return needsLead ? Buffer.concat([encodeLead(this.#form.firstIndex), entries]) : entries;
  }

  /**
   * A peer that has compacted by key joins batches, so one with holes can reach into the files before and after the damaged
   * one. Its log index can be theirs too, and salvage orders files by the indexes in them.
   */
  #fitted(slice: StoredSlice, from: number, to: number): StoredSlice {
    const { firstIndex, chain } = this.damaged;
    const raftIndex = Math.min(Math.max(slice.raftIndex, firstIndex), chain.index);
    const isInside = slice.baseOffset >= from && slice.baseOffset + slice.count <= to;
    const isKeptWhole = isInside || recordsIn(slice) === slice.count;
    return { ...slice, ...(isKeptWhole ? slice : clipSlice(slice, from, to)), raftIndex };
  }

  /** Whether the damaged file has no live record, so that it can be removed without a replacement. */
  get isEmpty(): boolean {
    return this.#position === SEGMENT_DATA_START;
  }

  /** Completes the replacement archive: writes its header, syncs it, verifies all of it and writes its index. */
  verify(done: (archive: LiveSegment | FileError) => void): void {
    const { sequence, damaged } = this;
    const clusterId = this.#clusterId;
    const validBytes = this.#position;
    const header = encodeArchiveHeader(sequence, validBytes, clusterId);
    const steps = [
      { kind: "write_piece", name: this.#name, position: 0, bytes: header, isNew: false },
      { kind: "sync_file", name: this.#name },
      { kind: "derive_archive", sequence, clusterId, validBytes },
    ] as const;
    const next = (at: number, summary?: IndexSummary): void => {
      const step = steps[at];
      if (step !== undefined) {
        this.#host.run(step, (error, result) =>
          error ? done(error) : next(at + 1, result?.index),
        );
        return;
      }
      const index = this.#host.indexes.open(summary as IndexSummary);
      const { firstIndex, chain } = damaged;
      done(openArchive({ sequence, firstIndex, lastIndex: chain.index, validBytes }, index));
    };
    next(0);
  }

  /** Abandons the repair and removes the unfinished replacement archive. */
  discard(): void {
    this.damaged.isRepairing = false;
    const names = (["archive", "index"] as const).map((kind) => fileName(this.sequence, kind));
    this.#host.run({ kind: "remove_files", names }, () => undefined);
  }
}

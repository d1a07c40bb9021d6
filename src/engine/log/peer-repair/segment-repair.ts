// Repairs a damaged sealed segment: writes the same entries, fetched from a peer, to a new file. The damaged file is no
// longer used once the manifest lists the new one.

import { viewOf } from "../../../base/lib/codecs/bytes.ts";
import type { FileError } from "../disk.ts";
import { fileName } from "../format/files.ts";
import {
  type ChainEnd,
  encodeSegmentHeader,
  FRAME_BYTES,
  putFrame,
  SEGMENT_DATA_START,
} from "../format/segment.ts";
import { freshSegment, type LiveSegment } from "../live-segment.ts";
import type { RepairHost } from "./incoming-files.ts";

/** Completion callback for one step of a segment repair. Gets the error if the step failed. */
type Done = (error: FileError | undefined) => void;

/** Replaces one damaged segment by a copy of its log entries from a peer. The steps must run one after the other. */
export class SegmentRepair {
  /** The damaged segment that this repair replaces. */
  readonly damaged: LiveSegment;
  /** The new segment that replaces the damaged one. */
  readonly fresh: LiveSegment;
  readonly #host: RepairHost;
  readonly #clusterId: string;
  readonly #header: Uint8Array;

  constructor(damaged: LiveSegment, host: RepairHost, clusterId: string, salt: number) {
    this.damaged = damaged;
    damaged.isRepairing = true;
    this.#host = host;
    this.#clusterId = clusterId;
    const [sequence = 0] = host.allocate(1);
    const header = { sequence, salt, fileBytes: damaged.fileBytes, clusterId };
    // A segment without entries consists of its header page.
    this.#header = new Uint8Array(SEGMENT_DATA_START);
    this.#header.set(encodeSegmentHeader(header));
    this.fresh = freshSegment(header, damaged.previous);
  }

  get #name(): string {
    return fileName(this.fresh.sequence, "log");
  }

  /** Creates the segment file that will replace the damaged segment. */
  begin(done: Done): void {
    this.#host.noteIncoming([this.fresh.sequence], () => {
      const piece = { name: this.#name, position: 0, bytes: this.#header, isNew: true };
      this.#host.run({ kind: "write_piece", ...piece }, done);
    });
  }

  /** Appends the next whole log entries from a peer to the replacement segment; `end` is the last of them. */
  add(entries: Uint8Array, entryCount: number, end: ChainEnd, done: Done): void {
    const { fresh } = this;
    const bytes = new Uint8Array(FRAME_BYTES + entries.length);
    bytes.set(entries, FRAME_BYTES);
    const { position, chain, salt } = fresh;
    putFrame(
      bytes,
      viewOf(bytes),
      0,
      {
        position,
        entryBytes: entries.length,
        entryCount,
        syncedIndex: chain.index,
        firstIndex: chain.index + 1,
        previousChecksum: chain.checksum,
        commitIndex: chain.index,
      },
      salt,
    );
    fresh.position += bytes.length;
    fresh.chain = end;
    this.#host.run({ kind: "write_piece", name: this.#name, position, bytes, isNew: false }, done);
  }

  /** Abandons the repair and removes the files of the unfinished replacement segment. */
  discard(): void {
    this.damaged.isRepairing = false;
    const { sequence } = this.fresh;
    const names = (["log", "index", "delta"] as const).map((kind) => fileName(sequence, kind));
    this.#host.run({ kind: "remove_files", names }, () => undefined);
  }

  /** Whether all entries of the damaged segment have been fetched, as the checksum chain shows. */
  get isComplete(): boolean {
    const { index, checksum } = this.damaged.chain;
    return this.fresh.chain.index === index && this.fresh.chain.checksum === checksum;
  }

  /** Syncs the repaired copy of a segment, verifies all of it, and writes its offset index and its file of state changes. */
  verify(done: Done): void {
    const { sequence, salt, position, previous, chain } = this.fresh;
    this.#host.run({ kind: "sync_file", name: this.#name }, (error) => {
      if (error !== undefined) {
        done(error);
        return;
      }
      const job = {
        kind: "derive_segment",
        sequence,
        salt,
        clusterId: this.#clusterId,
        validBytes: position,
        chain: previous,
        lastIndex: chain.index,
      } as const;
      this.#host.run(job, (failure, result) => {
        if (result?.index !== undefined) this.fresh.index = this.#host.indexes.open(result.index);
        done(failure);
      });
    });
  }
}

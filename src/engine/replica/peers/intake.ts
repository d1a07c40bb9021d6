// Verifies log entries received from another node, before any of them is used: a node must acknowledge exactly what the
// leader sent. A message that fails verification is ignored, and the leader sends it again.

import { isZero, viewOf } from "../../../base/lib/codecs/bytes.ts";
import {
  type ChainEnd,
  chainOf,
  ENTRY_HEADER_BYTES,
  type EntryHeader,
  newEntryHeader,
  readEntryHeader,
  verifyChunks,
  verifyEntry,
} from "../../log/mod.ts";
import type { AppendMessage } from "../../raft/mod.ts";

/** Verifies the log entries in a leader's append messages, and passes on those that this node lacks. */
export class Intake {
  readonly #header: EntryHeader = newEntryHeader();

  /** Whether `bytes` from `start` on are exactly the log entries that the AppendEntries message announces, each of them complete. */
  isWhole(message: AppendMessage, bytes: Uint8Array, start: number): boolean {
    const header = this.#header;
    const view = viewOf(bytes);
    let at = start;
    let run = 0;
    let previousChecksum: number | undefined;
    for (let index = message.prevIndex + 1; index <= message.lastIndex; index++) {
      if (!readEntryHeader(view, at, header) || at + header.bytes > bytes.length) return false;
      while (run + 1 < message.runs.length && (message.runs[run + 1]?.index ?? 0) <= index)
        run += 1;
      if (header.index !== index || header.term !== message.runs[run]?.term) return false;
      if (previousChecksum !== undefined && header.previousChecksum !== previousChecksum)
        return false;
      if (!this.#holds(bytes, view, at)) return false;
      previousChecksum = header.checksum;
      at += header.bytes;
    }
    return at === bytes.length;
  }

  /**
   * Verifies that `bytes` from `start` on are log entries that continue the log after `chain`. Returns the last entry and
   * the number of entries; undefined if they are not valid.
   */
  chainFrom(
    chain: ChainEnd,
    bytes: Uint8Array,
    start: number,
  ): { readonly end: ChainEnd; readonly count: number } | undefined {
    const header = this.#header;
    const view = viewOf(bytes);
    let end = chain;
    let count = 0;
    for (let at = start; at < bytes.length; at += header.bytes) {
      if (!readEntryHeader(view, at, header) || at + header.bytes > bytes.length) return undefined;
      if (header.index !== end.index + 1 || header.previousChecksum !== end.checksum)
        return undefined;
      if (!this.#holds(bytes, view, at)) return undefined;
      end = chainOf(header);
      count += 1;
    }
    return count === 0 ? undefined : { end, count };
  }

  /** Whether the received log entry whose header was just read is intact. Its padding has no checksum, and must be all zeros. */
  #holds(bytes: Uint8Array, view: DataView, at: number): boolean {
    const header = this.#header;
    if (!verifyEntry(bytes, at, header)) return false;
    if (!verifyChunks(bytes, view, at, header)) return false;
    const end = at + ENTRY_HEADER_BYTES + header.dataBytes + header.commandBytes;
    return isZero(bytes.subarray(end, at + header.bytes));
  }

  /** Calls `take` for each received log entry from `firstIndex` on. The bytes must have been verified. */
  each(
    bytes: Uint8Array,
    start: number,
    firstIndex: number,
    take: (bytes: Uint8Array, at: number, header: EntryHeader) => void,
  ): void {
    const header = this.#header;
    const view = viewOf(bytes);
    for (let at = start; at < bytes.length; at += header.bytes) {
      if (!readEntryHeader(view, at, header)) return;
      if (header.index >= firstIndex) take(bytes, at, header);
    }
  }
}

// A segment that a restore fills with entries which came after its backup.

import { assert } from "../../../base/lib/assert.ts";
import { viewOf } from "../../../base/lib/codecs/bytes.ts";
import { crc32 } from "../../../base/lib/codecs/checksum.ts";
import { COMMAND, CommandCursor } from "../../../base/model/command-codec.ts";
import type { Files } from "../disk.ts";
import { fileName } from "../format/files.ts";
import {
  type ChainEnd,
  chainOf,
  ENTRY_BYTES_MAX,
  ENTRY_HEADER_BYTES,
  encodeSegmentHeader,
  FRAME_BYTES,
  newEntryHeader,
  putFrame,
  readEntryHeader,
  SEGMENT_DATA_START,
} from "../format/segment.ts";

/** A new segment file. All methods may throw `FileError`. */
export class LaterSegment {
  readonly sequence: number;
  readonly salt: number;
  /** The entry before its first. */
  readonly previous: ChainEnd;
  end: ChainEnd;
  bytes = SEGMENT_DATA_START;
  /** The epoch of the newest membership in its entries; 0 if there is none. */
  epoch = 0;
  readonly #files: Files;
  readonly #name: string;
  readonly #clusterId: string;

  constructor(files: Files, sequence: number, clusterId: string, previous: ChainEnd) {
    this.#files = files;
    this.#name = fileName(sequence, "log");
    this.#clusterId = clusterId;
    this.sequence = sequence;
    // The cluster id is new and random, so no record can imitate a frame.
    this.salt = crc32(Uint8Array.fromHex(clusterId), sequence);
    this.previous = previous;
    this.end = previous;
    files.create(this.#name);
  }

  /** Whether it has the size of a usual segment, or the disk would soon have no room to compress it. */
  get isFull(): boolean {
    return this.bytes >= Math.min(ENTRY_BYTES_MAX, this.#files.freeBytes() / 2);
  }

  /** Adds whole entries as one write. */
  append(entries: Uint8Array): void {
    const { index, checksum } = this.end;
    const view = viewOf(entries);
    const header = newEntryHeader();
    const commands = new CommandCursor();
    for (let at = 0; at < entries.length; at += header.bytes) {
      const isEntry = readEntryHeader(view, at, header);
      assert(isEntry, "A restore must append whole entries");
      const start = at + ENTRY_HEADER_BYTES + header.dataBytes;
      commands.reset(entries, view, start, start + header.commandBytes);
      while (commands.next()) {
        const command = commands.kind === COMMAND.configured ? commands.control() : undefined;
        if (command?.kind === "configured") this.epoch = command.membership.epoch;
      }
    }
    this.end = chainOf(header);
    const frame = new Uint8Array(FRAME_BYTES);
    const metadata = {
      position: this.bytes,
      entryBytes: entries.length,
      entryCount: header.index - index,
      syncedIndex: index,
      firstIndex: index + 1,
      previousChecksum: checksum,
      commitIndex: header.index,
    };
    putFrame(frame, viewOf(frame), 0, metadata, this.salt);
    this.#files.write(this.#name, this.bytes, frame);
    this.#files.write(this.#name, this.bytes + FRAME_BYTES, entries);
    this.bytes += FRAME_BYTES + entries.length;
  }

  /** Writes the header, which states the size. */
  finish(): void {
    const { sequence, salt, bytes: fileBytes } = this;
    const header = encodeSegmentHeader({ sequence, salt, fileBytes, clusterId: this.#clusterId });
    this.#files.write(this.#name, 0, header);
  }
}

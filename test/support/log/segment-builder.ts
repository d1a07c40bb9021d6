// Builds segment files byte by byte, in the format that a node writes, for tests of recovery.

import { ByteWriter, viewOf } from "../../../src/base/lib/codecs/bytes.ts";
import { crc32 } from "../../../src/base/lib/codecs/checksum.ts";
import { putChunk } from "../../../src/base/model/chunk-codec.ts";
import { BATCH_FIELD_BYTES, CHUNK_COMMAND_BYTES } from "../../../src/base/model/command-codec.ts";
import { putRecord, recordSize } from "../../../src/base/model/record.ts";
import type { Files } from "../../../src/engine/log/disk.ts";
import { fileName } from "../../../src/engine/log/format/files.ts";
import {
  CHAIN_START,
  type ChainEnd,
  ENTRY_HEADER_BYTES,
  ENTRY_KIND,
  encodeSegmentHeader,
  entryBytes,
  FRAME_BYTES,
  newEntryHeader,
  putFrame,
  SEGMENT_DATA_START,
  sealEntry,
} from "../../../src/engine/log/format/segment.ts";

/** The content of one log entry that a test writes to a segment. */
export interface EntryParts {
  readonly term?: number;
  readonly timestampMs?: number;
  readonly kind?: number;
  readonly chunks?: readonly {
    readonly topicId: number;
    readonly partition: number;
    readonly baseOffset: number;
    readonly values: readonly Uint8Array[];
    /** Makes the chunk's command that of a whole batch with so many plain bytes. */
    readonly batchBytes?: number;
  }[];
  readonly commands?: (writer: ByteWriter) => void;
}

/** The cluster id in all segment files that tests build. */
export const CLUSTER_ID = "00112233445566778899aabbccddeeff";

/** Encodes record values in the log's format, one directly after the other. */
export function encodeRecords(values: readonly Uint8Array[]): Uint8Array {
  const bytes = new Uint8Array(
    values.reduce((sum, value) => sum + recordSize(-1, -1, value.length), 0),
  );
  let at = 0;
  for (const value of values)
    at = putRecord(bytes, at, undefined, undefined, value, 0, value.length);
  return bytes;
}

/** Encodes a log entry that continues the checksum chain `chain`. Returns its bytes and the new end of the chain. */
export function encodeEntry(
  parts: EntryParts,
  chain: ChainEnd,
): { readonly bytes: Uint8Array; readonly chain: ChainEnd } {
  const chunks = (parts.chunks ?? []).map((chunk) => ({
    ...chunk,
    data: encodeRecords(chunk.values),
  }));
  const commands = new ByteWriter();
  for (const { topicId, partition, baseOffset, values, data, batchBytes = 0 } of chunks) {
    const at = commands.reserve(CHUNK_COMMAND_BYTES + (batchBytes > 0 ? BATCH_FIELD_BYTES : 0));
    const view = viewOf(commands.bytes);
    putChunk(
      view,
      at,
      topicId,
      partition,
      baseOffset,
      values.length,
      data.length,
      crc32(data),
      batchBytes,
    );
  }
  parts.commands?.(commands);
  const dataBytes = chunks.reduce((sum, { data }) => sum + data.length, 0);
  const bytes = new Uint8Array(entryBytes(dataBytes, commands.length));
  let at = ENTRY_HEADER_BYTES;
  for (const { data } of chunks) {
    bytes.set(data, at);
    at += data.length;
  }
  bytes.set(commands.written(), at);
  const header = newEntryHeader();
  header.previousChecksum = chain.checksum;
  header.kind = parts.kind ?? ENTRY_KIND.commands;
  header.term = parts.term ?? Math.max(1, chain.term);
  header.index = chain.index + 1;
  header.timestampMs = parts.timestampMs ?? chain.timestampMs + 1;
  header.dataBytes = dataBytes;
  header.commandBytes = commands.length;
  header.recordCount = chunks.reduce((sum, { values }) => sum + values.length, 0);
  sealEntry(bytes, viewOf(bytes), 0, header);
  const { index, term, checksum, timestampMs } = header;
  return { bytes, chain: { index, term, checksum, timestampMs } };
}

export class SegmentBuilder {
  readonly sequence: number;
  readonly salt: number;
  readonly bytes: Uint8Array;
  readonly previous: ChainEnd;
  chain: ChainEnd;
  position = SEGMENT_DATA_START;
  /** Start positions of the log entries in the segment file. */
  readonly entries: number[] = [];

  constructor(
    sequence: number,
    options: {
      readonly chain?: ChainEnd;
      readonly fileBytes?: number;
      readonly salt?: number;
    } = {},
  ) {
    this.sequence = sequence;
    this.salt = options.salt ?? 1000 + sequence;
    this.previous = options.chain ?? CHAIN_START;
    this.chain = this.previous;
    const fileBytes = options.fileBytes ?? 65_536;
    this.bytes = new Uint8Array(fileBytes);
    this.bytes.set(
      encodeSegmentHeader({ sequence, salt: this.salt, fileBytes, clusterId: CLUSTER_ID }),
    );
  }

  get name(): string {
    return fileName(this.sequence, "log");
  }

  /** The commit index to store in the frame (header) of each further write. */
  commitIndex = 0;

  /** Appends one write to the segment: a frame (the write's header) and its log entries. */
  write(entries: readonly EntryParts[], syncedIndex = this.chain.index): this {
    const start = this.position;
    const { index, checksum } = this.chain;
    this.position += FRAME_BYTES;
    for (const parts of entries) {
      const entry = encodeEntry(parts, this.chain);
      this.entries.push(this.position);
      this.bytes.set(entry.bytes, this.position);
      this.position += entry.bytes.length;
      this.chain = entry.chain;
    }
    putFrame(
      this.bytes,
      viewOf(this.bytes),
      start,
      {
        position: start,
        entryBytes: this.position - start - FRAME_BYTES,
        entryCount: entries.length,
        syncedIndex,
        firstIndex: index + 1,
        previousChecksum: checksum,
        commitIndex: this.commitIndex,
      },
      this.salt,
    );
    return this;
  }

  /** Writes the built segment file to a disk and syncs it. */
  putInto(files: Files): this {
    files.create(this.name);
    files.write(this.name, 0, this.bytes);
    files.sync(this.name);
    files.syncDirectory();
    return this;
  }
}

// The jobs that write a compressed file. Nothing refers to it before it is complete.

import { free } from "../../../base/lib/codecs/bytes.ts";
import { crc32 } from "../../../base/lib/codecs/checksum.ts";
import { compressFrame } from "../../../base/lib/codecs/zstandard.ts";
import { damaged, FileError, type Files } from "../disk.ts";
import {
  blockCount,
  compressedName,
  decodeBlock,
  encodeTable,
  plainStart,
} from "../format/compressed.ts";
import type { CompressJob, JobResult } from "../jobs.ts";

type FinishJob = Extract<CompressJob, { kind: "finish_blocks" }>;

/** The share of their size to which blocks shrink. */
export function sampleBlocks(blocks: Iterable<Uint8Array>): number {
  let [plainBytes, bytes] = [0, 0];
  for (const block of blocks) {
    plainBytes += block.length;
    bytes += compressFrame(block).length;
  }
  return bytes / plainBytes;
}

/** Runs a `compress_blocks` job. @param source Its `rest` and its content. */
export function compressBlocks(
  files: Files,
  job: Extract<CompressJob, { kind: "compress_blocks" }>,
  source: Uint8Array,
): JobResult {
  const { name, from, position } = job;
  const startOf = (block: number): number => plainStart(job, block) - plainStart(job, from);
  const blocks = [];
  for (let block = from; block < blockCount(job) && startOf(block + 1) <= source.length; block++) {
    const plain = source.subarray(startOf(block), startOf(block + 1));
    const frame = compressFrame(plain);
    blocks.push({ plain, frame, checksum: crc32(frame) });
  }
  if (from === 0) {
    files.remove(name);
    files.create(name);
  }
  const stored = store(files, name, position, Buffer.concat(blocks.map(({ frame }) => frame)));
  let at = 0;
  const rows = blocks.map(({ plain, frame: { length }, checksum }) => {
    const restored = decodeBlock(stored.subarray(at, at + length), checksum);
    if (restored === undefined || Buffer.compare(restored, plain) !== 0) throw notStored(name);
    free(restored);
    at += length;
    return { bytes: length, checksum };
  });
  const rest = source.slice(startOf(from + rows.length));
  free(source);
  return { rows, rest };
}

/** Runs a `finish_blocks` job. After a crash in it, the replaced file exists, or the compressed one is complete, or both. */
export function finishBlocks(files: Files, job: FinishJob): void {
  const { name, replaces } = job;
  const table = encodeTable(job, job.rows);
  for (const position of [0, job.position])
    if (Buffer.compare(store(files, name, position, table), table) !== 0) throw notStored(name);
  if (replaces === undefined) return;
  verifyBlocks(files, job, table.length);
  // A file that was removed since the last step must not come back.
  if (files.size(replaces) === undefined)
    throw new FileError("not_found", `Cannot compress ${replaces}: it was removed`);
  files.rename(name, compressedName(replaces));
  files.syncDirectory();
  files.remove(replaces);
  files.syncDirectory();
}

/** The first blocks may have been written minutes ago, and the plain file is about to go. @param position Where they begin. */
function verifyBlocks(files: Files, { name, rows }: FinishJob, position: number): void {
  const memory = new Uint8Array(rows.reduce((most, { bytes }) => Math.max(most, bytes), 0));
  let at = position;
  for (const { bytes, checksum } of rows) {
    const frame = memory.subarray(0, bytes);
    if (files.read(name, at, frame) < bytes || crc32(frame) !== checksum) throw notStored(name);
    at += bytes;
  }
}

/** Writes and syncs a part of a file, and returns what a read finds there. */
function store(files: Files, name: string, position: number, bytes: Uint8Array): Uint8Array {
  if (bytes.length === 0) return bytes;
  files.write(name, position, bytes);
  files.sync(name);
  const stored = new Uint8Array(bytes.length);
  files.read(name, position, stored);
  return stored;
}

const notStored = (name: string): FileError =>
  damaged(`Cannot use ${name}: it does not return what was written`);

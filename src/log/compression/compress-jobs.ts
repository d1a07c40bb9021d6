// The jobs that compress a sealed segment or an archive. They build a temporary file, which a start removes.

import { free } from "../../lib/bytes.ts";
import { crc32 } from "../../lib/checksum.ts";
import { compressFrame } from "../../lib/zstandard.ts";
import { damaged, FileError, type Files } from "../disk.ts";
import {
  blockCount,
  compressedName,
  decodeBlock,
  encodeTable,
  plainStart,
  tableBytes,
} from "../format/compressed.ts";
import type { BlockRow, CompressJob } from "../jobs.ts";

/** The file that is being compressed. There is one at a time. */
export const COMPRESS_FILE = "compress.tmp";
/** Number of blocks by which a file is judged. */
const SAMPLES = 8;

/** Estimates the size of a file after compression, from blocks at even distances. */
export function sampleBlocks(files: Files, job: CompressJob): number {
  const count = blockCount(job);
  const samples = Math.min(SAMPLES, count);
  let [plainBytes, bytes] = [0, 0];
  for (let i = 0; i < samples; i++) {
    const block = Math.floor(((i + 0.5) * count) / samples);
    const plain = readBlocks(files, job, block, block + 1);
    plainBytes += plain.length;
    bytes += compressFrame(plain).length;
  }
  return 2 * tableBytes(job) + Math.ceil((bytes / plainBytes) * job.plainBytes);
}

/** Runs a `compress_blocks` job, and returns the rows of its blocks. */
export function compressBlocks(
  files: Files,
  job: Extract<CompressJob, { kind: "compress_blocks" }>,
): BlockRow[] {
  const { from, to, position } = job;
  const source = readBlocks(files, job, from, to);
  const startOf = (block: number): number => plainStart(job, block) - plainStart(job, from);
  const blocks = Array.from({ length: to - from }, (_, i) => {
    const plain = source.subarray(startOf(from + i), startOf(from + i + 1));
    const frame = compressFrame(plain);
    return { plain, frame, checksum: crc32(frame) };
  });
  if (from === 0) {
    files.remove(COMPRESS_FILE);
    files.create(COMPRESS_FILE);
  }
  const stored = store(files, position, Buffer.concat(blocks.map(({ frame }) => frame)));
  let at = 0;
  const rows = blocks.map(({ plain, frame: { length }, checksum }) => {
    const restored = decodeBlock(stored.subarray(at, at + length), checksum);
    if (restored === undefined || Buffer.compare(restored, plain) !== 0) throw notStored();
    free(restored);
    at += length;
    return { bytes: length, checksum };
  });
  free(source);
  return rows;
}

/** Runs a `finish_blocks` job. After a crash in it, the plain file exists, or the compressed one is complete, or both. */
export function finishBlocks(
  files: Files,
  job: Extract<CompressJob, { kind: "finish_blocks" }>,
): void {
  const table = encodeTable(job, job.rows);
  for (const position of [0, job.position])
    if (Buffer.compare(store(files, position, table), table) !== 0) throw notStored();
  // A file that was removed since the last step must not come back.
  if (files.size(job.name) === undefined)
    throw new FileError("not_found", `Cannot compress ${job.name}: it was removed`);
  files.rename(COMPRESS_FILE, compressedName(job.name));
  files.syncDirectory();
  files.remove(job.name);
  files.syncDirectory();
}

function readBlocks(files: Files, job: CompressJob, from: number, to: number): Uint8Array {
  const position = plainStart(job, from);
  const bytes = new Uint8Array(plainStart(job, to) - position);
  if (files.read(job.name, position, bytes) < bytes.length)
    throw damaged(`Cannot read ${job.name} at ${position}: it ends early`);
  return bytes;
}

/** Writes and syncs a part of the temporary file, and returns what a read finds there. */
function store(files: Files, position: number, bytes: Uint8Array): Uint8Array {
  files.write(COMPRESS_FILE, position, bytes);
  files.sync(COMPRESS_FILE);
  const stored = new Uint8Array(bytes.length);
  files.read(COMPRESS_FILE, position, stored);
  return stored;
}

const notStored = (): FileError =>
  damaged(`Cannot use ${COMPRESS_FILE}: it does not return what was written`);

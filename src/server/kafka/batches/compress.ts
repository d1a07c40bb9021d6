// Compresses the batches that a fetch has built from records, as its last step.

import { promisify } from "node:util";
import { gzip, gzipSync } from "node:zlib";
import { free, viewOf } from "../../../base/lib/codecs/bytes.ts";
import { AT, ATTRIBUTE, memoryOf } from "../../../base/model/batches/layout.ts";
import { CODEC } from "../../../base/model/record.ts";
import { Pace } from "../steps.ts";
import { int32At } from "../wire/reader.ts";
import { isCopied } from "./batch-writer.ts";
import { type BlockFormat, LZ4, packBlocks, SNAPPY } from "./block-packers.ts";
import { crc32c } from "./crc32c.ts";

/** Fewer bytes of records are not worth the time that a compressor needs to start. */
const RECORDS_BYTES_MIN = 128;
/** gzip and zstd take up to this many bytes on the main thread, and more in the runtime's threads. */
const INLINE_BYTES_MAX = 32_768;
/** The pieces in which a thread hands over its output. Each waits for the event loop. */
const CHUNK_BYTES = 262_144;
/** The fastest level of gzip and zstd, because every fetch pays for it. */
const LEVEL = 1;

type Packer = (records: Uint8Array, pace: Pace) => Uint8Array | Promise<Uint8Array>;

/** Batches wait in two lines, so that the threads and the memory of compressors do not grow with the number of connections. */
const lines: Promise<unknown>[] = [Promise.resolve(), Promise.resolve()];

function inLine(task: () => Promise<Uint8Array>): Promise<Uint8Array> {
  const output = (lines.shift() as Promise<unknown>).then(task);
  const done = (): void => undefined;
  lines.push(output.then(done, done));
  return output;
}

function byRuntime(
  now: (input: Uint8Array, options: object) => Uint8Array,
  later: (input: Uint8Array, options: object) => Promise<Uint8Array>,
): Packer {
  return (records) =>
    records.length <= INLINE_BYTES_MAX
      ? now(records, { level: LEVEL })
      : inLine(() => later(records, { level: LEVEL, chunkSize: CHUNK_BYTES }));
}

function byBlocks(format: BlockFormat): Packer {
  return (records, pace) =>
    records.length <= INLINE_BYTES_MAX
      ? packBlocks(format, records, pace)
      : inLine(() => packBlocks(format, records, pace));
}

const PACKERS: Readonly<Record<number, Packer>> = {
  [CODEC.gzip]: byRuntime(gzipSync, promisify(gzip)),
  [CODEC.snappy]: byBlocks(SNAPPY),
  [CODEC.lz4]: byBlocks(LZ4),
  // The frame has the size, so librdkafka need not guess it and start again.
  [CODEC.zstd]: byRuntime(Bun.zstdCompressSync, Bun.zstdCompress),
};

/**
 * Takes the batches of a `BatchWriter`. Those that it has built are uncompressed, and name the codec that each should have.
 * Resolves to valid batches in new memory, which are never longer: one that does not shrink stays uncompressed. The input is
 * only read, and must not change meanwhile.
 */
export async function compressBatches(batches: Uint8Array): Promise<Uint8Array> {
  const pace = new Pace();
  const output: Uint8Array[] = [];
  for (let at = 0; at < batches.length; ) {
    const batch = batches.subarray(at, at + AT.leaderEpoch + int32At(batches, at + AT.length));
    at += batch.length;
    output.push(await compressed(batch, pace));
    if (pace.isOver()) await pace.rest();
  }
  const [only] = output;
  return output.length === 1 && only !== undefined && only.buffer !== batches.buffer
    ? only
    : Buffer.concat(output);
}

async function compressed(batch: Uint8Array, pace: Pace): Promise<Uint8Array> {
  const attributes = viewOf(batch).getInt16(AT.attributes);
  const pack = PACKERS[attributes & ATTRIBUTE.codec];
  if (pack === undefined || isCopied(batch)) return batch;
  const records = batch.subarray(AT.records);
  const packed = records.length < RECORDS_BYTES_MIN ? records : await pack(records, pace);
  const hasShrunk = packed.length < records.length;
  const sealed = Buffer.concat([batch.subarray(0, AT.records), hasShrunk ? packed : records]);
  if (packed !== records) free(packed);
  const memory = memoryOf(sealed);
  const { view } = memory;
  view.setInt32(AT.length, sealed.length - AT.leaderEpoch);
  if (!hasShrunk) view.setInt16(AT.attributes, attributes & ~ATTRIBUTE.codec);
  view.setInt32(AT.checksum, crc32c(memory, AT.attributes, sealed.length));
  return sealed;
}

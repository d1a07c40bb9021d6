// Decompresses the records of a batch with any of Kafka's four codecs, up to a limit.

import { promisify } from "node:util";
import { gunzip, gunzipSync, zstdDecompress, zstdDecompressSync } from "node:zlib";
import { unpackLz4 } from "../../../base/lib/lz4.ts";
import { unpackSnappy } from "../../../base/lib/snappy.ts";
import { Unpacked } from "../../../base/lib/unpacked.ts";
import { isWholeZstandard } from "../../../base/lib/zstandard.ts";
import { CODE } from "../codes.ts";
import { BatchRefused, damaged, errorsOf, tooLarge } from "./refused.ts";

/** Records seldom shrink by more than the first factor, and compressed ones seldom by less than the second. */
const RATIO_MAX = 16;
const RATIO_MIN = 2;
/** The pieces in which a thread hands over its output. */
const CHUNK_BYTES = 262_144;

/** Output of up to `inlineBytes`, about a millisecond of work, is made on the main thread, and more in the runtime's threads. */
const GZIP = { name: "gzip", now: gunzipSync, later: promisify(gunzip), inlineBytes: 262_144 };
const ZSTD = {
  name: "zstd",
  now: zstdDecompressSync,
  later: promisify(zstdDecompress),
  inlineBytes: 1_179_648,
};

/** Large outputs are made one after the other, so that their memory does not grow with the number of connections. */
let lastInLine: Promise<unknown> = Promise.resolve();

/** Returns the records of a batch whose attributes name this codec, which is not 0, in new memory. Throws or rejects with `BatchRefused`. */
export function unpack(
  codec: number,
  input: Uint8Array,
  bytesMax: number,
): Uint8Array | Promise<Uint8Array> {
  if (bytesMax <= 0) throw tooLarge(bytesMax);
  if (codec === 1) return byRuntime(GZIP, input, bytesMax);
  if (codec === 2) return unpackSnappy(input, new Unpacked(errorsOf("snappy"), input, bytesMax));
  if (codec === 3) return unpackLz4(input, new Unpacked(errorsOf("lz4"), input, bytesMax));
  if (codec !== 4)
    throw new BatchRefused(CODE.unsupportedCompressionType, `Batch has the unknown codec ${codec}`);
  if (!isWholeZstandard(input)) throw damaged(ZSTD.name, "it is cut short, or in another format");
  return byRuntime(ZSTD, input, bytesMax);
}

const isTooLarge = (error: unknown): boolean =>
  (error as { readonly code?: unknown }).code === "ERR_BUFFER_TOO_LARGE";

function byRuntime(
  { name, now, later, inlineBytes }: typeof GZIP | typeof ZSTD,
  input: Uint8Array,
  bytesMax: number,
): Uint8Array | Promise<Uint8Array> {
  const refusal = (error: unknown): BatchRefused =>
    isTooLarge(error) ? tooLarge(bytesMax) : damaged(name, (error as Error).message);
  if (RATIO_MIN * input.length <= inlineBytes)
    try {
      // Output in one chunk is not copied again.
      const chunkSize = Math.min(inlineBytes, RATIO_MAX * input.length) + 64;
      return now(input, { maxOutputLength: Math.min(bytesMax, inlineBytes), chunkSize });
    } catch (error) {
      if (!isTooLarge(error) || bytesMax <= inlineBytes) throw refusal(error);
    }
  const output = lastInLine
    .then(() => later(input, { maxOutputLength: bytesMax, chunkSize: CHUNK_BYTES }))
    .catch((error: unknown) => Promise.reject(refusal(error)));
  const done = (): void => undefined;
  lastInLine = output.then(done, done);
  return output;
}

// Decompresses the records of a batch with any of Kafka's four codecs, up to a limit.

import { promisify } from "node:util";
import { gunzip, gunzipSync, zstdDecompress, zstdDecompressSync } from "node:zlib";
import { unpackLz4 } from "../../../base/lib/codecs/lz4.ts";
import { unpackSnappy } from "../../../base/lib/codecs/snappy.ts";
import { Unpacked } from "../../../base/lib/codecs/unpacked.ts";
import { isWholeZstandard } from "../../../base/lib/codecs/zstandard.ts";
import { relieveMemory } from "../../../base/lib/runtime/collector.ts";
import { type MemoryGate, SLIGHT_BYTES } from "../../serving/mod.ts";
import { CODE, codeOf } from "../codes.ts";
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

/** No longer input of Snappy or LZ4 gives more than 4 MiB. */
const SHORT_BYTES = 16_384;
/** Output is in memory in pieces, whole, in the log's encoding, and as an entry. */
const OUTPUT_COPIES = 4;

type Gate = Pick<MemoryGate, "headroomBytes" | "hasRoom" | "overloaded">;

/** The most output that there is memory for now, and the refusal of more. The size of an output is unknown until it is made. */
function allowance(bytesMax: number, gate?: Gate): [max: number, beyond: () => BatchRefused] {
  relieveMemory();
  const max = Math.max(
    SLIGHT_BYTES,
    Math.floor((gate?.headroomBytes() ?? Infinity) / OUTPUT_COPIES),
  );
  if (gate === undefined || max >= bytesMax) return [bytesMax, () => tooLarge(bytesMax)];
  const beyond = (): BatchRefused => {
    // This collects, so that the producer's next attempt may find room.
    gate.hasRoom(OUTPUT_COPIES * bytesMax);
    const refusal = gate.overloaded(OUTPUT_COPIES * (max + 1));
    return new BatchRefused(codeOf(refusal), refusal.message ?? refusal.code);
  };
  return [max, beyond];
}

function outputFor(name: string, input: Uint8Array, bytesMax: number, gate?: Gate): Unpacked {
  if (input.length <= SHORT_BYTES) return new Unpacked(errorsOf(name), input, bytesMax);
  const [max, beyond] = allowance(bytesMax, gate);
  return new Unpacked({ ...errorsOf(name), tooLarge: beyond }, input, max);
}

/**
 * Returns the records of a batch whose attributes name this codec, which is not 0, in new memory. Throws or rejects with
 * `BatchRefused`.
 */
export function unpack(
  codec: number,
  input: Uint8Array,
  bytesMax: number,
  gate?: Gate,
): Uint8Array | Promise<Uint8Array> {
  if (bytesMax <= 0) throw tooLarge(bytesMax);
  if (codec === 1) return byRuntime(GZIP, input, bytesMax, gate);
  if (codec === 2) return unpackSnappy(input, outputFor("snappy", input, bytesMax, gate));
  if (codec === 3) return unpackLz4(input, outputFor("lz4", input, bytesMax, gate));
  if (codec !== 4)
    throw new BatchRefused(CODE.unsupportedCompressionType, `Batch has the unknown codec ${codec}`);
  if (!isWholeZstandard(input)) throw damaged(ZSTD.name, "it is cut short, or in another format");
  return byRuntime(ZSTD, input, bytesMax, gate);
}

const isTooLarge = (error: unknown): boolean =>
  (error as { readonly code?: unknown }).code === "ERR_BUFFER_TOO_LARGE";

function byRuntime(
  { name, now, later, inlineBytes }: typeof GZIP | typeof ZSTD,
  input: Uint8Array,
  bytesMax: number,
  gate?: Gate,
): Uint8Array | Promise<Uint8Array> {
  const refusal = (error: unknown, beyond = () => tooLarge(bytesMax)): BatchRefused =>
    isTooLarge(error) ? beyond() : damaged(name, (error as Error).message);
  if (RATIO_MIN * input.length <= inlineBytes)
    try {
      // Output in one chunk is not copied again.
      const chunkSize = Math.min(inlineBytes, RATIO_MAX * input.length) + 64;
      return now(input, { maxOutputLength: Math.min(bytesMax, inlineBytes), chunkSize });
    } catch (error) {
      if (!isTooLarge(error) || bytesMax <= inlineBytes) throw refusal(error);
    }
  const output = lastInLine.then(() => {
    const [max, beyond] = allowance(bytesMax, gate);
    return later(input, { maxOutputLength: max, chunkSize: CHUNK_BYTES }).catch((error: unknown) =>
      Promise.reject(refusal(error, beyond)),
    );
  });
  const done = (): void => undefined;
  lastInLine = output.then(done, done);
  return output;
}

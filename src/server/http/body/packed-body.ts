// Decompresses request bodies with a `Content-Encoding`, which log shippers send. Decompression runs in the runtime's
// background threads, produces small chunks, and stops as soon as the receiver refuses a chunk.

import {
  createGunzip,
  createInflate,
  createInflateRaw,
  createZstdDecompress,
  gunzipSync,
  inflateRawSync,
  inflateSync,
  zstdDecompressSync,
} from "node:zlib";
import { isWholeZstandard } from "../../../base/lib/codecs/zstandard.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";

/** The supported values of `Content-Encoding`. */
export const PACKINGS = ["gzip", "deflate", "zstd"] as const;

/** The compression algorithm of a request body. */
export type Packing = (typeof PACKINGS)[number];

/** Size of one decompressed chunk of a request body in bytes: each chunk costs a pass of the event loop. */
const PIECE_BYTES = 262_144;

/** The compression that a `Content-Encoding` header names; undefined: none. */
export function packingOf(header: string | null): Result<Packing | undefined, Refusal> {
  const name = (header ?? "").trim().toLowerCase();
  if (name === "" || name === "identity") return succeed(undefined);
  const packing = PACKINGS.find((known) => known === name || `x-${known}` === name);
  if (packing !== undefined) return succeed(packing);
  return fail(
    refuse(
      "unsupported_encoding",
      `Content-Encoding is ${name.slice(0, 64)}: it must be one of ${PACKINGS.join(", ")}`,
    ),
  );
}

/** The compression of a file that was sent without `Content-Encoding`, by its first bytes; undefined: none. */
export function packingIn(bytes: Uint8Array): Packing | undefined {
  if (bytes[0] === 0x1f && bytes[1] === 0x8b && bytes[2] === 8) return "gzip";
  const isZstandard =
    bytes[0] === 0x28 && bytes[1] === 0xb5 && bytes[2] === 0x2f && bytes[3] === 0xfd;
  return isZstandard ? "zstd" : undefined;
}

/** The headers of a request that is passed on after its body was read and decompressed to `bodyBytes` bytes. */
export function plainHeaders(headers: Headers, bodyBytes: number): Headers {
  const plain = new Headers(headers);
  plain.delete("content-encoding");
  plain.delete("transfer-encoding");
  plain.set("content-length", String(bodyBytes));
  return plain;
}

/** Decompresses a body at once, if that gives at most `bytesMax`. Undefined for any other, also a damaged one: `unpack` tells more. */
export function unpackSmall(
  bytes: Uint8Array,
  packing: Packing,
  bytesMax: number,
): Uint8Array | undefined {
  if (bytes.length > bytesMax || (packing === "zstd" && !isWholeZstandard(bytes))) return undefined;
  const inflate = hasZlibHeader(bytes) ? inflateSync : inflateRawSync;
  const now = { gzip: gunzipSync, zstd: zstdDecompressSync, deflate: inflate }[packing];
  try {
    // With `info` the result is not what its type says.
    const { buffer, engine } = now(bytes, { maxOutputLength: bytesMax, info: true }) as unknown as {
      readonly buffer: Buffer;
      readonly engine: { readonly bytesWritten: number };
    };
    // A copy, because the output is a part of a larger buffer, which nobody would count.
    return engine.bytesWritten === bytes.length ? new Uint8Array(buffer) : undefined;
  } catch {
    return undefined;
  }
}

/** Decompresses a request body, and passes the chunks to `take` until `take` refuses one. On failure, returns the reason why decompression stopped. */
export function unpack(
  bytes: Uint8Array,
  packing: Packing,
  take: (piece: Uint8Array) => Refusal | undefined,
): Promise<Result<undefined, Refusal>> {
  // The runtime's decompressor accepts a truncated Zstandard frame without an error, so check for truncation first.
  if (packing === "zstd" && !isWholeZstandard(bytes))
    return Promise.resolve(fail(damaged(packing, "it is truncated, or in another format")));
  return new Promise((resolve) => {
    const stream = streamOf(bytes, packing);
    stream.on("data", (piece: Uint8Array) => {
      const refusal = take(piece);
      if (refusal === undefined) return;
      stream.destroy();
      resolve(fail(refusal));
    });
    stream.on("end", () => {
      // The decompressor stops after the first stream, so the records of another would be lost.
      const isJoined = packing === "deflate" && hasZlibHeader(bytes.subarray(stream.bytesWritten));
      resolve(isJoined ? fail(damaged(packing, "it has a second stream")) : succeed(undefined));
    });
    stream.on("error", (error: Error) => resolve(fail(damaged(packing, error.message))));
    stream.end(bytes);
  });
}

const damaged = (packing: Packing, why: string): Refusal =>
  refuse("invalid_parameter", `Request body is not valid ${packing}: ${why}`, {
    parameter: "Content-Encoding",
  });

function streamOf(bytes: Uint8Array, packing: Packing) {
  const options = { chunkSize: PIECE_BYTES };
  if (packing === "gzip") return createGunzip(options);
  if (packing === "zstd") return createZstdDecompress(options);
  // By the standard, deflate data has a zlib header (RFC 9110, 8.4.1.2), but some clients omit it.
  return hasZlibHeader(bytes) ? createInflate(options) : createInflateRaw(options);
}

const hasZlibHeader = ([first = 0, second = 0]: Uint8Array): boolean =>
  (first & 15) === 8 && (first * 256 + second) % 31 === 0;

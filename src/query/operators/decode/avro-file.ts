// Reads Avro object container files. Each record of the topic is such a file: a header with the writer's schema, then
// blocks of objects.

import { crc32 } from "../../../base/lib/codecs/checksum.ts";
import type { AvroRead } from "./avro-read.ts";
import { Tap } from "./avro-tap.ts";
import { DecodeError } from "./decoder.ts";
import { unsnap } from "./snappy.ts";

/** Decompression functions of the runtime. They throw for invalid data, and when the output would exceed `bytesMax`. */
export interface Inflate {
  /** Decompresses raw deflate data (RFC 1951). */
  deflate(bytes: Uint8Array, bytesMax: number): Uint8Array;
  zstandard(bytes: Uint8Array, bytesMax: number): Uint8Array;
}

const MAGIC = [79, 98, 106, 1];
const SYNC_BYTES = 16;
/** Maximum bytes of all decompressed Avro blocks in one record, so that a small record cannot use a lot of memory. */
export const FILE_BYTES_MAX = 16_777_216;

const utf8 = new TextDecoder("utf-8", { fatal: true });

/** The header of an Avro object container file. */
export interface FileHeader {
  readonly schemaText: string;
  readonly codec: string;
  /** Position of the first data block in the Avro container file. */
  readonly at: number;
  readonly sync: Uint8Array;
}

/** Reads the header of an Avro container file. @throws DecodeError when it is invalid. */
export function readHeader(bytes: Uint8Array): FileHeader {
  if (!MAGIC.every((byte, i) => bytes[i] === byte)) throw new DecodeError("Not an Avro file");
  const tap = new Tap(bytes, MAGIC.length);
  let schemaText: string | undefined;
  let codec = "null";
  for (let count = tap.count(); count > 0; count = tap.count()) {
    for (let i = 0; i < count; i++) {
      const key = tap.text();
      const value = tap.bytesField();
      if (key === "avro.schema") schemaText = textOf(value);
      if (key === "avro.codec") codec = textOf(value);
    }
  }
  if (schemaText === undefined) throw new DecodeError("An Avro file has no schema");
  const sync = tap.raw(SYNC_BYTES);
  return { schemaText, codec, at: tap.at, sync };
}

function textOf(bytes: Uint8Array): string {
  try {
    return utf8.decode(bytes);
  } catch {
    throw new DecodeError("An Avro file has a header that is not UTF-8");
  }
}

/** Reads every object in the blocks of an Avro container file. */
export function* readBlocks(
  bytes: Uint8Array,
  header: FileHeader,
  read: AvroRead,
  inflate: Inflate,
): Generator<ReturnType<AvroRead>> {
  const tap = new Tap(bytes, header.at);
  let left = FILE_BYTES_MAX;
  while (!tap.isAtEnd) {
    const count = tap.length();
    const packed = tap.bytesField();
    const sync = tap.raw(SYNC_BYTES);
    if (!header.sync.every((byte, i) => sync[i] === byte))
      throw new DecodeError("A block of an Avro file does not end with its sync marker");
    const block = unpack(packed, header.codec, inflate, left);
    left -= block.length;
    const inner = new Tap(block, 0, tap);
    if (count > block.length + OBJECTS_EMPTY_MAX)
      throw new DecodeError("A block has more objects than bytes");
    for (let i = 0; i < count; i++) yield read(inner);
    if (!inner.isAtEnd) throw new DecodeError("A block has extra bytes at its end");
  }
}

/** A block of an Avro container file may have one object per byte, and in addition this many objects that take no bytes. */
const OBJECTS_EMPTY_MAX = 65_536;

function unpack(packed: Uint8Array, codec: string, inflate: Inflate, bytesMax: number): Uint8Array {
  switch (codec) {
    case "null":
      return packed;
    case "snappy": {
      // In a Snappy block of an Avro file, the big-endian CRC-32 of the decompressed data follows the compressed data.
      const at = packed.length - 4;
      if (at < 0) throw new DecodeError("A block is not Snappy");
      const block = unsnap(packed.subarray(0, at), bytesMax);
      const view = new DataView(packed.buffer, packed.byteOffset, packed.byteLength);
      if (crc32(block) !== view.getUint32(at))
        throw new DecodeError("A block has a wrong checksum");
      return block;
    }
    case "deflate":
      return inflate.deflate(packed, bytesMax);
    case "zstandard":
      return inflate.zstandard(packed, bytesMax);
    default:
      throw new DecodeError(
        `Codec ${codec.slice(0, 32)} is not supported: use null, deflate, snappy or zstandard`,
      );
  }
}

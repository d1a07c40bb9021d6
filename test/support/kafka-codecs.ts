// Compressors for Kafka's four codecs. Those for LZ4 and Snappy choose at random among the forms that their formats allow.

import { constants, gzipSync, zstdCompressSync } from "node:zlib";
import type { Prng } from "./prng.ts";

/** Literal bytes, then a repetition unless `count` is 0. */
interface Sequence {
  readonly literal: Buffer;
  readonly distance: number;
  readonly count: number;
}

/** Finds repetitions greedily. The last sequence has only literal bytes. */
function sequencesOf(input: Buffer, countMax: number): Sequence[] {
  const seen = new Map<number, number>();
  const sequences: Sequence[] = [];
  let from = 0;
  for (let at = 0; at + 4 <= input.length; ) {
    const word = input.readInt32LE(at);
    const distance = at - (seen.get(word) ?? -Infinity);
    seen.set(word, at);
    let count = 0;
    if (distance < 65_536)
      while (
        count < countMax &&
        at + count < input.length &&
        input[at + count] === input[at + count - distance]
      )
        count++;
    if (count > 0) sequences.push({ literal: input.subarray(from, at), distance, count });
    at += Math.max(1, count);
    if (count > 0) from = at;
  }
  return [...sequences, { literal: input.subarray(from), distance: 0, count: 0 }];
}

function little(value: number, bytes: number): Buffer {
  const buffer = Buffer.alloc(bytes);
  buffer.writeUIntLE(value, 0, bytes);
  return buffer;
}

function piecesOf(input: Buffer, random: Prng): Buffer[] {
  const size = Math.max(1, Math.ceil(input.length / (1 + random.below(3))));
  return Array.from({ length: Math.ceil(input.length / size) }, (_, i) =>
    input.subarray(i * size, (i + 1) * size),
  );
}

function lz4Block(sequences: readonly Sequence[]): Buffer {
  const more = (length: number): Buffer =>
    length < 15
      ? Buffer.alloc(0)
      : Buffer.concat([
          Buffer.alloc(Math.floor((length - 15) / 255), 255),
          little((length - 15) % 255, 1),
        ]);
  return Buffer.concat(
    sequences.flatMap(({ literal, distance, count }) => [
      little(16 * Math.min(15, literal.length) + Math.min(15, Math.max(0, count - 4)), 1),
      ...[more(literal.length), literal],
      ...(count === 0 ? [] : [little(distance, 2), more(count - 4)]),
    ]),
  );
}

export function packLz4(input: Buffer, random: Prng): Buffer {
  const [hasSize, hasBlockSums, hasSum] = [0, 1, 2].map(() => random.chance(0.5));
  const blocks = piecesOf(input, random).flatMap((piece) => {
    const isStored = piece.length < 10_000 && random.chance(0.2);
    const block = isStored ? piece : lz4Block(sequencesOf(piece, Infinity));
    return [
      little(block.length + (isStored ? 2 ** 31 : 0), 4),
      block,
      Buffer.alloc(hasBlockSums ? 4 : 0),
    ];
  });
  const flags = 0x60 | (hasBlockSums ? 16 : 0) | (hasSize ? 8 : 0) | (hasSum ? 4 : 0);
  const size = hasSize ? [little(input.length, 6), Buffer.alloc(2)] : [];
  const head = [little(0x18_4d_22_04, 4), Buffer.of(flags, 0x70), ...size, Buffer.alloc(1)];
  return Buffer.concat([...head, ...blocks, Buffer.alloc(hasSum ? 8 : 4)]);
}

/** Without `random`, every element has its shortest form. */
function snappyBlock(input: Buffer, random?: Prng): Buffer {
  const parts: Buffer[] = [];
  let rest = input.length;
  for (; rest >= 128; rest >>>= 7) parts.push(Buffer.of((rest & 127) | 128));
  parts.push(Buffer.of(rest));
  for (const { literal, distance, count } of sequencesOf(input, 64)) {
    const length = literal.length - 1;
    const bytesMin = length < 256 ? 1 : length < 65_536 && !random ? 2 : 3;
    const bytes = bytesMin + (random?.below(5 - bytesMin) ?? 0);
    if (length >= 60) parts.push(Buffer.of(4 * (59 + bytes)), little(length, bytes), literal);
    else if (length >= 0) parts.push(Buffer.of(4 * length), literal);
    if (count === 0) continue;
    const kindMin = count < 12 && distance < 2048 ? 1 : 2;
    const kind = kindMin + (random?.below(4 - kindMin) ?? 0);
    if (kind === 1)
      parts.push(Buffer.of(1 + 4 * (count - 4) + 32 * (distance >> 8), distance & 255));
    else parts.push(Buffer.of(kind + 4 * (count - 1)), little(distance, kind === 2 ? 2 : 4));
  }
  return Buffer.concat(parts);
}

export function packSnappy(input: Buffer, random: Prng): Buffer {
  if (random.chance(0.5)) return snappyBlock(input, random);
  const blocks = piecesOf(input, random).map((piece) => snappyBlock(piece, random));
  return Buffer.concat([
    Buffer.from("\x82SNAPPY\0\0\0\0\x01\0\0\0\x01", "latin1"),
    ...blocks.flatMap((block) => [little(block.length, 4).reverse(), block]),
  ]);
}

/** One frame of independent blocks of 64 KiB, each of which ends with 12 literal bytes. */
function portableLz4(input: Buffer): Buffer {
  const parts: Buffer[] = [Buffer.from("04224d18604082", "hex")];
  for (let at = 0; at < input.length; at += 65_536) {
    const piece = input.subarray(at, at + 65_536);
    const matches = sequencesOf(piece.subarray(0, -12), Infinity).slice(0, -1);
    const done = matches.reduce((sum, { literal, count }) => sum + literal.length + count, 0);
    const block = lz4Block([...matches, { literal: piece.subarray(done), distance: 0, count: 0 }]);
    if (block.length < piece.length) parts.push(little(block.length, 4), block);
    else parts.push(little(piece.length + 2 ** 31, 4), piece);
  }
  return Buffer.concat([...parts, Buffer.alloc(4)]);
}

/** Compresses the records of a batch, up to 4 MiB, to a form that all clients read. Codec 0 returns them as they are. */
export function portablePack(codec: number, bytes: Uint8Array): Uint8Array {
  const input = Buffer.from(bytes.buffer, bytes.byteOffset, bytes.length);
  if (codec === 1) return gzipSync(input);
  if (codec === 2) return snappyBlock(input);
  if (codec === 3) return portableLz4(input);
  if (codec !== 4) return bytes;
  const params = { [constants.ZSTD_c_windowLog]: 22 };
  return zstdCompressSync(input, { params, pledgedSrcSize: input.length });
}

/** The codecs with their numbers in a batch's attributes. */
export const CODECS = [
  { name: "none", attributes: 0, pack: (input: Buffer) => input },
  { name: "gzip", attributes: 1, pack: (input: Buffer) => gzipSync(input) },
  { name: "snappy", attributes: 2, pack: packSnappy },
  { name: "lz4", attributes: 3, pack: packLz4 },
  { name: "zstd", attributes: 4, pack: (input: Buffer) => zstdCompressSync(input) },
] as const satisfies readonly {
  name: string;
  attributes: number;
  pack(input: Buffer, random: Prng): Uint8Array;
}[];

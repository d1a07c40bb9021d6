// Of the compressed forms that the node reads, only those that every client reads count as portable.

import { expect, test } from "bun:test";
import { constants, gzipSync, zstdCompressSync } from "node:zlib";
import { isPortable } from "../../../../src/server/kafka/batches/portable.ts";
import { unpack } from "../../../../src/server/kafka/batches/unpack.ts";
import { portablePack } from "../../../support/kafka-codecs.ts";
import { Prng } from "../../../support/prng.ts";

const [GZIP, SNAPPY, LZ4, ZSTD] = [1, 2, 3, 4];
const BYTES_MAX = 4_194_304;
const TEXT = Buffer.from("a record, and another record, and a third record");

/** Joins bytes and hexadecimal text. */
const join = (...parts: (Uint8Array | string)[]): Buffer =>
  Buffer.concat(parts.map((part) => (typeof part === "string" ? Buffer.from(part, "hex") : part)));
const little = (value: number, count = 4): Buffer =>
  Buffer.from(Array.from({ length: count }, (_, i) => Math.floor(value / 256 ** i) % 256));
const sum = (bytes: Uint8Array): Buffer => little(Bun.hash.xxHash32(bytes));
const letters = (count: number): Buffer => Buffer.alloc(count, "a");

function flipped(bytes: Uint8Array, at: number, bits = 1): Buffer {
  const copy = Buffer.from(bytes);
  const index = at < 0 ? copy.length + at : at;
  copy.writeUInt8(copy.readUInt8(index) ^ bits, index);
  return copy;
}

function drawn(random: Prng, bytesMax: number): Buffer {
  const bytes = Buffer.alloc(7 + random.below(bytesMax));
  const kinds = 1 + random.below(256);
  for (let at = 0; at < bytes.length; at++)
    if (random.chance(0.9)) bytes[at] = random.below(kinds);
    else at += bytes.copy(bytes, at, random.below(at + 1), at) % 40;
  return bytes;
}

function lz4(descriptor: string, ...rest: (Uint8Array | string)[]): Buffer {
  return join("04224d18", descriptor, sum(join(descriptor)).subarray(1, 2), ...rest);
}
const END = "00000000";
const stored = (bytes: Buffer): Buffer => join(little(2 ** 31 + bytes.length), bytes);
const block = (...parts: (Uint8Array | string)[]): Buffer =>
  join(little(join(...parts).length), ...parts);
/** A block whose output is this many equal bytes, 25 or more. */
const run = (count: number): Buffer =>
  block(
    "1f610100",
    Buffer.alloc(Math.floor((count - 25) / 255), 255),
    little((count - 25) % 255, 1),
    "50",
    letters(5),
  );

const XERIAL = "82534e4150505900";
const STREAM = `${XERIAL}0000000100000001`;
const RAW = join("081c", letters(8));
const CHUNK = join("0000000a", RAW);

const zstd = (header: string, ...rest: (Uint8Array | string)[]): Buffer =>
  join("28b52ffd", header, ...rest);
const zstdRun = (count: number, isLast = true): Buffer =>
  join(little(8 * count + 2 + Number(isLast), 3), "61");
const zstdRuns = (count: number): Buffer =>
  join(...Array.from({ length: count }, () => zstdRun(131_072, false)));
const SUMMED = zstdCompressSync(TEXT, { params: { [constants.ZSTD_c_checksumFlag]: 1 } });
const MEMBER = gzipSync(TEXT);

const PORTABLE: [string, number, Uint8Array][] = [
  ["a gzip member", GZIP, MEMBER],
  ["a raw Snappy block", SNAPPY, RAW],
  ["a Snappy stream", SNAPPY, join(STREAM, CHUNK, CHUNK)],
  [
    "an LZ4 frame with all options",
    LZ4,
    lz4("7c403000000000000000", stored(TEXT), sum(TEXT), END, sum(TEXT)),
  ],
  ["an LZ4 block of the largest size", LZ4, lz4("6040", run(65_536), END)],
  ["an LZ4 block with the latest match", LZ4, lz4("6040", block("1361010050", letters(5)), END)],
  ["a zstd frame with a checksum", ZSTD, SUMMED],
  ["a zstd window of 8 MiB", ZSTD, zstd("0068", zstdRun(9))],
  ["a zstd window that the output fills", ZSTD, zstd("0000", zstdRun(1000, false), zstdRun(24))],
  ["less than 1 MiB of zstd without a size", ZSTD, zstd("0058", zstdRuns(7), zstdRun(131_071))],
  ["more than 1 MiB of zstd with a size", ZSTD, zstd("805801001000", zstdRuns(8), zstdRun(1))],
];

const OTHERS: [string, number, Uint8Array][] = [
  ["empty output", GZIP, gzipSync("")],
  ["two gzip members", GZIP, join(MEMBER, MEMBER)],
  ["an empty gzip member before the real one", GZIP, join(gzipSync(""), MEMBER)],
  [
    "a gzip member with a name",
    GZIP,
    join(flipped(MEMBER, 3, 8).subarray(0, 10), "6100", MEMBER.subarray(10)),
  ],
  ["padding after a gzip member", GZIP, join(MEMBER, "00")],
  ["padding that ends like the gzip member", GZIP, join(MEMBER, "00", MEMBER.subarray(-8))],
  ["a Snappy block shorter than the magic", SNAPPY, join("010061")],
  ["a padded length of a Snappy block", SNAPPY, join("88001c", letters(8))],
  ["a long form of a short Snappy literal", SNAPPY, join("08f007", letters(8))],
  ["a padded length of a Snappy literal", SNAPPY, join("40f43f00", letters(64))],
  ["another version of the Snappy stream", SNAPPY, join(XERIAL, "0100000001000000", CHUNK)],
  ["two Snappy headers", SNAPPY, join(STREAM, CHUNK, STREAM, CHUNK)],
  ["an empty Snappy block", SNAPPY, join(STREAM, "0000000100", CHUNK)],
  ["two LZ4 frames", LZ4, join(lz4("6040", run(30), END), lz4("6040", END))],
  ["a wrong LZ4 header checksum", LZ4, flipped(lz4("6040", run(30), END), 6)],
  ...["4040", "6240", "6041", "60c0", "6030"].map((descriptor): [string, number, Uint8Array] => [
    `the LZ4 descriptor ${descriptor}`,
    LZ4,
    lz4(descriptor, run(30), END),
  ]),
  ["a wrong LZ4 content size", LZ4, lz4("68401e00000001000000", run(30), END)],
  ["a wrong LZ4 block checksum", LZ4, lz4("7040", stored(TEXT), flipped(sum(TEXT), 0), END)],
  ["a wrong LZ4 content checksum", LZ4, lz4("6440", stored(TEXT), END, flipped(sum(TEXT), 0))],
  ["too large a stored LZ4 block", LZ4, lz4("6040", stored(letters(65_537)), END)],
  ["too much output of an LZ4 block", LZ4, lz4("6040", run(65_537), END)],
  [
    "too much input of an LZ4 block",
    LZ4,
    lz4("6040", block("f0", Buffer.alloc(256, 255), "f1", letters(65_536)), END),
  ],
  ["an empty stored LZ4 block", LZ4, lz4("6040", stored(letters(0)), run(30), END)],
  ["an empty compressed LZ4 block", LZ4, lz4("6040", block("00"), run(30), END)],
  ["an LZ4 match across blocks", LZ4, lz4("6040", run(30), block("1361020050", letters(5)), END)],
  [
    "4 literal bytes at the end of an LZ4 block",
    LZ4,
    lz4("6040", block("1961010040", letters(4)), END),
  ],
  ["an LZ4 match 11 bytes before the end", LZ4, lz4("6040", block("1261010050", letters(5)), END)],
  ["a match length in the last LZ4 token", LZ4, lz4("6040", block("51", letters(5)), END)],
  ["two zstd frames", ZSTD, join(SUMMED, SUMMED)],
  ["a skippable frame before zstd", ZSTD, join("502a4d1800000000", SUMMED)],
  ["a skippable frame after zstd", ZSTD, join(SUMMED, "502a4d1800000000")],
  ["a zstd dictionary field", ZSTD, zstd("015800", zstdRun(9))],
  ["the unused zstd flag", ZSTD, zstd("1058", zstdRun(9))],
  ["a zstd window of 9 MiB", ZSTD, zstd("0069", zstdRun(9))],
  [
    "a tiny zstd window that the output exceeds",
    ZSTD,
    zstd("0000", zstdRun(1000, false), zstdRun(25)),
  ],
  [
    "more output than a zstd window of 64 KiB",
    ZSTD,
    zstd("0030", zstdRun(65_536, false), zstdRun(9)),
  ],
  ["1 MiB of zstd without a size", ZSTD, zstd("0058", zstdRuns(7), zstdRun(131_072))],
  ["a compressed zstd block of 2 bytes", ZSTD, zstd("0058", "1400000000", zstdRun(9))],
];

test.each(PORTABLE)("isPortable() is true for %s", async (_, codec, packed) => {
  expect(isPortable(codec, packed, await unpack(codec, packed, BYTES_MAX))).toBe(true);
});

test.each(OTHERS)("isPortable() is false for %s", async (_, codec, packed) => {
  expect(isPortable(codec, packed, await unpack(codec, packed, BYTES_MAX))).toBe(false);
});

test.each([
  ["a wrong zstd checksum", ZSTD, flipped(SUMMED, -1)],
  ["too large a zstd content size", ZSTD, zstd("80580a000000", zstdRun(9))],
  ["too small a zstd content size", ZSTD, zstd("805808000000", zstdRun(9))],
  ["a wrong gzip checksum", GZIP, flipped(MEMBER, -8)],
  ["a gzip member without an end", GZIP, join("1f8b0800000000000003", "00ff0000ff", TEXT)],
])("unpack() refuses %s, on which isPortable() relies", async (_, codec, packed) => {
  await expect((async () => unpack(codec, packed, BYTES_MAX))()).rejects.toThrow();
});

test.each([GZIP, SNAPPY, LZ4, ZSTD])(
  "drawn records are portable in codec %d, and no damage makes the check throw (seed 1)",
  async (codec) => {
    const random = new Prng(1);
    for (let round = 0; round < 60; round++) {
      const bytes = drawn(random, round % 20 === 0 ? 200_000 : 600);
      const packed = join("00", portablePack(codec, bytes)).subarray(1);
      expect(bytes.equals(await unpack(codec, packed, BYTES_MAX))).toBe(true);
      expect(isPortable(codec, packed, bytes)).toBe(true);
      expect(isPortable(codec, join(packed, "00"), bytes)).toBe(false);
      const damaged = flipped(packed, random.below(packed.length), 1 + random.below(255));
      expect(() =>
        isPortable(codec, damaged.subarray(0, 1 + random.below(packed.length)), bytes),
      ).not.toThrow();
    }
  },
);

// Record batches and their codecs, against plain implementations. `SEED=n` draws other cases.

import { expect, test } from "bun:test";
import { tmpdir } from "node:os";
import { loadCrc32c } from "../../../../src/adapters/io/mod.ts";
import { memoryOf } from "../../../../src/base/model/batches/layout.ts";
import { LZ4, packBlocks, SNAPPY } from "../../../../src/server/kafka/batches/block-packers.ts";
import { crc32c, useNativeCrc32c } from "../../../../src/server/kafka/batches/crc32c.ts";
import { unpack } from "../../../../src/server/kafka/batches/unpack.ts";
import { CODE } from "../../../../src/server/kafka/codes.ts";
import { Pace } from "../../../../src/server/kafka/steps.ts";
import { isAvailable } from "../../../support/available.ts";
import {
  expected,
  KAFKA_TARGETS,
  randomBytes,
  randomRecords,
  roundTrip,
} from "../../../support/fuzz/kafka-parsers.ts";
import { runParserFuzz } from "../../../support/fuzz/parsers.ts";
import { checksum, decodeBatches, encodeBatch } from "../../../support/kafka-batch.ts";
import { CODECS } from "../../../support/kafka-codecs.ts";
import { Prng } from "../../../support/prng.ts";

const { SEED = "1" } = process.env;
const seed = Number(SEED);
const COMPRESSING = CODECS.slice(1);

const codeOf = async (run: () => unknown) => {
  try {
    await run();
    return CODE.none;
  } catch (error) {
    return (error as { code?: number }).code ?? error;
  }
};

function checkCrc32c(): void {
  expect(crc32c(memoryOf(Buffer.from("123456789")), 0, 9) >>> 0).toBe(0xe3_06_92_83);
  const random = new Prng(seed);
  const bytes = Uint8Array.from({ length: 103 }, () => random.below(256)).subarray(3);
  for (let start = 0; start < 9; start++)
    for (let end = start; end <= 100; end++)
      expect(crc32c(memoryOf(bytes), start, end)).toBe(checksum(bytes.subarray(start, end)));
}

test(
  "CRC-32C has the standard's check value, and is right at every length and position",
  checkCrc32c,
);

const { library: native } = loadCrc32c(tmpdir());

test.if(isAvailable("the C libraries (npm run build, with gcc)", native !== undefined))(
  "so is the processor's CRC-32C, where a compiler has built it",
  () => {
    useNativeCrc32c(native);
    try {
      checkCrc32c();
      expect(() => crc32c(memoryOf(new Uint8Array(8)), 0, 9)).toThrow("in its buffer");
    } finally {
      useNativeCrc32c(undefined);
    }
  },
);

test.each([...CODECS])(
  "records come back unchanged from a batch with the codec $name",
  ({ attributes, pack }) => {
    const random = new Prng(seed);
    for (let i = 0; i < 60; i++) {
      const records = randomRecords(random);
      const batch = encodeBatch(records, { attributes, pack: (plain) => pack(plain, random) });
      const back = roundTrip(batch, (codec, packed) =>
        codec === 0 ? packed : (unpack(codec, packed, 1 << 20) as Uint8Array),
      );
      expect(decodeBatches(back), `seed ${seed}`).toEqual(expected(records) as never);
    }
  },
);

test.each(COMPRESSING)(
  "$name gives exactly its limit, and refuses a byte more",
  async ({ attributes, pack }) => {
    const random = new Prng(seed);
    for (const length of [1, 1000, 262_144, 262_145, 700_000]) {
      const plain = Buffer.alloc(length, Buffer.concat([Buffer.of(1), randomBytes(random)]));
      const packed = pack(plain, random);
      expect(plain.equals(await unpack(attributes, packed, length))).toBe(true);
      expect(await codeOf(() => unpack(attributes, packed, length - 1))).toBe(CODE.messageTooLarge);
    }
  },
);

test.each(COMPRESSING)(
  "$name that is cut short never passes for whole",
  async ({ attributes, pack }) => {
    const random = new Prng(seed);
    const records = [{ value: "one ".repeat(30) }, { value: "two ".repeat(30) }];
    const whole = pack(encodeBatch(records).subarray(61), random);
    for (let length = 0; length < whole.length; length++) {
      const batch = encodeBatch(records, { attributes, pack: () => whole.subarray(0, length) });
      const code = await codeOf(() =>
        roundTrip(batch, (codec, packed) => unpack(codec, packed, 1 << 16) as Uint8Array),
      );
      expect([CODE.corruptMessage, CODE.invalidRecord]).toContain(code as never);
    }
  },
);

test("damaged requests, batches and compressed data get a known error or a valid result", () => {
  const { faults, cases } = runParserFuzz(KAFKA_TARGETS, { seed, cases: 8000 });
  expect(faults, `seed ${seed}`).toEqual([]);
  for (const { cases: tried, taken } of cases.values())
    expect(taken > 0 && taken < tried).toBe(true);
});

test(`LZ4 and Snappy give back any mix of noise and repetitions (seed ${seed})`, async () => {
  const random = new Prng(seed);
  const lengths = [0, 1, 4, 11, 12, 13, 15, 19, 60, 61, 64, 65, 270, 274, 2048, 65_535, 65_536];
  const length = () => lengths[random.below(lengths.length)] as number;
  for (let round = 0; round < 200; round++) {
    let input = Buffer.alloc(0);
    for (let pieces = 1 + random.below(8); pieces > 0; pieces--) {
      const piece = Buffer.alloc(length());
      if (input.length > 0 && random.chance(0.5)) piece.fill(input.subarray(-length()));
      else for (let i = 0; i < piece.length; i++) piece[i] = random.below(256);
      input = Buffer.concat([input, piece]);
    }
    for (const [codec, format] of [
      [2, SNAPPY],
      [3, LZ4],
    ] as const) {
      const packed = await packBlocks(format, input, new Pace());
      expect(input.equals(await unpack(codec, packed, 1 << 20))).toBe(true);
    }
  }
});

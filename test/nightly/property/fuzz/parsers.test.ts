// Feeds random and damaged input to every parser of external data. A parser must return a result or a known error. It must
// not crash, hang, use unlimited memory or accept damaged data. For a long run, use `bun test/fuzz/parsers.ts --cases
// 1000000`.

import { expect, test } from "bun:test";
import { DISK_TARGETS } from "../../../support/fuzz/disk-parsers.ts";
import { type ParserTarget, runParserFuzz } from "../../../support/fuzz/parsers.ts";
import { WIRE_TARGETS } from "../../../support/fuzz/peer-parsers.ts";
import { TEXT_TARGETS } from "../../../support/fuzz/text-parsers.ts";

const { PARSER_CASES = "1500", PARSER_SEED = "1" } = process.env;
/** Allowed memory growth while fuzzing the parsers. Inputs are below 200 KB, but uncollected garbage counts, too. */
const GROWTH_MIB_MAX = 600;

test.each([
  ["peers", WIRE_TARGETS],
  ["the disk", DISK_TARGETS],
  ["people", TEXT_TARGETS],
] as const)(
  "parsers of input from %s accept it or return a known error",
  (_, targets) => {
    const { faults, cases, growthMebibytes } = runParserFuzz(targets, {
      seed: Number(PARSER_SEED),
      cases: Number(PARSER_CASES),
    });

    expect(faults, `seed ${PARSER_SEED}`).toEqual([]);
    expect([...cases.values()].every((tally) => tally.cases > 0)).toBe(true);
    expect(growthMebibytes).toBeLessThan(GROWTH_MIB_MAX);
  },
  120_000,
);

test("the fuzzer detects a parser that throws an unknown error", () => {
  const planted: ParserTarget = {
    name: "planted",
    seeds: [Uint8Array.of(1, 2, 3, 4, 5, 6, 7, 8)],
    run: (bytes) => {
      if (bytes[3] === 0xff) throw new TypeError("a byte that nobody thought of");
      return true;
    },
  };

  const { faults } = runParserFuzz([planted], { seed: 1, cases: 5000 });

  expect(faults[0]).toMatch(/^planted, case \d+: TypeError: a byte that nobody thought of/);
});

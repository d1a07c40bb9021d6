// Compares Raft's computation of quorums and vote results with simple implementations.

import { expect, test } from "bun:test";
import fc from "fast-check";
import { majorityIndex, voteOutcome } from "../../../../src/engine/raft/configuration.ts";
import type { Configuration } from "../../../../src/engine/raft/mod.ts";
import { NOBODY } from "../../../raft/driver.ts";
import { runs } from "../../../support/seeded.ts";

/** The highest log index that more than half of the voters have, found by brute force. */
function slowly(matchIndexes: readonly number[]): number {
  let best = 0;
  for (const index of matchIndexes) {
    const count = matchIndexes.filter((match) => match >= index).length;
    if (count * 2 > matchIndexes.length) best = Math.max(best, index);
  }
  return best;
}

const voters = fc.uniqueArray(fc.constantFrom(..."abcdefg"), { minLength: 1, maxLength: 5 });

test("is the highest index that more than half of the voters have", () => {
  const indexes = fc.array(fc.nat({ max: 12 }), { minLength: 1, maxLength: 9 });
  fc.assert(
    fc.property(indexes, (list) => expect(majorityIndex(list)).toBe(slowly(list))),
    { numRuns: runs(5000) },
  );
});

test("of no voters is infinite, and the arguments stay unchanged", () => {
  const list = [3, 1, 2];

  expect(majorityIndex([])).toBe(Number.POSITIVE_INFINITY);
  expect(majorityIndex(list)).toBe(2);
  expect(list).toEqual([3, 1, 2]);
});

test("a vote is won or lost as soon as missing votes cannot change the result", () => {
  const votes = fc.dictionary(fc.constantFrom(..."abcdefg"), fc.boolean());
  fc.assert(
    fc.property(voters, votes, (ids, cast) => {
      const configuration: Configuration = { ...NOBODY, voters: ids };
      const outcomeIf = (rest: boolean): string =>
        voteOutcome(configuration, (nodeId) => cast[nodeId] ?? rest);
      const [best, worst] = [outcomeIf(true), outcomeIf(false)];

      expect(voteOutcome(configuration, (nodeId) => cast[nodeId])).toBe(
        (best === worst ? best : "pending") as never,
      );
    }),
    { numRuns: runs(2000) },
  );
});

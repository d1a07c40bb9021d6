// What makes `npm run test:previous` fail.

import { expect, test } from "bun:test";
import { complaintsOf, failuresIn } from "../../../previous/verdict.ts";

const CHANGELOG = "# Changelog\n## 0.9\n### Results\nannounced\n## 0.8\nolder\n";
const FAILURES = failuresIn(`
  <testcase name="passes" file="a.ts" line="1" />
  <testcase name="it&apos;s new" classname="" file="a.ts" line="2">
    <failure type="AssertionError" />
  </testcase>`);
const listed = (...lines: string[]) => [{ file: "a.ts", test: "it's new", lines, edits: [] }];

test.each([
  [FAILURES, listed("announced"), []],
  [FAILURES, [], ["Not listed: a.ts: it's new"]],
  [FAILURES, listed("older"), ["Not in CHANGELOG.md: a.ts: it's new"]],
  [FAILURES, listed(), ["Not in CHANGELOG.md: a.ts: it's new"]],
  [[], listed("announced"), ["Listed, but does not occur: a.ts: it's new"]],
])("%#: a difference must occur, be listed and be announced", (failures, accepted, complaints) => {
  expect(complaintsOf(failures, accepted, CHANGELOG)).toEqual([...complaints]);
});

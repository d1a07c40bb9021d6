// Dates and times in ISO 8601 are recognized by their bytes as a pattern and a calendar recognize them.

import { expect, test } from "bun:test";
import { isoKindOf } from "../../../../src/query/runner/child/sql/iso-times.ts";
import { Prng } from "../../../support/prng.ts";
import { SEED } from "../../../support/seeded.ts";

const ISO =
  /^(?!0000)\d{4}-(?:0[1-9]|1[0-2])-(?:0[1-9]|[12]\d|3[01])(?:[T ](?:[01]\d|2[0-3]):[0-5]\d(?::[0-5]\d(?:\.\d{1,9})?)?(?:Z|[+-][01]\d(?::?[0-5]\d)?)?)?$/;
const TIMES = [
  "2024-02-29",
  "2000-02-29T10:00",
  "1900-02-28 23:59:59Z",
  "2024-05-31T10:00:00.123456+0200",
  "0001-12-01T10:00:00.123456789-19:30",
];

function kindOf(text) {
  if (!ISO.test(text) || !new Date(text.slice(0, 10)).toISOString().startsWith(text.slice(0, 10)))
    return undefined;
  return text.length === 10 ? "date" : /\.\d{7}/.test(text) ? "nanos" : "time";
}

test("a time with up to two changed, added or missing characters has the kind that the pattern gives", () => {
  const prng = new Prng(SEED);
  const pick = (choices) => choices[prng.below(choices.length)];
  const kinds = new Set();
  for (let round = 0; round < 30_000; round++) {
    const chars = [...pick(TIMES)];
    for (let edits = prng.below(3); edits > 0; edits--)
      chars.splice(
        prng.below(chars.length + 1),
        pick([0, 1, 1, 99]),
        pick(["", ..."0123569:-+.TZ "]),
      );
    const text = chars.join("");
    // The bytes after the quote are those of other values.
    const kind = isoKindOf(Buffer.from(`"${text}"0:00:00`), 1, 1 + text.length);
    if (kind !== kindOf(text)) expect([text, kind]).toEqual([text, kindOf(text)]);
    kinds.add(kind);
  }
  expect(kinds.size).toBe(4);
});

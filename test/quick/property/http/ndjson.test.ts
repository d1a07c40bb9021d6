// Compares the splitting of NDJSON bodies with a simple implementation.

import { expect, test } from "bun:test";
import fc from "fast-check";
import { splitLines } from "../../../../src/server/http/body/ndjson.ts";
import { runs } from "../../../support/seeded.ts";

/** A simple implementation of the documented rules for splitting NDJSON. Each character of `body` is one byte. */
function simpleLines(body: string): string[] {
  const parts = body.split("\n");
  return parts.flatMap((part, i) => {
    const line = i < parts.length - 1 && part.endsWith("\r") ? part.slice(0, -1) : part;
    const isLast = i === parts.length - 1;
    if (/^[ \t\r]*$/.test(isLast && line.endsWith("\x1a") ? line.slice(0, -1) : line)) return [];
    if (line.length < 2 || !line.startsWith('"') || !line.endsWith('"')) return [line];
    const inner = line.slice(1, -1);
    // If an NDJSON line is a quoted string without escapes, the record's value is the bytes between the quotes, even if they are not UTF-8.
    // biome-ignore lint/suspicious/noControlCharactersInRegex: JSON strings may not have them.
    if (!/["\\\u0000-\u001f]/.test(inner)) return [inner];
    try {
      const text = new TextDecoder("utf-8", { fatal: true }).decode(Buffer.from(line, "latin1"));
      return [Buffer.from(JSON.parse(text) as string).toString("latin1")];
    } catch {
      return [line];
    }
  });
}

const line = fc.oneof(
  fc.string({ unit: "binary-ascii", maxLength: 12 }),
  fc.string({ unit: "binary", maxLength: 8 }).map((text) => JSON.stringify(text)),
  fc.constantFrom(
    '""',
    '"',
    '"a" "b"',
    '"\\u0041"',
    '"\\ud800"',
    '"\\',
    '"\\"',
    '"\xff\\n"',
    "\r",
    "",
    "\xff",
  ),
);

test("the records are those of the simple implementation", () => {
  fc.assert(
    fc.property(fc.array(fc.tuple(line, fc.constantFrom("\n", "\r\n", ""))), (lines) => {
      const text = lines.map(([content, end]) => content + end).join("");
      const body = new Uint8Array(Buffer.from(text, "latin1"));
      const expected = simpleLines(Buffer.from(text, "latin1").toString("latin1"));

      const split = splitLines(body, 1000);

      if (!split.ok) {
        expect(split.error.code).toBe("no_valid_messages");
        expect(expected).toEqual([]);
        return;
      }
      const { ranges, count } = split.value;
      const seen = Array.from({ length: count }, (_, i) =>
        Buffer.from(body.subarray(ranges[i * 2], ranges[i * 2 + 1])).toString("latin1"),
      );
      expect(seen).toEqual(expected);
    }),
    { numRuns: runs(5000) },
  );
});

test("lines of base64 give their bytes, and other lines are refused", () => {
  const values = fc.array(fc.uint8Array(), { minLength: 1 });
  fc.assert(
    fc.property(values, fc.boolean(), (sent, isUrl) => {
      const options = isUrl ? ({ alphabet: "base64url", omitPadding: true } as const) : {};
      const body = Buffer.from(sent.map((value) => value.toBase64(options) || '""').join("\r\n"));
      const lines = splitLines(body, 1000, true);
      const ranges = lines.ok ? lines.value.ranges : [];
      const read = sent.map((_, i) => body.subarray(ranges[2 * i], ranges[2 * i + 1]).toHex());
      expect([lines.ok, read]).toEqual([true, sent.map((value) => value.toHex())]);
    }),
  );
  for (const bad of ["A", "AA=", "A===", "=", "AA==AA==", "A A=", "é"])
    expect([bad, splitLines(Buffer.from(bad), 1000, true).ok]).toEqual([bad, false]);
});

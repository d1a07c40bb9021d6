// Text gives the same result however it was saved, and a failure names the encoding and the line.

import { expect, test } from "bun:test";
import { Prng } from "../../../../src/base/lib/prng.ts";
import { bareValue, readText, withLineFeeds } from "../../../../src/base/lib/user-text.ts";
import { seeds } from "../../../support/seeded.ts";

const PIECES = ["a", "{", " ", "\n", "\r\n", "ë", "康", "😀", "\ufffd", "0"];
const little = (text: string) => Buffer.from(text, "utf16le");
const drawn = (prng: Prng, length: number) =>
  Array.from({ length }, () => PIECES[prng.below(PIECES.length)]).join("");

test("every way of saving a text reads as that text", () => {
  for (const seed of seeds(300)) {
    const prng = new Prng(seed);
    const text = `name${drawn(prng, prng.below(40))}`;
    for (const mark of ["", "\ufeff"])
      for (const saved of [
        Buffer.from(mark + text),
        little(mark + text),
        little(mark + text).swap16(),
      ])
        expect(readText(saved), `seed ${seed}`).toEqual({ ok: true, value: text });
  }
});

test("the first line that is not UTF-8 is named", () => {
  for (const seed of seeds(300)) {
    const prng = new Prng(seed);
    const [before, after] = [drawn(prng, prng.below(60)), drawn(prng, prng.below(60))];
    const bytes = Buffer.concat([
      Buffer.from(before),
      Buffer.from("Zoë;", "latin1"),
      Buffer.from(after, "latin1"),
    ]);

    expect(readText(bytes), `seed ${seed}`).toEqual({
      ok: false,
      error: expect.stringContaining(`not UTF-8 in line ${before.split("\n").length}:`),
    });
  }
});

test.each([
  [Buffer.from([0xff, 0xfe, 0, 0, 97, 0, 0, 0]), "UTF-32"],
  [Buffer.concat([little("\ufeffa\nb"), Buffer.from([0])]), "UTF-16 in line 2"],
  [little("\ufeffa\n\n\ud800b"), "UTF-16 in line 3"],
])("%#: a text that cannot be read is refused", (bytes, cause) => {
  expect(readText(bytes)).toEqual({ ok: false, error: expect.stringContaining(cause) });
});

test("line ends become line feeds", () => {
  expect(withLineFeeds("\ufeffa\r\nb\rc\n")).toBe("a\nb\nc\n");
});

test.each([
  ["\ufeff store\r", "store"],
  ['"store"\r', "store"],
  ["' a b '", "a b"],
  ["“store”", "store"],
  ['"a","b"', '"a","b"'],
  ["it's", "it's"],
])("the value %j is %j", (typed, value) => {
  expect(bareValue(typed)).toBe(value);
});

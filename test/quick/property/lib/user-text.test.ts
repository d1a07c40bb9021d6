// Text gives the same result however it was saved, and no encoding is guessed.

import { expect, test } from "bun:test";
import { asUtf8, bareValue, withLineFeeds } from "../../../../src/base/lib/text/user-text.ts";
import { Prng } from "../../../support/prng.ts";
import { seeds } from "../../../support/seeded.ts";

const PIECES = ["a", "{", " ", "\n", "\r\n", "ë", "康", "😀", "\ufffd", "0"];
const little = (text: string) => Buffer.from(text, "utf16le");
const drawn = (prng: Prng, length: number) =>
  Array.from({ length }, () => PIECES[prng.below(PIECES.length)]).join("");

test("a text is read by its byte order mark, or else by the named encoding", () => {
  for (const seed of seeds(300)) {
    const prng = new Prng(seed);
    const text = `name${drawn(prng, prng.below(40))}`;
    for (const [encoding, save] of [
      ["utf-8", (all: string) => Buffer.from(all)],
      ["utf-16le", little],
      ["utf-16be", (all: string) => little(all).swap16()],
    ] as const)
      for (const utf8 of [
        asUtf8(save(`\ufeff${text}`), "windows-1252"),
        asUtf8(save(text), encoding),
      ])
        expect(utf8, `seed ${seed}`).toEqual(Buffer.from(text));
  }
});

test("UTF-16 without a mark is not guessed", () => {
  expect(asUtf8(little("name"))).toEqual(little("name"));
});

test.each([
  [Buffer.from("Zoë;", "latin1")],
  [Buffer.from([0xff, 0xfe, 0, 0, 97, 0, 0, 0])],
  [Buffer.concat([little("\ufeffa\nb"), Buffer.from([0])])],
  [little("\ufeffa\n\n\ud800b")],
])("%#: a text that is not valid is refused", (bytes) => {
  expect(asUtf8(bytes)).toBeUndefined();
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

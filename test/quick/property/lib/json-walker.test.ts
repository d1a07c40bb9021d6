// The walker finds the tokens that a regular expression finds, wherever its input is cut, and judges their order as `JSON.parse` does.

import { expect, test } from "bun:test";
import fc from "fast-check";
import { jsonErrorAt } from "../../../../src/base/lib/json/json-error.ts";
import { JsonWalker, NONE, pieceOf } from "../../../../src/base/lib/json/json-walker.ts";
import { runs, SEED } from "../../../support/seeded.ts";

const options = { numRuns: runs(2000), seed: SEED };
const TOKEN = /"(?:[^"\\]|\\.?)*"?|[[\]{},:]|[^[\]{},:" \t\r\n]+/gs;

/** The low bytes of the last two letters are a quote and a brace. */
const SIGNS = [...'{}[],:""\\ \n1é\u0122\u017b', "true", '"a":', "long text"];
const soup = fc.array(fc.constantFrom(...SIGNS), { maxLength: 20 }).map((all) => all.join(""));
const valid = fc
  .tuple(fc.jsonValue({ stringUnit: fc.constantFrom(...SIGNS), maxDepth: 3 }), fc.nat(2))
  .map(([value, indent]) => JSON.stringify(value, null, indent));
const damaged = fc
  .tuple(valid, fc.nat(), fc.constantFrom("", ...SIGNS), fc.nat(1))
  .map(([text, place, added, lost]) => {
    const at = place % text.length;
    return text.slice(0, at) + added + text.slice(at + lost);
  });
const texts = fc.oneof(soup, valid, damaged);

/** The tokens of a text that arrives in pieces of a size, each with its parts joined. */
function tokensOf(text: string, size: number) {
  const walker = new JsonWalker();
  const tokens: { text: string; depth: number; isInOrder: boolean }[] = [];
  for (let at = 0; at < text.length; at += size) {
    const piece = text.slice(at, at + size);
    walker.resume(pieceOf(piece));
    while (walker.next() !== NONE) {
      const { start, end, depth, isInOrder, isRest } = walker;
      const begun = isRest ? tokens.pop()!.text : "";
      tokens.push({ text: begun + piece.slice(start, end), depth, isInOrder });
    }
  }
  return tokens;
}

function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

test("any text has the same tokens wherever it is cut", () => {
  fc.assert(
    fc.property(texts, fc.integer({ min: 1, max: 9 }), (text, size) => {
      const whole = tokensOf(text, text.length);
      expect(whole.map((token) => token.text)).toEqual([...(text.match(TOKEN) ?? [])]);
      expect(tokensOf(text, size)).toEqual(whole);
    }),
    options,
  );
});

test("only text that JSON.parse refuses has the position of an error", () => {
  fc.assert(
    fc.property(texts, (text) => {
      expect(jsonErrorAt(text) === undefined).toBe(isJson(text));
    }),
    options,
  );
});

test("leave() ends at the bracket at which single steps end", () => {
  fc.assert(
    fc.property(texts, (inner) => {
      const piece = pieceOf(`[${inner}] 1`);
      const [leaving, stepping] = [new JsonWalker(piece), new JsonWalker(piece)];
      for (const walker of [leaving, stepping]) walker.next();
      while (stepping.depth > 0 && stepping.next() !== NONE);
      expect([leaving.leave(0), leaving.end]).toEqual([stepping.depth === 0, stepping.end]);
    }),
    options,
  );
});

test("a restart forgets a cut string, and reads nothing beyond its limit", () => {
  const walker = new JsonWalker(pieceOf('["a\\"b"]'));
  walker.restart(0, 4);
  walker.next(0);
  expect([walker.end, walker.depth, walker.isCut]).toEqual([4, 1, true]);

  walker.restart(4, 8);
  walker.next();
  expect([walker.end, walker.depth, walker.isCut]).toEqual([7, 0, false]);
});

test("only the words outside all objects are judged", () => {
  const walker = new JsonWalker(pieceOf('[{"a":[x]},y]'), () => false);
  walker.next(0);
  expect([walker.start, walker.isInOrder]).toEqual([11, false]);
});

test("a bracket beyond a million levels is out of order", () => {
  const walker = new JsonWalker(Buffer.alloc(2 ** 21, "["));
  walker.next(0);
  expect([walker.depth, walker.isInOrder]).toEqual([2 ** 20 + 1, false]);
});

// The code that reads JSON from bytes agrees with `JSON.parse`, on random documents in random spellings, and on damaged ones.

import { expect, test } from "bun:test";
import { type Json, parseExactJson, writeJson } from "../../../../src/base/lib/json/json.ts";
import { measureJson } from "../../../../src/base/lib/json/json-shape.ts";
import { splitLines } from "../../../../src/server/http/body/ndjson.ts";
import {
  readTransaction,
  type TransactionRead,
} from "../../../../src/server/http/body/transaction-reader.ts";
import { checkJson } from "../../../../src/server/http/schemas/check.ts";
import { TransactionBody } from "../../../../src/server/http/schemas/keys.ts";
import { Prng } from "../../../support/prng.ts";
import { seeds } from "../../../support/seeded.ts";

const SEEDS = seeds(1000);
const NO_LIMIT = { depth: Infinity, items: Infinity, containers: Infinity, exponents: Infinity };
const PIECES = `a é 😀 ${String.raw`\" \\ \/ \n \u0000 \u00e9 \u20AC \ud83d \ude00 [ { } : , value 1e999`}`;
const SCALARS = "0 -1.50 12345678901234567890 0.12345678901234567890 1E+200 2e-7 true false null";

const pick = (random: Prng, words: string): string => {
  const all = words.split(" ");
  return all[random.below(all.length)] as string;
};
const space = (random: Prng): string => ["", "", " ", "\r\n\t"][random.below(4)] as string;
const some = (random: Prng, make: (i: number) => string): string[] =>
  Array.from({ length: random.below(5) }, (_, i) => make(i));
const text = (random: Prng): string => `"${some(random, () => pick(random, PIECES)).join("")}"`;

function json(random: Prng, depth: number): string {
  const inner = (): string => json(random, depth - 1);
  const forms = [
    () => pick(random, SCALARS),
    () => text(random),
    () => `[${some(random, inner)}]`,
    () => `{${some(random, (i) => `"${i === 0 ? "value" : i}"${space(random)}:${inner()}`)}}`,
  ];
  return `${space(random)}${forms[random.below(depth > 0 ? 4 : 2)]?.()}${space(random)}`;
}

/** Removes one character of every third text. */
function damaged(random: Prng, whole: string): Buffer {
  const at = random.below(whole.length * 3);
  return Buffer.from(whole.slice(0, at) + whole.slice(at + 1));
}

function shapeOf(value: unknown): { depth: number; items: number; containers: number } {
  if (typeof value !== "object" || value === null) return { depth: 0, items: 1, containers: 0 };
  const inner = Object.values(value).map(shapeOf);
  return {
    depth: 1 + Math.max(0, ...inner.map(({ depth }) => depth)),
    items: inner.reduce((sum, { items }) => sum + items, 1),
    containers: inner.reduce((sum, { containers }) => sum + containers, 1),
  };
}

test("measureJson() counts what JSON.parse builds", () => {
  for (const seed of SEEDS) {
    const source = json(new Prng(seed), 5);
    const bytes = Buffer.from(source);

    expect({ seed, ...measureJson(bytes, 0, NO_LIMIT) }).toMatchObject({
      seed,
      ...shapeOf(JSON.parse(source)),
      exponents: source.split("1E+200").length - 1,
      end: Buffer.byteLength(source.trimEnd()),
    });
  }
});

test("readTransaction() gives the values and errors of a parse of the whole body", () => {
  const outcome = (read: TransactionRead) =>
    read.ok
      ? read.value.produce?.map(({ value }) =>
          typeof value === "string" ? value : writeJson(value as Json),
        )
      : read.error.code;
  for (const seed of SEEDS) {
    const random = new Prng(seed);
    const name = (): string => pick(random, String.raw`value value \u0076a\u006Cue`);
    const part = (): string =>
      `{"topic":"t","headers":{"value":${text(random)}},"${name()}"${space(random)}:${json(random, 3)}}`;
    const bytes = damaged(random, `{"produce":[${some(random, part)}]}`);
    const reader = readTransaction(bytes, 1 << 20);
    let read: TransactionRead | number | undefined;
    while (typeof read !== "object") read = reader.next().value;

    const whole = checkJson(TransactionBody, bytes, parseExactJson);
    expect([seed, outcome(read)]).toEqual([seed, outcome(whole)]);
  }
});

test("readTransaction() refuses an invalid value, also if a second one replaces it", () => {
  const bytes = Buffer.from('{"produce":[{"topic":"t","value":{"a" 1},"value":null}]}');

  expect(readTransaction(bytes, 1000).next().value).toMatchObject({
    error: { code: "invalid_json" },
  });
});

test("splitLines() decodes a line exactly if JSON.parse takes it for a string", () => {
  for (const seed of SEEDS) {
    const random = new Prng(seed);
    const line = damaged(random, text(random));
    let expected = line.toHex();
    try {
      expected = Buffer.from(JSON.parse(line.toString()) as string).toHex();
    } catch {
      // The line is stored unchanged.
    }

    const lines = splitLines(line, 1000);

    const [start, end] = lines.ok ? lines.value.ranges : [];
    expect([seed, line.subarray(start, end).toHex()]).toEqual([seed, expected]);
  }
});

test.each(["", " ", "\r\n\t"])("a long string after %j has the limit of strings", (gap) => {
  const body = Buffer.from(`{"produce":[{"topic":"t","value":${gap}"${"x".repeat(3e6)}"}]}`);
  const reader = readTransaction(body, 1 << 20, 16 << 20);
  let step = reader.next();
  while (!step.done) step = reader.next();
  expect(step.value.ok).toBe(true);
});

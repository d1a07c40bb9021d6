// Decimal numbers with all of their digits. The results are compared with integers and with the number texts of
// JavaScript.

import { describe, expect, test } from "bun:test";
import { parseExactJson, writeJson } from "../../../../src/base/lib/json/json.ts";
import { Decimal, exactNumber } from "../../../../src/base/lib/text/decimal.ts";
import { ExactSum } from "../../../../src/query/operators/exact-sum.ts";

/** Parses a decimal number that must be valid, and returns the type and the text of the result. */
const shown = (source: string): string => {
  const number = exactNumber(source);
  if (number === undefined) throw new Error(`${source} is refused`);
  return `${typeof number} ${number}`;
};

describe("exactNumber()", () => {
  test.each([
    ["0", "number 0"],
    ["-0", "number 0"],
    ["1.50", "number 1.5"],
    ["0.30000000000000004", "number 0.30000000000000004"],
    ["9007199254740993", "bigint 9007199254740993"],
    ["90071992547409.93", "object 90071992547409.93"],
    ["90071992547409.9300", "object 90071992547409.93"],
    ["-0.12345678901234567890", "object -0.1234567890123456789"],
    ["9007199254740993.0", "bigint 9007199254740993"],
    ["90071992547409930e-1", "bigint 9007199254740993"],
    ["1e21", "number 1e+21"],
    ["1e-7", "number 1e-7"],
    ["1e-400", `object 0.${"0".repeat(399)}1`],
  ])("%s is %s", (source, expected) => {
    expect(shown(source)).toBe(expected);
  });

  test.each(["1e309", "-1e999", "1e-99999999999", "9".repeat(2000), `0.${"3".repeat(2000)}`])(
    "%s is refused",
    (source) => {
      expect(exactNumber(source)).toBeUndefined();
    },
  );
});

test("decimals are compared by their value, regardless of the number of digits", () => {
  const order = (a: string, b: number | bigint) =>
    Decimal.of(exactNumber(a) ?? 0).compareTo(Decimal.of(b));

  expect(order("0.10", 0.1)).toBe(0);
  expect(order("90071992547409.93", 90_071_992_547_409.94)).toBe(-1);
  expect(order("-90071992547409.93", -90_071_992_547_409.94)).toBe(1);
  expect(order("9007199254740993.5", 9007199254740993n)).toBe(1);
});

test("parseExactJson() keeps the digits of all numbers", () => {
  const text = '{"a":[90071992547409.93,9007199254740993,0.1,1e-7],"b":"1.00000000000000000000"}';

  expect(writeJson(parseExactJson(text))).toBe(text);
  expect(() => parseExactJson('{"a":1e999}')).toThrow("range");
});

describe("ExactSum", () => {
  const sumOf = (...values: readonly (number | bigint | Decimal)[]): string => {
    const [left, right] = [new ExactSum(), new ExactSum()];
    for (const [i, value] of values.entries()) (i % 2 === 0 ? left : right).add(value);
    left.merge(right);
    return `${left.total.simplest()}`;
  };

  test("adds without rounding", () => {
    expect(sumOf(0.1, 0.2)).toBe("0.3");
    expect(sumOf(...Array.from({ length: 1000 }, () => 0.1))).toBe("100");
    expect(sumOf(1e16, 1, 0.1, 0.2, -1e16, 0.7)).toBe("2");
    expect(sumOf(Number.MAX_SAFE_INTEGER, Number.MAX_SAFE_INTEGER, 1.5)).toBe(
      "18014398509481983.5",
    );
    expect(sumOf(1e300, -1e300, 0.300_000_000_000_000_04)).toBe("0.30000000000000004");
    expect(sumOf(9007199254740993n, 0.25)).toBe("9007199254740993.25");
    expect(sumOf(new Decimal(10n, 2, true), new Decimal(20n, 2, true))).toBe("0.3");
    expect(sumOf()).toBe("0");
  });

  test("is the exact sum of the decimal texts of any doubles", () => {
    let seed = 1;
    const next = (): number => {
      seed = (seed * 48_271) % 2_147_483_647;
      return seed;
    };
    for (let round = 0; round < 200; round++) {
      const parts = Array.from({ length: 20 }, () => {
        const digits = next() % 12;
        return { unscaled: BigInt(next() - 1_000_000_000), digits };
      });
      const numbers = parts.map(({ unscaled, digits }) => Number(`${unscaled}e-${digits}`));
      const total = parts.reduce(
        (sum, { unscaled, digits }) => sum + unscaled * 10n ** BigInt(12 - digits),
        0n,
      );

      expect(sumOf(...numbers)).toBe(`${new Decimal(total, 12).simplest()}`);
    }
  });
});

// Loaded before the tests of the previous release. A reply may gain fields, so `toEqual` ignores those that it does not expect.

import { expect } from "bun:test";

const isPlain = (value: unknown): value is Record<string, unknown> =>
  typeof value === "object" && value !== null && Object.getPrototypeOf(value) === Object.prototype;

/** `actual` without the fields, at any depth, that `expected` lacks. An empty object means "nothing", and stays exact. */
function known(actual: unknown, expected: unknown): unknown {
  if (Array.isArray(actual) && Array.isArray(expected))
    return actual.map((item, i) => known(item, expected[i]));
  if (!isPlain(actual) || !isPlain(expected) || Object.keys(expected).length === 0) return actual;
  return Object.fromEntries(
    Object.entries(expected).map(([name, value]) => [name, known(actual[name], value)]),
  );
}

expect.extend({
  toEqual(actual: unknown, expected: unknown) {
    const compared = this.isNot ? actual : known(actual, expected);
    return {
      pass: this.equals(compared, expected),
      message: () => `Expected ${Bun.inspect(expected)}\nReceived ${Bun.inspect(compared)}`,
    };
  },
});

// Compares today's answers with those of a release. A reply may have gained fields.

import { expect } from "bun:test";

const isObject = (value: unknown): value is Record<string, unknown> =>
  typeof value === "object" && value !== null;

/** Unlike `toMatchObject`, this keeps the new fields out of a failure's report. */
function withoutNewFields(now: unknown, before: unknown): unknown {
  if (!isObject(now) || !isObject(before)) return now;
  if (Array.isArray(now)) return now.map((item, at) => withoutNewFields(item, before[at]));
  return Object.fromEntries(
    Object.keys(before).map((name) => [name, withoutNewFields(now[name], before[name])]),
  );
}

export function expectAnswers(now: object, before: object): void {
  expect(Object.keys(before)).not.toEqual([]);
  expect(withoutNewFields(now, before)).toEqual(before);
}

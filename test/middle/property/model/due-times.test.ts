// Due times of cron expressions in time zones, against a walk through every quarter of an hour.

import { expect, spyOn, test } from "bun:test";
import { Cron } from "croner";
import fc from "fast-check";
import { dueTimesOf, lastDue } from "../../../../src/base/model/due-times.ts";
import { runs } from "../../../support/seeded.ts";

const QUARTER_MS = 900_000;
const DAY_MS = 86_400_000;

function afterOf(cron: string, timeZone: string) {
  const after = dueTimesOf({ kind: "cron", cron, timeZone }, 0);
  if (!after.ok) throw new Error(after.error.message);
  return after.value;
}

function timesOf(cron: string, timeZone: string, from: string, count: number): string[] {
  const after = afterOf(cron, timeZone);
  let at = Date.parse(from);
  return Array.from({ length: count }, () => {
    at = after(at);
    return new Date(at).toISOString().slice(5, 16);
  });
}

test.each([
  ["30 2 * * *", "Europe/Berlin", "2027-03-27T12:00Z", ["03-28T01:00", "03-29T00:30"]],
  ["30 2 * * *", "Europe/Berlin", "2027-10-30T12:00Z", ["10-31T00:30", "11-01T01:30"]],
  [
    "*/30 2 * * *",
    "Europe/Berlin",
    "2027-10-30T12:00Z",
    ["10-31T00:00", "10-31T00:30", "11-01T01:00"],
  ],
  [
    "0 * * * *",
    "Europe/Berlin",
    "2027-10-30T23:30Z",
    ["10-31T00:00", "10-31T01:00", "10-31T02:00"],
  ],
  ["30 23 * * *", "America/Nuuk", "2024-03-30T12:00Z", ["03-31T01:00", "04-01T00:30"]],
  ["0 0 29 2 *", "Australia/Sydney", "2025-01-01T00:00Z", ["02-28T13:00"]],
])("%s in %s after %s", (cron, zone, from, times) => {
  expect(timesOf(cron, zone, from, times.length)).toEqual(times);
});

const CHANGES = [
  ["Europe/Berlin", "2027-03-28"],
  ["Europe/Berlin", "2027-10-31"],
  ["America/Santiago", "2027-09-05"],
  ["America/Santiago", "2027-04-04"],
  ["Australia/Lord_Howe", "2027-04-04"],
  ["Australia/Lord_Howe", "2027-10-03"],
  ["Pacific/Apia", "2011-12-30"],
  ["Asia/Kathmandu", "2027-06-01"],
] as const;

test("each time of day is due when the wall clock first reaches or passes it", () => {
  const hours = fc.uniqueArray(fc.constantFrom(0, 1, 2, 3, 12, 23), { minLength: 1 });
  const minutes = fc.uniqueArray(fc.constantFrom(0, 15, 30, 45), { minLength: 1 });
  const check = ([timeZone, day]: (typeof CHANGES)[number], hours: number[], minutes: number[]) => {
    const format = new Intl.DateTimeFormat("sv", {
      timeZone,
      dateStyle: "short",
      timeStyle: "short",
    });
    const wallOf = (ms: number) => Date.parse(`${format.format(ms).replace(" ", "T")}Z`);
    const [fromMs, toMs] = [Date.parse(day) - DAY_MS, Date.parse(day) + 2 * DAY_MS];
    const expected: number[] = [];
    for (let at = fromMs + QUARTER_MS, reached = wallOf(fromMs); at < toMs; at += QUARTER_MS) {
      let isDue = false;
      for (const wall = wallOf(at); reached < wall; ) {
        reached += QUARTER_MS;
        const date = new Date(reached);
        isDue ||= hours.includes(date.getUTCHours()) && minutes.includes(date.getUTCMinutes());
      }
      if (isDue) expected.push(at);
    }
    const after = afterOf(`${minutes} ${hours} * * *`, timeZone);
    for (let at = fromMs; at < (expected.at(-1) ?? 0); at += QUARTER_MS / 2) {
      expect(after(at)).toBe(expected.find((ms) => ms > at) as number);
      const last = expected.findLast((ms) => ms <= at);
      if (last !== undefined) expect(lastDue(after, expected[0] as number, at)).toBe(last);
    }
  };
  fc.assert(fc.property(fc.constantFrom(...CHANGES), hours, minutes, check), {
    seed: 1,
    numRuns: runs(30),
  });
});

test("any text is an expression with later times, or is refused by name", () => {
  const field = fc.string({ unit: fc.constantFrom(..."*?/,-#LW+:@0123459 MON"), maxLength: 5 });
  const likely = fc.oneof(
    { arbitrary: fc.constant("*"), weight: 3 },
    { arbitrary: field, weight: 1 },
  );
  const check = (fields: string[]) => {
    const after = dueTimesOf({ kind: "cron", cron: fields.join(" "), timeZone: "UTC" }, 0);
    if (after.ok) expect(after.value(1.8e12)).toBeGreaterThan(1.8e12);
    else expect(after.error.fields).toMatchObject({ parameter: "cron" });
  };
  fc.assert(fc.property(fc.array(likely, { minLength: 4, maxLength: 7 }), check), {
    seed: 1,
    numRuns: runs(3000),
  });
});

test("an expression has the times that the parser's own search finds", () => {
  const field = (items: string) =>
    fc.array(fc.constantFrom(...items.split(" ")), { minLength: 1, maxLength: 2 }).map(String);
  const sixty = field("* 0 59 */7 10-20 5/30");
  const weekdays = field("* ? 0 7 1-5 SAT-SUN */2 5L 0L 1#1 3#5 6#4 1-3#2 2#L");
  const fields = fc.tuple(
    fc.oneof(fc.constant(""), sixty),
    sixty,
    field("* 0 23 */5 9-17"),
    field("* ? 1 13 29 30 31 */2 1-7 L LW 1W 2W 15W 28W 29W 30W 31W"),
    field("* 1 2 FEB 4 12 */5"),
    fc.oneof(
      weekdays,
      weekdays.map((one) => `+${one}`),
    ),
  );
  const check = (fields: string[], fromMs: number) => {
    const cron = fields.join(" ").trim();
    const reference = new Cron(cron, { mode: "5-or-6-parts", sloppyRanges: true, utcOffset: 0 });
    for (let i = 0, at = fromMs; i < 4 && at < Infinity; i++) {
      const expected = reference.nextRun(new Date(at))?.getTime() ?? Infinity;
      at = afterOf(cron, "UTC")(at);
      expect(at).toBe(expected);
    }
  };
  fc.assert(fc.property(fields, fc.integer({ min: 0, max: 5e12 }), check), {
    seed: 1,
    numRuns: runs(1000),
  });
});

test.each([
  [`0 9 ${Array.from({ length: 31 }, (_, i) => `${i + 1}W`)} * +0`, Infinity],
  ["0 9 1 * +5L", Infinity],
  ["0 9 * 2 0#5", Date.parse("2128-02-29T09:00Z")],
])("the search for the rare or impossible %s computes few dates", (cron, dueMs) => {
  using dates = spyOn(Date, "UTC");
  expect(afterOf(cron, "UTC")(Date.parse("2088-02-29T09:00Z"))).toBe(dueMs);
  expect(dates.mock.calls.length).toBeLessThan(1000);
});

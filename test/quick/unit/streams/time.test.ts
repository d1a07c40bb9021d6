// Tests how queries parse timestamps in record fields, compared with JavaScript's `Date`.

import { describe, expect, test } from "bun:test";
import { isoDay } from "../../../../src/base/lib/text/calendar.ts";
import { timeInText } from "../../../../src/base/lib/text/time-text.ts";
import { isoMoment, timeOf } from "../../../../src/query/operators/time.ts";

const MAY = Date.UTC(2024, 4, 1, 10);

describe("times", () => {
  test.each([
    ["1970-01-01", 0],
    ["1970-01-01T00:00Z", 0],
    ["1970-01-01T00:00:01Z", 1000],
    ["2024-02-29T12:34:56.789Z", Date.UTC(2024, 1, 29, 12, 34, 56, 789)],
    ["2024-02-29 12:34:56.7891234", Date.UTC(2024, 1, 29, 12, 34, 56, 789)],
    ["2024-02-29T12:34:56.7+02:00", Date.UTC(2024, 1, 29, 10, 34, 56, 700)],
    ["2024-02-29T12:34:56-0330", Date.UTC(2024, 1, 29, 16, 4, 56)],
    ["1969-12-31T23:59:59.999Z", -1],
    ["2024-05-01 10:00:00+00", MAY],
    ["2024-05-01 12:30:00.5+02:30", MAY + 500],
    ["2024-05-01 10:00:00 UTC", MAY],
    ["2024-05-01t10:00:00z", MAY],
    ["20240501T100000Z", MAY],
    ["20240501T1200+02", MAY],
    ["20240501T100000.25Z", MAY + 250],
    ["Wed, 01 May 2024 10:00:00 +0000", MAY],
    ["Wed, 01 May 2024 10:00:00 GMT", MAY],
    ["1 May 2024 12:00 +0200", MAY],
    ["01/May/2024:10:00:00 +0000", MAY],
  ])("%s is %d", (text, ms) => {
    expect(timeInText(text)).toBe(ms);
  });

  test.each([
    "2023-02-29",
    "2024-13-01",
    "2024-00-01",
    "2024-01-32",
    "2024-01-01T24:00:00Z",
    "2024-01-01T00:60:00Z",
    "2024-01-01T00:00:00+24:00",
    "24-01-01",
    "31 Feb 2024 10:00 GMT",
    "01 Mai 2024 10:00 GMT",
    "20240501",
    "yesterday",
    "",
  ])("%s is not a time", (text) => {
    expect(timeInText(text)).toBeUndefined();
  });

  test("dates and times are the same as with Date over thousands of years", () => {
    for (
      let ms = -60_000_000_000_000;
      ms < 250_000_000_000_000;
      ms += 86_400_000 * 997 + 12_345_678
    ) {
      const iso = new Date(ms).toISOString();

      expect(isoDay(Math.floor(ms / 86_400_000))).toBe(iso.slice(0, -14));
      expect(`${isoMoment(BigInt(ms), 1000n, 3)}Z`).toBe(iso);
      if (/^\d/.test(iso)) expect(timeInText(iso)).toBe(ms);
    }
  });

  test("fields can contain milliseconds as a number or a text, or ISO 8601", () => {
    expect(timeOf(1.9)).toBe(1);
    expect(timeOf(-1.1)).toBe(-2);
    expect(timeOf("12")).toBe(12);
    expect(timeOf("1970-01-01T00:00:01Z")).toBe(1000);
    for (const none of [undefined, null, true, [], {}, "soon", 1e300, 10n ** 30n])
      expect(timeOf(none)).toBeUndefined();
  });

  test("numbers can have other units", () => {
    expect(timeOf(1_714_557_600, "s")).toBe(MAY);
    expect(timeOf(1_714_557_600.123, "s")).toBe(MAY + 123);
    expect(timeOf("1714557600.001", "s")).toBe(MAY + 1);
    expect(timeOf(1_714_557_600_000_999, "us")).toBe(MAY);
    expect(timeOf(1_714_557_600_001_999_999n, "ns")).toBe(MAY + 1);
    expect(timeOf(-(10n ** 16n) - 1n, "ns")).toBe(-(10 ** 10) - 1);
    expect(timeOf("2024-05-01T10:00:00Z", "s")).toBe(MAY);
  });
});

// The console's bundle, and the lines that it finds in a result of SQL.

import { expect, test } from "bun:test";
import { CONSOLE } from "../../../../src/server/console/mod.ts";
import { sentenceOf } from "../../../../src/server/console/page/names.ts";
import {
  pointsOf,
  type Reading,
  withReading,
} from "../../../../src/server/console/page/views/queues/samples.ts";
import { chartOf } from "../../../../src/server/console/page/views/sql/series.ts";
import { noteOf } from "../../../../src/server/console/page/views/topics/note.ts";

test("the note of a page does not count the holes of a compacted topic as messages", () => {
  const compacted = { settings: { "cleanup.policy": "compact,delete" } };
  const page = { messages: [{}, {}], older: 7, searched: 2, newer: 1, searched_to_ms: null };
  expect(noteOf({}, page, {}, false)).toBe("2–3 of 10 messages");
  expect(noteOf(compacted, page, {}, false)).toBe("2 messages");
  expect(noteOf({}, { ...page, searched: 900 }, {}, false)).toBe("2 messages");
  expect(noteOf(compacted, page, { key: "k" }, false)).toBe("2 messages found in 2 of 10 offsets");
});

test("the page has less than 150 KB compressed, and no inline script", () => {
  const sizes = ["/", "/console.js", "/console.css"].map(
    (path) => Bun.gzipSync(CONSOLE[path]?.text ?? "").length,
  );
  expect(Math.min(...sizes)).toBeGreaterThan(200);
  expect(sizes.reduce((sum, size) => sum + size)).toBeLessThan(150_000);
  expect(CONSOLE["/"]?.text).not.toMatch(/<script>|<style|style=/);
});

const wholeChartOf = (result) => chartOf(result, true);

test("a result with a time first is drawn by its columns, or by its names", () => {
  const day = Date.UTC(2026, 0, 2);
  expect(
    wholeChartOf({
      columns: ["t", "a", "b"],
      rows: [
        ["2026-01-02 00:01:00", 1, null],
        [day / 1000, 2, 3n],
      ],
    }),
  ).toEqual({
    timeAt: 0,
    timesMs: [day, day + 60_000],
    lines: [
      { label: "a", values: [2, 1] },
      { label: "b", values: [3, null] },
    ],
  });
  expect(
    wholeChartOf({
      columns: ["time_ms", "name", "n"],
      rows: [
        [day, "eu", 1],
        [day, "us", 2],
        [day + 1, "eu", 3],
      ],
    }),
  ).toHaveProperty("lines", [
    { label: "eu", values: [1, 3] },
    { label: "us", values: [2, null] },
  ]);
});

test.each([
  [
    [
      [1, 2],
      [2, 3],
    ],
  ],
  [
    [
      ["2026-01-01", "a"],
      ["2026-01-02", "b"],
    ],
  ],
])("%j is not drawn", (rows) => {
  expect(wholeChartOf({ columns: ["t", "n"], rows })).toBeUndefined();
});

test.each([
  ["several rows have the same t", ["2026-01-01", "2026-01-01", "2026-01-02"]],
  ["t is null in some rows", ["2026-01-01", null]],
])("a result is not drawn, and says that %s", (reason, times) => {
  const rows = times.map((time, n) => [time, n]);
  expect(wholeChartOf({ columns: ["t", "n"], rows })).toEqual({
    reason: expect.stringContaining(reason),
  });
});

test("a number is never taken for the time or for a name, and a text has its own zone", () => {
  const columns = ["status", "t", "bytes"];
  const rows = [
    [200, "2026-01-01T02:00:00+02:00", 2e9],
    [500, "2026-01-01 00:00:00+00", 3e9],
  ];
  expect(wholeChartOf({ columns, rows }).reason).toContain("::text");
  expect(wholeChartOf({ columns: ["bytes", "n"], rows: [[2e9, 1]] }).reason).toContain("to_time");
  expect(wholeChartOf({ columns, rows: rows.map((row) => row.with(0, `${row[0]}`)) })).toEqual({
    timeAt: 1,
    timesMs: [Date.UTC(2026, 0, 1)],
    lines: [
      { label: "200", values: [2e9] },
      { label: "500", values: [3e9] },
    ],
  });
});

test.each([
  [
    "Queue of of of has 3 dead jobs.",
    { queue: "of", topic: "of" },
    "Queue [of] of [of] has 3 dead jobs.",
  ],
  [
    "Group a has b has stopped: 1 record waits in a.b.",
    { group: "a has b", topic: "a.b" },
    "Group [a has b] has stopped: 1 record waits in [a.b].",
  ],
  [
    "Group (lo… falls further behind.",
    { group: "(long", topic: "t" },
    "Group [(lo…] falls further behind.",
  ],
  [
    "Schedule $& of due is due and cannot fire.",
    { topic: "due" },
    "Schedule [$&] of [due] is due and cannot fire.",
  ],
  ["Node down is down or cut off.", { node: "down" }, "Node [down] is down or cut off."],
])("the names in the problem %j are set off, and no other word", (message, subject, marked) => {
  const sentence = sentenceOf({ code: "", severity: "warning", docs: "", message, ...subject });
  expect(sentence.replaceAll("\u2068", "[").replaceAll("\u2069", "]")).toBe(marked);
});

test("a queue's chart has rates and mean run times, and a gap where its counters start again", () => {
  const readings = [
    [10_000, 100, 5, 105, 1000],
    [10_050, 104, 5, 109, 1040],
    [12_000, 108, 7, 115, 1300],
    [14_000, 3, 0, 3, 30],
    [16_000, 3, 0, 3, 30],
  ].reduce<readonly Reading[]>(
    (all, [timeMs, done, retried, runs, run_ms]) =>
      withReading(all, { timeMs, done, retried, runs, run_ms } as Reading),
    [],
  );
  expect(pointsOf(readings).map(Object.values)).toEqual([
    [10_000, null, null, null],
    [12_000, 4, 1, 30],
    [14_000, null, null, null],
    [16_000, 0, 0, null],
  ]);
});

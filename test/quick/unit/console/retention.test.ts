// Tests how the console reads and shows the limits of retention.

import { expect, test } from "bun:test";
import fc from "fast-check";
import {
  keptOf,
  parsed,
  typed,
  UNLIMITED,
} from "../../../../src/server/console/page/views/topics/retention.ts";

test("a form that is saved unchanged keeps each limit exactly", () => {
  const values = fc.oneof(
    fc.maxSafeNat(),
    fc.nat(1000).map((n) => n * 3_600_000 * 1024),
    fc.constant(UNLIMITED),
  );
  fc.assert(
    fc.property(fc.constantFrom("ttl_ms", "max_bytes"), values, (limit, value) => {
      expect(parsed(limit, typed(limit, value))).toBe(value);
    }),
  );
});

test("limits are read in the usual spellings, and never without a unit", () => {
  const times = ["7d", " 7 Days ", "1 week", "168 h", "10080min", "604800000 ms"];
  expect(times.map((text) => parsed("ttl_ms", text))).toEqual(times.map(() => 604_800_000));
  expect(["1.5 gib", "2 MB", "9 bytes"].map((text) => parsed("max_bytes", text))).toEqual([
    1.5 * 2 ** 30,
    2e6,
    9,
  ]);
  for (const text of ["7", "-1 d", "0 d", "7 MiB", "d"])
    expect(() => parsed("ttl_ms", text)).toThrow("units ms, s");
});

test("the rule for all topics shows where a topic has none", () => {
  const topic = {
    retention: { ttl_ms: 0, max_bytes: UNLIMITED },
    default_retention: { ttl_ms: 60_000, max_bytes: 5 },
  };
  expect(keptOf(topic)).toEqual(["1 min"]);
  expect(keptOf({ ...topic, settings: { "cleanup.policy": "compact" } })).toEqual(["for ever"]);
});

// Compares the deduplication window of idempotency keys with a plain list as its model.

import { expect, test } from "bun:test";
import fc from "fast-check";
import { encodeText } from "../../../../src/base/lib/codecs/bytes.ts";
import type { Remembered } from "../../../../src/base/model/command-codec.ts";
import { newRemembered } from "../../../../src/base/model/command-codec.ts";
import { KeyWindow } from "../../../../src/engine/topics/mod.ts";
import { TOPICS_TUNING } from "../../../../src/engine/topics/tuning.ts";
import { runs } from "../../../support/seeded.ts";

type Act =
  | {
      readonly kind: "add";
      readonly key: string;
      readonly topicId: number;
      readonly partition: number;
      readonly step: number;
    }
  | { readonly kind: "trim"; readonly keysMax: number; readonly age: number }
  | { readonly kind: "drop" };

/** Runs operations on the window of idempotency keys and on a plain list, and compares them after each operation. */
function runBoth(acts: readonly Act[], padding: string): void {
  const window = new KeyWindow(TOPICS_TUNING);
  const twin: { key: string; outcome: Remembered }[] = [];
  const seen = new Set<string>();
  let now = 1;
  for (const [i, act] of acts.entries()) {
    switch (act.kind) {
      case "add": {
        const key = act.key + padding;
        now += act.step;
        const known = twin.findIndex(
          (item) =>
            item.key === key &&
            item.outcome.topicId === act.topicId &&
            item.outcome.partition === act.partition,
        );
        if (known >= 0) break;
        seen.add(`${act.topicId} ${key}`);
        const outcome: Remembered = {
          topicId: act.topicId,
          partition: act.partition,
          count: 1 + (i % 7),
          firstOffset: i * 1e9,
          timestampMs: now,
          fingerprintLow: i * 3,
          fingerprintHigh: 0xff_ff_ff_ff - i,
          detail: new Uint8Array(i % 5).fill(i),
        };
        window.add(encodeText(key), outcome);
        twin.push({ key, outcome });
        break;
      }
      case "trim": {
        let dropped = 0;
        while (
          twin.length > act.keysMax ||
          (twin[0] !== undefined && twin[0].outcome.timestampMs <= now - act.age)
        ) {
          twin.shift();
          dropped += 1;
        }
        expect(window.trim(act.keysMax, now - act.age)).toBe(dropped);
        break;
      }
      case "drop":
        if (twin.shift() !== undefined) window.dropOldest();
        break;
    }
    expect(window.size).toBe(twin.length);
    if (twin[0] !== undefined) expect(window.oldestTag).toBe(twin[0].outcome.timestampMs);
  }
  for (const name of seen) {
    const [topicId = "", ...key] = name.split(" ");
    for (const [partition, afterTag] of [
      [-1, 0],
      [0, 0],
      [299, 0],
      [-1, now - 20],
    ] as const) {
      const wanted = twin.find(
        ({ key: other, outcome }) =>
          other === key.join(" ") &&
          outcome.topicId === Number(topicId) &&
          (partition < 0 || outcome.partition === partition) &&
          outcome.timestampMs > afterTag,
      );
      const found = newRemembered();
      const isFound = window.find(
        Number(topicId),
        encodeText(key.join(" ")),
        found,
        partition,
        afterTag,
      );
      expect(isFound).toBe(wanted !== undefined);
      if (wanted !== undefined) expect(found).toEqual(wanted.outcome);
    }
  }
}

const act: fc.Arbitrary<Act> = fc.oneof(
  {
    weight: 12,
    arbitrary: fc.record({
      kind: fc.constant("add" as const),
      key: fc.string({ maxLength: 3 }),
      topicId: fc.constantFrom(1, 2, 70_000),
      partition: fc.constantFrom(0, 1, 299),
      step: fc.nat({ max: 3 }),
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({
      kind: fc.constant("trim" as const),
      keysMax: fc.nat({ max: 60 }),
      age: fc.nat({ max: 50 }),
    }),
  },
  { weight: 2, arbitrary: fc.record({ kind: fc.constant("drop" as const) }) },
);

test("contains the same as a list", () => {
  fc.assert(
    fc.property(fc.array(act, { maxLength: 200, size: "max" }), (acts) => runBoth(acts, "")),
    {
      numRuns: runs(100),
    },
  );
});

test("works with many pages, and releases unused ones", () => {
  // 770 idempotency keys of 300 bytes fill one memory page of the deduplication window.
  const acts: Act[] = [];
  for (let i = 0; i < 6000; i++) {
    acts.push({ kind: "add", key: `k${i}`, topicId: 1, partition: 0, step: 1 });
    if (i % 500 === 499) acts.push({ kind: "trim", keysMax: 900, age: 1e9 });
  }
  acts.push(
    { kind: "trim", keysMax: 0, age: 1e9 },
    { kind: "add", key: "x", topicId: 1, partition: 0, step: 1 },
  );
  runBoth(acts, "p".repeat(256));
});

test("a key may be empty", () => {
  const window = new KeyWindow(TOPICS_TUNING);
  window.add(new Uint8Array(0), { ...newRemembered(), topicId: 3, firstOffset: 9 });
  const found = newRemembered();

  expect(window.find(3, new Uint8Array(0), found)).toBe(true);
  expect(found.firstOffset).toBe(9);
  expect(window.find(4, new Uint8Array(0), found)).toBe(false);
});

test("contains the same bytes in every process", () => {
  const window = new KeyWindow(TOPICS_TUNING);
  window.add(encodeText("key"), { ...newRemembered(), topicId: 3, firstOffset: 9 });

  expect([...window.slots()].map((slot) => Buffer.from(slot).toString("hex"))).toEqual([
    "1e52febd030000000300000000000000000000000000224000000000000000000000000000000000000000006b6579",
  ]);
});

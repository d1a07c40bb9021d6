// Tests that reads of records share the event loop with other work: they are divided into pieces, so no request waits for long.

import { expect, test } from "bun:test";
import { limits } from "../../../../src/base/config/mod.ts";
import { ReadScheduler } from "../../../../src/server/serving/read-scheduler.ts";

/** Keeps the CPU busy for a millisecond. */
function work(): number {
  const endMs = performance.now() + 1;
  while (performance.now() < endMs);
  return endMs;
}

test("a single reader with little data does not wait", () => {
  const turns = new ReadScheduler(() => false);

  expect(turns.run(() => "piece")).toBe("piece");
});

test("other work runs between the pieces of many readers, and all readers make progress", async () => {
  const turns = new ReadScheduler(() => false);
  const made = new Map<number, number>();
  let pieces = 0;
  const passes: number[] = [];
  const pass = (): void => {
    passes.push(pieces);
    pieces = 0;
    if (made.size < 8 || [...made.values()].some((count) => count < 10)) setImmediate(pass);
  };
  setImmediate(pass);
  await Promise.all(
    Array.from({ length: 8 }, async (_, reader) => {
      for (let i = 1; i <= 10; i++) {
        await turns.run(work);
        pieces += 1;
        made.set(reader, i);
      }
    }),
  );

  expect([...made.values()]).toEqual(Array.from({ length: 8 }, () => 10));
  expect(Math.max(...passes)).toBeLessThanOrEqual(limits.READ_PASS_MS + 1);
});

test("an error of one reader does not affect the next one", async () => {
  const turns = new ReadScheduler(() => false);
  work();
  const outcomes = await Promise.allSettled(
    [1, 2, 3, 4, 5, 6].map(async (i) =>
      turns.run(() => {
        work();
        if (i === 5) throw new Error("damaged");
        return i;
      }),
    ),
  );

  expect(outcomes.map(({ status }) => status === "fulfilled")).toEqual([
    true,
    true,
    true,
    true,
    false,
    true,
  ]);
});

test("while writes are in progress, readers pause between their pieces, but continue", async () => {
  const turns = new ReadScheduler(() => true);
  const startMs = performance.now();
  // Unlike the clock, this counts a stall of the machine as one tick.
  let ticks = 0;
  using _ = setInterval(() => ticks++, 10);
  for (let i = 0; i < 5; i++) {
    await turns.run(work);
    await turns.run(work);
    await turns.run(work);
  }

  const restsMin = 4;
  expect(performance.now() - startMs).toBeGreaterThan(15 + restsMin * (limits.READ_REST_MS - 1));
  expect(ticks).toBeLessThan(200);
});

test("only a few reads from the disk run at the same time", async () => {
  const turns = new ReadScheduler(() => false);
  let underWay = 0;
  let most = 0;
  await Promise.all(
    Array.from({ length: 20 }, () =>
      turns.run(async () => {
        most = Math.max(most, ++underWay);
        await Bun.sleep(1);
        underWay -= 1;
      }),
    ),
  );

  expect(most).toBe(limits.READS_ON_DISK_MAX);
});

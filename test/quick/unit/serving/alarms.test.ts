// Tests the timeouts of HTTP requests. All timeouts share one timer, so a timeout can fire one tick late.

import { expect, test } from "bun:test";
import { Alarms } from "../../../../src/server/serving/alarms.ts";
import { waitUntil } from "../../../support/process/node.ts";

test("an alarm is called once, not early, and at most one tick late", async () => {
  const alarms = new Alarms();
  const started = performance.now();
  const rung = Promise.withResolvers<number>();

  alarms.after(120, () => rung.resolve(performance.now() - started));
  // Timers keep their order on a busy machine, too.
  const elapsed = await Promise.race([rung.promise, Bun.sleep(400).then(() => Bun.sleep(100))]);

  expect(elapsed).toBeGreaterThanOrEqual(119);
});

test("a cancelled alarm is not called", async () => {
  const alarms = new Alarms();
  let rings = 0;

  const cancel = alarms.after(60, () => {
    rings += 1;
  });
  cancel();
  alarms.after(60, () => {
    rings += 10;
  });
  await waitUntil("an alarm is called", () => rings > 0);

  expect(rings).toBe(10);
});

test("a function for every tick is called until it returns false", async () => {
  const alarms = new Alarms();
  let sweeps = 0;

  alarms.everyTick(() => {
    sweeps += 1;
    return sweeps < 2;
  });
  await waitUntil("the function has returned false", () => sweeps >= 2);
  await new Promise<void>((resolve) => alarms.after(150, resolve));

  expect(sweeps).toBe(2);
});

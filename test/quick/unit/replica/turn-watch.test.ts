// Tests that passes (turns) of the event loop that take too long are logged, at a limited rate.

import { expect, test } from "bun:test";
import type { Logger } from "../../../../src/base/lib/runtime/logger.ts";
import { TurnWatch } from "../../../../src/engine/replica/time/turn-watch.ts";
import { REPLICA_TUNING } from "../../../../src/engine/replica/tuning.ts";
import { TestClock } from "../../../support/sim/node.ts";

test("a turn that exceeds its budget is logged with its longest part, at most once in ten seconds", () => {
  const clock = new TestClock();
  const said: unknown[] = [];
  const logger = {
    warn: (event: string, fields: unknown) => said.push([event, fields]),
  } as unknown as Logger;
  const watch = new TurnWatch(clock, logger, REPLICA_TUNING);
  const turn = (applyMs: number): void => {
    watch.begin("peers");
    clock.pass(2);
    watch.begin("apply");
    clock.pass(applyMs);
    watch.end();
    watch.end();
  };

  for (const applyMs of [100, 300, 400]) turn(applyMs);
  clock.pass(10_000);
  turn(500);

  expect(said).toEqual([
    ["slow_turn", { turn_ms: 302, part: "apply", part_ms: 300 }],
    ["slow_turn", { turn_ms: 502, part: "apply", part_ms: 500 }],
  ]);
  expect(watch.micros.count).toBe(4);
  expect([watch.takeWorst(), watch.takeWorst()]).toEqual([502, 0]);
});

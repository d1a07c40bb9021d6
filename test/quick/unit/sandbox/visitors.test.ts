// The limits of the public sandbox: the number of visitors, the length of a visit, and the rate of requests.

import { expect, test } from "bun:test";
import { Allowance } from "../../../../src/tools/sandbox/allowance.ts";
import {
  IDLE_MS_MAX,
  VISIT_MS_MAX,
  VISITORS_MAX,
  VISITORS_PER_CLIENT_MAX,
  VISITS_BURST,
} from "../../../../src/tools/sandbox/bounds.ts";
import { Visitors } from "../../../../src/tools/sandbox/visitors.ts";

/** A stub instead of a real node, because only the public sandbox's limits for visitors are tested. */
const NODE = { program: ["/bin/true"], env: {} };

test("a rate limit allows a burst, and recovers with time up to the size of the burst", () => {
  const allowance = new Allowance(2, 10, 0);

  expect([allowance.take(0), allowance.take(0), allowance.take(0)]).toEqual([true, true, false]);
  expect([allowance.take(100), allowance.take(100)]).toEqual([true, false]);
  const later = [0, 0, 0].map(() => allowance.take(60_000));
  expect(later).toEqual([true, true, false]);
});

test("a visit ends after some time without requests, and always after its maximum length", async () => {
  let nowMs = 0;
  await using visitors = new Visitors(NODE, () => nowMs);
  const [idle, busy] = [visitors.enter(), visitors.enter()];

  for (; nowMs < VISIT_MS_MAX; nowMs += IDLE_MS_MAX / 2) {
    expect(visitors.find(busy)).toBeDefined();
    visitors.find(busy)?.seen(nowMs);
    expect(visitors.find(idle) === undefined).toBe(nowMs >= IDLE_MS_MAX);
  }
  expect(visitors.find(busy)).toBeUndefined();
});

test("if all places are taken, a new visitor has to wait until one is free, and ids are not reused", async () => {
  let nowMs = 0;
  await using visitors = new Visitors(NODE, () => nowMs);
  const ids = Array.from({ length: VISITORS_MAX }, () => visitors.enter());

  expect(new Set(ids).size).toBe(VISITORS_MAX);
  expect(ids).not.toContain(undefined);
  expect(visitors.enter()).toBeUndefined();
  await visitors.leave(ids[0] as string);
  expect(visitors.enter()).toMatch(/^[0-9a-f]{64}$/);
  nowMs += IDLE_MS_MAX;
  expect(visitors.find(ids[1])).toBeUndefined();
});

test("visitors from one address can take only some of the places, and can return when one of them has left", async () => {
  await using visitors = new Visitors(NODE, () => 0);
  const ids = Array.from({ length: VISITORS_PER_CLIENT_MAX }, () => visitors.enter("192.0.2.1"));

  expect(ids).not.toContain(undefined);
  expect(visitors.enter("192.0.2.1")).toBeUndefined();
  expect(visitors.enter("192.0.2.2")).toBeDefined();
  await visitors.leave(ids[0] as string);
  expect(visitors.enter("192.0.2.1")).toBeDefined();
});

test("the rate of new visits is limited, because each starts a node", async () => {
  await using visitors = new Visitors(NODE, () => 0);

  for (let i = 0; i < VISITS_BURST; i++) await visitors.leave(visitors.enter() as string);

  expect(visitors.enter()).toBeUndefined();
});

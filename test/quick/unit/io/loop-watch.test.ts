// Detection of a blocked event loop. The watching thread counts its own checks, so a suspended process does not count
// as blocked.

import { expect, test } from "bun:test";
import { StillChecks } from "../../../../src/adapters/io/loop-watch.ts";
import { LoopTrace, readLoop } from "../../../../src/base/lib/runtime/loop-trace.ts";

const never = (): boolean => false;

test("the loop counts as blocked after 30 checks without progress", () => {
  const trace = new LoopTrace();
  const checks = new StillChecks();
  const check = (isTraced = never): boolean => checks.isOver(readLoop(trace.memory), isTraced);

  trace.beat();
  const until = Array.from({ length: 30 }, () => check());
  trace.beat();
  const beaten = check();
  const rest = Array.from({ length: 30 }, () => check());

  expect(until).not.toContain(true);
  expect(beaten).toBeFalse();
  expect(rest.indexOf(true)).toBe(29);
});

test("announced pauses and time in a debugger do not count", () => {
  const trace = new LoopTrace();
  const checks = new StillChecks();
  const check = (isTraced = never): boolean => checks.isOver(readLoop(trace.memory), isTraced);

  trace.pause(true);
  for (let i = 0; i < 100; i++) expect(check()).toBeFalse();
  trace.pause(false);
  for (let i = 0; i < 100; i++) expect(check(() => true)).toBeFalse();
});

test("another thread can read the latest request and the running part of the turn", () => {
  const trace = new LoopTrace();
  const number = trace.numberOf("POST /broker/query");
  const long = trace.numberOf(`GET /${"é".repeat(100)}`);

  trace.request(number);
  trace.part("apply");
  expect(readLoop(trace.memory)).toMatchObject({ request: "POST /broker/query", part: "apply" });

  trace.part("");
  trace.request(long);
  expect(readLoop(trace.memory).part).toBe("");
  expect(readLoop(trace.memory).request).toStartWith("GET /éé");
  for (let i = 0; i < 1000; i++) trace.numberOf(`route ${i}`);
  expect(trace.numberOf("one too many")).toBe(0);
});

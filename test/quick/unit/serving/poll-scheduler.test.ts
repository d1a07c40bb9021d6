// The order of readers' turns, and how many of them share a pass of the event loop. The clock moves only when a reader works.

import { afterEach, beforeEach, expect, spyOn, test } from "bun:test";
import { limits } from "../../../../src/base/config/mod.ts";
import { Shares } from "../../../../src/base/model/shares.ts";
import type { Alarms } from "../../../../src/server/serving/alarms.ts";
import { Lifecycle } from "../../../../src/server/serving/lifecycle.ts";
import { LongPolls } from "../../../../src/server/serving/long-polls.ts";
import { type PollClass, PollScheduler } from "../../../../src/server/serving/poll-scheduler.ts";

let nowMs = 0;
let clock: Disposable;
beforeEach(async () => {
  clock = spyOn(performance, "now").mockImplementation(() => nowMs);
  // Bun runs the first tick of a process before the microtasks.
  await new Promise((resolve) => process.nextTick(resolve));
});
afterEach(() => clock[Symbol.dispose]());

/** Works for a millisecond, but only after some microtasks, as the encoding of a reply does. */
async function work(name: string, done: string[]): Promise<void> {
  for (let i = 0; i < 5; i++) await undefined;
  nowMs += 1;
  done.push(name);
}

/** What `begin` and its readers have done in each pass of the event loop, until `count` are done. */
function passesOf(count: number, begin: (done: string[]) => void, othersMs = 0) {
  const { promise, resolve } = Promise.withResolvers<string[]>();
  const done: string[] = [];
  const passes: string[] = [];
  let left = count;
  const pass = (): void => {
    left -= done.length;
    passes.push(done.splice(0).join(" "));
    nowMs += othersMs;
    if (left > 0) setImmediate(pass);
    else resolve(passes);
  };
  setImmediate(() => {
    setImmediate(pass);
    begin(done);
  });
  return promise;
}

function enter(turns: PollScheduler, readerClass: PollClass, count: number, done: string[]): void {
  for (let i = 0; i < count; i++)
    turns.enter(readerClass, () => void work(`${readerClass[0]}${i}`, done));
}

test("a reader alone does not wait for its turn", () => {
  expect(new PollScheduler().take("wide")).toBeUndefined();
});

test("each class gets its own time in a pass, in order, and work in microtasks counts", async () => {
  const turns = new PollScheduler();

  const passes = await passesOf(12, (done) => {
    enter(turns, "wide", 7, done);
    enter(turns, "idleWide", 4, done);
    enter(turns, "narrow", 1, done);
  });

  expect(passes).toEqual(["w0 n0 w1 w2 i0", "w3 w4 w5 i1", "w6 i2", "i3"]);
});

test.each([
  [16, 4],
  [1000, limits.POLL_PASS_MS_MAX],
])("after %d ms of other work, a class with a line gets %d ms", async (othersMs, count) => {
  const turns = new PollScheduler();

  const passes = await passesOf(17, (done) => enter(turns, "idleWide", 17, done), othersMs);

  expect(passes.slice(0, 3).map((pass) => pass.split(" ").length)).toEqual([1, count, count]);
});

test("a turn whose work comes later is the last of its class in the pass", async () => {
  const turns = new PollScheduler();

  const passes = await passesOf(3, (done) => {
    turns.enter("wide", () => turns.spend());
    enter(turns, "wide", 2, done);
    enter(turns, "narrow", 1, done);
  });

  expect(passes).toEqual(["n0", "w0 w1"]);
});

test("polls that time out together end one after the other, and a record or a member overtakes them", async () => {
  const rings: (() => void)[] = [];
  const after = (_: number, ring: () => void) => {
    rings.push(ring);
    return () => undefined;
  };
  const alarms = { after } as Alarms;
  const parts = { alarms, lifecycle: new Lifecycle(), shares: new Shares() };
  const polls = new LongPolls(
    { ...parts, pollScheduler: new PollScheduler() },
    { waitingReadersMax: 10 },
  );
  const { signal } = new AbortController();

  const passes = await passesOf(5, (done) => {
    const wakes = new Map<string, () => void>();
    for (const name of ["a", "b", "c", "woken", "member"]) {
      const subscribe = (wake: () => void) => {
        wakes.set(name, wake);
        return () => wakes.delete(name);
      };
      const readerClass = name === "member" ? name : "wide";
      void polls.wait("", signal, 500, subscribe, readerClass).then(() => work(name, done));
    }
    for (const ring of rings) ring();
    wakes.get("woken")?.();
  });

  expect(passes).toEqual(["a woken member", "b", "c"]);
  expect(polls.polls).toBe(0);
});

test("a pause whose time is used up still ends", async () => {
  const after = (_: number, ring: () => void) => {
    queueMicrotask(ring);
    return () => undefined;
  };
  const parts = { alarms: { after } as Alarms, lifecycle: new Lifecycle(), shares: new Shares() };
  const polls = new LongPolls(
    { ...parts, pollScheduler: new PollScheduler() },
    { waitingReadersMax: 10 },
  );

  const paused = polls.pause(new AbortController().signal, 0).then(() => "ended");

  expect(await Promise.race([paused, Bun.sleep(1)])).toBe("ended");
});

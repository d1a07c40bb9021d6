// When a thread collects its garbage, in a process of 512 MiB.

import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { Collector } from "../../../../src/base/lib/runtime/collector.ts";
import { privateBytesReader } from "../../../../src/base/lib/runtime/process-memory.ts";

const MIB = 1 << 20;

/** A process whose clock, processor time and MiB of garbage a test sets. */
function processWith(alive, pauseMs = 0) {
  const made = { ms: 0, busyMs: 0, garbage: 0, collections: [], drops: [], young: 0, held: 0 };
  made.collector = new Collector(512 * MIB, {
    nowMs: () => made.ms,
    usedBytes: () => (alive + made.held + made.garbage) * MIB,
    busyMs: () => made.busyMs,
    collect: () => {
      made.collections.push(made.ms);
      made.garbage = 0;
      made.ms += pauseMs;
    },
    collectYoung: () => made.young++,
    dropCode: () => made.drops.push(Math.floor(made.ms / 1000)),
  });
  return made;
}

test.each([
  [100, 185],
  [400, 425],
  [510, 516],
])("garbage beside %d MiB is collected below %d", (alive, most) => {
  const node = processWith(alive);
  let peak = 0;
  for (; node.ms < 1000; node.ms++, node.garbage++) {
    peak = Math.max(peak, alive + node.garbage);
    node.collector.relieve();
  }
  expect(peak).toBeWithin(most - 3, most + 2);
  expect(node.collections.length).toBeLessThan(1000 / (most - 3 - alive));
});

test.each([
  [470, 5, 48, 1],
  [470, 5, 6, 0],
  [470, 0, 48, 0],
  [200, 5, 48, 0],
])(
  "beside %d MiB and %d of garbage, %d more cause %d collections",
  (alive, garbage, coming, count) => {
    const node = processWith(alive);
    node.collector.relieve();
    Object.assign(node, { ms: 1, garbage });
    node.collector.relieve(coming * MIB);
    expect(node.collections).toHaveLength(count);
  },
);

test("collections on demand take a third of the time at most, and are counted", () => {
  const node = processWith(400, 50);
  for (; node.ms < 1500; node.ms++) node.collector.demand();
  expect(node.collector.counts).toEqual({ pauses: 10, pausedMs: 500, longestMs: 50, codeDrops: 0 });
});

test.each([
  [470, []],
  [490, [0, 10, 20]],
  // The process is alive, so nothing enforces this limit.
  [600, []],
])("with %d MiB alive, compiled code goes in the seconds %j", (alive, wanted) => {
  const node = processWith(alive);
  for (; node.ms < 25_000; node.ms++, node.garbage++) node.collector.relieve();
  expect(node.drops).toEqual(wanted);
});

test("a process that has grown collects once when it is idle", () => {
  const node = processWith(100);
  for (; node.ms < 60_000; node.ms += 5000) {
    if (node.ms === 10_000) node.garbage = 30;
    if (node.ms <= 20_000) node.busyMs += 2500;
    node.collector.rest();
  }
  expect(node.collections).toEqual([25_000]);
});

test.each([
  ["busy", 2500],
  ["idle", 0],
])("a %s thread returns a long burst within five minutes of its end", (_, busyMs) => {
  const node = processWith(100);
  for (node.ms = 5000; node.ms <= 700_000; node.ms += 5000) {
    node.busyMs += busyMs;
    node.held = node.ms < 400_000 ? 250 : 0;
    if (node.ms === 400_000) node.garbage = 250;
    node.collector.rest();
  }
  expect(node.garbage).toBe(0);
  expect(node.collections.length).toBeLessThan(4);
});

test("young objects are collected after a number of requests, however large the heap is", () => {
  const node = processWith(400);
  for (let request = 0; request < 10_000; request++) node.collector.countRequest();
  expect([node.young, node.collections]).toEqual([3, []]);
});

test("the garbage of the start is returned at the first idle moment", () => {
  const node = processWith(100);
  node.garbage = 30;
  for (node.ms = 5000; node.ms < 60_000; node.ms += 5000) node.collector.rest();
  expect(node.collections).toEqual([5000]);
});

test.if(process.platform === "linux")("the private memory is that of the kernel's status", () => {
  const read = privateBytesReader();
  const kib = Number(/RssAnon:\s+(\d+)/.exec(readFileSync("/proc/self/status", "latin1"))[1]);
  expect(read() / (1024 * kib)).toBeWithin(0.8, 1.25);
});

// The load generator keeps its schedule if the server is slow. Otherwise a stall would not appear in the latencies.

import { expect, test } from "bun:test";
import { RatePacer, SaturationPacer, type Sender } from "../../../../src/tools/load/pacer.ts";

class SpyLane implements Sender {
  readonly sent: [intended: number, now: number][] = [];
  send(intended: number, now: number): void {
    this.sent.push([intended, now]);
  }
}

test("RatePacer measures latency from the scheduled time of a request, not from its actual send time", () => {
  const pacer = new RatePacer(1000);
  const sender = new SpyLane();

  pacer.idle(sender, 0);
  pacer.start(0, 100);
  pacer.idle(sender, 3.5); // The reply took 3.5 ms, and one request is due per ms: requests 1 to 3 are late.
  pacer.idle(sender, 4);

  expect(sender.sent).toEqual([
    [0, 0],
    [1, 3.5],
    [2, 4],
  ]);
});

test("RatePacer uses its lanes in turns", () => {
  const pacer = new RatePacer(1000);
  const senders = [new SpyLane(), new SpyLane(), new SpyLane()];

  pacer.start(0, 10_000);
  for (const sender of senders) pacer.idle(sender, 0);
  for (let now = 1; now < 6000; now++) {
    pacer.tick(now);
    pacer.idle(senders[now % 3]!, now + 0.5);
  }

  expect(senders.map((sender) => sender.sent.length)).toEqual([2000, 2000, 2000]);
});

test("RatePacer returns the time until the next request, and stops at the end", () => {
  const pacer = new RatePacer(100);
  for (let i = 0; i < 3; i++) pacer.idle(new SpyLane(), 0);

  pacer.start(0, 20);

  expect(pacer.tick(4)).toBe(6);
  expect(pacer.tick(9.5)).toBe(0.5);
  expect(pacer.tick(1000)).toBe(Number.POSITIVE_INFINITY);
});

test("after its start, SaturationPacer sends a request on every idle sender", () => {
  const pacer = new SaturationPacer();
  const sender = new SpyLane();

  pacer.idle(sender, 0);
  expect(sender.sent).toEqual([]);
  pacer.start(5);
  pacer.idle(sender, 7);

  expect(sender.sent).toEqual([
    [5, 5],
    [7, 7],
  ]);
});

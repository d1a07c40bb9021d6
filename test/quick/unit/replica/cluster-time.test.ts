// Tests the clock that timestamps log entries when wall clocks are wrong: no single node can shift it much, and it never goes back.

import { expect, test } from "bun:test";
import { newEntryHeader, readEntryHeader } from "../../../../src/engine/log/mod.ts";
import { SimCluster } from "../../../support/sim/cluster.ts";
import type { SimMember } from "../../../support/sim/member.ts";

const HOUR_MS = 3600 * 1000;
const YEAR_MS = 365 * 24 * HOUR_MS;

/** The timestamps of all log entries of a node. */
function timesOf(node: SimMember): number[] {
  const bytes = node.entries();
  const view = new DataView(bytes.buffer, bytes.byteOffset, bytes.byteLength);
  const header = newEntryHeader();
  const times: number[] = [];
  for (let at = 0; at < bytes.length; at += header.bytes) {
    if (!readEntryHeader(view, at, header)) throw new Error(`No entry at ${at}`);
    times.push(header.timestampMs);
  }
  return times;
}

/** Milliseconds by which the timestamp of a node's newest log entry is ahead of a correct clock. */
const aheadMs = (cluster: SimCluster, node: SimMember): number =>
  (timesOf(node).at(-1) ?? 0) - (cluster.node(1).clock.wallMs() - cluster.node(1).wallSkewMs);

function handTo(cluster: SimCluster, to: SimMember): void {
  if (!to.replica.isLeading) cluster.good(cluster.leader().broker.handOver.request(to.id));
  cluster.until(() => to.replica.isLeading);
}

/** Keeps producing records for `elapsedMs` simulated milliseconds. */
function writeFor(cluster: SimCluster, topic: number, elapsedMs: number): void {
  const untilMs = cluster.nowMs + elapsedMs;
  while (cluster.nowMs < untilMs) {
    cluster.produce(topic, "x");
    cluster.pass(100);
  }
}

const isAscending = (times: readonly number[]): boolean =>
  times.every((time, i) => i === 0 || time >= (times[i - 1] ?? 0));

test.each([YEAR_MS, -YEAR_MS])(
  "a new leader whose clock is wrong by %p ms hardly changes the clock of the log",
  (skewMs) => {
    const cluster = SimCluster.ready();
    const topic = cluster.topic("t");
    cluster.produce(topic, "x");
    const [wrong] = cluster.followers();
    wrong.wallSkewMs = skewMs;
    cluster.pass(500);
    handTo(cluster, wrong);
    writeFor(cluster, topic, 2000);

    // The leader moves the timestamps of log entries toward its own wall clock by at most a tenth of the elapsed time.
    expect(Math.abs(aheadMs(cluster, wrong))).toBeLessThan(600);
    expect(isAscending(timesOf(wrong))).toBe(true);

    const [next] = cluster.followers();
    handTo(cluster, next);
    writeFor(cluster, topic, 500);
    expect(Math.abs(aheadMs(cluster, next))).toBeLessThan(600);
    expect(isAscending(timesOf(next))).toBe(true);
  },
);

test("if the leader's clock jumps by a year, the log's clock continues with the elapsed time", () => {
  const cluster = SimCluster.ready();
  const topic = cluster.topic("t");
  cluster.produce(topic, "x");
  const leader = cluster.leader();
  leader.wallSkewMs = YEAR_MS;
  writeFor(cluster, topic, 2000);

  expect(aheadMs(cluster, leader)).toBeLessThan(600);
});

test("a new leader sets the log's clock forward to its own if a majority of the clocks agree", () => {
  const cluster = SimCluster.ready();
  const topic = cluster.topic("t");
  cluster.produce(topic, "x");
  const [first, second] = cluster.followers();
  // The wall clocks of both followers have been corrected. The leader's clock is now an hour behind them.
  for (const node of [first, second]) node.wallSkewMs = HOUR_MS;
  cluster.pass(500);
  writeFor(cluster, topic, 500);
  expect(aheadMs(cluster, first)).toBeLessThan(600);
  handTo(cluster, first);
  // The new leader compares its clock with those of its peers in random order, so wait for all of them.
  cluster.pass(500);
  cluster.produce(topic, "x");

  expect(aheadMs(cluster, first)).toBeWithin(HOUR_MS - 1000, HOUR_MS + 1000);
});

test("the first leader of a cluster starts with the correct time, even if one of three clocks is wrong", () => {
  for (let seed = 1; seed <= 8; seed += 1) {
    const cluster = new SimCluster({}, seed);
    const wrong = cluster.node(3);
    wrong.wallSkewMs = -HOUR_MS;
    for (const node of cluster.nodes) node.start();
    const leader = cluster.leader();
    const topic = cluster.topic("t");
    cluster.pass(500);
    cluster.produce(topic, "x");

    if (leader !== wrong) expect(Math.abs(aheadMs(cluster, leader))).toBeLessThan(1000);
    else expect(aheadMs(cluster, leader)).toBeLessThan(0);
  }
});

test("a node whose clock jumped after the last comparison with the others does not count as agreeing with them", () => {
  const cluster = SimCluster.ready();
  const topic = cluster.topic("t");
  cluster.produce(topic, "x");
  cluster.settle();
  const [first, second] = cluster.followers();
  cluster.leader().kill();
  first.wallSkewMs = YEAR_MS;
  cluster.until(() => first.replica.isLeading || second.replica.isLeading);
  handTo(cluster, first);
  cluster.pass(500);
  cluster.produce(topic, "x");

  expect(aheadMs(cluster, first)).toBeLessThan(1000);
});

test("the log's clock never goes back, regardless of leaders and wall clocks", () => {
  const cluster = SimCluster.ready();
  const topic = cluster.topic("t");
  const skews = [HOUR_MS, -HOUR_MS, 5000, -5000, 0, YEAR_MS];
  for (const [i, skewMs] of skews.entries()) {
    const node = cluster.node((i % 3) + 1);
    node.wallSkewMs = skewMs;
    cluster.pass(300);
    handTo(cluster, node);
    for (let round = 0; round < 3; round += 1) cluster.produce(topic, "x");
  }
  cluster.settle();
  for (const node of cluster.nodes) expect(isAscending(timesOf(node))).toBe(true);
});

test("after all wall clocks are corrected, the log's clock follows slowly, and the leader logs the difference", () => {
  const cluster = SimCluster.ready();
  const topic = cluster.topic("t");
  cluster.produce(topic, "x");
  const leader = cluster.leader();
  for (const node of cluster.nodes) node.wallSkewMs += 30_000;
  writeFor(cluster, topic, 1000);

  expect(leader.said.filter(({ event }) => event === "log_clock_off")).toHaveLength(1);
  expect(leader.probe.raft().clockOffsetMs).toBeWithin(-30_000, -27_000);

  writeFor(cluster, topic, 25_000);

  expect(leader.said.filter(({ event }) => event === "log_clock_off")).toHaveLength(1);
  expect(leader.hasSaid("log_clock_right")).toBe(true);
  expect(Math.abs(leader.probe.raft().clockOffsetMs)).toBeLessThan(10_000);
  expect(isAscending(timesOf(leader))).toBe(true);
});

// Runs the simulator of the listeners: a few seeds, and seeds with a planted bug, which must be found.

import { expect, test } from "bun:test";
import { DELETE_TOPICS } from "../../../src/server/kafka/admin/topics.ts";
import { CODE } from "../../../src/server/kafka/codes.ts";
import { LISTENER_FEATURES } from "../../sim/listeners/features.ts";
import { dialectOf } from "../../sim/listeners/kafka-requests.ts";
import type { Listeners } from "../../sim/listeners/node.ts";
import { LISTENER_BUGS, LISTENER_PLANTED } from "../../sim/listeners/planted.ts";
import { runListenerSeed } from "../../sim/listeners/run-seed.ts";
import { ListenerWorld } from "../../sim/listeners/world.ts";
import { passQuickSeeds } from "../../sim/quick-seeds.ts";
import { findBug } from "../../sim/search.ts";

const QUICK_SEEDS = 60;

test("every drawn request gets an answer, leaves nothing behind, and changes nothing of another team", () => {
  const succeeded = passQuickSeeds(QUICK_SEEDS, LISTENER_FEATURES, runListenerSeed);
  expect(succeeded).toBeGreaterThan(20 * QUICK_SEEDS);
}, 300_000);

test("a node that finds no leader answers a request of Kafka with the longest timeout", () => {
  const world = new ListenerWorld(1, true, { teams: false });
  const { clients, trace } = world;
  world.run((cluster) => {
    const follower = cluster.nodes.filter(({ replica }) => !replica.isLeading)[0]!;
    cluster.isolate(follower);
    clients.send(follower.listeners as Listeners, {
      dialect: dialectOf(DELETE_TOPICS, 5),
      body: { names: ["a"], timeoutMs: 2 ** 31 - 1 },
    });
    world.jump(61_000);
  });
  expect(trace.lines.findLast((line) => line.includes("DeleteTopics"))).toEndWith(
    `: ${CODE.requestTimedOut}`,
  );
});

test("a request that a follower has passed on is repeated when a re-sync replaces its broker", () => {
  expect(runListenerSeed(6_002_936, { features: { batches: true } }).failure).toBeUndefined();
});

test("a seed repeats exactly, although the handlers use promises, clocks and timers", () => {
  const traces = (): unknown[] =>
    [1, 2, 3, 4, 5, 6].map((seed) => runListenerSeed(seed, { keepTrace: true }).lines);
  expect(traces()).toEqual(traces());
}, 300_000);

test.each(LISTENER_BUGS)(
  "the planted bug %s is found by its violation",
  (bug) => {
    expect(findBug(bug, LISTENER_PLANTED[bug], runListenerSeed).failure).toBeDefined();
  },
  300_000,
);

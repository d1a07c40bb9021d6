// Single stories on the simulator of the listeners.

import { expect, test } from "bun:test";
import { DELETE_TOPICS } from "../../../src/server/kafka/admin/topics.ts";
import { CODE } from "../../../src/server/kafka/codes.ts";
import { dialectOf } from "../../sim/listeners/kafka-requests.ts";
import type { Listeners } from "../../sim/listeners/node.ts";
import { runListenerSeed } from "../../sim/listeners/run-seed.ts";
import { ListenerWorld } from "../../sim/listeners/world.ts";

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

// The limit for connections: the node stops accepting new ones at the limit, and logs this at a limited rate.

import { expect, test } from "bun:test";
import { limits } from "../../../../src/base/config/mod.ts";
import { createLogger } from "../../../../src/base/lib/runtime/logger.ts";
import { ConnectionLimit } from "../../../../src/server/http/connection-limit.ts";

/** A connection limit with a simulated listening socket. */
function limited(descriptorsMax: number, lookMs = 0) {
  const events: string[] = [];
  const world = { nowMs: 0, connections: 0, checks: 0, doors: [] as boolean[], works: true };
  const logger = createLogger({
    level: "info",
    component: "http",
    now: () => 0,
    write: (line) => events.push((JSON.parse(line) as { event: string }).event),
  });
  const listener = {
    descriptorsMax,
    shortages: 0,
    get isAccepting() {
      return world.doors.at(-1) ?? true;
    },
    connections: () => {
      world.checks += 1;
      world.nowMs += lookMs;
      return world.connections;
    },
    share: () => false,
    preferNew: () => false,
    sendContinue: () => undefined,
    setAccepting: (isAccepting: boolean) => {
      if (world.works) world.doors.push(isAccepting);
      return world.works;
    },
  };
  return { limit: new ConnectionLimit(listener, logger, 100, () => world.nowMs), world, events };
}

test("the node stops accepting connections at the limit, continues below it, and logs this once in ten seconds", () => {
  const { limit, world, events } = limited(1e6);
  for (const connections of [0, 19_999, 20_000, 25_000, 19_999, 20_000, 20_001, 5]) {
    world.nowMs += limits.CONNECTION_CHECK_MS;
    world.connections = connections;
    limit.check();
  }

  expect(limit.connectionsMax).toBe(20_000);
  expect(world.doors).toEqual([false, true, false, true]);
  expect(events).toEqual(["connections_full"]);
});

test("with few file descriptors, the limit leaves some of them for files, and a warning is logged at the start", () => {
  const { limit, events } = limited(1024);

  expect(limit.connectionsMax).toBe(768);
  expect(events).toEqual(["few_descriptors"]);
});

test("if the kernel does not stop accepting connections, the node logs this once and tries again", () => {
  const { limit, world, events } = limited(1e6);
  world.works = false;
  world.connections = 30_000;
  for (let i = 0; i < 5; i++) {
    world.nowMs += limits.CONNECTION_CHECK_MS;
    limit.check();
  }
  world.works = true;
  world.nowMs += limits.CONNECTION_CHECK_MS;
  limit.check();

  expect(events).toEqual(["connections_unbounded"]);
  expect(world.doors).toEqual([false]);
});

test("if counting the connections takes long, the node counts them less often", () => {
  const { limit, world } = limited(1e6, 10);
  const endMs = 60_000;
  while (world.nowMs < endMs) {
    limit.check();
    world.nowMs += limits.CONNECTION_CHECK_MS;
  }

  expect(world.checks * 10).toBeLessThan(endMs / 80);
});

test("a node is crowded from seven eighths of its connections on", () => {
  const { limit, world } = limited(1024);
  const verdicts = [671, 672].map((connections) => {
    world.connections = connections;
    return limit.isCrowded();
  });
  expect(verdicts).toEqual([false, true]);
});

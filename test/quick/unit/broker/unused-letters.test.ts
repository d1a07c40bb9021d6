// Throwaway topics with queues leave no dead-letter topics behind, and one that anybody has used stays.

import { expect, test } from "bun:test";
import { lettersTopicOf, safeSettingsOf } from "../../../../src/engine/broker/mod.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const addQueue = (node, topic, settings = {}) =>
  node.good(node.broker.queues.set({ topic, group: "q", from: "earliest", settings }));

function throwAway(node, name, partitions = 8) {
  node.topic(name);
  node.good(node.broker.createTopic(lettersTopicOf(`${name}.dead`, partitions)));
  addQueue(node, name, safeSettingsOf(name));
  node.good(node.broker.deletions.deleteTopic(node.broker.topic(name)));
}

function namesAfter(node, ms) {
  node.clock.pass(ms);
  node.rest();
  return Array.from(node.replica.state.topics(), ({ name }) => name);
}

test("unused dead-letter topics go a minute after their topics, also for a restart", () => {
  const node = SimNode.ready(simDisk());
  for (const name of ["a", "b", "c"]) throwAway(node, name);

  expect(namesAfter(node, 30_000)).toEqual(["a.dead", "b.dead", "c.dead"]);
  node.good(node.broker.deletions.deleteTopic(node.broker.topic("b.dead")));

  expect(namesAfter(node, 30_000)).toEqual([]);
  expect(namesAfter(node.restarted(), 0)).toEqual([]);
});

test("one that a user has made stays, and so does one that no deleted queue has named", () => {
  const node = SimNode.ready(simDisk());
  throwAway(node, "a", 12);
  node.topic("b");
  node.good(node.broker.createTopic(lettersTopicOf("b.dead", 8)));
  node.good(node.broker.deletions.deleteTopic(node.broker.topic("b")));

  expect(namesAfter(node, 60_000)).toEqual(["a.dead", "b.dead"]);
});

test("one goes when its queue has chosen none, but not for another change of settings", () => {
  const node = SimNode.ready(simDisk());
  node.topic("a");
  node.good(node.broker.createTopic(lettersTopicOf("a.dead", 8)));
  addQueue(node, "a", safeSettingsOf("a"));

  addQueue(node, "a", { leaseMs: 1000 });
  expect(namesAfter(node, 60_000)).toEqual(["a", "a.dead"]);
  addQueue(node, "a", { deadLetter: "" });
  expect(namesAfter(node, 60_000)).toEqual(["a"]);
});

const idOf = (node) => node.broker.topic("a.dead").id;

test.each([
  ["has a record", (node) => node.produce(idOf(node), "letter")],
  ["has a queue", (node) => addQueue(node, "a.dead")],
  [
    "has a retention rule",
    (node) => node.good(node.broker.controls.setRetention({ topic: "a.dead", ttlMs: 3_600_000 })),
  ],
  [
    "serves another queue",
    (node) => {
      node.topic("other");
      addQueue(node, "other", { deadLetter: "a.dead" });
    },
  ],
  [
    "was created anew",
    (node) => {
      node.good(node.broker.deletions.deleteTopic(node.broker.topic("a.dead")));
      node.good(node.broker.createTopic(lettersTopicOf("a.dead", 8)));
    },
  ],
  [
    "has a record on its way to the disk",
    (node) => {
      node.clock.pass(60_000);
      node.send(idOf(node), "letter");
    },
  ],
])("a dead-letter topic stays if it %s", (_, use) => {
  const node = SimNode.ready(simDisk());
  throwAway(node, "a");

  use(node);

  expect(namesAfter(node, 60_000)).toContain("a.dead");
});

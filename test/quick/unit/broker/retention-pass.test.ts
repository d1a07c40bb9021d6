// Retention passes that are requested explicitly run one after the other, and all of them finish. None outlives its limits.

import { expect, test } from "bun:test";
import { succeed } from "../../../../src/base/lib/result.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

test("every requested retention pass runs, even if it is requested during another one", async () => {
  const node = SimNode.ready(simDisk());
  const topic = node.topic("t");
  node.produce(topic, "x", { partition: 0 });
  const begun: string[] = [];
  const ended: string[] = [];
  const ask = (name: string): void => {
    const limits = { ttlMs: 0, maxBytes: 0 };
    const pass = node.broker.retentionPass.run(() => {
      if (begun.includes(name)) return limits;
      begun.push(name);
      if (name === "b") ask("d");
      return limits;
    });
    void pass.then(() => ended.push(name));
  };
  const goOn = async (): Promise<void> => {
    node.clock.pass(100);
    node.replica.tick();
    node.rest();
    await new Promise(setImmediate);
  };

  for (const name of ["a", "b", "c"]) ask(name);
  for (let i = 0; i < 50; i++) await goOn();

  expect(begun.toSorted()).toEqual(["a", "b", "c", "d"]);
  expect(ended.toSorted()).toEqual(["a", "b", "c", "d"]);
});

test.each([
  ["retention.ms", "1", "retention.ms", "-1"],
  ["retention.bytes", "1", "retention.bytes", "1000"],
  ["retention.ms", "1", "cleanup.policy", "compact"],
])("a pass that began under %s=%s deletes nothing once %s is %s", (limit, tight, name, value) => {
  const node = SimNode.ready(simDisk());
  const topic = node.topic("t");
  const set = (...change: [string, string]) =>
    node.broker.topicChanges.configure([
      { name: "t", changesOf: () => succeed(new Map([change])) },
    ]);
  for (const text of ["a", "b", "c"]) node.produce(topic, text, { key: text });
  node.good(set(limit, tight));
  node.rest();

  node.broker.retentionPass.start();
  const loosened = set(name, value);
  node.broker.retentionPass.step();
  node.good(loosened);
  expect(node.texts(topic)).toEqual(["a", "b", "c"]);
  node.rest();

  expect(node.texts(topic)).toEqual(["a", "b", "c"]);
});

// The node measures how late retention deletes records, so that operators notice when it falls behind.

import { expect, spyOn, test } from "bun:test";
import { FileError } from "../../../../src/engine/log/mod.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

test("records that retention has not deleted in time are reported as overdue until they are deleted", () => {
  const node = SimNode.ready(simDisk());
  const topic = node.topic("t");
  node.good(
    node.broker.controls.setRetention({
      topic: "t",
      partition: undefined,
      ttlMs: 1000,
      maxBytes: 0,
    }),
  );
  node.produce(topic, "x");
  const { retentionPass } = node.broker;
  const pass = (): void => {
    retentionPass.start();
    node.rest();
  };
  pass();
  expect(retentionPass.overdueMs).toBeLessThan(1000);

  // Advance the clock by a minute in which retention does not run.
  node.clock.pass(60_000);
  pass();
  expect(retentionPass.overdueMs).toBeWithin(50_000, 70_000);

  node.produce(topic, "y");
  pass();
  pass();
  expect(retentionPass.overdueMs).toBeLessThan(1000);
});

const unreadable = () => Promise.reject(new FileError("io", "Cannot open 1.log: ENOMEM"));

test.each([
  [
    "the search",
    (node) => spyOn(node.replica.log.reader.scan, "visit").mockImplementation(unreadable),
  ],
  ["the last record", (node) => spyOn(node.broker.records, "read").mockImplementation(unreadable)],
])("while the disk fails for %s, retention is overdue and a collection fails", (_, fail) => {
  const node = SimNode.ready(simDisk());
  const settings = new Map([["cleanup.policy", "compact,delete"]]);
  node.good(node.broker.createTopic({ name: "t", partitions: 1, settings }));
  const topic = node.broker.topic("t").id;
  node.produce(topic, "v", { key: "a" });
  node.good(node.broker.controls.setRetention({ topic: "t", ttlMs: 1000 }));
  const { retentionPass, deletions, records } = node.broker;
  const passAfter = (ms) => {
    node.clock.pass(ms);
    // Only a read finds the last due record of a file that has newer ones.
    node.produce(topic, "v", { key: `${ms}` });
    retentionPass.start();
    for (let i = 0; i < 5; i++) node.rest();
  };
  const collect = () => node.wait(deletions.collect({ maxAgeMs: 30_000, maxBytes: 0 }));

  {
    using _failure = fail(node);
    passAfter(2000);
    passAfter(60_000);
    expect(retentionPass.overdueMs).toBeWithin(60_000, 70_000);
    expect(collect()).toMatchObject({ error: { code: "not_ready" } });
    expect(records.range(topic, 0).startOffset).toBe(0);
  }

  passAfter(0);
  passAfter(0);
  expect(records.range(topic, 0).startOffset).toBeGreaterThanOrEqual(2);
  expect(retentionPass.overdueMs).toBeLessThan(1000);
  expect(collect().ok).toBe(true);
});

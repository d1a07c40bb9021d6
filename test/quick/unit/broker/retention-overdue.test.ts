// The node measures how late retention deletes records, so that operators notice when it falls behind.

import { expect, test } from "bun:test";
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

// The next segment is prepared in steps that leave the disk to writes, and is still ready in time.

import { expect, spyOn, test } from "bun:test";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const limits = { segmentBytes: 1 << 18, prepareJobBytes: 4096 };

/** A node whose log has just begun a segment, and the steps of the next one since then. */
function afterRoll() {
  const node = SimNode.ready(simDisk(), { limits });
  const [topic, { probe }, run] = [node.topic("t"), node.replica.log, spyOn(node.disk, "run")];
  const write = () => node.produce(topic, new Uint8Array(1000).fill(1));
  node.rest();
  run.mockClear();
  for (const { rolls } = probe; probe.rolls === rolls; ) write();
  const steps = () =>
    run.mock.calls.flatMap(([job]) => (job.kind === "prepare_segment" ? job : []));
  return { node, write, probe, steps };
}

test("beside writes the steps are spread, and end before the active segment is full", () => {
  const { write, probe, steps } = afterRoll();
  const { rolls } = probe;
  for (let i = 0; i < 40; i++) write();
  expect(steps().length).toBeWithin(15, 30);

  for (let i = 0; i < 100; i++) write();
  expect([steps().length, probe.rolls]).toEqual([64, rolls]);
  expect(steps().some(({ isUnwritten }) => isUnwritten)).toBe(false);
});

test("the steps go on when the writes end", () => {
  const { node, write, steps } = afterRoll();
  for (let i = 0; i < 10; i++) write();
  node.rest();
  expect(steps()).toHaveLength(64);
});

// Segments get written zeros only while the log's writes are small.

import { expect, spyOn, test } from "bun:test";
import { SimNode, simDisk } from "../../support/sim/node.ts";

test("large writes get segments without written zeros, and small ones leave those early", () => {
  const limits = { segmentBytes: 1 << 18, largeWriteBytes: 4096, smallWritesMax: 8 };
  const node = SimNode.ready(simDisk(), { limits });
  const allocate = spyOn(node.disk.files, "allocate");
  const [topic, { probe }] = [node.topic("t"), node.replica.log];
  const write = (count: number, bytes: number) => {
    const before = [probe.rolls, allocate.mock.calls.length] as const;
    for (let i = 0; i < count; i++) {
      node.produce(topic, new Uint8Array(bytes).fill(i + 1));
      node.rest();
    }
    return { rolls: probe.rolls - before[0], unwritten: allocate.mock.calls.length - before[1] };
  };

  expect(write(300, 1000)).toEqual({ rolls: 1, unwritten: 0 });
  expect(write(50, 16_000)).toEqual({ rolls: 3, unwritten: 3 });
  expect(write(40, 100)).toEqual({ rolls: 2, unwritten: 0 });
  expect(write(40, 100)).toEqual({ rolls: 0, unwritten: 0 });
  expect(node.crashed({ limits }).values(topic)).toHaveLength(430);
});

// Segments get written zeros only while the log's writes are small.

import { expect, spyOn, test } from "bun:test";
import { WriteSizes } from "../../../../src/engine/log/maintenance/write-sizes.ts";
import { LOG_TUNING } from "../../../../src/engine/log/tuning.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

test("large writes get segments without written zeros, and small ones leave those early", () => {
  const limits = {
    segmentBytes: 1 << 18,
    largeWriteBytes: 4096,
    largeWritesMax: 8,
    smallWritesMax: 8,
  };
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

test("a short run of small writes between large ones does not bring the zeros back", () => {
  const sizes = new WriteSizes(LOG_TUNING);
  const after = (count: number, bytes: number): boolean => {
    for (let i = 0; i < count; i++) sizes.note(bytes);
    return sizes.areLarge;
  };

  expect([after(30, 1 << 20), after(10, 1 << 20)]).toEqual([false, true]);
  expect([after(4000, 100), after(600, 1 << 20), after(4000, 100)]).toEqual([true, true, true]);
  expect([after(200, 100), after(30, 1 << 20)]).toEqual([false, false]);
});

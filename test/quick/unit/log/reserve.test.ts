// The free space that a node reserves depends on the size of its volume. A write that finds none at all waits.

import { expect, test } from "bun:test";
import { reserveFor } from "../../../../src/engine/log/mod.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";
import { runFor } from "../../../support/sim/tiered-node.ts";

const MIB = 1 << 20;

test.each([
  // Segment size, volume size and the free space that the node must reserve, in MiB. First: volumes of 500 MiB, 1 GiB and 100 GiB.
  [64, 500, 72],
  [64, 1024, 128],
  [64, 102_400, 192],
  // With smaller segments, the node reserves less free space, and so can use more of a small volume.
  [16, 500, 62.5],
  [1, 100, 12.5],
])(
  "with segments of %d MiB on a volume of %d MiB, the node leaves %d MiB free",
  (segment, volume, reserve) => {
    expect(reserveFor(segment * MIB, volume * MIB)).toBe(reserve * MIB);
  },
);

test("a write without space is tried once a second, while the node serves reads and refuses records", () => {
  const node = SimNode.ready(simDisk(1));
  const topic = node.topic("t");
  const keyed = (key: string) => [topic, key, { idempotencyKey: key }] as const;
  node.produce(...keyed("before"));
  node.rest();
  node.disk.files.refusesAppends = true;
  node.send(...keyed("waits"));
  const { appends } = node.disk;
  for (let i = 0; i < 10; i++) {
    runFor(node, 300);
    expect(node.refusedProduce(topic, "refused")).toBe("disk_full");
  }
  expect(node.disk.appends - appends).toBeWithin(3, 6);
  expect(node.texts(topic)).toEqual(["before"]);
  expect(node.produce(...keyed("before"))).toBe(0);
  const retry = node.send(...keyed("waits"));

  node.disk.files.refusesAppends = false;
  expect(node.outcome(retry)).toMatchObject({ firstOffset: 1 });
  runFor(node, 1500);
  node.produce(topic, "after");
  expect(node.crashed().texts(topic)).toEqual(["before", "waits", "after"]);
});

test("without space, whatever needs a new entry is refused at once", () => {
  const node = SimNode.ready(simDisk(1));
  const { broker } = node;
  const rocket = node.good(broker.createTopic({ name: "r", partitions: 1, mode: "rocket" }));
  node.outcome(node.sendKeys([{ namespace: "n", key: "k", value: "v", ttlMs: 2000 }]));
  node.disk.files.refusesAppends = true;
  runFor(node, 3000);
  const all = { namespace: "n", first: new Uint8Array(0), isAfter: false };

  expect(node.refusal(broker.keyReads.read("n", Buffer.from("k")))).toBe("disk_full");
  expect(node.refusal(broker.keyReads.list(all, () => true))).toBe("disk_full");
  expect(node.refusedProduce(rocket.topicId, "x")).toBe("disk_full");
  expect(node.transactKeys(["k"])).toMatchObject({ refused: { code: "disk_full" } });
  expect(broker.writeGate("new")?.code).toBe("disk_full");
  expect(broker.status().reason).toBe("");
});

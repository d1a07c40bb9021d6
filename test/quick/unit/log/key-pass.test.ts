// A pass of compaction by key on a simulated node, while the topic and its files change.

import { expect, test } from "bun:test";
import { succeed } from "../../../../src/base/lib/result.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const FIRST_RECORDS = 40;
/** Fills most of a segment. */
const LARGE = "x".repeat(20_000);
const OPTIONS = {
  limits: {
    segmentBytes: 1 << 15,
    slabBytes: 1 << 15,
    tailBytes: 1 << 17,
    // The pass pauses after each file, and the base covers each sealed file at once.
    keyCheckMs: 0,
    mergeDeltasMax: 1,
  },
};

test("a pass spares the records that are written after compaction was turned off", () => {
  const node = SimNode.ready(simDisk(), OPTIONS);
  const { broker, replica } = node;
  const [topic, other] = [node.topic("t"), node.topic("other")];
  const setPolicy = (policy: string) => {
    const changesOf = () => succeed(new Map([["cleanup.policy", policy]]));
    node.good(broker.topicChanges.configure([{ name: "t", changesOf }]));
  };
  for (let i = 0; i < FIRST_RECORDS; i++) node.produce(topic, LARGE, { key: `${i}` });
  node.produce(other, LARGE);
  node.produce(topic, "last", { key: "last" });
  setPolicy("compact");
  broker.compact();
  node.until(() => replica.log.keys.mapBytes > 0);

  setPolicy("delete");
  const later = Array.from({ length: 5 }, (_, i) => `${i}`);
  for (const text of later) {
    for (const value of [text, text]) node.produce(topic, value, { key: "same" });
    node.produce(other, LARGE);
  }
  node.rest();
  // The pass's last file is now merged with newer ones.
  node.good(broker.deletions.deleteTopic(broker.topic("other")!));
  expect(replica.log.keys.probe.passes).toBe(0);
  node.until(() => replica.log.keys.probe.passes === 1);

  expect(replica.log.keys.probe.records).toBe(0);
  expect(node.texts(topic).slice(FIRST_RECORDS + 1)).toEqual(later.flatMap((text) => [text, text]));
});

test("the key map does not grow with the records that earlier passes have removed", () => {
  const node = SimNode.ready(simDisk(), { limits: { archiveEntryBytes: 16 } });
  const { broker, replica } = node;
  const topic = node.topic("t");
  const changesOf = () => succeed(new Map([["cleanup.policy", "compact"]]));
  node.good(broker.topicChanges.configure([{ name: "t", changesOf }]));
  const sizes = Array.from({ length: 8 }, () => {
    for (let i = 0; i < 200; i++) node.send(topic, "old", { key: "0" });
    for (let i = 0; i < 40; i++) node.produce(topic, "x".repeat(200), { key: `${i}` });
    const { passes } = replica.log.keys.probe;
    broker.compact();
    node.until(() => replica.log.keys.probe.passes > passes);
    return replica.log.keys.mapBytes;
  });
  expect(sizes.at(-1)).toBe(sizes[1]);
});

// Reading of one topic from the files of a log returns the same data as the node, even if files were merged, moved or
// deleted.

import { expect, test } from "bun:test";
import { backupOf } from "../../../../src/engine/log/backup/directory-backup.ts";
import { StoredTopic } from "../../../../src/engine/log/backup/stored-topic.ts";
import { openBackup } from "../../../../src/engine/log/backup/verify.ts";
import { Prng } from "../../../support/prng.ts";
import { commitOne } from "../../../support/sim/commit.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const OPTIONS = { limits: { segmentBytes: 1 << 16, slabBytes: 1 << 14, mergeBytesMin: 1 } };

function storedTopic(node: SimNode, name: string): StoredTopic {
  const bytes = Buffer.concat([...backupOf(node.disk.files, {})].map((piece) => piece.slice()));
  const backup = {
    name: "the backup",
    bytes: bytes.length,
    read: (position: number, into: Uint8Array) =>
      bytes.copy(into, 0, position, position + into.length),
  };
  const { head, files } = openBackup(backup, undefined, () => undefined);
  return new StoredTopic(files, name, head);
}

test("records and committed offsets are the same as those of the node", () => {
  for (let seed = 1; seed <= 8; seed++) {
    const prng = new Prng(seed);
    const node = SimNode.ready(simDisk(seed), OPTIONS);
    const old = node.topic("t", 2);
    node.produce(old, "of an older topic of that name");
    node.good(commitOne(node.broker, { topic: "t", group: "old", partition: 0, offset: 0 }));
    node.good(node.broker.deletions.deleteTopic(node.broker.topic("t")!));
    const topic = node.topic("t", 2);
    const groups = ["a", "b", "c"];
    for (let i = 0; i < 300; i++) {
      const partition = prng.below(2);
      node.produce(topic, `${i}`.padEnd(1 + prng.below(3000), "."), { partition });
      const group = groups[prng.below(3)] as string;
      const { nextOffset } = node.broker.records.range(topic, partition);
      const offset = prng.below(nextOffset + 1);
      if (prng.below(3) === 0)
        node.wait(commitOne(node.broker, { topic: "t", group, partition, offset }));
      if (prng.below(40) === 0) node.wait(node.broker.deleteGroup({ topic: "t", group }));
      if (prng.below(50) === 0)
        node.good(
          node.broker.deletions.deleteBefore({ topic: "t", partition, beforeOffset: offset }),
        );
      if (prng.below(50) === 0) node.rest();
    }

    const stored = storedTopic(node, "t");

    expect(stored.metadata).toMatchObject({ partitions: 2, mode: 0 });
    expect(stored.names).toEqual(["t"]);
    const values: Uint8Array[][] = [[], []];
    for (const { partition, value } of stored.records()) values[partition]?.push(value);
    for (const partition of [0, 1]) {
      expect(values[partition]).toEqual(node.values(topic, partition));
      for (const group of groups) {
        const place = stored
          .positions()
          .find((one) => one.group === group && one.partition === partition);
        expect(place?.committedOffset).toBe(node.broker.committedOffset(topic, partition, group));
      }
    }
  }
});

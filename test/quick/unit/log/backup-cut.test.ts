// A backup of a stopped node can end with any entry after its saved state, also within a write of several entries.

import { expect, test } from "bun:test";
import type { LeftOut } from "../../../../src/engine/log/backup/cut.ts";
import { backupOf } from "../../../../src/engine/log/backup/directory-backup.ts";
import { readParts, type StoredBackup } from "../../../../src/engine/log/backup/reader.ts";
import { Restore } from "../../../../src/engine/log/backup/restore.ts";
import { verifyBackup } from "../../../../src/engine/log/backup/verify.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";
import { runFor } from "../../../support/sim/tiered-node.ts";
import { SimTransactor } from "../../../support/sim/transactor.ts";

const silent = (): void => undefined;

test("a backup that ends with an entry restores the records up to it, and counts the others", () => {
  const node = SimNode.ready(simDisk(), { tuning: { replica: { entryDataBytesMax: 100 } } });
  const topic = node.topic("t");
  const first = node.replica.appliedIndex;
  const values = Array.from({ length: 8 }, (_, i) => `${i}`.padEnd(200, "."));
  for (const waiter of values.map((value) => node.send(topic, value))) node.outcome(waiter);
  node.rest();
  expect(node.replica.appliedIndex).toBe(first + values.length);

  for (let kept = 0; kept <= values.length; kept++) {
    const reports: LeftOut[] = [];
    const until = { index: first + kept, report: (found: LeftOut) => void reports.push(found) };
    const bytes = Buffer.concat([...backupOf(node.disk.files, { until })]);
    const backup: StoredBackup = {
      name: "the backup",
      bytes: bytes.length,
      read: (position, into) => bytes.copy(into, 0, position, position + into.length),
    };
    expect(verifyBackup(backup, undefined, silent).missing).toEqual([]);
    const disk = simDisk();
    const restore = new Restore(disk.files, { nodeId: "node1", randomId: () => "ab".repeat(16) });
    readParts(backup, undefined, restore, silent);
    restore.finish();

    expect(SimNode.ready(disk).texts(topic)).toEqual(values.slice(0, kept));
    expect(reports.map(({ records }) => records)).toEqual(kept < 8 ? [8 - kept] : []);
  }
});

test.each(["commit", "abort", "delete-before", "deletion"])(
  "a backup cannot end before the %s that has cost an older file its records",
  (cause) => {
    const node = SimNode.ready(simDisk(), { limits: { segmentsKept: 0 } });
    const { broker, replica } = node;
    const settings = new Map([["cleanup.policy", "compact,delete"]]);
    node.good(broker.createTopic({ name: "t", partitions: 1, settings }));
    const topic = broker.topic("t")!.id;
    const producer = new SimTransactor(() => node, "p");
    const compact = () => {
      broker.compact();
      runFor(node, 10_000);
    };
    const backupTo = (index: number) => () => [
      ...backupOf(node.disk.files, { until: { index, report: silent } }),
    ];
    node.produce(topic, "old".repeat(5000), { key: "k" });
    producer.write(topic, 0, [["k", "new"]]);
    node.produce(topic, "newer", { key: "k" });
    compact();
    const before = replica.appliedIndex;

    if (cause === "deletion") node.good(broker.deletions.deleteTopic({ id: topic, name: "t" }));
    else if (cause === "delete-before")
      node.good(broker.deletions.deleteBefore({ topic: "t", partition: 0, beforeOffset: 1 }));
    else producer.end(cause === "commit");
    expect(backupTo(before)).not.toThrow();
    compact();

    expect(backupTo(before)).toThrow("has since removed records");
    expect(backupTo(replica.appliedIndex)).not.toThrow();
  },
);

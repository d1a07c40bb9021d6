// Random transactions in a log that loses random entries. An export and the repaired node show each whole or not at all.

import { expect, test } from "bun:test";
import { decodeText } from "../../../../src/base/lib/codecs/bytes.ts";
import { RecordCursor } from "../../../../src/base/model/record.ts";
import { Salvage } from "../../../../src/engine/log/mod.ts";
import { isLongRun } from "../../../support/available.ts";
import { repairOf } from "../../../support/log/repair.ts";
import { Prng } from "../../../support/prng.ts";
import { runs, seeds } from "../../../support/seeded.ts";
import { loseEntries } from "../../../support/sim/lost-entries.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";
import { runFor } from "../../../support/sim/tiered-node.ts";
import { SimTransactor } from "../../../support/sim/transactor.ts";

const SEEDS = seeds(isLongRun ? 300 : runs(26));

/** Runs transactions. Each has a group of its own, and notes the indexes of its entries. */
function history(node: SimNode, topicId: number, prng: Prng) {
  const producers = ["a", "b"].map((id) => new SimTransactor(() => node, id));
  const [all, open] = [[], new Map()];
  const indexesOf = (run: () => unknown): number[] => {
    const from = node.replica.appliedIndex + 1;
    run();
    return Array.from({ length: node.replica.appliedIndex + 1 - from }, (_, i) => from + i);
  };
  for (let step = 0; step < 80; step++) {
    const producer = producers[prng.below(2)];
    const [choice, partition] = [prng.below(100), prng.below(3)];
    const one = open.get(producer);
    if (one === undefined) {
      const group = `g${step}`;
      producer.position(group, "t", 7);
      all.push({ group, records: [], ended: [], isCommitted: false });
      open.set(producer, all.at(-1));
    } else if (choice < 60) {
      const value = `${step}`.padEnd(prng.below(1500), ".");
      const record = { partition, value };
      record.written = indexesOf(() => {
        record.offset = producer.write(topicId, partition, [value]);
      });
      one.records.push(record);
    } else if (choice < 90) {
      one.isCommitted = choice < 78;
      one.ended = indexesOf(() => producer.end(one.isCommitted));
      open.delete(producer);
    } else {
      const beforeOffset = node.broker.records.range(topicId, partition).nextOffset;
      node.good(node.broker.deletions.deleteBefore({ topic: "t", partition, beforeOffset }));
    }
    if (prng.chance(0.5)) runFor(node, prng.below(200));
  }
  return all;
}

/** Chooses runs of entries after the index `from`. */
function someEntries({ replica }: SimNode, from: number, prng: Prng): Set<number> {
  const lost = new Set<number>();
  for (let runs = 1 + prng.below(6); runs > 0; runs--) {
    const first = from + 1 + prng.below(replica.appliedIndex - from - 4);
    for (let i = prng.below(3); i >= 0; i--) lost.add(first + i);
  }
  return lost;
}

function exported(node: SimNode, topic?: string): Set<string> {
  const values = new Set<string>();
  for (const records of new Salvage(node.disk.files, { topic }).records())
    for (const at = new RecordCursor().open(records).skipTo(records.firstOffset); at.next(); )
      values.add(decodeText(records.bytes.subarray(at.valueStart, at.valueEnd)));
  return values;
}

test.each(SEEDS)(
  "lost entries tear no transaction, and show no aborted record, seed %d",
  (seed) => {
    const prng = new Prng(seed);
    const segmentBytes = 1 << (seed % 2 === 0 ? 15 : 20);
    const options = {
      limits: { segmentBytes, slabBytes: 1 << 13, mergeDeltasMax: 99, segmentsKept: 99 },
      tuning: { broker: { rangesSweptMax: 1 + prng.below(3), retentionPassMs: 0 } },
    };
    let node = SimNode.ready(simDisk(seed, { writesOnce: false }), options);
    const topicId = node.topic("t", 3);
    const from = node.replica.appliedIndex;
    const all = history(node, topicId, prng);
    for (let i = 0; i < 3; i++) node.produce(topicId, "last", { partition: i });
    node.rest();
    const starts = [...node.replica.state.byId(topicId).startOffset];
    const lost = someEntries(node, from, prng);
    loseEntries(node.disk.files, lost);
    const isIntact = (indexes: number[]) => !indexes.some((index) => lost.has(index));

    const salvaged = exported(node);
    const plan = repairOf(node.disk.files);
    expect(plan.cutIndex).toBe(Math.min(...lost) - 1);
    for (const { partition, offset, value } of all.flatMap((one) =>
      one.isCommitted ? one.records : [],
    )) {
      const isNamed =
        plan.lost.some(
          (one) =>
            one.partition === partition && one.firstOffset <= offset && offset < one.nextOffset,
        ) || offset > (plan.lastIntact[partition].offset ?? -1);
      if (offset >= starts[partition]) expect(isNamed).toBe(!salvaged.has(value));
    }
    plan.apply();
    const stays = (index: number) => index <= plan.cutIndex;
    node = node.restarted(options);
    node.until(() => node.replica.state.transactions.openCount === 0);
    runFor(node, 2000);
    const repaired = exported(node);
    node.rest();
    // An export of one topic knows the loss only from the saved state.
    const saved = exported(node, "t");

    for (const { group, records, ended, isCommitted } of all) {
      const left = records.filter(
        ({ written, partition, offset }) =>
          isIntact(written) && (!isCommitted || offset >= starts[partition]),
      );
      const inExport = left.map(({ value }) => salvaged.has(value));
      if (!isCommitted || isIntact(ended)) inExport.push(isCommitted);
      expect(new Set(inExport).size, `${group}: ${inExport}`).toBeLessThan(2);

      const seen = records
        .filter(({ partition, offset }) => !isCommitted || offset >= starts[partition])
        .flatMap(({ partition, offset, value }) => [
          node.broker.records.count(topicId, partition, offset, offset + 1) === 1,
          repaired.has(value),
          saved.has(value),
        ]);
      seen.push(node.broker.groupOffsets(topicId, group)[0] !== undefined);
      if (!isCommitted || !ended.some(stays)) seen.push(false);
      else if (ended.every(stays)) seen.push(true);
      expect(new Set(seen).size, `${group}: ${seen}`).toBeLessThan(2);
    }
  },
);

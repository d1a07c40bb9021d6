// Damages drawn files of a rich directory. The repair must refuse and change nothing, or leave the model's state at some entry,
// less exactly the records that it reports, on an ordinary node that uses no offset twice.

import { expect, test } from "bun:test";
import { decodeText, encodeText } from "../../../../src/base/lib/codecs/bytes.ts";
import { FatalError } from "../../../../src/base/lib/fatal.ts";
import { succeed } from "../../../../src/base/lib/result.ts";
import { RecordCursor } from "../../../../src/base/model/record.ts";
import {
  backupOf,
  inspectLog,
  PlainFiles,
  Restore,
  readParts,
} from "../../../../src/engine/log/mod.ts";
import { bytesIn, hurt } from "../../../support/log/hurts.ts";
import { repairOf } from "../../../support/log/repair.ts";
import { Prng } from "../../../support/prng.ts";
import { runs, SEED } from "../../../support/seeded.ts";
import { SimDisk } from "../../../support/sim/disk.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";
import { runFor, startTiering } from "../../../support/sim/tiered-node.ts";
import { SimTransactor } from "../../../support/sim/transactor.ts";

const SEEDS = Array.from({ length: runs(24) }, (_, i) => 1000 * SEED + i);
const HURTS = 20;
const TOPICS = { orders: 4, table: 1, jobs: 1 };
const QUEUE = { topic: "jobs", group: "g" };

/** Runs a drawn history. Each fact of the model has the index of the entry that made it true. */
function history(seed: number) {
  const prng = new Prng(seed);
  const limits = {
    ...{ segmentBytes: 1 << 15, slabBytes: 1 << 13, tailBytes: 1 << 15, segmentsKept: 1 },
    ...{ mergeDeltasMax: 2 + prng.below(6), sorts: prng.chance(0.7), sortKeysAgeMs: 0 },
    ...{ compresses: prng.chance(0.5), compressAgeMs: 0, compressBlockBytes: 4096 },
  };
  const node = SimNode.ready(simDisk(seed, { writesOnce: false }), { limits });
  const ids = new Map(Object.entries(TOPICS).map(([name, n]) => [name, node.topic(name, n)]));
  const changesOf = () => succeed(new Map([["cleanup.policy", "compact"]]));
  node.good(node.broker.topicChanges.configure([{ name: "table", changesOf }]));
  node.good(node.broker.queues.set({ ...QUEUE, settings: { leaseMs: 3.6e6 }, from: "earliest" }));
  const { store } = startTiering(node, { localBytes: prng.chance(0.4) ? 6 << 15 : 1 << 30 });
  const producer = new SimTransactor(() => node, "p");
  const model = { records: [], floors: [], keys: [], acks: [] };
  const now = () => node.replica.appliedIndex;
  let open = [];
  for (let step = 0; step < 420; step++) {
    const [choice, partition] = [prng.below(100), prng.below(4)];
    const value = `${step} `.padEnd(20 + prng.below(1500), `${prng.u32()}`);
    const put = (topic: string, place: object) => {
      const offset = node.produce(ids.get(topic), value, place);
      model.records.push({ topic, partition: 0, ...place, offset, value, index: now() });
    };
    if (choice < 35) put("orders", { partition });
    else if (choice < 45) put("table", { key: `k${prng.below(6)}` });
    else if (choice < 57) put("jobs", {});
    else if (choice < 72) {
      const offset = producer.write(ids.get("orders"), partition, [value]);
      open.push({ topic: "orders", partition, offset, value, index: Infinity });
      model.records.push(open.at(-1));
    } else if (choice < 80 && open.length > 0) {
      producer.end(choice < 78);
      for (const record of choice < 78 ? open : []) record.index = now();
      open = [];
    } else if (choice < 90) {
      const change = { key: `k${prng.below(5)}`, value: prng.chance(0.8) ? value : undefined };
      node.transactKeys([change.key, change.value]);
      model.keys.push({ ...change, index: now() });
    } else if (choice < 96) {
      const request = { ...QUEUE, limit: 1, leaseMs: undefined, isWaiting: false };
      const [job] = node.good(node.broker.queues.lease(request).leased).messages;
      if (job === undefined || prng.chance(0.3)) continue;
      const settlements = [{ kind: "ack", lease: job.lease }];
      node.good(node.broker.queues.settle({ ...QUEUE, settlements }));
      model.acks.push({ offset: job.offset, index: now() });
    } else if (choice < 98 && step < 300) {
      const beforeOffset = node.broker.records.range(ids.get("orders"), partition).nextOffset >> 1;
      node.good(node.broker.deletions.deleteBefore({ topic: "orders", partition, beforeOffset }));
      model.floors.push({ partition, offset: beforeOffset, index: now() });
    }
    if (step === 250) node.broker.compact();
    if (step % 10 === 0 && step < 380) runFor(node, 400);
  }
  // As at a stop. Otherwise damage to the last write and to its mark together is a torn write.
  node.replica.consensus.savePosition();
  node.rest();
  return { node, limits, ids, model, objects: store.objects };
}

function recordsOf(node: SimNode, topicId: number, partition: number): Map<number, string> {
  const found = new Map<number, string>();
  const { startOffset, nextOffset } = node.broker.records.range(topicId, partition);
  for (let offset = startOffset; offset < nextOffset; ) {
    const before = offset;
    const request = { topicId, partition, offset, maxRecords: 1000, maxBytes: 1 << 20 };
    const take = ({ slices }) => {
      for (const slice of slices) {
        expect(slice.baseOffset).toBeLessThanOrEqual(offset);
        for (const at = new RecordCursor().open(slice).skipTo(offset); at.next(); )
          found.set(at.offset, decodeText(slice.bytes.subarray(at.valueStart, at.valueEnd)));
        offset = slice.baseOffset + slice.count;
      }
    };
    const batch = node.broker.records.read(request);
    if (batch instanceof Promise) node.wait(batch.then(take));
    else take(batch);
    expect(offset).toBeGreaterThan(before);
  }
  return found;
}

function expectModel(node: SimNode, { ids, model }, plan): void {
  const until = (facts) => facts.filter(({ index }) => index <= (plan.cutIndex ?? 1e15));
  const isLost = ({ topic, partition, offset }) =>
    plan.lost.some(
      (lost) =>
        lost.topic === topic &&
        lost.partition === partition &&
        lost.firstOffset <= offset &&
        offset < lost.nextOffset,
    );
  for (const [topic, topicId] of ids)
    for (let partition = 0; partition < TOPICS[topic]; partition++) {
      const isHere = (fact) => (fact.topic ?? "orders") === topic && fact.partition === partition;
      const floor = Math.max(
        0,
        ...until(model.floors)
          .filter(isHere)
          .map(({ offset }) => offset),
      );
      const all = until(model.records).filter((one) => isHere(one) && one.offset >= floor);
      const found = recordsOf(node, topicId, partition);
      const isReplaced = ({ key, offset }) =>
        topic === "table" &&
        !found.has(offset) &&
        all.some((one) => one.key === key && one.offset > offset);
      const wanted = all.filter((one) => !isLost(one) && !isReplaced(one));
      expect([...found]).toEqual(wanted.map(({ offset, value }) => [offset, value]));
      const used = model.records.filter(isHere).map(({ offset }) => offset);
      expect(node.broker.records.range(topicId, partition).nextOffset).toBeGreaterThan(
        Math.max(...used),
      );
    }
  for (const key of ["k0", "k1", "k2", "k3", "k4"]) {
    const { kv } = node.replica;
    const entry = kv.namespace("n") && kv.get(kv.namespace("n"), encodeText(key));
    expect(entry && decodeText(entry.value)).toEqual(
      until(model.keys).findLast((one) => one.key === key)?.value,
    );
  }
  const acked = new Set(until(model.acks).map(({ offset }) => offset));
  const jobs = until(model.records).filter(
    ({ topic, offset }) => topic === "jobs" && !acked.has(offset),
  );
  const queue = node.replica.state.queues.byName(ids.get("jobs"), "g");
  expect(queue.total("lostCount")).toBe(jobs.filter(isLost).length);
}

/** What the repair has saved must be committed, and missing from the node. The report names every other such record. */
function expectSaved(saved: string[], { model }, { cutIndex, lost, lastIntact }): void {
  const later = model.records.filter(
    ({ index }) => index > (cutIndex ?? Infinity) && index < Infinity,
  );
  expect([...new Set(saved).difference(new Set(later.map(({ value }) => value)))]).toEqual([]);
  expect(new Set(saved).size).toBe(saved.length);
  for (const { topic, partition, offset, value } of later) {
    const isHere = (one) => (one.topic ?? "orders") === topic && one.partition === partition;
    if (model.floors.some((floor) => isHere(floor) && floor.offset > offset)) continue;
    const isNamed =
      lost.some((one) => isHere(one) && one.firstOffset <= offset && offset < one.nextOffset) ||
      offset > (lastIntact.find(isHere).offset ?? -1);
    expect(isNamed, `${topic} ${partition}/${offset}`).toBe(!saved.includes(value));
  }
}

function restored(node: SimNode): SimDisk {
  const pieces = backupOf(PlainFiles.of(node.disk.files), {}).map((piece) => piece.slice());
  const bytes = Buffer.concat([...pieces]);
  const read = (at: number, into: Uint8Array) => bytes.copy(into, 0, at, at + into.length);
  const disk = simDisk(2);
  const restore = new Restore(disk.files, { nodeId: "node1", randomId: () => "7".repeat(32) });
  readParts({ name: "the backup", bytes: bytes.length, read }, undefined, restore, () => undefined);
  restore.finish();
  return disk;
}

const outcomes = { whole: 0, refused: 0, holes: 0, cut: 0 };

function repairAndCheck(files, written): void {
  const saved: string[] = [];
  const save = (items) => {
    for (const { records, isLeftOut } of items)
      for (
        const at = records && new RecordCursor().open(records).skipTo(records.firstOffset);
        at?.next();
      )
        if (isLeftOut(at.offset))
          saved.push(decodeText(records.bytes.subarray(at.valueStart, at.valueEnd)));
    return [];
  };
  const contents = () =>
    files
      .list()
      .sort()
      .map((name) => Bun.hash(bytesIn(files, name)));
  const before = contents();
  let plan: ReturnType<typeof repairOf> | undefined;
  try {
    plan = repairOf(files, { save });
  } catch (error) {
    if (!(error instanceof FatalError) || !error.message.includes("ayder restore")) throw error;
  }
  expect(contents()).toEqual(before);
  const isWhole = plan?.cutIndex === null && plan.lost.length === 0;
  outcomes[
    plan === undefined ? "refused" : isWhole ? "whole" : plan.cutIndex === null ? "holes" : "cut"
  ] += 1;
  if (plan === undefined) return;
  plan.apply();
  expect(inspectLog(files).problems).toEqual([]);
  expect(repairOf(files).problems).toEqual([]);
  expectSaved(saved, written, plan);
  const start = (disk: SimDisk): SimNode => {
    const node = SimNode.ready(disk, { limits: written.limits }, written.node.clock);
    const { store } = startTiering(node, { localBytes: 1 << 30 });
    for (const [name, bytes] of written.objects) store.objects.set(name, bytes);
    return node;
  };
  const node = start(new SimDisk({ prng: new Prng(1) }, files));
  expect(node.broker.logId === written.node.broker.logId).toBe(plan.cutIndex === null);
  // This also ends the last transaction of the history, unless the cut has.
  new SimTransactor(() => node, "p").init();
  runFor(node, 1500);
  expectModel(node, written, plan);
  node.rest();
  expectModel(start(restored(node)), written, plan);
}

test.each(SEEDS)(
  "a repair leaves the state of some entry, or refuses, seed %d",
  (seed) => {
    const written = history(seed);
    const prng = new Prng(seed);
    for (let i = 0; i < HURTS; i++) {
      const files = written.node.disk.files.copy(Number.POSITIVE_INFINITY);
      const hurts = Array.from({ length: prng.chance(0.7) ? 1 : 3 }, () => hurt(files, prng));
      try {
        repairAndCheck(files, written);
      } catch (error) {
        error.message = `${hurts.join(", ")}: ${error.message}`;
        throw error;
      }
    }
  },
  120_000,
);

test("the seeds have met every outcome", () => {
  expect([outcomes.whole, outcomes.holes, outcomes.cut + outcomes.refused]).not.toContain(0);
});

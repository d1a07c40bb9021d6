// What reads or rewrites the files of a log beside open and aborted transactions: compaction, packs, export, restore and repair.

import { expect, spyOn, test } from "bun:test";
import { decodeText } from "../../../../src/base/lib/codecs/bytes.ts";
import { succeed } from "../../../../src/base/lib/result.ts";
import { RecordCursor } from "../../../../src/base/model/record.ts";
import { RangeSweeper } from "../../../../src/engine/broker/kafka/range-sweeper.ts";
import { backupOf } from "../../../../src/engine/log/backup/directory-backup.ts";
import { readParts } from "../../../../src/engine/log/backup/reader.ts";
import { Restore } from "../../../../src/engine/log/backup/restore.ts";
import { StoredTopic } from "../../../../src/engine/log/backup/stored-topic.ts";
import { openBackup } from "../../../../src/engine/log/backup/verify.ts";
import { readManifest } from "../../../../src/engine/log/format/manifest.ts";
import { Salvage } from "../../../../src/engine/log/mod.ts";
import { bytesIn } from "../../../support/log/hurts.ts";
import { repairOf } from "../../../support/log/repair.ts";
import { Prng } from "../../../support/prng.ts";
import { SIM_ZSTD } from "../../../support/sim/bucket.ts";
import { loseEntries } from "../../../support/sim/lost-entries.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";
import { runFor, startTiering } from "../../../support/sim/tiered-node.ts";
import { SimTransactor } from "../../../support/sim/transactor.ts";

const OPTIONS = {
  limits: { segmentBytes: 1 << 15, slabBytes: 1 << 13, tailBytes: 1 << 15, mergeDeltasMax: 3 },
  tuning: { broker: { retentionPassMs: 0 } },
};

const bytesOfFiles = ({ disk: { files } }: SimNode): Buffer =>
  Buffer.concat(
    files.list().map((name) => {
      const bytes = Buffer.alloc(files.size(name) ?? 0);
      files.read(name, 0, bytes);
      return bytes;
    }),
  );

function compact(node: SimNode): void {
  const { probe } = node.replica.log.keys;
  const { passes } = probe;
  node.rest();
  node.broker.compact();
  node.until(() => probe.passes > passes);
  node.rest();
}

test("only a committed record replaces another, and compaction removes aborted ones", () => {
  const node = SimNode.ready(simDisk(), OPTIONS);
  const topic = node.topic("t");
  const changesOf = () => succeed(new Map([["cleanup.policy", "compact"]]));
  node.good(node.broker.topicChanges.configure([{ name: "t", changesOf }]));
  const producer = new SimTransactor(() => node, "p");
  for (const key of ["a", "b", "c"]) node.produce(topic, `old ${key}`, { key });
  producer.write(topic, 0, [["a", "was aborted"]]);
  producer.end(false);
  producer.write(topic, 0, [["b", "new b"]]);
  producer.end(true);
  producer.write(topic, 0, [["c", "new c"]]);
  node.produce(topic, "behind it", { key: "b" });

  compact(node);
  expect(node.texts(topic)).toEqual(["old a", "old c", "new b"]);
  expect(bytesOfFiles(node).includes("was aborted")).toBe(false);

  producer.end(true);
  producer.write(topic, 0, [["b", "was aborted"]]);
  producer.end(false);
  compact(node);
  expect(node.texts(topic)).toEqual(["old a", "new c", "behind it"]);
  expect(node.restarted(OPTIONS).texts(topic)).toEqual(["old a", "new c", "behind it"]);
});

/** Writes transactions and plain records. Returns the values that are committed; the others contain "hidden". */
function mix(node: SimNode, topic: number, seed: number): string[] {
  const prng = new Prng(seed);
  const producer = new SimTransactor(() => node, `p${seed}`);
  const shown: string[] = [];
  for (let i = 0; i < 60; i++) {
    const isCommit = prng.chance(0.6);
    for (let batches = 1 + prng.below(3); batches > 0; batches--) {
      const value = `${isCommit ? "shown" : "hidden"} ${i}`.padEnd(prng.below(1500), ".");
      const plain = prng.chance(0.3) ? [`plain ${i}`] : [];
      for (const text of plain) node.send(topic, text);
      producer.write(topic, 0, [value, value]);
      shown.push(...plain, ...(isCommit ? [value, value] : []));
    }
    producer.end(isCommit);
  }
  return shown;
}

test("packs end at the stable end, and have no bytes of aborted records", () => {
  const node = SimNode.ready(simDisk(), OPTIONS);
  const topic = node.topic("t");
  const before = mix(node, topic, 1);
  const producer = new SimTransactor(() => node, "open");
  node.send(topic, "same entry");
  const openFrom = producer.write(topic, 0, ["hidden, but open yet"]);
  const after = mix(node, topic, 2);
  const { store } = startTiering(node, {}, { packBlockBytes: 3000 });
  const plain: Uint8Array[] = [];
  const { compress } = SIM_ZSTD;
  using _ = { [Symbol.dispose]: () => Object.assign(SIM_ZSTD, { compress }) };
  Object.assign(SIM_ZSTD, {
    compress: (bytes: Uint8Array) => {
      plain.push(bytes);
      return compress(bytes);
    },
  });
  const packedEnd = () => node.replica.state.byId(topic)?.packedEnd[0] ?? 0;

  runFor(node, 60_000);
  expect(packedEnd()).toBeWithin(1, openFrom + 1);
  expect(node.texts(topic)).toEqual([...before, "same entry"]);

  producer.end(false);
  runFor(node, 60_000);
  expect(packedEnd()).toBeGreaterThan(openFrom);
  expect(node.texts(topic)).toEqual([...before, "same entry", ...after]);
  expect(store.objects.size).toBeGreaterThan(2);
  expect(["shown", "hidden"].map((word) => Buffer.concat(plain).includes(word))).toEqual([
    true,
    false,
  ]);
});

function exported(node: SimNode, topic?: string, files = node.disk.files): string[] {
  const values: string[] = [];
  const salvage = new Salvage(files, { topic });
  for (const records of salvage.records())
    for (
      const cursor = new RecordCursor().open(records).skipTo(records.firstOffset);
      cursor.next();
    )
      values.push(decodeText(records.bytes.subarray(cursor.valueStart, cursor.valueEnd)));
  return values;
}

test.each([1, 2, 3, 4])(
  "an export follows the log's order, not the files' numbers, seed %d",
  (seed) => {
    const node = SimNode.ready(simDisk(seed), OPTIONS);
    const shown = mix(node, node.topic("t"), seed);
    const { files } = node.disk;
    const logs = files
      .list()
      .filter((name) => name.endsWith(".log"))
      .sort();
    // A repair gives the new copy of a segment the next free number.
    const own = (name: string) => (name === "000000000999.log" ? logs[1] : name);
    const repaired = {
      list: () => logs.with(1, "000000000999.log"),
      size: (name) => (name.startsWith("manifest") ? undefined : files.size(own(name))),
      read: (name, position, into) => files.read(own(name), position, into),
    };

    expect(exported(node, undefined, repaired)).toEqual(shown);
  },
);

function backupFrom(node: SimNode) {
  const bytes = Buffer.concat([...backupOf(node.disk.files, {})].map((piece) => piece.slice()));
  const read = (position: number, into: Uint8Array) =>
    bytes.copy(into, 0, position, position + into.length);
  return { name: "the backup", bytes: bytes.length, read };
}

function restored(node: SimNode): string[] {
  const { head, files } = openBackup(backupFrom(node), undefined, () => undefined);
  return [...new StoredTopic(files, "t", head).records()].map(({ value }) => decodeText(value!));
}

test.each([1, 2, 3, 4])(
  "an export and a restored topic have what is committed, seed %d",
  (seed) => {
    const node = SimNode.ready(simDisk(seed), OPTIONS);
    const topic = node.topic("t");
    const before = mix(node, topic, seed);
    new SimTransactor(() => node, "open").write(topic, 0, ["hidden, and open"]);
    const shown = [...before, ...mix(node, topic, 10 + seed)];
    if (seed % 2 === 0) node.rest();

    expect(exported(node)).toEqual(shown);
    expect(exported(node, "t")).toEqual(shown);
    expect(restored(node)).toEqual(shown);
  },
);

/** Damages the entry that has a text. */
function damage(files, text: string): void {
  for (const name of files.list().filter((each) => each.endsWith(".log"))) {
    const bytes = Buffer.alloc(files.size(name) ?? 0);
    files.read(name, 0, bytes);
    if (bytes.includes(text))
      files.write(name, bytes.indexOf(text) - 60, new Uint8Array(80).fill(7));
  }
}

test.each(["first half", "second half"])(
  "a repair aborts a transaction whose %s is lost",
  (lost) => {
    let node = SimNode.ready(simDisk(1, { writesOnce: false }), OPTIONS);
    const topic = node.topic("t");
    const producer = new SimTransactor(() => node, "p");
    node.produce(topic, "plain");
    for (const value of ["first half", "second half"]) producer.write(topic, 0, [value]);
    node.produce(node.topic("later"), "later");
    node = node.restarted(OPTIONS);
    node.rest();
    const { files } = node.disk;
    damage(files, lost);
    for (const name of files.list()) if (/\.(index|delta)$/.test(name)) files.remove(name);

    const plan = repairOf(files);
    expect(plan.lostEntries).toBeGreaterThan(0);
    expect(plan.abortedTransactions).toBe(Number(lost === "second half"));
    plan.apply();
    node = node.restarted(OPTIONS);

    expect(() => producer.end(true)).toThrow("producerFenced");
    expect(node.replica.state.transactions.openCount).toBe(0);
    producer.init();
    producer.write(topic, 0, ["next"]);
    producer.end(true);
    node.rest();
    expect(exported(node, "t")).toContain("next");
    expect(exported(node, "t").filter((value) => value.includes("half"))).toEqual([]);
  },
);

// The steps of a commit: its entry, the removals of its two ranges, and the removal of the transaction.
// A new segment begins before the step `sealed`, and the record is packed after the step `packed`.
test.each([
  { lost: 0, sealed: 4, packed: 3 },
  { lost: 0, sealed: 1, packed: 3, isAllPacked: true },
  { lost: 1, sealed: 2, packed: 2 },
  { lost: 2, sealed: 2, packed: 3 },
  { lost: 3, sealed: 2, packed: 2 },
  { lost: 3, sealed: 0, packed: 3, isAllPacked: true },
])("a packed transaction is whole or absent after a cut before step $lost", (story) => {
  const options = {
    limits: { ...OPTIONS.limits, mergeDeltasMax: 99 },
    tuning: { broker: { rangesSweptMax: 1 } },
  };
  let node = SimNode.ready(simDisk(1, { writesOnce: false }), options);
  const [packed, local] = [node.topic("packed"), node.topic("local")];
  // The files stay as they are: most of their bytes belong to a topic that was compacted, and so is never packed.
  for (const policy of ["compact", "delete"]) {
    const changesOf = () => succeed(new Map([["cleanup.policy", policy]]));
    node.good(node.broker.topicChanges.configure([{ name: "local", changesOf }]));
  }
  const fillSegment = () => {
    const { segments } = node.replica.log;
    for (const { sequence } = segments.active; segments.active.sequence === sequence; )
      node.produce(local, "x".repeat(3000), { key: `${node.replica.appliedIndex}` });
  };
  const { tick } = RangeSweeper.prototype;
  using sweeper = spyOn(RangeSweeper.prototype, "tick").mockImplementation(() => undefined);
  const producer = new SimTransactor(() => node, "p");
  const second = story.isAllPacked ? node.topic("second") : local;
  producer.write(second, 0, [["k", "other half"]]);
  producer.write(packed, 0, ["half"]);
  producer.position("g", "local", 7);
  node.produce(packed, "plain");
  fillSegment();
  const lost = new Set<number>();
  const sweep = () => {
    const { appliedIndex } = node.replica;
    sweeper.mockImplementationOnce(tick);
    node.until(() => node.replica.appliedIndex > appliedIndex);
  };
  for (let i = 0; i < 2; i++) fillSegment();
  let objects = new Map();
  for (const [i, step] of [() => producer.end(true), sweep, sweep, sweep].entries()) {
    if (i === story.sealed) fillSegment();
    node.rest();
    step();
    if (i === story.lost) lost.add(node.replica.appliedIndex);
    if (i !== story.packed) continue;
    if (story.sealed > i) fillSegment();
    ({ objects } = startTiering(node, {}).store);
    for (const topic of story.isAllPacked ? [packed, second] : [packed])
      node.until(() => node.replica.state.byId(topic).packedEnd[0] > 0);
    fillSegment();
  }
  for (const topic of [packed, local, second]) node.produce(topic, "last", { key: "last" });
  runFor(node, 200);
  expect(node.replica.state.transactions.committed()).toBeEmpty();
  expect(node.texts(packed)).toEqual(["half", "plain", "last"]);

  loseEntries(node.disk.files, lost);
  const plan = repairOf(node.disk.files);
  plan.apply();
  sweeper.mockRestore();
  // With no room for ranges, all that packs make needless are freed.
  node = node.restarted({ ...options, tuning: { broker: { packedRangesKept: 0 } } });
  const { store } = startTiering(node, {});
  for (const [name, bytes] of objects) store.objects.set(name, bytes);
  node.until(() => node.replica.state.transactions.openCount === 0);
  runFor(node, 5000);

  expect([
    node.texts(packed).includes("half"),
    node.texts(second).includes("other half"),
    node.broker.groupOffsets(local, "g")[0] !== undefined,
  ]).toEqual(Array(3).fill(story.lost > 0));
  expect(plan.abortedTransactions).toBe(Number(story.lost === 0));
});

test("a restored log aborts the open transaction, and fences its producer", () => {
  let node = SimNode.ready(simDisk(), OPTIONS);
  const topic = node.topic("t");
  const producer = new SimTransactor(() => node, "p");
  producer.write(topic, 0, ["first half"]);
  node.produce(topic, "plain");
  const disk = simDisk(2);
  const restore = new Restore(disk.files, { nodeId: "node1", randomId: () => "7".repeat(32) });
  readParts(backupFrom(node), undefined, restore, () => undefined);
  restore.finish();
  node = SimNode.ready(disk, OPTIONS);

  node.until(() => node.replica.state.transactions.openCount === 0);

  expect(() => producer.end(true)).toThrow("producerFenced");
  expect(node.texts(topic)).toEqual(["plain"]);
});

test.each(["restore", "repair"])("after a %s no file counts as clean of aborted records", (way) => {
  const node = SimNode.ready(simDisk(1, { writesOnce: false }), OPTIONS);
  const topic = node.topic("t");
  const changesOf = () => succeed(new Map([["cleanup.policy", "compact"]]));
  node.good(node.broker.topicChanges.configure([{ name: "t", changesOf }]));
  const producer = new SimTransactor(() => node, "p");
  for (let i = 0; i < 70; i++) {
    producer.write(topic, 0, [["k", "was aborted"]]);
    producer.end(false);
    node.produce(topic, `${i}`, { key: "k" });
  }
  runFor(node, 5000);
  compact(node);
  node.produce(topic, "damaged", { key: "k" });
  node.produce(topic, "last", { key: "k" });
  let { files } = node.disk;
  expect(Object.values(readManifest(files).clean)[0]).toBeGreaterThan(0);

  if (way === "restore") {
    ({ files } = simDisk(2));
    const restore = new Restore(files, { nodeId: "node1", randomId: () => "7".repeat(32) });
    readParts(backupFrom(node), undefined, restore, () => undefined);
    restore.finish();
  } else {
    damage(files, "damaged");
    repairOf(files).apply();
  }

  expect(readManifest(files).clean).toBeUndefined();
});

test("a restored log fences the producers whose transactions, epochs or ids it lacks", () => {
  let node = SimNode.ready(simDisk(), OPTIONS);
  const topic = node.topic("t");
  const start = (id: string) => new SimTransactor(() => node, id);
  const [idle, ahead] = [start("idle"), start("ahead")];
  const backup = backupFrom(node);
  ahead.init();
  const unknown = start("unknown");
  const disk = simDisk(2);
  const restore = new Restore(disk.files, { nodeId: "node1", randomId: () => "7".repeat(32) });
  readParts(backup, undefined, restore, () => undefined);
  restore.finish();
  restore.fence();
  node = SimNode.ready(disk, OPTIONS);
  const successor = start("ahead");

  expect(() => idle.write(topic, 0, ["half"])).toThrow("producerFenced");
  for (const one of [ahead, unknown])
    expect(() => one.write(topic, 0, ["half"])).toThrow("invalidProducerIdMapping");
  successor.write(topic, 0, ["whole"]);
  successor.end(true);
  expect(node.texts(topic)).toEqual(["whole"]);
});

test("a full disk refuses a batch, but not the commit", () => {
  const node = SimNode.ready(simDisk(), OPTIONS);
  const topic = node.topic("t");
  const producer = new SimTransactor(() => node, "p");
  producer.write(topic, 0, ["stored"]);
  node.disk.files.freeBytesLimit = node.replica.log.counts.reserveBytes - 1;
  node.until(() => node.broker.status().readOnly);

  expect(() => producer.write(topic, 0, ["refused"])).toThrow();
  producer.end(true);

  expect(node.texts(topic)).toEqual(["stored"]);
});

test("a transaction that has lost a record to a hole cannot commit the rest", () => {
  let node = SimNode.ready(simDisk(1, { writesOnce: false }), OPTIONS);
  const topic = node.topic("t");
  const producer = new SimTransactor(() => node, "p");
  for (const value of ["the debit", "the credit"]) producer.write(topic, 0, [value]);
  node.rest();
  const { files } = node.disk;
  const name = files
    .list()
    .find((one) => one.endsWith(".log") && bytesIn(files, one).includes("debit"));
  files.write(name, bytesIn(files, name).indexOf("debit"), Uint8Array.of(0));

  const plan = repairOf(files);
  plan.apply();
  node = node.restarted(OPTIONS);

  expect(plan).toMatchObject({ cutIndex: null, abortedTransactions: 1 });
  expect(() => producer.end(true)).toThrow("producerFenced");
  node.until(() => node.replica.state.transactions.openCount === 0);
  expect(node.broker.records.count(topic, 0, 0, 2)).toBe(0);
});

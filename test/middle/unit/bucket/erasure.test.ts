// Deleted records and keys leave a simulated bucket within the manual's bound, and live ones stay readable.

import { describe, expect, spyOn, test } from "bun:test";
import { encodeDone, packsOf } from "../../../../src/engine/bucket/backup/catalog.ts";
import { parsePackKey } from "../../../../src/engine/bucket/layout.ts";
import {
  BucketError,
  contentsOf,
  findMissingPacks,
  verifyBucket,
} from "../../../../src/engine/bucket/mod.ts";
import { parseHead, parseTable } from "../../../../src/engine/bucket/packs/format.ts";
import { SIM_ZSTD, type SimBucket } from "../../../support/sim/bucket.ts";
import { startBucket } from "../../../support/sim/bucket-node.ts";
import { SimNode, type SimNodeOptions, simDisk } from "../../../support/sim/node.ts";
import { runFor, startTiering } from "../../../support/sim/tiered-node.ts";

const KEEP_MS = 30_000;
/** The window, a third of it for the day, a sixth for the pause between deletions, and the work itself. */
const BOUND_MS = KEEP_MS + KEEP_MS / 3 + KEEP_MS / 6 + 2000;
const SMALL = { limits: { segmentBytes: 1 << 15, slabBytes: 1 << 13, tailBytes: 1 << 15 } };
const ZSTD_MAGIC = Buffer.from([0x28, 0xb5, 0x2f, 0xfd]);

/** All that the bucket has, without compression. */
function textOf({ objects }: SimBucket): string {
  const pieces = [...objects].flatMap(([key, bytes]) => {
    const name = parsePackKey(key);
    const frame = Buffer.from(bytes).indexOf(ZSTD_MAGIC);
    if (key.includes("/log/")) return [Bun.zstdDecompressSync(bytes.subarray(frame))];
    if (name === undefined) return [bytes];
    return (parseHead(bytes, name)?.rows ?? [])
      .flatMap((row) => parseTable(bytes.subarray(row.position), row) ?? [])
      .map(({ position, length }) => bytes.subarray(position, position + length))
      .map((block) => Bun.zstdDecompressSync(block));
  });
  return Buffer.concat(pieces).toString("latin1");
}

const packKeys = ({ objects }: SimBucket): string[] =>
  [...objects.keys()].filter((key) => parsePackKey(key) !== undefined).sort();

const deleteBefore = (node: SimNode, beforeOffset: number) =>
  node.good(node.broker.deletions.deleteBefore({ topic: "t", partition: 0, beforeOffset }));

describe("the checkpoints of a quiet node", () => {
  test("lose deleted topics, records and keys, and keep the rest", () => {
    const node = SimNode.ready(simDisk());
    const store = startBucket(node, { keepMs: KEEP_MS });
    const [topic, gone] = [node.topic("t"), node.topic("gone")];
    node.produce(gone, "secret of a topic");
    node.outcome(
      ["secret in a batch", "live record"].map((text) => node.send(topic, text))[1] ?? 0,
    );
    node.transactKeys(["deleted", "secret of a key"], ["changed", "secret of a value"]);
    node.outcome(
      node.sendKeys([{ namespace: "n", key: "k", value: "secret lease", ttlMs: 15_000 }]),
    );
    runFor(node, 14_000);
    expect(new Set(textOf(store).match(/secret [a-z]{2} a [a-z]{3}|secret lease/g)).size).toBe(5);

    node.good(node.broker.deletions.deleteTopic(node.broker.topic("gone")!));
    deleteBefore(node, 1);
    node.transactKeys(["deleted"], ["changed", "live value"]);
    runFor(node, BOUND_MS);

    expect(textOf(store).match(/secret.{10}/g)).toBeNull();
    expect(new Set(textOf(store).match(/live (record|value)/g)).size).toBe(2);
    const { put } = store.counts;
    runFor(node, KEEP_MS);
    expect(store.counts.put).toBe(put);
    expect(node.restarted().texts(topic)).toEqual(["live record"]);
  });

  test("go on after one whose leader had a clock that was a year ahead", () => {
    const first = SimNode.ready(simDisk());
    const topic = first.topic("t");
    first.produce(topic, "secret");
    const store = startBucket(first, { keepMs: KEEP_MS });
    runFor(first, 3000);
    const keys = [...store.objects.keys()].filter((key) => key.endsWith("/done"));
    for (const key of keys) {
      const text = Buffer.from(store.objects.get(key)!).toString();
      const done = JSON.parse(text.slice(text.indexOf("{")));
      const takenMs = done.takenMs + 365 * 86_400_000;
      store.objects.set(
        key,
        encodeDone({ ...done, takenMs, erased: { ...done.erased, atMs: takenMs } }),
      );
    }
    expect(keys).not.toEqual([]);

    const node = first.restarted();
    startBucket(node, { keepMs: KEEP_MS }, {}, store);
    deleteBefore(node, 1);
    runFor(node, BOUND_MS);

    expect(textOf(store)).not.toContain("secret");
    expect(keys.filter((key) => store.objects.has(key))).toEqual([]);
  });

  test("cause no rewrite while nothing is deleted", () => {
    const node = SimNode.ready(simDisk());
    startBucket(node, { keepMs: KEEP_MS });
    node.produce(node.topic("t"), "live");
    runFor(node, KEEP_MS);
    expect(node.replica.log.counts).toMatchObject({ segments: 1, reclaimRuns: 0 });
  });

  test("go on while a reader holds the log, and lose the records after that", () => {
    const node = SimNode.ready(simDisk());
    const store = startBucket(node, { keepMs: KEEP_MS });
    const holds = [{ holder: "watch" as const, index: 2 }];
    node.replica.log.holds.add(() => holds);
    node.produce(node.topic("t"), "secret");
    deleteBefore(node, 1);
    runFor(node, BOUND_MS + 5000);
    expect(textOf(store)).toContain("secret");
    expect([...store.objects.keys()].filter((key) => key.includes("/log/"))).toEqual([]);

    holds.pop();
    runFor(node, BOUND_MS + 5000);
    expect(textOf(store)).not.toContain("secret");
  });
});

const valueAt = (partition: number, offset: number): string =>
  `<${partition} ${offset}>${Bun.SHA256.hash(`${partition} ${offset}`, "hex").repeat(8)}`;
const valuesOf = (partition: number, from: number): string[] =>
  Array.from({ length: RECORDS - from }, (_, i) => valueAt(partition, from + i));
const RECORDS = 300;

/** A node with two partitions in packs, in batches of three records. */
function packedNode(options: SimNodeOptions = {}) {
  const node = SimNode.ready(simDisk(), { ...SMALL, ...options });
  const store = startBucket(node, { keepMs: KEEP_MS, localBytes: 1 }, { packBlockBytes: 4000 });
  const topic = node.topic("t", 2);
  for (let first = 0; first < RECORDS; first += 3)
    for (const partition of [0, 1]) {
      const sent = [0, 1, 2].map((i) =>
        node.send(topic, valueAt(partition, first + i), { partition }),
      );
      node.outcome(sent[2] ?? 0);
    }
  runFor(node, 6000);
  expect(node.replica.state.byId(topic)?.packedEnd[0]).toBeGreaterThan(150);
  return { node, store, topic };
}

describe("a pack that is partly alive", () => {
  test("loses exactly its deleted records, but not within the window", () => {
    const { node, store, topic } = packedNode();
    const before = packKeys(store);
    // This leaves directories and tables of the replaced objects in the cache.
    node.values(topic, 1, 0, 1);
    deleteBefore(node, 100);
    runFor(node, KEEP_MS - 1000);
    expect(packKeys(store)).toEqual(expect.arrayContaining(before));
    runFor(node, BOUND_MS - KEEP_MS + 1000);

    const offsets = [...textOf(store).matchAll(/<0 (\d+)>/g)].map(([, offset]) => Number(offset));
    expect(Math.min(...offsets)).toBe(100);
    expect(node.texts(topic, 0)).toEqual(valuesOf(0, 100));
    expect(node.texts(topic, 1)).toEqual(valuesOf(1, 0));
    const place = { bucket: store.direct, zstd: SIM_ZSTD, clusterId: node.replica.self.clusterId };
    expect(node.wait(verifyBucket(place, node.wait(contentsOf(place)))).problems).toEqual([]);
    expect(node.wait(findMissingPacks(store.direct, packsOf(node.replica.state))).count).toBe(0);
    const { bytes } = node.broker.records.range(topic, 0);
    deleteBefore(node, 101);
    expect(node.broker.records.range(topic, 0).bytes).toBe((bytes / 200) * 199);
  });

  test("is rewritten once in a period while deletions walk through it", () => {
    const { node, store } = packedNode();
    for (let offset = 1; offset <= 20; offset++) {
      deleteBefore(node, offset);
      runFor(node, 1000);
    }
    runFor(node, BOUND_MS);
    expect(parsePackKey(packKeys(store)[0] ?? "")?.generation).toBeWithin(1, 4);
  });

  test("has one object again after the late upload of a former leader", () => {
    const { node, store, topic } = packedNode();
    const [key = ""] = packKeys(store);
    const bytes = store.objects.get(key) ?? new Uint8Array(0);
    deleteBefore(node, 5);
    runFor(node, BOUND_MS);
    store.objects.set(`${key}-0000000001-${"f".repeat(16)}`, bytes);
    runFor(node, KEEP_MS);

    expect(packKeys(store).filter((one) => one.startsWith(key)).length).toBe(1);
    expect(textOf(store)).not.toContain("<0 4>");
    expect(node.texts(topic, 0)).toEqual(valuesOf(0, 5));
  });

  test("gets one successor while deletions are refused", () => {
    const { node, store } = packedNode();
    const [key = ""] = packKeys(store);
    const objectsOfPack = (): string[] => packKeys(store).filter((one) => one.startsWith(key));
    store.onChange = (changed, bytes) => {
      if (changed === key && bytes === undefined) throw new BucketError("denied", "Locked");
    };
    deleteBefore(node, 5);
    runFor(node, 2 * BOUND_MS);
    const [, ...successors] = objectsOfPack();
    expect(successors.length).toBe(1);

    store.onChange = () => undefined;
    runFor(node, BOUND_MS);
    expect(objectsOfPack()).toEqual(successors);
  });

  test("serves an older state, and tells it where the erased records end", () => {
    const { node, store, topic } = packedNode();
    const older = packedNode().node;
    deleteBefore(node, 5);
    runFor(node, BOUND_MS);
    const { objects } = startTiering(older, { localBytes: 0 }).store;
    for (const [key, bytes] of store.objects) objects.set(key, bytes);

    expect(older.texts(topic, 1)).toEqual(valuesOf(1, 0));
    expect(older.values(topic, 0, 5).length).toBe(RECORDS - 5);
    expect(() => older.texts(topic, 0)).toThrow("continue reading partition 0 at offset 5");
  });

  test("stays if a live record in it is damaged", () => {
    const { node, store } = packedNode();
    const [key = ""] = packKeys(store);
    const bytes = store.objects.get(key) ?? new Uint8Array(0);
    const row = parseHead(bytes, parsePackKey(key)!)?.rows[1];
    bytes.fill(0xaa, row?.position, (row?.position ?? 0) + 8);
    deleteBefore(node, 5);
    runFor(node, BOUND_MS);
    expect(packKeys(store).filter((one) => one.startsWith(key))).toEqual([key]);
  });
});

test("an idle node purges no more after a purge that has outlasted the wait of its checkpoint", () => {
  const node = SimNode.ready(simDisk());
  const { purge } = node.replica.log;
  let begunMs = 0;
  using begin = spyOn(purge, "begin").mockImplementation(() => {
    begunMs = node.clock.monotonic;
  });
  Object.defineProperty(purge, "isDone", { get: () => node.clock.monotonic > begunMs + 3000 });
  startBucket(node, { keepMs: KEEP_MS }, { purgeWaitMsMin: 0 });
  node.produce(node.topic("t"), "live");
  runFor(node, BOUND_MS);
  expect(begin).toHaveBeenCalled();
  begin.mockClear();
  runFor(node, KEEP_MS);

  expect(begin).not.toHaveBeenCalled();
});

test("a round uploads no pack of a topic that was deleted after its records were gathered", () => {
  const node = SimNode.ready(simDisk(), SMALL);
  const topics = ["a", "b"].map((name) => node.topic(name));
  for (let i = 0; i < 40; i++)
    for (const topic of topics) node.produce(topic, new Uint8Array(2000));
  node.rest();
  const { store, status } = startTiering(node, {}, { packsAtOnce: 1 });
  // The first upload has begun, and the second waits for it.
  node.until(() => status.roundBytes > 0);
  const deletions = ["b", "a"].map((name) =>
    node.broker.deletions.deleteTopic(node.broker.topic(name)!),
  );
  for (const deletion of deletions) node.good(deletion);
  runFor(node, 2000);

  expect(packKeys(store)).toHaveLength(1);
});

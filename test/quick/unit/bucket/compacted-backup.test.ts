// The continuous backup of a simulated node with a compacted topic, whose passes rewrite the newest files of the log.

import { expect, test } from "bun:test";
import { succeed } from "../../../../src/base/lib/result.ts";
import { silentLogger } from "../../../../src/base/lib/runtime/logger.ts";
import { StateHash } from "../../../../src/engine/broker/state-hash.ts";
import { Backup } from "../../../../src/engine/bucket/backup/backup.ts";
import { restoreFrom } from "../../../../src/engine/bucket/backup/restore.ts";
import {
  BUCKET_TUNING,
  BucketStatus,
  contentsOf,
  rangesOf,
} from "../../../../src/engine/bucket/mod.ts";
import { Prng } from "../../../support/prng.ts";
import { SIM_ZSTD, SimBucket } from "../../../support/sim/bucket.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";
import { runFor } from "../../../support/sim/tiered-node.ts";
import { SimTransactor } from "../../../support/sim/transactor.ts";

const INTERVAL_MS = 60_000;
const HOLD_BYTES = 100_000;

/** A node with its first checkpoint in the bucket, and then two records of one key that wait for their upload. */
function backedUpNode() {
  const node = SimNode.ready(simDisk(), { limits: { holdBytesMax: HOLD_BYTES } });
  const { replica, broker, clock } = node;
  const store = new SimBucket(new Prng(1), clock.monotonicMs);
  const failures: unknown[] = [];
  let writers = 0;
  const backup = new Backup({
    replica,
    broker,
    bucket: store.portOf({ deliver: (reply) => reply() }),
    zstd: SIM_ZSTD,
    settings: {
      place: "bucket",
      intervalMs: INTERVAL_MS,
      keepMs: 1e9,
      localBytes: 0,
      memoryBytes: 1 << 24,
      bytesPerSecond: 1 << 26,
    },
    tuning: BUCKET_TUNING,
    status: new BucketStatus(),
    logger: silentLogger,
    random: () => 0.5,
    writer: () => String(++writers).padStart(16, "0"),
    fail: (error: unknown) => failures.push(error),
  });
  node.onStep = () => {
    if (failures.length > 0) throw failures[0];
    while (store.nextMs <= clock.monotonic) store.step();
    backup.tick();
  };
  const topic = node.topic("t");
  const changesOf = () => succeed(new Map([["cleanup.policy", "compact"]]));
  node.good(broker.topicChanges.configure([{ name: "t", changesOf }]));
  runFor(node, 2000);
  for (const text of ["old", "new"]) node.produce(topic, text, { key: "k" });
  return { node, store };
}

/** Compacts the topic, and returns the milliseconds that this took. */
function compact(node: SimNode): number {
  const beganMs = node.clock.monotonic;
  node.broker.compact();
  node.until(() => node.replica.log.keys.probe.records === 1);
  return node.clock.monotonic - beganMs;
}

test.each([0, 1500])(
  "a restore can go to every entry that a pass has rewritten, with requests of up to %d ms",
  (latencyMsMax) => {
    const { node, store } = backedUpNode();
    const { appliedIndex, self } = node.replica;
    store.faults = { ...store.faults, latencyMsMax };

    expect(compact(node)).toBeLessThan(5000);
    runFor(node, INTERVAL_MS + 10_000);

    const place = { bucket: store.direct, zstd: SIM_ZSTD, clusterId: self.clusterId };
    const contents = node.wait(contentsOf(place));
    expect(rangesOf(contents)[0]?.to.index).toBeGreaterThanOrEqual(appliedIndex);
    expect(contents.checkpoints.length).toBe(1);
  },
);

test("a bucket that is down holds its entries until they exceed the limit", () => {
  const { node, store } = backedUpNode();
  const { holds, keys } = node.replica.log;
  store.downUntilMs = Infinity;
  node.broker.compact();
  runFor(node, 120_000);
  expect(keys.probe.records).toBe(0);
  expect([...holds.all()]).toMatchObject([{ holder: "bucket" }]);

  const other = node.topic("other");
  for (let i = 0; i < 10; i++) node.produce(other, "x".repeat(HOLD_BYTES / 10));
  node.until(() => keys.probe.records === 1);
});

test("a restore replays aborted records whose ranges were freed, and hides them until its own pass", () => {
  const { node, store } = backedUpNode();
  const topic = node.broker.topic("t")!.id;
  const producer = new SimTransactor(() => node, "p");
  const values = Array.from({ length: 64 }, (_, i) => `${i}`);
  for (const key of values) {
    producer.write(topic, 0, [["k", "aborted"]]);
    producer.end(false);
    node.produce(topic, key, { key });
  }
  const hashOf = ({ replica }: SimNode) => new StateHash(replica.state, replica.kv, 1e9).step();
  const free = (one: SimNode) => {
    runFor(one, 1000);
    one.broker.compact();
    one.until(() => one.replica.state.transactions.rangeCount === 0);
    expect(one.texts(topic)).toEqual(["new", ...values]);
  };
  free(node);
  runFor(node, INTERVAL_MS + 10_000);

  const place = { bucket: store.direct, zstd: SIM_ZSTD, clusterId: node.replica.self.clusterId };
  const disk = simDisk(2);
  const options = {
    files: disk.files,
    nodeId: "node1",
    randomId: () => "7".repeat(32),
    target: {},
    onDamage: () => undefined,
  };
  node.wait(restoreFrom(place, node.wait(contentsOf(place)), options));
  const copy = SimNode.ready(disk);
  expect(hashOf(copy)).toBe(hashOf(node) ?? "");
  runFor(copy, 1000);

  expect(copy.replica.state.byId(topic)?.marks.get(0)?.releasedTo).toBe(129);
  expect(copy.texts(topic)).toEqual(["old", "new", ...values]);
  free(copy);
});

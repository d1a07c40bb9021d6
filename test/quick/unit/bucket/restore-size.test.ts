// What a restore of a simulated cluster has to read, and what it says of objects that it cannot read.

import { expect, test } from "bun:test";
import { asDamage, readLogs } from "../../../../src/engine/bucket/backup/stored.ts";
import { BucketError, contentsOf } from "../../../../src/engine/bucket/mod.ts";
import { SIM_ZSTD } from "../../../support/sim/bucket.ts";
import { BucketCluster } from "../../../support/sim/bucket-cluster.ts";

const LOCAL_BYTES = 1 << 16;

test("the newest checkpoint and its log follow the local size, not the packed history", async () => {
  const site = new BucketCluster({
    voters: 1,
    limits: { segmentBytes: 1 << 14, slabBytes: 1 << 13, tailBytes: 1 << 15, segmentsKept: 0 },
    settings: { intervalMs: 100, localBytes: LOCAL_BYTES },
    tuning: { logObjectBytes: 1 << 13 },
  });
  const { cluster, store } = site;
  const topic = cluster.topic("t");
  for (let written = 0; written < 10 * LOCAL_BYTES; written += 1280) {
    cluster.produce(topic, cluster.leader().randomId().repeat(40));
    cluster.pass(20);
  }
  cluster.pass(3000);

  const { clusterId } = cluster.leader().replica.self;
  const place = { bucket: store.direct, zstd: SIM_ZSTD, clusterId };
  const { checkpoints, log } = await contentsOf(place);

  const { index = 0, bytes = Infinity } = checkpoints.at(-1) ?? {};
  let needed = bytes;
  for (const [, reading] of readLogs(
    place,
    log.filter(({ last }) => last > index),
  ))
    needed += (await reading).bytes.length;
  expect(needed).toBeLessThan(3 * LOCAL_BYTES);
  expect(checkpoints.length).toBeLessThan(20);
});

test("an archived object is reported with its storage class", () => {
  const why = "is in the storage class GLACIER, which cannot be read at once";
  expect(() => asDamage("key")(new BucketError("archived", `prefix/key ${why}`))).toThrow(
    `Cannot use key: it ${why}`,
  );
});

// A simulated single node with all its work on a simulated bucket: backups, packs and deletions.

import { silentLogger } from "../../../src/base/lib/runtime/logger.ts";
import {
  BUCKET_TUNING,
  BucketService,
  type BucketSettings,
  BucketStatus,
} from "../../../src/engine/bucket/mod.ts";
import type { BucketTuning } from "../../../src/engine/bucket/tuning.ts";
import { Prng } from "../prng.ts";
import { SIM_ZSTD, SimBucket } from "./bucket.ts";
import type { SimNode } from "./node.ts";

/** Lets a node work with a bucket whenever it runs. */
export function startBucket(
  node: SimNode,
  settings: Partial<BucketSettings>,
  tuning: Partial<BucketTuning> = {},
  store = new SimBucket(new Prng(1), node.clock.monotonicMs),
): SimBucket {
  const { replica, broker, clock } = node;
  const failures: unknown[] = [];
  const prng = new Prng(replica.appliedIndex);
  const service = new BucketService({
    replica,
    broker,
    bucket: store.portOf({ deliver: (reply) => reply() }),
    zstd: SIM_ZSTD,
    settings: {
      place: "bucket",
      intervalMs: 1000,
      keepMs: 30_000,
      localBytes: 0,
      memoryBytes: 1 << 24,
      bytesPerSecond: 1 << 26,
      ...settings,
    },
    tuning: { ...BUCKET_TUNING, ...tuning },
    status: new BucketStatus(),
    logger: silentLogger,
    random: () => 0.5,
    writer: () => prng.u32().toString(16).padStart(16, "0"),
    fail: (error: unknown) => failures.push(error),
  });
  node.onStep = () => {
    if (failures.length > 0) throw failures[0];
    while (store.nextMs <= clock.monotonic) store.step();
    broker.retentionPass.tick(clock.monotonic);
    service.tick();
  };
  return store;
}

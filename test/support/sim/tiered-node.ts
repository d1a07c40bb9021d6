// A simulated single node that moves its old records to a simulated bucket. It takes no backups.

import { silentLogger } from "../../../src/base/lib/runtime/logger.ts";
import { markerKey } from "../../../src/engine/bucket/layout.ts";
import {
  BUCKET_TUNING,
  type BucketSettings,
  BucketStatus,
} from "../../../src/engine/bucket/mod.ts";
import { PackExpiry } from "../../../src/engine/bucket/packs/expiry.ts";
import { PackFinder } from "../../../src/engine/bucket/packs/finder.ts";
import { PackReader } from "../../../src/engine/bucket/packs/reader.ts";
import { Rounds } from "../../../src/engine/bucket/packs/rounds.ts";
import type { BucketTuning } from "../../../src/engine/bucket/tuning.ts";
import { Prng } from "../prng.ts";
import { SIM_ZSTD, SimBucket } from "./bucket.ts";
import type { SimNode } from "./node.ts";

/** What a test sees of a node's work with packs. */
export interface Tiering {
  readonly store: SimBucket;
  readonly status: BucketStatus;
}

/** Lets a node enforce retention, and write, read and drop packs, whenever it runs. */
export function startTiering(
  node: SimNode,
  settings: Partial<BucketSettings>,
  tuning: Partial<BucketTuning> = {},
): Tiering {
  const { replica, broker, clock } = node;
  const store = new SimBucket(new Prng(1), clock.monotonicMs);
  store.objects.set(markerKey(replica.self.clusterId), new Uint8Array(0));
  const status = new BucketStatus();
  status.fence = undefined;
  const failures: unknown[] = [];
  let writers = 0;
  const parts = {
    replica,
    broker,
    bucket: store.portOf({ deliver: (reply) => reply() }),
    zstd: SIM_ZSTD,
    settings: {
      place: "bucket",
      intervalMs: 1000,
      keepMs: 1000,
      localBytes: 1,
      memoryBytes: 1 << 24,
      bytesPerSecond: 1 << 26,
      ...settings,
    },
    tuning: { ...BUCKET_TUNING, backoffMsMax: 1000, ...tuning },
    status,
    logger: silentLogger,
    random: () => 0.5,
    writer: () => String(++writers).padStart(16, "0"),
    fail: (error: unknown) => failures.push(error),
  };
  const finder = new PackFinder(parts);
  const works = [new PackReader(parts, finder), new Rounds(parts), new PackExpiry(parts, finder)];
  node.onStep = () => {
    if (failures.length > 0) throw failures[0];
    while (store.nextMs <= clock.monotonic) store.step();
    broker.retentionPass.tick(clock.monotonic);
    for (const work of works) work.tick();
  };
  return { store, status };
}

/** Runs a node for a time. */
export function runFor(node: SimNode, elapsedMs: number): void {
  const untilMs = node.clock.monotonic + elapsedMs;
  node.until(() => node.clock.monotonic >= untilMs);
}

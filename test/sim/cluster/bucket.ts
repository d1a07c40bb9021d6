// The bucket of a simulated cluster: its settings, its outages, and each node's way to it.

import type { Logger } from "../../../src/base/lib/runtime/logger.ts";
import {
  BUCKET_TUNING,
  BucketService,
  type BucketSettings,
  BucketStatus,
} from "../../../src/engine/bucket/mod.ts";
import type { BucketTuning } from "../../../src/engine/bucket/tuning.ts";
import type { NodeOptions } from "../../../src/engine/lifecycle/mod.ts";
import type { Prng } from "../../support/prng.ts";
import { SIM_ZSTD, SimBucket } from "../../support/sim/bucket.ts";
import { drawBucketTuning } from "../tuning.ts";
import type { ClusterNode } from "./node.ts";
import { evictEarly, watchPacks } from "./packs.ts";
import type { ClusterWorld } from "./world.ts";

/** The bucket of a simulation, with the settings of the nodes that use it. */
export class WorldBucket {
  readonly store: SimBucket;
  readonly settings: BucketSettings;
  readonly tuning: BucketTuning;
  /** What each node's process reports, by its id. */
  readonly statuses = new Map<string, BucketStatus>();
  readonly #world: ClusterWorld;
  readonly #prng: Prng;
  #outageMs: number;

  constructor(world: ClusterWorld, prng: Prng) {
    const pick = <T>(choices: readonly T[]): T => choices[prng.below(choices.length)] as T;
    this.#world = world;
    this.#prng = prng;
    this.store = new SimBucket(prng.fork("requests"), () => world.now, {
      latencyMsMax: pick([1, 10, 60]),
      failing: pick([0, 0.02, 0.15]),
      lateMsMax: pick([100, 3000]),
    });
    this.settings = {
      place: "bucket",
      intervalMs: pick([100, 500, 2000]),
      keepMs: pick([1000, 4000, 86_400_000]),
      localBytes: pick([0, 1, 1, 2000, 20_000, 50_000]),
      // The directory of a pack has a row for each partition.
      memoryBytes: pick([100_000, 3_000_000]) * (world.plan.features.wide ? 10 : 1),
      bytesPerSecond: pick([200_000, 1 << 26]),
    };
    this.tuning = {
      ...BUCKET_TUNING,
      backoffMsMax: 1000,
      ...drawBucketTuning(prng.fork("tuning")),
    };
    this.#outageMs = prng.chance(0.5) ? prng.below(4000) : Infinity;
    watchPacks(this.store);
    world.trace.event("bucket", JSON.stringify([this.settings, this.tuning, this.store.faults]));
  }

  get nextMs(): number {
    return Math.min(this.store.nextMs, this.#outageMs);
  }

  /** Runs the next event of the bucket. */
  act(): void {
    const { now, trace } = this.#world;
    if (this.store.nextMs <= now) {
      this.store.step();
      return;
    }
    this.store.downUntilMs = now + this.#prng.below(2000);
    this.#outageMs = this.store.downUntilMs + this.#prng.below(5000);
    trace.event("outage", `until ${this.store.downUntilMs}`);
  }

  /**
   * Lets every search end in time, and returns what undoes that. A seed may draw one GET at a time, a slow bucket, a short wait,
   * and a cache that keeps too little for the next attempt.
   */
  speedUp(): () => void {
    const { faults } = this.store;
    this.store.faults = { ...faults, latencyMsMax: Math.min(faults.latencyMsMax, 10) };
    return () => {
      this.store.faults = faults;
    };
  }

  /** Ends all faults. Uploads that are late still land. */
  heal(): void {
    this.#outageMs = Infinity;
    this.store.downUntilMs = 0;
    this.store.faults = { ...this.store.faults, failing: 0 };
  }

  /** The option with which a node's process starts its work with the bucket. */
  optionOf(node: ClusterNode, logger: Logger): NodeOptions["bucket"] {
    const world = this.#world;
    const { startNumber } = node;
    const isAlive = (): boolean => node.isUp && node.startNumber === startNumber;
    const prng = this.#prng.fork(`${node.id} ${startNumber}`);
    const status = new BucketStatus();
    this.statuses.set(node.id, status);
    const host = {
      bucket: this.store.portOf({
        deliver: (reply) => {
          if (isAlive() && node.isPaused) node.deferred.push(reply);
          else if (isAlive()) reply();
        },
      }),
      zstd: SIM_ZSTD,
      settings: this.settings,
      tuning: this.tuning,
      status,
      logger,
      random: () => prng.below(1 << 20) / (1 << 20),
      writer: () =>
        [prng.u32(), prng.u32()].map((half) => half.toString(16).padStart(8, "0")).join(""),
      fail: (error: unknown) =>
        isAlive() &&
        world.judge(node, () => {
          throw error;
        }),
    };
    if (world.bug === "bucket_writer_reused") host.writer = () => "0123456789abcdef";
    return (live) => {
      if (world.bug === "bucket_evicted_before_commit") evictEarly(this.store, live.replica);
      return new BucketService({ ...host, ...live });
    };
  }
}

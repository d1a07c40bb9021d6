// A simulated cluster whose nodes run the real work with one simulated bucket.

import { succeed } from "../../../src/base/lib/result.ts";
import type { Problem } from "../../../src/base/model/vitals.ts";
import {
  BUCKET_TUNING,
  type Bucket,
  BucketService,
  type BucketSettings,
  BucketStatus,
  contentsOf,
  explainDenial,
  rangesOf,
  restoreFrom,
} from "../../../src/engine/bucket/mod.ts";
import type { BucketTuning } from "../../../src/engine/bucket/tuning.ts";
import type { NodeOptions } from "../../../src/engine/lifecycle/mod.ts";
import { FileError } from "../../../src/engine/log/mod.ts";
import { problemsOfBucket } from "../../../src/server/monitor/bucket-problems.ts";
import { Prng } from "../prng.ts";
import { SIM_ZSTD, SimBucket } from "./bucket.ts";
import { SimCluster, type SimClusterOptions } from "./cluster.ts";
import { SimDirectory } from "./directory.ts";
import type { SimMember } from "./member.ts";

/** The defaults of production, without packs. */
const SETTINGS: BucketSettings = {
  place: "bucket",
  intervalMs: 10_000,
  keepMs: 3 * 86_400_000,
  localBytes: 0,
  memoryBytes: 1 << 24,
  bytesPerSecond: 1 << 26,
};

interface Options extends SimClusterOptions {
  readonly settings?: Partial<BucketSettings>;
  readonly tuning?: Partial<BucketTuning>;
  /** The nodes on which no bucket is set. */
  readonly without?: readonly string[];
}

/** A cluster with a bucket. */
export class BucketCluster {
  readonly cluster: SimCluster;
  readonly store: SimBucket;
  readonly settings: BucketSettings;
  readonly #options: Options;
  readonly #prng: Prng;
  readonly #statuses = new Map<SimMember, BucketStatus>();
  readonly #failures: unknown[] = [];

  constructor(options: Options = {}, seed = 1) {
    this.#options = options;
    this.#prng = new Prng(seed).fork("bucket");
    this.settings = { ...SETTINGS, ...options.settings };
    this.cluster = new SimCluster({ ...options, bucketOf: (node) => this.#optionOf(node) }, seed);
    this.store = new SimBucket(this.#prng.fork("requests"), () => this.cluster.nowMs);
    for (const node of this.cluster.founders) node.start();
    this.cluster.settle();
  }

  #optionOf(node: SimMember): NodeOptions["bucket"] {
    const status = new BucketStatus();
    this.#statuses.set(node, status);
    if (this.#options.without?.includes(node.id)) return undefined;
    const { store, settings } = this;
    const isAlive = (): boolean => node.isUp && this.#statuses.get(node) === status;
    return (live) => {
      const service = new BucketService({
        ...live,
        bucket: store.portOf({ deliver: (reply) => isAlive() && reply() }),
        zstd: SIM_ZSTD,
        settings,
        tuning: { ...BUCKET_TUNING, ...this.#options.tuning },
        status,
        logger: node.logger,
        random: () => this.#prng.below(1000) / 1000,
        writer: () => node.randomId().slice(16),
        fail: (error) => isAlive() && this.#failures.push(error),
      });
      return {
        flush: () => service.flush(),
        close: () => service.close(),
        tick: () => {
          if (this.#failures.length > 0) throw this.#failures[0];
          while (store.nextMs <= this.cluster.nowMs) store.step();
          service.tick();
        },
      };
    };
  }

  /** What the leader reports. */
  get status(): BucketStatus {
    return this.#statuses.get(this.cluster.leader()) as BucketStatus;
  }

  /** The leader's problems. */
  get problems(): Problem[] {
    return [...problemsOfBucket("leader", this)];
  }

  /** The keys that contain a text, in their order. */
  keys(text: string): string[] {
    return [...this.store.objects.keys()].filter((key) => key.includes(text)).sort();
  }

  /** Creates a compacted topic. */
  table(name: string): number {
    const { cluster } = this;
    const id = cluster.topic(name);
    const changesOf = () => succeed(new Map([["cleanup.policy", "compact"]]));
    cluster.good(cluster.leader().broker.topicChanges.configure([{ name, changesOf }]));
    return id;
  }

  /** Restores the newest point that can be restored, and returns its index; 0 if there is none. No simulated time passes. */
  restore(): number {
    const { cluster } = this;
    const { replica, randomId } = cluster.leader();
    const { direct } = this.store;
    // As the client of S3 does.
    const get: Bucket["get"] = (key, range) =>
      direct.get(key, range).catch((error: unknown) => explainDenial(direct, key, error));
    const place = { bucket: { ...direct, get }, zstd: SIM_ZSTD, clusterId: replica.self.clusterId };
    const unusable = (error: unknown): undefined => {
      if (!(error instanceof FileError)) throw error;
    };
    const contents = cluster.wait(contentsOf(place));
    for (const { to } of rangesOf(contents).toReversed()) {
      const files = new SimDirectory(this.#prng, 512, 2 ** 28);
      const target = { index: to.index };
      const options = { files, nodeId: "restored", randomId, target, onDamage: () => undefined };
      const restored = cluster.wait(restoreFrom(place, contents, options).catch(unusable));
      if (restored !== undefined) return restored.applied.index;
    }
    return 0;
  }
}

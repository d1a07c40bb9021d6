// One single-node cluster of a family that shares a simulated bucket.

import { silentLogger } from "../../../src/base/lib/runtime/logger.ts";
import { type Done, type NamedPacks, packsOf } from "../../../src/engine/bucket/backup/catalog.ts";
import { parseCheckpointKey, parseLogKey } from "../../../src/engine/bucket/layout.ts";
import {
  type Bucket,
  BucketService,
  type BucketSettings,
  BucketStatus,
} from "../../../src/engine/bucket/mod.ts";
import type { BucketTuning } from "../../../src/engine/bucket/tuning.ts";
import type { LogLimits } from "../../../src/engine/log/mod.ts";
import type { Prng } from "../../support/prng.ts";
import { SIM_ZSTD, type SimBucket } from "../../support/sim/bucket.ts";
import type { SimDisk } from "../../support/sim/disk.ts";
import { SimNode, type TestClock } from "../../support/sim/node.ts";

const LIMITS = { segmentBytes: 1 << 14, slabBytes: 1 << 13, tailBytes: 1 << 15, segmentsKept: 0 };

/** What the clusters of a family have in common. */
export interface Home {
  readonly prng: Prng;
  readonly clock: TestClock;
  readonly store: SimBucket;
  readonly settings: Omit<BucketSettings, "keepMs">;
  readonly tuning: BucketTuning;
  readonly compression: Partial<LogLimits>;
  /** Puts the judge between a cluster and the bucket. */
  watched(relative: Relative, bucket: Bucket): Bucket;
  fail(error: unknown): void;
}

/** In what the clusters of a family differ. */
export interface Traits {
  readonly keepMs: number;
  /** By how much the wall clock is ahead. */
  readonly skewMs: number;
}

/** A cluster, from its first start until it is stopped for good. */
export class Relative {
  readonly name: string;
  readonly traits: Traits;
  /** The checkpoints of its own history, oldest first. */
  readonly checkpoints: Done[] = [];
  node!: SimNode;
  status!: BucketStatus;
  isRunning = true;
  readonly #home: Home;
  #service!: BucketService;

  constructor(name: string, home: Home, disk: SimDisk, traits: Traits) {
    this.traits = traits;
    this.name = name;
    this.#home = home;
    this.#start(disk);
  }

  get id(): string {
    return this.node.replica.self.clusterId;
  }

  get packs(): NamedPacks {
    return packsOf(this.node.replica.state);
  }

  /** Whether a restore within its window needs a checkpoint or a log object. */
  restoresFrom(key: string): boolean {
    const fromMs = this.node.replica.time.now() - this.traits.keepMs;
    const horizon =
      this.checkpoints.findLast(({ takenMs }) => takenMs <= fromMs) ?? this.checkpoints[0];
    const index = parseCheckpointKey(key)?.index ?? (parseLogKey(key)?.last ?? 0) - 1;
    return index >= (horizon?.applied.index ?? Infinity);
  }

  restart(): void {
    this.#start(this.node.disk.reopened());
  }

  #start(disk: SimDisk): void {
    const home = this.#home;
    const { prng, store, settings, tuning } = home;
    const { keepMs, skewMs } = this.traits;
    const clock = Object.create(home.clock, { wallMs: { value: () => home.clock.wall + skewMs } });
    const node = new SimNode(disk, { limits: { ...LIMITS, ...home.compression } }, clock);
    this.node = node;
    this.status = new BucketStatus();
    const isAlive = (): boolean => this.isRunning && this.node === node;
    this.#service = new BucketService({
      replica: node.replica,
      broker: node.broker,
      bucket: home.watched(this, store.portOf({ deliver: (reply) => isAlive() && reply() })),
      zstd: SIM_ZSTD,
      settings: { ...settings, keepMs },
      tuning,
      status: this.status,
      logger: silentLogger,
      random: () => prng.below(1000) / 1000,
      writer: () => hexOf(prng, 2),
      fail: (error) => isAlive() && home.fail(error),
    });
  }

  /** Does one piece of work that is due. False: there was none. */
  step(): boolean {
    const { node } = this;
    if (!node.isTurnRequested) return node.disk.step();
    node.isTurnRequested = false;
    node.replica.turn();
    return true;
  }

  tick(): void {
    this.node.replica.tick();
    this.node.broker.retentionPass.tick(this.#home.clock.monotonic);
    this.#service.tick();
  }
}

/** Random hexadecimal digits, eight for each word. */
export const hexOf = (prng: Prng, words: number): string =>
  Array.from({ length: words }, () => prng.u32().toString(16).padStart(8, "0")).join("");

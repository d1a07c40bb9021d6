// Simulates one node under typical load: sessions, locks, counters, documents, many tenants, partitions with retention, a
// quiet topic beside a busy one. Most thresholds are small random values. The simulation checks totals: expired data is deleted, memory is released, a restart
// finds the same data, and no event loop pass (turn) does too much work.

import { FatalError } from "../../src/base/lib/fatal.ts";
import { KeyValues } from "../../src/engine/broker/kv/key-values.ts";
import { KvState } from "../../src/engine/kv/mod.ts";
import { KV_TUNING } from "../../src/engine/kv/tuning.ts";
import { FloorWalk, partitionKey } from "../../src/engine/log/mod.ts";
import { ReadBuffers } from "../../src/engine/log/read/read-buffers.ts";
import { Prng } from "../support/prng.ts";
import { type KeyStep, SimNode, type SimNodeOptions, simDisk } from "../support/sim/node.ts";
import { COMPRESSION, drawCompression } from "./compression.ts";
import { drawFeatures, namesOf, type Weights } from "./features.ts";
import { readQuietTopic, writeQuietTopic } from "./quiet-topics.ts";
import type { SeedResult } from "./run-seed.ts";
import type { Findable, SeedOptions } from "./search.ts";
import { claim } from "./shadow.ts";
import { drawSorting, SORTING } from "./sorting.ts";
import { Trace } from "./trace.ts";
import { drawTuning } from "./tuning.ts";

/** Limits for the work in one event loop pass (turn): a thousandth of what a node may store, or a few milliseconds. */
const TURN_KEYS_MAX = 2000;
const TURN_BYTES_MAX = 1 << 20;
/** Number of stored keys that no client uses. It exceeds the number of keys that one event loop pass may visit. */
const IDLE_KEYS = 2500;
/** Milliseconds within which the node must delete all expired data. */
const GONE_MS_MAX = 600_000;
/** Number of ticks within which the node must release the memory of deleted keys, even at one key per tick. */
const FORGET_TICKS_MAX = 10_000;
/** Number of partitions that clients write to all the time. */
const BUSY_PARTITIONS = 2;
const KIB = 1024;

export const USAGE_FEATURES = { ...COMPRESSION, ...SORTING };
type UsageFeature = keyof typeof USAGE_FEATURES;

const WORKLOADS = [
  "locks",
  "sessions",
  "leases",
  "counters",
  "documents",
  "tenants",
  "records",
] as const;
type Workload = (typeof WORKLOADS)[number];

/** The expected value of a key in the key-value store. */
interface KnownKey {
  readonly value: string;
  /** The key's expiry time: the node may delete the key from then on, and must delete it some time later. */
  readonly endsMs: number;
}

/** Bugs that can be planted in the simulation of typical use, to prove that it finds them. */
export const USAGE_PLANTED = {
  floor_ignored: { violation: /a change that breaks the rules of keys/, hint: 65 },
  pass_ends_early: { violation: /still has records that expired long ago/, hint: 4 },
  deleted_keys_kept: { violation: /\d+ deleted keys are in memory/, hint: 10 },
  turn_walks_all: { violation: /One turn walks \d+ keys/, hint: 1 },
  read_keeps_buffers: {
    violation: /(Reads that have ended hold|of a quiet topic holds) \d+ bytes/,
    hint: 1,
  },
} satisfies Record<string, Findable>;
type UsageBug = keyof typeof USAGE_PLANTED;
export const USAGE_BUGS = Object.keys(USAGE_PLANTED) as UsageBug[];

/** With the planted bug `pass_ends_early`, retention checks only this many partitions of a topic. */
const PARTITIONS_REACHED = 10;
const { floorOf } = KeyValues.prototype;
const { add } = FloorWalk.prototype;
const { giveBack } = ReadBuffers.prototype;
const { forExpired, sweep } = KvState.prototype;

/**
 * Plants a bug in the simulation of typical use:
 * - `floor_ignored`: the leader gives a recreated key a version below the minimum version of its namespace.
 * - `pass_ends_early`: retention checks only the first partitions of a topic.
 * - `deleted_keys_kept`: the node never releases the memory of deleted keys.
 * - `turn_walks_all`: the search for expired keys visits all keys.
 * - `read_keeps_buffers`: a read keeps the pieces of the log that have none of its records.
 */
function plant(bug: UsageBug | undefined): void {
  KeyValues.prototype.floorOf = bug === "floor_ignored" ? () => 0 : floorOf;
  FloorWalk.prototype.add =
    bug === "pass_ends_early"
      ? function early(this: FloorWalk, search) {
          if (search.key % partitionKey(1, 0) < PARTITIONS_REACHED) add.call(this, search);
        }
      : add;
  ReadBuffers.prototype.giveBack = bug === "read_keeps_buffers" ? () => undefined : giveBack;
  KvState.prototype.sweep = bug === "deleted_keys_kept" ? () => undefined : sweep;
  KvState.prototype.forExpired =
    bug === "turn_walks_all"
      ? function walk(this: KvState, ...request) {
          for (const namespace of this.namespaces()) for (const _ of this.items(namespace));
          forExpired.apply(this, request);
        }
      : forExpired;
}

/** Runs the clients of one simulated node for one seed of the simulation of typical use. */
class Usage {
  readonly trace: Trace;
  node: SimNode;
  acts = 0;
  starts = 1;
  readonly #prng: Prng;
  readonly #options: SimNodeOptions;
  readonly #workloads: readonly Workload[];
  readonly #known = new Map<string, KnownKey>();
  readonly #waiting: { readonly waiter: number; readonly steps: readonly KeyStep[] }[] = [];
  readonly #widthMax: number;
  readonly #documentBytesMax: number;
  #number = 0;
  #tenantActs = 0;
  #topicId = 0;
  readonly #partitions: number;
  #walked = { keys: 0, bytes: 0 };

  constructor(seed: number, keepTrace: boolean, features: Weights<UsageFeature>) {
    const prng = new Prng(seed);
    this.trace = new Trace(keepTrace);
    const { tuning, log } = drawTuning(prng.fork("tuning"));
    this.#prng = prng.fork("usage");
    this.#widthMax = this.#pick([1, 3, 10]);
    this.#documentBytesMax = this.#pick([200, 2000]);
    this.#partitions = this.#pick([3, 20, 60]);
    // Run few workloads at a time, because one workload can free the memory that another one leaked.
    const count = this.#pick([1, 1, 2, 3]);
    this.#workloads = Array.from({ length: count }, () => this.#pick(WORKLOADS));
    this.#options = {
      tuning,
      limits: {
        ...log,
        ...drawCompression(prng, features),
        ...drawSorting(prng, features),
        // Only full segments are compressed and sorted.
        segmentBytes: features.zstd + features.sorting > 0 ? 1 << 18 : 1 << 20,
        reserveBytes: 1 << 20,
        slabBytes: 1 << 17,
        tailBytes: 1 << 20,
      },
      brokerLimits: { keysMax: 1e6, bytesMax: 1 << 20, namespacesMax: 30 },
      // The key-value store's memory limit, by the same formula as in `wiring/node-options.ts`: twice the storage limit plus 64 pages.
      keyMemoryBytesMax: 2 * (1 << 20) + 64 * (tuning.kv?.pageBytes ?? KV_TUNING.pageBytes),
    };
    this.trace.event("plan", JSON.stringify({ workloads: this.#workloads, tuning, log }));
    this.node = SimNode.ready(simDisk(seed), this.#options);
    this.#watch();
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#prng.below(choices.length)] as T;
  }

  get #now(): number {
    return this.node.clock.monotonic;
  }

  /** Fails the simulation if one event loop pass (turn) does too much work. */
  #watch(): void {
    const { node } = this;
    const { kv, log } = node.replica;
    this.#walked = { keys: kv.walkedKeys, bytes: log.reader.files.walkedBytes };
    node.onStep = () => {
      const keys = kv.walkedKeys - this.#walked.keys;
      const bytes = log.reader.files.walkedBytes - this.#walked.bytes;
      this.#walked = { keys: kv.walkedKeys, bytes: log.reader.files.walkedBytes };
      claim(kv.irregularChanges === 0, "The log has a change that breaks the rules of keys");
      claim(keys <= TURN_KEYS_MAX, `One turn walks ${keys} keys, of ${kv.liveCount}`);
      claim(bytes <= TURN_BYTES_MAX, `One turn walks ${bytes} bytes of the log`);
    };
  }

  run(): void {
    this.#fill();
    const { memoryBytes } = this.node.replica.kv;
    const acts = this.#pick([100, 300, 800]);
    for (let i = 0; i < acts; i++) {
      this.#act(this.#pick(this.#workloads));
      this.acts += 1;
      if (this.#prng.chance(0.5)) this.node.clock.pass(this.#prng.below(20));
      if (this.#waiting.length >= this.#widthMax) this.#settle();
      if (this.#prng.chance(0.004)) this.#restart();
    }
    this.#settle();
    this.#endRecords();
    this.#rest();
    this.#check();
    this.#restart();
    this.#check();
    this.#leave(memoryBytes);
    const quiet = writeQuietTopic(this.node, this.#prng.fork("quiet"));
    // Time to compress its files.
    for (let i = 0; i < 50; i++) this.#tick();
    this.#restart();
    readQuietTopic(this.node, quiet);
  }

  #tick(): void {
    this.node.clock.pass(100);
    this.node.replica.tick();
    this.node.rest();
  }

  /** Fills the key-value store with keys that are never deleted. */
  #fill(): void {
    for (let at = 0; at < IDLE_KEYS; at += 250)
      this.#change(
        Array.from({ length: 250 }, (_, i) => ({
          namespace: "idle",
          key: `user-${at + i}`,
          value: "v",
          ttlMs: 0,
        })),
      );
    this.#topicId = this.node.topic("logs", this.#partitions);
    const rule = { topic: "logs", partition: undefined, ttlMs: 500, maxBytes: undefined };
    if (this.#workloads.includes("records"))
      this.node.good(this.node.broker.controls.setRetention(rule));
    this.#settle();
  }

  // -- The requests of each workload

  #act(workload: Workload): void {
    const steps = this.#stepsOf(workload);
    if (steps.length > 0) this.#change(steps);
  }

  #stepsOf(workload: Workload): readonly KeyStep[] {
    const put = (namespace: string, key: string, value = "v", ttlMs = 0): KeyStep => ({
      namespace,
      key,
      value,
      ttlMs,
    });
    switch (workload) {
      case "locks": {
        // Lock workload: take and release a lock with a new name.
        const key = `job-${this.#number++}`;
        this.#change([put("app", key)]);
        return [{ namespace: "app", key, value: undefined, ttlMs: 0 }];
      }
      case "sessions":
        // Session workload: renew sessions shortly before or after they expire.
        return [
          put("app", `s${this.#prng.below(6)}`, `${this.#number++}`, 1 + this.#prng.below(60)),
        ];
      case "leases":
        return Array.from({ length: 5 }, (_, i) => put("leases", `l${i}`, "mine", 600_000));
      case "counters":
        return [put("counters", `c${this.#prng.below(3)}`, `${this.#number++}`)];
      case "documents": {
        // The values of all document keys grow together, and start small again when they have become large.
        const step = Math.floor(this.#number++ / 20);
        const bytes = Math.floor(40 * 1.2 ** (step % 30)) % this.#documentBytesMax;
        return Array.from({ length: 10 }, () =>
          put("documents", `d${this.#prng.below(150)}`, "x".repeat(bytes)),
        );
      }
      case "tenants": {
        const namespace = `tenant-${Math.floor(this.#tenantActs++ / 2)}`;
        const keys = Array.from({ length: 5 }, (_, i) => `session-${i}`);
        const isOver = this.#tenantActs % 2 === 0;
        return keys.map((key) => ({ namespace, key, value: isOver ? undefined : "v", ttlMs: 0 }));
      }
      case "records":
        // Write mostly to the first two partitions, so that they always have expired records. Retention must still reach the other partitions.
        this.node.send(this.#topicId, "x".repeat(200), {
          partition: this.#prng.chance(0.7)
            ? this.#prng.below(2)
            : this.#prng.below(this.#partitions),
        });
        if (this.#prng.chance(0.2)) this.node.broker.retentionPass.tick(this.#now);
        return [];
    }
  }

  /** Sends a change of the key-value store. The node processes such changes in the order in which they are sent. */
  #change(steps: readonly KeyStep[]): void {
    this.trace.event("change", steps.map(({ namespace, key }) => `${namespace}/${key}`).join(" "));
    this.#waiting.push({ waiter: this.node.sendKeys(steps), steps });
    for (const { namespace, key, value, ttlMs } of steps) {
      const name = `${namespace}/${key}`;
      const endsMs = ttlMs === 0 ? Number.POSITIVE_INFINITY : this.#now + ttlMs;
      if (value === undefined) this.#known.delete(name);
      else this.#known.set(name, { value, endsMs });
    }
  }

  #settle(): void {
    for (const { waiter, steps } of this.#waiting.splice(0)) {
      const outcome = this.node.outcome(waiter);
      const refusal = "refused" in outcome ? outcome.refused : undefined;
      const what = steps.map(({ namespace, key }) => `${namespace}/${key}`).join(" ");
      claim(
        refusal === undefined,
        `${what.slice(0, 80)} is refused with ${refusal?.code}: ${refusal?.message}`,
      );
    }
  }

  #restart(): void {
    this.#settle();
    const before = this.node.replica.kv;
    const liveCount = before.liveCount;
    this.node.rest();
    this.trace.event("restart");
    this.node = this.node.restarted(this.#options);
    this.starts += 1;
    this.#watch();
    claim(
      this.node.replica.kv.liveCount <= liveCount,
      `After a start there are ${this.node.replica.kv.liveCount} keys of ${liveCount}`,
    );
  }

  /** Writes one last single record to each partition, because retention always keeps a partition's newest batch (chunk). */
  #endRecords(): void {
    if (!this.#workloads.includes("records")) return;
    this.node.rest();
    for (let partition = 0; partition < this.#partitions; partition++)
      this.node.produce(this.#topicId, "last", { partition });
  }

  // -- Checks that expired data is deleted and memory is released

  /** Waits until the node has deleted all expired data. */
  #rest(): void {
    const untilMs = this.#now + GONE_MS_MAX;
    const { kv } = this.node.replica;
    const isGone = (): boolean => {
      const live = [...this.#known.values()].filter(({ endsMs }) => endsMs > this.#now).length;
      return kv.liveCount === live && this.#oldPartition() === undefined;
    };
    this.node.clock.pass(1000);
    let nextPassMs = 0;
    this.node.until(() => {
      if (this.#now >= nextPassMs) {
        nextPassMs = this.#now + 1000;
        // Partitions that always have expired records must not prevent retention from reaching the others.
        if (this.#workloads.includes("records"))
          for (let partition = 0; partition < BUSY_PARTITIONS; partition++)
            this.node.send(this.#topicId, "more", { partition });
        this.node.broker.retentionPass.start();
      }
      return isGone() || this.#now > untilMs;
    });
    const old = this.#oldPartition();
    claim(old === undefined, `Partition ${old} still has records that expired long ago`);
    claim(
      isGone(),
      `There are ${kv.liveCount} keys ${GONE_MS_MAX} ms after the last of them expired`,
    );
  }

  /** Finds a partition that still has more than its newest record, although all its records have expired. */
  #oldPartition(): number | undefined {
    if (!this.#workloads.includes("records")) return undefined;
    const topic = this.node.replica.state.byId(this.#topicId);
    const at = topic?.nextOffset.findIndex(
      (next, partition) =>
        partition >= BUSY_PARTITIONS && next - (topic.startOffset[partition] ?? 0) > 1,
    );
    return at === -1 ? undefined : at;
  }

  /** Checks that the key-value store contains exactly the expected keys. */
  #check(): void {
    const { kv } = this.node.replica;
    let found = 0;
    for (const namespace of kv.namespaces())
      for (const { key, value } of kv.items(namespace)) {
        if (value === undefined) continue;
        const name = `${namespace.name}/${Buffer.from(key).toString()}`;
        const known = this.#known.get(name);
        claim(known?.value === Buffer.from(value).toString(), `Key ${name} has another value`);
        found += 1;
      }
    this.#walked.keys = kv.walkedKeys;
    const live = [...this.#known.values()].filter(({ endsMs }) => endsMs > this.#now).length;
    claim(found === live, `There are ${found} keys, not ${live}`);
    const expiring = [...this.#known.values()].filter(
      ({ endsMs }) => endsMs > this.#now && endsMs < Number.POSITIVE_INFINITY,
    );
    claim(
      kv.deadlineCount === expiring.length,
      `${kv.deadlineCount} deadlines are in memory for ${expiring.length} keys that have one`,
    );
  }

  /** Deletes all data of the clients. Memory use must return to its level before the clients started. */
  #leave(memoryBytes: number): void {
    const names = [...this.#known.keys()].filter((name) => !name.startsWith("idle/"));
    for (const name of names) {
      const [namespace = "", ...key] = name.split("/");
      this.#change([{ namespace, key: key.join("/"), value: undefined, ttlMs: 0 }]);
    }
    this.#settle();
    const { kv } = this.node.replica;
    const isForgotten = (): boolean => kv.tombstoneCount === kv.rememberedCount;
    for (let i = 0; i < 100 || (i < FORGET_TICKS_MAX && !isForgotten()); i++) this.#tick();
    claim(
      isForgotten(),
      `${kv.tombstoneCount} deleted keys are in memory, and ${kv.rememberedCount} are remembered`,
    );
    // Allow two extra memory pages: one stays allocated for the next key, and one holds the remaining tombstones.
    const pageBytes = this.#options.tuning?.kv?.pageBytes ?? KV_TUNING.pageBytes;
    claim(
      kv.memoryBytes <= 1.5 * memoryBytes + 2 * pageBytes + 64 * KIB,
      `Keys take ${kv.memoryBytes} bytes after everybody has left, and took ${memoryBytes} before`,
    );
  }
}

/** Runs one seed of the simulation. Never throws. */
export function runUsageSeed(
  seed: number,
  options: SeedOptions<UsageBug, UsageFeature> = {},
): SeedResult {
  const features = drawFeatures(new Prng(seed), USAGE_FEATURES, options.features);
  const usage = new Usage(seed, options.keepTrace ?? false, features);
  let failure: unknown;
  plant(options.bug);
  try {
    usage.run();
  } catch (error) {
    failure = error instanceof FatalError ? new Error(`The node stopped: ${error.message}`) : error;
    usage.trace.event("failed", String(error));
  } finally {
    plant(undefined);
  }
  const { trace, acts: writes, starts } = usage;
  return {
    seed,
    failure,
    hash: trace.hash,
    steps: trace.step,
    writes,
    starts,
    lines: trace.lines,
    features: namesOf(features),
  };
}

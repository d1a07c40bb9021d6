// One seed of a family of clusters in one bucket: they are restored, borrowed, taken over, copied from a volume and restarted, in
// chains. No cluster may delete what the owner of a folder needs, and only an operator's word changes an owner.

import { drainMicrotasks } from "bun:jsc";
import { decodeText } from "../../../src/base/lib/codecs/bytes.ts";
import { FatalError } from "../../../src/base/lib/fatal.ts";
import { foldersOf } from "../../../src/engine/bucket/backup/catalog.ts";
import { recordHeir } from "../../../src/engine/bucket/backup/heirs.ts";
import { classifyPacks } from "../../../src/engine/bucket/backup/named-packs.ts";
import {
  heirKey,
  parseMarkerKey,
  parsePackKey,
  windowKey,
} from "../../../src/engine/bucket/layout.ts";
import {
  BUCKET_TUNING,
  type Bucket,
  contentsOf,
  planTakeOver,
  rangesOf,
  restoreFrom,
  takeOver,
} from "../../../src/engine/bucket/mod.ts";
import { FileError } from "../../../src/engine/log/mod.ts";
import { Prng } from "../../support/prng.ts";
import { SIM_ZSTD, SimBucket } from "../../support/sim/bucket.ts";
import { SimDirectory } from "../../support/sim/directory.ts";
import { SimDisk } from "../../support/sim/disk.ts";
import { TestClock } from "../../support/sim/node.ts";
import { waitFor } from "../../support/sim/requests.ts";
import { namedKeyOf } from "../cluster/erasure.ts";
import { COMPRESSION, drawCompression } from "../compression.ts";
import { drawFeatures, namesOf, type Weights } from "../features.ts";
import type { SeedResult } from "../run-seed.ts";
import type { Findable, SeedOptions } from "../search.ts";
import { claim } from "../shadow.ts";
import { Trace } from "../trace.ts";
import { type Home, hexOf, Relative, type Traits } from "./relative.ts";

/** The planted bugs. */
export const FAMILY_PLANTED = {
  /** A take-over takes every folder with a named pack. */
  borrowed_taken: { violation: /deletes \S+ which belongs to the cluster/, hint: 56 },
  /** No copy learns of another. */
  contest_lost: { violation: /deletes \S+ which belongs to its original/, hint: 35 },
  /** A copy takes its own window for that of its original. */
  window_ignored: { violation: /deletes \S+\/pack\/\S+ which belongs to its original/, hint: 15 },
} satisfies Record<string, Findable>;
type FamilyBug = keyof typeof FAMILY_PLANTED;
export const FAMILY_BUGS = Object.keys(FAMILY_PLANTED) as FamilyBug[];

const ACTS = 24;
const RUNNING_MAX = 4;
const TICK_MS = 50;
const KEEP_MS = 3000;
const KEEP_MS_MAX = 30_000;
/** A deletion follows its look at once, so it can miss a new owner only while the reply is on its way. */
const LATENCY_MS_MAX = 20;
const FREE_BYTES = 2 ** 28;
const TOPIC = { name: "t", partitions: 2, mode: "sealed", ttlMs: 0, maxBytes: 0 } as const;

class Family implements Home {
  readonly prng: Prng;
  readonly clock = new TestClock();
  readonly store: SimBucket;
  readonly settings;
  readonly tuning;
  readonly compression: Home["compression"];
  readonly trace: Trace;
  /** Number of packs that were deleted rightly. */
  deletedPacks = 0;
  readonly #bug: FamilyBug | undefined;
  readonly #all: Relative[] = [];
  /** What the operator has said: which cluster replaces which, and which copy of a cluster counts. */
  readonly #heirs = new Map<string, string>();
  readonly #originals = new Map<string, Relative>();
  /** Until when a cluster that has lost its rights may not know that. */
  readonly #graces = new Map<Relative, number>();
  #failure: unknown;

  constructor(seed: number, trace: Trace, bug: FamilyBug | undefined, features: Weights<"zstd">) {
    const prng = new Prng(seed).fork("family");
    this.prng = prng;
    this.trace = trace;
    this.#bug = bug;
    this.compression = drawCompression(prng, features);
    const faults = {
      latencyMsMax: LATENCY_MS_MAX,
      failing: this.#pick([0, 0, 0.03]),
      lateMsMax: 300,
    };
    this.store = new SimBucket(prng.fork("requests"), this.clock.monotonicMs, faults);
    this.settings = {
      place: "bucket",
      intervalMs: this.#pick([100, 1000]),
      localBytes: 1,
      memoryBytes: 3_000_000,
      bytesPerSecond: 1 << 26,
    };
    this.tuning = {
      ...BUCKET_TUNING,
      backoffMsMin: 50,
      backoffMsMax: 100,
      roundIdleMs: 200,
      packDropMs: 200,
      claimsKept: this.#pick([1, 8]),
    };
  }

  #pick<T>(items: readonly T[]): T {
    return items[this.prng.below(items.length)] as T;
  }

  get #running(): Relative[] {
    return this.#all.filter(({ isRunning }) => isRunning);
  }

  fail(error: unknown): void {
    this.#failure ??= error;
  }

  until(isDone: () => boolean): void {
    for (const endMs = this.clock.monotonic + 60_000; ; this.trace.step += 1) {
      drainMicrotasks();
      if (this.#failure !== undefined) throw this.#failure;
      if (isDone()) return;
      claim(this.clock.monotonic < endMs, "The family does not get there");
      if (this.#running.some((one) => one.step())) continue;
      const tickMs = (Math.floor(this.clock.monotonic / TICK_MS) + 1) * TICK_MS;
      const isRequest = this.store.nextMs < tickMs;
      this.clock.monotonic = Math.max(this.clock.monotonic, isRequest ? this.store.nextMs : tickMs);
      this.trace.now = Math.floor(this.clock.monotonic);
      if (isRequest) this.store.step();
      else {
        this.clock.wall += TICK_MS;
        for (const one of this.#running) one.tick();
      }
    }
  }

  #pass(elapsedMs: number): void {
    const endMs = this.clock.monotonic + elapsedMs;
    this.until(() => this.clock.monotonic >= endMs);
  }

  #ownerOf(folder: string): Relative | undefined {
    const heir = this.#heirs.get(folder);
    return heir === undefined ? this.#originals.get(folder) : this.#ownerOf(heir);
  }

  watched(by: Relative, bucket: Bucket): Bucket {
    const isLost = (key: string): boolean =>
      this.#bug === "contest_lost" && key.endsWith("/contest");
    return {
      ...bucket,
      put: (key, bytes) => {
        if (key.endsWith("/done")) by.checkpoints.push(JSON.parse(decodeText(bytes.subarray(8))));
        return isLost(key) ? Promise.resolve() : bucket.put(key, bytes);
      },
      list: async (prefix, options) => {
        const listing = await bucket.list(prefix, options);
        if (this.#bug !== "window_ignored") return listing;
        const key = windowKey(by.id, by.traits.keepMs);
        const objects = listing.objects.map((one) =>
          one.key.includes("/window-") ? { ...one, key } : one,
        );
        return { ...listing, objects };
      },
      delete: (key) => {
        if (this.store.objects.has(key)) this.#judgeDeletion(by, key);
        return bucket.delete(key);
      },
    };
  }

  #judgeDeletion(by: Relative, key: string): void {
    const [folder = "", kind = ""] = key.split("/");
    const [owner, pack] = [this.#ownerOf(folder), parsePackKey(key)];
    const needs = (one: Relative | undefined): boolean =>
      one?.isRunning === true &&
      pack !== undefined &&
      classifyPacks(one.packs, folder)(pack) === "named";
    if (pack !== undefined) this.deletedPacks += 1;
    const isReplaced = this.store.objects
      .keys()
      .some((one) => one > key && namedKeyOf(one) === namedKeyOf(key));
    if (needs(by) && !isReplaced) this.fail(new Error(`${by.name} deletes its own ${key}`));
    const isSign = parseMarkerKey(key) !== undefined || ["heir", "contest"].includes(kind);
    if (by === owner || isSign || this.clock.monotonic < (this.#graces.get(by) ?? 0)) return;
    const kin = by.id === owner?.id ? "its original" : "the cluster";
    // Checkpoints go first, and would hide the loss of records that the planted bug must show.
    const isBackup = owner?.isRunning && owner.restoresFrom(key) && this.#bug !== "window_ignored";
    if (needs(owner) || isBackup || by.id !== owner?.id)
      this.fail(new Error(`${by.name} deletes ${key}, which belongs to ${kin} ${owner?.name}`));
  }

  #add(how: string, files?: SimDirectory, traits?: Traits): Relative {
    const usual = { keepMs: this.#pick([KEEP_MS, KEEP_MS, KEEP_MS_MAX]), skewMs: 0 };
    const disk = new SimDisk({ prng: this.prng.fork(`disk ${this.#all.length}`) }, files);
    const one = new Relative(`c${this.#all.length}`, this, disk, traits ?? usual);
    this.#all.push(one);
    if (!this.#originals.has(one.id)) this.#originals.set(one.id, one);
    this.trace.startNumber += 1;
    this.trace.event("start", `${one.name} ${how} as ${one.id} ${JSON.stringify(one.traits)}`);
    return one;
  }

  #ready({ node }: Relative): void {
    this.until(() => node.replica.isReady && node.broker.writeGate() === undefined);
  }

  run(): void {
    const first = this.#add("new");
    for (let i = 0; i < 3; i++) this.#write(first);
    this.#pass(1000);
    const acts: ((one: Relative) => void)[] = [
      ...Array(4).fill((one: Relative) => this.#write(one)),
      ...Array(3).fill((one: Relative) => this.#remove(one)),
      ...Array(3).fill(() => this.#restore()),
      ...Array(2).fill((one: Relative) => this.#copy(one)),
      (one) => this.#restart(one),
      (one) => this.#restart(one),
      (one) => this.#claimIfFenced(one),
      (one) => this.#stop(one),
      () => {
        this.store.downUntilMs = this.clock.monotonic + this.prng.below(KEEP_MS / 4);
        this.#pass(KEEP_MS / 2);
      },
    ];
    for (let i = 0; i < ACTS; i++) {
      this.#pick(acts)(this.#pick(this.#running));
      this.#pass(this.#pick([0, 0, 100, 300, 1.5 * KEEP_MS]));
    }
    this.#finish();
  }

  #write(one: Relative): void {
    this.#ready(one);
    const { node } = one;
    this.trace.event("write", one.name);
    if (node.broker.topic("t") === undefined) waitFor(this, node.broker.createTopic(TOPIC));
    for (let i = 0; i < 12; i++) {
      const waiter = node.send(node.broker.topic("t")!.id, hexOf(this.prng, 200), {
        partition: i % 2,
      });
      this.until(() => node.outcomes.has(waiter));
    }
  }

  #remove(one: Relative): void {
    this.#ready(one);
    const { broker } = one.node;
    const topic = broker.topic("t");
    if (topic === undefined) return;
    this.trace.event("remove", one.name);
    if (this.prng.chance(0.5)) waitFor(this, broker.deletions.deleteTopic(topic));
    else
      for (const partition of [0, 1])
        waitFor(this, broker.deletions.deleteBefore({ topic: "t", partition, beforeOffset: 1e9 }));
  }

  #restart(one: Relative): void {
    this.trace.event("restart", one.name);
    one.restart();
  }

  #stop(one: Relative, isAllowed = this.#running.length > 1): void {
    if (!isAllowed) return;
    this.trace.event("stop", one.name);
    one.isRunning = false;
  }

  /** Starts a snapshot of a cluster's volume, at once or when the original has moved on, often with another window or clock. */
  #copy(one: Relative): void {
    if (this.#running.length >= RUNNING_MAX) return;
    const files = one.node.disk.files.copy(FREE_BYTES);
    const checkpoints = [...one.checkpoints];
    if (this.prng.chance(0.4)) this.#write(one);
    if (this.prng.chance(0.3)) this.#restart(one);
    this.#pass(this.#pick([0, 0, 1200]));
    const keepMs = this.#pick([one.traits.keepMs, KEEP_MS / 10, KEEP_MS / 10, KEEP_MS_MAX]);
    const skewMs = this.#pick([0, 0, 100 * KEEP_MS, -100 * KEEP_MS]);
    const copy = this.#add(`copied from ${one.name}`, files, { keepMs, skewMs });
    copy.checkpoints.push(...checkpoints);
    if (this.prng.chance(0.5)) return;
    // The original is idle meanwhile, so it looks at the bucket only when it sweeps.
    this.#remove(copy);
    if (this.prng.chance(0.3)) this.#restart(copy);
    this.#pass(KEEP_MS);
  }

  #placeOf(clusterId: string) {
    return { bucket: this.store.direct, zstd: SIM_ZSTD, clusterId };
  }

  /** Undefined: the folder has no usable backup. */
  #restored(sourceId: string, isNewest: boolean) {
    const place = this.#placeOf(sourceId);
    const contents = waitFor(this, contentsOf(place));
    const range = rangesOf(contents).at(-1);
    if (range === undefined) return undefined;
    const files = new SimDirectory(this.prng.fork(`restored ${this.trace.step}`), 512, FREE_BYTES);
    const options = {
      files,
      nodeId: "node1",
      randomId: () => hexOf(this.prng, 4),
      target: isNewest ? {} : { index: range.from.index },
      onDamage: () => undefined,
    };
    const restoring = restoreFrom(place, contents, options).catch((error: unknown) => {
      if (!(error instanceof FileError || error instanceof FatalError)) throw error;
    });
    const restored = waitFor(this, restoring);
    return restored && { ...restored, files };
  }

  #restore(): void {
    if (this.#running.length >= RUNNING_MAX) return;
    const source = this.#pick(this.#all.slice(-3));
    const how = this.#pick(["borrow", "borrow", "take-over", "take-over", "take-over by 0.3.0"]);
    const owner = this.#ownerOf(source.id) as Relative;
    // A source that runs may delete what an older point needs before it notices the take-over.
    const isQuiet = this.#running.every(({ id }) => id !== owner.id);
    const restored = this.#restored(source.id, !isQuiet || this.prng.chance(0.5));
    if (restored === undefined || (how === "take-over by 0.3.0" && owner.id !== source.id)) return;
    const bucket = this.store.direct;
    const isNamed = this.prng.chance(0.5);
    const planning = planTakeOver(bucket, source.id, isNamed ? owner.id : undefined);
    const plan = waitFor(
      this,
      planning.catch(() => undefined),
    );
    // Version 0.3.0 can have given the source's folder to a cluster that the operator never named.
    if (how !== "borrow" && plan?.clusters[0] !== owner.id) return;
    const heir = this.#add(`by ${how} of ${source.name}`, restored.files);
    if (how === "borrow" || plan === undefined) return;
    claim(
      owner.id === source.id ||
        isNamed ||
        !this.store.objects.keys().some((key) => key.startsWith(owner.id)),
      `${owner.name} is displaced without its name`,
    );
    for (const one of this.#all)
      if (one.id === owner.id) this.#graces.set(one, this.clock.monotonic + LATENCY_MS_MAX + 1);
    this.#heirs.set(owner.id, heir.id);
    const folders = [source.id, ...foldersOf(heir.packs)];
    if (how === "take-over") waitFor(this, takeOver(bucket, plan, heir.id));
    else
      for (const folder of folders)
        this.store.objects.set(heirKey(folder), new TextEncoder().encode(heir.id));
    if (this.#bug === "borrowed_taken")
      for (const folder of folders) waitFor(this, recordHeir(bucket, folder, heir.id));
  }

  /** The operator names a cluster that was not replaced, and that is the original or has outlived it. */
  #claimIfFenced(one: Relative): void {
    const { status } = one;
    const original = this.#originals.get(one.id) as Relative;
    const isTroubled = status.isContested || (status.fence ?? "unchecked") !== "unchecked";
    if (!isTroubled || this.#heirs.has(one.id) || (one !== original && original.isRunning)) return;
    this.#ready(one);
    for (const other of this.#running) if (other !== one && other.id === one.id) this.#stop(other);
    // Requests of the stopped copies may still arrive.
    this.#pass(this.store.faults.lateMsMax + 500);
    this.#originals.set(one.id, one);
    const request = { folder: undefined, isForced: true };
    const { ok } = waitFor(this, one.node.broker.backups.claimBucket(request));
    this.trace.event("claim", `${one.name}: ${ok}`);
  }

  /** After the operator's word, every cluster that was not replaced has a backup that reaches its newest entry. */
  #finish(): void {
    this.store.faults = { ...this.store.faults, failing: 0 };
    // Every cluster looks at the bucket meanwhile.
    this.#pass(KEEP_MS_MAX / 3 + 1000);
    for (const one of this.#running) {
      if (!one.isRunning || this.#heirs.has(one.id)) continue;
      if (this.#originals.get(one.id) !== one) continue;
      this.#claimIfFenced(one);
      this.#write(one);
      const { appliedIndex } = one.node.replica;
      this.#pass(KEEP_MS);
      const { fence, isContested } = one.status;
      claim(fence === undefined && !isContested, `${one.name} stays fenced: ${fence}`);
      const index = this.#restored(one.id, true)?.applied.index ?? 0;
      claim(
        index >= appliedIndex,
        `A restore of ${one.name} ends at ${index}, before ${appliedIndex}`,
      );
    }
  }
}

/** Runs one seed of the simulation. Never throws. `writes` counts the packs that were deleted. */
export function runFamilySeed(
  seed: number,
  options: SeedOptions<FamilyBug, "zstd"> = {},
): SeedResult {
  const { bug, keepTrace = false } = options;
  const features = drawFeatures(new Prng(seed), COMPRESSION, options.features);
  const trace = new Trace(keepTrace);
  const family = new Family(seed, trace, bug, features);
  let failure: unknown;
  try {
    family.run();
  } catch (error) {
    failure = error;
    trace.event("failed", String(error));
  }
  const { hash, step: steps, startNumber: starts, lines } = trace;
  return {
    seed,
    failure,
    hash,
    steps,
    starts,
    lines,
    writes: family.deletedPacks,
    features: namesOf(features),
  };
}

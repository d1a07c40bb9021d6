// One seed of a cluster with a faulty bucket and changing leaders. At drawn moments a restore must have every record that is
// older than the reported lag, or a problem must show in time. Each lasting fault must show as its own problem.

import { Prng } from "../../support/prng.ts";
import type { BucketRules } from "../../support/sim/bucket.ts";
import { BucketCluster } from "../../support/sim/bucket-cluster.ts";
import type { SimCluster } from "../../support/sim/cluster.ts";
import { TICK_MS } from "../../support/sim/member.ts";
import { COMPRESSION, drawCompression } from "../compression.ts";
import { drawFeatures, namesOf, type Weights } from "../features.ts";
import type { SeedResult } from "../run-seed.ts";
import type { SeedOptions } from "../search.ts";
import { claim } from "../shadow.ts";
import { Trace } from "../trace.ts";
import { PLANTS, type WatchBug } from "./planted.ts";

const ACTS = 12;
/** The window. The leader checks the chain after a sixth of it, and the packs after a third. */
const KEEP_MS = 3000;
/** The time within which a fault must show: the longest pause between two checks, and the requests of a check. */
const NOTICE_MS = KEEP_MS / 3 + 1500;
/** A report is as old as the last tick. */
const SLACK_MS = 2 * TICK_MS;

/** Each rule, and the code with which it refuses. */
const RULES: readonly (readonly [BucketRules, string])[] = [
  [{ isReadOnly: true }, "QuotaExceeded"],
  [{ bodyBytesMax: 2500 }, "EntityTooLarge"],
  [{ refusesDeletions: true }, "RetentionPolicyNotMet"],
];

class Watch {
  restores = 0;
  readonly #prng: Prng;
  readonly #trace: Trace;
  readonly #site: BucketCluster;
  readonly #cluster: SimCluster;
  readonly #topics: readonly number[];
  /** The entry of each acknowledged record, and when it was acknowledged. */
  readonly #written: { readonly index: number; readonly atMs: number }[] = [];
  /** Whether the holds are too small for an outage. */
  readonly #mayOverflow: boolean;
  #hasLostObjects = false;

  constructor(seed: number, trace: Trace, features: Weights<"zstd">) {
    this.#prng = new Prng(seed).fork("watch");
    this.#trace = trace;
    this.#mayOverflow = this.#prng.chance(0.3);
    this.#site = new BucketCluster(
      {
        voters: this.#pick([1, 3, 3]),
        limits: {
          ...drawCompression(this.#prng, features),
          segmentBytes: 1 << 14,
          slabBytes: 1 << 13,
          tailBytes: 1 << 15,
          segmentsKept: 0,
          holdBytesMax: this.#mayOverflow ? 1000 : 1 << 30,
        },
        settings: {
          intervalMs: this.#pick([100, 700]),
          keepMs: KEEP_MS,
          localBytes: this.#pick([0, 1]),
        },
        tuning: {
          backoffMsMin: 20,
          backoffMsMax: 100,
          checkIntervalMs: 1000,
          checkpointPartBytes: 30_000,
          roundIdleMs: 200,
        },
      },
      seed,
    );
    const { cluster, store } = this.#site;
    this.#cluster = cluster;
    this.#topics = [cluster.topic("orders"), this.#site.table("table")];
    store.faults = { latencyMsMax: 3, failing: this.#pick([0, 0, 0.02]), lateMsMax: 300 };
    store.rules = { hidesAbsence: this.#prng.chance(0.5) };
  }

  #pick<T>(items: readonly T[]): T {
    return items[this.#prng.below(items.length)] as T;
  }

  #note(act: string, text = ""): void {
    this.#trace.now = Math.floor(this.#cluster.nowMs);
    this.#trace.step += 1;
    this.#trace.event(act, text);
  }

  run(): void {
    const acts = [
      () => this.#write(),
      () => this.#write(),
      () => this.#compact(),
      () => this.#compact(),
      () => this.#changeLeader(),
      () => this.#changeLeader(),
      () => this.#changeRules(),
      () => this.#changeRules(),
      () => this.#loseObjects(),
      () => this.#spoilPack(),
    ];
    this.#write();
    for (let i = 0; i < ACTS; i++) {
      this.#pick(acts)();
      this.#cluster.pass(this.#pick([0, 30, 300]));
      if (this.#prng.chance(0.5)) this.#judge();
    }
    this.#finish();
  }

  #write(): void {
    const cluster = this.#cluster;
    this.#note("write");
    for (let i = 0; i < 10; i++) {
      const leader = cluster.leader();
      const text = Array.from({ length: 40 }, leader.randomId).join("");
      const waiter = leader.send(this.#pick(this.#topics), text, { key: "k" });
      this.#written.push({ index: leader.stored(waiter).raftIndex, atMs: cluster.nowMs });
    }
  }

  /** Ends the entries that nobody holds. */
  #compact(): void {
    this.#write();
    this.#note("compact");
    for (const node of this.#cluster.live()) node.broker.compact();
    this.#cluster.pass(400);
  }

  #changeLeader(): void {
    const cluster = this.#cluster;
    const leader = cluster.leader();
    const isOrderly = this.#prng.chance(0.5);
    this.#note("restart", `${leader.id}, in order: ${isOrderly}`);
    this.#trace.startNumber += 1;
    if (isOrderly) cluster.wait(leader.replica.handOver.request());
    leader.restart();
    cluster.settle();
  }

  #changeRules(): void {
    const { store } = this.#site;
    const [rules, code] = this.#pick([...RULES, [{}, ""] as const]);
    this.#note("rules", code);
    store.rules = { hidesAbsence: store.rules.hidesAbsence === true, ...rules };
    // Until the refusals of the last rule have arrived.
    this.#cluster.pass(50);
    store.refusals.clear();
    this.#write();
    this.#cluster.pass(this.#pick([0, 800]));
    if (!store.refusals.has(code)) return;
    const isShown = (): boolean =>
      this.#site.problems.some(({ message }) => message.includes(code));
    this.#await(isShown, `No problem names ${code}`);
  }

  /** Deletes one object of the backup, or deletes all. */
  #loseObjects(): void {
    const site = this.#site;
    // On an idle cluster, no checkpoint is due that would mend the loss by chance.
    this.#cluster.pass(this.#pick([0, KEEP_MS / 2]));
    const folder = this.#pick(["/log/", "/checkpoint/"]);
    const isAll = this.#prng.chance(0.2);
    const newest = site.keys(folder).slice(-3);
    const keys = isAll
      ? [...site.keys("/log/"), ...site.keys("/checkpoint/")]
      : newest.slice(this.#prng.below(3)).slice(0, 1);
    this.#note("lose", keys.join());
    this.#hasLostObjects = true;
    for (const key of keys) site.store.objects.delete(key);
    this.#judge();
  }

  #spoilPack(): void {
    const site = this.#site;
    const [topicId = 0] = this.#topics;
    const { packs } = this.#cluster.leader().replica.state;
    const series = packs.seriesOf(topicId).at(-1);
    const key = series && site.keys(`${series.last}-${series.writer}`)[0];
    if (key === undefined || this.#isBlocked) return;
    const isArchived = this.#prng.chance(0.5);
    this.#note(isArchived ? "archive" : "lose", key);
    const bytes = site.store.objects.get(key) as Uint8Array;
    if (isArchived) site.store.archived.add(key);
    else site.store.objects.delete(key);
    const wanted = isArchived ? "packs_archived" : "packs_missing";
    this.#await(() => site.problems.some(({ code }) => code === wanted), `No problem ${wanted}`);
    site.store.archived.delete(key);
    site.store.objects.set(key, bytes);
  }

  /** Whether the leader cannot show its claim, and so does nothing else. */
  get #isBlocked(): boolean {
    return this.#site.status.fence === "unchecked" && this.#site.store.rules.isReadOnly === true;
  }

  #await(isMet: () => boolean, complaint: string, stepMs = 50): void {
    for (const endMs = this.#cluster.nowMs + NOTICE_MS; !isMet(); this.#cluster.pass(stepMs))
      claim(this.#cluster.nowMs < endMs, `${complaint}: ${JSON.stringify(this.#site.problems)}`);
  }

  /** The last entry that a restore has, and the last that the reported lag promises. */
  #compare(): { readonly restored: number; readonly promised: number } {
    const beforeMs = this.#cluster.nowMs - this.#site.status.backupLagMs - SLACK_MS;
    const promised = this.#written.findLast(({ atMs }) => atMs < beforeMs)?.index ?? 0;
    this.restores += 1;
    return { restored: this.#site.restore(), promised };
  }

  #judge(): void {
    const site = this.#site;
    const { restored, promised } = this.#compare();
    const complaint = `A restore ends at ${restored}, but the lag of ${site.status.backupLagMs} ms promises ${promised}`;
    this.#note("judge", `${restored} ${promised}`);
    if (restored >= promised) return;
    // Otherwise the leader knows all that it needs for the right lag.
    const isUnaware = this.#hasLostObjects || restored === 0 || site.status.fence === "unchecked";
    claim(isUnaware, complaint);
    const isRight = (): boolean => {
      if (site.problems.some(({ code }) => /^backup_|_upload_/.test(code))) return true;
      const now = this.#compare();
      return now.restored >= now.promised;
    };
    this.#await(isRight, complaint, 400);
  }

  /** Without faults, the backup becomes whole and all problems end. */
  #finish(): void {
    const site = this.#site;
    const { store } = site;
    store.rules = { hidesAbsence: store.rules.hidesAbsence === true };
    store.faults = { ...store.faults, failing: 0 };
    this.#note("heal");
    const last = this.#written.at(-1)?.index ?? 0;
    const isWell = (): boolean => site.problems.length === 0 && site.restore() >= last;
    this.#await(isWell, "The backup does not recover", 400);
    if (this.#mayOverflow || this.#hasLostObjects) return;
    for (const node of this.#cluster.nodes)
      claim(
        !node.hasSaid("backup_gap") && !node.hasSaid("checkpoint_lost"),
        `${node.id} has a gap`,
      );
  }
}

/** Runs one seed of the simulation. Never throws. `writes` counts the restores that were judged. */
export function runWatchSeed(
  seed: number,
  options: SeedOptions<WatchBug, "zstd"> = {},
): SeedResult {
  const { bug, keepTrace = false } = options;
  const features = drawFeatures(new Prng(seed), COMPRESSION, options.features);
  const trace = new Trace(keepTrace);
  const remove = bug && PLANTS[bug].plant();
  let watch: Watch | undefined;
  let failure: unknown;
  try {
    watch = new Watch(seed, trace, features);
    watch.run();
  } catch (error) {
    failure = error;
    trace.event("failed", String(error));
  }
  remove?.();
  const { hash, step: steps, startNumber: starts, lines } = trace;
  return {
    seed,
    failure,
    hash,
    steps,
    starts,
    lines,
    writes: watch?.restores ?? 0,
    features: namesOf(features),
  };
}

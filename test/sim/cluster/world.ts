// The simulation of a cluster: nodes, network, clients and faults. It uses one thread and one seed, so a run can be
// repeated exactly. Each event affects one node. Afterwards, the simulation lets promises settle and checks the node.

import { drainMicrotasks } from "bun:jsc";
import { InvariantError } from "../../../src/base/lib/assert.ts";
import {
  DamagedRecords,
  FatalError,
  LogReplaced,
  MissingOffsets,
} from "../../../src/base/lib/fatal.ts";
import type { Membership } from "../../../src/base/model/cluster.ts";
import { ColdFailure } from "../../../src/base/model/cold-reads.ts";
import { META_FILE } from "../../../src/engine/log/format/metadata.ts";
import { FileError, joinCluster, openIdentity } from "../../../src/engine/log/mod.ts";
import type { PeerAddress } from "../../../src/engine/replica/ports.ts";
import { Prng } from "../../support/prng.ts";
import { SimCrash } from "../../support/sim/disk.ts";
import { SimNetwork } from "../../support/sim/network.ts";
import { isDamage } from "../faults.ts";
import type { Overrides } from "../features.ts";
import { claim, Violation } from "../shadow.ts";
import { BackupJudge } from "./backup.ts";
import { WholeBatches } from "./batches.ts";
import { WorldBucket } from "./bucket.ts";
import { Budgets } from "./budgets.ts";
import { planOf } from "./circumstances.ts";
import { Clients } from "./clients.ts";
import { isColdFault } from "./cold-reads.ts";
import { CompactedCalls } from "./compaction.ts";
import { CompressedFiles } from "./compressed-files.ts";
import { DyingJobs } from "./dying-jobs.ts";
import { Ends } from "./ends.ts";
import { ClusterFaults } from "./faults.ts";
import type { ClusterFeature } from "./features.ts";
import { Hoarders } from "./hoarders.ts";
import { HookCalls } from "./hooks.ts";
import { Invariants } from "./invariants.ts";
import { checkNode, judge } from "./judge.ts";
import { Ledger, observeApplied } from "./ledger.ts";
import { MemberClient } from "./members.ts";
import { Newcomers } from "./newcomers.ts";
import { ClusterNode, DISK_BYTES, urlOf } from "./node.ts";
import { OutageSigns } from "./outage-signs.ts";
import type { ClusterPlan } from "./plan.ts";
import { type ClusterBug, plantEverywhere } from "./planted.ts";
import { Pools } from "./pools.ts";
import { IdempotentProducers } from "./producers.ts";
import { Promptness } from "./promptness.ts";
import { Recovery } from "./recovery.ts";
import { ScheduleCalls } from "./schedules.ts";
import { SetReads } from "./set-reads.ts";
import { Sorts } from "./sorts.ts";
import { ClusterTrace } from "./trace.ts";
import { Transactors } from "./transactors.ts";
import { Watches } from "./watches.ts";

const PORT = 7000;
/** Time within which a healthy cluster must store a write, and within which all its nodes must have applied everything. */
const WRITE_MS_MAX = 30_000;
const SETTLE_MS_MAX = 240_000;
/** Number of simulation events after which a fault-free cluster that has not settled counts as being in an endless loop. */
const SETTLE_EVENTS_MAX = 150_000;
/** With the smallest limits, each job takes a lease and a settlement of its own. */
const DRAIN_EVENTS_PER_RECORD = 250;
const CHECKS_DISK_FACTOR = 0.02;
const ATTENDED_MS = 200;
const MENDING_MS = 200;
const COMPACTING_MS = 1000;
/** Maximum number of attempts at the simulation's final check, which is repeated after a node has found and repaired damage. */
const CHECKS_MAX = 20;
/** Longest time until the simulation restarts a stopped node, in milliseconds. */
const DOWN_MS_MAX = 1500;

/** Options of a simulation besides its seed. */
export interface ClusterWorldOptions {
  readonly keepTrace?: boolean;
  readonly bug?: ClusterBug | undefined;
  readonly features?: Overrides<ClusterFeature> | undefined;
}

/** A simulation of a cluster. */
export class ClusterWorld {
  readonly plan: ClusterPlan;
  readonly trace: ClusterTrace;
  readonly network: SimNetwork;
  readonly nodes: readonly ClusterNode[];
  readonly addresses: readonly PeerAddress[];
  readonly ledger: Ledger;
  /** Random number generator for key-value requests. */
  readonly keyPrng: Prng;
  /** Random number generator for requests to the in-memory topic. */
  readonly rocketPrng: Prng;
  /** Random number generator for work queue requests. */
  readonly queuePrng: Prng;
  readonly consumerPrng: Prng;
  readonly codecPrng: Prng;
  readonly batches: WholeBatches;
  readonly clients: Clients;
  readonly members: MemberClient;
  readonly transactors: Transactors | undefined;
  readonly producers: IdempotentProducers;
  readonly bucket: WorldBucket | undefined;
  readonly compaction: CompactedCalls | undefined;
  readonly backup: BackupJudge | undefined;
  readonly schedules: ScheduleCalls | undefined;
  readonly hooks: HookCalls | undefined;
  readonly ends: Ends | undefined;
  readonly compressed: CompressedFiles | undefined;
  readonly pools: Pools | undefined;
  readonly sorts: Sorts;
  readonly sets: SetReads;
  readonly watches: Watches;
  readonly hoarders: Hoarders;
  readonly budgets = new Budgets(this);
  readonly promptness = new Promptness(this);
  readonly recovery: Recovery;
  readonly newcomers: Newcomers;
  readonly dyingJobs: DyingJobs;
  readonly faults: ClusterFaults;
  readonly scheduler: Prng;
  readonly bug: ClusterBug | undefined;
  /** Simulated milliseconds since the start of the simulation. */
  now = 0;
  isHealed = false;
  readonly #invariants: Invariants;
  /** The last committed index at which each node replaced a file by the records of a peer. */
  readonly #repaired = new Map<ClusterNode, number>();
  /** Errors of rejected promises, with the node that caused each. The simulation checks them after each event. */
  readonly #thrown: { readonly node: ClusterNode; readonly error: unknown }[] = [];
  readonly #afterwards: (() => void)[] = [];
  /** The node whose event the simulation is running now. */
  #present: ClusterNode | undefined;

  constructor(seed: number, options: ClusterWorldOptions = {}) {
    const prng = new Prng(seed);
    this.bug = options.bug;
    this.plan = planOf(prng, options.features);
    this.trace = new ClusterTrace(options.keepTrace ?? false);
    this.scheduler = prng.fork("scheduler");
    const { faults, features, latencyMsMax, voters, spares } = this.plan;
    this.network = new SimNetwork(prng.fork("network"), {
      latencyMsMax,
      bytesPerSecond: this.plan.linkBytesPerSecond,
      unsentBytesMax: this.plan.unsentBytesMax,
      breaksPerMillion: faults.breaks ? 60 : 0,
      clogsPerMillion: faults.clogs ? 60 : 0,
    });
    const count = voters + spares;
    this.addresses = Array.from({ length: count }, (_, i) => ({
      nodeId: `n${i + 1}`,
      host: `n${i + 1}`,
      port: PORT,
    }));
    this.ledger = new Ledger(
      (id) => this.clients.produces[id - 1],
      (level) => this.#memberBelow(level),
      new OutageSigns(
        this.plan.tuning.broker ?? {},
        () => this.now,
        () => this.nodes.map(({ replica }) => replica),
      ),
    );
    this.ledger.sizes.hasDamage = () => this.nodes.some(({ hasRot }) => hasRot);
    const clocks = prng.fork("clocks");
    this.nodes = this.addresses.map(({ nodeId }, i) => {
      const prngs = { node: prng.fork(`node ${nodeId}`), disk: prng.fork(`disk ${nodeId}`) };
      const node = new ClusterNode(this, i + 1, prngs);
      node.rate = 1 + (clocks.below(2001) - 1000) * (this.plan.driftPerMille / 1_000_000);
      node.wallSkewMs = Math.floor((clocks.below(2001) - 1000) * (this.plan.skewMsMax / 1000));
      node.startMs = clocks.below(300);
      return node;
    });
    this.keyPrng = prng.fork("keys");
    this.rocketPrng = prng.fork("rockets");
    this.queuePrng = prng.fork("queues");
    this.consumerPrng = prng.fork("consumers");
    this.codecPrng = prng.fork("codecs");
    this.batches = new WholeBatches(this, prng.fork("batches"));
    this.clients = new Clients(this, prng.fork("workload"));
    this.members = new MemberClient(this, prng.fork("members"));
    if (features.txn) this.transactors = new Transactors(this, prng.fork("transactors"));
    this.faults = new ClusterFaults(this, prng.fork("faults"));
    this.producers = new IdempotentProducers(this, prng.fork("producers"));
    this.bucket = features.bucket ? new WorldBucket(this, prng.fork("bucket")) : undefined;
    this.backup = this.bucket && new BackupJudge(this, this.bucket, prng.fork("backup"));
    this.compaction = features.compaction
      ? new CompactedCalls(this, prng.fork("compaction"))
      : undefined;
    if (features.schedules) this.schedules = new ScheduleCalls(this, prng.fork("schedules"));
    if (features.pool) this.pools = new Pools(this, prng.fork("pools"));
    if (features.hooks) this.hooks = new HookCalls(this, prng.fork("hooks"));
    if (features.ends) this.ends = new Ends(this, prng.fork("ends"));
    if (features.zstd) this.compressed = new CompressedFiles(this, prng.fork("compressed"));
    this.sorts = new Sorts(this, prng.fork("sorts"));
    this.sets = new SetReads(this, prng.fork("sets"));
    this.watches = new Watches(this, prng.fork("watches"));
    this.hoarders = new Hoarders(this, prng.fork("hoarders"));
    this.recovery = new Recovery(this, prng.fork("recovery"));
    this.newcomers = new Newcomers(this, prng.fork("newcomers"));
    this.dyingJobs = new DyingJobs(this, prng.fork("dying jobs"));
    this.ledger.onEntry.push(() => this.budgets.committed());
    this.#invariants = new Invariants(this);
    this.trace.event("plan", JSON.stringify(this.plan));
  }

  /** Returns a cluster member whose Ayder version does not support the feature level `level`, if there is one. */
  #memberBelow(level: number): string | undefined {
    const members = this.ledger.membership?.members.map(({ nodeId }) => nodeId);
    return this.nodes.find(
      ({ id, featureLevelMax }, i) =>
        featureLevelMax < level && (members?.includes(id) ?? i < this.plan.voters),
    )?.id;
  }

  /** Runs the simulation. Throws `Violation` or an unexpected error. */
  run(): void {
    observeApplied((header, bytes, at) =>
      this.ledger.applied(this.#present?.id ?? "nobody", header, bytes, at),
    );
    plantEverywhere(this.bug);
    try {
      if (!this.plan.isFormed) this.#form();
      const { durationMs, eventsMax, calmShare } = this.plan;
      const share = (): number => Math.max(this.now / durationMs, this.trace.step / eventsMax);
      while (share() < 1) {
        this.recovery.roll(share());
        this.#event(share() >= calmShare);
      }
      this.#heal();
      this.ends?.finish();
      this.schedules?.finish();
      this.hooks?.finish();
      this.#rest();
      this.recovery.upgrade();
      this.recovery.run();
      this.newcomers.run();
      this.dyingJobs.run();
      this.compressed?.flip();
      // The remaining checks read everything, which would take most of a run's events with slow disks.
      for (const node of this.nodes) node.diskFactor = CHECKS_DISK_FACTOR;
      this.#compactAll();
      const slowDown = this.bucket?.speedUp();
      this.#lookAtAll();
      slowDown?.();
      judge(this);
      this.backup?.finish((isDone, complaint) => this.until(isDone, SETTLE_MS_MAX, complaint));
      this.budgets.clear();
    } catch (error) {
      if (error instanceof InvariantError)
        throw new Violation(`${this.#present?.id}: ${error.message}`, { cause: error });
      throw error;
    } finally {
      observeApplied(undefined);
      plantEverywhere(undefined);
    }
  }

  nodeOf(nodeId: string): ClusterNode {
    const node = this.nodes.find(({ id }) => id === nodeId);
    claim(node !== undefined, `There is no node ${nodeId}`);
    return node;
  }

  /** The simulated nodes that are running and have opened their log. */
  live(): ClusterNode[] {
    return this.nodes.filter(({ replica }) => replica !== undefined);
  }

  /** Runs an event of a node. Simulated crashes and expected failures of the node are not errors. */
  guard(node: ClusterNode, act: () => void): void {
    const before = this.#present;
    this.#present = node;
    try {
      act();
    } catch (error) {
      this.#ended(node, error);
    }
    this.#present = before;
  }

  /** Calls `take` with a node's reply when the promise resolves, unless the node's process has ended by then. */
  later<T>(node: ClusterNode, answer: Promise<T>, take: (value: T) => void): void {
    const { startNumber } = node;
    const isGone = (): boolean => !node.isUp || node.startNumber !== startNumber;
    answer
      .then((value) => {
        if (!isGone()) take(value);
      })
      .catch((error: unknown) => {
        if (isGone() || error instanceof LogReplaced) return;
        if (this.#isRot(node, error)) this.trace.about(node, "damage", error.message);
        else if (isColdFault(this, error)) this.trace.about(node, "cold", error.message);
        else this.#thrown.push({ node, error });
      });
  }

  #isRot(node: ClusterNode, error: unknown): error is DamagedRecords {
    // A repair leaves out what the peer has deleted. Until the node has applied that deletion, it tells readers to retry.
    const isBehind = (node.replica?.appliedIndex ?? 0) < (this.#repaired.get(node) ?? 0);
    if (error instanceof MissingOffsets && error.isRepairing && isBehind) return true;
    return error instanceof DamagedRecords && !(error instanceof ColdFailure) && node.hasRot;
  }

  /** Runs a check of a node's reply. If the check fails, its error is thrown after the current simulation event. */
  judge(node: ClusterNode, check: () => void): void {
    try {
      check();
    } catch (error) {
      this.#thrown.push({ node, error });
    }
  }

  /** Runs `act` after the current simulation event, if the node is still running then. */
  afterwards(node: ClusterNode, act: () => void): void {
    const { startNumber } = node;
    this.#afterwards.push(() => {
      if (node.isUp && node.startNumber === startNumber) act();
    });
  }

  /** Handles a diagnostic message that a simulated node has logged. */
  said(node: ClusterNode, event: string, fields?: Readonly<Record<string, unknown>>): void {
    this.trace.about(node, event, fields === undefined ? "" : JSON.stringify(fields));
    // A transfer that keeps the files of the one before continues that copy.
    if (event === "receiving_files" && fields?.["kept"] === 0) node.copies += 1;
    if (event === "backup_gap") this.sorts.noteGap(Number(fields?.["last_index"]));
    if (event === "repair_failed") node.repairFailure = String(fields?.["message"]);
    if (event === "log_dropped") this.#dropsLog(node);
    if (event === "log_damaged") this.foundLoss(node, String(fields?.["what"]));
    // If a crash prevents the node from moving its corrupt data to quarantine, its next start detects the same data loss again.
    if (event === "data_quarantined") this.foundLoss(node, String(fields?.["message"]));
    // The simulation damages only one sector at a time, so the node's data is intact after it repaired the segment from a peer.
    if (event === "segment_repaired") {
      node.hasRot = false;
      this.#repaired.set(node, this.ledger.lastIndex);
    }
  }

  /** A node without room may delete its log, but only if a majority without it has all that it had of the agreed entries. */
  #dropsLog(node: ClusterNode): void {
    const { heldIndex } = node;
    const term = this.ledger.at(heldIndex)?.term ?? 0;
    const voters = this.voters();
    const holders = voters.filter((id) => id !== node.id && this.nodeOf(id).holds(heldIndex, term));
    claim(
      heldIndex === 0 || holders.length > voters.length / 2,
      `${node.id} drops entry ${heldIndex}, which only ${holders} have`,
    );
    node.isLossy = true;
  }

  /** Handles data loss that a node has detected. An injected fault must explain the loss. */
  foundLoss(node: ClusterNode, message: string): void {
    claim(node.hasRot, `${node.id} lost what nobody took: ${message}`);
    node.isLossy = true;
    node.hasFoundLoss = true;
  }

  /** Checks a node that has recovered its log, before it is connected to the simulated network. */
  recovered(node: ClusterNode): void {
    this.#invariants.recovered(node);
  }

  /** Ids of the Raft voters according to the committed log entries. */
  voters(): readonly string[] {
    return (
      this.ledger.membership?.voters ??
      this.addresses.slice(0, this.plan.voters).map(({ nodeId }) => nodeId)
    );
  }

  /** Simulates a power failure of one machine. */
  powerFails(node: ClusterNode, why: string): void {
    this.#end(node, "power", why, true);
  }

  /** Simulates a crash of a node's process while its machine keeps running. */
  processDies(node: ClusterNode, why: string): void {
    this.#end(node, "kill", why, false);
  }

  /** Simulates the loss of a machine and its disk. */
  wipe(node: ClusterNode): void {
    this.#end(node, "wipe", "with its disk", true);
    node.wipe();
  }

  #end(node: ClusterNode, what: string, why: string, isMachine: boolean): void {
    this.trace.about(node, what, why);
    if (node.isUp) node.end(isMachine);
    node.startMs = this.now + 1 + this.scheduler.below(this.isHealed ? 50 : DOWN_MS_MAX);
    this.clients.nodeEnded(node);
    this.members.nodeEnded(node);
    // Discard the pending errors of the exited process, except for violated guarantees found in its replies.
    const others = this.#thrown.filter(
      (thrown) => thrown.node !== node || thrown.error instanceof Violation,
    );
    this.#thrown.splice(0, this.#thrown.length, ...others);
  }

  /** Checks why a node stopped by itself: only an injected disk fault allows this. */
  #ended(node: ClusterNode, error: unknown): void {
    if (error instanceof SimCrash) {
      if (this.compressed?.isKill() === true) this.processDies(node, "in a primitive");
      else this.powerFails(node, "in a primitive");
      return;
    }
    if (error instanceof FatalError || error instanceof FileError) {
      const reason = error instanceof FatalError ? error.reason : error.kind;
      this.trace.about(node, "died", `${reason}: ${error.message}`);
      if (isExplained(node, error)) {
        if (this.scheduler.chance(0.5)) this.processDies(node, "after its end");
        else this.powerFails(node, "after its end");
        return;
      }
      throw new Violation(`${node.id} stopped with ${reason}: ${error.message}`, { cause: error });
    }
    if (error instanceof Violation) throw error;
    this.#present = node;
    throw error;
  }

  /** Writes the cluster's identity and membership to the disk of every voter, as if the voters had bootstrapped the cluster. */
  #form(): void {
    const clusterId = "c".repeat(32);
    const voters = this.nodes.slice(0, this.plan.voters);
    const identities = voters.map((node) =>
      openIdentity(node.disk.files, {
        nodeId: node.id,
        startsAlone: false,
        randomId: node.randomId,
      }),
    );
    const membership: Membership = {
      epoch: 1,
      voters: voters.map(({ id }) => id),
      learners: [],
      members: voters.map((node, i) => ({
        nodeId: node.id,
        address: `${node.id}:${PORT}`,
        httpUrl: urlOf(node.id),
        priority: node.priority,
        incarnation: identities[i]?.meta.incarnation ?? "",
        isReturning: false,
      })),
    };
    for (const [i, node] of voters.entries()) {
      const identity = identities[i];
      if (identity !== undefined) joinCluster(node.disk.files, identity, clusterId, membership);
    }
  }

  /** Runs the next event of the cluster simulation. */
  #event(hasFaults: boolean): void {
    this.trace.step += 1;
    const networkMs = this.network.nextMs;
    const clientMs = Math.min(
      this.clients.nextMs,
      this.producers.nextMs,
      this.transactors?.nextMs ?? Number.POSITIVE_INFINITY,
      hasFaults ? this.members.nextMs : Number.POSITIVE_INFINITY,
    );
    const faultMs = hasFaults ? this.faults.nextMs : Number.POSITIVE_INFINITY;
    let nodeMs = Number.POSITIVE_INFINITY;
    let node: ClusterNode | undefined;
    for (const one of this.nodes) {
      const { nextMs } = one;
      if (nextMs >= nodeMs) continue;
      nodeMs = nextMs;
      node = one;
    }
    const bucketMs = this.bucket?.nextMs ?? Number.POSITIVE_INFINITY;
    const next = Math.max(this.now, Math.min(networkMs, bucketMs, clientMs, faultMs, nodeMs));
    if (next > this.now) {
      this.now = next;
      this.network.advance(next - this.network.nowMs);
    }
    this.trace.now = next;
    let looked: readonly ClusterNode[] = [];
    if (nodeMs <= next && node !== undefined) {
      const actor = node;
      this.guard(actor, () => actor.act());
      actor.wasShort ||= actor.disk.files.freeBytes() < 2 * this.plan.limits.reserveBytes;
      looked = [actor];
    } else if (networkMs <= next) this.network.step();
    else if (bucketMs <= next) this.bucket?.act();
    else if (clientMs <= next) {
      if (this.clients.nextMs <= next) this.clients.act();
      else if (this.producers.nextMs <= next) this.producers.act();
      else if (this.transactors && this.transactors.nextMs <= next) this.transactors.act();
      else this.members.act();
      looked = this.nodes;
    } else {
      this.faults.strike();
      looked = this.nodes;
    }
    this.#settle();
    for (const one of looked) this.guard(one, () => this.#invariants.check(one));
  }

  /** Runs all pending promise callbacks. An error in a callback is handled as a failure of the node that created the promise. */
  #settle(): void {
    drainMicrotasks();
    for (const act of this.#afterwards.splice(0)) act();
    for (let thrown = this.#thrown.shift(); thrown !== undefined; thrown = this.#thrown.shift()) {
      const { node, error } = thrown;
      this.guard(node, () => {
        throw error;
      });
    }
  }

  /**
   * Ends all injected faults, first for a majority of the nodes, which must store a write, and then for all nodes. Every node must then apply
   * all entries, and no data may be missing.
   */
  #heal(): void {
    this.isHealed = true;
    this.bucket?.heal();
    // The remaining checks need room for their writes.
    if (this.plan.features.small)
      for (const { disk } of this.nodes) disk.files.freeBytesLimit += DISK_BYTES;
    const majority = this.faults.majority();
    this.trace.event("heal", majority.map(({ id }) => id).join(" ") || "all");
    this.faults.heal(majority);
    this.clients.hurry();
    const { records } = this.ledger;
    this.until(() => this.ledger.records > records, WRITE_MS_MAX, "A majority takes no write");
    this.trace.event("heal", "all");
    this.faults.heal([]);
    this.network.calm();
    const { acknowledged } = this.clients;
    this.until(
      () => this.clients.acknowledged > acknowledged,
      WRITE_MS_MAX,
      "A healed cluster takes no write",
    );
    // The last records meet workers that already wait.
    const attendedMs = this.now + (this.plan.features.queues > 0 ? ATTENDED_MS : 0);
    const isAttended = (): boolean => {
      this.clients.queues.attend();
      return this.now >= attendedMs;
    };
    this.until(isAttended, SETTLE_MS_MAX, "Time stands still");
    this.clients.isClosing = true;
    this.until(() => this.clients.isIdle, SETTLE_MS_MAX, "A client gets no answer");
    this.until(() => this.producers.isIdle, SETTLE_MS_MAX, "A producer gets no answer");
    this.until(() => this.transactors?.isIdle ?? true, SETTLE_MS_MAX, "A transaction never ends");
    this.until(
      () => this.ledger.transactions.isAtRest,
      SETTLE_MS_MAX,
      "A transaction stays in the state",
    );
    const isDrained = (): boolean => this.clients.queues.isDrained();
    if (this.pools) this.pools.isDraining = true;
    const events = SETTLE_EVENTS_MAX + DRAIN_EVENTS_PER_RECORD * this.ledger.records;
    this.until(isDrained, SETTLE_MS_MAX, "A work queue keeps a message back", events);
    if (this.pools) this.pools.isDraining = false;
    const hasNoMarks = (): boolean => isDrained() && this.ledger.state.queues.cancelMarkCount === 0;
    this.until(hasNoMarks, SETTLE_MS_MAX, "A drained queue keeps a cancel mark");
  }

  /** Ends the clients' errand, and lets the cluster come to rest. */
  close(): void {
    this.clients.isClosing = true;
    this.until(() => this.clients.isIdle, SETTLE_MS_MAX, "A client gets no answer");
    this.#rest();
  }

  /** Runs the simulation until all cluster members have applied all log entries. */
  #rest(): void {
    this.until(
      () => this.#invariants.isSettled(),
      SETTLE_MS_MAX,
      "A healed cluster does not come to rest",
    );
  }

  /** Runs the simulation until the compacted topic has no replaced record and no tombstone on any member. */
  #compactAll(): void {
    const endMs = this.now + SETTLE_MS_MAX;
    while (this.compaction?.isDone() === false) {
      claim(this.now < endMs, `Compaction does not end: ${this.#invariants.describe()}`);
      const untilMs = this.now + COMPACTING_MS;
      this.until(() => this.now >= untilMs, SETTLE_MS_MAX, "Time stands still");
      this.#rest();
    }
  }

  /** Reads all data on every node. Repeats the check after a node has found damage and repaired it from its peers. */
  #lookAtAll(): void {
    const endMs = this.now + SETTLE_MS_MAX;
    for (let round = 0; round < CHECKS_MAX; ) {
      const { lastIndex } = this.ledger;
      const wasWhole = this.live().map((node) => checkNode(this, node));
      if (wasWhole.every(Boolean)) return;
      // A backlog of packs keeps the log growing, which ends a check without any damage.
      if (this.ledger.lastIndex === lastIndex || this.now > endMs) round += 1;
      // Give a node that found damage the time to stop or to fetch the data from its peers.
      const untilMs = this.now + MENDING_MS;
      this.until(() => this.now >= untilMs, SETTLE_MS_MAX, "Time stands still");
      this.#rest();
    }
    claim(false, "A node cannot read all of its data");
  }

  /** Runs the simulation without new faults until a condition holds. Fails with `complaint` if that takes too long. */
  until(
    isDone: () => boolean,
    elapsedMs: number,
    complaint: string | (() => string),
    events = SETTLE_EVENTS_MAX,
  ): void {
    const untilMs = this.now + elapsedMs;
    const untilStep = this.trace.step + events;
    while (!isDone()) {
      const isLate = this.now > untilMs || this.trace.step > untilStep;
      if (isLate) {
        const what = typeof complaint === "string" ? complaint : complaint();
        throw new Violation(`${what}: ${this.#invariants.describe()}`);
      }
      this.#event(false);
    }
  }

  /** Runs the simulation until a node's reply arrives. Returns undefined if the node found damage or stopped. */
  wait<T>(node: ClusterNode, answer: T | Promise<T>): T | undefined {
    if (!(answer instanceof Promise)) return answer;
    const done: { readonly value: T | undefined }[] = [];
    const { startNumber, generation } = node;
    const damaged = (error: unknown): undefined => {
      if (!this.#isRot(node, error) && !isColdFault(this, error)) throw error;
      done.push({ value: undefined });
    };
    this.later(node, answer.catch(damaged), (value) => done.push({ value }));
    this.#settle();
    this.until(
      () => done.length > 0 || node.startNumber !== startNumber || node.generation !== generation,
      SETTLE_MS_MAX,
      "A read does not end",
    );
    return done[0]?.value;
  }
}

/** Whether an injected fault explains why a node stopped. */
function isExplained(node: ClusterNode, error: FatalError | FileError): boolean {
  // A node must start before it can drop anything in `quarantine/`, which may take most of a small disk.
  const mayBeFull =
    node.mayBeFull || node.disk.files.quarantined().some((name) => name.endsWith(META_FILE));
  if (error instanceof FileError)
    return (error.kind === "no_space" && mayBeFull) || (error.kind === "io" && node.hasFailedSync);
  if (isDamage(error)) return node.hasRot;
  return node.hasFailedSync && error.reason === "sync_failed";
}

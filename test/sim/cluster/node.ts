// One node of a simulated cluster and all its restarts: the production class `Node` on a simulated disk, network and
// clock. The simulation decides when the node runs.

import { assert } from "../../../src/base/lib/assert.ts";
import type { Logger } from "../../../src/base/lib/runtime/logger.ts";
import { FEATURE_LEVEL } from "../../../src/base/model/features.ts";
import { Shares } from "../../../src/base/model/shares.ts";
import type { Broker } from "../../../src/engine/broker/mod.ts";
import { type LiveNode, Node } from "../../../src/engine/lifecycle/mod.ts";
import type { Configuration } from "../../../src/engine/raft/mod.ts";
import type { TermRuns } from "../../../src/engine/raft/state.ts";
import type { Clock, Replica, Transport } from "../../../src/engine/replica/mod.ts";
import type { PeerAddress } from "../../../src/engine/replica/ports.ts";
import type { Prng } from "../../support/prng.ts";
import type { SimDirectory } from "../../support/sim/directory.ts";
import { SimDisk } from "../../support/sim/disk.ts";
import { claim } from "../shadow.ts";
import { plantClusterBug, plantedDisk } from "./planted.ts";
import { TRANSACTION_WAITERS } from "./transactors.ts";
import type { ClusterWorld } from "./world.ts";

const NEVER = Number.POSITIVE_INFINITY;
/** Simulated wall clock time at the start of a simulation, in milliseconds since the epoch. */
const EPOCH_MS = 1_700_000_000_000;
const FORMING_MS = 20;
/** Disk space of each simulated node. */
export const DISK_BYTES = 2 ** 26;
const RECLAIM_MS = 1000;
/** Longest simulated delay, in milliseconds, until a node gets the event loop pass (turn) that it has requested. */
const TURN_MS_MAX = 0.2;
const WORDS = ["debug", "info", "warn", "error"] as const;

/** A copy of a simulated node's data directory, on which the node can later be restarted as a fault. */
export interface DirectoryCopy {
  readonly files: SimDirectory;
  /** The unique id of the node's data directory at the time of the copy. */
  readonly incarnation: string;
  /** The node's last log index when its data directory was copied. */
  readonly lastIndex: number;
}

/** The durable part of a node's log. */
interface Durable {
  readonly syncedIndex: number;
  readonly terms: TermRuns;
}

/** A node's log indexes (commit, applied, ...) and Raft configuration at the last check of the invariants. */
interface Marks {
  commitIndex: number;
  appliedIndex: number;
  syncedIndex: number;
  compactedIndex: number;
  configuration: Configuration | undefined;
}

const NO_MARKS: Marks = {
  commitIndex: 0,
  appliedIndex: 0,
  syncedIndex: 0,
  compactedIndex: 0,
  configuration: undefined,
};

/** One node of a simulated cluster. The object stays the same across crashes and restarts. */
export class ClusterNode {
  readonly id: string;
  readonly priority: number;
  disk: SimDisk;
  replica: Replica | undefined;
  broker: Broker | undefined;
  /** The highest feature level that this simulated node's Ayder version supports. */
  featureLevelMax: number;
  /** How often the simulated node's process has started. */
  startNumber = 0;
  /** Number of `Replica` objects created so far. A process creates a new one after a re-sync has replaced its log. */
  generation = 0;
  /** How often the node has begun to receive a copy of the leader's files. */
  copies = 0;
  /** Whether its disk has had less than twice the reserve free. */
  wasShort = false;
  isUp = false;
  isPaused = false;
  /** Whether this node may have lost synced data because of an injected fault. */
  isLossy = false;
  hasRot = false;
  /** Why its last repair failed. */
  repairFailure = "";
  /** Whether the node has detected a loss of its data and has not repaired it yet. */
  hasFoundLoss = false;
  /** A log file that an injected fault has deleted. The node must detect the loss at its next start. */
  lostFile: string | undefined;
  hasFailedSync = false;
  /** Whether the simulated disk was full at any time since the node's process started. */
  mayBeFull = false;
  /** Bytes of the simulated disk's space that an injected fault has made temporarily unavailable. */
  takenBytes = 0;
  wallSkewMs = 0;
  /** Speed of the node's clock relative to simulated time. */
  rate = 1;
  /** Factor by which an injected fault slows down the node's disk. */
  diskFactor = 1;
  diskStalledUntilMs = 0;

  // Simulated times at which the node's next events are due.
  startMs = 0;
  resumeMs = NEVER;
  turnMs = NEVER;
  tickMs = NEVER;
  diskMs = NEVER;
  reclaimMs = NEVER;
  /** Time of the next attempt to open the log, for a node that has no log yet or whose log was replaced. */
  openMs = NEVER;

  /** The cluster's commit index when the node's process started. The node must apply up to that index before it is ready. */
  readyFloor = 0;
  wasReady = false;
  /** Epoch (version number) of the newest Raft membership that the node has used. */
  epoch = 0;
  marks: Marks = { ...NO_MARKS };
  /** All committed entries up to this index are durable on this node. */
  heldIndex = 0;
  /** Requests that arrived while the node was paused. */
  readonly deferred: (() => void)[] = [];
  #node: Node | undefined;
  #bornMs = 0;
  #durable: Durable | undefined;
  readonly #world: ClusterWorld;
  readonly #prng: Prng;
  readonly #diskPrng: Prng;
  /** The id of the old copy of its directory that the node was last given. */
  oldIncarnation: string | undefined;

  constructor(world: ClusterWorld, index: number, prngs: { node: Prng; disk: Prng }) {
    this.#world = world;
    this.#prng = prngs.node;
    this.#diskPrng = prngs.disk;
    this.id = `n${index}`;
    this.priority = world.plan.priorities === "equal" ? 100 : 100 + index;
    this.featureLevelMax = world.plan.upgrade?.from ?? FEATURE_LEVEL;
    this.disk = this.#newDisk();
  }

  /** Creates the node's simulated disk with these files; empty by default. */
  #newDisk(files?: SimDirectory): SimDisk {
    const prng = this.#diskPrng.fork(`disk ${this.startNumber}`);
    const { reads, diskBytes = DISK_BYTES } = this.#world.plan;
    const freeBytesLimit = this.#world.isHealed ? DISK_BYTES : diskBytes;
    const options = { prng, reads, freeBytesLimit, writesOnce: true };
    return new SimDisk({ ...options, ...plantedDisk(this.#world.bug) }, files);
  }

  /** Creates a random id in the format that a real node uses. */
  readonly randomId = (): string =>
    Array.from({ length: 4 }, () => this.#prng.u32().toString(16).padStart(8, "0")).join("");

  /** Simulated time of this node's next event. While the node is paused, only its disk continues. */
  get nextMs(): number {
    if (!this.isUp) return this.startMs;
    const disk = this.#nextDiskMs;
    if (this.isPaused) return Math.min(disk, this.resumeMs);
    return Math.min(disk, this.turnMs, this.tickMs, this.reclaimMs, this.openMs);
  }

  get #nextDiskMs(): number {
    if (this.disk.pending === 0) {
      this.diskMs = NEVER;
      return NEVER;
    }
    if (this.diskMs === NEVER) {
      const { diskMsMax } = this.#world.plan;
      this.diskMs =
        this.#world.now + (this.#diskPrng.below(1000) / 1000) * diskMsMax * this.diskFactor;
    }
    return Math.max(this.diskMs, this.diskStalledUntilMs);
  }

  /** Runs the simulated node's next event. */
  act(): void {
    const { now } = this.#world;
    if (!this.isUp) this.start();
    else if (this.#nextDiskMs <= now) {
      this.diskMs = NEVER;
      this.disk.step();
    } else if (this.isPaused) this.resume();
    else if (this.turnMs <= now) this.turn();
    else if (this.tickMs <= now) this.#tick();
    else if (this.openMs <= now) {
      this.openMs = now + FORMING_MS;
      this.#node?.turn();
    } else if (this.reclaimMs <= now) {
      this.reclaimMs = now + RECLAIM_MS;
      if (this.#world.plan.isHurried) this.replica?.log.reclaimer.hurry();
    }
  }

  turn(): void {
    this.turnMs = NEVER;
    this.#node?.turn();
  }

  #tick(): void {
    this.tickMs = this.#world.now + this.#world.plan.tickMs / this.rate;
    this.#node?.tick();
    this.#world.promptness.check(this);
    // Run no retention during the simulation's final checks: it would look like a difference between nodes.
    if (!this.#world.clients.isClosing) this.broker?.retentionPass.tick(this.#world.now);
  }

  /** Schedules a pass (turn) of the node's event loop after the current simulation event. */
  #wake(): void {
    this.turnMs = Math.min(this.turnMs, this.#world.now);
  }

  /** Starts the simulated node's process. Throws if the start fails. */
  start(): void {
    // A restart may upgrade a node from the old Ayder version to the new version.
    const { upgrade } = this.#world.plan;
    if (this.featureLevelMax === upgrade?.from && this.startNumber > 0 && this.#prng.chance(0.5))
      this.featureLevelMax = upgrade.to;
    this.startNumber += 1;
    this.isUp = true;
    this.startMs = NEVER;
    this.#bornMs = this.#world.now - this.#prng.below(1000);
    this.readyFloor = this.#world.ledger.lastIndex;
    this.wasReady = false;
    this.marks = { ...NO_MARKS };
    this.#world.trace.about(this, "start", this.disk.files.list().sort().join(" "));
    this.#open(this.#world.network.node(this.id));
  }

  /** Starts the production class `Node`, which recovers its log or looks for its cluster. */
  #open(transport: Transport): void {
    const { addresses, clients, plan, producers } = this.#world;
    const settings = plan.settings[Number(this.id.slice(1)) % plan.settings.length];
    assert(settings !== undefined, "A plan has settings");
    const isListed = ({ nodeId }: PeerAddress): boolean =>
      nodeId === this.id || addresses.findIndex((at) => at.nodeId === nodeId) < plan.voters;
    const node = new Node({
      nodeId: this.id,
      disk: this.disk,
      transport,
      cluster: {
        founders: addresses.filter(isListed).map((at) => ({
          ...at,
          priority: this.#world.nodeOf(at.nodeId).priority,
        })),
        isBootstrap: false,
        writeConcern: plan.writeConcern,
        tickMs: plan.tickMs,
        electionTicks: 5 * plan.quickTicks,
        quickTicks: plan.quickTicks,
        heartbeatTicks: plan.heartbeatTicks,
        httpUrl: urlOf(this.id),
        addresses: plan.features.newcomers ? addresses.filter(isListed) : addresses,
        catchUpBytes: plan.catchUpBytes,
      },
      random: () => this.#prng.below(1 << 20) / (1 << 20),
      clock: this.#clock(),
      sink: {
        submittedMs: 0,
        produced: (waiter, firstOffset, count, partition, raftIndex, synced, duplicate) => {
          const outcome = { firstOffset, count, partition, raftIndex, synced, duplicate };
          const { generation } = this;
          this.#world.judge(this, () =>
            waiter <= TRANSACTION_WAITERS
              ? this.#world.transactors?.answered(waiter, outcome)
              : waiter < 0
                ? producers.produced(waiter, outcome)
                : clients.produced(this, generation, waiter, outcome),
          );
        },
        refused: (waiter, refusal) => {
          const { generation } = this;
          this.#world.judge(this, () =>
            waiter <= TRANSACTION_WAITERS
              ? this.#world.transactors?.answered(waiter, refusal)
              : waiter < 0
                ? producers.refused(waiter, refusal)
                : clients.refused(this, generation, waiter, refusal),
          );
        },
      },
      requestTurn: () => {
        const soonMs = this.#world.now + (this.#prng.below(1000) / 1000) * TURN_MS_MAX;
        this.turnMs = Math.min(this.turnMs, soonMs);
      },
      logger: this.#logger(),
      bucket: this.#world.bucket?.optionOf(this, this.#logger()),
      limits: plan.limits,
      tuning: plan.tuning,
      settings,
      featureLevelMax: this.featureLevelMax,
      brokerLimits: { ...plan.brokerLimits, shares: new Shares([], this.#world.pools?.create()) },
      randomId: this.randomId,
      randomSalt: () => this.#prng.u32(),
      onReplaced: () => {
        this.#world.trace.about(this, "replaced");
        this.#forget();
      },
      onLive: (live) => this.#isLive(live, transport),
    });
    this.#node = node;
    node.open();
    if (node.live !== undefined) return;
    transport.onWake = () => undefined;
    this.#world.trace.about(this, "forming");
    this.openMs = this.#world.now;
  }

  /** Whether clients could reach a broker, although the node has not opened its current log files yet. */
  get servesTooEarly(): boolean {
    return this.#node?.isOpening === true && (this.#node.live ?? this.broker) !== undefined;
  }

  /** Drops the node's `Replica` object, after noting which log entries were durable. */
  #forget(): void {
    this.noteDurable();
    this.replica = undefined;
    this.broker = undefined;
    this.marks = { ...NO_MARKS };
    this.wasReady = false;
  }

  #isLive({ replica, broker }: LiveNode, transport: Transport): void {
    this.generation += 1;
    // As with the real transport, a network event triggers a pass of the node's event loop right afterwards.
    transport.onWake = () => this.#wake();
    plantClusterBug(this.#world.bug, this, replica);
    this.#world.compressed?.watch(this, replica);
    this.#world.sorts.watch(this, replica);
    this.replica = replica;
    this.broker = broker;
    this.openMs = NEVER;
    this.tickMs = this.#world.now;
    this.reclaimMs = this.#world.now + RECLAIM_MS;
    const { appliedIndex, raft } = replica;
    this.#world.trace.about(
      this,
      "recovered",
      `applied ${appliedIndex}, ends at ${raft.lastIndex}, term ${raft.term}, fenced ${raft.isFenced}`,
    );
    claim(
      this.lostFile === undefined || this.hasFoundLoss,
      `${this.id} starts without ${this.lostFile}, and does not notice`,
    );
    this.lostFile = undefined;
    if (this.hasFoundLoss) this.hasRot = false;
    this.hasFoundLoss = false;
    this.#world.recovered(this);
  }

  #clock(): Clock {
    return {
      wallMs: () => EPOCH_MS + Math.floor(this.#world.now) + this.wallSkewMs,
      monotonicMs: () => (this.#world.now - this.#bornMs) * this.rate,
    };
  }

  #logger(): Logger {
    const say = (event: string, fields?: Readonly<Record<string, unknown>>): void => {
      this.#world.said(this, event, fields);
    };
    const logger: Record<string, unknown> = { component: () => logger };
    for (const word of WORDS) logger[word] = say;
    return logger as unknown as Logger;
  }

  /** Pauses the simulated node's process until `untilMs`. */
  pause(untilMs: number): void {
    this.isPaused = true;
    this.resumeMs = untilMs;
  }

  resume(): void {
    this.isPaused = false;
    this.resumeMs = NEVER;
    const { now } = this.#world;
    this.tickMs = Math.max(this.tickMs, now);
    this.#wake();
    for (const request of this.deferred.splice(0)) request();
  }

  /** Ends the simulated node's process. @param isMachine Also simulates a power failure, which may lose unsynced data. */
  end(isMachine: boolean): void {
    this.noteDurable();
    if (isMachine) this.disk.crash();
    this.disk = this.disk.reopened();
    this.#world.network.crash(this.id);
    this.isUp = false;
    this.isPaused = false;
    this.replica = undefined;
    this.broker = undefined;
    this.#node = undefined;
    this.hasFailedSync = false;
    this.mayBeFull = this.takenBytes > 0;
    this.diskFactor = 1;
    this.diskStalledUntilMs = 0;
    this.deferred.length = 0;
    for (const when of ["turnMs", "tickMs", "diskMs", "reclaimMs", "openMs", "resumeMs"] as const)
      this[when] = NEVER;
  }

  /** Deletes all data on the simulated node's disk. The node's process must not be running. */
  wipe(): void {
    this.disk = this.#newDisk();
    this.#durable = undefined;
    this.epoch = 0;
    this.heldIndex = 0;
    this.isLossy = true;
    this.hasRot = false;
    this.lostFile = undefined;
    this.takenBytes = 0;
    this.mayBeFull = false;
  }

  /** Replaces the node's data directory with an older copy. The node's process must not be running. */
  putCopyBack(files: SimDirectory, incarnation: string): void {
    this.wipe();
    this.oldIncarnation = incarnation;
    this.disk = this.#newDisk(files);
  }

  /** Whether a log entry is durable on this node, or was durable before an injected data loss. */
  holds(index: number, term: number): boolean {
    if (this.isLossy) return true;
    this.noteDurable();
    const durable = this.#durable;
    if (durable === undefined || index > durable.syncedIndex) return false;
    // The node counts as holding entries that were compacted out of its log, because only committed entries are compacted.
    const isCompacted = index < durable.terms.firstIndex;
    const known = isCompacted ? this.#world.ledger.at(index)?.term : durable.terms.at(index);
    return known === term;
  }

  /** Index and term of the node's last durable log entry; undefined if the node may not vote until its data is repaired. */
  durableEnd(): { readonly index: number; readonly term: number } | undefined {
    if (this.isLossy) return undefined;
    this.noteDurable();
    const { syncedIndex: index, terms } = this.#durable ?? { syncedIndex: 0, terms: undefined };
    return { index, term: terms?.at(index) ?? 0 };
  }

  /** Remembers the durable part of the node's log before its simulated process ends. */
  noteDurable(): void {
    const { replica } = this;
    if (replica === undefined) return;
    this.#durable = { syncedIndex: replica.log.syncedIndex, terms: replica.raft.terms };
  }
}

/** Base URL of a node's HTTP API. */
export const urlOf = (nodeId: string): string => `http://${nodeId}`;

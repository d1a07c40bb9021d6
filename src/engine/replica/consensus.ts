// Drives the Raft state machine on one node: feeds it inputs, saves its term, vote and membership, and sends its messages.
// All other results of an input go to the replica through `RaftEffects`.

import type { Logger } from "../../base/lib/runtime/logger.ts";
import { isMember, type Membership } from "../../base/model/cluster.ts";
import { FEATURE_LEVEL } from "../../base/model/features.ts";
import { type HardState, type Identity, SegmentLog } from "../log/mod.ts";
import { createRaft, type RaftInput, type RaftReady, type RaftState, step } from "../raft/mod.ts";
import type { RecoveredState } from "./entries/recovered-state.ts";
import { PeerPositions } from "./membership/positions.ts";
import type { ReplicaOptions } from "./options.ts";
import { type ControlMessage, encodeControl, encodeRaft } from "./peers/peer-codec.ts";
import type { Clock, PeerHello, RequestTurn, Transport } from "./ports.ts";
import { RunningClock } from "./time/running-clock.ts";
import { REPLICA_TUNING, type ReplicaTuning } from "./tuning.ts";

const NONE: readonly never[] = [];

/** Callbacks by which a Raft step acts on the rest of the replica, in the order in which they are called. */
export interface RaftEffects {
  /** Called when this node is no longer the leader. */
  readonly lose: () => void;
  /** Called to truncate the log from `index` on, because a new leader has written other entries in their place. */
  readonly truncate: (index: number) => void;
  /** A majority has confirmed the leadership: the read with the id `context` may be answered once `index` is applied. */
  readonly confirmRead: (context: number, index: number) => void;
  /** Called when the leader offers a snapshot: its log files up to `index`. */
  readonly takeOffer: (from: string, index: number) => void;
  /** Called when Raft cannot confirm the leadership for the linearizable read with the id `context`. */
  readonly failRead: (context: number) => void;
  /** Called when this node has become the leader. */
  readonly lead: () => void;
  /** Runs one iteration of the replica's loop. Never called by a Raft step: `wantTurn` schedules it. */
  readonly turn: () => void;
}

/** The Raft state of one node, in memory and on disk. */
export class Consensus {
  readonly tuning: ReplicaTuning;
  readonly clock: Clock;
  readonly running: RunningClock;
  readonly logger: Logger;
  readonly transport: Transport;
  readonly identity: Identity;
  /** What this node tells its peers about itself in the handshake. */
  readonly self: PeerHello;
  readonly log: SegmentLog;
  readonly raft: RaftState;
  /** The last durable log index of each other cluster member. */
  readonly positions: PeerPositions;
  /** Index and term of the last log entry that this node has proposed as the leader. */
  proposedIndex = 0;
  proposedTerm = 0;
  readonly #effects: RaftEffects;
  readonly #requestTurn: RequestTurn;
  /** By peer: when a refused message was last reported. */
  readonly #refusedMs = new Map<string, number>();
  #hardState: HardState;
  #isTurnRequested = false;

  constructor(options: ReplicaOptions, recovered: RecoveredState, effects: RaftEffects) {
    const { cluster, disk, limits, randomSalt, tuning } = options;
    const { log, hardState } = recovered;
    const { meta } = log;
    this.#effects = effects;
    this.#requestTurn = options.requestTurn;
    this.tuning = { ...REPLICA_TUNING, ...tuning?.replica };
    this.clock = options.clock;
    this.running = new RunningClock(this.clock, cluster.tickMs, this.tuning.tickLateMsMax);
    this.logger = options.logger;
    this.transport = options.transport;
    this.identity = { ...options.identity, meta };
    this.self = {
      nodeId: meta.nodeId,
      clusterId: meta.clusterId,
      incarnation: meta.incarnation,
      httpUrl: cluster.httpUrl,
      featureLevel: Math.min(FEATURE_LEVEL, options.featureLevelMax ?? FEATURE_LEVEL),
      version: options.version,
    };
    this.log = new SegmentLog({ disk, recovered: log, limits, randomSalt });
    this.#hardState = hardState;
    this.positions = new PeerPositions(
      hardState.membership,
      hardState.positions ?? [],
      options.wentBack,
    );
    this.raft = createRaft({
      nodeId: meta.nodeId,
      configuration: hardState.membership,
      configurationIndex: hardState.configurationIndex,
      term: hardState.term,
      vote: hardState.vote,
      commitIndex: log.appliedChain.index,
      appliedIndex: log.appliedChain.index,
      lastIndex: log.active.chain.index,
      runs: log.terms.map(([index, term]) => ({ index, term })),
      electionTicks: cluster.electionTicks,
      quickTicks: cluster.quickTicks,
      transferTicks: Math.max(cluster.electionTicks, this.tuning.changeMs / cluster.tickMs),
      heartbeatTicks: cluster.heartbeatTicks,
      random: options.random(),
      // A node whose data directory was replaced may have forgotten its votes and acknowledgements, so it must not vote.
      isFenced: !isMember(hardState.membership, this.self),
      ...tuning?.raft,
    });
    if (hardState !== log.hardState) this.log.saveState(hardState);
  }

  /** The members of the cluster, as far as this node has applied and saved them. */
  get membership(): Membership {
    return this.#hardState.membership;
  }

  /** Index of the log entry with the newest applied cluster membership, whether that is saved yet or not. */
  get configurationIndex(): number {
    return this.#hardState.configurationIndex;
  }

  /** Whether a new cluster membership is applied, but not saved to disk yet. */
  get isSavingMembership(): boolean {
    return this.#hardState.configurationIndex !== this.raft.configurationIndex;
  }

  /** On the leader: whether a membership change is proposed, and not applied and saved yet. */
  get isChangingMembers(): boolean {
    const { pendingConfigurationIndex, appliedIndex } = this.raft;
    return pendingConfigurationIndex > appliedIndex || this.isSavingMembership;
  }

  /** Index of the last log entry that is both committed and durable on this node. */
  get durableCommit(): number {
    return Math.min(this.raft.commitIndex, this.log.syncedIndex);
  }

  /** Passes an input to the Raft state machine, and carries out the resulting actions. */
  drive(input: RaftInput): RaftReady {
    const ready = step(this.raft, input);
    if (ready.lostLeadership === true) this.#effects.lose();
    if (ready.truncateFrom !== undefined) this.#effects.truncate(ready.truncateFrom);
    if (ready.hardState !== undefined) {
      this.#hardState = { ...this.#hardState, ...ready.hardState };
      this.saveState();
    }
    for (const message of ready.messages)
      this.send(message.to, message.kind, "urgent", [encodeRaft(message, this.clock.wallMs())]);
    for (const { context, index } of ready.reads ?? NONE) {
      this.#effects.confirmRead(context, index);
      this.wantTurn();
    }
    if (ready.snapshotOffered !== undefined)
      this.#effects.takeOffer(ready.snapshotOffered.from, ready.snapshotOffered.index);
    for (const context of ready.failedReads ?? NONE) this.#effects.failRead(context);
    if (ready.becameLeader === true) this.#effects.lead();
    return ready;
  }

  /** Proposes one log entry to Raft, and returns its index and term. @param isConfiguration Whether the entry is a membership change. */
  propose(isConfiguration: boolean): { readonly index: number; readonly term: number } {
    this.drive({ kind: "proposed", entries: 1, isConfiguration });
    this.proposedIndex = this.raft.lastIndex;
    this.proposedTerm = this.raft.term;
    return { index: this.proposedIndex, term: this.proposedTerm };
  }

  /** Forgets which log entries a follower has acknowledged: it may not have those entries any more. */
  forget(nodeId: string): void {
    this.drive({ kind: "forget", nodeId });
  }

  /** Sends a peer a control message: one that is not part of Raft. */
  sendControl(to: string, message: ControlMessage, isBulk = false): void {
    const bytes = encodeControl(message, this.clock.wallMs());
    const priority = isBulk || bytes.length > this.tuning.urgentBytesMax ? "bulk" : "urgent";
    this.send(to, message.kind, priority, [bytes]);
  }

  /** Sends a message that a timeout repeats if it is lost. Warns if the queue of a connected peer refuses it. */
  send(to: string, kind: string, priority: "urgent" | "bulk", parts: readonly Uint8Array[]): void {
    if (this.transport.send(to, priority, parts)) return;
    const { isConnected, unsentBytes } = this.transport.link(to);
    const now = this.clock.monotonicMs();
    const lastMs = this.#refusedMs.get(to) ?? Number.NEGATIVE_INFINITY;
    if (!isConnected || now - lastMs < this.tuning.refusedWarnMs) return;
    this.#refusedMs.set(to, now);
    const bytes = parts.reduce((sum, part) => sum + part.length, 0);
    this.logger.warn("peer_send_refused", { node: to, kind, bytes, unsent_bytes: unsentBytes });
  }

  /** Schedules a turn (one iteration of the replica's loop). Further calls before it begins have no effect. */
  wantTurn(): void {
    if (this.#isTurnRequested) return;
    this.#isTurnRequested = true;
    this.#requestTurn(this.#effects.turn);
  }

  /** Called at the start of each iteration of the replica's loop, so that `wantTurn` can schedule the next one. */
  turnBegins(): void {
    this.#isTurnRequested = false;
  }

  /** Saves the cluster membership of an applied log entry to disk. */
  saveMembership(membership: Membership, configurationIndex: number): void {
    this.#hardState = { ...this.#hardState, membership, configurationIndex };
    this.saveState();
  }

  /** Saves the Raft state with the positions of all members, even if nothing has changed. */
  saveState(): void {
    const positions = this.positions.save(this.membership);
    this.#hardState = { ...this.#hardState, commitIndex: this.durableCommit, positions };
    this.log.saveState(this.#hardState);
  }

  /** Saves the last durable log index of every member, so that the next start notices when a log file or its end is missing. */
  savePosition(): void {
    const { commitIndex, positions } = this.#hardState;
    const isNews = this.positions.save(this.membership).join() !== positions?.join();
    if (this.durableCommit > commitIndex || isNews) this.saveState();
  }
}

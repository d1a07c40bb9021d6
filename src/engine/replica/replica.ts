// The engine of one node: drives consensus, log and state. The simulator runs this same class.
//
// All work happens in turns. A turn is one iteration of the replica's loop, and one synchronous
// function, so nothing changes between its steps:
//
// 1. Take the messages of peers, and the completions of the disk.
// 2. Apply the entries that are committed and durable here, and answer their requests.
// 3. Let the broker's queues lease jobs, which can then share the next write.
// 4. Submit the next write, and send each follower the entries that it lacks.
// 5. Wake the readers that wait.
//
// `tick` adds what depends on time: elections, timeouts and maintenance. A new leader accepts
// writes only once the first entries of its term are applied (`#lead`, `#establish`), because only
// then does its state include all that earlier leaders have committed. After a snapshot transfer,
// or when the node takes a new incarnation, the replica closes, and `onReplaced` asks for a new
// one. DESIGN.md in this folder has the design.

import type { Logger } from "../../base/lib/runtime/logger.ts";
import type { Membership } from "../../base/model/cluster.ts";
import { isAlone, isMember } from "../../base/model/cluster.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import { FEATURE_LEVEL_MIN } from "../../base/model/features.ts";
import type { ProduceSink } from "../../base/model/produce.ts";
import type { Vitals } from "../../base/model/vitals.ts";
import type { KvState } from "../kv/mod.ts";
import {
  type ChainEnd,
  dropLog,
  type HardState,
  type IncomingFiles,
  LOG_TUNING,
  PlainDisk,
  type SegmentLog,
} from "../log/mod.ts";
import { type RaftState, termAt } from "../raft/mod.ts";
import type { TopicsState } from "../topics/mod.ts";
import { Consensus } from "./consensus.ts";
import type { Applier } from "./entries/apply.ts";
import type { Batcher } from "./entries/batcher.ts";
import { Orphans } from "./entries/orphans.ts";
import { PartitionOffsets } from "./entries/partition-offsets.ts";
import { Reads } from "./entries/reads.ts";
import { recoverState } from "./entries/recovered-state.ts";
import { Concerns, EntryCallbacks, namespaceWaitKey, WaitingReaders } from "./entries/waiters.ts";
import { Writes } from "./entries/writes.ts";
import { NO_EVENTS, type ReplicaEvents } from "./events.ts";
import { Gate } from "./gate.ts";
import { Elections } from "./leader/elections.ts";
import { Followers } from "./leader/followers.ts";
import { HandOver } from "./leader/hand-over.ts";
import { Health } from "./leader/health.ts";
import { LeaderChange } from "./leader/leader-change.ts";
import { Leadership } from "./leader/leadership.ts";
import { ReserveRoom } from "./leader/reserve-room.ts";
import { Compaction } from "./maintenance/compaction.ts";
import { MaintenanceTimes } from "./maintenance/maintenance-times.ts";
import { Slices } from "./maintenance/slices.ts";
import { isOtherThan } from "./membership/addresses.ts";
import { ClusterSettings } from "./membership/cluster-settings.ts";
import { Incarnations } from "./membership/incarnations.ts";
import { MemberHolds } from "./membership/member-holds.ts";
import { Members } from "./membership/members.ts";
import { PeerList } from "./membership/peer-list.ts";
import type { ReplicaOptions } from "./options.ts";
import { PeerRepair } from "./peer-repair/peer-repair.ts";
import { Inbox } from "./peers/inbox.ts";
import { Intake } from "./peers/intake.ts";
import type { UploadReport } from "./peers/peer-codec.ts";
import type { Clock, PeerHello } from "./ports.ts";
import { DiskWatch } from "./time/disk-watch.ts";
import { LogClock } from "./time/log-clock.ts";
import { TurnWatch } from "./time/turn-watch.ts";

/** Ids of linearizable reads start at the wall clock times this number, so that they keep rising across restarts. */
const READS_PER_MS = 1024;

const REPLACED = refuse("not_ready", "The node has just been re-synced from another node");
const STOPPING = refuse("not_ready", "The node is stopping");

const ignore = (): void => undefined;

/** The engine of one node: its log, its state and Raft, driven by `turn` and `tick`. */
export class Replica {
  readonly state: TopicsState;
  readonly kv: KvState;
  readonly disk: PlainDisk;
  readonly sink: ProduceSink;
  readonly consensus: Consensus;
  readonly raft: RaftState;
  readonly log: SegmentLog;
  readonly clock: Clock;
  readonly logger: Logger;
  readonly batcher: Batcher;
  readonly gate: Gate;
  readonly writes: Writes;
  readonly diskWatch: DiskWatch;
  readonly leaderChange: LeaderChange;
  readonly health: Health;
  readonly reserve: ReserveRoom;
  readonly handOver: HandOver;
  readonly orphans: Orphans;
  readonly members: Members;
  readonly peerList: PeerList;
  readonly peerRepair: PeerRepair;
  readonly compaction: Compaction;
  readonly reads: Reads;
  readonly concerns: Concerns;
  readonly settings: ClusterSettings;
  readonly time: LogClock;
  readonly turns: TurnWatch;
  readonly slices: Slices;
  readonly leadership = new Leadership(this);
  readonly callbacks = new EntryCallbacks();
  readonly readers = new WaitingReaders();
  /** The latest report of each peer, until the monitor takes it. */
  readonly peerVitals = new Map<string, Vitals>();
  /** The leader's latest report of its backup, until the work with the bucket takes it. */
  uploadReport: UploadReport | undefined;
  /** Number of log entries that were replayed at start-up, for log messages and metrics. */
  readonly replayedEntries: number;
  /** Number of elections that this node has won. */
  elections = 0;
  /** Whether the log has had no work for a while. */
  isResting = false;
  /** Callbacks to the broker, which installs them. */
  events: ReplicaEvents = NO_EVENTS;
  /** Called when this replica's log files were replaced, or its data directory got a new id: the caller must open a new replica. */
  onReplaced: () => void = ignore;
  readonly #options: ReplicaOptions;
  readonly #applier: Applier;
  readonly #offsets: PartitionOffsets;
  readonly #incarnations: Incarnations;
  readonly #followers: Followers;
  readonly #holds: MemberHolds;
  readonly #inbox: Inbox;
  readonly #elections: Elections;
  readonly #times: MaintenanceTimes;
  #appliedChain: ChainEnd;
  #isAskingReady = false;
  #isDetached = false;
  /** A counter that grows whenever a topic is created, changed or deleted, so also when a partition's start offset rises. */
  #floorsVersion = 0;

  /** Recovers the node's log and state from disk, and blocks until that is done. Throws `FatalError`, `FileError`. */
  constructor(options: ReplicaOptions) {
    const { clock, cluster, limits, logger } = options;
    const disk = new PlainDisk(options.disk, { ...LOG_TUNING, ...limits });
    const { addresses, electionTicks, tickMs } = cluster;
    this.#options = options;
    this.disk = disk;
    this.clock = clock;
    this.logger = logger;
    this.sink = options.sink;
    const recovered = recover(disk, options);
    this.state = recovered.state;
    this.kv = recovered.kv;
    this.#applier = recovered.applier;
    this.#appliedChain = recovered.log.appliedChain;
    this.replayedEntries = recovered.log.replayedEntries;

    const consensus = new Consensus({ ...options, disk }, recovered, {
      lose: () => this.#lose(),
      truncate: (index) => this.writes.truncate(index, this.#appliedChain),
      confirmRead: (context, index) => this.reads.confirmed(context, index),
      takeOffer: (from, index) => this.peerRepair.offered(from, index),
      failRead: (context) => this.reads.failed(context),
      lead: () => this.#lead(),
      turn: () => this.turn(),
    });
    this.consensus = consensus;
    this.raft = consensus.raft;
    this.log = consensus.log;
    this.turns = new TurnWatch(clock, logger, consensus.tuning, options.trace);
    this.time = new LogClock(consensus, recovered.log.active.chain.timestampMs);
    this.writes = new Writes(consensus, this.time, recovered.log);
    this.batcher = this.writes.batcher;
    this.slices = new Slices(consensus, this.turns, () => !this.writes.isDrained);
    this.gate = new Gate(consensus, this.writes.unapplied, addresses, options.requestBytesMax);
    this.diskWatch = new DiskWatch(consensus, this.writes);
    this.reserve = new ReserveRoom(consensus, this.gate, this.leadership.pending());
    this.health = new Health(consensus, this.diskWatch, this.reserve, electionTicks * tickMs);
    this.leaderChange = new LeaderChange(consensus, this.gate, this.health, electionTicks * tickMs);
    this.orphans = new Orphans(consensus, this.gate, this.leaderChange);
    this.handOver = new HandOver(this);
    this.members = new Members(this, addresses);
    this.peerList = new PeerList(consensus, addresses);
    this.settings = new ClusterSettings(consensus, this.state, this.writes, options.settings);
    this.concerns = new Concerns(consensus, cluster.writeConcern);
    this.reads = new Reads(consensus, Math.floor(clock.wallMs()) * READS_PER_MS);
    const intake = new Intake();
    this.#offsets = new PartitionOffsets(this.state);
    this.#incarnations = new Incarnations(consensus, this.health, addresses);
    const isReady = (): boolean => this.gate.isReady;
    this.peerRepair = new PeerRepair(consensus, disk, this.#offsets, intake, isReady);
    this.compaction = new Compaction(this, options.randomId);
    this.#followers = new Followers(consensus, this.writes, this.peerRepair, cluster.catchUpBytes);
    this.#holds = new MemberHolds(consensus);
    this.#inbox = new Inbox(this, this.#incarnations, intake);
    this.#elections = new Elections(consensus, options);
    this.#times = new MaintenanceTimes(consensus, limits.scrubPassMs ?? LOG_TUNING.scrubPassMs);
    this.#connect();
  }

  /** Installs the callbacks between the components of this replica. */
  #connect(): void {
    const { consensus, log } = this;
    this.#applier.readers = this.readers;
    this.#applier.onTopicChange = (topicId) => {
      this.#floorsVersion += 1;
      this.events.topicChanged(topicId);
    };
    this.#applier.onKeyChange = (namespace, index) => {
      this.events.keyChanged(namespace.id, index);
      this.readers.grant(namespaceWaitKey(namespace.id), index + 1);
      // The namespace may be new. Readers that wait for a namespace which does not exist yet do not know its id, so wake all of them.
      if (namespace.changedIndex === 0) this.readers.grant(namespaceWaitKey(undefined), index + 1);
    };
    this.#applier.onConfigured = (membership, index) => consensus.saveMembership(membership, index);
    log.onCompacted = (index) => {
      if (index > this.raft.compactedIndex) consensus.drive({ kind: "compacted", index });
    };
    log.onDamaged = (segment, message) => {
      this.peerRepair.repairs.add(segment, message);
      // A single-node cluster has no peer to repair from.
      return !isAlone(this.membership, this.self.nodeId);
    };
    log.rewriter.onFailed = (message) => this.logger.warn("rewrite_failed", { message });
    log.reader.buffers.onRetire = () => consensus.wantTurn();
    this.disk.onWake = () => consensus.wantTurn();
    // Handle messages from peers at once: a follower must not answer a read before it has processed a commit index that has already arrived.
    consensus.transport.onWake = () => this.turn();
    if (this.isListOther) {
      const members = this.membership.members.map((member) => member.nodeId).join(",");
      this.logger.warn("node_list_differs", { members });
    }
    this.peerList.open();
  }

  /** What this node tells its peers about itself in the handshake. */
  get self(): PeerHello {
    return this.consensus.self;
  }

  /** The members of the cluster, as far as this node has applied and saved them. */
  get membership(): Membership {
    return this.consensus.membership;
  }

  /** Whether this node may answer reads: after its start, it has applied everything that the leader had committed. */
  get isReady(): boolean {
    return this.gate.isReady;
  }

  /** Whether this node accepts writes: it is the leader, and has applied the first entry of its term. */
  get isLeading(): boolean {
    return this.gate.isLeading;
  }

  get appliedIndex(): number {
    return this.#applier.appliedIndex;
  }

  /** The last log entry that this node has applied. */
  get appliedChain(): ChainEnd {
    return this.#appliedChain;
  }

  /** Whether this node was removed from the cluster, as far as it knows. */
  get isRemoved(): boolean {
    return this.#incarnations.isRemoved;
  }

  /** Whether this node is or was a member of the cluster, rather than a new node that waits to be added. */
  get wasMember(): boolean {
    return this.#incarnations.wasMember;
  }

  /** Whether the configured node list differs from the cluster's members. If so, the list only supplies addresses. */
  get isListOther(): boolean {
    return isOtherThan(this.#options.cluster.addresses, this.membership);
  }

  /**
   * Calls `run` asynchronously, once everything that this node has accepted so far is applied and a majority has confirmed
   * that the node is still the leader. Calls `lost` when that cannot be confirmed.
   */
  confirm(run: () => void, lost: (refusal: Refusal) => void): void {
    const refuseIt = (): void => lost(this.gate.refusalOfOthers);
    const term = this.leadership.term();
    const confirm = (): void => {
      this.reads.confirmLead((answer) => {
        if (answer.ok && !term.isOver) run();
        else refuseIt();
      });
    };
    const { pendingIndex } = this.writes;
    if (pendingIndex > this.appliedIndex) this.callbacks.add(pendingIndex, confirm, refuseIt);
    else confirm();
  }

  /** Runs one iteration of the replica's loop. Throws `FatalError` and `InvariantError`: both stop the node. */
  turn(): void {
    this.batcher.assertWhole();
    this.consensus.turnBegins();
    if (this.#isDetached) return;
    this.turns.begin("peers");
    this.slices.runSome();
    this.turns.enter("peers");
    this.#turn();
    this.turns.end();
  }

  #turn(): void {
    const { buffers } = this.log.reader;
    const hasPeers = this.consensus.transport.hasNoPeers !== true;
    if (buffers.hasRetired) buffers.recycle();
    this.log.tail.turnBegins();
    if (this.#incarnations.isOldCopy || this.peerRepair.shortage.dropsLog) {
      this.#reincarnate();
      return;
    }
    if (hasPeers) {
      const files = this.peerRepair.newerFiles();
      if (files !== undefined) {
        this.#makeWay(files);
        return;
      }
      this.#inbox.receive();
      this.peerRepair.flush();
    }
    this.turns.enter("disk");
    this.#complete();
    this.turns.enter("apply");
    this.#applyCommitted();
    this.orphans.turn(this.appliedIndex, this.diskWatch.overdueMs >= this.consensus.tuning.yieldMs);
    this.handOver.turn();
    this.turns.enter("queues");
    this.events.turn();
    this.turns.enter("submit");
    this.writes.submit(this.gate.isEstablished, this.appliedIndex);
    if (hasPeers) {
      this.turns.enter("followers");
      this.#followers.replicate();
      this.health.turn();
      if (this.health.hasNews) this.#incarnations.sendPositions();
    }
    this.turns.enter("readers");
    this.concerns.widened(this.membership, this.#matchOf, this.sink);
    if (this.appliedIndex >= this.reads.dueIndex) this.reads.wake(this.appliedIndex);
    if (this.readers.wakeSome(this.consensus.tuning.wokenPerTurnMax)) this.consensus.wantTurn();
    this.leaderChange.turnEnds();
    this.slices.turnEnds();
  }

  readonly #matchOf = (nodeId: string): number => this.raft.progress.get(nodeId)?.matchIndex ?? 0;

  /** Closes this replica once no disk operation is in flight, so that a new replica can open the files. Returns false if it must still wait. */
  #tryClose(): boolean {
    this.gate.isReplaced = true;
    this.gate.isReady = false;
    this.#complete();
    if (!this.log.isQuiet) return false;
    this.log.jobs.isEnding = true;
    this.#close();
    // Wake the waiting readers, so that they retry on the replica that replaces this one.
    this.readers.wakeAll();
    this.peerRepair.close();
    this.reads.close(REPLACED);
    return true;
  }

  /**
   * Gives this node a new incarnation id, under which it has never voted. A node that starts from an old copy of its data directory
   * needs one, because it may have forgotten votes. So does one that drops its log, and with it entries that it acknowledged.
   */
  #reincarnate(): void {
    // The node reads no message until its jobs have ended, so it must not start further ones.
    this.log.jobs.isEnding = true;
    if (!this.#tryClose()) return;
    this.log.reincarnate({
      ...this.consensus.identity.meta,
      incarnation: this.#options.randomId(),
    });
    if (this.peerRepair.shortage.dropsLog) {
      dropLog(this.disk.files);
      this.logger.warn("log_dropped", { index: this.log.syncedIndex });
    }
    this.onReplaced();
  }

  /** Replaces this node's log by a complete snapshot from a peer. */
  #makeWay(incoming: IncomingFiles): void {
    if (!this.#tryClose()) return;
    this.log.replaceBy(incoming);
    const { index } = incoming.offer;
    this.logger.info("files_installed", { index });
    this.peerRepair.installed(index);
    this.onReplaced();
  }

  /** Handles the disk operations that have completed. */
  #complete(): void {
    for (const completion of this.disk.poll()) {
      const event = this.log.completed(completion);
      if (event === undefined) continue;
      if (event.kind === "synced") {
        this.writes.synced();
        const term = termAt(this.raft, event.index) ?? 0;
        this.consensus.drive({ kind: "persisted", index: event.index, term });
        this.concerns.synced(event.index, this.raft.commitIndex, this.sink);
      } else this.#stateSaved(event.state);
    }
  }

  #stateSaved(state: HardState): void {
    const { consensus } = this;
    const { term, vote, configurationIndex: index, membership } = state;
    consensus.drive({ kind: "stateSaved", term, vote });
    if (index <= this.raft.configurationIndex) return;
    // A new cluster membership takes effect only once it is saved: a restart would not know of an unsaved one.
    consensus.drive({ kind: "configured", configuration: membership, index });
    this.#incarnations.configured(membership);
    this.#reportApplied();
    const isFenced = this.#incarnations.isOldCopy || !isMember(membership, this.self);
    if (isFenced !== this.raft.isFenced) consensus.drive({ kind: "fence", isFenced });
    // A node that was removed from the cluster stops serving reads: it gets no more log entries, so its data would silently become stale.
    if (this.isRemoved) this.gate.isReady = false;
    this.logger.info("membership", {
      index,
      epoch: membership.epoch,
      voters: membership.voters.join(","),
      learners: membership.learners.join(","),
    });
    this.peerList.update();
    this.members.tick();
  }

  #applyCommitted(): void {
    // Only log entries that are committed, and durable on this node, are applied.
    const applied = this.writes.unapplied.apply(this.consensus.durableCommit, this.#applier);
    if (applied === undefined) return;
    this.#appliedChain = applied;
    if (this.state.featureLevel !== this.settings.savedLevel) this.settings.saveFormat();
    this.#reportApplied();
    this.writes.applied(this.appliedIndex);
    this.sink.submittedMs = this.writes.submittedMs;
    this.concerns.applied(this.appliedIndex, this.sink);
    this.callbacks.wake(this.appliedIndex);
  }

  /**
   * Tells Raft how far this node has applied the log. A membership entry, and all entries after it, count as applied only
   * once the membership is saved.
   */
  #reportApplied(): void {
    const { configurationIndex, isSavingMembership } = this.consensus;
    const index = isSavingMembership
      ? Math.min(this.appliedIndex, configurationIndex - 1)
      : this.appliedIndex;
    if (index > this.raft.appliedIndex) this.consensus.drive({ kind: "applied", index });
  }

  /** Drives elections, background work, and the empty write with which an idle log records its durable index. Must be called every `tickMs`. */
  tick(): void {
    if (this.#isDetached) return;
    this.turns.begin("elections");
    this.consensus.running.tick();
    this.#elections.tick();
    const now = this.clock.monotonicMs();
    this.diskWatch.tick();
    this.leaderChange.tick();
    // When a new round is due, first finish the slices of the last one.
    if (this.#times.takesRound(now)) {
      this.slices.runAll();
      this.#beginRound(now);
    }
    // A log that waits to be closed has no rounds, and a write that found the disk full would keep it open for ever.
    if (this.log.jobs.isEnding && this.#times.takesFreeSpaceCheck(now)) this.log.retryRefused();
    // An idle log has no writes to delay, so run all slices in this turn.
    if (this.isResting) this.slices.runAll();
    this.reads.tick(this.leaderChange.isHopeless);
    this.turn();
    this.turns.end();
  }

  /** Adds one round of background work to the slices. */
  #beginRound(now: number): void {
    const { add } = this.slices;
    const checksFreeSpace = this.#times.takesFreeSpaceCheck(now);
    if (checksFreeSpace) add("log upkeep", () => this.#checkFreeSpace());
    this.isResting = this.#times.isResting(
      now,
      this.appliedIndex,
      this.peerRepair.gaps.isSearching,
    );
    const keepsFiles = !this.isResting || checksFreeSpace;
    // The timeouts of peers run also while the log rests.
    const keepsCluster = keepsFiles || !this.isReady || !this.consensus.transport.hasNoPeers;
    this.gate.logFullDisk();
    if (keepsCluster) {
      this.time.tick(now);
      this.#holds.tick(now);
    }
    if (keepsFiles) {
      add("log upkeep", () => this.log.maintain(this.appliedIndex, this.kv.deadBytes));
      add("reclaiming", () => this.#reclaim());
    }
    this.events.tick(!keepsFiles, (work) => add("keys", work));
    if (keepsCluster) add("upkeep", () => this.#keepCluster());
  }

  #checkFreeSpace(): void {
    this.log.measureFreeSpace();
    this.log.reader.shrink();
    this.log.indexes.shrink();
    this.disk.shrink();
    this.settings.tellOutlook();
  }

  #reclaim(): void {
    const now = this.clock.monotonicMs();
    const floors = { floorOf: this.#offsets.floorOf, version: this.#floorsVersion };
    // The release that wrote a log of a lower level must open it until the node has a leader. A node that catches up needs
    // compression for room, and early releases would misread today's archives.
    const early = this.raft.leaderId === undefined ? "nothing" : "compression";
    this.log.reclaim(now, floors, this.state.featureLevel >= FEATURE_LEVEL_MIN ? "all" : early);
    this.compaction.tick(now);
  }

  #keepCluster(): void {
    const now = this.clock.monotonicMs();
    if (this.gate.isEstablished) this.settings.raiseLevel(this.appliedIndex);
    this.writes.appendIdleFrame(now);
    this.members.tick();
    this.#incarnations.tick(now);
    this.peerRepair.tick();
    if (this.#times.takesScrub(now)) this.log.scrub();
    // A vote would wait behind all saves that a slow disk has let pile up.
    if (!this.log.savedState.isSaving && this.#times.takesPositionSave(now))
      this.consensus.savePosition();
    this.health.tick();
    this.gate.fullVoters = this.health.fullQuorum();
    this.handOver.tick();
    if (this.isRemoved) this.gate.isReady = false;
    else if (!this.isReady && !this.gate.isStopping && !this.#isAskingReady) this.#askReady();
  }

  /** Asks the leader for its commit index. This node is ready for reads once it has applied the log up to that index. */
  #askReady(): void {
    this.#isAskingReady = true;
    this.reads.barrier(this.consensus.tuning.readyTimeoutMs, (answer) => {
      this.#isAskingReady = false;
      if (answer.ok) this.#becomeReady();
    });
  }

  #becomeReady(): void {
    if (this.gate.isStopping || this.isReady || this.isRemoved) return;
    if (this.state.featureLevel < FEATURE_LEVEL_MIN) return;
    this.gate.isReady = true;
    this.logger.info("ready", { applied_index: this.appliedIndex, term: this.raft.term });
  }

  /** Begins this leader's term with a no-op entry, then updates the cluster settings. The leader accepts writes once both are applied. */
  #lead(): void {
    this.elections += 1;
    const { state, raft } = this;
    this.logger.info("became_leader", { term: raft.term, index: raft.lastIndex });
    state.dropPending();
    this.handOver.reset();
    this.time.lead();
    this.batcher.addNoOp();
    this.settings.propose();
    this.callbacks.add(raft.lastIndex, () => this.#establish(), ignore);
    this.consensus.wantTurn();
  }

  /** Called when the first entries of this leader's term are applied. It accepts writes once the feature level has risen too. */
  #establish(): void {
    const { settings } = this;
    settings.raiseLevel(this.appliedIndex);
    if (settings.raisedIndex > this.appliedIndex) {
      this.callbacks.add(settings.raisedIndex, () => this.#establish(), ignore);
      this.consensus.wantTurn();
      return;
    }
    this.state.dropPending();
    this.gate.isEstablished = true;
    if (this.gate.isLeading) this.leadership.begin();
    this.#becomeReady();
    this.members.tick();
  }

  /** Drops pending state because this node is no longer the leader. Its unanswered writes become orphans. */
  #lose(): void {
    this.logger.warn("lost_leadership", { term: this.raft.term });
    this.gate.isEstablished = false;
    this.batcher.dropOpen();
    const { proposedIndex } = this.consensus;
    const refusal = this.gate.refusalOfOthers;
    this.state.dropPending();
    this.leadership.end();
    this.concerns.lost(this.orphans.adopt, proposedIndex, this.sink);
    this.callbacks.lost(this.orphans.adopt, proposedIndex, refusal);
    this.reads.close(refusal, "ofLeader");
  }

  /** Begins to erase from this node's files what the applied entries have deleted. */
  erase(): void {
    const { appliedIndex: index, logger } = this;
    logger.info("erasure_started", { index });
    this.log.erasure.begin(index, () => logger.info("erasure_done", { index }));
  }

  /** Tells the peers that this node is about to stop. It stands in no more elections, and hands over if it leads. */
  retire(): void {
    if (this.health.isStopping) return;
    this.health.isStopping = true;
    this.health.hasNews = true;
    this.consensus.drive({ kind: "stopping" });
    this.handOver.reset();
    this.handOver.tick();
    this.consensus.wantTurn();
  }

  /** Stops accepting requests. Further calls of `turn` finish the requests in flight; `isIdle` tells when that is done. */
  stop(): void {
    this.retire();
    this.#incarnations.noteAcknowledged();
    this.gate.isStopping = true;
    this.leadership.close();
    this.gate.isReady = false;
    this.reads.close(STOPPING);
  }

  /** Whether no write is in flight. A stopping leader must also have handed over leadership, if another voter can take it. */
  get isIdle(): boolean {
    return this.writes.isDrained && !this.handOver.delaysStop;
  }

  /**
   * Stops all work of this replica, before the disk is closed. Background jobs in flight end on the disk and their results are
   * ignored, as after a crash: the next start repeats them.
   */
  detach(): void {
    this.consensus.savePosition();
    this.log.jobs.isEnding = true;
    this.#close();
  }

  #close(): void {
    this.leadership.close();
    this.#isDetached = true;
    this.orphans.close();
    this.handOver.close();
  }
}

function recover(disk: PlainDisk, options: ReplicaOptions): ReturnType<typeof recoverState> {
  const { limits, logger } = options;
  return recoverState(disk.files, options.tuning ?? {}, {
    identity: options.identity,
    segmentBytes: limits.segmentBytes,
    startSegmentBytes: limits.startSegmentBytes ?? limits.segmentBytes,
    randomId: options.randomId,
    randomSalt: options.randomSalt,
    report: (event, fields) => logger.warn(event, fields),
  });
}

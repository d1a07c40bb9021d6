// Planted bugs in every node of a cluster, to prove that the simulation finds them. The production code has no switches
// for them: this file replaces parts of a node or changes its incoming messages.

import { viewOf } from "../../../src/base/lib/codecs/bytes.ts";
import { HELD, SETTLED } from "../../../src/base/model/queue-codec.ts";
import { Sequences } from "../../../src/engine/broker/kafka/sequences.ts";
import { QueueChanges } from "../../../src/engine/broker/queues/queue-changes.ts";
import { Settling } from "../../../src/engine/broker/queues/settling.ts";
import { packsOf } from "../../../src/engine/bucket/backup/catalog.ts";
import { Sweeper } from "../../../src/engine/bucket/backup/sweeper.ts";
import { PackReader } from "../../../src/engine/bucket/packs/reader.ts";
import { fileName } from "../../../src/engine/log/format/files.ts";
import { GrowingIndex } from "../../../src/engine/log/format/offset-index.ts";
import { SEGMENT_DATA_START } from "../../../src/engine/log/format/segment.ts";
import { visitEntries } from "../../../src/engine/log/format/segment-scan.ts";
import {
  type DiskCompletion,
  ENTRY_HEADER_BYTES,
  type HardState,
  newEntryHeader,
  readEntryHeader,
} from "../../../src/engine/log/mod.ts";
import { type RaftMessage, step } from "../../../src/engine/raft/mod.ts";
import { Pending } from "../../../src/engine/replica/entries/pending.ts";
import { CleanScan } from "../../../src/engine/replica/maintenance/clean-scan.ts";
import { PeerPositions } from "../../../src/engine/replica/membership/positions.ts";
import type { Delivery, PeerHello, Replica, Transport } from "../../../src/engine/replica/mod.ts";
import { Intake } from "../../../src/engine/replica/peers/intake.ts";
import { decodePeer, encodeRaft } from "../../../src/engine/replica/peers/peer-codec.ts";
import { ProducerTable } from "../../../src/engine/topics/mod.ts";
import type { SimDisk, SimDiskOptions } from "../../support/sim/disk.ts";
import type { ClusterNode } from "./node.ts";
import { isStall, STALLS, type StallBug } from "./planted-stalls.ts";

/** The names of all bugs that can be planted in a simulated cluster, to prove that the simulation finds them. */
export const CLUSTER_BUGS = [
  "vote_not_synced",
  "candidate_log_not_compared",
  "old_term_committed_by_counting",
  "commit_before_own_sync",
  "two_writes_in_flight",
  "truncation_in_place",
  "configuration_not_persisted",
  "wiped_voter_votes",
  "refusal_from_pending_state",
  "stale_term_append_accepted",
  "ack_with_corrupt_entry",
  "learner_counted_as_voter",
  "read_without_barrier",
  "pending_state_ignored",
  "missing_log_unnoticed",
  "old_copy_unnoticed",
  "lease_not_logged",
  "late_worker_counts",
  "dead_letter_copied_again",
  "producer_state_not_applied",
  "producer_answered_before_commit",
  "bucket_time_search_local",
  "bucket_evicted_before_commit",
  "bucket_writer_reused",
  "bucket_deleted_by_current_state",
  "tombstones_early",
  ...(Object.keys(STALLS) as StallBug[]),
] as const;

export type ClusterBug = (typeof CLUSTER_BUGS)[number];

/** Turns off those checks of the simulated disk that would catch a planted bug before the simulation does. */
export function plantedDisk(bug: ClusterBug | undefined): Partial<SimDiskOptions> {
  if (bug === "two_writes_in_flight") return { appendsMax: 2 };
  return bug === "truncation_in_place" ? { writesOnce: false } : {};
}

const isWhole = Intake.prototype.isWhole;
const getPending = Pending.prototype.get;
const metPeer = PeerPositions.prototype.met;
const { track, settle } = QueueChanges.prototype;
const { leasedJob } = Settling.prototype;
const applyProducer = ProducerTable.prototype.apply;
const { check } = Sequences.prototype;
const { deletePacks } = Sweeper.prototype;
const { isClean } = CleanScan.prototype;
const { offsetSince } = PackReader.prototype;
let removals: readonly (() => void)[] = [];

/** Plants a bug in code that all simulated nodes share; `undefined` removes the planted bugs. */
export function plantEverywhere(bug: ClusterBug | undefined): void {
  for (const remove of removals) remove();
  removals = isStall(bug) ? STALLS[bug].plant() : [];
  Intake.prototype.isWhole = bug === "ack_with_corrupt_entry" ? () => true : isWhole;
  PeerPositions.prototype.met = bug === "old_copy_unnoticed" ? () => undefined : metPeer;
  QueueChanges.prototype.track = bug === "lease_not_logged" ? holdNew : track;
  QueueChanges.prototype.settle = bug === "dead_letter_copied_again" ? settleLiving : settle;
  Settling.prototype.leasedJob =
    bug === "late_worker_counts"
      ? (queue, { partition, offset }) => queue.tracked.find(partition, offset)
      : leasedJob;
  Pending.prototype.get = bug === "pending_state_ignored" ? () => undefined : getPending;
  ProducerTable.prototype.apply =
    bug === "producer_state_not_applied" ? () => undefined : applyProducer;
  Sequences.prototype.check = bug === "producer_answered_before_commit" ? checkEarly : check;
  Sweeper.prototype.deletePacks =
    bug === "bucket_deleted_by_current_state" ? deleteByState : deletePacks;
  CleanScan.prototype.isClean = bug === "tombstones_early" ? () => true : isClean;
  PackReader.prototype.offsetSince =
    bug === "bucket_time_search_local" ? () => Promise.resolve(undefined) : offsetSince;
}

/** Planted bug: the leader deletes the packs that its current state condemns, although a restore may need them. */
function deleteByState(this: Sweeper): Promise<void> {
  return deletePacks.call(this, packsOf(this.term.deps.replica.state));
}

/** Planted bug: a repeated batch is answered at once, although its first copy is not committed. */
function checkEarly(this: Sequences, ...args: Parameters<typeof check>): ReturnType<typeof check> {
  const verdict = check.apply(this, args);
  this.pendingIndex = 0;
  return verdict;
}

/** Planted bug: only the first lease of each message is written to the log. */
function holdNew(this: QueueChanges, ...args: Parameters<typeof track>): void {
  const [, , how] = args;
  if (how !== HELD.again) track.apply(this, args);
}

/** Planted bug: a message is copied to the dead-letter topic, but also stays in its queue. */
function settleLiving(this: QueueChanges, ...args: Parameters<typeof settle>): void {
  const [, , how] = args;
  if (how !== SETTLED.dead) settle.apply(this, args);
}

/** Plants a bug in a replica that has just started. */
export function plantClusterBug(
  bug: ClusterBug | undefined,
  node: ClusterNode,
  replica: Replica,
): void {
  if (isStall(bug)) return;
  const { raft, transport } = replica.consensus;
  switch (bug) {
    case undefined:
      return;
    case "vote_not_synced":
      saveEarly(node, replica);
      return;
    case "candidate_log_not_compared":
      intercept(transport, (message) =>
        message.kind === "vote" || message.kind === "preVote"
          ? { ...message, lastTerm: 2 ** 40, lastIndex: 2 ** 40 }
          : message,
      );
      return;
    case "old_term_committed_by_counting":
      Object.defineProperty(raft, "termStartIndex", { get: () => 0, set: () => undefined });
      return;
    case "commit_before_own_sync": {
      const { unapplied } = replica.writes;
      const add = unapplied.add.bind(unapplied);
      unapplied.add = (entry) => {
        add(entry);
        if (raft.role === "leader")
          step(raft, { kind: "persisted", index: entry.index, term: raft.term });
      };
      return;
    }
    case "read_without_barrier":
      replica.reads.barrier = (_timeoutMs, answer) => answer({ ok: true, value: undefined });
      return;
    case "pending_state_ignored":
    case "missing_log_unnoticed":
    case "old_copy_unnoticed":
    case "lease_not_logged":
    case "late_worker_counts":
    case "dead_letter_copied_again":
    case "producer_state_not_applied":
    case "producer_answered_before_commit":
    case "bucket_deleted_by_current_state":
    case "bucket_time_search_local":
    case "tombstones_early":
      // These bugs need no change to the replica: `plantEverywhere` plants them, or the injected fault that deletes a file does.
      return;
    case "bucket_evicted_before_commit":
    case "bucket_writer_reused":
      // `WorldBucket` plants these.
      return;
    case "two_writes_in_flight":
      writeTwo(node, replica);
      return;
    case "truncation_in_place":
      cutInPlace(node, replica);
      return;
    case "configuration_not_persisted":
      saveNoMembership(replica);
      return;
    case "wiped_voter_votes":
      Object.defineProperty(raft, "isFenced", { get: () => false, set: () => undefined });
      forgiveWiped(replica);
      return;
    case "refusal_from_pending_state":
      confirmEarly(replica);
      return;
    case "stale_term_append_accepted":
      intercept(transport, (message) =>
        (message.kind === "append" || message.kind === "heartbeat") && raft.role === "follower"
          ? { ...message, term: Math.max(message.term, raft.term) }
          : message,
      );
      return;
    case "ack_with_corrupt_entry":
      damageEntries(transport);
      return;
    case "learner_counted_as_voter":
      countLearners(replica);
      return;
  }
}

/** Skips most confirmations. Not all: code that waits for its own change would never let time pass. */
function confirmEarly(replica: Replica): void {
  const confirm = replica.confirm.bind(replica);
  let calls = 0;
  replica.confirm = (run, lost) => (++calls % 10 === 0 ? confirm(run, lost) : queueMicrotask(run));
}

const isChanged = new WeakSet<Transport>();

/** Makes a transport pass its incoming messages through `change`. Further calls for the same transport do nothing. */
function changeDeliveries(transport: Transport, change: (delivery: Delivery) => Delivery): void {
  if (isChanged.has(transport)) return;
  isChanged.add(transport);
  const poll = transport.poll.bind(transport);
  transport.poll = () => poll().map(change);
}

/** Passes the Raft messages that a transport receives through `change`, to plant a bug. */
function intercept(transport: Transport, change: (message: RaftMessage) => RaftMessage): void {
  changeDeliveries(transport, (delivery) => {
    if (delivery.kind !== "message") return delivery;
    const peer = decodePeer(delivery.bytes);
    if (peer?.kind !== "raft") return delivery;
    const changed = change(peer.message);
    if (changed === peer.message) return delivery;
    const head = encodeRaft(changed, peer.wallMs);
    return { ...delivery, bytes: Buffer.concat([head, peer.bytes.subarray(peer.entriesStart)]) };
  });
}

/** Planted bug: some append messages arrive with a changed byte in a record. */
function damageEntries(transport: Transport): void {
  const header = newEntryHeader();
  let appends = 0;
  changeDeliveries(transport, (delivery) => {
    if (delivery.kind !== "message") return delivery;
    const peer = decodePeer(delivery.bytes);
    if (peer?.kind !== "raft" || peer.message.kind !== "append") return delivery;
    const { bytes, entriesStart } = peer;
    if (!readEntryHeader(viewOf(bytes), entriesStart, header) || header.dataBytes === 0)
      return delivery;
    appends += 1;
    const at = entriesStart + ENTRY_HEADER_BYTES + header.dataBytes - 1;
    if (appends % 5 === 0) bytes[at] = (bytes[at] ?? 0) ^ 1;
    return delivery;
  });
}

/** The original methods of each simulated disk, before a planted bug replaced them. Several replicas may use one disk in sequence. */
const honestDisks = new WeakMap<SimDisk, Pick<SimDisk, "append" | "poll">>();

function honest(disk: SimDisk): Pick<SimDisk, "append" | "poll"> {
  const known = honestDisks.get(disk) ?? {
    append: disk.append.bind(disk),
    poll: disk.poll.bind(disk),
  };
  honestDisks.set(disk, known);
  return known;
}

/** Fake disk completions, which planted bugs report in place of the disk. */
class FalseCompletions {
  readonly #due: DiskCompletion[] = [];

  constructor({ disk }: ClusterNode) {
    const { poll } = honest(disk);
    disk.poll = () => [...this.#due.splice(0), ...poll()];
  }

  add(token: number): void {
    this.#due.push({ token, error: undefined });
  }
}

/** Planted bug: terms and votes count as durable before they are written. */
function saveEarly(node: ClusterNode, replica: Replica): void {
  const { log, raft } = replica;
  const early = new FalseCompletions(node);
  const states = new Map<number, HardState>();
  let token = -1;
  const saveState = log.saveState.bind(log);
  const completed = log.completed.bind(log);
  log.saveState = (state) => {
    saveState(state);
    if (state.configurationIndex !== raft.configurationIndex) return;
    states.set(token, state);
    early.add(token--);
    replica.consensus.wantTurn();
  };
  log.completed = (completion) => {
    const state = states.get(completion.token);
    return state === undefined ? completed(completion) : { kind: "state_saved", state };
  };
}

/** Planted bug: the node never saves a changed membership or the commit index. */
function saveNoMembership({ log, membership, raft }: Replica): void {
  const { configurationIndex } = raft;
  const states: HardState[] = [];
  const saveState = log.saveState.bind(log);
  const completed = log.completed.bind(log);
  log.saveState = (state) => {
    states.push(state);
    saveState({ ...state, membership, configurationIndex, commitIndex: 0 });
  };
  log.completed = (completion) => {
    const event = completed(completion);
    const state = event?.kind === "state_saved" ? states.shift() : undefined;
    return state === undefined ? event : { kind: "state_saved", state };
  };
}

/**
 * Planted bug: the node starts a log write while the previous write is in progress, and the new write's header claims that the
 * previous write is durable.
 */
function writeTwo(node: ClusterNode, replica: Replica): void {
  const { log } = replica;
  const { disk } = node;
  const early = new FalseCompletions(node);
  const { append } = honest(disk);
  const completed = log.completed.bind(log);
  let token = -1;
  /** The unfinished disk write that the planted bug has reported to the log as done, and its completion event. */
  let ahead: number | undefined;
  let event: ReturnType<typeof completed>;
  let isClaimed = false;
  disk.append = (file, slab, start, end, position) => {
    append(file, slab, start, end, position, token);
    if (ahead === undefined) {
      ahead = token;
      isClaimed = true;
      early.add(0);
      replica.consensus.wantTurn();
    }
    token -= 1;
  };
  log.completed = (completion) => {
    if (completion.token === 0 && isClaimed) {
      isClaimed = false;
      event = completed({ token: 0, error: undefined });
      return undefined;
    }
    if (completion.token >= 0) return completed(completion);
    if (completion.token !== ahead || isClaimed) return completed({ ...completion, token: 0 });
    ahead = undefined;
    return event;
  };
}

/** Planted bug: the log overwrites truncated entries in the same file. */
function cutInPlace({ disk }: ClusterNode, { log }: Replica): void {
  const cut = log.cut.bind(log);
  const completed = log.completed.bind(log);
  let { syncedIndex } = log;
  Object.defineProperty(log, "syncedIndex", { get: () => syncedIndex });
  log.completed = (completion) => {
    const event = completed(completion);
    if (event?.kind === "synced") syncedIndex = event.index;
    return event;
  };
  log.cut = (end) => {
    syncedIndex = Math.min(syncedIndex, end.index);
    const { active } = log.segments;
    const { index } = active;
    const isHere = end.index >= active.firstIndex && end.index < active.chain.index;
    if (!isHere || !log.isIdle || log.isCutting || !(index instanceof GrowingIndex)) {
      cut(end);
      return;
    }
    log.reader.forget();
    log.entries.forget();
    let { position } = active;
    const name = fileName(active.sequence, "log");
    visitEntries(
      disk.files,
      name,
      SEGMENT_DATA_START,
      position,
      (bytes, view, at, header, place) => {
        if (header.index <= end.index) return;
        position = Math.min(position, place);
        index.removeEntry(bytes, view, at, header);
      },
    );
    while ((active.terms.at(-1)?.[0] ?? 0) > end.index) active.terms.pop();
    while ((active.entryPoints.at(-1)?.index ?? 0) > end.index) active.entryPoints.pop();
    active.position = position;
    active.chain = end;
  };
}

/** Planted bug: a node that lost its disk is accepted as if it still had the data directory that the membership lists. */
function forgiveWiped(replica: Replica): void {
  const forgiven = (hello: PeerHello): PeerHello => {
    const known = replica.membership.members.find(({ nodeId }) => nodeId === hello.nodeId);
    const isMember = known !== undefined && hello.clusterId !== "";
    return isMember ? { ...hello, incarnation: known.incarnation } : hello;
  };
  const { transport } = replica.consensus;
  const link = transport.link.bind(transport);
  changeDeliveries(transport, (delivery) => ({ ...delivery, from: forgiven(delivery.from) }));
  transport.link = (nodeId) => {
    const found = link(nodeId);
    return found.hello === undefined ? found : { ...found, hello: forgiven(found.hello) };
  };
}

/** Planted bug: acknowledgements of a learner count for a lagging voter. */
function countLearners(replica: Replica): void {
  const { raft, transport } = replica.consensus;
  changeDeliveries(transport, (delivery) => {
    if (delivery.kind !== "message" || raft.role !== "leader") return delivery;
    const { voters, learners } = raft.configuration;
    const peer = learners.includes(delivery.from.nodeId) ? decodePeer(delivery.bytes) : undefined;
    if (peer?.kind !== "raft" || peer.message.kind !== "appendReply" || peer.message.isRejected)
      return delivery;
    const { members } = replica.membership;
    const lagging = members.find(({ nodeId }) => nodeId !== raft.nodeId && voters.includes(nodeId));
    if (lagging === undefined) return delivery;
    const { nodeId, incarnation, httpUrl } = lagging;
    const { clusterId, featureLevel } = delivery.from;
    const from = { nodeId, incarnation, httpUrl, featureLevel, clusterId };
    const bytes = encodeRaft({ ...peer.message, from: nodeId }, peer.wallMs);
    return { kind: "message", from, bytes };
  });
}

// What a healed cluster must get through while its clients go on writing: the rest of an upgrade, repairs, and the return of a member
// that was away or has lost its disk. The member must become a ready voter in bounded time, after a bounded number of copies.

import { compressedName } from "../../../src/engine/log/format/compressed.ts";
import { SEGMENT_DATA_START } from "../../../src/engine/log/format/segment.ts";
import { type LiveSegment, nameOf } from "../../../src/engine/log/live-segment.ts";
import type { Prng } from "../../support/prng.ts";
import { claim } from "../shadow.ts";
import type { Client } from "./clients.ts";
import { type ClusterNode, DISK_BYTES } from "./node.ts";
import type { RecoveryPlan } from "./plan.ts";
import type { ClusterWorld } from "./world.ts";

/** Time within which a member that has started must be a ready voter. A copy over the slowest link takes up to 10 s. */
const RETURN_MS_MAX = 90_000;
/** With the smallest limits, a cluster under load has 5,000 events a second. */
const RETURN_EVENTS_MAX = 5 * RETURN_MS_MAX;
const FILL_MS_MAX = 10_000;
/** The share of a returning member's link that the clients' writes take at most. */
const LOAD_SHARE = 0.15;
const PAUSE_MS_MIN = 100;
/** Longest disk operation of a node that repairs a file, so that its other work overlaps with the repair. */
const SLOW_DISK_MS = 40;
/** The disk is that slow for at most this time, because it cannot keep up with the clients. */
const SLOW_MS_MAX = 3000;
const DELETE_SHARE = 0.2;

/** Runs and checks the recoveries of one simulation. */
export class Recovery {
  /** What the simulation has reached. */
  readonly counts = { upgrades: 0, returns: 0, copies: 0, damagedFiles: 0, repairs: 0, gaps: 0 };
  readonly #world: ClusterWorld;
  readonly #prng: Prng;

  constructor(world: ClusterWorld, prng: Prng) {
    this.#world = world;
    this.#prng = prng;
  }

  /** Upgrades node after node in the first half of the faults, so that the new level's features meet them. */
  roll(share: number): void {
    const { plan, nodes } = this.#world;
    if (plan.upgrade === undefined || !plan.rollsEarly) return;
    const node = nodes[Math.floor(((share - 0.1) / 0.3) * nodes.length)];
    if (node === undefined || node.featureLevelMax === plan.upgrade.to) return;
    node.featureLevelMax = plan.upgrade.to;
    this.#world.processDies(node, "to be upgraded");
    node.startMs = this.#world.now + 1;
  }

  /** Restarts the members that still run the old version, one by one. The cluster must then reach the new feature level. */
  upgrade(): void {
    const world = this.#world;
    const { upgrade, finishesUpgrade } = world.plan;
    if (upgrade === undefined || !finishesUpgrade) return;
    this.#load(1, PAUSE_MS_MIN);
    for (const node of world.nodes) {
      if (node.featureLevelMax === upgrade.to || !world.members.has(node)) continue;
      node.featureLevelMax = upgrade.to;
      world.processDies(node, "to be upgraded");
      world.until(() => node.wasReady && node.isUp, RETURN_MS_MAX, `${node.id} does not return`);
    }
    const isReached = (): boolean => world.ledger.featureLevel === upgrade.to;
    world.until(isReached, RETURN_MS_MAX, `Feature level ${upgrade.to} is not reached`);
    this.counts.upgrades += 1;
    world.close();
  }

  /** Lets the log grow, takes a follower away, and checks its return. */
  run(): void {
    const world = this.#world;
    const { recovery, valueBytesMax } = world.plan;
    if (recovery === undefined || world.voters().length < 3) return;
    this.#fill(recovery.writes, recovery.repairs > 0 ? DELETE_SHARE : 0);
    const voters = world.voters().map((id) => world.nodeOf(id));
    // Damage that nobody has found yet may be anywhere.
    const mayLose = voters.every(({ isLossy, hasRot }) => !isLossy && !hasRot);
    if (mayLose && recovery.repairs > 0) this.#repair(voters, recovery.repairs);
    const followers = voters.filter(({ replica }) => replica?.isLeading !== true);
    const node = followers[this.#prng.below(followers.length)] as ClusterNode;
    const others = voters.filter((other) => other !== node);
    if (mayLose) this.#damage(others, recovery);
    const damagedFiles = others.filter(({ hasRot }) => hasRot).length;
    const isWiped = mayLose && recovery.isWiped;
    const pauseMs = (1000 * valueBytesMax) / (LOAD_SHARE * recovery.bytesPerSecond);
    this.#load(1, Math.max(PAUSE_MS_MIN, pauseMs));
    if (isWiped) world.wipe(node);
    else world.processDies(node, "and stays away");
    node.startMs = world.now + recovery.awayMs;
    world.network.throttle(node.id, recovery.bytesPerSecond);
    world.until(() => node.isUp, RETURN_MS_MAX, "Time stands still");
    // The others hold the entries of a member that has kept its disk. It gets files only if the leader prefers them.
    const getsEntries = mayLose && !isWiped && world.plan.catchUpBytes > DISK_BYTES;
    this.#awaitVoter(node, isWiped, (getsEntries ? 0 : 1) + damagedFiles);
    world.network.throttle(node.id, Number.POSITIVE_INFINITY);
    world.close();
  }

  /** Makes some clients write, each with a pause between its requests. */
  #load(count: number, pauseMs: number, deleteShare = 0): void {
    const { clients, compaction } = this.#world;
    const write = (client: Client): void => {
      if (compaction !== undefined && this.#prng.chance(0.4)) compaction.begin(client);
      else clients.write(client, deleteShare);
    };
    clients.reopen({ count, pauseMs, begin: write });
  }

  #fill(writes: number, deleteShare: number): void {
    const world = this.#world;
    const count = world.clients.produces.length + writes;
    const endMs = world.now + FILL_MS_MAX;
    this.#load(8, 0, deleteShare);
    const isFull = (): boolean => world.clients.produces.length >= count || world.now >= endMs;
    world.until(isFull, RETURN_MS_MAX, "Time stands still");
    world.close();
  }

  /**
   * Damages one sealed file on some of these nodes. Damage is counted per record: every node
   * may have some, as long as each record is intact on one of them.
   */
  #damage(nodes: readonly ClusterNode[], { damagedShare }: RecoveryPlan): void {
    const damaged: LiveSegment[] = [];
    const leaderFirst = nodes.toSorted(
      (left, right) => Number(right.replica?.isLeading) - Number(left.replica?.isLeading),
    );
    for (const node of leaderFirst) {
      const isSpared = ({ firstIndex, chain }: LiveSegment): boolean =>
        damaged.filter((one) => one.firstIndex <= chain.index && firstIndex <= one.chain.index)
          .length <
        nodes.length - 1;
      const file = this.#prng.chance(damagedShare) ? this.#rot(node, isSpared) : undefined;
      if (file !== undefined) damaged.push(file);
    }
    this.counts.damagedFiles += damaged.length;
  }

  /** Flips a bit in one of the sealed files of a node that `isWanted` accepts. Returns the file. */
  #rot(node: ClusterNode, isWanted: (file: LiveSegment) => boolean): LiveSegment | undefined {
    const files = (node.replica?.log.segments.all() ?? []).filter(
      (file) => file.isDerived && file.position > SEGMENT_DATA_START && isWanted(file),
    );
    if (files.length === 0) return undefined;
    const file = files[this.#prng.below(files.length)] as LiveSegment;
    // The job that compresses the file may be over, and the node not know it yet.
    const compressedBytes = node.replica?.disk.files.compressedBytes(nameOf(file));
    const name = compressedBytes === undefined ? nameOf(file) : compressedName(nameOf(file));
    const end = compressedBytes ?? file.position;
    const position = SEGMENT_DATA_START + this.#prng.below(end - SEGMENT_DATA_START);
    if (!node.disk.files.file(name).isSynced(position)) return undefined;
    this.#world.trace.about(node, "rot", `${name} at ${position}`);
    node.disk.corruptSyncedSector(name, position);
    node.hasRot = true;
    return file;
  }

  /** Damages files, archives first, and lets each be found while its node reclaims space. The file must be replaced in time. */
  #repair(voters: readonly ClusterNode[], count: number): void {
    const world = this.#world;
    this.#load(2, PAUSE_MS_MIN / 4, DELETE_SHARE);
    for (let left = count; left > 0; left--) {
      const node = voters[this.#prng.below(voters.length)] as ClusterNode;
      const log = node.replica?.log;
      const file = this.#rot(node, ({ kind }) => kind === "archive") ?? this.#rot(node, () => true);
      if (log === undefined || file === undefined) continue;
      node.diskFactor = SLOW_DISK_MS / world.plan.diskMsMax;
      log.scrubFiles([nameOf(file)]);
      // A compression that had already verified the plain file replaces it by an intact form.
      const wasPlain = node.replica?.disk.files.compressedBytes(nameOf(file)) === undefined;
      const isReplaced = (): boolean => !log.has(file) || (wasPlain && file.isCompressed === true);
      const isGone = (): boolean =>
        node.replica?.peerRepair.repairs.size === 0 && (node.replica.log !== log || isReplaced());
      const fastMs = world.now + SLOW_MS_MAX;
      world.until(() => isGone() || world.now >= fastMs, RETURN_MS_MAX, "Time stands still");
      node.diskFactor = 1;
      world.until(isGone, RETURN_MS_MAX, `${node.id} does not repair ${nameOf(file)} under load`);
      this.counts.repairs += 1;
    }
    if (this.#prng.chance(0.6))
      this.#fillGap(voters[this.#prng.below(voters.length)] as ClusterNode);
    world.close();
    for (const node of voters) node.hasRot = false;
  }

  /** Drops a file with its records, as versions up to 0.8.0 could. After a restart, the node must get them back from its peers. */
  #fillGap(node: ClusterNode): void {
    const world = this.#world;
    const log = node.replica?.log;
    const files = log?.segments
      .all()
      .filter((one) => one.chain.index > 1 && log.mayKeepRecordsAlone(one));
    const file = files?.[this.#prng.below(Math.max(1, files.length))];
    if (log === undefined || file === undefined) return;
    world.trace.about(node, "gap", nameOf(file));
    node.hasRot = true;
    log.rewriter.replace([file], undefined, () => undefined);
    world.until(() => !log.has(file), RETURN_MS_MAX, "A file is not dropped");
    if (node.replica?.peerRepair.gaps.findAll().length !== 0) this.counts.gaps += 1;
    world.processDies(node, "with a gap");
    const isFilled = (): boolean => {
      // Any other repair ends the excuse.
      node.hasRot = true;
      return node.replica?.peerRepair.gaps.isKnown === true && node.replica.peerRepair.gaps.isEmpty;
    };
    // If all peers have purged its tombstones, a gap must stay, and the manual says to re-sync the member.
    const peers = world.voters().filter((id) => id !== node.id);
    const mustStay = (): boolean =>
      peers.every((id) => node.repairFailure.includes(`${id} has removed tombstones`));
    node.repairFailure = "";
    const isOver = (): boolean => isFilled() || mustStay();
    world.until(isOver, RETURN_MS_MAX, `${node.id} does not fill its gap under load`);
    if (isFilled()) return;
    world.wipe(node);
    world.until(() => node.isUp, RETURN_MS_MAX, "Time stands still");
    this.#awaitVoter(node, true, 1);
  }

  /** Waits until a node is a ready voter. Each new leader may begin one more copy than `copiesMax`. */
  #awaitVoter(node: ClusterNode, isWiped: boolean, copiesMax: number): void {
    const world = this.#world;
    const { ledger } = world;
    const termNow = (): number => ledger.at(ledger.lastIndex)?.term ?? 0;
    const term = termNow();
    const before = node.copies;
    const isVoter = (): boolean => {
      const copies = node.copies - before;
      claim(
        copies <= copiesMax + termNow() - term,
        `${node.id} begins copy ${copies} of the log, and is no ready voter yet`,
      );
      const { replica } = node;
      if (replica?.isReady !== true || replica.raft.isFenced) return false;
      const member = ledger.membership?.members.find(({ nodeId }) => nodeId === node.id);
      const isListed = member?.incarnation === replica.self.incarnation && !member.isReturning;
      return (isListed || !isWiped) && world.voters().includes(node.id);
    };
    const complaint = `${node.id} does not become a ready voter under load`;
    world.until(isVoter, RETURN_MS_MAX, complaint, RETURN_EVENTS_MAX);
    this.counts.returns += 1;
    this.counts.copies += node.copies - before;
  }
}

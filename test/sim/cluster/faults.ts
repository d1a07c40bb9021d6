// Decides when and how the power, processes, disks, clocks and the network of a simulated cluster fail. Faults have their own random number
// generator. Faults that destroy synced data affect few enough nodes that the cluster loses nothing.

import type { Files } from "../../../src/engine/log/disk.ts";
import { plainName } from "../../../src/engine/log/format/compressed.ts";
import { fileName } from "../../../src/engine/log/format/files.ts";
import { readManifest } from "../../../src/engine/log/format/manifest.ts";
import {
  encodeChecked,
  MANIFEST_FILE,
  STATE_FILE,
} from "../../../src/engine/log/format/metadata.ts";
import { FRAME_BYTES } from "../../../src/engine/log/format/segment.ts";
import { readNewestState } from "../../../src/engine/log/format/small-files.ts";
import { readPromises } from "../../../src/engine/log/recovery/identity.ts";
import { replaceFile } from "../../../src/engine/log/run-job.ts";
import type { Prng } from "../../support/prng.ts";
import { damageDerived, scrubAll } from "../derived-damage.ts";
import { type ClusterNode, DISK_BYTES, type DirectoryCopy } from "./node.ts";
import type { ClusterFaultPlan } from "./plan.ts";
import type { ClusterWorld } from "./world.ts";

const YEAR_MS = 365 * 24 * 3600 * 1000;
const PAUSE_MS_MAX = 3000;
const PARTITION_MS_MAX = 4000;
const SLOW_MS_MAX = 4000;
const FULL_MS_MAX = 5000;
/** Longest delay before a simulated fault copies a node's data directory, and between attempts to restore that copy. */
const COPY_FIRST_MS_MAX = 2000;
const COPY_MS_MAX = 200;
const DERIVED_MS_MAX = 150;
/** Faults that `ClusterFaults` does not inject at random, because the simulated network or operator causes them. */
const ELSEWHERE: readonly string[] = ["breaks", "clogs", "members", "copy", "derived"];

/** Injects and ends the faults of one cluster simulation. */
export class ClusterFaults {
  nextMs: number;
  readonly #world: ClusterWorld;
  readonly #prng: Prng;
  readonly #kinds: (keyof ClusterFaultPlan)[];
  /** Functions that end the currently injected faults, each with the time at which it is due. */
  readonly #ends: { readonly atMs: number; readonly end: () => void }[] = [];
  #strikeMs: number;

  constructor(world: ClusterWorld, prng: Prng) {
    this.#world = world;
    this.#prng = prng;
    this.#kinds = (Object.keys(world.plan.faults) as (keyof ClusterFaultPlan)[]).filter(
      (kind) => world.plan.faults[kind] && !ELSEWHERE.includes(kind),
    );
    this.#strikeMs = this.#drawStrike();
    if (world.plan.faults.copy) this.#for(COPY_FIRST_MS_MAX, () => this.#copy());
    if (world.plan.faults.derived) this.#damageDerived(prng.fork("derived"));
    this.nextMs = this.#ends.reduce((next, { atMs }) => Math.min(next, atMs), this.#strikeMs);
  }

  /** Goes on until the faults end. The nodes then rebuild what is left, so that later damage never meets it. */
  #damageDerived(prng: Prng): void {
    const world = this.#world;
    const end = (): void => {
      const node = world.nodes[prng.below(world.nodes.length)] as ClusterNode;
      if (world.isHealed) {
        for (const { replica } of world.nodes) if (replica !== undefined) scrubAll(replica);
        return;
      }
      if (node.replica !== undefined)
        world.trace.about(node, "derived", damageDerived(node.disk.files, node.replica, prng));
      this.#damageDerived(prng);
    };
    this.#ends.push({ atMs: world.now + 1 + prng.below(DERIVED_MS_MAX), end });
  }

  #drawStrike(): number {
    if (this.#kinds.length === 0) return Number.POSITIVE_INFINITY;
    return this.#world.now + 1 + this.#prng.below(2 * this.#world.plan.faultMs);
  }

  #pick<T>(choices: readonly T[]): T {
    return choices[this.#prng.below(choices.length)] as T;
  }

  /** Ends a fault that has lasted long enough, or injects a new one. */
  strike(): void {
    const { now } = this.#world;
    const due = this.#ends.findIndex(({ atMs }) => atMs <= now);
    if (due >= 0) this.#ends.splice(due, 1)[0]?.end();
    else if (this.#strikeMs <= now) {
      this.#strikeMs = this.#drawStrike();
      const kind = this.#pick(this.#kinds);
      const any = this.#pick(this.#world.nodes);
      // Prefer the leader as the target, because its faults affect the cluster most.
      const leader = this.#prng.chance(0.3) ? this.#leader() : undefined;
      this.#do(kind, leader ?? any);
    }
    this.nextMs = this.#ends.reduce((next, { atMs }) => Math.min(next, atMs), this.#strikeMs);
  }

  #leader(): ClusterNode | undefined {
    return this.#world.nodes.find(({ replica }) => replica?.isLeading === true);
  }

  #for(elapsedMsMax: number, end: () => void): void {
    this.#ends.push({ atMs: this.#world.now + 1 + this.#prng.below(elapsedMsMax), end });
  }

  #do(kind: keyof ClusterFaultPlan, node: ClusterNode): void {
    const world = this.#world;
    world.trace.about(node, "fault", kind);
    switch (kind) {
      case "power":
        if (this.#prng.chance(0.15)) {
          for (const one of world.nodes) if (one.isUp) world.powerFails(one, "everywhere");
        } else if (node.isUp) world.powerFails(node, "anywhere");
        return;
      case "primitive":
        if (node.isUp) node.disk.crashAfterPrimitives(1 + this.#prng.below(40));
        return;
      case "kill":
        if (node.isUp) world.processDies(node, "anywhere");
        // The simulated machine may also lose power soon afterwards, during the node's next start.
        if (this.#prng.chance(0.3)) node.disk.crashAfterPrimitives(1 + this.#prng.below(15));
        return;
      case "pause":
        if (node.isUp && !node.isPaused) node.pause(world.now + 1 + this.#prng.below(PAUSE_MS_MAX));
        return;
      case "slowDisk":
        if (this.#prng.chance(0.5)) {
          node.diskStalledUntilMs = world.now + this.#prng.below(SLOW_MS_MAX);
          return;
        }
        node.diskFactor = this.#pick([5, 30, 200]);
        this.#for(SLOW_MS_MAX, () => {
          node.diskFactor = 1;
        });
        return;
      case "partition":
        this.#separate(node);
        return;
      case "full":
        this.#takeAway(node);
        return;
      case "sync":
        if (!node.isUp) return;
        node.hasFailedSync = true;
        node.disk.failNextSync();
        return;
      case "rot":
        if (this.#mayLose(node)) this.#rot(node);
        return;
      case "wipe":
        if (!this.#mayLose(node)) return;
        world.wipe(node);
        return;
      case "lose":
        if (this.#mayLose(node)) this.#lose(node);
        return;
      case "clock":
        node.wallSkewMs += Math.floor(
          (this.#prng.below(2001) - 1000) * this.#pick([1, 60, YEAR_MS / 1000]),
        );
        return;
      default:
        return;
    }
  }

  #takeAway(node: ClusterNode): void {
    if (node.takenBytes > 0) return;
    const left = this.#prng.below(3 * this.#world.plan.limits.segmentBytes);
    const { files } = node.disk;
    node.takenBytes = Math.max(0, files.freeBytesLimit - left);
    files.freeBytesLimit -= node.takenBytes;
    files.refusesAppends = left % 4 === 0;
    node.mayBeFull = true;
    this.#for(FULL_MS_MAX, () => {
      // The node's disk may have been replaced since the fault began.
      if (node.disk.files !== files) return;
      files.freeBytesLimit += node.takenBytes;
      files.refusesAppends = false;
      node.takenBytes = 0;
    });
  }

  /**
   * Whether a node may lose synced data: every majority of the voters must still contain a node with all data. Not allowed
   * during membership changes, because the set of voters is uncertain.
   */
  #mayLose(node: ClusterNode): boolean {
    const { nodes, members } = this.#world;
    if (node.isLossy || !members.isCalm) return false;
    const { membership } = this.#world.ledger;
    // A node that was re-synced after data loss may already be a voter, although no committed membership confirms that yet.
    if (membership?.members.some(({ isReturning }) => isReturning) === true) return false;
    const voters = this.#world.voters();
    if (!voters.includes(node.id)) return true;
    // Inject no data loss while a voter has an outdated membership: a majority of that old membership may then be out of reach.
    const epoch = membership?.epoch ?? 1;
    const isKnown = (one: ClusterNode): boolean => one.isLossy || one.epoch === epoch;
    if (!nodes.filter(({ id }) => voters.includes(id)).every(isKnown)) return false;
    const lossy = nodes.filter(({ id, isLossy }) => isLossy && voters.includes(id)).length;
    return lossy + 1 <= Math.floor((voters.length - 1) / 2);
  }

  /** Simulated fault: kills a node and copies its data directory. Later, the node restarts on this outdated copy. */
  #copy(): void {
    const world = this.#world;
    if (world.isHealed) return;
    const node = this.#pick(world.nodes);
    const { replica } = node;
    if (replica === undefined || replica.raft.commitIndex === 0 || node.isLossy) {
      this.#for(COPY_MS_MAX, () => this.#copy());
      return;
    }
    const { self, raft } = replica;
    world.processDies(node, "and is copied");
    node.disk.crashAfterPrimitives(Number.POSITIVE_INFINITY);
    world.trace.about(node, "copy", `made: its log ends at ${raft.lastIndex}`);
    const { files } = node.disk;
    const copy = {
      files: files.copy(DISK_BYTES),
      incarnation: self.incarnation,
      lastIndex: raft.lastIndex,
    };
    this.#for(COPY_MS_MAX, () => this.#putBack(node, copy));
  }

  #putBack(node: ClusterNode, copy: DirectoryCopy): void {
    const world = this.#world;
    if (world.isHealed) return;
    if (!this.#isRemembered(node, copy) || !this.#mayLose(node)) {
      this.#for(COPY_MS_MAX, () => this.#putBack(node, copy));
      return;
    }
    if (node.isUp) world.processDies(node, "and starts on an old copy");
    const { files } = node.disk;
    const kinds = /^manifest(\.copy)?$|^meta|^state(\.copy)?$|\.log$/;
    const names = copy.files
      .list()
      .filter((name) => kinds.test(name) && files.size(name) !== undefined);
    // An old Raft state file may lack the node's last vote. Restore that file alone only if the log has an entry of the current term.
    const isVoteKnown = readPromises(files).state.term <= (node.durableEnd()?.term ?? 0);
    const name = this.#pick(names.sort());
    if (name === undefined || this.#prng.chance(0.5) || (name === STATE_FILE && !isVoteKnown)) {
      world.trace.about(node, "copy", `put back: its log ends at ${copy.lastIndex}`);
      node.putCopyBack(copy.files, copy.incarnation);
      return;
    }
    world.trace.about(node, "copy", `put back: ${name} alone; its log ended at ${copy.lastIndex}`);
    node.disk.crashAfterPrimitives(Number.POSITIVE_INFINITY);
    files.putBack(name, copy.files);
    node.isLossy = true;
    node.hasRot = true;
  }

  /**
   * Whether the cluster can detect that a node restarts on an old copy of its data directory. For that, every other voter must
   * have saved that the node had a longer log than the copy, or a data directory with another id.
   */
  #isRemembered(node: ClusterNode, { incarnation, lastIndex }: DirectoryCopy): boolean {
    const voters = this.#world.voters();
    return this.#world.nodes
      .filter((other) => other !== node && voters.includes(other.id))
      .every(({ disk }) => {
        const state = readNewestState(disk.files)?.state;
        if (state === undefined) return false;
        const i = state.membership.members.findIndex(({ nodeId }) => nodeId === node.id);
        if (state.membership.members[i]?.incarnation !== incarnation) return i >= 0;
        return (state.positions?.[i] ?? 0) > lastIndex;
      });
  }

  /** Simulated fault: kills a node and deletes one of its files before the next start. */
  #lose(node: ClusterNode): void {
    const world = this.#world;
    if (node.isUp) world.processDies(node, "and loses a file");
    node.disk.crashAfterPrimitives(Number.POSITIVE_INFINITY);
    const { files } = node.disk;
    const kinds = /\.(log|archive|zst|delta|base|index)$|^(manifest|state)(\.copy)?$|^meta/;
    const names = files.list().filter((name) => kinds.test(name));
    // The loss of the newest log file is the hardest to detect.
    const logs = names.filter((name) => name.endsWith(".log"));
    if (logs.length === 0) return;
    const name = this.#pick((this.#prng.chance(0.5) ? logs : names).sort());
    world.trace.about(node, "lose", name);
    const { open, segments } = readManifest(files);
    const needed = [...open, ...segments.map(({ sequence }) => sequence)];
    // After a crash, a file can exist in both forms.
    const isOnly = names.filter((other) => plainName(other) === plainName(name)).length === 1;
    if (isOnly && needed.some((sequence) => fileName(sequence, "log") === plainName(name)))
      node.lostFile = name;
    if (world.bug === "missing_log_unnoticed") unlist(files, name);
    files.remove(name);
    files.syncDirectory();
    node.hasRot = true;
    node.isLossy = true;
  }

  /**
   * Corrupts one synced sector of a file that the node needs, but only if a later sector proves that it was synced. If a
   * write and the marker that it is synced share a sector, the node cannot distinguish corruption from a torn write.
   */
  #rot(node: ClusterNode): void {
    const { replica, disk } = node;
    const { files } = disk;
    if (replica === undefined) return;
    const names = files.list().filter(
      (name) =>
        /\.(log|archive|zst|delta|base|copy|index)$|^manifest$|^meta/.test(name) ||
        // Without a copy, a lost vote cannot be noticed.
        (name === STATE_FILE && files.size(`${STATE_FILE}.copy`) !== undefined),
    );
    const name = this.#pick(names.sort());
    const end = name.endsWith(".log") ? coveredEnd(node, name) : files.size(name);
    if (end === undefined || end < 1) return;
    const position = this.#prng.below(end);
    if (!files.file(name).isSynced(position)) return;
    this.#world.trace.about(node, "rot", `${name} at ${position}`);
    // Half of the damaged sectors return wrong bytes, the others are unreadable.
    if (position % 2 === 0) disk.corruptSyncedSector(name, position);
    else disk.breakSyncedSector(name, position);
    node.hasRot = true;
    node.isLossy = true;
  }

  /** Partitions the network for a while, in one or both directions. */
  #separate(node: ClusterNode): void {
    const { nodes, network, trace } = this.#world;
    const shape = this.#pick([
      "alone",
      "alone",
      "deaf",
      "mute",
      "groups",
      "pair",
      "leader",
    ] as const);
    const target = shape === "leader" ? (this.#leader() ?? node) : node;
    const side = new Map(nodes.map((one) => [one, this.#prng.chance(0.5)]));
    const other = this.#pick(nodes);
    const cuts: (readonly [string, string])[] = [];
    for (const from of nodes) {
      for (const to of nodes) {
        if (from === to) continue;
        const isCut = {
          alone: from === target || to === target,
          leader: from === target || to === target,
          deaf: to === target,
          mute: from === target,
          groups: side.get(from) !== side.get(to),
          pair: from === target && to === other,
        }[shape];
        if (isCut) cuts.push([from.id, to.id]);
      }
    }
    trace.event("cut", `${shape} ${target.id}: ${cuts.map((cut) => cut.join(">")).join(" ")}`);
    for (const [from, to] of cuts) network.block(from, to);
    this.#for(PARTITION_MS_MAX, () => {
      trace.event("mended", `${shape} ${target.id}`);
      for (const [from, to] of cuts) network.unblock(from, to);
    });
  }

  /** Picks a smallest quorum of voters that can keep the cluster available; empty if the set of voters is uncertain. */
  majority(): readonly ClusterNode[] {
    const { ledger, members, nodes } = this.#world;
    const voters = nodes.filter(({ id }) => this.#world.voters().includes(id));
    const epoch = ledger.membership?.epoch ?? 1;
    const sound = voters.filter((node) => !node.isLossy && node.epoch === epoch);
    const wanted = Math.floor(voters.length / 2) + 1;
    // A node that is re-syncing after data loss will become a voter again, which enlarges the quorum.
    const isGrowing = ledger.membership?.members.some(({ isReturning }) => isReturning) === true;
    if (!members.isCalm || isGrowing || ledger.lastIndex === 0 || sound.length < wanted) return [];
    while (sound.length > wanted) sound.splice(this.#prng.below(sound.length), 1);
    return sound;
  }

  /** Ends all injected faults. @param majority If not empty, only these nodes can reach each other. */
  heal(majority: readonly ClusterNode[]): void {
    const { nodes, network, now } = this.#world;
    for (const { end } of this.#ends.splice(0)) end();
    const isApart = (from: ClusterNode, to: ClusterNode): boolean =>
      majority.length > 0 && majority.includes(from) !== majority.includes(to);
    for (const from of nodes) {
      for (const to of nodes) {
        if (isApart(from, to)) network.block(from.id, to.id);
        else network.unblock(from.id, to.id);
      }
    }
    for (const node of nodes) {
      if (node.hasFailedSync) this.#world.processDies(node, "to heal");
      node.diskStalledUntilMs = 0;
      node.diskFactor = 1;
      node.disk.crashAfterPrimitives(Number.POSITIVE_INFINITY);
      if (node.isPaused) node.resumeMs = now;
      node.startMs = Math.min(node.startMs, now + 10);
    }
  }
}

/** Planted bug: the manifest does not list the active log file, so its loss is not detected. */
function unlist(files: Files, name: string): void {
  const manifest = readManifest(files);
  const open = manifest.open.filter((sequence) => fileName(sequence, "log") !== name);
  replaceFile(files, MANIFEST_FILE, encodeChecked({ ...manifest, open }));
}

/** End of the part of a log segment in which damage cannot pass for a torn write, because later sectors record that it was synced. */
function coveredEnd({ replica, disk }: ClusterNode, name: string): number | undefined {
  if (replica === undefined) return undefined;
  const { log, raft } = replica;
  const segment = log.segments.all().find(({ sequence }) => fileName(sequence, "log") === name);
  if (segment === undefined) return undefined;
  if (segment !== log.segments.active)
    return log.syncedIndex > segment.chain.index ? segment.position : undefined;
  const { sectorBytes } = disk.files;
  const isCovered = log.isIdle && !log.needsIdleFrame(raft.commitIndex);
  return isCovered
    ? Math.floor((segment.position - FRAME_BYTES) / sectorBytes) * sectorBytes
    : undefined;
}

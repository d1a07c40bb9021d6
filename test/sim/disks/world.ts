// One seed of one or three nodes whose small disks fill up. On the way a member is replaced, and the nodes are left to their
// background work just above the reserve. In the end a deletion must free them. With tiering they must never fill up.

import { Prng } from "../../support/prng.ts";
import { BucketCluster } from "../../support/sim/bucket-cluster.ts";
import { SimCluster } from "../../support/sim/cluster.ts";
import type { SimMember } from "../../support/sim/member.ts";
import { namesOf } from "../features.ts";
import type { SeedResult } from "../run-seed.ts";
import type { SeedOptions } from "../search.ts";
import { claim } from "../shadow.ts";
import { Trace } from "../trace.ts";
import { Client } from "./client.ts";
import { DyingJobs } from "./dying-jobs.ts";
import {
  type DiskFeature,
  type DiskPlan,
  drawDiskPlan,
  pick,
  SECOND_MS,
  SEGMENT_BYTES,
} from "./plan.ts";
import { DISK_PLANTED, type DiskBug } from "./planted.ts";

/** The time within which a member must return, or a deletion must free the disks. */
const PATIENCE_MS = 200 * SECOND_MS;
/** Nodes are at rest when their free space has not changed for this long. */
const REST_MS = 3 * SECOND_MS;
/** What background work may add for good: the headers and indexes of the segments that it seals, and a larger base. */
const GROWTH_BYTES = SEGMENT_BYTES / 4;
const WRITES_MAX = 10_000;

const freeOf = (node: SimMember): number => node.disk.files.freeBytes();
const roomOf = ({ replica: { log } }: SimMember): number =>
  log.space.usable.minus(log.space.reserve).count;
/** The few entries of an election or a checkpoint can end an active segment that clients have nearly filled. */
function growthOf({ replica }: SimMember): number {
  const { fileBytes, position } = replica.log.segments.active;
  return GROWTH_BYTES + (fileBytes - position < 2048 ? SEGMENT_BYTES : 0);
}
const isFull = (node: SimMember): boolean => node.replica.gate.diskRefusal !== undefined;
const countOf = (node: SimMember, wanted: string): number =>
  node.said.filter(({ event }) => event === wanted).length;

class Disks {
  readonly client: Client;
  readonly #plan: DiskPlan;
  readonly #prng: Prng;
  readonly #trace: Trace;
  readonly #cluster: SimCluster;

  constructor(seed: number, trace: Trace, plan: DiskPlan) {
    this.#plan = plan;
    this.#prng = new Prng(seed).fork("disks");
    this.#trace = trace;
    this.#cluster = plan.features.bucket
      ? new BucketCluster(plan, seed).cluster
      : SimCluster.ready(plan, seed);
    this.client = new Client(this.#cluster, this.#prng.fork("client"), plan);
  }

  run(): void {
    const { features, freeBytesLimit: diskBytes, limits } = this.#plan;
    this.note("plan", `${namesOf(features)}, disk ${diskBytes}, reserve ${limits.reserveBytes}`);
    if (features.dying) this.#letJobsDie();
    if (features.tiering) this.#overflow();
    // Two segments are open. The smallest disks have no room for 70 % beside these and the reserve.
    else
      this.#fill(
        Math.max(SEGMENT_BYTES, 0.3 * diskBytes - 2 * SEGMENT_BYTES - limits.reserveBytes),
      );
    if (features.peers) this.#replace();
    if (features.off) this.#endCompression();
    this.#idle();
    if (!features.tiering) this.#fillAndFree();
    this.#cluster.settle();
    for (const node of this.#cluster.nodes) this.client.verify(node);
  }

  note(act: string, text = ""): void {
    this.#trace.now = Math.floor(this.#cluster.nowMs);
    this.#trace.step += 1;
    this.#trace.event(act, `${text} (free: ${this.#cluster.nodes.map(freeOf)})`);
  }

  /** Adds the state, the last events and the files of each node to the trace. */
  describe(): void {
    for (const node of this.#cluster.nodes) {
      const { files } = node.disk;
      const sizes = files.list().map((name) => `${name.replace(/^0+/, "")}:${files.size(name)}`);
      this.note("state", node.state());
      this.#trace.event("said", JSON.stringify(node.said.slice(-4)));
      this.#trace.event("files", sizes.join(" "));
    }
  }

  #write(pauseMs: number): boolean {
    claim(this.client.writes < WRITES_MAX, "The writes do not end");
    if (this.#plan.features.kills && this.#prng.chance(0.01)) this.#kill();
    this.#cluster.pass(pauseMs);
    return this.client.write();
  }

  #kill(): void {
    const node = pick(this.#prng, this.#cluster.nodes);
    this.note("kill", node.id);
    // A job takes no simulated time, so only a number of steps leads into its middle.
    let steps = this.#prng.below(100);
    this.#cluster.until(() => steps-- === 0);
    if (this.#prng.chance(0.5)) node.powerLoss();
    this.#restart(node);
  }

  #restart(node: SimMember): void {
    this.#trace.startNumber += 1;
    node.restart();
    this.#await(() => node.hasReplica && node.replica.isReady, `${node.id} does not get ready`);
  }

  #await(isMet: () => boolean, complaint: string | (() => string)): void {
    for (const endMs = this.#cluster.nowMs + PATIENCE_MS; !isMet(); this.#cluster.pass(SECOND_MS))
      claim(this.#cluster.nowMs < endMs, typeof complaint === "string" ? complaint : complaint());
  }

  #rest(): void {
    const isResting = (): boolean => {
      const before = this.#cluster.nodes.map(freeOf);
      this.#cluster.pass(REST_MS);
      return this.#cluster.nodes.every((node, i) => freeOf(node) === before[i]);
    };
    this.#await(isResting, "The background work does not end");
  }

  /** Writes until a node at rest has less than `roomBytes` above its reserve. */
  #fill(roomBytes: number): void {
    const isReached = (): boolean =>
      this.#cluster.live().some((node) => isFull(node) || roomOf(node) < roomBytes);
    const pauseMs = pick(this.#prng, [1, 10]);
    while (!isReached()) {
      while (!isReached()) this.#write(pauseMs);
      this.#rest();
    }
    this.note("filled");
  }

  /** Runs `act`, during which none of these nodes may begin to refuse records. */
  #neverFull(nodes: readonly SimMember[], cause: string, act: () => void): void {
    const before = nodes.map((node) => countOf(node, "disk_full"));
    act();
    for (const [i, node] of nodes.entries())
      claim(countOf(node, "disk_full") === before[i], `The disk of ${node.id} is full ${cause}`);
  }

  #letJobsDie(): void {
    const jobs = new DyingJobs(this.#cluster, this.#prng.fork("dying jobs"));
    jobs.fill();
    this.note("backlog");
    if (this.#plan.features.kills) this.#kill();
    jobs.drain();
    this.note("drained");
    jobs.end();
    this.#rest();
  }

  /** Writes more than a disk holds, at what stands for 7 MiB per second. */
  #overflow(): void {
    while (this.client.noiseBytes < this.#plan.freeBytesLimit)
      this.#neverFull(this.#cluster.nodes, "beside a healthy bucket", () => this.#write(SECOND_MS));
    this.note("overflowed");
  }

  /** Gives a member an empty disk of the same size. The client writes while the others have room. */
  #replace(): void {
    const cluster = this.#cluster;
    cluster.settle();
    const node = pick(this.#prng, cluster.nodes);
    const before = countOf(node, "receiving_files");
    this.note("wipe", node.id);
    node.wipe();
    node.start();
    let writes = 5;
    const isVoter = (): boolean => {
      if (writes-- > 0) this.client.write();
      if (!node.hasReplica || !node.replica.isReady || node.replica.raft.isFenced) return false;
      const { members, voters } = cluster.leader().replica.membership;
      const member = members.find(
        ({ incarnation }) => incarnation === node.replica.self.incarnation,
      );
      return member?.isReturning === false && voters.includes(node.id);
    };
    const way = (): string =>
      countOf(node, "receiving_files") > before ? "by files" : "by entries";
    this.#await(isVoter, () => `${node.id} does not become a voter on an equal disk, ${way()}`);
    this.note("voter", way());
    cluster.settle();
    this.client.verify(node);
  }

  #endCompression(): void {
    this.note("off");
    this.#plan.limits.compresses = false;
    for (const node of this.#cluster.nodes) this.#restart(node);
  }

  /** Leaves the nodes to compression, compaction and a period of the erasure. */
  #idle(): void {
    const cluster = this.#cluster;
    const { features, settings } = this.#plan;
    // The more the active segment holds, the more it costs to seal it.
    for (let left = this.#prng.below(5); left >= 0; left--) this.client.write();
    cluster.settle();
    const judged = cluster.live().filter((node) => !isFull(node) && roomOf(node) >= growthOf(node));
    this.note("idle", `${judged.length} judged`);
    this.#neverFull(judged, "by background work", () => {
      for (const { broker } of judged) if (this.#prng.chance(0.5)) broker.compact();
      if (features.bucket) cluster.pass(settings.keepMs / 3);
      this.#rest();
    });
  }

  #fillAndFree(): void {
    const cluster = this.#cluster;
    this.#fill(0);
    // A leader with room goes on beside a full follower.
    for (let refusals = 0; refusals < 5; ) if (!this.#write(SECOND_MS)) refusals += 1;
    const before = this.client.noiseBytes;
    const isByTopic = this.#prng.chance(0.7);
    this.note("delete", isByTopic ? "topics" : "the oldest records");
    // A node can be a whole segment below its reserve, because it takes its room by segments.
    if (isByTopic) this.client.deleteTopics(1.5 * SEGMENT_BYTES);
    else this.client.deleteOldest(0.5);
    if (this.#plan.features.kills) this.#kill();
    const complaint = "A disk stays full after the deletion";
    const { reserveBytes } = this.#plan.limits;
    const isFree = (node: SimMember): boolean =>
      node.hasReplica && !isFull(node) && freeOf(node) >= reserveBytes;
    this.#await(() => cluster.nodes.every(isFree), complaint);
    // Freeing one file would end the refusals for a moment. Half of what was deleted must fit again.
    const wanted = (before + this.client.noiseBytes) / 2;
    this.#await(() => this.client.write("noise") && this.client.noiseBytes >= wanted, complaint);
  }
}

/** Runs one seed of the simulation. Never throws. */
export function runDiskSeed(
  seed: number,
  options: SeedOptions<DiskBug, DiskFeature> = {},
): SeedResult {
  const { bug, keepTrace = false } = options;
  const plan = drawDiskPlan(new Prng(seed), options.features);
  const trace = new Trace(keepTrace);
  const removers = bug ? DISK_PLANTED[bug].plant() : [];
  let disks: Disks | undefined;
  let failure: unknown;
  try {
    disks = new Disks(seed, trace, plan);
    disks.run();
  } catch (error) {
    failure = error;
    disks?.describe();
    trace.event("failed", String(error));
  }
  for (const remove of removers) remove();
  const { hash, step: steps, startNumber: starts, lines } = trace;
  const writes = disks?.client.writes ?? 0;
  return { seed, failure, hash, steps, starts, lines, writes, features: namesOf(plan.features) };
}

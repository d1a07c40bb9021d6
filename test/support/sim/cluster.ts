// A cluster on simulated disks and a simulated network, which a unit test controls step by step. The simulators in
// test/sim use random operations instead. All nodes use one clock, and the seed determines every random choice.

import { drainMicrotasks } from "bun:jsc";
import type { Result } from "../../../src/base/lib/result.ts";
import type { Refusal } from "../../../src/base/model/errors.ts";
import type { WriteConcern } from "../../../src/base/model/produce.ts";
import type { NodeOptions, NodeTuning } from "../../../src/engine/lifecycle/mod.ts";
import type { LogLimits } from "../../../src/engine/log/mod.ts";
import type { PeerAddress } from "../../../src/engine/replica/ports.ts";
import { Prng } from "../prng.ts";
import { SimCrash } from "./disk.ts";
import { isSentOn, SimMember, TICK_MS } from "./member.ts";
import { SimNetwork } from "./network.ts";
import { waitFor } from "./requests.ts";

/** Options of a simulated cluster. */
export interface SimClusterOptions {
  /** Number of voters that bootstrap the simulated cluster; default 3. */
  readonly voters?: number;
  /** Number of spare nodes, which are not members of the simulated cluster yet. */
  readonly spares?: number;
  readonly writeConcern?: WriteConcern;
  readonly catchUpBytes?: number;
  readonly electionTicks?: number;
  readonly limits?: Partial<LogLimits>;
  readonly nodeTuning?: NodeTuning;
  /** Leadership priority of each simulated node, in the order of the nodes; default 100. */
  readonly priorities?: readonly number[];
  /** The highest feature level that each node's Ayder version supports, read at every start; default: the newest level. */
  readonly featureLevels?: Readonly<Record<string, number>>;
  /** The node that is configured to bootstrap the cluster. */
  readonly bootstrap?: string;
  /** Whether the disks take time (`SimMember.pace`). */
  readonly isPaced?: boolean;
  readonly latencyMsMax?: number;
  readonly outlastsPartitions?: boolean;
  readonly freeBytesLimit?: number;
  /** Called at each start of a node, for its work with a bucket. */
  readonly bucketOf?: (member: SimMember) => NodeOptions["bucket"];
}

const PORT = 7000;
/** Time limit when a test waits for a condition of the simulated cluster, in simulated milliseconds. */
const UNTIL_MS = 30_000;
/** Number of steps within one simulated millisecond after which the cluster counts as being in an endless loop. */
const STEPS_MAX = 100_000;

/** Creates a simulated cluster with the topic `t`, and runs it until every node knows that topic. */
export function clusterWithTopic(options: SimClusterOptions = {}): {
  readonly cluster: SimCluster;
  readonly topic: number;
  readonly leader: SimMember;
} {
  const cluster = SimCluster.ready(options);
  const topic = cluster.topic("t");
  cluster.settle();
  return { cluster, topic, leader: cluster.leader() };
}

/** A simulated cluster for unit tests: several nodes with a simulated network and a shared clock. */
export class SimCluster {
  readonly options: SimClusterOptions;
  readonly network: SimNetwork;
  readonly nodes: readonly SimMember[];
  readonly addresses: readonly PeerAddress[];
  /** Milliseconds since the start of the simulation. */
  nowMs = 0;
  #nextWaiter = 1;
  /** Nodes that crashed because a file operation simulated a power failure. */
  readonly crashed: SimMember[] = [];

  constructor(options: SimClusterOptions = {}, seed = 1) {
    this.options = options;
    const prng = new Prng(seed);
    const { voters = 3, spares = 0, latencyMsMax = 2, outlastsPartitions = false } = options;
    this.network = new SimNetwork(prng.fork("network"), { latencyMsMax, outlastsPartitions });
    this.addresses = Array.from({ length: voters + spares }, (_, i) => ({
      nodeId: `n${i + 1}`,
      host: `n${i + 1}`,
      port: PORT,
    }));
    this.nodes = this.addresses.map(
      ({ nodeId }, i) => new SimMember(this, nodeId, i, prng.fork(nodeId)),
    );
  }

  /** Creates a simulated cluster, and runs it until it is bootstrapped and accepts writes. */
  static ready(options: SimClusterOptions = {}, seed = 1): SimCluster {
    const cluster = new SimCluster(options, seed);
    for (const node of cluster.founders) node.start();
    cluster.settle();
    return cluster;
  }

  /** The founding members of the cluster, without the nodes that join later. */
  get founders(): readonly SimMember[] {
    return this.nodes.slice(0, this.options.voters ?? 3);
  }

  /** Returns the cluster's node number `i`, counted from 1. */
  node(i: number): SimMember {
    const node = this.nodes[i - 1];
    if (node === undefined) throw new Error(`There is no node ${i}`);
    return node;
  }

  /** The simulated nodes that have opened their log. */
  live(): SimMember[] {
    return this.nodes.filter((node) => node.hasReplica);
  }

  /** Runs the simulated cluster until it has a leader, and returns the leader. */
  leader(): SimMember {
    this.until(() => this.#leading() !== undefined);
    return this.#leading() as SimMember;
  }

  #leading(): SimMember | undefined {
    const leading = this.live().filter(({ replica }) => replica.isLeading);
    return leading.sort((left, right) => right.replica.raft.term - left.replica.raft.term)[0];
  }

  /** The cluster's initial members except the leader. */
  followers(): [SimMember, SimMember, ...SimMember[]] {
    const leader = this.leader();
    const others = this.founders.filter((node) => node !== leader);
    return others as [SimMember, SimMember, ...SimMember[]];
  }

  /** Cuts a node off from all others, in both directions. */
  isolate(node: SimMember): void {
    for (const other of this.nodes) if (other !== node) this.block(node, other);
  }

  /** Blocks the connection between two nodes, in both directions. */
  block(one: SimMember, other: SimMember): void {
    this.network.block(one.id, other.id);
    this.network.block(other.id, one.id);
  }

  /** Heals all network partitions. */
  heal(): void {
    for (const { id } of this.nodes)
      for (const other of this.nodes) this.network.unblock(id, other.id);
  }

  /** Runs the simulated cluster until `isDone` returns true. */
  until(isDone: () => boolean, withinMs = UNTIL_MS): void {
    const untilMs = this.nowMs + withinMs;
    for (let steps = 0, atMs = this.nowMs; ; steps += 1) {
      drainMicrotasks();
      if (isDone()) return;
      if (this.nowMs > untilMs) throw new Error(`The cluster does not get there: ${this.state()}`);
      if (this.nowMs !== atMs) {
        atMs = this.nowMs;
        steps = 0;
      }
      if (steps > STEPS_MAX) throw new Error(`The cluster goes round in circles: ${this.state()}`);
      this.#step();
    }
  }

  /** Runs the simulated cluster for `elapsedMs` simulated milliseconds. */
  pass(elapsedMs: number): void {
    const endMs = this.nowMs + elapsedMs;
    this.until(() => this.nowMs >= endMs, elapsedMs + 1);
  }

  /** Runs the cluster until all running nodes have applied all entries and background work is done. */
  settle(): void {
    for (let i = 0; i < 2; i += 1) {
      this.until(() => this.#isInStep());
      this.pass(150);
    }
    this.until(() => this.#isInStep());
  }

  #isInStep(): boolean {
    const index = this.#leading()?.replica.raft.lastIndex;
    if (index === undefined) return false;
    return this.nodes.every((node) => {
      if (!node.isUp) return true;
      if (!node.hasReplica || node.disk.pending > 0) return false;
      const { replica } = node;
      const { members } = replica.membership;
      const isWhole = members.every(({ isReturning }) => !isReturning);
      return (
        isWhole &&
        replica.appliedIndex === index &&
        replica.isIdle &&
        replica.isReady &&
        !replica.raft.isFenced
      );
    });
  }

  /** Runs one simulation event: a node's event loop pass, a disk operation or a message delivery. Without one, advances the clock. */
  #step(): void {
    for (const node of this.nodes) if (this.#guard(node, () => node.act())) return;
    if (this.network.nextMs <= this.nowMs && this.network.step()) return;
    const next = Math.min(this.network.nextMs, ...this.nodes.map((node) => node.nextMs));
    const nextMs = Math.max(Math.min(next, this.nowMs + TICK_MS), this.nowMs + 0.01);
    this.network.advance(nextMs - this.nowMs);
    this.nowMs = nextMs;
  }

  /** Handles a simulated power failure inside a file operation as a crash of the node. Other errors fail the test. */
  #guard(node: SimMember, act: () => boolean): boolean {
    try {
      return act();
    } catch (error) {
      if (!(error instanceof SimCrash)) throw error;
      node.powerLoss();
      this.crashed.push(node);
      return true;
    }
  }

  /** Runs the simulated cluster until a promise settles. */
  wait<T>(answer: T | Promise<T>): T {
    return waitFor(this, answer);
  }

  /** Runs the simulated cluster until a request that must succeed is answered, and returns the result's value. */
  good<T>(answer: Promise<Result<T, Refusal>>): T {
    const result = this.wait(answer);
    if (!result.ok) throw new Error(`Refused: ${result.error.code} ${result.error.message}`);
    return result.value;
  }

  /** Runs the simulated cluster until a request that must fail is answered, and returns the error code. */
  refusal<T>(answer: Promise<Result<T, Refusal>>): string {
    const result = this.wait(answer);
    return result.ok ? "none" : result.error.code;
  }

  /** Creates a topic and returns its id. */
  topic(name: string, partitions = 1): number {
    const request = { name, partitions, mode: "sealed" as const, ttlMs: 0, maxBytes: 0 };
    for (;;) {
      const made = this.wait(this.leader().broker.createTopic(request));
      if (made.ok) return made.value.topicId;
      if (!isSentOn(made.error)) throw new Error(`Refused: ${made.error.code}`);
      this.pass(TICK_MS);
    }
  }

  /** Stores a record through the leader and returns its offset. Repeats the write if the node was not the leader. */
  produce(...args: Parameters<SimMember["send"]>): number {
    for (;;) {
      const leader = this.leader();
      const waiter = leader.send(...args);
      this.until(() => leader.isAnswered(waiter));
      if (!leader.isSentOn(waiter)) return leader.stored(waiter).firstOffset;
      this.pass(TICK_MS);
    }
  }

  nextWaiter(): number {
    return this.#nextWaiter++;
  }

  /** Describes the state of all simulated nodes as text, for error messages. */
  state(): string {
    return this.nodes.map((node) => node.state()).join("; ");
  }
}

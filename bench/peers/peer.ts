// The interface of the systems that are compared with Ayder. Each system has its own file and an entry in `systems.ts`.

import type { CpuFigures, LatencySummary } from "../../src/tools/load/mod.ts";

/** The benchmark workload, which is the same for all systems: durable writes with one request in flight on each connection. */
export interface PeerWork {
  /** Number of requests in flight on all connections together. */
  readonly inFlight: number;
  /** Records per request: 1, or the size of a batch. */
  readonly records: number;
  readonly valueBytes: number;
  readonly durationMs: number;
  readonly warmupMs: number;
}

/** Throughput, latency and CPU time of a benchmarked system during one measurement interval. */
export interface PeerSlice {
  readonly repliesPerSecond: number;
  readonly recordsPerSecond: number;
  readonly errors: number;
  /** Latency of a request in milliseconds. */
  readonly latency: LatencySummary;
  readonly client: CpuFigures;
  /** Processor time of all server processes together. */
  readonly server: CpuFigures;
}

/** A protocol or API through which the benchmark writes to a running system. A system can have several. */
export interface PeerWay {
  /** Name of the protocol's row in the results table. */
  readonly name: string;
  /** Whether one request of this protocol can contain several records. */
  readonly takesBatches: boolean;
  /** Set if the protocol is only for batches. */
  readonly isOnlyForBatches?: true;
  slice(work: PeerWork): Promise<PeerSlice>;
}

/** A benchmarked system (Ayder, etcd, Redis, ...) whose nodes are running. */
export interface RunningPeer extends AsyncDisposable {
  readonly version: string;
  /** Command line of one node, and the settings that determine its durability. */
  readonly command: string;
  readonly ways: readonly PeerWay[];
}

/** A system in the comparative benchmark, such as Ayder, etcd or Redis. */
export interface Peer {
  readonly name: string;
  /** What the benchmarked system guarantees for an acknowledged write, with the settings that the benchmark uses. */
  readonly durability: string;
  /** Cluster sizes to benchmark: 1, and also 3 if the system can store a write on a majority before it replies. */
  readonly sizes: readonly number[];
  /** Returns instructions for installing the benchmarked system, or undefined if it is installed. */
  missing(): string | undefined;
  /** Starts `nodes` nodes of the benchmarked system on free ports, with their data in temporary directories. */
  start(nodes: number): Promise<RunningPeer>;
}

/** One section of the benchmark against other systems: a kind of load and a number of nodes. */
export interface Section {
  readonly key: string;
  readonly title: string;
  readonly nodes: number;
  readonly inFlight: number;
  readonly records: number;
  readonly valueBytes: number;
}

/** The benchmark results of one system and protocol, summarised over all rounds. */
export interface Standing {
  readonly name: string;
  readonly recordsPerSecond: number;
  readonly lowest: number;
  readonly highest: number;
  /** Processor time of all server processes together. */
  readonly cpuMicrosecondsPerRecord: number;
  readonly p50: number;
  readonly p99: number;
  /** Its median throughput relative to Ayder's. */
  readonly ratio: number;
}

/** A section with its results, as the summary keeps it. */
export interface MeasuredSection extends Section {
  readonly peers: readonly Record<"name" | "durability" | "version" | "command", string>[];
  readonly table: readonly Standing[];
}

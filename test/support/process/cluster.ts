// Clusters of real processes. Tests can start, kill, pause and wipe the nodes and cut their connections.

import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { FEATURE_LEVEL } from "../../../src/base/model/features.ts";
import { type CertificateAuthority, makeAuthority } from "../certificates/authority.ts";
import { temporaryDirectory } from "../disk/real-disk.ts";
import type { Reply, ReplyFields } from "./cluster-client.ts";
import { drawThreads } from "./http-threads.ts";
import {
  type ClusterNetwork,
  canCut,
  freePorts,
  loopbackNetwork,
  namespaceNetwork,
} from "./network.ts";
import { type Exit, type LogLine, type NodeProcess, spawnNode, waitUntil } from "./node.ts";
import { call, NETWORK_TOKEN } from "./node-client.ts";

/** Longest time that a test waits for a cluster to reach an expected state. */
export const CLUSTER_MS_MAX = 120_000;
/** Timeout of one request to one node, so that a hanging node does not block the caller. */
const ASK_MS_MAX = 5000;
/** Number of log lines per node that a failed cluster test prints. */
const REPORT_LINES = 25;
/** Test clusters have the timeouts of production. They preallocate smaller segments, which saves time. */
const SMALLER_SEGMENTS = { RF_SEGMENT_BYTES: String(20 << 20) };

export interface ClusterOptions {
  /** Number of nodes in the test cluster's initial membership; default 3. */
  readonly nodes?: number;
  /** Number of spare nodes, which have an address but are not in the other nodes' initial membership. */
  readonly spares?: number;
  /** The kind of network between the test cluster's nodes; default loopback. Network partitions need `namespaces`. */
  readonly network?: "loopback" | "namespaces";
  /** Mutual TLS between nodes. Default: whether the environment has `TLS=1`. */
  readonly isTls?: boolean;
  /** Whether clients use HTTPS. The caller configures the certificates. */
  readonly isHttps?: boolean;
  /** Whether the segments have the size of production too. */
  readonly hasFullSegments?: boolean;
  /** Environment variables for all nodes of the test cluster. */
  readonly env?: Readonly<Record<string, string>>;
  /** Further arguments of every node. */
  readonly args?: readonly string[];
  /** Returns additional environment variables for the node with this number and HTTP address. */
  readonly envOf?: (node: number, url: string) => Readonly<Record<string, string>>;
  /** A host name to use instead of IP addresses in the cluster's node list. */
  readonly hostName?: string;
  /** Leadership priority of each node. By default all have 100, so that leadership does not move. */
  readonly priorities?: readonly number[];
  /** Returns the data directory that a node should use instead of a temporary directory. */
  readonly dataDirOf?: (node: number) => string | undefined;
}

/** The fields of a log line that cluster tests read. */
export interface ClusterLine extends LogLine {
  readonly node?: string;
  readonly why?: string;
  readonly peer?: string;
  readonly index?: number;
  readonly entries?: number;
  readonly cluster_id?: string;
}

/** A hash of a node's state, and the log index at which it was computed. */
interface StateHash {
  readonly index: number;
  /** Hash of the node's topics, consumer groups and key-value store. */
  readonly hash: string;
  /** Checksum of all log entries. */
  readonly logChecksum: string;
}

/** One node of a test cluster, whether its process is running or not. */
export class ClusterNode {
  readonly number: number;
  readonly id: string;
  readonly dataDir: string;
  /** Base URL of the node's HTTP API. */
  readonly url: string;
  /** The `host:port` at which other nodes reach this node for Raft traffic. */
  readonly raftAddress: string;
  readonly raftHost: string;
  readonly raftPort: number;
  /** Log lines of all earlier runs of the node's process. */
  readonly #past: LogLine[] = [];
  readonly #start: (node: ClusterNode, env: Readonly<Record<string, string>>) => NodeProcess;
  #process: NodeProcess | undefined;
  #isPaused = false;
  /** The executable that the node runs at its next start; by default the program under test. */
  program: readonly string[] | undefined;

  constructor(
    number: number,
    place: {
      readonly host: string;
      readonly httpHost: string;
      readonly ports: readonly number[];
      readonly isHttps: boolean;
    },
    dataDir: string,
    start: (node: ClusterNode, env: Readonly<Record<string, string>>) => NodeProcess,
  ) {
    this.number = number;
    this.id = `node${number + 1}`;
    this.dataDir = dataDir;
    this.raftHost = place.host;
    this.raftPort = place.ports[0] as number;
    this.url = `http${place.isHttps ? "s" : ""}://${place.httpHost}:${place.ports[1]}`;
    this.raftAddress = `${place.host}:${this.raftPort}`;
    this.#start = start;
  }

  /** The process of the node. @throws Error if it was never started. */
  get process(): NodeProcess {
    if (this.#process === undefined) throw new Error(`${this.id} was never started`);
    return this.#process;
  }

  /** Whether the node's process is running or paused. */
  get isAlive(): boolean {
    return this.#process?.isAlive() === true;
  }

  /** Whether the node's process is running and not paused. */
  get isRunning(): boolean {
    return this.isAlive && !this.#isPaused;
  }

  /** Log lines of all runs of the node's process. */
  get lines(): readonly ClusterLine[] {
    return [...this.#past, ...(this.#process?.lines ?? [])] as readonly ClusterLine[];
  }

  /** Log lines of the latest run of the node's process. */
  get newLines(): readonly ClusterLine[] {
    return (this.#process?.lines ?? []) as readonly ClusterLine[];
  }

  /** Starts the node with its existing data. */
  start(env: Readonly<Record<string, string>> = {}): void {
    if (this.isAlive) throw new Error(`${this.id} runs already`);
    this.#past.push(...(this.#process?.lines ?? []));
    this.#isPaused = false;
    this.#process = this.#start(this, env);
  }

  /** Sends a signal to the node's process and waits until the process has exited. */
  async kill(signal: "SIGKILL" | "SIGTERM" = "SIGKILL"): Promise<Exit> {
    return await this.process.kill(signal);
  }

  /** Pauses the node's process. Its connections stay open. */
  pause(): void {
    this.#isPaused = true;
    process.kill(this.process.pid, "SIGSTOP");
  }

  /** Resumes the node's paused process. */
  resume(): void {
    if (this.isAlive) process.kill(this.process.pid, "SIGCONT");
    this.#isPaused = false;
  }

  /** Deletes all data of the node. Its process must have ended. */
  wipe(): void {
    if (this.isAlive) throw new Error(`${this.id} is alive`);
    rmSync(this.dataDir, { recursive: true, force: true });
    mkdirSync(this.dataDir);
  }

  /** Waits until the node has logged `event` since its latest start. */
  line(event: string): Promise<ClusterLine> {
    return waitUntil(
      `${this.id} says ${event}`,
      () => this.newLines.find((line) => line.event === event),
      CLUSTER_MS_MAX,
    );
  }

  /** Sends an HTTP request to the node, with its bearer token and a short timeout. */
  ask(path: string, init: RequestInit = {}): Promise<Response> {
    return call(this.url, path, {
      redirect: "manual",
      // Use a new connection: a keep-alive connection may still lead to a node process that has exited.
      keepalive: false,
      signal: AbortSignal.timeout(ASK_MS_MAX),
      ...init,
    });
  }

  /** Whether the node's `/ready` endpoint returns 200. */
  async isReady(): Promise<boolean> {
    if (!this.isRunning) return false;
    const reply = await this.ask("/ready").catch(() => undefined);
    return reply?.status === 200;
  }

  /** Whether the node accepts writes now. Probes by deleting a missing topic, which stores nothing: only the leader answers with 404. */
  async takesWrites(): Promise<boolean> {
    const reply = await this.ask("/broker/topics/of.nobody", { method: "DELETE" }).catch(
      () => undefined,
    );
    return reply?.status === 404;
  }

  /** The values of the node's cluster metrics (`/metrics_ha`), by name and labels. */
  async haMetrics(): Promise<ReadonlyMap<string, number>> {
    const text = await (await this.ask("/metrics_ha")).text();
    const lines = text.split("\n").filter((line) => line !== "" && !line.startsWith("#"));
    return new Map(
      lines.map((line) => {
        const end = line.lastIndexOf(" ");
        return [line.slice(0, end), Number(line.slice(end + 1))];
      }),
    );
  }

  /** The index of the newest entry in the node's log, committed or not; undefined if the node does not return it. */
  async lastIndex(): Promise<number | undefined> {
    return (await this.haMetrics().catch(() => undefined))?.get("ayder_ha_last_index");
  }

  /** The feature level that the node has applied; undefined if the node does not return it. */
  async featureLevel(): Promise<number | undefined> {
    const reply = await this.ask("/ha/membership").catch(() => undefined);
    if (reply?.status !== 200) return undefined;
    const { membership } = (await reply.json()) as {
      readonly membership: { readonly feature_level: number };
    };
    return membership.feature_level;
  }

  /** The hash of the node's state; undefined if the node does not return it. */
  async stateHash(): Promise<StateHash | undefined> {
    const reply = await this.ask("/admin/state-hash").catch(() => undefined);
    if (reply?.status !== 200) return undefined;
    const fields = (await reply.json()) as {
      readonly applied_index: number;
      readonly hash: string;
      readonly log_checksum: string;
    };
    return {
      index: fields.applied_index,
      hash: fields.hash,
      logChecksum: fields.log_checksum,
    };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    // SIGKILL also ends a paused process.
    await this.#process?.[Symbol.asyncDispose]();
  }
}

/** A cluster member as listed in the reply of `/ha/membership`. */
export interface ShownMember {
  readonly node_id: string;
  readonly advertise_addr: string;
  readonly http_addr: string;
  readonly is_voter: boolean;
  readonly is_learner: boolean;
}

/** The nodes of a cluster and the network between them. */
export class Cluster implements AsyncDisposable {
  readonly nodes: readonly ClusterNode[];
  readonly #network: ClusterNetwork;
  readonly #stack: AsyncDisposableStack;
  /** The state hash that any node has reported at each log index. All nodes must report the same hash at an index. */
  readonly #hashes = new Map<number, string>();

  constructor(nodes: readonly ClusterNode[], network: ClusterNetwork, stack: AsyncDisposableStack) {
    this.nodes = nodes;
    this.#network = network;
    this.#stack = stack;
  }

  /** Returns a node by its number, from 0. */
  node(number: number): ClusterNode {
    const node = this.nodes[number];
    if (node === undefined) throw new Error(`There is no node ${number}`);
    return node;
  }

  /** Nodes whose process runs and is not paused. */
  get running(): readonly ClusterNode[] {
    return this.nodes.filter((node) => node.isRunning);
  }

  /** Drops all packets from one node to another, in this direction only. */
  cut(from: ClusterNode, to: ClusterNode): void {
    this.#network.cut(from.number, to.number);
  }

  /** Cuts a node off from all others: its outgoing packets, its incoming packets, or both. */
  isolate(node: ClusterNode, direction: "sends" | "receives" | "both"): void {
    for (const other of this.nodes) {
      if (other === node) continue;
      if (direction !== "receives") this.cut(node, other);
      if (direction !== "sends") this.cut(other, node);
    }
  }

  /** Heals all network partitions. */
  heal(): void {
    this.#network.heal();
  }

  /** Waits until the given nodes are ready; by default all running nodes. */
  async ready(nodes: readonly ClusterNode[] = this.running): Promise<void> {
    for (const node of nodes)
      await this.until(`${node.id} is ready`, async () => {
        const ended = nodes.find(({ isAlive }) => !isAlive);
        if (ended !== undefined) throw new Error(`${ended.id} has ended`);
        return await node.isReady();
      });
  }

  /** The node that its metrics show as the leader with the highest Raft term; undefined if there is no leader. */
  async leaderNow(): Promise<ClusterNode | undefined> {
    const seen = await Promise.all(
      this.running.map(async (node) => ({
        node,
        metrics: await node.haMetrics().catch(() => undefined),
      })),
    );
    const leaders = seen.flatMap(({ node, metrics }) =>
      metrics?.get("ramforge_ha_role") === 0
        ? [{ node, term: metrics.get("ramforge_ha_term") ?? 0 }]
        : [],
    );
    return leaders.sort((left, right) => right.term - left.term)[0]?.node;
  }

  /** Waits for a leader that accepts writes, which proves that a majority has just confirmed it. */
  leader(among: readonly ClusterNode[] = this.nodes): Promise<ClusterNode> {
    return this.until("a node leads", async () => {
      const leader = await this.leaderNow();
      if (leader === undefined || !among.includes(leader)) return undefined;
      return (await leader.takesWrites()) ? leader : undefined;
    });
  }

  /** Running nodes that are not the leader. */
  async followers(): Promise<readonly ClusterNode[]> {
    const leader = await this.leader();
    return this.running.filter((node) => node !== leader);
  }

  /** The first running node that is not the leader. */
  async follower(): Promise<ClusterNode> {
    const [follower] = await this.followers();
    if (follower === undefined) throw new Error("There is no follower");
    return follower;
  }

  /** The cluster membership that the node `by` reports. */
  async members(by: ClusterNode): Promise<readonly ShownMember[]> {
    const reply = await by.ask("/ha/membership");
    const { membership } = (await reply.json()) as {
      readonly membership: { readonly nodes: readonly ShownMember[] };
    };
    return membership.nodes;
  }

  /** Changes the membership through the leader. Repeats the request while another change is in progress. */
  change(
    action: "membership/add" | "membership/promote" | "membership/remove" | "transfer",
    body: unknown,
  ): Promise<Pick<Reply, "status" | "fields">> {
    return this.until(`${action} is answered`, async () => {
      const leader = await this.leader();
      const reply = await leader.ask(`/ha/${action}`, {
        method: "POST",
        body: JSON.stringify(body),
        signal: AbortSignal.timeout(CLUSTER_MS_MAX),
      });
      const fields = (await reply.json()) as ReplyFields;
      // Retry after a temporary failure, as a real client would.
      if (fields.error === "change_in_progress" || reply.status === 503) return undefined;
      return { status: reply.status, fields };
    });
  }

  /** Transfers leadership to a node. Repeats the request if the node, on a busy machine, did not catch up in time. */
  async transfer(to: ClusterNode | undefined): Promise<void> {
    await this.until(`${to?.id} takes the lead`, async () => {
      const { status } = await this.change("transfer", { node_id: to?.id });
      return status === 200 ? true : undefined;
    });
  }

  /**
   * Waits until these nodes have the same state, and have applied every entry in their logs, so that none can still commit.
   * No client may write meanwhile.
   */
  async same(nodes: readonly ClusterNode[] = this.running): Promise<StateHash> {
    return await this.until("all nodes have applied the same", async () => {
      const hashes = await Promise.all(nodes.map((node) => node.stateHash()));
      for (const [i, shown] of hashes.entries()) {
        if (shown === undefined) continue;
        const hash = `${shown.hash} ${shown.logChecksum}`;
        const known = this.#hashes.get(shown.index);
        if (known !== undefined && known !== hash)
          throw new Error(`${nodes[i]?.id} has another state at index ${shown.index}`);
        this.#hashes.set(shown.index, hash);
      }
      const [first] = hashes;
      if (first === undefined || hashes.some((shown) => shown?.index !== first.index))
        return undefined;
      const lastIndexes = await Promise.all(nodes.map((node) => node.lastIndex()));
      return lastIndexes.every((index) => index === first.index) ? first : undefined;
    });
  }

  /** Waits for a condition of the cluster, with a time limit. On a timeout, prints the last log lines of all nodes. */
  async until<T>(
    what: string,
    ask: () => T | undefined | Promise<T | undefined>,
    boundMs = CLUSTER_MS_MAX,
  ): Promise<T> {
    try {
      return await waitUntil(what, ask, boundMs);
    } catch (error) {
      console.error(this.report());
      throw error;
    }
  }

  /** The last log lines of every node. */
  report(): string {
    return this.nodes
      .map((node) => {
        const lines = node.lines.slice(-REPORT_LINES).map((line) => JSON.stringify(line));
        return `--- ${node.id} ${node.isRunning ? "runs" : "does not run"}\n${lines.join("\n")}`;
      })
      .join("\n");
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.#stack.disposeAsync();
  }
}

/** Whether this machine supports `network: "namespaces"`. */
export { canCut };

/** Creates a test cluster of node processes without starting them. */
export async function makeCluster(options: ClusterOptions = {}): Promise<Cluster> {
  const { nodes: count = 3, spares = 0, isHttps = false, hasFullSegments = false } = options;
  const { hostName, priorities, env, envOf } = options;
  await using stack = new AsyncDisposableStack();
  const total = count + spares;
  const network = stack.use(
    options.network === "namespaces" ? namespaceNetwork(total) : loopbackNetwork(total),
  );
  const { path, clean } = temporaryDirectory();
  stack.defer(clean);
  const ids = Array.from({ length: total }, (_, number) => `node${number + 1}`);
  const authority: CertificateAuthority | undefined =
    (options.isTls ?? process.env["TLS"] === "1") ? await makeAuthority(ids) : undefined;
  if (authority !== undefined) stack.defer(authority.clean);
  const isElsewhere = options.network === "namespaces";
  const nodes = ids.map((id, number) => {
    const address = network.hosts[number] as string;
    const host = hostName ?? address;
    const ports = freePorts(isElsewhere ? "127.0.0.1" : address, 2);
    const dataDir = options.dataDirOf?.(number) ?? join(path, id);
    mkdirSync(dataDir, { recursive: true });
    const place = { host, httpHost: hostName ?? address, ports, isHttps };
    return new ClusterNode(number, place, dataDir, start);
  });
  const threads = drawThreads(total);
  const entry = (node: ClusterNode): string =>
    `${node.id}:${node.raftAddress}:${priorities?.[node.number] ?? 100}`;

  function start(node: ClusterNode, own: Readonly<Record<string, string>>): NodeProcess {
    const listed = nodes.filter((other) => other.number < count || other === node);
    const tls = authority?.pathsOf(node.id);
    return spawnNode({
      dataDir: node.dataDir,
      env: {
        RF_HA_ENABLED: "1",
        RF_HA_NODES: listed.map(entry).join(","),
        RF_HA_NODE_ID: node.id,
        RF_HTTP_ADDR: new URL(node.url).host,
        ...(!hasFullSegments && SMALLER_SEGMENTS),
        ...(isElsewhere && {
          RF_HA_SECRET: "what the nodes of a test know",
          RF_BEARER_TOKENS: NETWORK_TOKEN,
        }),
        ...(tls !== undefined && {
          RF_HA_TLS: "1",
          RF_HA_TLS_CA: tls.caPath,
          RF_HA_TLS_CERT: tls.certPath,
          RF_HA_TLS_KEY: tls.keyPath,
        }),
        // An earlier release has its own faults with threads.
        ...(node.program === undefined && threads[node.number]),
        ...env,
        ...envOf?.(node.number, node.url),
        ...own,
      },
      args: ["--port", new URL(node.url).port, ...(options.args ?? [])],
      ...(node.program !== undefined && { program: node.program }),
      wrapper: network.wrapper(node.number),
    });
  }

  for (const node of nodes) stack.use(node);
  return new Cluster(nodes, network, stack.move());
}

/** Creates a test cluster, starts its initial members and waits until all are ready and have every feature. */
export async function startCluster(options: ClusterOptions = {}): Promise<Cluster> {
  const cluster = await makeCluster(options);
  try {
    const listed = cluster.nodes.slice(0, options.nodes ?? 3);
    for (const node of listed) node.start();
    await cluster.ready(listed);
    // The leader raises the feature level only after it has met every member.
    for (const node of listed)
      await cluster.until(
        `${node.id} has every feature`,
        async () => (await node.featureLevel()) === FEATURE_LEVEL,
      );
    return cluster;
  } catch (error) {
    console.error(cluster.report());
    await cluster[Symbol.asyncDispose]();
    throw error;
  }
}

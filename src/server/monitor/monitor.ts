// Joins this node's figures with the reports of the other nodes. What concerns the whole cluster
// comes from the leader; each node works it out too, so that it is ready to lead and has something
// to show without a leader.
//
// Each `tick` takes these steps, in slices between which requests are served:
//
// 1. It takes the reports that have arrived from peers.
// 2. It continues `Rounds`, the scan of topics, groups and queues, if the node is ready.
// 3. After each round, and at least every 1.5 s, it builds this node's report and sends it to the
//    peers. Only the leader's report has the view of the cluster.
// 4. At each step of the history, it adds a point.
//
// A report counts for 5 s, so the figures and problems of a silent node disappear by themselves.
// Nothing here is written to the log.

import { atOnce, type Later } from "../../base/lib/runtime/later.ts";
import type {
  ClusterView,
  MemberView,
  Problem,
  Resources,
  Vitals,
} from "../../base/model/vitals.ts";
import { type Broker, Survey } from "../../engine/broker/mod.ts";
import type { Hooks, LostReaders, Refusals, Traffic } from "../serving/mod.ts";
import { type AccessReadings, AccessWatch } from "./access-problems.ts";
import { type BucketReadings, problemsOfBucket } from "./bucket-problems.ts";
import { HISTORY_STEP_MS, History, latencySince } from "./history.ts";
import { problemsOfHooks } from "./hook-problems.ts";
import { problemsOfListeners } from "./listener-problems.ts";
import { problemsOfIdempotency, problemsOfMemory } from "./memory-problems.ts";
import {
  problem,
  problemsOfClock,
  problemsOfDuplicates,
  problemsOfIssuer,
  problemsOfMembers,
  problemsOfNode,
  worstFirst,
} from "./problems.ts";
import { QueueHistory } from "./queue-history.ts";
import { problemsOfIdleGroups, problemsOfLostReaders } from "./reader-problems.ts";
import { problemsOfRefusals } from "./refusal-problems.ts";
import { Rounds } from "./rounds.ts";
import { TableWatch } from "./table-problems.ts";

/** Milliseconds between two reports: after each round, but at least this often. */
const REPORT_MS_MAX = 1500;
/** A report counts for this long. A node that is silent for longer is down. */
const SILENT_MS_MAX = 5000;
/** A member is behind if it lacks entries that were committed so many reports ago. */
const BEHIND_REPORTS = 5;
/** The percentiles of latency cover the time of so many reports: one step of the history. */
const LATENCY_REPORTS = 5;
/** The most topics whose rates a report has. */
const RATES_MAX = 500;

/** What the monitor reads. */
interface MonitorSources {
  /** Undefined while the node has no log. */
  readonly broker: () => Broker | undefined;
  readonly traffic: Traffic;
  readonly hooks?: Hooks;
  readonly refusals?: Refusals;
  readonly lostReaders?: LostReaders;
  readonly issuer?: { readonly trouble: string | undefined } | undefined;
  readonly access?: AccessReadings;
  readonly bucket?: BucketReadings | undefined;
  readonly resources: () => Omit<Resources, "diskFreeBytes">;
}

/** Records per second in the whole cluster. */
interface Rates {
  readonly writes: number;
  readonly reads: number;
}

/** The monitor of one node. */
export class Monitor {
  readonly history = new History();
  readonly queueHistory = new QueueHistory();
  readonly #sources: MonitorSources;
  readonly #access: AccessWatch | undefined;
  readonly #tables = new TableWatch();
  #survey: Survey | undefined;
  /** Undefined while the node is not ready: a replay of the log would look like a flood of writes. */
  #rounds: Rounds | undefined;
  /** The latest report of each member, this node included. */
  readonly #reports = new Map<string, { readonly vitals: Vitals; readonly atMs: number }>();
  #peerRates = new Map<number, Rates>();
  #ownView: ClusterView | undefined;
  /** The counts of the latency histogram at the last reports, oldest first. */
  #latencyCounts: readonly Float64Array[] = [];
  #commitIndexes: readonly number[] = [];
  #nowMs = 0;
  #reportedMs = -Infinity;
  #step = 0;

  constructor(sources: MonitorSources) {
    this.#sources = sources;
    this.#access = sources.access && new AccessWatch(sources.access);
    sources.traffic.onRecords = (topicId) => this.#survey?.agenda.wake(topicId);
  }

  /** Does a bounded step of work. Call it many times a second. */
  tick(nowMs: number, wallMs: number, later = atOnce): void {
    this.#nowMs = nowMs;
    const broker = this.#sources.broker();
    if (broker !== this.#survey?.broker) {
      this.#survey = broker && new Survey(broker);
      this.#rounds = undefined;
      this.#latencyCounts = [];
    }
    const survey = this.#survey;
    survey?.node.hear((vitals, nodeId) => this.#reports.set(nodeId, { vitals, atMs: nowMs }));
    const hasLeader = survey?.node.leaderId !== undefined;
    if (survey?.node.isReady === true) this.#rounds ??= new Rounds(survey, this.#sources.traffic);
    else {
      this.#rounds = undefined;
      survey?.agenda.wakeAll();
    }
    this.#rounds?.tick(nowMs, hasLeader, later, () => {
      this.#reportedMs = -Infinity;
    });
    later(() => {
      if (survey !== undefined && nowMs - this.#reportedMs >= REPORT_MS_MAX)
        this.#report(survey, wallMs, later);
      later(() => {
        if (broker !== undefined) broker.kafkaBrokers.views = this.#view?.members ?? [];
        const step = Math.floor(wallMs / HISTORY_STEP_MS);
        if (step !== this.#step) this.#addPoint(step * HISTORY_STEP_MS);
        this.#step = step;
      });
    });
  }

  /** The figures of the cluster; undefined while the node has no log. */
  get cluster(): (ClusterView & { readonly readsPerSecond: number }) | undefined {
    const view = this.#view;
    const reads = this.#allFresh().reduce((sum, { readsPerSecond }) => sum + readsPerSecond, 0);
    return view && { ...view, readsPerSecond: rounded(reads) };
  }

  get #view(): ClusterView | undefined {
    const survey = this.#survey;
    return survey && (this.#fresh(survey.node.leaderId ?? "")?.cluster ?? this.#ownView);
  }

  /** All problems, critical ones first. */
  problems(): readonly Problem[] {
    const {
      hasLeader = false,
      ready = false,
      reason = "waiting_for_peers",
    } = this.#survey?.broker.status() ?? {};
    const why = reason.replaceAll("_", " ");
    return worstFirst([
      ...(hasLeader
        ? []
        : [problem("no_leader", {}, "This node knows no leader, so writes fail.")]),
      ...(ready ? [] : [problem("node_not_ready", {}, `This node is not ready: ${why}.`)]),
      ...problemsOfMembers(this.cluster?.members ?? []),
      ...this.#allFresh().flatMap(({ problems }) => problems),
      ...(this.#access?.differing ?? []),
      ...(this.cluster?.problems ?? []),
    ]);
  }

  /** The disk, the memory and the certificates of a member; undefined if it has not reported lately. */
  resourcesOf(nodeId: string): Resources | undefined {
    return this.#fresh(nodeId)?.resources;
  }

  /** A topic's records per second in the whole cluster. */
  ratesOf(topicId: number): Rates {
    const [own, others] = [this.#rounds?.topics.get(topicId), this.#peerRates.get(topicId)];
    return {
      writes: rounded((own?.writes ?? 0) + (others?.writes ?? 0)),
      reads: rounded((own?.reads ?? 0) + (others?.reads ?? 0)),
    };
  }

  /** Yields all topics with their rates, and the bytes of their records in the log. */
  *topics(): Iterable<Rates & { readonly topic: string; readonly bytes: number }> {
    for (const [id, { topic, bytes }] of this.#rounds?.topics ?? []) {
      const { writes, reads } = this.ratesOf(id);
      yield { topic, bytes, writes, reads };
    }
  }

  #fresh(nodeId: string): Vitals | undefined {
    const report = this.#reports.get(nodeId);
    return report && this.#nowMs - report.atMs < SILENT_MS_MAX ? report.vitals : undefined;
  }

  #allFresh(): readonly Vitals[] {
    return [...this.#reports.keys()].sort().flatMap((nodeId) => this.#fresh(nodeId) ?? []);
  }

  #report(survey: Survey, wallMs: number, later: Later): void {
    this.#reportedMs = this.#nowMs;
    const problems: Problem[] = [];
    let resources: Resources;
    later(() => this.#updateView(survey));
    later(() => {
      const { own } = survey.node;
      resources = {
        ...this.#sources.resources(),
        diskFreeBytes: own.freeBytes,
        diskWriteMs: own.diskWriteMs,
      };
      const peersWriteMs = [...this.#reports.keys()].flatMap((nodeId) =>
        nodeId === own.nodeId ? [] : (this.resourcesOf(nodeId)?.diskWriteMs ?? []),
      );
      problems.push(
        ...problemsOfNode({ ...own, ...resources, peersWriteMs, node: own.nodeId, wallMs }),
      );
    });
    later(() => problems.push(...this.#problemsOfState(survey)));
    later(() => problems.push(...this.#problemsOfServices(survey, wallMs)));
    later(() => this.#tell(survey, resources, problems));
  }

  #updateView(survey: Survey): void {
    const { writes = 0, lag = 0, readyJobs = 0, problems = [] } = this.#rounds?.totals ?? {};
    const members = this.#membersOf(survey);
    const { latencyMs } = survey.node.own;
    const latency = latencySince(latencyMs, this.#latencyCounts[0]);
    this.#latencyCounts = [...this.#latencyCounts, latencyMs.counts.slice()].slice(
      -LATENCY_REPORTS,
    );
    this.#ownView = {
      writesPerSecond: rounded(writes),
      latency,
      lag,
      readyJobs,
      members,
      problems,
    };
  }

  #problemsOfState({ broker, node: reports }: Survey): Problem[] {
    const [leaderId = "", node] = [reports.leaderId, reports.own.nodeId];
    return [
      ...problemsOfMemory(node, broker.shares.pool, this.resourcesOf(leaderId)?.memoryBytesMax),
      ...problemsOfIdempotency(node, broker),
      ...problemsOfIdleGroups(broker),
      ...this.#tables.problemsOf(node, broker, this.#nowMs),
    ];
  }

  #problemsOfServices({ broker, node: reports }: Survey, wallMs: number): Problem[] {
    const node = reports.own.nodeId;
    const { bucket, hooks, issuer, lostReaders, refusals } = this.#sources;
    return [
      ...problemsOfDuplicates(node, broker),
      ...problemsOfClock(node, broker),
      ...problemsOfListeners(node, broker),
      ...problemsOfHooks(node, hooks, broker, wallMs),
      ...problemsOfRefusals(node, refusals?.review() ?? []),
      ...problemsOfLostReaders(node, lostReaders?.review() ?? []),
      ...problemsOfIssuer(node, issuer?.trouble),
      ...(this.#access?.problemsOf(node) ?? []),
      ...(bucket ? problemsOfBucket(node, bucket) : []),
    ];
  }

  /** Sends this node's report to the others, and takes theirs into account. */
  #tell(survey: Survey, resources: Resources, problems: readonly Problem[]): void {
    const [atMs, { nodeId: node, isLeading }] = [this.#nowMs, survey.node.own];
    const members = this.#ownView?.members ?? [];
    const vitals: Vitals = {
      resources,
      readsPerSecond: this.#rounds?.totals.reads ?? 0,
      rates: this.#ownRates(),
      problems,
      holders: this.#access?.digest,
      cluster: isLeading ? this.#ownView : undefined,
    };
    this.#reports.set(node, { vitals, atMs });
    survey.node.tell(vitals);
    this.#access?.compare(
      atMs,
      members.map(({ nodeId }) => [nodeId, this.#fresh(nodeId)?.holders]),
    );
    this.#peerRates = new Map();
    for (const from of this.#reports.keys()) {
      if (from === node) continue;
      if (!members.some(({ nodeId }) => nodeId === from)) this.#reports.delete(from);
      for (const [id, written, read] of this.#fresh(from)?.rates ?? []) {
        const sum = this.#peerRates.get(id) ?? { writes: 0, reads: 0 };
        this.#peerRates.set(id, { writes: sum.writes + written, reads: sum.reads + read });
      }
    }
  }

  #ownRates(): Vitals["rates"] {
    const rates: [number, number, number][] = [];
    for (const { id, isRocket, writes, reads } of this.#rounds?.totals.busy ?? [])
      if (reads > 0 || (isRocket && writes > 0))
        rates.push([id, isRocket ? rounded(writes) : 0, rounded(reads)]);
    if (rates.length <= RATES_MAX) return rates;
    const loads = Float64Array.from(rates, ([, writes, reads]) => writes + reads).sort();
    const least = loads.at(-RATES_MAX) ?? 0;
    const above = rates.filter(([, writes, reads]) => writes + reads > least);
    const equal = rates.filter(([, writes, reads]) => writes + reads === least);
    return [...above, ...equal].slice(0, RATES_MAX);
  }

  #membersOf(survey: Survey): readonly MemberView[] {
    const { nodeId: ownId, isLeading, lastIndex, commitIndex } = survey.node.own;
    this.#commitIndexes = isLeading
      ? [...this.#commitIndexes.slice(-BEHIND_REPORTS), commitIndex]
      : [];
    // A new leader has not heard from all members yet.
    const isSettled = this.#commitIndexes.length > BEHIND_REPORTS;
    const dueIndex = isSettled ? (this.#commitIndexes[0] ?? 0) : 0;
    return survey.broker.membership().nodes.map(({ nodeId, health }): MemberView => {
      const { isConnected, isReady, lagEntries: unsynced, lastContactMs } = health;
      // Entries that are not committed yet are on their way to every member, and are no lag.
      const lagEntries = unsynced && Math.max(0, commitIndex - (lastIndex - unsynced));
      if (nodeId === ownId) return { nodeId, state: isReady ? "ready" : "connected", lagEntries };
      const hasFallenSilent = this.#reports.has(nodeId) && this.#fresh(nodeId) === undefined;
      const isSilent = lastContactMs >= SILENT_MS_MAX && (isSettled || hasFallenSilent);
      if (!isConnected || isSilent) return { nodeId, state: "down", lagEntries };
      if (lagEntries === undefined) return { nodeId, state: "connected" };
      return {
        nodeId,
        state: commitIndex - lagEntries < dueIndex ? "behind" : "ready",
        lagEntries,
      };
    });
  }

  #addPoint(timeMs: number): void {
    const view = this.#rounds && this.cluster;
    const { writesPerSecond: writes, readsPerSecond: reads, latency, lag, readyJobs } = view ?? {};
    this.history.add({ timeMs, writes, reads, ...latency, lag, readyJobs });
    const survey = this.#survey;
    this.queueHistory.add(
      timeMs,
      survey?.node.own.isLeading ? survey.broker.queues.totals() : undefined,
    );
  }
}

const rounded = (rate: number): number => Math.round(10 * rate) / 10;

// A node of a simulated cluster and all its restarts: the production class `Node` on a simulated disk and network.

import type { Logger } from "../../../src/base/lib/runtime/logger.ts";
import type { Refusal } from "../../../src/base/model/errors.ts";
import { FEATURE_LEVEL } from "../../../src/base/model/features.ts";
import type { ProduceSink } from "../../../src/base/model/produce.ts";
import { RecordCursor } from "../../../src/base/model/record.ts";
import type { Shares } from "../../../src/base/model/shares.ts";
import { type Broker, NodeProbe } from "../../../src/engine/broker/mod.ts";
import { Node } from "../../../src/engine/lifecycle/mod.ts";
import type { LogLimits } from "../../../src/engine/log/mod.ts";
import type { Clock, Replica } from "../../../src/engine/replica/mod.ts";
import type { PeerAddress } from "../../../src/engine/replica/ports.ts";
import { TappedTransport } from "../peers/tapped-transport.ts";
import type { Prng } from "../prng.ts";
import type { SimCluster } from "./cluster.ts";
import type { SimDirectory } from "./directory.ts";
import { SimDisk } from "./disk.ts";
import { BROKER_LIMITS } from "./limits.ts";
import { DiskPace } from "./paced-disk.ts";
import { type ProduceFields, produceRequest } from "./requests.ts";

const LIMITS: LogLimits = {
  segmentBytes: 1 << 16,
  reserveBytes: 1 << 18,
  slabBytes: 1 << 15,
  tailBytes: 1 << 17,
};
/** Interval between two timer ticks of a simulated node. */
export const TICK_MS = 10;
/** The timeouts of production. */
const ELECTION_TICKS = 150;
const QUICK_TICKS = 30;
const HEARTBEAT_TICKS = 5;
/** Simulated wall clock time at the start of a simulation, in milliseconds since the epoch. */
const EPOCH_MS = 1_700_000_000_000;
const FORMING_MS = 20;
const NEVER = Number.POSITIVE_INFINITY;

/** Whether a node refused a write because it is not the leader. The write then had no effect. */
export const isSentOn = ({ code }: Refusal): boolean =>
  ["not_leader", "redirect_to_leader", "not_ready"].includes(code);

/** A node's success reply to a produce request. */
export interface Stored {
  readonly firstOffset: number;
  readonly raftIndex: number;
  readonly synced: number;
  readonly duplicate: number;
}

/** One node of a simulated cluster. The object stays the same across crashes and restarts. */
export class SimMember {
  readonly id: string;
  disk: SimDisk;
  isUp = false;
  /** While true, the node's simulated disk completes no operation. */
  isDiskHeld = false;
  /** While true, the process does not run. */
  isPaused = false;
  readonly pace: DiskPace | undefined;
  wallSkewMs = 0;
  /** The cluster nodes in this node's own configuration; default: the initial members and this node. */
  list: readonly string[] | undefined;
  /** All diagnostic messages that the simulated node has logged. */
  readonly said: { readonly event: string; readonly fields: Readonly<Record<string, unknown>> }[] =
    [];
  /** Replies to each produce request in order, by request id (`waiter`). */
  readonly outcomes = new Map<number, (Stored | { readonly refused: Refusal })[]>();
  /** Set before a start, it gets the outcomes of writes instead of `outcomes`, and each new broker; undefined during a re-sync. */
  listeners:
    | { readonly sink: ProduceSink; readonly shares: Shares; use(broker: Broker | undefined): void }
    | undefined;
  readonly #cluster: SimCluster;
  readonly #index: number;
  readonly #prng: Prng;
  #transport: TappedTransport | undefined;
  #node: Node | undefined;
  #isTurnWanted = false;
  #tickMs = NEVER;
  #formMs = NEVER;
  #bornMs = 0;
  #disks = 0;

  constructor(cluster: SimCluster, id: string, index: number, prng: Prng) {
    this.#cluster = cluster;
    this.id = id;
    this.#index = index;
    this.#prng = prng;
    if (cluster.options.isPaced) this.pace = new DiskPace();
    this.disk = this.#newDisk();
  }

  #newDisk(files?: SimDirectory): SimDisk {
    const { freeBytesLimit = 2 ** 26 } = this.#cluster.options;
    this.#disks += 1;
    const prng = this.#prng.fork(`disk ${this.#disks}`);
    return new SimDisk({ prng, sectorBytes: 512, freeBytesLimit, writesOnce: true }, files);
  }

  get hasReplica(): boolean {
    return this.#node?.live !== undefined;
  }

  get replica(): Replica {
    const live = this.#node?.live;
    if (live === undefined) throw new Error(`${this.id} has no log: ${this.state()}`);
    return live.replica;
  }

  get broker(): Broker {
    const live = this.#node?.live;
    if (live === undefined) throw new Error(`${this.id} has no log: ${this.state()}`);
    return live.broker;
  }

  /** See `Node.flushBucket`. */
  flushBucket(): () => boolean {
    return this.#node?.flushBucket() ?? (() => true);
  }

  get transport(): TappedTransport {
    if (this.#transport === undefined) throw new Error(`${this.id} does not run`);
    return this.#transport;
  }

  get probe(): NodeProbe {
    return new NodeProbe(this.broker, this.disk.kind, this.disk.syncLatencyUs);
  }

  /** Whether the node has logged this event. */
  hasSaid(event: string): boolean {
    return this.said.some((line) => line.event === event);
  }

  state(): string {
    if (!this.isUp) return `${this.id} is down`;
    if (!this.hasReplica) return `${this.id} waits`;
    const { raft, appliedIndex, log, isReady, membership } = this.replica;
    const { role, term, commitIndex, lastIndex, leaderId, isFenced } = raft;
    const { voters, learners } = membership;
    return `${this.id} ${JSON.stringify({ role, term, leaderId, lastIndex, commitIndex, appliedIndex, synced: log.syncedIndex, isReady, isFenced, voters, learners, disk: this.disk.pending })}`;
  }

  // -- Starting, killing and restarting the node

  /** Starts the simulated node's process. Throws if the start fails. */
  start(): void {
    this.isUp = true;
    this.#bornMs = this.#cluster.nowMs - this.#prng.below(1000);
    this.#transport = new TappedTransport(this.#cluster.network.node(this.id));
    this.pace?.attach(this.disk);
    this.#open();
  }

  /** Kills the simulated node's process. Its machine keeps running, so unsynced data is not lost. */
  kill(): void {
    this.#end();
  }

  /** Simulates a power failure, which may lose unsynced data. */
  powerLoss(): void {
    this.disk.crash();
    this.#end();
  }

  #end(): void {
    this.disk = this.disk.reopened();
    this.#cluster.network.crash(this.id);
    this.isUp = false;
    this.#node = undefined;
    this.#isTurnWanted = false;
    this.#tickMs = NEVER;
    this.#formMs = NEVER;
  }

  /** Kills the simulated node's process and starts it again. */
  restart(): void {
    if (this.isUp) this.kill();
    this.start();
  }

  /** Replaces the node's simulated disk with a new disk that is empty or has the given files. */
  wipe(files?: SimDirectory): void {
    if (this.isUp) this.powerLoss();
    this.disk = this.#newDisk(files);
  }

  #listed(): readonly PeerAddress[] {
    const { addresses, founders } = this.#cluster;
    const list = this.list ?? [this.id, ...founders.map(({ id }) => id)];
    return addresses.filter(({ nodeId }) => list.includes(nodeId));
  }

  get #featureLevelMax(): number {
    return this.#cluster.options.featureLevels?.[this.id] ?? FEATURE_LEVEL;
  }

  get priority(): number {
    return this.#cluster.options.priorities?.[this.#index] ?? 100;
  }

  #open(): void {
    const { options } = this.#cluster;
    const { transport } = this;
    const founders = this.#listed().map((address) => ({
      ...address,
      priority: this.#cluster.nodes.find(({ id }) => id === address.nodeId)?.priority ?? 100,
    }));
    this.#node = new Node({
      nodeId: this.id,
      disk: this.disk,
      transport,
      cluster: {
        founders,
        isBootstrap: options.bootstrap === this.id,
        writeConcern: options.writeConcern ?? "majority",
        tickMs: TICK_MS,
        electionTicks: options.electionTicks ?? ELECTION_TICKS,
        quickTicks: QUICK_TICKS,
        heartbeatTicks: HEARTBEAT_TICKS,
        httpUrl: `http://${this.id}`,
        addresses: founders,
        catchUpBytes: options.catchUpBytes ?? 2 ** 30,
      },
      random: () => this.#prng.below(1 << 20) / (1 << 20),
      clock: this.clock,
      sink: this.listeners?.sink ?? {
        submittedMs: 0,
        produced: (waiter, firstOffset, _count, _partition, raftIndex, synced, duplicate) =>
          this.#reply(waiter, { firstOffset, raftIndex, synced, duplicate }),
        refused: (waiter, refused) => this.#reply(waiter, { refused }),
      },
      requestTurn: () => {
        this.#isTurnWanted = true;
      },
      logger: this.logger,
      limits: { ...LIMITS, ...options.limits },
      tuning: {
        ...options.nodeTuning,
        // A member has no listener, whose timeouts would end these waits.
        replica: { orphanMs: 10_000, ...options.nodeTuning?.replica },
        broker: { queueAuditedMax: 1000, ...options.nodeTuning?.broker },
      },
      featureLevelMax: this.#featureLevelMax,
      settings: { idempotencyTtlMs: 1e9, idempotencyKeysMax: 1e6 },
      brokerLimits: { ...BROKER_LIMITS, shares: this.listeners?.shares },
      bucket: options.bucketOf?.(this),
      randomId: this.randomId,
      randomSalt: () => this.#prng.u32(),
      onReplaced: () => this.listeners?.use(undefined),
      onLive: () => {
        this.listeners?.use(this.#node?.live?.broker);
        // As with the real transport, a network event triggers a pass of the node's event loop right afterwards.
        transport.onWake = () => {
          this.#isTurnWanted = true;
        };
        this.#isTurnWanted = true;
        this.#tickMs = this.#cluster.nowMs;
        this.#formMs = NEVER;
      },
    });
    this.#node.open();
    if (this.#node.live === undefined) this.#formMs = this.#cluster.nowMs;
  }

  readonly randomId = (): string =>
    Array.from({ length: 4 }, () => this.#prng.u32().toString(16).padStart(8, "0")).join("");

  readonly clock: Clock = {
    wallMs: () => EPOCH_MS + Math.floor(this.#cluster.nowMs) + this.wallSkewMs,
    monotonicMs: () => this.#cluster.nowMs - this.#bornMs,
  };

  readonly logger: Logger = {
    debug: (event, fields) => this.#say(event, fields),
    info: (event, fields) => this.#say(event, fields),
    warn: (event, fields) => this.#say(event, fields),
    error: (event, fields) => this.#say(event, fields),
    component: () => this.logger,
  };

  #say(event: string, fields: Readonly<Record<string, unknown>> = {}): void {
    this.said.push({ event, fields });
  }

  // -- Methods with which the simulated cluster runs this node's events

  /** Simulated time of this node's next event. */
  get nextMs(): number {
    return this.isPaused ? NEVER : Math.min(this.#tickMs, this.#formMs);
  }

  /** Runs one event of the simulated node that is due. Returns false if there is none. */
  act(): boolean {
    if (!this.isUp) return false;
    const { nowMs } = this.#cluster;
    this.pace?.advance(nowMs);
    if (this.isPaused) return false;
    if (this.#isTurnWanted) {
      this.#isTurnWanted = false;
      this.#node?.turn();
    } else if (!this.isDiskHeld && this.disk.step()) {
      // The simulated disk has just completed an operation. Each call runs only one event, so nothing is left to do.
    } else if (this.#tickMs <= nowMs) {
      this.#tickMs = nowMs + TICK_MS;
      this.#node?.tick();
    } else if (this.#formMs <= nowMs) {
      this.#formMs = nowMs + FORMING_MS;
      this.#node?.turn();
    } else return false;
    return true;
  }

  // -- Methods with which tests send requests and inspect the node

  /** Sends a produce request and returns its id (`waiter`). An immediate error is also recorded in `outcomes`. */
  send(topicId: number, body: Uint8Array | string, fields: ProduceFields = {}): number {
    const waiter = this.#cluster.nextWaiter();
    const refused = this.broker.produce(waiter, produceRequest(topicId, body, fields));
    if (refused !== undefined) this.#reply(waiter, { refused });
    return waiter;
  }

  #reply(waiter: number, outcome: Stored | { readonly refused: Refusal }): void {
    this.outcomes.set(waiter, [...(this.outcomes.get(waiter) ?? []), outcome]);
  }

  /** Whether a produce request has a reply. */
  isAnswered(waiter: number): boolean {
    return this.outcomes.has(waiter);
  }

  /** Whether a node refused a produce request because it is not the leader. The request then had no effect. */
  isSentOn(waiter: number): boolean {
    const [outcome] = this.outcomes.get(waiter) ?? [];
    if (outcome === undefined || !("refused" in outcome)) return false;
    return isSentOn(outcome.refused);
  }

  /** The values of `synced` in all replies to a produce request, in order. */
  synced(waiter: number): number[] {
    return (this.outcomes.get(waiter) ?? []).map((outcome) =>
      "refused" in outcome ? -9 : outcome.synced,
    );
  }

  /** Waits for the reply to a produce request that must succeed. */
  stored(waiter: number): Stored {
    this.#cluster.until(() => this.isAnswered(waiter));
    const [outcome] = this.outcomes.get(waiter) ?? [];
    if (outcome === undefined || "refused" in outcome)
      throw new Error(`Refused: ${JSON.stringify(outcome?.refused)}`);
    return outcome;
  }

  /** Waits for the error of a produce request that must fail. */
  refused(waiter: number): Refusal {
    this.#cluster.until(() => this.isAnswered(waiter));
    const [outcome] = this.outcomes.get(waiter) ?? [];
    if (outcome === undefined || !("refused" in outcome)) throw new Error("It was stored");
    return outcome.refused;
  }

  /** The record values of a partition as text, as far as this node has applied them. */
  texts(topicId: number, partition = 0): string[] {
    const { startOffset, nextOffset } = this.broker.records.range(topicId, partition);
    const texts: string[] = [];
    const cursor = new RecordCursor();
    for (let at = startOffset; at < nextOffset; ) {
      const request = { topicId, partition, offset: at, maxRecords: 1000, maxBytes: 1 << 20 };
      const batch = this.broker.records.read(request);
      const take = (found: Awaited<typeof batch>): void => {
        for (const slice of found.slices) {
          cursor.reset(slice.bytes, slice.start, slice.end);
          for (let offset = slice.baseOffset; cursor.next(); offset += 1) {
            if (offset !== at || offset >= nextOffset) continue;
            texts.push(
              new TextDecoder().decode(slice.bytes.subarray(cursor.valueStart, cursor.valueEnd)),
            );
            at += 1;
          }
        }
      };
      const before = at;
      // Read the records' bytes in the same event loop pass: the read buffer may be reused afterwards.
      if (batch instanceof Promise) this.#cluster.wait(batch.then(take));
      else take(batch);
      if (at === before) throw new Error(`Nothing at ${at} of ${nextOffset}`);
    }
    return texts;
  }

  /** The bytes of the node's durable log entries from index `from` to `to`, without the headers (frames) of the disk writes. */
  entries(from = 1, to = this.replica.log.syncedIndex): Uint8Array {
    const { log } = this.replica;
    const parts: Uint8Array[] = [];
    for (let at = from; at <= to; ) {
      const span = this.#cluster.wait(log.entries.read(at, to, 1 << 20));
      for (const { bytes, start, end } of span.slices) parts.push(bytes.slice(start, end));
      log.entries.release(span);
      at = span.lastIndex + 1;
    }
    return new Uint8Array(Buffer.concat(parts));
  }
}

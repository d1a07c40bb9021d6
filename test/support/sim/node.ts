// A single node on a simulated disk, which a unit test controls step by step. The simulators in test/sim use random
// operations.

import { drainMicrotasks } from "bun:jsc";
import type { Result } from "../../../src/base/lib/result.ts";
import { silentLogger } from "../../../src/base/lib/runtime/logger.ts";
import type { Refusal } from "../../../src/base/model/errors.ts";
import type { ProduceSink } from "../../../src/base/model/produce.ts";
import { RecordCursor } from "../../../src/base/model/record.ts";
import type { Shares } from "../../../src/base/model/shares.ts";
import type { Broker } from "../../../src/engine/broker/mod.ts";
import type { RocketLimits } from "../../../src/engine/broker/rocket/ring.ts";
import type { NodeTuning } from "../../../src/engine/lifecycle/mod.ts";
import { Node } from "../../../src/engine/lifecycle/mod.ts";
import type { LogLimits } from "../../../src/engine/log/mod.ts";
import { noPeers, type Replica } from "../../../src/engine/replica/mod.ts";
import { Prng } from "../prng.ts";
import { SimDisk, type SimDiskOptions } from "./disk.ts";
import { BROKER_LIMITS, liveOf } from "./limits.ts";
import { type ProduceFields, produceRequest, waitFor } from "./requests.ts";

/** The reply to a produce request. */
export type ProduceOutcome =
  | {
      readonly firstOffset: number;
      readonly count: number;
      readonly partition: number;
      readonly raftIndex: number;
      readonly synced: number;
      readonly duplicate: number;
    }
  | { readonly refused: Refusal };

/** A change of a key in the key-value store: a put, or a deletion if there is no value. */
export interface KeyStep {
  readonly namespace: string;
  readonly key: string;
  readonly value: string | undefined;
  readonly ttlMs: number;
}

/** Options of a simulated node. */
export interface SimNodeOptions {
  readonly limits?: Partial<LogLimits>;
  readonly settings?: { readonly idempotencyTtlMs: number; readonly idempotencyKeysMax: number };
  readonly rocket?: RocketLimits;
  /** Highest feature level of the log that the node supports. Default: the newest one. */
  readonly featureLevelMax?: number;
  /** Every id that the node draws, such as its cluster's. */
  readonly randomId?: string;
  readonly brokerLimits?: Partial<typeof BROKER_LIMITS & { shares: Shares }>;
  readonly keyMemoryBytesMax?: number;
  readonly tuning?: NodeTuning;
  /** Receives the outcomes of the simulated node's writes. By default, they are collected in `outcomes`. */
  readonly sink?: ProduceSink;
  /** Schedules an event loop pass (turn), for a simulated node that real events drive. By default, `until` runs the passes. */
  readonly requestTurn?: () => void;
}

const LIMITS: LogLimits = {
  segmentBytes: 1 << 20,
  reserveBytes: 1 << 20,
  slabBytes: 1 << 16,
  tailBytes: 1 << 18,
};
const STEPS_MAX = 100_000;

/** Creates an empty simulated disk. */
export const simDisk = (seed = 1, options: Partial<SimDiskOptions> = {}): SimDisk =>
  new SimDisk({ prng: new Prng(seed), writesOnce: true, ...options });

/** The wall clock and the monotonic clock of a simulated machine, which tests can change. */
export class TestClock {
  monotonic = 1000;
  wall = 1_700_000_000_000;
  /** Time that passes at each reading, as it does on a real clock while a request is decided. */
  creepMs = 0;

  readonly wallMs = (): number => this.wall;
  readonly monotonicMs = (): number => {
    this.pass(this.creepMs);
    return this.monotonic;
  };

  /** Advances the wall clock and the monotonic clock. */
  pass(elapsedMs: number): void {
    this.monotonic += elapsedMs;
    this.wall += elapsedMs;
  }
}

/** One run of a simulated node, from its start until it stops or crashes. */
export class SimNode {
  readonly disk: SimDisk;
  readonly clock: TestClock;
  readonly replica: Replica;
  readonly broker: Broker;
  /** Outcomes of the simulated node's writes, by request id (`waiter`). */
  readonly outcomes = new Map<number, ProduceOutcome>();
  isTurnRequested = false;
  /** Called after each step of the simulated node in `until`: an event loop pass, a disk operation or a timer tick. */
  onStep: () => void = () => undefined;
  #nextWaiter = 1;

  constructor(disk: SimDisk, options: SimNodeOptions = {}, clock = new TestClock()) {
    this.disk = disk;
    this.clock = clock;
    let salt = 1;
    const node = new Node({
      nodeId: "node1",
      disk,
      transport: noPeers(),
      random: () => 0.5,
      clock,
      sink: options.sink ?? {
        submittedMs: 0,
        produced: (waiter, firstOffset, count, partition, raftIndex, synced, duplicate) => {
          const outcome = { firstOffset, count, partition, raftIndex, synced, duplicate };
          this.outcomes.set(waiter, outcome);
        },
        refused: (waiter, refused) => this.outcomes.set(waiter, { refused }),
      },
      requestTurn:
        options.requestTurn ??
        (() => {
          this.isTurnRequested = true;
        }),
      logger: silentLogger,
      limits: { ...LIMITS, ...options.limits },
      ...(options.featureLevelMax !== undefined && { featureLevelMax: options.featureLevelMax }),
      settings: options.settings ?? { idempotencyTtlMs: 1e9, idempotencyKeysMax: 1e6 },
      randomId: () => options.randomId ?? "0123456789abcdef".repeat(2),
      randomSalt: () => ++salt,
      tuning: { ...options.tuning, broker: { queueAuditedMax: 1000, ...options.tuning?.broker } },
      ...(options.keyMemoryBytesMax !== undefined && {
        keyMemoryBytesMax: options.keyMemoryBytesMax,
      }),
      brokerLimits: { ...BROKER_LIMITS, ...options.brokerLimits },
      rocketLimits: options.rocket,
    });
    node.open();
    ({ replica: this.replica, broker: this.broker } = liveOf(node));
  }

  /** Creates a simulated node, and runs it until it accepts writes. */
  static ready(disk: SimDisk, options: SimNodeOptions = {}, clock = new TestClock()): SimNode {
    const node = new SimNode(disk, options, clock);
    node.until(() => node.replica.isReady);
    return node;
  }

  /** Runs the simulated node (event loop passes, disk operations and timer ticks) until `isDone` returns true. */
  until(isDone: () => boolean): void {
    for (let i = 0; i < STEPS_MAX; i++) {
      drainMicrotasks();
      if (isDone()) return;
      if (this.isTurnRequested) {
        this.isTurnRequested = false;
        this.replica.turn();
      } else if (!this.disk.step()) {
        this.clock.pass(50);
        this.replica.tick();
      }
      drainMicrotasks();
      this.onStep();
    }
    throw new Error("The node does not get there");
  }

  /** Runs the node until it is idle: background work is done, and the log has a marker that its last write is synced. */
  rest(): void {
    for (let i = 0; i < 5; i++) {
      this.until(() => this.replica.isIdle && this.disk.pending === 0 && !this.isTurnRequested);
      this.clock.pass(60);
      this.replica.tick();
    }
    this.until(() => this.replica.isIdle && this.disk.pending === 0 && !this.isTurnRequested);
  }

  /** Runs the simulated node until a promise settles. */
  wait<T>(answer: T | Promise<T>): T {
    return waitFor(this, answer);
  }

  /** Runs the simulated node until a request that must succeed is answered, and returns the result's value. */
  good<T>(answer: Promise<Result<T, Refusal>>): T {
    const result = this.wait(answer);
    if (!result.ok) throw new Error(`Refused: ${result.error.code} ${result.error.message}`);
    return result.value;
  }

  /** Runs the simulated node until a request that must fail is answered, and returns the error code. */
  refusal<T>(answer: Promise<Result<T, Refusal>>): string {
    const result = this.wait(answer);
    return result.ok ? "none" : result.error.code;
  }

  /** Creates a topic and returns its id. */
  topic(name: string, partitions = 1): number {
    const request = { name, partitions, mode: "sealed" as const, ttlMs: 0, maxBytes: 0 };
    return this.good(this.broker.createTopic(request)).topicId;
  }

  /** Sends a produce request and returns its id (`waiter`). An immediate error is also recorded in `outcomes`. */
  send(topicId: number, body: Uint8Array | string, fields: ProduceFields = {}): number {
    const waiter = this.#nextWaiter++;
    const refused = this.broker.produce(waiter, produceRequest(topicId, body, fields));
    if (refused !== undefined) this.outcomes.set(waiter, { refused });
    return waiter;
  }

  /** Waits for the reply to a produce request. */
  outcome(waiter: number): ProduceOutcome {
    this.until(() => this.outcomes.has(waiter));
    return this.outcomes.get(waiter) as ProduceOutcome;
  }

  /** Sends a produce request, waits for the reply, and returns the offset of the first record. */
  produce(...args: Parameters<SimNode["send"]>): number {
    const outcome = this.outcome(this.send(...args));
    if ("refused" in outcome) throw new Error(`Refused: ${outcome.refused.code}`);
    return outcome.firstOffset;
  }

  /** Sends a produce request that must fail, and returns its error code. */
  refusedProduce(...args: Parameters<SimNode["send"]>): string {
    const outcome = this.outcome(this.send(...args));
    return "refused" in outcome ? outcome.refused.code : "none";
  }

  /** Changes keys in the namespace `n` in one transaction and waits for the reply. Keys without a value are deleted. */
  transactKeys(...steps: (readonly [key: string, value?: string])[]): ProduceOutcome {
    const changes = steps.map(([key, value]) => ({ namespace: "n", key, value, ttlMs: 0 }));
    return this.outcome(this.sendKeys(changes));
  }

  /** Changes keys in one transaction and returns the request id. An immediate error is also recorded in `outcomes`. */
  sendKeys(changes: readonly KeyStep[]): number {
    const waiter = this.#nextWaiter++;
    const encoder = new TextEncoder();
    const kv = changes.map(({ namespace, key, value, ttlMs }) => ({
      namespace,
      key: encoder.encode(key),
      value: value === undefined ? undefined : encoder.encode(value),
      ttlMs,
    }));
    const parts = {
      idempotencyKey: undefined,
      expect: [],
      produce: [],
      commit: [],
      settle: [],
      kv,
    };
    const transaction = { ...parts, ack: "configured" } as const;
    const refused = this.broker.transactions.transact(waiter, transaction, () => undefined);
    if (refused !== undefined) this.outcomes.set(waiter, { refused });
    return waiter;
  }

  /** Reads the values of a partition's records in a range of offsets, page by page. */
  values(topicId: number, partition = 0, from = 0, to = Number.POSITIVE_INFINITY): Uint8Array[] {
    const { startOffset, nextOffset } = this.broker.records.range(topicId, partition);
    const values: Uint8Array[] = [];
    const cursor = new RecordCursor();
    const end = Math.min(nextOffset, to);
    for (let at = Math.max(from, startOffset); at < end; ) {
      const request = { topicId, partition, offset: at, maxRecords: end - at, maxBytes: 1 << 20 };
      const batch = this.broker.records.read(request);
      const take = (found: Awaited<typeof batch>): number => {
        for (const slice of found.slices) {
          if (slice.baseOffset > at) break;
          for (cursor.open(slice).skipTo(at); cursor.next() && cursor.offset < end; )
            values.push(slice.bytes.slice(cursor.valueStart, cursor.valueEnd));
          at = Math.max(at, cursor.offset + 1);
        }
        return at;
      };
      const before = at;
      // Read the records' bytes in the same event loop pass: the read buffer may be reused afterwards.
      if (batch instanceof Promise) this.wait(batch.then(take));
      else take(batch);
      if (at === before) throw new Error(`Nothing at ${at} of ${end}`);
    }
    return values;
  }

  /** Reads all values of a partition as text. */
  texts(topicId: number, partition = 0): string[] {
    return this.values(topicId, partition).map((value) => new TextDecoder().decode(value));
  }

  /** Simulates a crash of only the process, and starts a new node on the same disk. */
  restarted(options: SimNodeOptions = {}): SimNode {
    return SimNode.ready(this.disk.reopened(), options, this.clock);
  }

  /** Simulates a power failure, and starts a new node on the data that survived. */
  crashed(options: SimNodeOptions = {}): SimNode {
    this.disk.crash();
    return this.restarted(options);
  }
}

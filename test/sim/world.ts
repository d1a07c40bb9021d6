// The simulation of one node: its disk, clocks, clients and faults. It uses one thread and one seed, so a run can be
// repeated exactly. Each step runs one event, lets promises settle, and checks the node.

import { drainMicrotasks } from "bun:jsc";
import { DamagedRecords, FatalError } from "../../src/base/lib/fatal.ts";
import { FileError } from "../../src/engine/log/mod.ts";
import { Prng } from "../support/prng.ts";
import { SimCrash, SimDisk } from "../support/sim/disk.ts";
import { Clients } from "./clients.ts";
import { Faults, isDamage } from "./faults.ts";
import { checkIndexes, checkRules, checkState, newWatermarks } from "./invariants.ts";
import { Node } from "./node.ts";
import { acknowledged } from "./outcomes.ts";
import { drawPlan, type NodeFeature, type Plan } from "./plan.ts";
import { type BugName, plantBug, plantedDirectory } from "./planted.ts";
import type { SeedOptions } from "./search.ts";
import { recordsOf, settle } from "./settle.ts";
import { claim, Shadow, Violation } from "./shadow.ts";
import { Trace } from "./trace.ts";

/** Interval between two timer ticks of the node in milliseconds, as in production. */
const TICK_MS = 50;
const COMPACTION_MS = 1000;
/** Number of simulation steps within which the node must become ready and store a write after all faults have ended. */
const LIVENESS_STEPS_MAX = 20_000;
/** Simulated wall clock time at the start of a simulation, in milliseconds since the epoch. */
const EPOCH_MS = 1_700_000_000_000;

/** A simulation of one node. */
export class World {
  readonly plan: Plan;
  readonly trace: Trace;
  readonly shadow = new Shadow();
  readonly scheduler: Prng;
  readonly bug: BugName | undefined;
  disk: SimDisk;
  node: Node | undefined;
  /** Simulated milliseconds since the start of the simulation. */
  now = 0;
  wallSkewMs = 0;
  /** Whether the simulated disk was full at any time since the node started. */
  mayBeFull = false;
  /** Whether the simulation has ended early because the node found a damaged sector. */
  isOver = false;
  /** Number of segments that were sorted. */
  sorts = 0;
  readonly #clients: Clients;
  readonly #faults: Faults;
  readonly #nodePrng: Prng;
  #startNumber = 0;
  #nextTickMs = TICK_MS;
  #nextCompactionMs = COMPACTION_MS;
  #marks = newWatermarks();
  /** Errors of rejected promises. The simulation checks them after each step. */
  readonly #thrown: unknown[] = [];

  constructor(seed: number, options: SeedOptions<BugName, NodeFeature> = {}) {
    const prng = new Prng(seed);
    this.bug = options.bug;
    this.plan = drawPlan(prng.fork("plan"), options.features);
    this.trace = new Trace(options.keepTrace ?? false);
    this.scheduler = prng.fork("scheduler");
    this.#nodePrng = prng.fork("node");
    const diskPrng = prng.fork("disk");
    const freeBytesLimit = 2 ** 27;
    const diskOptions = {
      prng: diskPrng,
      reads: this.plan.reads,
      freeBytesLimit,
      writesOnce: true,
    };
    this.disk = new SimDisk(diskOptions, plantedDirectory(this.bug, diskPrng, freeBytesLimit));
    this.#clients = new Clients(this, prng.fork("workload"));
    this.#faults = new Faults(this, prng.fork("faults"));
    this.shadow.clockJumps = this.plan.faults.clock;
    for (const settings of this.plan.settings) {
      this.shadow.ttlMsMin = Math.min(this.shadow.ttlMsMin, settings.idempotencyTtlMs);
      this.shadow.keysMaxMin = Math.min(this.shadow.keysMaxMin, settings.idempotencyKeysMax);
    }
    this.trace.event("plan", JSON.stringify(this.plan));
  }

  /** Runs the simulation. Throws `Violation` or an unexpected error. */
  run(): void {
    for (let step = 0; step < this.plan.steps && !this.isOver; step++) {
      this.#step();
      if (!this.isOver) this.#guard(() => this.#faults.maybe());
    }
    if (!this.isOver) this.#liveness();
  }

  /** Checks a node's reply with `judge` when the promise resolves. Errors are ignored if the node has crashed by then. */
  later<T>(node: Node, answer: Promise<T>, judge: (value: T) => void): void {
    answer.then(judge).catch((error: unknown) => {
      if (this.node !== node) return;
      this.#thrown.push(error);
    });
  }

  /** Runs one simulation event and checks the node's invariants. */
  #step(): void {
    this.trace.step += 1;
    this.trace.now = this.now;
    this.#guard(() => this.#act());
    this.#guard(() => this.#check());
  }

  #act(): void {
    const { node } = this;
    if (node === undefined) {
      this.#pass(1 + this.scheduler.below(20));
      if (this.scheduler.chance(0.5)) this.start();
      return;
    }
    const { disk, client, time } = this.plan.weights;
    const turn = node.isTurnRequested ? 40 : 0;
    let draw = this.scheduler.below(disk + client + time + turn);
    if (draw < disk) {
      if (!this.disk.step()) this.#pass(1);
      return;
    }
    draw -= disk;
    if (draw < turn) {
      node.turn();
      return;
    }
    draw -= turn;
    if (draw < client) {
      if (node.isSettled && node.inFlight < this.plan.inFlightMax) this.#clients.act(node);
      return;
    }
    this.#pass(1 + this.scheduler.below(this.plan.elapsedMsMax));
  }

  #check(): void {
    drainMicrotasks();
    const thrown = this.#thrown.shift();
    if (thrown !== undefined) throw thrown;
    const { node } = this;
    if (node === undefined) return;
    checkIndexes(node, this.#marks);
    const [gap] = node.replica.peerRepair.gaps.ranges();
    claim(gap === undefined, `The log has a gap: ${JSON.stringify(gap)}`);
    if (!node.isSettled && node.replica.isReady) this.#settle(node);
    if (!node.isSettled) return;
    checkState(node, this.shadow);
    if (this.trace.step % 16 === 0) checkRules(node, this.shadow);
  }

  /** Advances the simulated clock and runs the node's timers that are due. */
  #pass(elapsedMs: number): void {
    this.now += elapsedMs;
    const { node } = this;
    if (node === undefined) return;
    if (this.now >= this.#nextTickMs) {
      this.#nextTickMs = this.now + TICK_MS;
      node.replica.tick();
      node.broker.retentionPass.tick(this.now);
    }
    if (this.plan.isHurried && this.now >= this.#nextCompactionMs) {
      this.#nextCompactionMs = this.now + COMPACTION_MS;
      node.broker.compact();
    }
  }

  /** Runs one simulation event. Simulated crashes and expected failures of the node are not errors. */
  #guard(act: () => void): void {
    try {
      act();
    } catch (error) {
      if (error instanceof SimCrash) this.powerFails("in a primitive");
      else if (error instanceof FatalError) this.#died(error);
      else if (error instanceof DamagedRecords && this.#faults.hasRot) {
        // A single node continues without the damaged records, so the simulation's model no longer matches its data.
        this.trace.event("damage", error.message);
        this.isOver = true;
      } else throw error;
    }
  }

  /** Checks why the node stopped by itself: only an injected disk fault allows this. */
  #died(error: FatalError): void {
    this.trace.event("died", `${error.reason}: ${error.message}`);
    if (!this.#faults.explains(error)) {
      throw new Violation(`The node stopped with ${error.reason}: ${error.message}`, {
        cause: error,
      });
    }
    if (isDamage(error)) this.#faults.refuseForGood();
    // After a failed sync, the next process may read data from the page cache that is not durable.
    else if (this.scheduler.chance(0.5)) this.processDies("after a failed sync");
    else this.powerFails("after a failed sync");
  }

  /** Starts a node on the current simulated disk. The start may fail and be retried. */
  start(): void {
    this.#startNumber += 1;
    this.trace.startNumber = this.#startNumber;
    this.trace.event("start", this.disk.files.list().sort().join(" "));
    const startedMs = this.now - this.scheduler.below(1000);
    try {
      this.node = new Node({
        startNumber: this.#startNumber,
        plan: this.plan,
        disk: this.disk,
        clock: {
          wallMs: () => EPOCH_MS + this.now + this.wallSkewMs,
          monotonicMs: () => this.now - startedMs,
        },
        prng: this.#nodePrng,
        onProduced: (startNumber, waiter, outcome) => {
          const { node } = this;
          const write = this.shadow.writes[waiter - 1];
          claim(
            node?.startNumber === startNumber && write !== undefined,
            `A dead node answers ${waiter}`,
          );
          node.inFlight -= 1;
          this.trace.event("produced", `write ${waiter} ${JSON.stringify(outcome)}`);
          acknowledged(this.shadow, write, outcome, { startNumber, now: this.now });
        },
        onRefused: (startNumber, waiter, refusal) => {
          const { node } = this;
          claim(node?.startNumber === startNumber, `A dead node refuses ${waiter}`);
          node.inFlight -= 1;
          this.#clients.refused(node, waiter, refusal);
        },
      });
    } catch (error) {
      if (!(error instanceof FileError)) throw error;
      this.trace.event("no start", error.message);
      if (error.kind === "no_space" && this.mayBeFull) this.processDies("no room to start");
      else if (error.kind === "io" && this.#faults.hasFailedSync) this.processDies("no sync");
      else throw error;
      return;
    }
    this.#faults.watch(this.node);
    plantBug(this.bug, this.node);
    this.#marks = newWatermarks();
    this.trace.event("started", `applied ${this.node.replica.appliedIndex}`);
  }

  #settle(node: Node): void {
    settle(node, this.shadow, (topicId, partition, offset) => {
      const { nextOffset } = node.broker.records.range(topicId, partition);
      const records: ReturnType<typeof recordsOf> = [];
      while (offset + records.length < nextOffset) {
        const from = offset + records.length;
        const request = { topicId, partition, offset: from, maxRecords: 1e9, maxBytes: 1 << 18 };
        const found = this.#wait(node, node.broker.records.read(request), (batch) =>
          recordsOf(batch.slices, from),
        );
        // The decoded records are copies, so the next read can reuse the read buffer.
        node.replica.log.reader.buffers.recycle();
        claim(found.length > 0, `Reading ${topicId}/${partition} ends at ${from} of ${nextOffset}`);
        records.push(...found);
      }
      return records;
    });
    node.isSettled = true;
    this.trace.event("settled", `applied ${node.replica.appliedIndex}`);
  }

  /** Runs the simulated disk's operations until the node's reply arrives. */
  #wait<T, R>(node: Node, answer: T | Promise<T>, use: (value: T) => R): R {
    if (!(answer instanceof Promise)) return use(answer);
    const done: R[] = [];
    this.later(node, answer, (value) => done.push(use(value)));
    for (let i = 0; i < 10_000; i++) {
      drainMicrotasks();
      const thrown = this.#thrown.shift();
      if (thrown !== undefined) throw thrown;
      const [result] = done;
      if (result !== undefined) return result;
      this.disk.isStalled = false;
      this.disk.step();
    }
    throw new Violation("A read does not end");
  }

  /** Simulates a power failure, which may lose unsynced data. */
  powerFails(why: string): void {
    this.trace.event("power", why);
    this.disk.crash();
    this.#reopen();
  }

  /** Simulates a crash of only the node's process. Unsynced data remains visible, but a later power failure can still lose it. */
  processDies(why: string): void {
    this.trace.event("kill", why);
    this.#reopen();
  }

  #reopen(): void {
    this.disk = this.disk.reopened();
    this.node = undefined;
    this.#thrown.length = 0;
    for (const write of this.shadow.writes) if (write.fate === "pending") write.fate = "unknown";
    this.#faults.onReopened();
  }

  /** Stops the node normally: it completes its requests first. */
  stops(): void {
    const { node } = this;
    if (node === undefined) return;
    this.trace.event("stop");
    node.replica.stop();
    for (let i = 0; i < 2000 && !node.replica.isIdle; i++) {
      if (node.isTurnRequested) node.turn();
      if (!this.disk.step()) this.#pass(5);
      this.#check();
    }
    if (!node.replica.isIdle) {
      this.processDies("stopping took too long");
      return;
    }
    claim(
      !this.shadow.writes.some(({ fate }) => fate === "pending"),
      "A node that stopped in good order left writes unanswered",
    );
    this.disk.completeAll();
    this.#check();
    node.replica.log.close();
    this.processDies("stopped");
  }

  /** Ends all faults. The node must then become ready, store a write and still have all data. */
  #liveness(): void {
    this.trace.event("heal");
    this.#faults.heal();
    const before = this.shadow.writes.length;
    let [isWritten, fewest] = [false, Infinity];
    for (let i = 0; i < LIVENESS_STEPS_MAX && !this.isOver; i++) {
      this.#guard(() => {
        const { node } = this;
        if (node === undefined) this.start();
        else if (node.isTurnRequested) node.turn();
        else if (!this.disk.step()) this.#pass(10);
      });
      this.#guard(() => this.#check());
      const { node } = this;
      if (node?.isSettled !== true || node.replica.log.isFull) continue;
      // Queued retention passes run one after the other, perhaps a partition in each step.
      if (node.inFlight < fewest) [fewest, i] = [node.inFlight, 0];
      if (node.inFlight > 0) continue;
      const last = this.shadow.writes.at(-1);
      isWritten =
        last?.startNumber === node.startNumber && last.fate === "stored" && last.id > before;
      if (isWritten) break;
      this.#clients.act(node);
    }
    claim(this.isOver || isWritten, "A healed node takes no write");
    if (this.isOver) return;
    // Restart the node once more, so that the final check reads the data from the disk and not from memory.
    this.processDies("to look at everything");
    for (let i = 0; i < LIVENESS_STEPS_MAX && !this.isOver; i++) {
      this.#guard(() => {
        if (this.node === undefined) this.start();
        else if (this.node.isTurnRequested) this.node.turn();
        else if (!this.disk.step()) this.#pass(10);
      });
      this.#guard(() => this.#check());
      if (this.node?.isSettled === true) return;
    }
    claim(this.isOver, "A healed node does not become ready");
  }
}

// Large work asks here before it takes memory: whatever parses, decompresses or builds more than `LARGE_BYTES`.
//
// Each step names an estimate, but the gate goes by what the process is measured to use just then. So a wrong estimate costs
// the few steps that run, and not a crowd. A step's headroom is the ceiling, less the measured memory, less the estimates of the
// steps that have not ended. Query processes are ended if a step needs their memory.
//
// - With much headroom, a step begins at once.
// - With little, each work class (see below) runs one step at a time.
// - Without headroom, the thread collects garbage. If that does not help and no step is left to end, the step is refused.
//
// A work class is one kind of work of one scope. Its steps begin in the order of their arrival, and classes take turns. So steps that
// wait for a slow disk hold up only their own class. Each thread has a gate, and all share their estimates.
//
// A step leaves the gate while it waits for the bucket, a query process or a client (`step.ts`). It must not wait for another step
// of its class, and a read must not wait for a majority.

import { type Config, limits } from "../../base/config/mod.ts";
import { fail, type Result } from "../../base/lib/result.ts";
import { collector } from "../../base/lib/runtime/collector.ts";
import { privateBytesReader, reserveBytesOf } from "../../base/lib/runtime/process-memory.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import type { Scope } from "../../base/model/scopes.ts";
import type { Shares } from "../../base/model/shares.ts";
import { inStep, NotReadmitted, type OnTurn, type Place, Step } from "./step.ts";

/** Work on at most this many bytes bypasses the gate. */
export const LARGE_BYTES = 65_536;
/** A step of at most this size is never refused for lack of headroom, because it may free more than it takes. */
export const SLIGHT_BYTES = 1_048_576;
/** The steps of one class that run at once with much headroom. They share one thread, so more would only wait with their memory. */
const CLASS_STEPS_MAX = 16;
/** There is much headroom while so many reserves are left below the ceiling. */
const MUCH_RESERVES = 2;
/** No step begins after this time in one pass of the event loop. */
const PASS_MS = 10;
/** A step waits so long at most. Once one has waited half of that, its class refuses new ones at once. */
const WAIT_MS_MAX = limits.BODY_SILENCE_MS;
const CLASS_WAITING_MAX = 10_000;
/** A step without headroom waits so long for bodies and replies to go. */
const PATIENCE_MS = 2000;
const POLL_MS = 20;

/**
 * Indexes into the shared array. From `held` on, each thread has one slot for the estimates of its
 * running steps.
 */
const AT = { lasting: 0, queries: 1, lingering: 2, held: 3 };

interface Entry extends Place {
  readonly bytes: number;
  isWaiting: boolean;
  readonly askedMs: number;
  readonly onTurn: OnTurn;
}

class WorkClass {
  readonly waiting: Entry[] = [];
  running = 0;
  /** When a step last left the line, or came to an empty one. */
  movedMs = 0;
}

/** How a gate on an HTTP thread joins that of the main thread. */
export interface GateLink {
  /** The thread's number, from 1. */
  readonly thread: number;
  readonly memory: SharedArrayBuffer;
}

function asRefusal(error: unknown): Result<never, Refusal> {
  if (error instanceof NotReadmitted) return fail(error.refusal);
  throw error;
}

/** Admits the large work of one thread. */
export class MemoryGate {
  readonly memory: SharedArrayBuffer;
  /** The estimate for a step whose size is unknown beforehand, such as a listing. A full node still has headroom for one. */
  readonly usualBytes: number;
  readonly counts = { begun: 0, delayed: 0, refused: 0 };
  /** Ends the query processes whose memory a step needs. On other threads, the main thread's timer does that. */
  makeRoom = (): void => undefined;
  /**
   * The sum of the estimates of this thread's running steps. Those up to `usualBytes` are left out,
   * because that value is a guess that most steps never reach.
   */
  promisedBytes = 0;
  /** The private memory of the process. */
  measure = privateBytesReader();
  readonly #limitBytes: number;
  readonly #reserveBytes: number;
  readonly #isEnforced: boolean;
  readonly #shares: Shares;
  readonly #numbers: Float64Array;
  readonly #own: number;
  /** The classes with steps. One that has had its turn goes to the end. */
  readonly #classes = new Map<string, WorkClass>();
  #passEndMs = Infinity;
  #isAdvanceDue = false;
  #poll: ReturnType<typeof setTimeout> | undefined;

  constructor(
    config: Pick<Config, "memoryBytes" | "refusesForMemory" | "httpThreads">,
    shares: Shares,
    link?: GateLink,
  ) {
    this.memory = link?.memory ?? new SharedArrayBuffer(8 * (AT.held + 1 + config.httpThreads));
    this.#numbers = new Float64Array(this.memory);
    this.#own = AT.held + (link?.thread ?? 0);
    this.#limitBytes = config.memoryBytes;
    this.#reserveBytes = reserveBytesOf(config.memoryBytes);
    this.#isEnforced = config.refusesForMemory;
    this.#shares = shares;
    this.usualBytes = Math.min(8 << 20, this.#reserveBytes / 4);
  }

  /** The estimates of the steps that run, on all threads. */
  get heldBytes(): number {
    let sum = 0;
    for (let at = AT.held; at < this.#numbers.length; at++) sum += this.#numbers[at] as number;
    return sum;
  }

  /** The number of this thread's steps that wait. */
  get waiting(): number {
    return this.#classes.values().reduce((sum, workClass) => sum + workClass.waiting.length, 0);
  }

  /**
   * Tells all threads what the node takes when no request runs, and what its query processes take.
   * @param lingeringBytes What killed query processes still take, which no step can have.
   */
  publish(lastingBytes: number, queryBytes: number, lingeringBytes = 0): void {
    this.#numbers[AT.lingering] = lingeringBytes;
    this.#numbers[AT.lasting] = lastingBytes;
    this.#numbers[AT.queries] = queryBytes;
  }

  /** What further work may take now. */
  headroomBytes(): number {
    // A node that lives above its ceiling keeps a little headroom, or nobody could drain it.
    const ceilingBytes = Math.max(
      this.#limitBytes - this.#reserveBytes,
      (this.#numbers[AT.lasting] as number) + this.#reserveBytes / 2,
    );
    const takenBytes = this.heldBytes + (this.#numbers[AT.lingering] as number);
    return this.#isEnforced ? ceilingBytes - this.measure() - takenBytes : Infinity;
  }

  /** Whether there is headroom for so many bytes, if need be after a collection. For work that cannot wait, such as an arriving body. */
  hasRoom(bytes: number): boolean {
    collector()?.relieve(bytes);
    if (bytes <= SLIGHT_BYTES || bytes <= this.headroomBytes()) return true;
    collector()?.demand();
    return bytes <= this.headroomBytes();
  }

  /** The refusal of work that has no headroom now. */
  overloaded(bytes: number): Refusal {
    const room = Math.max(0, Math.floor(this.headroomBytes()));
    return this.#refusal(
      `Requests need about ${bytes} bytes of memory: the node's memory limit of ${this.#limitBytes} leaves ${room} for them now`,
    );
  }

  /** The refusal of a request whose items would not fit even without other requests; undefined if they would. */
  tooLarge(bytes: number): Refusal | undefined {
    const room = Math.floor(this.#shares.pool.requestBytes());
    if (bytes <= Math.max(room, SLIGHT_BYTES)) return undefined;
    return refuse(
      "payload_too_large",
      `The request needs about ${bytes} bytes of memory: the node's memory limit of ${this.#limitBytes} leaves ${room} for requests. Send fewer items at once, or give the node more memory`,
      { memory_limit_bytes: this.#limitBytes },
    );
  }

  /** Asks for a step. If it `isWaiting`, `onTurn` is called later: when it has begun, or with its refusal. */
  ask(kind: string, scope: Scope, bytes: number, onTurn: OnTurn): Step {
    const key = `${kind} ${this.#shares.ownerOf(scope)}`;
    return new Step(bytes, (onPlaced) => this.#enter(key, bytes, onPlaced), onTurn);
  }

  #enter(key: string, bytes: number, onTurn: OnTurn): Place {
    const workClass = this.#classes.getOrInsertComputed(key, () => new WorkClass());
    const askedMs = performance.now();
    let hasEnded = false;
    const end = (): void => {
      if (hasEnded) return;
      hasEnded = true;
      if (step.isWaiting) workClass.waiting.splice(workClass.waiting.lastIndexOf(step), 1);
      else this.#count(workClass, step, -1);
      if (workClass.running === 0 && workClass.waiting.length === 0) this.#classes.delete(key);
      // Not at once, because the caller still refers to what it has made.
      if (this.#poll !== undefined) this.#advanceSoon();
    };
    const step: Entry = { bytes, isWaiting: true, askedMs, onTurn, end };
    if (workClass.waiting.length === 0) {
      if (askedMs < this.#passEndMs && this.#begin(workClass, step)) return step;
      workClass.movedMs = askedMs;
    }
    workClass.waiting.push(step);
    this.counts.delayed += 1;
    this.#poll ??= setTimeout(this.#advance, POLL_MS);
    return step;
  }

  /** Runs a task as a step. Returns no promise if neither the gate nor the task waits. */
  run<T>(
    kind: string,
    scope: Scope,
    bytes: number,
    task: () => Result<T, Refusal> | Promise<Result<T, Refusal>>,
  ): Result<T, Refusal> | Promise<Result<T, Refusal>> {
    const begin = (): ReturnType<typeof task> => {
      let outcome: ReturnType<typeof task> | undefined;
      try {
        outcome = inStep(step, task);
        return outcome instanceof Promise ? outcome.catch(asRefusal).finally(step.end) : outcome;
      } finally {
        if (!(outcome instanceof Promise)) step.end();
      }
    };
    let onTurn: OnTurn;
    const step = this.ask(kind, scope, bytes, (refusal) => onTurn(refusal));
    if (!step.isWaiting) return begin();
    return new Promise((resolve) => {
      onTurn = (refusal) => resolve(refusal === undefined ? Promise.try(begin) : fail(refusal));
    });
  }

  /** Begins a step if it may. */
  #begin(workClass: WorkClass, step: Entry): boolean {
    const neededBytes = step.bytes + (this.#numbers[AT.queries] as number);
    // A slight step in a class with no running step begins whatever the memory, so it saves the measurement.
    const isSure = workClass.running === 0 && step.bytes <= SLIGHT_BYTES;
    const hasMuch =
      isSure || this.headroomBytes() - neededBytes >= MUCH_RESERVES * this.#reserveBytes;
    if (workClass.running >= (hasMuch ? CLASS_STEPS_MAX : 1) || !this.hasRoom(step.bytes))
      return false;
    step.isWaiting = false;
    this.#count(workClass, step, 1);
    this.counts.begun += 1;
    this.#passEndMs = Math.min(this.#passEndMs, performance.now() + PASS_MS);
    this.#advanceSoon();
    if (!hasMuch) this.makeRoom();
    return true;
  }

  #count(workClass: WorkClass, { bytes }: Entry, sign: number): void {
    workClass.running += sign;
    if (bytes > this.usualBytes) this.promisedBytes += sign * Math.ceil(bytes);
    this.#numbers[this.#own] = (this.#numbers[this.#own] as number) + sign * Math.ceil(bytes);
  }

  #advanceSoon(): void {
    if (this.#isAdvanceDue) return;
    this.#isAdvanceDue = true;
    setImmediate(() => {
      this.#isAdvanceDue = false;
      this.#passEndMs = Infinity;
      if (this.#poll !== undefined) this.#advance();
    });
  }

  /** Begins waiting steps for one pass of the event loop. It also runs on a timer, since no event tells that memory is free. */
  readonly #advance = (): void => {
    clearTimeout(this.#poll);
    // The iterator meets a class again after it has gone to the end.
    for (const [key, workClass] of this.#classes) {
      if (performance.now() >= this.#passEndMs) break;
      this.#refuseLate(workClass);
      const [step] = workClass.waiting;
      if (step === undefined) continue;
      if (this.#begin(workClass, step)) {
        workClass.waiting.shift();
        workClass.movedMs = performance.now();
        this.#classes.delete(key);
        this.#classes.set(key, workClass);
        step.onTurn();
      } else if (this.heldBytes === 0 && performance.now() > workClass.movedMs + PATIENCE_MS) {
        this.#refuse(step, this.overloaded(step.bytes));
        this.#advanceSoon();
      }
    }
    this.#poll = this.waiting > 0 ? setTimeout(this.#advance, POLL_MS) : undefined;
  };

  /** Refuses the steps of a class that have waited too long, and those that have come to a line that is too slow or too long. */
  #refuseLate({ waiting }: WorkClass): void {
    const firstMs = (): number => waiting[0]?.askedMs ?? Infinity;
    const refuseAt = (at: number): void => {
      const message = `${waiting.length} requests of this kind wait for their turn, the first for ${Math.round(performance.now() - firstMs())} ms`;
      this.#refuse(waiting.at(at) as Entry, this.#refusal(message));
    };
    const isHopeless = (): boolean => (waiting.at(-1)?.askedMs ?? 0) > firstMs() + WAIT_MS_MAX / 2;
    while (waiting.length > CLASS_WAITING_MAX || isHopeless()) refuseAt(-1);
    while (performance.now() > firstMs() + WAIT_MS_MAX) refuseAt(0);
  }

  #refuse(step: Entry, refusal: Refusal): void {
    step.end();
    step.onTurn(refusal);
  }

  #refusal(message: string): Refusal {
    this.counts.refused += 1;
    return refuse("overloaded", message, { retry_after: 1, memory_limit_bytes: this.#limitBytes });
  }
}

// The clocks, timers and random numbers that the listeners take from the runtime, replaced by simulated ones. Promises need no
// replacement: their callbacks run in a fixed order, and the cluster drains them after each of its events.

import { drainMicrotasks } from "bun:jsc";
import { Term } from "../../../src/engine/replica/leader/leadership.ts";
import type { Prng } from "../../support/prng.ts";
import { replace } from "./replace.ts";

/** Number of waits and clock reads within one event after which code counts as being in an endless loop. */
const BEATS_MAX = 100_000;
/** Each read moves the clock, so that a loop with a time limit ends. */
const READ_MS = 0.0001;

interface Timer {
  atMs: number;
  readonly everyMs: number | undefined;
  readonly ring: () => void;
  unref(): Timer;
}

/** A simulated event loop for all nodes of a cluster. */
export class EventLoop {
  /** The first error that would have ended a node's process, or that a check has found. */
  failure: unknown;
  /** Number of waits with a term, and of callbacks of `setImmediate`. It stands still while nothing is to do. */
  work = 0;
  readonly #timers = new Set<Timer>();
  readonly #clusterMs: () => number;
  #nowMs = 0;
  #beats = 0;

  constructor(clusterMs: () => number) {
    this.#clusterMs = clusterMs;
  }

  readonly fail = (error: unknown): void => {
    this.failure ??= error;
  };

  /** Calls `ring` after a delay, and then every `everyMs` if that is given. */
  after(delayMs: number, ring: () => void, everyMs?: number): Timer {
    const timer = { atMs: this.#clusterMs() + delayMs, everyMs, ring, unref: () => timer };
    this.#timers.add(timer);
    return timer;
  }

  /** Runs the timers that are due. Throws the first failure. */
  pass(): void {
    const nowMs = this.#clusterMs();
    this.#beats = 0;
    for (const timer of [...this.#timers]) {
      if (timer.atMs > nowMs || !this.#timers.has(timer)) continue;
      if (timer.everyMs === undefined) this.#timers.delete(timer);
      else timer.atMs = nowMs + timer.everyMs;
      timer.ring();
      drainMicrotasks();
    }
    if (this.failure !== undefined) throw this.failure;
  }

  /** A loop that never returns to the event loop can only be ended from within. */
  #beat(): void {
    if (++this.#beats <= BEATS_MAX) return;
    const error = new Error("A loop spins without returning to the event loop");
    this.fail(error);
    throw error;
  }

  readonly #read = (): number => {
    this.#beat();
    this.#nowMs = Math.max(this.#nowMs + READ_MS, this.#clusterMs());
    return this.#nowMs;
  };

  /** Takes the place of the runtime. Returns the functions that restore it. */
  install(prng: Prng, wallMs: () => number): (() => void)[] {
    const { queueMicrotask: enqueue } = globalThis;
    const { after } = Term.prototype;
    const clear = (timer: Timer): void => void this.#timers.delete(timer);
    const fill = (words: Uint32Array): Uint32Array =>
      words.set(words.map(() => prng.u32())) ?? words;
    const work = (): void => {
      this.work += 1;
      this.#beat();
    };
    process.on("unhandledRejection", this.fail);
    return [
      () => void process.off("unhandledRejection", this.fail),
      replace<object>(globalThis, {
        setTimeout: (ring: () => void, delayMs = 1) => this.after(delayMs, ring),
        setInterval: (ring: () => void, everyMs: number) => this.after(everyMs, ring, everyMs),
        setImmediate: (ring: () => void) => {
          work();
          return this.after(0, ring);
        },
        clearTimeout: clear,
        clearInterval: clear,
        queueMicrotask: (task: () => void) =>
          enqueue(() => {
            try {
              task();
            } catch (error) {
              this.fail(error);
            }
          }),
      }),
      replace<object>(Bun, {
        nanoseconds: () => Math.round(this.#read() * 1e6),
        sleep: (delayMs: number) => new Promise<void>((wake) => this.after(delayMs, wake)),
      }),
      replace(performance, { now: this.#read }),
      replace(Date, { now: wallMs }),
      replace(Math, { random: () => prng.u32() / 2 ** 32 }),
      replace<object>(crypto, { getRandomValues: fill, randomUUID: () => prng.u32().toString(16) }),
      replace(Term.prototype, {
        after(promise) {
          work();
          return after.call(this, promise) as never;
        },
      }),
    ];
  }
}

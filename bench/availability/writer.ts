// Sends plain writes to one node at a steady rate, whether or not the earlier ones are answered.

import type { System } from "./systems.ts";

/** A write that has no reply by then has failed. */
export const WRITE_MS_MAX = 15_000;

/** Writes from its creation until it is finished or disposed of. */
export class Writer implements Disposable {
  sent = 0;
  /** The status or error of each failed write. */
  readonly failures: string[] = [];
  readonly #system: System;
  readonly #timer: Timer;
  readonly #writes: Promise<void>[] = [];
  readonly #end = new AbortController();
  #url: string;
  #onSuccess: (() => void) | undefined;

  constructor(system: System, url: string, intervalMs: number) {
    this.#system = system;
    this.#url = url;
    this.#timer = setInterval(() => this.#writes.push(this.#write()), intervalMs);
  }

  /** Turns to another node, and waits for the earlier writes, as a load balancer drains a node. */
  async moveTo(url: string): Promise<void> {
    if (url === this.#url) return;
    this.#url = url;
    await Promise.all(this.#writes);
  }

  /** Milliseconds until a write that is sent from now on succeeds; `Infinity` if none does within `limitMs`. */
  nextSuccessMs(limitMs: number): Promise<number> {
    const startedMs = performance.now();
    return new Promise((resolve) => {
      const limit = setTimeout(resolve, limitMs, Infinity);
      this.#onSuccess = () => {
        clearTimeout(limit);
        resolve(performance.now() - startedMs);
      };
    });
  }

  /** Stops sending, and waits for all outcomes. */
  async finish(): Promise<void> {
    clearInterval(this.#timer);
    await Promise.all(this.#writes);
  }

  async #write(): Promise<void> {
    this.sent += 1;
    const onSuccess = this.#onSuccess;
    const signal = AbortSignal.any([this.#end.signal, AbortSignal.timeout(WRITE_MS_MAX)]);
    const outcome = await this.#system
      .write(this.#url, signal)
      .catch((error: Error) => error.message);
    if (outcome === 200) onSuccess?.();
    else this.failures.push(String(outcome));
  }

  [Symbol.dispose](): void {
    clearInterval(this.#timer);
    this.#end.abort();
  }
}

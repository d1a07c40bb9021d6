// Large Produce requests submit their batches in turns, so that they neither fill the memory with unwritten entries nor keep
// other requests waiting.

import type { Scope } from "../../base/model/scopes.ts";

/** The line of requests that wait to submit their next batches. */
export class SubmitQueue {
  readonly #line: { readonly scope: Scope; readonly go: () => void }[] = [];
  readonly #isBehind: (scope: Scope) => boolean;
  readonly #admitOthers: () => void;
  #isDue = false;

  /**
   * @param isBehind Whether the log should get no more batches of a scope for now.
   * @param admitOthers Begins the requests that wait for the log. They go first, or they would never find it free.
   */
  constructor(isBehind: (scope: Scope) => boolean, admitOthers: () => void) {
    this.#isBehind = isBehind;
    this.#admitOthers = admitOthers;
  }

  /** Resolves in a later pass of the event loop, once the log has room and all who came earlier have had their turn. */
  next(scope: Scope): Promise<void> {
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#line.push({ scope, go: resolve });
    this.check();
    return promise;
  }

  /** Call it when the log may have room again. */
  check(): void {
    if (this.#isDue || this.#line.length === 0) return;
    this.#isDue = true;
    setImmediate(this.#give);
  }

  readonly #give = (): void => {
    this.#isDue = false;
    const at = this.#line.findIndex(({ scope }) => !this.#isBehind(scope));
    if (at < 0) return;
    const [next] = this.#line.splice(at, 1);
    this.#admitOthers();
    next?.go();
    this.check();
  };
}

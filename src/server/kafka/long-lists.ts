// Requests with long lists, such as a commit for a thousand partitions, share a budget in each pass of the event loop. A write needs
// several passes, and would otherwise wait in each of them for all such requests. Fetches take the turns of readers instead.

import { PASS_LIST_BYTES, SHORT_LIST_BYTES } from "./tuning.ts";

/** The line of requests that wait for a later pass. */
export class LongLists {
  readonly #line = new Set<() => void>();
  #bytes = 0;

  /** Counts the work on a request of this size. Returns false if it must wait: then `retry` is called in its turn. */
  admits(bytes: number, retry: () => void): boolean {
    if (bytes <= SHORT_LIST_BYTES) return true;
    if (this.#bytes >= PASS_LIST_BYTES) {
      this.#line.add(retry);
      return false;
    }
    if (this.#bytes === 0) setImmediate(this.#beginPass);
    this.#bytes += bytes;
    return true;
  }

  readonly #beginPass = (): void => {
    this.#bytes = 0;
    for (const retry of this.#line) {
      if (this.#bytes >= PASS_LIST_BYTES) return;
      this.#line.delete(retry);
      retry();
    }
  };
}

// Ends long-running replies (streams, long polls) when the node stops.

/** Tracks whether the node is stopping, and holds the callbacks to call at shutdown. */
export class Lifecycle {
  /** Whether the node has no log, and waits to form or join a cluster. */
  isEmpty = false;
  /** When the node opened its log, by `performance.now()`; 0 until then. */
  openedMs = 0;
  /** A likely cause, in case that the node does not become ready. */
  advice: string | undefined;
  readonly #listeners = new Set<() => void>();
  #isStopping = false;

  /** Whether the node is stopping. If so, no new stream or long poll may start, and those in progress should end. */
  get isStopping(): boolean {
    return this.#isStopping;
  }

  /** Calls `listener` when the node stops. @returns a function that cancels the call. */
  onStop(listener: () => void): () => void {
    this.#listeners.add(listener);
    return () => {
      this.#listeners.delete(listener);
    };
  }

  /** Marks the node as stopping and calls all listeners. */
  stop(): void {
    this.#isStopping = true;
    for (const listener of this.#listeners) listener();
    this.#listeners.clear();
  }
}

// Ends long-running replies (streams, long polls) when the node stops, and keeps their idle connections open until then.

/** Tracks whether the node is stopping, and holds the callbacks to call at shutdown. */
export class Lifecycle {
  readonly #listeners = new Set<() => void>();
  #isStopping = false;
  #keepOpen: (request: Request) => void = () => undefined;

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

  /** Sets the HTTP server's function that disables the idle timeout of a connection. */
  set keeper(keepOpen: (request: Request) => void) {
    this.#keepOpen = keepOpen;
  }

  /** Disables the idle timeout for the connection of `request`. */
  keepOpen(request: Request): void {
    this.#keepOpen(request);
  }
}

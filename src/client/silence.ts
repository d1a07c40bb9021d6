// Notices a node that has gone silent: its machine is lost or frozen, and its connections stay open. A timeout per request
// cannot tell that from a long poll or a slow query, so the node is asked for its health while requests wait.

/** Asks a node for its health. Resolves when it answers anything, and rejects when the signal is aborted. */
type Probe = (signal: AbortSignal) => Promise<unknown>;

/**
 * The options that keep a probe from waiting behind the requests that it watches. A browser opens six connections to a node, but
 * counts those with and without credentials apart (Fetch Standard, "Connections"). Requests have them only at the page's origin.
 */
export function ownConnection(node: string): RequestInit {
  const { location } = globalThis as { location?: { readonly origin: string } };
  if (location === undefined) return {};
  const isOwn = new URL(node).origin === location.origin;
  return { mode: "no-cors", credentials: isOwn ? "omit" : "include" };
}

/** Watches the requests that wait for one node. */
export class SilenceWatch {
  readonly #probe: Probe;
  readonly #silenceMs: number;
  readonly #waiting = new Set<() => void>();
  #timer: ReturnType<typeof setTimeout> | undefined;
  #wasHeard = false;

  /** @param silenceMs After so long without any reply the node is asked, and after as long again it counts as silent. */
  constructor(probe: Probe, silenceMs: number) {
    this.#probe = probe;
    this.#silenceMs = silenceMs;
  }

  /** Calls `giveUp` if the node goes silent. Returns a function that ends the watch. */
  add(giveUp: () => void): () => void {
    this.#waiting.add(giveUp);
    if (this.#timer === undefined) this.#checkLater();
    return () => this.#waiting.delete(giveUp);
  }

  /** Notes that the node has sent something. */
  heard(): void {
    this.#wasHeard = true;
  }

  #checkLater(): void {
    this.#wasHeard = false;
    this.#timer = setTimeout(() => void this.#check(), this.#silenceMs);
    // The requests keep a program running, not their watch. Browsers have no `unref`.
    (this.#timer as { unref?: () => void }).unref?.();
  }

  async #check(): Promise<void> {
    if (this.#waiting.size > 0 && !this.#wasHeard) {
      const late = AbortSignal.timeout(this.#silenceMs);
      await this.#probe(late).catch(() => undefined);
      // A node that refuses the probe is stopping, and still answers the requests that it has.
      if (late.aborted && !this.#wasHeard) for (const giveUp of [...this.#waiting]) giveUp();
    }
    this.#timer = undefined;
    if (this.#waiting.size > 0) this.#checkLater();
  }
}

// The wall clocks of the other nodes, as they reported them. A leader steps or quickly slews the clock for log timestamps
// to its own wall clock only if a majority agrees with that clock.

import type { Clock } from "../ports.ts";

/** Tracks when each peer last sent a message, and the wall-clock time that it reported. */
export class PeerClocks {
  readonly #clock: Clock;
  readonly #agreeMs: number;
  readonly #said = new Map<string, { readonly wallMs: number; readonly atMs: number }>();

  /** @param agreeMs The wall clocks of two nodes count as agreeing if they differ by less than this. */
  constructor(clock: Clock, agreeMs: number) {
    this.#clock = clock;
    this.#agreeMs = agreeMs;
  }

  /** Records that a message from a peer has arrived, and that the peer's wall clock showed `wallMs`. */
  notePeerTime(nodeId: string, wallMs: number): void {
    this.#said.set(nodeId, { wallMs, atMs: this.#clock.monotonicMs() });
  }

  /** Milliseconds since the last message from a peer; `Infinity` when there was none. */
  silentMs(nodeId: string): number {
    const atMs = this.#said.get(nodeId)?.atMs ?? Number.NEGATIVE_INFINITY;
    return this.#clock.monotonicMs() - atMs;
  }

  /** Whether the clocks of a majority of `voters`, this node included, are close to this node's clock. */
  agree(voters: readonly string[], ownId: string): boolean {
    const wallMs = this.#clock.wallMs();
    const monotonicMs = this.#clock.monotonicMs();
    const near = voters.filter((nodeId) => {
      if (nodeId === ownId) return true;
      const said = this.#said.get(nodeId);
      // Extrapolate the peer's clock with monotonic time: this node's wall clock may have jumped since the peer's message.
      return (
        said !== undefined &&
        Math.abs(said.wallMs + monotonicMs - said.atMs - wallMs) < this.#agreeMs
      );
    });
    return near.length > voters.length / 2;
  }
}

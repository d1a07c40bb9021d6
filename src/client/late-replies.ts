// Keeps requests open that a call has given up. A stalled node still answers them, and its reply may hold something.

import { after, orAbort } from "./waiting.ts";

const OPEN_MAX = 16;

/** The given-up requests of one caller. */
export class LateReplies {
  readonly #take: (text: string) => unknown;
  readonly #forMs: () => number;
  readonly #open = new Set<AbortController>();

  /** @param take Gets the body of each successful late reply. Its failures are ignored. */
  constructor(take: (text: string) => unknown, forMs: () => number) {
    this.#take = take;
    this.#forMs = forMs;
  }

  /** Waits for a whole reply, but rejects as soon as the signal is aborted. */
  async read(
    send: (signal: AbortSignal) => Promise<Response>,
    signal: AbortSignal,
  ): Promise<Response> {
    const own = new AbortController();
    const whole = send(own.signal).then(async (reply) => ({ reply, text: await reply.text() }));
    try {
      const { reply, text } = await orAbort(whole, signal);
      const { ok, status, type, headers } = reply;
      return { ok, status, type, headers, text: async () => text } as Response;
    } catch (error) {
      const timer = after(this.#open.size < OPEN_MAX ? this.#forMs() : 0, () => own.abort());
      this.#open.add(own);
      void whole
        .then(({ reply, text }) => reply.ok && this.#take(text))
        .catch(() => undefined)
        .then(() => {
          clearTimeout(timer);
          this.#open.delete(own);
        });
      throw error;
    }
  }

  /** Ends those that are still open after a time, so that the program can end. */
  endIn(ms: number): void {
    for (const own of this.#open)
      (after(ms, () => own.abort()) as { unref?: () => void }).unref?.();
  }
}

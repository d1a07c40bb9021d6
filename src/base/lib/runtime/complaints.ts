// Logs a repeated warning at most once a minute, with the number of repetitions: a peer that is down must not fill the disk.

import type { Logger } from "./logger.ts";

const QUIET_MS = 60_000;
/** Maximum number of different warnings whose repetitions are counted; the oldest is dropped first. */
const KEYS_MAX = 256;

/** Logs warnings about connections to other nodes, each kind at most once a minute. */
export class Complaints {
  readonly #logger: Logger;
  readonly #said = new Map<string, { readonly ms: number; suppressed: number }>();

  constructor(logger: Logger) {
    this.#logger = logger;
  }

  /**
   * Logs a line, or only counts it if the same kind was logged within the last minute.
   * @param about What the line is about, such as a peer or a reason. With the level and the event, it defines the kind.
   */
  log(
    level: "info" | "warn",
    event: string,
    about: string,
    fields: Readonly<Record<string, unknown>>,
    nowMs: number,
  ): void {
    const key = `${level} ${event} ${about}`;
    const before = this.#said.get(key);
    if (before !== undefined && nowMs - before.ms < QUIET_MS) {
      before.suppressed += 1;
      return;
    }
    const suppressed = before?.suppressed ?? 0;
    this.#said.delete(key);
    if (this.#said.size >= KEYS_MAX) {
      const [oldest] = this.#said.keys();
      if (oldest !== undefined) this.#said.delete(oldest);
    }
    this.#said.set(key, { ms: nowMs, suppressed: 0 });
    this.#logger[level](event, suppressed === 0 ? fields : { ...fields, suppressed });
  }
}

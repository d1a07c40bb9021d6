// Lets a worker run only one job at a time that is about to use up its attempts. One of them may be what crashes the process,
// and must not take the last attempts of the others with it. Other jobs run beside it.

import type { Hold } from "./job.ts";

const DELAY_MS = 1000;
/** The node needs a moment to see that a delay is over. */
const DUE_MS = 200;
/** For so long after a job with an expired lease, any last attempt may be one that a crash has caused. */
const WARY_MS = 600_000;

/** The last attempts of one worker. */
export class LastAttempts {
  readonly #release: (holds: readonly Hold[]) => Promise<boolean>;
  #chosen: Hold | undefined;
  /** Resolves to whether the node has confirmed the releases that are under way. */
  #releasing: Promise<boolean> | undefined;
  #postponedUntilMs = 0;
  #waryUntilMs = 0;
  #hasRetried = false;

  /** @param release Settles jobs by their verdicts, and never rejects. */
  constructor(release: (holds: readonly Hold[]) => Promise<boolean>) {
    this.#release = release;
  }

  /** Whether ordinary failures explain the repeats that the worker gets. Those must not all run one at a time. */
  get isCalm(): boolean {
    return this.#hasRetried && performance.now() >= this.#waryUntilMs;
  }

  get isReleasing(): boolean {
    return this.#releasing !== undefined;
  }

  /** Whether a job that was given back may still have been delayed at this time. */
  hasPostponed(atMs: number): boolean {
    return this.isReleasing || atMs < this.#postponedUntilMs;
  }

  /** Returns the jobs that the worker may keep, and gives the others back. */
  admit(holds: readonly Hold[], isLast: (hold: Hold) => boolean): readonly Hold[] {
    if (holds.some(({ job }) => job.hasExpired)) this.#waryUntilMs = performance.now() + WARY_MS;
    this.#chosen ??= holds.find(isLast);
    const surplus = new Set(holds.filter((hold) => hold !== this.#chosen && isLast(hold)));
    if (surplus.size === 0) return holds;
    for (const { job } of surplus) job.release({ delayMs: DELAY_MS * (1 - Math.random() / 2) });
    const releasing = Promise.all([this.#releasing ?? true, this.#release([...surplus])]).then(
      (all) => {
        if (this.#releasing === releasing) this.#releasing = undefined;
        this.#postponedUntilMs = performance.now() + DELAY_MS + DUE_MS;
        return all.every(Boolean);
      },
    );
    this.#releasing = releasing;
    return holds.filter((hold) => !surplus.has(hold));
  }

  /** What a job must wait for before it begins, if anything. It may begin only if that resolves to true. */
  gateOf(hold: Hold): Promise<boolean> | undefined {
    return hold === this.#chosen ? this.#releasing : undefined;
  }

  /** Notes that the node has answered for a job, or never will. */
  ended(hold: Hold): void {
    this.#hasRetried ||= hold.verdict?.kind === "retry";
    if (hold === this.#chosen) this.#chosen = undefined;
  }
}

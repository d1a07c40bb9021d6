// A new leader may be a copy of a cluster that still runs, with another window and another clock. So its horizon counts only after
// that original has had time to see the new claim and to contest it. The original's window sets that time, and only the monotonic
// clock measures it.

import { windowKey } from "../layout.ts";
import { type BackupTerm, intervalsOf, isPassing } from "./backup-term.ts";
import { type Claims, changeClaims, claimsOf } from "./claims.ts";
import type { Guard } from "./guard.ts";

/** Each step of the period ends with a check, so an outage of the bucket counts for one step at most. */
const STEPS = 8;

/** The notice period of one term. */
export class Notice {
  /** The index of the horizon that waits for the period; 0 if none does. */
  wantedIndex = 0;
  readonly #term: BackupTerm;
  readonly #guard: Guard;
  #isOver = false;

  constructor(term: BackupTerm, guard: Guard) {
    this.#term = term;
    this.#guard = guard;
  }

  /** The highest index that the horizon may have. */
  get clearedIndex(): number {
    return this.#isOver ? Infinity : (claimsOf(this.#term.deps.replica).clearedIndex ?? 0);
  }

  /** Whether the period has ended while a horizon waited for it. */
  get hasEndedWait(): boolean {
    return this.#isOver && this.wantedIndex > 0;
  }

  /** The leader's claim must be in the bucket. */
  start(): void {
    const [term, guard] = [this.#term, this.#guard];
    const { settings } = term.deps;
    const { checkIntervalMs, sweepMs } = intervalsOf(term.deps, Math.max(0, ...guard.windows));
    // An idle leader looks at every sweep, and may miss one.
    const periodMs = 2 * sweepMs + checkIntervalMs;
    term.run(async () => {
      for (let step = 0; step < STEPS && periodMs > 0; step++) {
        await term.sleep(periodMs / STEPS);
        await term.persist("notice", () => guard.permit(0));
        // A change that has failed may still be committed, so it is not repeated.
        if (this.wantedIndex > this.clearedIndex)
          await changeClaims(term, (claims) => this.#afterStep(claims)).catch(unlessPassing);
      }
      this.#isOver = true;
      const others = guard.windows.filter((keepMs) => keepMs !== settings.keepMs);
      const keys = others.map((keepMs) => windowKey(term.clusterId, keepMs));
      await term.persist("notice", () => guard.deleteAll(keys), { restMs: sweepMs });
    });
  }

  /** The log counts the steps for which one horizon has waited, or a cluster with only short terms would never delete. */
  #afterStep({ waiting = { index: this.wantedIndex, steps: 0 } }: Claims): Partial<Claims> {
    const { index, steps } = waiting;
    return steps + 1 < STEPS
      ? { waiting: { index, steps: steps + 1 } }
      : { waiting: undefined, clearedIndex: index };
  }
}

function unlessPassing(error: unknown): void {
  if (!isPassing(error)) throw error;
}

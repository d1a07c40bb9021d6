// A worker that is never free: it gives many jobs back, so that some are always due, and asks again at once.

import type { Result } from "../../../src/base/lib/result.ts";
import type { Refusal } from "../../../src/base/model/errors.ts";
import type { LeasedMessage, Settlement } from "../../../src/base/model/queue.ts";
import type { Broker } from "../../../src/engine/broker/mod.ts";
import type { Prng } from "../../support/prng.ts";

/** The behaviour of the busy workers of one seed. */
export class BusyWorker {
  readonly limitMax: number;
  /** Once set, every job is acknowledged. */
  isDraining = false;
  readonly #prng: Prng;
  /** Jobs below this offset are postponed every time. */
  readonly #postponedBelow: number;
  readonly #failureShare: number;
  readonly #delayMsMax: number;

  constructor(prng: Prng) {
    this.#prng = prng;
    this.limitMax = pick(prng, [1, 1, 2, 5]);
    this.#postponedBelow = pick(prng, [0, 3, 12]);
    this.#failureShare = pick(prng, [0.05, 0.3, 0.7]);
    this.#delayMsMax = pick(prng, [1, 5, 50]);
  }

  /** Leases jobs and settles them, `rounds` times or until it gets none. */
  async work(
    { queues }: Broker,
    name: { topic: string; group: string },
    rounds: number,
  ): Promise<Result<unknown, Refusal>> {
    for (let round = 1; ; round++) {
      const limit = pick(this.#prng, [1, this.limitMax, this.limitMax]);
      const leased = await queues.lease({ ...name, limit, leaseMs: undefined, isWaiting: false })
        .leased;
      if (!leased.ok || leased.value.messages.length === 0) return leased;
      const settlements = leased.value.messages.map((job) => this.#outcomeOf(job));
      const settled = await queues.settle({ ...name, settlements });
      if (!settled.ok || round === rounds) return settled;
    }
  }

  #outcomeOf({ offset, lease }: LeasedMessage): Settlement {
    if (this.isDraining) return { kind: "ack", lease };
    const postponed = {
      kind: "release",
      lease,
      delayMs: this.#prng.below(this.#delayMsMax + 1),
    } as const;
    if (offset < this.#postponedBelow) return postponed;
    if (!this.#prng.chance(this.#failureShare)) return { kind: "ack", lease };
    return pick<Settlement>(this.#prng, [
      postponed,
      { kind: "retry", lease, delayMs: undefined, reason: "retry" },
      // The worker lets this lease expire.
      { kind: "extend", lease, leaseMs: 20 },
    ]);
  }
}

export const pick = <T>(prng: Prng, choices: readonly T[]): T =>
  choices[prng.below(choices.length)] as T;

// Small memory pools. A ballast stands for other owners: from time to time it leaves a node little room, or less than none.

import { MemoryPool } from "../../../src/base/model/memory-pool.ts";
import type { Prng } from "../../support/prng.ts";

const KIB = 1024;
/** The pages of empty tables alone exceed a small pool. */
const ROOMY = -(2 ** 40);

interface World {
  readonly plan: { readonly features: { readonly groups: number; readonly txn: number } };
  readonly now: number;
  readonly isHealed: boolean;
  readonly ledger: { readonly topics: ReadonlyMap<number, unknown> };
}

export class Pools {
  /** Whether a node has been short of room. */
  wasShort = false;
  /** While the queues are drained, every pool is full. */
  isDraining = false;
  readonly #world: World;
  readonly #prng: Prng;

  constructor(world: World, prng: Prng) {
    this.#world = world;
    this.#prng = prng;
  }

  /** The pool of one run of a node. */
  create(): MemoryPool {
    const pick = (...choices: number[]) => choices[this.#prng.below(choices.length)]!;
    // The reserves must hold the members and the open transactions of the clients, as they do in production.
    const { groups, txn } = this.#world.plan.features;
    const poolBytes = (groups || txn ? 2048 : pick(32, 256, 2048)) * KIB;
    const pool = new MemoryPool({
      limitBytes: 2 * poolBytes,
      processBytes: poolBytes / 2,
      marginBytes: poolBytes / 2,
      isEnforced: true,
    });
    const periodMs = pick(300, 1000, 4000);
    let [ballast, phase] = [ROOMY, 0];
    const check = pool.check.bind(pool);
    pool.count({ ballast: () => ballast });
    pool.check = (isNewLeader) => {
      const { now, isHealed, ledger } = this.#world;
      const next = this.isDraining
        ? 3
        : isHealed || ledger.topics.size < 2
          ? 0
          : Math.floor(now / periodMs) % 3;
      if (next !== phase) pool.measuredBytes = pick(0, poolBytes);
      if (next === 0) ballast = ROOMY;
      else if (next !== phase) {
        const used = pool.owners().reduce((sum, [, bytes]) => sum + bytes, 0);
        ballast += pool.fullBytes - used - (this.isDraining ? ROOMY : pick(-50, 0, 1, 20) * KIB);
        this.wasShort = true;
      }
      phase = next;
      check(isNewLeader);
    };
    return pool;
  }
}

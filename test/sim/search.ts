// The search for a planted bug. Only the violation that the bug names counts, because any other may have another cause.

import type { Overrides } from "./features.ts";
import type { SeedResult } from "./run-seed.ts";

/** How a simulator must find a planted bug. */
export interface Findable<Feature extends string = string> {
  /** The failure that shows what the bug breaks. */
  readonly violation: RegExp;
  /** The seed that last found the bug, where the search starts. A change of the product may move it. */
  readonly hint: number;
  /** The features that the bug needs on or off. */
  readonly features?: Overrides<Feature>;
  /** Whether a seed has the faults that the bug needs. */
  readonly canShow?: (seed: number) => boolean;
}

/** The options of one seed. */
export interface SeedOptions<Bug extends string, Feature extends string> {
  readonly bug?: Bug | undefined;
  readonly keepTrace?: boolean;
  readonly features?: Overrides<Feature> | undefined;
}

const SEEDS_MAX = 1000;

/** Returns the first seed from the hint on that has the bug's violation. Throws if there is none, or if it fails without the bug. */
export function findBug<Bug extends string, Feature extends string>(
  bug: Bug,
  { violation, hint, features, canShow }: Findable<NoInfer<Feature>>,
  run: (seed: number, options: SeedOptions<Bug, Feature>) => SeedResult,
): SeedResult {
  let other: unknown;
  for (let seed = hint; seed < hint + SEEDS_MAX; seed++) {
    if (canShow?.(seed) === false) continue;
    const result = run(seed, { bug, features });
    if (result.failure === undefined) continue;
    other = result.failure;
    if (!violation.test(String(result.failure))) continue;
    const { failure: cause } = run(seed, { features });
    if (cause !== undefined) throw new Error(`Seed ${seed} fails without ${bug}`, { cause });
    if (seed !== hint) console.log(`The hint of ${bug} is now ${seed}, not ${hint}`);
    return result;
  }
  throw new Error(`No seed finds ${bug} by ${violation}`, { cause: other });
}

// Which features a seed uses, and how much. Each is on or off by chance, so that every pair meets sooner or later, and has
// a weight, so that none takes the requests of the others.

import type { Prng } from "../support/prng.ts";

/** The chance of each feature of a simulator to be on. */
export type Chances<Name extends string> = Readonly<Record<Name, number>>;

/** Features that a run turns on or off, whatever its seed draws. */
export type Overrides<Name extends string> = { readonly [name in Name]?: boolean | undefined };

/** The weight of each feature in one seed; 0 if it is off. */
export type Weights<Name extends string> = Readonly<Record<Name, number>>;

const WEIGHTS = [1, 2, 4, 8, 16];

/** Draws the features of a seed. Each has its own generator, so an override or a new feature changes no other draw. */
export function drawFeatures<Name extends string>(
  prng: Prng,
  chances: Chances<Name>,
  overrides: Overrides<Name> = {},
): Weights<Name> {
  const drawn = namesOf(chances).map((name) => {
    const own = prng.fork(`has ${name}`);
    const isDrawn = own.chance(chances[name]);
    return [name, (overrides[name] ?? isDrawn) ? WEIGHTS[own.below(WEIGHTS.length)] : 0];
  });
  return Object.fromEntries(drawn);
}

/** Turns these features on, and all others off. */
export const only = <Name extends string>(
  chances: Chances<Name>,
  names: readonly NoInfer<Name>[],
): Overrides<Name> =>
  Object.fromEntries(
    namesOf(chances).map((name) => [name, names.includes(name)]),
  ) as Overrides<Name>;

/** Reads the switches `--NAME` and `--no-NAME`, and `--plain` and `--all` for the features that neither names. */
export function overridesOf<Name extends string>(
  chances: Chances<Name>,
  switches: readonly string[],
): Overrides<Name> {
  const choice = (on: string, off: string): boolean | undefined =>
    switches.includes(on) || (switches.includes(off) ? false : undefined);
  const rest = choice("--all", "--plain");
  return Object.fromEntries(
    namesOf(chances)
      .map((name) => [name, choice(`--${name}`, `--no-${name}`) ?? rest])
      .filter(([, isOn]) => isOn !== undefined),
  ) as Overrides<Name>;
}

/** The names that have a chance or a weight above 0. */
export const namesOf = <Name extends string>(weights: Weights<Name>): Name[] =>
  (Object.keys(weights) as Name[]).filter((name) => weights[name] > 0);

/** Picks one of `names`, in proportion to their weights. */
export function pickByWeight<Name extends string>(
  prng: Prng,
  weights: Weights<Name>,
  names: readonly Name[] = namesOf(weights),
): Name {
  let left = prng.below(names.reduce((sum, name) => sum + weights[name], 0));
  return names.find((name) => {
    left -= weights[name];
    return left < 0;
  }) as Name;
}

/** Counts the seeds in which each pair of features met. */
export class Meetings {
  readonly #names: readonly string[];
  readonly #counts = new Map<string, number>();

  constructor(chances: Chances<string>) {
    this.#names = Object.keys(chances);
  }

  /** Counts the features of one seed. */
  add(features: readonly string[]): void {
    for (const a of features)
      for (const b of features) this.#counts.set(`${a} ${b}`, this.#count(a, b) + 1);
  }

  /** The pairs that never met. A feature that was never on also misses itself. */
  missing(): string[] {
    return this.#names.flatMap((a, i) =>
      this.#names.slice(i).flatMap((b) => (this.#count(a, b) === 0 ? `${a} and ${b}` : [])),
    );
  }

  /** A triangle of counts. Each row ends with the number of seeds that had its feature. */
  toString(): string {
    const cell = (text: unknown): string => String(text).slice(0, 5).padStart(6);
    const row = (name: string, cells: readonly unknown[]): string =>
      name.padEnd(13) + cells.map(cell).join("");
    const counts = (a: string, i: number): number[] =>
      this.#names.slice(0, i + 1).map((b) => this.#count(a, b));
    return [...this.#names.map((a, i) => row(a, counts(a, i))), row("", this.#names)].join("\n");
  }

  #count(a: string, b: string): number {
    return this.#counts.get(`${a} ${b}`) ?? 0;
  }
}

// Renders the comparison with the other logs that speak HTTP.

import { rounded } from "./kafka.ts";
import { counted, type Part, partOf, table } from "./summary.ts";
import { type Measured, verdictOf } from "./verdict.ts";

/** One figure of one load, by the name of each system that has run it. */
export interface RivalRow {
  readonly load: string;
  readonly unit: string;
  readonly systems: Readonly<Record<string, Measured>>;
}

/** What `bench/rivals/run.ts` saves. */
export interface Rivals {
  readonly rows: readonly RivalRow[];
}

/** The loads and figures that the pages show, each with its title. */
export const RIVAL_FIGURES = {
  single: ["a64", "records/s", "single writes"],
  batches: ["c-json", "records/s", "batches"],
  catchUp: ["d", "records/s", "catch-up"],
  liveMedian: ["e", "p50 ms", "1,000 live readers"],
  live: ["e", "p99 ms", "1,000 live readers"],
} as const;

/** Ayder's figure, and that of each rival. Undefined if the load has not run. */
export function rivalsAt(
  { rows }: Rivals,
  name: keyof typeof RIVAL_FIGURES,
): { readonly ours: Measured; readonly others: [string, Measured][] } | undefined {
  const [load, unit] = RIVAL_FIGURES[name];
  const { Ayder: ours, ...others } =
    rows.find((row) => row.load === load && row.unit === unit)?.systems ?? {};
  return ours && { ours, others: Object.entries(others) };
}

/** The full table. */
export const rivals: Part = partOf<Rivals>("rivals", (summary) => {
  const rows = Object.entries(RIVAL_FIGURES).flatMap(([name, [, unit, title]]) => {
    const found = rivalsAt(summary, name as keyof typeof RIVAL_FIGURES);
    if (found === undefined) return [];
    const { ours, others } = found;
    return others.map(([rival, theirs]) => [
      title,
      unit,
      rounded(ours.value),
      `${rival}: ${rounded(theirs.value)}`,
      `${(ours.value / theirs.value).toFixed(2)} ${verdictOf(ours, theirs, unit.endsWith("/s"))}`,
    ]);
  });
  return [
    `These are the medians of ${counted(summary.settings["rounds"], "round")}. A rival that the table lacks was not measured.`,
    table({ header: ["load", "figure", "Ayder", "rival", "ratio"], rows }),
  ];
});

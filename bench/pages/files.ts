// Renders the files that show measured figures. On a page, the text between the lines `<!-- figures: NAME -->` and
// `<!-- end of figures -->` comes from the summaries in `bench/results`, and all other text stays.

import { readFileSync } from "node:fs";
import { join } from "node:path";
import { bucket } from "./bucket.ts";
import { headline } from "./headline.ts";
import { KAFKA_PARTS } from "./kafka.ts";
import { SHORT_PARTS } from "./parts.ts";
import { type Peers, peers, peersChart } from "./peers.ts";
import { rivals } from "./rivals.ts";
import { sizing } from "./sizing.ts";
import { counted, NOT_MEASURED, type Part, type Results, savedResults } from "./summary.ts";

const PAGES = [
  "README.md",
  "docs/start/comparison.md",
  "docs/operating/sizing.md",
  "bench/README.md",
];
const MARKED = /^(<!-- figures: (.*) -->\n)([\s\S]*?)^(<!-- end of figures -->)$/gm;
const MEASURED: Readonly<Record<string, Part>> = {
  ...SHORT_PARTS,
  ...KAFKA_PARTS,
  peers,
  bucket,
  rivals,
  headline,
  sizing,
};

/** The text that each page and chart should have, by its path in the repository. */
export function renderFiles(results: Results = savedResults): Map<string, string> {
  const textOf = (path: string): string =>
    readFileSync(join(import.meta.dir, "../..", path), "utf8");
  const files = new Map(PAGES.map((path) => [path, renderPage(textOf(path), results)]));
  const compared = results<Peers>("peers");
  if (compared !== undefined) files.set("bench/results/peers.svg", peersChart(compared));
  return files;
}

/** Replaces the marked parts of a page. Throws if a marker has an unknown name or no end. */
export function renderPage(text: string, results: Results): string {
  return text.replace(MARKED, (_, start: string, name: string, old: string, end: string) => {
    const part = name === "machine" ? machine : MEASURED[name];
    if (part === undefined) throw new Error(`No figures have the name "${name}"`);
    // Without its end marker, a part would swallow the text up to the end of the next part.
    if (old.includes("<!-- figures:")) throw new Error(`The figures "${name}" have no end marker`);
    return `${start}${part(results)}\n${end}`;
  });
}

/** Names every machine that a shown summary comes from, since a partial run can add another one. */
function machine(results: Results): string {
  const kernelsOf = new Map<string, Set<string>>();
  const noting: Results = <Figures>(name: string) => {
    const it = results<Figures>(name);
    if (it === undefined) return undefined;
    const facts = `${it.machine}, ${it.memoryGiB} GiB, ${it.disk.split(" ")[0]}, writes through ${it.backend}`;
    const kernels = kernelsOf.getOrInsert(`${counted(it.cores, "core")} (${facts}`, new Set());
    kernels.add(it.kernel.split(".").slice(0, 2).join("."));
    return it;
  };
  for (const part of Object.values(MEASURED)) part(noting);
  if (kernelsOf.size === 0) return NOT_MEASURED;
  const machines = [...kernelsOf].map(
    ([facts, kernels]) => `a machine with ${facts}, Linux ${[...kernels].sort().join(" or ")})`,
  );
  return `The figures are from ${machines.join(" and ")}, which also ran the load generator. The command above each table names the version.`;
}

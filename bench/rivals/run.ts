// Ayder beside the other logs that speak HTTP: Durable Streams (DS_BIN) and Ursula (URSULA_BIN). Exits with 1 if a system fails,
// or does not store what it has acknowledged. It builds the sources unless --binary is given. Needs `cc`.
// A run with a rival and without a failure saves its figures for the pages.
// Usage: bun bench/rivals/run.ts [--only a64,c,d] [--rounds 3] [--seconds 3] [--warm 3] [--scale 1] [--discard] [--binary FILE]

import { parseArgs } from "node:util";
import { buildBinary, positive, refuse, shown } from "../load/command-line.ts";
import { circumstances, keepResult, median, printTable } from "../load/report.ts";
import { benchDirectory } from "../load/servers.ts";
import type { RivalRow } from "../pages/rivals.ts";
import { LOADS, type Load, type Settings, type Turn, takeTurn } from "./loads.ts";
import { ayder, installedRivals, type System } from "./systems.ts";

const { values } = parseArgs({
  options: {
    only: { type: "string" },
    rounds: { type: "string", default: "3" },
    seconds: { type: "string", default: "3" },
    warm: { type: "string", default: "3" },
    scale: { type: "string", default: "1" },
    discard: { type: "boolean", default: false },
    binary: { type: "string" },
  },
});
const rounds = positive("rounds", values.rounds);
const settings: Settings = {
  seconds: positive("seconds", values.seconds),
  warmSeconds: positive("warm", values.warm),
  scale: positive("scale", values.scale),
  discards: values.discard,
};
const known = Object.keys(LOADS);
const names = (values.only?.split(",") ?? known).flatMap((word) => {
  const found = known.filter((name) => name === word || name[0] === word);
  return found.length > 0
    ? found
    : refuse(`--only chooses among ${known.join(", ")}, or their first letters`);
});

const rateOf = ({ records, seconds }: Turn): number => records / seconds;
/** The figures that are compared with Ayder's. */
const FIGURES: Readonly<Record<string, (turn: Turn) => number>> = {
  "records/s": rateOf,
  "p50 ms": ({ p50Ms }) => p50Ms,
  "p99 ms": ({ p99Ms }) => p99Ms,
  "CPU µs per record": ({ cpuMicroseconds, records }) => cpuMicroseconds / records,
  "peak MB": ({ peakMB }) => peakMB,
};

/** The order rotates from round to round. A system that fails has no turns in the result. */
async function compare(systems: readonly System[], name: string, load: Load) {
  const turns = new Map(systems.map((system): [System, Turn[]] => [system, []]));
  for (let round = 0; round < rounds; round++)
    for (let place = 0; place < systems.length; place++) {
      const system = systems[(round + place) % systems.length]!;
      try {
        turns.get(system)?.push(await takeTurn(system, load, settings));
      } catch (error) {
        console.log(`${name}: ${system.name} has failed. ${error}`);
        turns.delete(system);
        process.exitCode = 1;
      }
    }
  return turns;
}

function rowOf(name: string, turns: readonly Turn[], own: readonly Turn[] | undefined): string[] {
  const cells = Object.values(FIGURES).map((figureOf) => {
    const figure = median(turns.map(figureOf));
    if (own === undefined || own === turns) return shown(figure);
    return `${shown(figure)} (${(median(own.map(figureOf)) / figure).toFixed(2)})`;
  });
  const rates = turns.map(rateOf);
  const range = `${shown(Math.min(...rates))}–${shown(Math.max(...rates))}`;
  return [name, ...cells, range, median(turns.map((turn) => turn.generatorCores)).toFixed(2)];
}

/** Each figure of a load, with the range of its rounds. */
const savedRowsOf = (load: string, turns: ReadonlyMap<System, readonly Turn[]>): RivalRow[] =>
  Object.entries(FIGURES).map(([unit, figureOf]) => {
    const systems = [...turns].map(([{ name }, all]) => {
      const each = all.map(figureOf);
      return [name, { value: median(each), lowest: Math.min(...each), highest: Math.max(...each) }];
    });
    return { load, unit, systems: Object.fromEntries(systems) };
  });

const about = await circumstances(benchDirectory);
const rows: RivalRow[] = [];
const own = ayder(values.binary ?? (await buildBinary()));
const systems = [own, ...installedRivals()];
console.log(
  `Medians of ${rounds} rounds of ${settings.seconds} s. In parentheses: Ayder's figure divided by the rival's.`,
);
for (const name of names) {
  const load = LOADS[name]!;
  const able = systems.filter(({ isReplicated }) => isReplicated || load.nodes === 1);
  const turns = await compare(able, name, load);
  rows.push(...savedRowsOf(name, turns));
  console.log(`\n${name}: ${load.title}`);
  printTable(
    ["", ...Object.keys(FIGURES), "lowest–highest rate", "generator's cores"],
    [...turns].map(([system, all]) => rowOf(system.name, all, turns.get(own))),
  );
}
if (systems.length > 1 && !process.exitCode)
  console.log(`saved to ${await keepResult("rivals", { ...about, settings: values, rows })}`);

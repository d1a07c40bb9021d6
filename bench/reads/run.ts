// The cost of each form of reading, and of live readers, in this build and in the last release. The two take turns. It builds
// the sources unless --binary is given, and the release if that is missing. Needs `cc`.
// Usage: bun bench/reads/run.ts [--only forms,crowd,topics,writes] [--rounds 3] [--seconds 0.4] [--live-seconds 2] [--scale 1]
//          [--form raw,ndjson,events,consume,base64,lease] [--value json,30,1k,100k] [--record plain,keyed] [--partitions 1,8]
//          [--file open,compressed,sorted] [--binary FILE] [--previous FILE]

import { join } from "node:path";
import { parseArgs } from "node:util";
import { RELEASES } from "../../test/support/process/releases.ts";
import { buildBinary, chosen, positive, shown } from "../load/command-line.ts";
import { median, printTable } from "../load/report.ts";
import { missingNamespace } from "../plan.ts";
import { byTurns } from "../ratios/turns.ts";
import { FORMS, type Reading } from "./forms.ts";
import { LIVE } from "./live.ts";
import { type Data, DIMENSIONS, type Dimension, HEADLINE, startStored } from "./stored.ts";

/** The forms that the default run reads from other data than the headline's: the cheapest one, and one in JSON. */
const USUAL_FORMS = ["raw", "consume"];
/** Turns of each form that are discarded. The code of a request takes some seconds to be compiled. */
const WARM_TURNS = 10;

const { values } = parseArgs({
  options: {
    only: { type: "string" },
    form: { type: "string" },
    value: { type: "string" },
    record: { type: "string" },
    partitions: { type: "string" },
    file: { type: "string" },
    rounds: { type: "string", default: "3" },
    seconds: { type: "string", default: "0.4" },
    "live-seconds": { type: "string", default: "2" },
    scale: { type: "string", default: "1" },
    binary: { type: "string" },
    previous: { type: "string" },
  },
});
const rounds = positive("rounds", values.rounds);
const seconds = positive("seconds", values.seconds);
const liveSeconds = positive("live-seconds", values["live-seconds"]);
const scale = positive("scale", values.scale);
const dimensions = Object.keys(DIMENSIONS) as Dimension[];
const hasFilter = [...dimensions, "form" as const].some((name) => values[name] !== undefined);
const parts = chosen("only", values.only ?? (hasFilter ? "forms" : "all"), [
  "forms",
  ...Object.keys(LIVE),
]);
const forms = chosen("form", values.form ?? "all", Object.keys(FORMS));

/** Every combination of the filters. A dimension without a filter has the headline's choice. */
const filtered = (): Data[] =>
  dimensions.reduce(
    (all, name) => {
      const choices = chosen(name, values[name] ?? HEADLINE[name], DIMENSIONS[name]);
      return all.flatMap((data) => choices.map((choice) => ({ ...data, [name]: choice })));
    },
    [HEADLINE],
  );

/** The data that differ from the headline's in one dimension. */
const neighbours = (): Data[] =>
  dimensions.flatMap((name) =>
    DIMENSIONS[name].slice(1).map((choice) => ({ ...HEADLINE, [name]: choice })),
  );

const matrix = hasFilter ? filtered() : [HEADLINE, ...neighbours()];

async function releasedBinary(): Promise<string> {
  const { version, program, isBuilt } = RELEASES.at(-1)!;
  if (!isBuilt)
    await Bun.$`sh test/build-previous.sh ${version}`.cwd(join(import.meta.dir, "../.."));
  return program[0]!;
}

const binary = values.binary ?? (await buildBinary());
const previous = values.previous ?? (await releasedBinary());
const previousName = values.previous === undefined ? RELEASES.at(-1)!.version : "previous";
const COMPARED = ["this build", previousName, "ratio", "lowest–highest"];

/** The cells under `COMPARED`. The two turns of a round follow each other, so the ratio is the median of the rounds' ratios. */
function compared<Turn>(
  { now, before }: Record<"now" | "before", Turn[]>,
  figureOf: (turn: Turn) => number,
): string[] {
  const [own, other] = [now.map(figureOf), before.map(figureOf)];
  const ratios = own.map((figure, round) => figure / other[round]!);
  const range = `${Math.min(...ratios).toFixed(2)}–${Math.max(...ratios).toFixed(2)}`;
  return [shown(median(own)), shown(median(other)), median(ratios).toFixed(2), range];
}

async function measureForms(data: Data, names: readonly string[]): Promise<string[][]> {
  await using stack = new AsyncDisposableStack();
  const start = async (program: string) => stack.use(await startStored(program, data, scale));
  const [own, other] = await Promise.all([start(binary), start(previous)]);
  const rows: string[][] = [];
  for (const [name, form] of Object.entries(FORMS).filter(([name]) => names.includes(name))) {
    const [now, before] = [await form(own), await form(other)];
    const sides = { now: () => now(seconds), before: () => before(seconds) };
    const turns = await byTurns(sides, rounds, WARM_TURNS);
    const both = (figureOf: (turn: Reading) => number): string[] => compared(turns, figureOf);
    const row = [
      `${dimensions.map((dimension) => data[dimension]).join(" ")}: ${name}`,
      ...both(({ cpuMicroseconds, records }) => (1000 * cpuMicroseconds) / records),
      ...both(({ records, seconds }) => records / seconds).slice(0, 3),
      both(({ bytes, records }) => bytes / records)[0]!,
    ];
    console.error(row.join("  "));
    rows.push(row);
  }
  return rows;
}

if (parts.includes("forms")) {
  const rows: string[][] = [];
  for (const data of matrix)
    rows.push(...(await measureForms(data, hasFilter || data === HEADLINE ? forms : USUAL_FORMS)));
  const costs = ["CPU ns per record", ...COMPARED.slice(1)];
  const rates = ["records/s", previousName, "ratio"];
  printTable([`${dimensions.join(" ")}: form`, ...costs, ...rates, "bytes per record"], rows);
}

for (const [name, measure] of Object.entries(LIVE).filter(([name]) => parts.includes(name))) {
  const missing = name === "crowd" ? missingNamespace() : [];
  if (missing.length > 0) {
    console.log(`Skipped ${name}: it needs ${missing.join(", ")}`);
    continue;
  }
  const turnOf = (program: string) => () => measure(program, liveSeconds, scale);
  const turns = await byTurns({ now: turnOf(binary), before: turnOf(previous) }, rounds, 0);
  const units = Object.keys(turns.now[0]!);
  console.log();
  printTable(
    [name, ...COMPARED],
    units.map((unit) => [unit, ...compared(turns, (figures) => figures[unit]!)]),
  );
}

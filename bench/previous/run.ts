// Compares this build with a release, by default the last of test/releases.txt. The two take turns. Exits with 1 if a figure is
// worse beyond the noise. It builds the release if that is missing, and the sources unless --binary is given.
// Usage: npm run bench -- --against-previous [VERSION] [--only a,b] [--rounds 10] [--scale 1] [--binary FILE]

import { existsSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { RELEASES } from "../../test/support/process/releases.ts";
import { median, printTable } from "../load/report.ts";
import { byTurns } from "../ratios/turns.ts";
import { SUBJECTS } from "./subjects.ts";
import { changeOf } from "./verdict.ts";

const ROOT = join(import.meta.dir, "../..");

function refuse(message: string): never {
  console.error(message);
  process.exit(2);
}

const { values, positionals } = parseArgs({
  allowPositionals: true,
  options: {
    "against-previous": { type: "boolean" },
    only: { type: "string" },
    rounds: { type: "string", default: "10" },
    scale: { type: "string", default: "1" },
    binary: { type: "string" },
  },
});
const rounds = Number(values.rounds);
const scale = Number(values.scale);
if (!(Number.isInteger(rounds) && rounds >= 1 && scale > 0))
  refuse("--rounds must be a positive integer, and --scale a positive number");

const known = [...SUBJECTS.keys()];
const names = values.only?.split(",") ?? known;
if (!names.every((name) => SUBJECTS.has(name))) refuse(`--only chooses among ${known.join(", ")}`);

const versions = RELEASES.map((one) => one.version);
const version = positionals[0] ?? versions.at(-1)!;
if (!versions.includes(version))
  refuse(`No release has the version "${version}"; the versions are ${versions.join(", ")}`);

const release = join(ROOT, `dist/ayder-${version}`);
const binary = values.binary ?? join(ROOT, `dist/ayder-linux-${process.arch}`);
if (values.binary === undefined) await Bun.$`${process.execPath} build.ts`.cwd(ROOT);
if (!existsSync(release)) await Bun.$`sh test/build-previous.sh ${version}`.cwd(ROOT);

const rows: string[][] = [];
for (const name of names) {
  console.error(`measuring ${name}`);
  const measure = SUBJECTS.get(name)!;
  const { now, before } = await byTurns(
    { now: () => measure(binary, scale), before: () => measure(release, scale) },
    rounds,
    0,
  );
  for (const unit of Object.keys(now[0]!)) {
    const own = now.map((costs) => costs[unit]!);
    const other = before.map((costs) => costs[unit]!);
    const ratios = own.map((cost, round) => cost / other[round]!);
    const figures = [
      median(own),
      median(other),
      median(ratios),
      Math.min(...ratios),
      Math.max(...ratios),
    ];
    const change = changeOf(ratios);
    if (change === "WORSE") process.exitCode = 1;
    rows.push([`${name}: ${unit}`, ...figures.map((figure) => figure.toFixed(2)), change]);
  }
}
printTable(["", "this build", version, "ratio", "lowest", "highest", "verdict"], rows);

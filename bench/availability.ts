// Measures three nodes with their defaults on modelled disks, beside etcd: the writes that fail during a fault, and the pause
// after the loss of the leader. Each measurement has a new cluster, and the systems take turns.
// Usage: bun bench/availability.ts [--only slow,stall,leader-stall,pause,restart,kcat,kill,slow-kill,silence] [--systems ayder,etcd]
//          [--writes redirect|forward] [--binary A,B] [--rounds 3] [--seconds 3] [--mb 150] [--name availability]
// Each binary gets a column. `--seconds` is the time between faults. With `--only` or `--systems`, only `--name` saves the result.

import { basename, join } from "node:path";
import { parseArgs } from "node:util";
import { faultsOf, measureFault } from "./availability/faults.ts";
import { LOSSES, measureLoss, pauseCell } from "./availability/losses.ts";
import { ayderSystem, ETCD_SYSTEM, type System } from "./availability/systems.ts";
import { Trio, USUAL_SYNC_MS } from "./availability/trio.ts";
import { WRITE_MS_MAX } from "./availability/writer.ts";
import { circumstances, keepResult, printTable } from "./load/report.ts";
import { benchDirectory } from "./load/servers.ts";

const { values } = parseArgs({
  options: {
    only: { type: "string" },
    systems: { type: "string" },
    writes: { type: "string", default: "redirect" },
    binary: {
      type: "string",
      default: join(import.meta.dir, `../dist/ayder-linux-${process.arch}`),
    },
    rounds: { type: "string", default: "3" },
    seconds: { type: "string", default: "3" },
    mb: { type: "string", default: "150" },
    name: { type: "string" },
  },
});

/** The names in a list with commas; all known ones without a list. */
function chosen(list: string | undefined, known: readonly string[]): readonly string[] {
  const names = list?.split(",") ?? known;
  const unknown = names.find((name) => !known.includes(name));
  if (unknown !== undefined) throw new Error(`"${unknown}" is none of ${known.join(", ")}`);
  return names;
}

const rounds = Number(values.rounds);
const restMs = 1000 * Number(values.seconds);
const faults = faultsOf({ repeats: rounds, restMs, megabytes: Number(values.mb) });
const rowNames = chosen(
  values.only,
  [...faults, ...LOSSES].map(({ name }) => name),
);
const binaries = values.binary.split(",");
const ayders = binaries.map((path) =>
  ayderSystem(binaries.length > 1 ? basename(path) : "Ayder", path, values.writes),
);
const systems = chosen(values.systems, ["ayder", "etcd"]).flatMap((name) =>
  name === "etcd" ? [ETCD_SYSTEM] : ayders,
);

async function onNewCluster<T>(
  row: string,
  system: System,
  measure: (trio: Trio) => Promise<T>,
): Promise<T> {
  await using trio = new Trio(system);
  await trio.start();
  // A new node first prepares its next log file.
  await Bun.sleep(restMs);
  const result = await measure(trio);
  console.error(`${row}, ${system.name}: ${result}`);
  return result;
}

const around = await circumstances(benchDirectory);
const versions = systems.map(
  ({ program }) =>
    Bun.spawnSync([program, "--version"])
      .stdout.toString()
      .match(/\d+\.\d+\.\d+/)?.[0],
);
const columns = systems.map(({ name }, i) => (name === "etcd" ? `etcd ${versions[i]}` : name));

const failed = { header: ["failed writes while", ...columns], rows: [] as string[][] };
for (const fault of faults.filter(({ name }) => rowNames.includes(name))) {
  const row = [fault.title];
  for (const system of systems) {
    if (fault.records !== undefined && !system.hasKafka) row.push("not run");
    else row.push(await onNewCluster(fault.name, system, (trio) => measureFault(fault, trio)));
  }
  failed.rows.push(row);
}

const pauses = { header: ["median (worst) pause after", ...columns], rows: [] as string[][] };
for (const loss of LOSSES.filter(({ name }) => rowNames.includes(name))) {
  const turns = systems.map((system) => ({ system, pausesMs: [] as number[] }));
  for (let round = 0; round < rounds; round++)
    for (const { system, pausesMs } of turns)
      pausesMs.push(await onNewCluster(loss.name, system, (trio) => measureLoss(loss, trio)));
  pauses.rows.push([loss.title, ...turns.map(({ pausesMs }) => pauseCell(pausesMs))]);
}

for (const { header, rows } of [failed, pauses]) if (rows.length > 0) printTable(header, rows);
const isWhole = values.only === undefined && values.systems === undefined;
if (isWhole || values.name !== undefined) {
  const settings = { ...values, syncMs: USUAL_SYNC_MS, timeoutSeconds: WRITE_MS_MAX / 1000 };
  console.log(
    await keepResult(values.name ?? "availability", { ...around, settings, failed, pauses }),
  );
}

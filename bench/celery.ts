// Runs one Celery application on Ayder and on Redis with `appendfsync always`, in turns: one sender, a prefork worker with two
// children, late acks and results. Needs redis-server, python3 with venv, and PyPI.
// Usage: bun bench/celery.ts [--tasks 1500] [--rounds 3]

import { join } from "node:path";
import { parseArgs } from "node:util";
import { circumstances, keepResult, median, printTable } from "./load/report.ts";
import {
  benchDirectory,
  freePort,
  scratchDirectory,
  startAyder,
  startProcess,
} from "./load/servers.ts";

const { values } = parseArgs({
  options: { tasks: { type: "string", default: "1500" }, rounds: { type: "string", default: "3" } },
});
const PROGRAMS = join(import.meta.dir, "python");
const VENV = join(import.meta.dir, "../dist/bench-python");
const PYTHON = join(VENV, "bin/python");
const HEADER = ["", "Ayder", "Redis", "ratio"];
const FIGURES = ["sends/s", "tasks/s from a backlog", "ms from send to result"];

if (!(await Bun.file(PYTHON).exists())) await Bun.$`python3 -m venv ${VENV}`;
await Bun.$`${PYTHON} -m pip install --quiet --requirement ${PROGRAMS}/requirements.txt`;
const facts = await circumstances(benchDirectory);

await using node = await startAyder(undefined);
const port = freePort();
const directory = scratchDirectory("redis");
await using _redis = await startProcess({
  command: [
    ...["redis-server", "--bind", "127.0.0.1", "--port", `${port}`, "--dir", directory],
    ...["--appendonly", "yes", "--appendfsync", "always", "--save", ""],
  ],
  directory,
  isReady: async () => (await Bun.$`redis-cli -p ${port} ping`.nothrow().text()).includes("PONG"),
});

const turn = (url: string): Promise<number[]> =>
  Bun.$`${PYTHON} ${PROGRAMS}/celery_turn.py ${url} ${values.tasks}`
    .env({ PYTHONPATH: join(import.meta.dir, "../clients/python/src") })
    .json();

const ours: number[][] = [];
const theirs: number[][] = [];
for (let round = 0; round < Number(values.rounds); round++) {
  ours.push(await turn(`ayder://:dev@${new URL(node.url).host}`));
  theirs.push(await turn(`redis://127.0.0.1:${port}`));
}
const rows = FIGURES.map((name, at) => {
  const [ayder = 0, redis = 0] = [ours, theirs].map((turns) =>
    median(turns.map((it) => it[at] ?? 0)),
  );
  const digits = name.startsWith("ms") ? 1 : 0;
  return [name, ayder.toFixed(digits), redis.toFixed(digits), (ayder / redis).toFixed(2)];
});
printTable(HEADER, rows);
await keepResult("celery", { ...facts, settings: values, header: HEADER, rows });

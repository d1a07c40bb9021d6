// Runs one Celery application on Ayder and on Redis with `appendfsync always`, in turns: one sender, a prefork worker with two
// children, late acks and results. Needs redis-server, python3 with venv, and PyPI.
// Usage: bun bench/celery.ts [--tasks 1500] [--rounds 3]

import { join } from "node:path";
import { parseArgs } from "node:util";
import { circumstances, keepResult, median, printTable } from "./load/report.ts";
import { benchDirectory, startAyder } from "./load/servers.ts";
import { installPython, startRedis } from "./python-peers.ts";

const { values } = parseArgs({
  options: { tasks: { type: "string", default: "1500" }, rounds: { type: "string", default: "3" } },
});
const PROGRAMS = join(import.meta.dir, "python");
const HEADER = ["", "Ayder", "Redis", "ratio"];
const FIGURES = ["sends/s", "tasks/s from a backlog", "ms from send to result"];

const PYTHON = await installPython();
const facts = await circumstances(benchDirectory);

await using node = await startAyder(undefined);
await using redis = await startRedis();

const turn = (url: string): Promise<number[]> =>
  Bun.$`${PYTHON} ${PROGRAMS}/celery_turn.py ${url} ${values.tasks}`
    .env({ PYTHONPATH: join(import.meta.dir, "../clients/python/src") })
    .json();

const ours: number[][] = [];
const theirs: number[][] = [];
for (let round = 0; round < Number(values.rounds); round++) {
  ours.push(await turn(`ayder://:dev@${new URL(node.url).host}`));
  theirs.push(await turn(redis.url));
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

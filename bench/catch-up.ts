// Times a catch-up through the clients and the commands, for this build and for the last release, which take turns. Each side
// reads from a node of its own. The processor time is that of the reader, with its start; for SQL, that of the node and its
// query process. Needs Node, and in `AYDER_PYTHON` a Python with the dependencies of the client.
// Usage: bun bench/catch-up.ts [--only a,b] [--records 500000] [--rounds 3] [--binary FILE] [--before FILE --commit COMMIT]

import { cpSync, rmSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { RELEASES } from "../test/support/process/releases.ts";
import { startOwnNode } from "./load/own-node.ts";
import { familyMs } from "./load/proc.ts";
import { median, printTable } from "./load/report.ts";
import { scratchDirectory } from "./load/servers.ts";
import { byTurns } from "./ratios/turns.ts";

const ROOT = join(import.meta.dir, "..");
const READERS = "bench/catch-up";
const TOPIC = "events";
const BATCH_RECORDS = 1000;
const RUN_MS_MAX = 120_000;
const { AYDER_PYTHON = "python3" } = process.env;

const release = RELEASES.at(-1)!;
const { values } = parseArgs({
  options: {
    only: { type: "string" },
    records: { type: "string", default: "500000" },
    rounds: { type: "string", default: "3" },
    binary: { type: "string" },
    before: { type: "string" },
    /** The sources of the clients that run beside `--before`. */
    commit: { type: "string", default: release.commit },
  },
});
const records = BATCH_RECORDS * Math.ceil(Number(values.records) / BATCH_RECORDS);

/** A build, with a node that has the records. */
interface Side {
  readonly binary: string;
  readonly sources: string;
  readonly script: string;
  readonly data: string;
  readonly url: string;
  readonly pid: number;
}

const library =
  (kind: string, program: (side: Side) => string[]) =>
  (side: Side): string[] => [...program(side), kind, side.url, TOPIC, `${records}`];
const node = ({ script }: Side) => ["node", script];
const bun = ({ script }: Side) => [process.execPath, script];
const python = () => [AYDER_PYTHON, join(ROOT, READERS, "reader.py")];

const COMMANDS: Readonly<Record<string, (side: Side) => string[]>> = {
  "node-consumer": library("consumer", node),
  "node-tail": library("tail", node),
  "bun-consumer": library("consumer", bun),
  "bun-tail": library("tail", bun),
  "python-consumer": library("consumer", python),
  "python-tail": library("tail", python),
  consume: ({ binary }) => [binary, "consume", TOPIC],
  "consume-raw": ({ binary }) => [binary, "consume", TOPIC, "--raw"],
  export: ({ binary, data }) => [binary, "export", "--data", data],
  sql: ({ binary }) => [binary, "sql", `select sum(id), max(text) from ${TOPIC}`],
};
const names = values.only?.split(",") ?? Object.keys(COMMANDS);
if (!names.every((name) => name in COMMANDS))
  throw new Error(`--only chooses among ${Object.keys(COMMANDS).join(", ")}`);

await using stack = new AsyncDisposableStack();
const scratch = scratchDirectory("catch-up");
stack.defer(() => rmSync(scratch, { recursive: true, force: true }));

/** A JSON record of 100 bytes. */
const lineOf = (id: number): string => `${`{"id":${id},"text":"`.padEnd(98, "x")}"}`;

async function startSide(name: string, binary: string, sources: string): Promise<Side> {
  const [data, script] = [join(scratch, `${name}-data`), join(scratch, `${name}.mjs`)];
  const entrypoints = [join(sources, READERS, "reader.ts")];
  await Bun.write(script, (await Bun.build({ entrypoints, target: "node" })).outputs[0]!);
  const { pid, port, call } = stack.use(await startOwnNode(binary, data));
  for (let first = 0; first < records; first += BATCH_RECORDS) {
    const lines = Array.from({ length: BATCH_RECORDS }, (_, i) => lineOf(first + i));
    await call("POST", `/broker/topics/${TOPIC}/produce-ndjson`, lines.join("\n"));
  }
  return { binary, sources, script, data, url: `http://127.0.0.1:${port}`, pid };
}

async function measure(name: string, side: Side) {
  const [startedMs, nodeMs] = [performance.now(), familyMs(side.pid)];
  const child = Bun.spawn(COMMANDS[name]!(side), {
    env: {
      ...process.env,
      AYDER_URL: side.url,
      PYTHONPATH: join(side.sources, "clients/python/src"),
    },
    stdout: "ignore",
    timeout: RUN_MS_MAX,
  });
  if ((await child.exited) !== 0) throw new Error(`The reader ${name} has failed`);
  const cpuMs =
    name === "sql"
      ? familyMs(side.pid) - nodeMs
      : Number(child.resourceUsage()!.cpuTime.total) / 1000;
  return { ns: (1e6 * cpuMs) / records, rate: (1000 * records) / (performance.now() - startedMs) };
}

const earlier = join(scratch, "sources");
await Bun.$`git archive --prefix=sources/ ${values.commit} src clients | tar -xC ${scratch}`.cwd(
  ROOT,
);
cpSync(join(ROOT, READERS), join(earlier, READERS), { recursive: true });
if (values.binary === undefined) await Bun.$`${process.execPath} build.ts`.cwd(ROOT);
if (values.before === undefined && !release.isBuilt)
  await Bun.$`sh test/build-previous.sh ${release.version}`.cwd(ROOT);
const built = values.binary ?? join(ROOT, `dist/ayder-linux-${process.arch}`);
const own = await startSide("now", built, ROOT);
const other = await startSide("before", values.before ?? release.program[0]!, earlier);

const rows: string[][] = [];
for (const name of names) {
  console.error(`measuring ${name}`);
  const sides = { now: () => measure(name, own), before: () => measure(name, other) };
  const { now, before } = await byTurns(sides, Number(values.rounds), 0);
  const cells = (["ns", "rate"] as const).flatMap((figure) => {
    const [a = 0, b = 0] = [now, before].map((runs) => median(runs.map((run) => run[figure])));
    return [a.toFixed(0), b.toFixed(0), (a / b).toFixed(2)];
  });
  rows.push([name, ...cells]);
}
printTable(["reader", "CPU ns/record", "before", "ratio", "records/s", "before", "ratio"], rows);

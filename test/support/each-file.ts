// Loaded before every test file. Under `test/run.ts` it reports what each file costs, and keeps the files that need most
// of the processors apart.

import { afterAll, beforeAll } from "bun:test";
import { appendFileSync, existsSync, readFileSync } from "node:fs";
import { basename, join } from "node:path";
import { runningFile } from "../tiers.ts";
import { hasAllCases } from "./seeded.ts";

const TURN_MS_MAX = 3_600_000;
/** No file starts while this one runs: its sixteen workers have deadlines that we cannot stretch. */
const EXCLUSIVE = "test/nightly/client/celery-suites.test.ts";

/** The processor time of this process, and on Linux of the children that it has waited for. */
function processorSeconds(): number {
  const { user, system } = process.cpuUsage();
  const stat = existsSync("/proc/self/stat") ? readFileSync("/proc/self/stat", "utf8") : "";
  // After the name in brackets, the children's times are fields 16 and 17, in hundredths of a second.
  const [childUser = 0, childSystem = 0] = stat.split(") ")[1]?.split(" ").slice(13, 15) ?? [];
  return (user + system) / 1e6 + (Number(childUser) + Number(childSystem)) / 100;
}

/** The lock is an abstract socket, which Linux frees even if this process is killed. Other systems take no turns. */
async function takeTurn(name: string): Promise<Disposable | undefined> {
  while (process.platform === "linux") {
    try {
      return Bun.listen({ unix: `\0${name}`, socket: { data() {} } });
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== "EADDRINUSE") throw error;
      await Bun.sleep(200);
    }
  }
}

/** Waits until the running file may start. Returns the lock that it holds until its end. */
async function waitForStart(run: string): Promise<Disposable | undefined> {
  if (hasAllCases) {
    const gate = await takeTurn(`${run}-start`);
    if (runningFile() === EXCLUSIVE) return gate;
    gate?.[Symbol.dispose]();
  }
  // Programs in Java take a processor each while they start.
  return runningFile().includes("/java/") ? takeTurn(`${run}-java`) : undefined;
}

const { TEST_RUN_DIR: folder } = process.env;
if (folder !== undefined) {
  const rounded = (seconds: number): number => Math.round(seconds * 100) / 100;
  let [spent, startMs] = [processorSeconds(), 0];
  let turn: Disposable | undefined;
  // In a worker of a parallel run, these two run for each file.
  beforeAll(async () => {
    turn = await waitForStart(basename(folder));
    startMs = performance.now();
  }, TURN_MS_MAX);
  afterAll(() => {
    turn?.[Symbol.dispose]();
    const now = processorSeconds();
    const cost = [rounded(now - spent), rounded((performance.now() - startMs) / 1000)];
    appendFileSync(join(folder, "costs"), `${JSON.stringify([runningFile(), cost])}\n`);
    spent = now;
  });
}

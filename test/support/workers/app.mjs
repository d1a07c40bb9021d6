// The application that the tests of `ayder-worker` serve; `app.py` is the same in Python. It appends what happens to the file
// `notes`, because a process that is killed stores nothing in the node.

import { AsyncLocalStorage } from "node:async_hooks";
import { spawn } from "node:child_process";
import { appendFileSync, existsSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Ayder } from "ayder-client";

if (existsSync("broken")) throw new Error("The application is broken");

const { NODES, SET, ATTEMPTS = "1", CRASH_MS, AYDER_WORKER_ROLE: role } = process.env;
const ayder = new Ayder({ nodes: NODES.split(","), token: "dev" });
export const tasks = ayder.tasks(SET);
const second = ayder.tasks(`${SET}-other`);
export const other = Promise.resolve(second);
const context = new AsyncLocalStorage();
const kept = [];

const note = (event, more) =>
  appendFileSync("notes", `${JSON.stringify({ event, pid: process.pid, ...more })}\n`);

function crash() {
  throw new Error("The port is taken");
}

export async function startup() {
  await sleep(10);
  note("startup", { tag: role });
  // As a framework does, some time after its start.
  setTimeout(() => process.on("SIGTERM", () => process.exit(9)));
  if (CRASH_MS && role === "child") setTimeout(crash, Number(CRASH_MS));
}

export const shutdown = () =>
  sleep(Number(process.env.SHUTDOWN_MS ?? 0)).then(() => note("shutdown"));

function onDead({ tag }, { reason, attempts }, txn) {
  note("dead", { tag, reason, attempt: attempts, hooks: context.getStore() });
  txn.add(`${SET}/dead-${tag}`);
}

/** Every task notes its beginning, and counts its tag in its transaction. */
function define(name, handler, options) {
  const noted = (args, job, txn) => {
    const program = args.program ? spawn("sleep", ["600"], { stdio: "ignore" }).pid : undefined;
    note("begun", { tag: args.tag, attempt: job.attempt, program, hooks: context.getStore() });
    txn.add(`${SET}/${args.tag}`);
    return handler(args, job, txn);
  };
  const common = { attempts: Number(ATTEMPTS), backoffMs: 10, resultTtlMs: 600_000, onDead };
  return tasks.define(name, noted, { ...common, ...options });
}

const block = (ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
function spin() {
  for (;;);
}

/** Waits for its notice, and returns normally when the test lets it. */
async function tidy({ tag }, job) {
  while (!job.signal.aborted) await sleep(25);
  note("notice", { tag });
  while (!existsSync(`open-${tag}`)) await sleep(25);
}

const quick = define("quick", () => undefined);
define("hold", async ({ tag, next }, job, txn) => {
  if (next) {
    job.progress({ next });
    await quick.send({ tag: next }, { txn });
  }
  while (!existsSync(`open-${tag}`)) await sleep(25);
  return { é: [tag, null] };
});
define("block", ({ ms }) => void block(ms));
define("spin", spin);
define("overrun", spin, { timeoutMs: 1500 });
define("tidy", tidy);
define("tidy-late", tidy, { timeoutMs: 300, attempts: 2 });
define(
  "sleep",
  ({ tag }, { signal }) => sleep(600_000, 0, { signal }).finally(() => note("notice", { tag })),
  { timeoutMs: 300 },
);
define("uncaught", () => new Promise(() => setTimeout(crash)));
second.define("relay", ({ tag }) => sleep(500).then(() => quick.send({ tag })));
define("exit", () => process.exit(3), { attempts: 2 });
define("kill", () => process.kill(process.pid, "SIGKILL"));
define("throw", async ({ next }, _, txn) => {
  await quick.send({ tag: next }, { txn });
  throw new Error("No such address");
});
define("grow", () => void kept.push(Buffer.alloc(200 << 20, 1)));
define("exhaust", () => {
  for (;;) kept.push(new Array(1 << 20).fill(0.5));
});
define("throttle", ({ id, ms, next }) => quick.throttle(id, ms, { tag: next }));
define("cancel", ({ id }) => tasks.cancel("quick", id));
define("state", ({ id }) => tasks.state("quick", id));

// The client of 0.6.0 has no hooks.
for (const hook of tasks.aroundRun ? ["outer", "inner"] : []) {
  tasks.aroundSend(({ headers }, next) => {
    headers.via = `${headers.via ?? ""}/${hook}`;
    return next();
  });
  tasks.aroundRun(({ name, job, isOnDead }, next) => {
    const seen = `${hook} ${isOnDead ? "dead " : ""}${name}${job.headers.via ?? ""}`;
    return context.run([...(context.getStore() ?? []), seen], next);
  });
}

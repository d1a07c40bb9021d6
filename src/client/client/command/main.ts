// The command `ayder-worker`: serves an application's tasks on its own Node or Bun, until a signal ends it.

import { once } from "node:events";
import { createServer } from "node:http";
import type { Job, JobOutcome, TaskWorker } from "../mod.ts";
import { type Application, complain, exit, load, takeSignals } from "./application.ts";
import { AS_CHILD, serveParent } from "./child.ts";
import { type Options, optionsOf, USAGE } from "./options.ts";
import { Pool } from "./pool.ts";

/** npm passes on a signal that its whole process group has got. That copy is no second signal. */
const ECHO_MS = 250;

/** The lines of one reply share a write. */
function log(text: string): void {
  process.stdout.cork();
  process.stdout.write(`${new Date().toISOString()} ${text}\n`);
  queueMicrotask(() => process.stdout.uncork());
}

function logTask(job: Job, outcome: JobOutcome, ms: number, reason: string | undefined): void {
  const task = job.headers["task"] ?? "";
  const fields = {
    task,
    id: job.key?.slice(task.length + 1),
    attempt: job.attempt,
    outcome,
    ms: Math.round(ms),
    reason,
  };
  const shown = (value: string): string =>
    /^[\w./:-]+$/.test(value) ? value : JSON.stringify(value);
  log(
    Object.entries(fields)
      .flatMap(([name, value]) => (value === undefined ? [] : `${name}=${shown(`${value}`)}`))
      .join(" "),
  );
}

/** Resolves to the exit code. */
async function serve({ set, work, elapsedMs }: Application, options: Options): Promise<number> {
  const { processes, concurrency, leaseMs, untilEmpty, health } = options;
  let [code, isReady] = [0, false];
  if (health !== undefined) {
    const server = createServer((_, reply) =>
      reply.writeHead(isReady && worker.isAlive ? 200 : 503).end(),
    );
    await once(server.listen(health), "listening");
  }
  const stop = (timeoutMs: number): void => {
    pool.replaces = false;
    void worker.stop({ timeoutMs });
  };
  const announce = (): void => {
    if (!isReady) log(`ready set=${set}`);
    isReady = true;
  };
  const pool = new Pool(options, {
    onSize: (size) => {
      worker.concurrency = size;
      if (size > 0) announce();
    },
    onFailure: (message) => {
      complain(message);
      code = 1;
      stop(options.stopMs);
    },
  });
  const onSettled = (job: Job, outcome: JobOutcome, reason?: string) =>
    logTask(job, outcome, elapsedMs(job), reason);
  const worker: TaskWorker = work(
    { concurrency, leaseMs, untilEmpty, onSettled, onError: complain },
    processes ? pool.run : undefined,
  );
  let first: { readonly signal: string; readonly atMs: number } | undefined;
  takeSignals((signal) => {
    first ??= { signal, atMs: performance.now() };
    stop(signal === first.signal && performance.now() - first.atMs < ECHO_MS ? options.stopMs : 0);
  });
  if (processes) worker.concurrency = 0;
  else announce();
  await worker.done.finally(() => pool.close());
  return code;
}

async function main(args: string[]): Promise<void> {
  if (args[0] === AS_CHILD) return serveParent(Number(args[1]), args[2] ?? "");
  let options: Options | undefined;
  try {
    options = optionsOf(args);
  } catch (error) {
    complain(`${(error as Error).message}\n\n${USAGE}`);
    return exit(2);
  }
  if (options === undefined) return void process.stdout.write(USAGE);
  const application = await load(options.target);
  await exit(await serve(application, options), application);
}

// Ctrl-C also ends the reader of a pipe, and the tasks must still finish.
for (const stream of [process.stdout, process.stderr]) stream.on("error", () => undefined);
main(process.argv.slice(2)).catch((error: unknown) => {
  complain(error);
  return exit(1);
});

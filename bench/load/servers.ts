// Starts and stops the servers under measurement. Each has a free port on loopback and its own temporary directory.

import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { WorkTarget } from "../../src/tools/load/mod.ts";
import { freePorts } from "../../test/support/process/network.ts";
import { megabytesOf, threadMs } from "./proc.ts";

const READY_MS_MAX = 60_000;
const STOP_MS_MAX = 10_000;
const POLL_MS = 20;
const LOOK_MS = 2;
const BUN = process.execPath;
const ROOT = join(import.meta.dir, "../..");

/** A running server process that a benchmark has started. */
export interface RunningServer extends AsyncDisposable {
  readonly url: string;
  readonly pid: number;
  /** The server's command line, which is saved with the benchmark result. */
  readonly command: string;
}

// The running server processes, which are all killed if the benchmark is interrupted.
const children = new Set<Bun.Subprocess>();
process.on("exit", () => {
  for (const child of children) child.kill("SIGKILL");
});
for (const signal of ["SIGINT", "SIGTERM"] as const) process.on(signal, () => process.exit(1));

/** Kills a process if it still runs when the benchmark ends. */
export function killAtExit(child: Bun.Subprocess): void {
  children.add(child);
  void child.exited.then(() => children.delete(child));
}

/** Finds a free port that no outgoing connection takes while a server starts. */
export const freePort = (): number => freePorts("127.0.0.1", 1)[0]!;

// The data directory must be on a real disk: in tmpfs, a sync costs nothing.
const { BENCH_DIR = tmpdir() } = process.env;

/** The directory in which benchmarked servers keep their data: `BENCH_DIR`, or the system's temporary directory. */
export const benchDirectory: string = BENCH_DIR;

/** Creates an empty data directory for a benchmarked server, inside `benchDirectory`. */
export const scratchDirectory = (name: string): string =>
  mkdtempSync(join(benchDirectory, `ayder-bench-${name}-`));

/**
 * Starts the server process `command` and waits until `isReady` returns true. Stopping the server sends SIGTERM, then SIGKILL
 * after ten seconds, and then removes `directory`.
 */
export async function startProcess(options: {
  readonly command: readonly string[];
  readonly environment?: Readonly<Record<string, string>>;
  readonly directory: string;
  readonly isReady: () => Promise<boolean>;
  /** Longest wait for the server to become ready. Default: a minute. */
  readonly readyMsMax?: number;
}): Promise<{ readonly pid: number } & AsyncDisposable> {
  const { command, directory } = options;
  const log = join(directory, "server.log");
  const child = Bun.spawn([...command], {
    cwd: ROOT,
    env: { ...process.env, NODE_ENV: "production", ...options.environment },
    stdout: Bun.file(log),
    stderr: Bun.file(`${log}.err`),
  });
  children.add(child);
  const deadline = performance.now() + (options.readyMsMax ?? READY_MS_MAX);
  while (!(await options.isReady().catch(() => false))) {
    if (child.exitCode !== null || performance.now() > deadline) {
      child.kill("SIGKILL");
      const said = await Bun.file(`${log}.err`).text();
      throw new Error(
        `Cannot start ${command.join(" ")}: exit ${child.exitCode}: ${said.slice(-2000)}`,
      );
    }
    await Bun.sleep(POLL_MS);
  }
  const stop = async (): Promise<void> => {
    child.kill("SIGTERM");
    const killer = setTimeout(() => child.kill("SIGKILL"), STOP_MS_MAX);
    await child.exited;
    clearTimeout(killer);
    children.delete(child);
    rmSync(directory, { recursive: true, force: true });
  };
  return { pid: child.pid, [Symbol.asyncDispose]: stop };
}

async function startHttp(
  name: string,
  directory: string,
  command: readonly string[],
  port: number,
  environment: Readonly<Record<string, string>> = {},
): Promise<RunningServer> {
  const url = `http://127.0.0.1:${port}`;
  const running = await startProcess({
    command,
    directory,
    environment: { RF_DATA_DIR: join(directory, "data"), RF_LOG_LEVEL: "warn", ...environment },
    isReady: async () => (await fetch(`${url}/ready`)).ok,
  });
  console.error(`${name}: pid ${running.pid} on port ${port}`);
  const dispose = (): PromiseLike<void> => running[Symbol.asyncDispose]();
  return { url, pid: running.pid, command: command.join(" "), [Symbol.asyncDispose]: dispose };
}

/** Starts the no-op HTTP server of `noop.ts`, which stores nothing and is the baseline of benchmarks. */
export function startNoop(
  environment?: Readonly<Record<string, string>>,
  file?: string,
): Promise<RunningServer> {
  const port = freePort();
  const command = [BUN, join(import.meta.dir, "noop.ts"), "--port", String(port)];
  if (file !== undefined) command.push("--file", file);
  return startHttp("noop", scratchDirectory("noop"), command, port, environment);
}

/** Starts an Ayder node. @param binary The compiled program. Default: runs the sources. @param environment The node's settings. */
export function startAyder(
  binary: string | undefined,
  environment?: Readonly<Record<string, string>>,
  dataDir?: string,
): Promise<RunningServer> {
  const port = freePort();
  const directory = scratchDirectory("ayder");
  const program = binary === undefined ? [BUN, join(ROOT, "src/main.ts")] : [binary];
  const command = [
    ...program,
    "--port",
    String(port),
    "--data",
    dataDir ?? join(directory, "data"),
  ];
  return startHttp("ayder", directory, command, port, environment);
}

/** How long a node took to start, and its memory use afterwards. */
export interface TimedStart {
  readonly readyMs: number;
  /** CPU time of the main thread until then. */
  readonly mainThreadMs: number;
  readonly privateMB: number;
}

/** Measures a node's startup: runs the binary on `directory`, waits until `/ready` returns 200, and kills the node. */
export async function timeStart(binary: string, directory: string): Promise<TimedStart> {
  const url = `http://127.0.0.1:${freePort()}`;
  const command = [binary, "--port", new URL(url).port, "--data", directory];
  const startedMs = performance.now();
  const child = Bun.spawn(command, { stdout: "ignore", stderr: "ignore" });
  try {
    const isReady = (): Promise<boolean> => fetch(`${url}/ready`).then(({ ok }) => ok);
    while (!(await isReady().catch(() => false))) {
      if (performance.now() - startedMs > READY_MS_MAX)
        throw new Error(`The node is not ready after ${READY_MS_MAX} ms`);
      await Bun.sleep(LOOK_MS);
    }
    const readyMs = performance.now() - startedMs;
    return {
      readyMs,
      mainThreadMs: threadMs(child.pid),
      privateMB: megabytesOf(child.pid, "RssAnon"),
    };
  } finally {
    child.kill("SIGKILL");
    await child.exited;
  }
}

/** Creates the topic of `target` if it does not exist. */
export async function createTopic(
  url: string,
  target: Pick<WorkTarget, "topic" | "token">,
  mode: "sealed" | "rocket" = "sealed",
): Promise<void> {
  const reply = await fetch(`${url}/broker/topics`, {
    method: "POST",
    headers: { authorization: `Bearer ${target.token}` },
    body: JSON.stringify({ name: target.topic, partitions: 8, mode }),
  });
  if (!reply.ok && reply.status !== 409) {
    throw new Error(
      `Cannot create the topic ${target.topic}: ${reply.status} ${await reply.text()}`,
    );
  }
}

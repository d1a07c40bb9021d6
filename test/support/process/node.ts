// Runs a node as a process on a free port: the compiled binary if it exists, otherwise the sources. `AYDER_BINARY` selects
// another file.

import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { assertMayStartNodes } from "../../tiers.ts";
import { singleNodeThreads } from "./http-threads.ts";

const ROOT = join(import.meta.dir, "../../..");
/** Below the time limit of a test, so that a hung command names itself. */
const COMMAND_MS_MAX = 150_000;
const START_MS_MAX = 90_000;
const EXIT_MS_MAX = 30_000;
/** The pause between two checks of a condition is a tenth of the time waited so far, within these limits. */
const POLL_MS_MIN = 10;
const POLL_MS_MAX = 100;
// `NODE_LINES=1` prints the last log lines of every node.
const { NODE_LINES } = process.env;
const showsLines = NODE_LINES === "1";
/** Number of a test node's latest log lines that are kept in memory. */
const LINES_KEPT = 2000;

/** The fields of a node's JSON log line that tests read. */
export interface LogLine {
  readonly event?: string;
  /** Why the node exited, in a fatal log line: a key of `EXIT_CODES`. */
  readonly reason?: string;
  readonly message?: string;
  /** The URL of the node, in a `started` log line. */
  readonly url?: string;
  /** The raw text of a log line that is not JSON. */
  readonly text?: string;
}

export interface Exit {
  readonly code: number | null;
  readonly signal: NodeJS.Signals | number | null;
}

export interface NodeOptions {
  /** HTTP port of the node. Default: a free port. */
  readonly port?: number;
  readonly dataDir: string;
  /** Environment variables of the node. From the test process, it inherits only paths and `RF_HTTP_THREADS`. */
  readonly env?: Readonly<Record<string, string>>;
  readonly args?: readonly string[];
  /** A command that wraps the node's program, such as `strace`. */
  readonly wrapper?: readonly string[];
  /** An executable to run as the node instead of the program under test. */
  readonly program?: readonly string[];
}

/** A started node process, whether it serves requests or not. */
export interface NodeProcess extends AsyncDisposable {
  readonly pid: number;
  /**
   * The node's newest `LINES_KEPT` log lines, oldest first. The test may receive an HTTP reply before a line that the node logged
   * earlier, so wait for an expected line with the method `line`.
   */
  readonly lines: readonly LogLine[];
  /** Number of log lines so far, except warnings about a slow event loop: a busy machine causes many of them. */
  readonly lineCount: () => number;
  readonly exited: Promise<Exit>;
  readonly isAlive: () => boolean;
  /** Sends a signal to the node's process and waits, with a time limit, until the process has exited. */
  readonly kill: (signal: "SIGKILL" | "SIGTERM" | "SIGINT") => Promise<Exit>;
  /** Waits, with a time limit, until the node has logged a line with this event name. */
  readonly line: (event: string) => Promise<LogLine>;
}

/** A started node process that is ready to serve requests. */
export interface RunningNode extends NodeProcess {
  readonly url: string;
  /** Milliseconds from the start of the node's process until `/ready` succeeded. */
  readonly readyMs: number;
}

/** Settings with the smallest possible segments, so that a little data is enough to fill, index and merge them. */
export const SMALL_SEGMENTS: Readonly<Record<string, string>> = {
  RF_SEGMENT_BYTES: "1048576",
  RF_BODY_BYTES_MAX: "524288",
  RF_RECORD_BYTES_MAX: "262144",
};

/** The program under test and its first arguments. */
export const program: readonly string[] = (() => {
  const { AYDER_BINARY: chosen } = process.env;
  if (chosen !== undefined && chosen !== "") return [chosen];
  const built = join(ROOT, `dist/ayder-${process.platform}-${process.arch}`);
  return existsSync(built) ? [built] : [process.execPath, join(ROOT, "src/main.ts")];
})();

/** Starts a node without waiting until it serves requests, for tests of failed starts and of kills during startup. */
export function spawnNode(options: NodeOptions): NodeProcess {
  assertMayStartNodes();
  const { PATH = "", HOME = "/", TMPDIR = "/tmp" } = process.env;
  const { dataDir, env = {}, args = [], wrapper = [], port = 0 } = options;
  const child = Bun.spawn(
    [
      ...wrapper,
      ...(options.program ?? program),
      "--port",
      String(port),
      "--data",
      dataDir,
      ...args,
    ],
    {
      cwd: ROOT,
      env: { PATH, HOME, TMPDIR, NODE_ENV: "production", ...singleNodeThreads(), ...env },
      stdin: "ignore",
      stdout: "ignore",
      stderr: "pipe",
    },
  );
  const lines: LogLine[] = [];
  let count = 0;
  const read = readLines(child.stderr, (text) => {
    if (!text.includes('"slow_turn"')) count += 1;
    lines.push(parseLine(text));
    if (lines.length > LINES_KEPT) lines.shift();
  });
  const exited = child.exited.then(async () => {
    await read;
    return { code: child.exitCode, signal: child.signalCode };
  });
  const isAlive = (): boolean => child.exitCode === null && child.signalCode === null;
  const kill = async (signal: "SIGKILL" | "SIGTERM" | "SIGINT"): Promise<Exit> => {
    child.kill(signal);
    return await within(EXIT_MS_MAX, `process ${child.pid} ends after ${signal}`, exited);
  };
  return {
    pid: child.pid,
    lines,
    lineCount: () => count,
    exited,
    isAlive,
    kill,
    line: (event) =>
      waitUntil(
        `a line ${event}`,
        () => {
          const found = lines.find((line) => line.event === event);
          if (found === undefined && !isAlive()) {
            throw new Error(`The node ended before ${event}: ${JSON.stringify(lines.slice(-5))}`);
          }
          return found;
        },
        START_MS_MAX,
      ),
    [Symbol.asyncDispose]: async () => {
      if (isAlive()) child.kill("SIGKILL");
      const exit = await exited;
      // A test sees only a broken connection of a node that ends by itself.
      const hasFailed = exit.code !== 0 && exit.signal !== "SIGKILL";
      if (showsLines || (hasFailed && lines.some(({ event }) => event === "started")))
        console.log(`Node ${child.pid} ended:`, JSON.stringify([exit, ...lines.slice(-8)]));
    },
  };
}

/** Starts a node and waits, with a time limit, until it is ready. */
export async function startNode(options: NodeOptions): Promise<RunningNode> {
  const started = performance.now();
  const node = spawnNode(options);
  try {
    const url = (await node.line("started")).url ?? "";
    const isReady = async (): Promise<boolean> => {
      if (!node.isAlive()) throw new Error(`The node ended: ${JSON.stringify(node.lines.at(-1))}`);
      return (await fetch(`${url}/ready`).catch(() => undefined))?.ok === true;
    };
    await waitUntil("the node is ready", isReady, START_MS_MAX);
    return { ...node, url, readyMs: performance.now() - started };
  } catch (error) {
    await node[Symbol.asyncDispose]();
    throw error;
  }
}

/** Starts a node that must fail to start. Returns its exit status and log lines. */
export async function refusedStart(
  options: NodeOptions,
): Promise<Exit & { readonly lines: readonly LogLine[]; readonly fatal: LogLine | undefined }> {
  await using node = spawnNode(options);
  const exit = await within(START_MS_MAX, "the node refuses to start", node.exited);
  return { ...exit, lines: node.lines, fatal: node.lines.find((line) => line.event === "fatal") };
}

/**
 * Runs an `ayder` command until it exits. With `env`, the command inherits only PATH. `output` is stdout and stderr.
 * @throws Error with the command and its output, after killing a command that takes longer than `boundMs`.
 */
export async function runCommand(
  args: readonly string[],
  {
    env,
    wrapper = [],
    program: chosen = program,
    boundMs = COMMAND_MS_MAX,
  }: Pick<NodeOptions, "env" | "wrapper" | "program"> & { readonly boundMs?: number } = {},
): Promise<Readonly<Record<"out" | "err" | "output", string>> & { readonly code: number }> {
  const { PATH = "" } = process.env;
  const child = Bun.spawn([...wrapper, ...chosen, ...args], {
    cwd: ROOT,
    stdout: "pipe",
    stderr: "pipe",
    ...(env !== undefined && { env: { ...env, PATH } }),
  });
  const ended = Promise.all([child.stdout.text(), child.stderr.text(), child.exited]);
  try {
    const [out, err, code] = await within(boundMs, `ayder ${args.join(" ")} exits`, ended);
    return { code, out, err, output: out + err };
  } catch (error) {
    child.kill("SIGKILL");
    // A child of the command may keep its output open.
    const [out = "", err = ""] = await Promise.race([ended, Bun.sleep(1000).then(() => [])]);
    throw new Error(`${(error as Error).message}. Its output ends: ${(out + err).slice(-2000)}`);
  }
}

/**
 * Calls `ask` repeatedly until it returns a value other than undefined or false.
 * @throws Error that names `what` after `boundMs`.
 */
export async function waitUntil<T>(
  what: string,
  ask: () => T | undefined | Promise<T | undefined>,
  boundMs = 120_000,
): Promise<T> {
  const startMs = performance.now();
  for (;;) {
    const answer = await ask();
    if (answer !== undefined && answer !== false) return answer;
    const waitedMs = performance.now() - startMs;
    if (waitedMs > boundMs) throw new Error(`Waited ${boundMs} ms in vain until ${what}`);
    await Bun.sleep(Math.min(POLL_MS_MAX, Math.max(POLL_MS_MIN, waitedMs / 10)));
  }
}

/** Waits for a promise with a time limit. */
export async function within<T>(boundMs: number, what: string, promise: Promise<T>): Promise<T> {
  let timer: Timer | undefined;
  const late = new Promise<never>((_, reject) => {
    timer = setTimeout(
      () => reject(new Error(`Waited ${boundMs} ms in vain until ${what}`)),
      boundMs,
    );
  });
  try {
    return await Promise.race([promise, late]);
  } finally {
    clearTimeout(timer);
  }
}

async function readLines(
  stream: ReadableStream<Uint8Array>,
  take: (text: string) => void,
): Promise<void> {
  const decoder = new TextDecoder();
  let rest = "";
  for await (const piece of stream) {
    const parts = (rest + decoder.decode(piece, { stream: true })).split("\n");
    rest = parts.pop() ?? "";
    for (const part of parts) take(part);
  }
  if (rest !== "") take(rest);
}

function parseLine(text: string): LogLine {
  try {
    return JSON.parse(text) as LogLine;
  } catch {
    return { text };
  }
}

/** CPU time of a process, in seconds. */
export function cpuSeconds(pid: number): number {
  // After the process name in brackets, user and system time are fields 14 and 15, in hundredths of a second.
  const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1]?.split(" ") ?? [];
  return (Number(fields[11]) + Number(fields[12])) / 100;
}

// A node as a child process that can be killed and restarted. It always ends with this process: the kernel closes the pipe
// to its standard input, and RF_STOP_WITH_STDIN=1 makes the node stop then.

import { waitUntil } from "./patience.ts";

const START_MS_MAX = 30_000;
const ASK_MS_MAX = 1000;
/** Number of log lines that are kept, to report why the node ended. */
const LINES_KEPT = 50;
const LINE_CHARS_MAX = 2000;

/** How a node is started. */
export interface NodeSettings {
  /** The executable with its first arguments. */
  readonly program: readonly string[];
  /** The complete environment, including settings. */
  readonly env: Readonly<Record<string, string>>;
  readonly dataDir: string;
}

/** Kills the remaining nodes when this process exits, because an interrupted test cannot dispose of them. */
const running = new Set<Bun.Subprocess<"pipe", "ignore", "pipe">>();
process.on("exit", () => {
  for (const child of running) child.kill("SIGKILL");
});

/** One process of a node, from start to exit. */
export class NodeProcess implements AsyncDisposable {
  readonly #child: Bun.Subprocess<"pipe", "ignore", "pipe">;
  readonly #lines: string[] = [];
  #url: string | undefined;
  /** Resolves when the process has exited. */
  readonly exited: Promise<void>;

  constructor({ program, env, dataDir }: NodeSettings) {
    this.#child = Bun.spawn([...program, "--data", dataDir], {
      env: { ...env, RF_STOP_WITH_STDIN: "1" },
      stdin: "pipe",
      stdout: "ignore",
      stderr: "pipe",
    });
    running.add(this.#child);
    const read = this.#read();
    this.exited = this.#child.exited.then(async () => {
      running.delete(this.#child);
      await read;
    });
  }

  get pid(): number {
    return this.#child.pid;
  }

  /** Base URL of the node's HTTP address; undefined until the node has logged that it is started. */
  get url(): string | undefined {
    return this.#url;
  }

  get isAlive(): boolean {
    return this.#child.exitCode === null && this.#child.signalCode === null;
  }

  /** The log line that best explains why the node ended. */
  get lastWords(): string {
    return this.#lines.find((line) => line.includes('"fatal"')) ?? this.#lines.at(-1) ?? "nothing";
  }

  /** Kills the node's process with SIGKILL. */
  kill(): void {
    this.#child.kill("SIGKILL");
  }

  /** Waits until `/ready` reports that the node is ready. Returns its base URL. */
  async ready(signal: AbortSignal): Promise<string> {
    return await waitUntil(
      "a node is ready",
      async () => {
        if (!this.isAlive)
          throw new Error(
            `The node ended before it was ready. Its last log line: ${this.lastWords}`,
          );
        if (this.#url === undefined) return undefined;
        const reply = await fetch(`${this.#url}/ready`, {
          // Use a new connection: a kept-alive one may lead to a process that has ended.
          keepalive: false,
          signal: AbortSignal.timeout(ASK_MS_MAX),
        }).catch(() => undefined);
        return reply?.ok === true && this.#url;
      },
      { boundMs: START_MS_MAX, signal },
    );
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.kill();
    await this.exited;
  }

  async #read(): Promise<void> {
    const decoder = new TextDecoder();
    let rest = "";
    for await (const piece of this.#child.stderr) {
      const parts = (rest + decoder.decode(piece, { stream: true })).split("\n");
      rest = (parts.pop() ?? "").slice(0, LINE_CHARS_MAX);
      for (const part of parts) this.#take(part);
    }
    if (rest !== "") this.#take(rest);
  }

  #take(line: string): void {
    this.#lines.push(line.slice(0, LINE_CHARS_MAX));
    if (this.#lines.length > LINES_KEPT) this.#lines.shift();
    if (!line.includes('"event":"started"')) return;
    try {
      const { url } = JSON.parse(line) as { readonly url?: unknown };
      if (typeof url === "string") this.#url = url;
    } catch {
      // The line is not from an Ayder node: another program was specified, and it will never become ready.
    }
  }
}

/** Starts a node and returns at once. */
export const startNode = (settings: NodeSettings): NodeProcess => new NodeProcess(settings);

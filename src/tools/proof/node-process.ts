// A node as a child process that can be killed and restarted. It always ends with this process: the kernel closes the pipe
// to its standard input, and RF_STOP_WITH_STDIN=1 makes the node stop then.

import { waitUntil } from "./patience.ts";

const START_MS_MAX = 30_000;
const ASK_MS_MAX = 1000;
/** Number of a node's latest log lines that are kept, to report why its process exited. */
const LINES_KEPT = 50;
const LINE_CHARS_MAX = 2000;

/** The settings for starting a node as a child process. */
export interface NodeSettings {
  /** The node's executable with its first arguments. */
  readonly program: readonly string[];
  /** All environment variables of the node's process, including its Ayder settings. */
  readonly env: Readonly<Record<string, string>>;
  readonly dataDir: string;
}

/** The node processes that are still running. They are killed when this process exits: an interrupted test cannot dispose of them. */
const running = new Set<Bun.Subprocess<"pipe", "ignore", "pipe">>();
process.on("exit", () => {
  for (const child of running) child.kill("SIGKILL");
});

/** One process of a node, from start to exit. */
export class NodeProcess implements AsyncDisposable {
  readonly #child: Bun.Subprocess<"pipe", "ignore", "pipe">;
  readonly #lines: string[] = [];
  #url: string | undefined;
  /** Resolves when the node's process has exited. */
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
          // Use a new connection: a keep-alive connection may still lead to a node process that has exited.
          keepalive: false,
          proxy: false,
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
      // The log line is not from an Ayder node: the user specified another program, which will never become ready.
    }
  }
}

/** Starts a node as a child process, without waiting until it is ready. */
export const startNode = (settings: NodeSettings): NodeProcess => new NodeProcess(settings);

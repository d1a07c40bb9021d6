// Runs each client library in a process of its own, so that one scenario judges all of them. A driver reads a `Command` per
// line and runs all of them at once. It prints lines with the `id` of a command and an `item`, its `result` or its `error`.

import { join } from "node:path";
import { createInterface } from "node:readline";
import { Readable } from "node:stream";
import { isAvailable } from "../available.ts";
import { waitUntil } from "../process/node.ts";

/** The settings of a client. Commands with equal settings share a client. */
export interface Settings {
  readonly nodes: readonly string[];
  readonly token: string;
  readonly timeoutMs: number;
  readonly silenceMs: number;
}

/**
 * What a driver does. `name` is the topic, or the namespace of keys. Values are numbers. Handlers report each value as an
 * item, wait for a permit, and add it to `NAME/sum`, and 1 to `NAME/javascript` or `NAME/python`.
 */
export type Action = {
  readonly name: string;
} /** Has all values under way at once. Returns their offsets. */ & (
  | { readonly op: "produce"; readonly values: readonly number[] }
  /** Appends the value and adds it to `NAME/sum`, in one transaction. */
  | { readonly op: "transact"; readonly value: number }
  /** Adds to `NAME/sum`, and returns the sum. */
  | { readonly op: "add"; readonly value: number }
  /** Sets `NAME/key` if it has no value, and returns its version. */
  | { readonly op: "claim" }
  | { readonly op: "deleteTopic" }
  /** Reports `count` values of records, or of changed keys. */
  | { readonly op: "tail"; readonly count: number; readonly from: "earliest" | "latest" }
  | { readonly op: "watch"; readonly count: number }
  /** Runs in the group `g` until `stop`. A worker rejects a negative job, and acknowledges 0 without a transaction. */
  | { readonly op: "work" | "consume"; readonly leaseMs?: number; readonly permits?: number }
  | { readonly op: "allow"; readonly permits: number }
  | { readonly op: "stop" }
);

/** One line of a driver's input. */
export type Command = Action & { readonly id: number; readonly settings: Settings };

/** The exception of a client. Any other has only a `message`. */
export interface Failure {
  readonly message: string;
  readonly code?: string;
  readonly status?: number;
  readonly isRetriable?: boolean;
  readonly isOutcomeUnknown?: boolean;
}

/** How a command has ended. */
export interface Outcome {
  readonly result?: unknown;
  readonly error?: Failure;
}

/** A command that has begun. */
export interface Running {
  readonly items: number[];
  readonly ended: Promise<Outcome>;
  /** Waits for so many items. @throws Error if the command ends before. */
  readonly has: (count: number) => Promise<unknown>;
}

/** A client library, and how to start its driver. */
export interface Library {
  readonly title: string;
  readonly isAvailable: boolean;
  readonly command: readonly string[];
}

const { AYDER_PYTHON: python = "" } = process.env;
const hasPython = isAvailable(
  "AYDER_PYTHON, a Python with httptools and certifi",
  Bun.which(python) !== null && Bun.spawnSync([python, "-c", "import certifi, httptools"]).success,
);

export const JAVASCRIPT: Library = {
  title: "JavaScript",
  isAvailable: true,
  command: [process.execPath, join(import.meta.dir, "driver.ts")],
};
export const PYTHON: readonly Library[] = ["Ayder", "AsyncAyder"].map((name) => ({
  title: `Python's ${name}`,
  isAvailable: hasPython,
  command: [python, join(import.meta.dir, "driver.py"), name],
}));

/** The process of a driver. Disposing kills it with SIGKILL. */
export class Driver implements AsyncDisposable {
  readonly #child: Bun.Subprocess<"pipe", "pipe", "inherit">;
  readonly #commands: { readonly items: number[]; readonly end: (how: Outcome) => void }[] = [];

  constructor({ command }: Library) {
    const PYTHONPATH = join(import.meta.dir, "../../../clients/python/src");
    this.#child = Bun.spawn([...command], {
      env: { ...process.env, PYTHONPATH },
      stdio: ["pipe", "pipe", "inherit"],
    });
    createInterface(Readable.from(this.#child.stdout))
      .on("line", (line) => {
        const { id, item, ...outcome } = JSON.parse(line);
        if (item === undefined) this.#commands[id]?.end(outcome);
        else this.#commands[id]?.items.push(item);
      })
      .on("close", () => {
        for (const { end } of this.#commands) end({ error: { message: "The driver has ended" } });
      });
  }

  /** A client. Unless a scenario says otherwise, it is so patient that a busy machine changes nothing. */
  client(nodes: readonly string[], more: Partial<Settings> = {}): Client {
    const settings = { nodes, token: "dev", timeoutMs: 120_000, silenceMs: 60_000, ...more };
    const start = (action: Action): Running => this.#start(action, settings);
    return {
      start,
      async call(action) {
        const { result, error } = await start(action).ended;
        if (error !== undefined) throw new Error(`${action.op} failed: ${JSON.stringify(error)}`);
        return result;
      },
      failure: async (action) => (await start(action).ended).error,
    };
  }

  #start(action: Action, settings: Settings): Running {
    const items: number[] = [];
    const { promise: ended, resolve: end } = Promise.withResolvers<Outcome>();
    const id = this.#commands.push({ items, end }) - 1;
    this.#child.stdin.write(`${JSON.stringify({ ...action, id, settings })}\n`);
    void this.#child.stdin.flush();
    const has = (count: number) =>
      waitUntil(`${action.op} of ${action.name} has ${count} items`, () => {
        if (items.length < count && Bun.peek.status(ended) !== "pending")
          throw new Error(`${action.op} has ended: ${JSON.stringify(Bun.peek(ended))}`);
        return items.length >= count;
      });
    return { items, ended, has };
  }

  async [Symbol.asyncDispose](): Promise<void> {
    this.#child.kill("SIGKILL");
    await this.#child.exited;
  }
}

/** A client in a driver. */
export interface Client {
  readonly start: (action: Action) => Running;
  /** Returns the result of an action. @throws Error if it fails. */
  readonly call: (action: Action) => Promise<unknown>;
  /** Returns the error of an action; undefined if it succeeds. */
  readonly failure: (action: Action) => Promise<Failure | undefined>;
}

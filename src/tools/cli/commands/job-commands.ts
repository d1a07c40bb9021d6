// Runs the command of `ayder queue work` for single jobs. Each run has its own process group, so that Ctrl-C in a terminal
// reaches only the worker, and so that the worker can end a command together with its children.

import { isUtf8 } from "node:buffer";
import { FatalError } from "../../../base/lib/fatal.ts";
import type { Job } from "../../../client/mod.ts";

/** The time between SIGTERM and SIGKILL for a command that must end. */
export const GRACE_MS = 5000;
/** What a node keeps of a stack trace, and the most of its first line. */
const REASON_CHARS_MAX = 4000;
const SUMMARY_CHARS_MAX = 200;
/** How much of the end of standard error is kept: enough for a reason in any script. */
const TAIL_BYTES = 4 * REASON_CHARS_MAX;
/** How long standard error may stay open after the command has ended: a background child can hold it. */
const DRAIN_MS = 100;
/** The exit statuses of `env` for a program that it cannot start. */
const NOT_STARTED = [126, 127];
/** `DRAIN_MS` for those statuses, whose last line decides whether the job has spent an attempt. */
const NOT_STARTED_DRAIN_MS = 5000;

/** The runs of one command. */
export class JobCommands implements Disposable {
  readonly #command: readonly string[];
  readonly #program: string;
  readonly #children = new Set<Bun.Subprocess>();
  readonly #readers = new Set<{ cancel(): Promise<void> }>();

  /** @param command Words like `NAME=value` before the program set variables. */
  constructor(command: readonly string[]) {
    this.#command = command;
    this.#program = command.find((word) => !word.includes("=")) ?? "";
    if (this.#program === command[0] && !this.#program.startsWith("-") && !Bun.which(this.#program))
      throw this.#cannotStart("there is no such program, or it is not executable");
  }

  /** Returns why the command failed; undefined on success. Throws `FatalError` when it cannot start. */
  async run(job: Job): Promise<string | undefined> {
    const child = this.#start(job);
    this.#children.add(child);
    job.signal.addEventListener("abort", () => {
      const mustEnd = job.timeoutMs !== undefined || job.signal.reason?.code === "cancelled";
      if (!mustEnd || !this.#children.has(child)) return;
      signalGroup(child, "SIGTERM");
      setTimeout(() => this.#children.has(child) && signalGroup(child, "SIGKILL"), GRACE_MS);
    });
    let tail = Buffer.alloc(0);
    let written: Promise<unknown> | undefined;
    const reading = this.#read(child.stderr, async (piece) => {
      tail = Buffer.concat([tail, piece]).subarray(-TAIL_BYTES);
      written = new Promise((resolve) => process.stderr.write(piece, resolve));
      // The complaint of `env` comes in pieces, and must be read even while the worker's standard error is full.
      if (tail.length === TAIL_BYTES) await written;
    });
    const code = await child.exited;
    this.#children.delete(child);
    await Promise.race([reading.then(() => written), Bun.sleep(DRAIN_MS)]);
    if (code === 0) return undefined;
    if (NOT_STARTED.includes(code)) await Promise.race([reading, Bun.sleep(NOT_STARTED_DRAIN_MS)]);
    const text = tail.toString().trim();
    const last = text.slice(text.lastIndexOf("\n") + 1);
    // Depending on the locale, `env` escapes the other characters of the name.
    const isNamed = this.#program.split(/[^\w./-]+/).every((part) => last.includes(part));
    if (NOT_STARTED.includes(code) && last.startsWith("env: ") && isNamed)
      throw this.#cannotStart(last.slice(last.lastIndexOf(": ") + 2));
    return reasonOf(`exit status ${code}${last === "" ? "" : `: ${last}`}`, text);
  }

  /** Sends a signal to the running commands and their children. */
  signal(name: NodeJS.Signals): void {
    for (const child of this.#children) signalGroup(child, name);
  }

  [Symbol.dispose](): void {
    for (const reader of this.#readers) void reader.cancel();
  }

  #start(job: Job): Bun.Subprocess<Uint8Array, "inherit", "pipe"> {
    try {
      return Bun.spawn(["env", ...variablesOf(job), ...this.#command], {
        stdin: job.bytes,
        stdout: "inherit",
        stderr: "pipe",
        detached: true,
      });
    } catch (error) {
      throw this.#cannotStart((error as Error).message);
    }
  }

  async #read(stream: ReadableStream<Uint8Array>, take: (piece: Uint8Array) => Promise<void>) {
    const reader = stream.getReader();
    this.#readers.add(reader);
    for (let next = await reader.read(); !next.done; next = await reader.read())
      await take(next.value);
    this.#readers.delete(reader);
  }

  #cannotStart(why: string): FatalError {
    return new FatalError("invalid_arguments", `Cannot start ${this.#program}: ${why}`);
  }
}

/** The first line is a summary, and becomes the reason. The last whole lines of `text` that fit follow it. */
function reasonOf(summary: string, text: string): string {
  const first = summary.slice(0, SUMMARY_CHARS_MAX).toWellFormed();
  if (first === summary && !text.includes("\n")) return first;
  const from = text.length - (REASON_CHARS_MAX - first.length - 1);
  const start = from <= 0 ? 0 : text.indexOf("\n", from - 1) + 1 || from;
  return `${first}\n${text.slice(start).toWellFormed()}`;
}

function signalGroup({ pid }: Bun.Subprocess, name: NodeJS.Signals): void {
  try {
    process.kill(-pid, name);
  } catch {
    // The group has just ended.
  }
}

function variablesOf({ partition, offset, attempt, keyBytes }: Job): readonly string[] {
  const all = [
    `AYDER_PARTITION=${partition}`,
    `AYDER_OFFSET=${offset}`,
    `AYDER_ATTEMPT=${attempt}`,
  ];
  if (keyBytes === undefined) return all;
  all.push(`AYDER_KEY_B64=${keyBytes.toBase64()}`);
  // A variable ends at the first NUL.
  if (isUtf8(keyBytes) && !keyBytes.includes(0)) all.push(`AYDER_KEY=${Buffer.from(keyBytes)}`);
  return all;
}

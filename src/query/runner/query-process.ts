// A process that runs queries, as the node sees it. It gets no environment, no token and no open file of the node.

import { readdirSync } from "node:fs";
import { setPriority } from "node:os";
import type { ReadableStreamDefaultReader } from "node:stream/web";
import { QUERY_PROCESS_COMMAND } from "../../base/model/query-process.ts";
import { privateBytes } from "./memory-budget.ts";
import {
  type Instruction,
  type Message,
  MessageReader,
  MessageWriter,
  type Question,
} from "./messages.ts";
import { type ProcessorTime, processorTimeOf, waitedShare } from "./processor-time.ts";

/** Makes Bun end a query process when its parent, the node, ends, even in the middle of a computation. */
const ENVIRONMENT = { BUN_FEATURE_FLAG_NO_ORPHANS: "1" };

/** The nice value of a long-running query process. The node, at 0, gets ten times as much CPU time. */
const LOW_PRIORITY = 10;

/** A killed process usually gives its memory back within so many milliseconds. */
const EXIT_MS = 20;

const ignore = (): void => undefined;

/** The node's handle for one child process that runs queries, one request at a time. */
export class QueryProcess {
  readonly #child: Bun.Subprocess<"pipe", "pipe", "ignore">;
  readonly #replies: ReadableStreamDefaultReader<Uint8Array>;
  readonly #reader = new MessageReader<Question>();
  readonly #writer = new MessageWriter<Instruction>();
  /** Whether the query process was killed or has exited by itself. */
  hasEnded = false;
  /** Whether the CPU priority of the query process was lowered. */
  isSlow = false;
  #killedMs = Infinity;
  #whenSlowed: ProcessorTime | undefined;

  /** @param program The command line that starts this program. The query process is started with it. */
  constructor(program: readonly string[], libraryPath: string | undefined, onExit: () => void) {
    this.#child = Bun.spawn([...program, QUERY_PROCESS_COMMAND], {
      cwd: "/",
      env: { ...ENVIRONMENT, LD_LIBRARY_PATH: libraryPath },
      stdin: "pipe",
      stdout: "pipe",
      stderr: "ignore",
      onExit: () => {
        this.hasEnded = true;
        onExit();
      },
    });
    // A running query process must not keep the node from exiting.
    this.#child.unref();
    this.#replies = this.#child.stdout.getReader();
  }

  /** The buffer for the body of the next message to the query process. */
  get body(): MessageWriter<Instruction>["bytes"] {
    return this.#writer.bytes;
  }

  /** Bytes of private memory of the query process; 0 when the process has ended. */
  get memoryBytes(): number {
    return this.hasEnded ? 0 : privateBytes(this.#child.pid);
  }

  /** The memory of a killed process that is slow to exit. It needs a turn for that, which takes long at a low priority. */
  get lingeringBytes(): number {
    return performance.now() > this.#killedMs + EXIT_MS ? privateBytes(this.#child.pid) : 0;
  }

  /** The share of its time at a low priority for which the process has waited for a processor; 0 if that is unknown. */
  get waitedShare(): number {
    const now = this.#whenSlowed && processorTimeOf(this.#child.pid);
    return this.#whenSlowed && now ? waitedShare(this.#whenSlowed, now) : 0;
  }

  /** Lowers the CPU priority of the query process below that of the node. This cannot be undone. */
  slowDown(): void {
    if (this.isSlow || this.hasEnded) return;
    this.isSlow = true;
    this.#whenSlowed = processorTimeOf(this.#child.pid);
    try {
      // On Linux each thread has its own CPU priority, so set it for all threads. New threads inherit the priority of their creator.
      for (const thread of readdirSync(`/proc/${this.#child.pid}/task`))
        setPriority(Number(thread), LOW_PRIORITY);
    } catch {
      // The query process or one of its threads has just ended, so its priority no longer matters.
    }
  }

  /** The exit code or signal with which the query process ended, for a log message. */
  async ending(): Promise<{ readonly code: number | null; readonly signal: string | null }> {
    await this.#child.exited;
    // `onExit` can come later, when the next statement would already have this process.
    this.hasEnded = true;
    const { exitCode, signalCode } = this.#child;
    return { code: exitCode, signal: signalCode === null ? null : String(signalCode) };
  }

  /** Sends a message to the query process without waiting for an answer. */
  send(instruction: Instruction): void {
    const { stdin } = this.#child;
    try {
      for (const sent of [stdin.write(this.#writer.end(instruction)), stdin.flush()])
        if (sent instanceof Promise) sent.catch(ignore);
    } catch {
      // Ignore the failed write: the query process has ended, which `ask` will notice.
    }
  }

  /** Waits until the query process has started. Returns false if it could not start. */
  async hasStarted(): Promise<boolean> {
    return (await this.#next()) !== undefined;
  }

  /** Sends a message to the query process and waits for its next message. Undefined: the process has ended. */
  async ask(instruction: Instruction): Promise<Message<Question> | undefined> {
    this.send(instruction);
    return await this.#next();
  }

  async #next(): Promise<Message<Question> | undefined> {
    for (;;) {
      const { done, value } = await this.#replies.read();
      if (done) return undefined;
      this.#reader.add(value);
      const message = this.#reader.take();
      if (message !== undefined) return message;
    }
  }

  /** Kills the query process at once. */
  kill(): void {
    this.hasEnded = true;
    this.#killedMs = Math.min(this.#killedMs, performance.now());
    this.#child.kill("SIGKILL");
  }
}

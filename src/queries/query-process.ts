// A process that runs queries, as the node sees it. It gets no environment, no token and no open file of the node.

import { readdirSync, readFileSync } from "node:fs";
import { setPriority } from "node:os";
import type { ReadableStreamDefaultReader } from "node:stream/web";
import {
  type Instruction,
  type Message,
  MessageReader,
  MessageWriter,
  type Question,
} from "./messages.ts";

/** The command of the program that starts such a process. It is for the node only. */
export const QUERY_PROCESS_COMMAND = "run-queries";

/** Makes Bun end the process when its parent process ends, even if it is computing. */
const ENVIRONMENT = { BUN_FEATURE_FLAG_NO_ORPHANS: "1" };

/** Priority of a process that takes long. The node has 0, and the kernel gives it ten times as much processor time. */
const LOW_PRIORITY = 10;

const ignore = (): void => undefined;

/** One process. It runs one request at a time. */
export class QueryProcess {
  readonly #child: Bun.Subprocess<"pipe", "pipe", "ignore">;
  readonly #replies: ReadableStreamDefaultReader<Uint8Array>;
  readonly #reader = new MessageReader<Question>();
  readonly #writer = new MessageWriter<Instruction>();
  /** Whether the process was killed or has ended by itself. */
  hasEnded = false;
  /** Whether the process has a low priority. */
  isSlow = false;

  /** @param program The command line of this program. */
  constructor(program: readonly string[]) {
    this.#child = Bun.spawn([...program, QUERY_PROCESS_COMMAND], {
      cwd: "/",
      env: ENVIRONMENT,
      stdin: "pipe",
      stdout: "pipe",
      stderr: "ignore",
      onExit: () => {
        this.hasEnded = true;
      },
    });
    // The node may stop while it runs.
    this.#child.unref();
    this.#replies = this.#child.stdout.getReader();
  }

  /** The body of the next instruction. */
  get body(): MessageWriter<Instruction>["bytes"] {
    return this.#writer.bytes;
  }

  /** Bytes of memory that the process has for itself; 0 when it has ended. */
  get memoryBytes(): number {
    try {
      const status = readFileSync(`/proc/${this.#child.pid}/status`, "latin1");
      return 1024 * Number(/^RssAnon:\s+(\d+)/m.exec(status)?.[1] ?? 0);
    } catch {
      return 0;
    }
  }

  /** Gives the process less processor time than the node. This cannot be undone. */
  slowDown(): void {
    if (this.isSlow || this.hasEnded) return;
    this.isSlow = true;
    try {
      // A priority belongs to a thread. New threads inherit it.
      for (const thread of readdirSync(`/proc/${this.#child.pid}/task`))
        setPriority(Number(thread), LOW_PRIORITY);
    } catch {
      // The process or one of its threads has just ended.
    }
  }

  /** How the process ended, for the log. */
  async ending(): Promise<{ readonly code: number | null; readonly signal: string | null }> {
    await this.#child.exited;
    const { exitCode, signalCode } = this.#child;
    return { code: exitCode, signal: signalCode === null ? null : String(signalCode) };
  }

  /** Sends an instruction that has no answer. */
  send(instruction: Instruction): void {
    const { stdin } = this.#child;
    try {
      for (const sent of [stdin.write(this.#writer.end(instruction)), stdin.flush()])
        if (sent instanceof Promise) sent.catch(ignore);
    } catch {
      // The process has ended, which `ask` will notice.
    }
  }

  /** Waits until the process has started. False: it could not. */
  async hasStarted(): Promise<boolean> {
    return (await this.#next()) !== undefined;
  }

  /** Sends an instruction and waits for the next question. Undefined: the process has ended. */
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

  /** Ends the process at once. */
  kill(): void {
    this.hasEnded = true;
    this.#child.kill("SIGKILL");
  }
}

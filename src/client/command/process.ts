// One child process of `ayder-worker` as its parent sees it, from its start to its end.

import { type ChildProcess, fork } from "node:child_process";
import { traceOf } from "../job.ts";
import type { Order, Report } from "../tasks/elsewhere.ts";
import { endsWithin } from "../waiting.ts";
import { SHUTDOWN_MS } from "./application.ts";
import { AS_CHILD, type Failure, type FromChild, type ToChild } from "./child.ts";
import type { Options } from "./options.ts";
import type { Life } from "./restarts.ts";

/** The last messages of a child may be unread at its exit. But a program of it may also keep the channel open. */
const LAST_WORDS_MS = 1000;

interface Task {
  readonly end: (report: Report) => void;
  hasBegun: boolean;
  isOverdue: boolean;
}

/** A child, which runs one task at a time. */
export class Child {
  readonly gone: Promise<Life & Failure>;
  readonly #process: ChildProcess;
  readonly #options: Options;
  readonly #idleMs: number;
  readonly #onChange: () => void;
  #state: "loading" | "idling" | "serving" | "leaving" | "gone" = "loading";
  /** Ends the state `idling` or `leaving`. */
  #timer: ReturnType<typeof setTimeout> | undefined;
  #servingSinceMs = Infinity;
  #tasks = 0;
  #task: Task | undefined;
  #uncaught: Failure | undefined;

  /**
   * @param index Its set's place among the targets.
   * @param onChange Called when `isServing` may have changed.
   */
  constructor(index: number, options: Options, idleMs: number, onChange: () => void) {
    this.#options = options;
    this.#idleMs = idleMs;
    this.#onChange = onChange;
    const args = [AS_CHILD, `${process.pid}`, `${index}`, ...options.targets];
    this.#process = fork(process.argv[1] as string, args, {
      detached: true,
      stdio: ["ignore", "inherit", "inherit", "ipc"],
    });
    this.#process.on("message", (message: FromChild | null) => this.#hear(message));
    this.gone = this.#outlive();
  }

  /** Whether it runs a task, or can begin one. */
  get isServing(): boolean {
    return this.#state === "serving";
  }

  get isFree(): boolean {
    return this.isServing && this.#task === undefined;
  }

  /** Resolves when the handler has ended or the child is gone. An abort is a notice, the grace, and then the kill. */
  async run(order: Order, signal: AbortSignal): Promise<Report> {
    // At the queue's own limit the node hands the task out again, so no grace may go beyond that.
    const leaseEndMs = performance.now() + (order.wire.timeout_ms ?? Infinity);
    let grace: ReturnType<typeof setTimeout> | undefined;
    const notify = (): void => {
      const { code, message } = signal.reason;
      if (this.#task) this.#task.isOverdue = code === "handler_timeout" || code === "stopped";
      this.#tell({ ayder: "abort", reason: { code, message } });
      const graceMs = Math.min(this.#options.graceMs, leaseEndMs - performance.now());
      grace = setTimeout(() => this.kill(), Math.max(0, graceMs));
    };
    signal.addEventListener("abort", notify);
    const report = await new Promise<Report>((end) => {
      this.#task = { end, hasBegun: false, isOverdue: false };
      this.#tell({ ayder: "run", order, measures: this.#options.bytesMax < Infinity });
    });
    clearTimeout(grace);
    signal.removeEventListener("abort", notify);
    return report;
  }

  /** Ends the child: with the module's `shutdown` if it has loaded and has no task, and otherwise by the kill. */
  dismiss(): void {
    if (this.#state === "loading" || this.#task !== undefined) this.kill();
    else if (this.#state === "idling" || this.#state === "serving") {
      this.#move("leaving");
      this.#tell({ ayder: "end" });
      this.#timer = setTimeout(() => this.kill(), SHUTDOWN_MS);
    }
  }

  /** Kills the child with the programs that it has started. */
  kill(): void {
    if (this.#state === "gone") return;
    this.#move("leaving");
    try {
      if (this.#process.pid !== undefined) process.kill(-this.#process.pid, "SIGKILL");
    } catch {
      this.#process.kill("SIGKILL");
    }
  }

  /** A failure means that the child is gone, which its exit reports. */
  #tell(message: ToChild): void {
    this.#process.send(message, () => undefined);
  }

  #move(state: "idling" | "serving" | "leaving" | "gone"): void {
    clearTimeout(this.#timer);
    this.#state = state;
    if (state === "serving") this.#servingSinceMs = performance.now();
    this.#onChange();
  }

  #hear(message: FromChild | null): void {
    const task = this.#task;
    if (message?.ayder === "ready" && this.#state === "loading") {
      this.#move("idling");
      this.#timer = setTimeout(() => this.#move("serving"), this.#idleMs);
    } else if (message?.ayder === "uncaught") this.#uncaught = message;
    else if (message?.ayder === "begun" && task) {
      task.hasBegun = true;
      this.#tasks += 1;
      // The application has survived it.
      this.#uncaught = undefined;
    } else if (message?.ayder === "done" && task) {
      const { tasksMax, bytesMax } = this.#options;
      this.#task = undefined;
      // What has made a task overdue may still run, so the task ends only with the child.
      if (task.isOverdue || this.#tasks >= tasksMax || message.bytes > bytesMax) this.dismiss();
      if (task.isOverdue) void this.gone.then(() => task.end(message.report));
      else task.end(message.report);
    }
  }

  async #outlive(): Promise<Life & Failure> {
    const silent = new Promise((resolve) => this.#process.on("disconnect", () => resolve(true)));
    const how = await new Promise<string>((resolve) => {
      this.#process.on("error", (error) => resolve(`could not start: ${error.message}`));
      this.#process.on("exit", (code, signal) =>
        resolve(signal ? `was killed by ${signal}` : `exited with code ${code}`),
      );
    });
    const hasCrashed = this.#state !== "leaving";
    const servedMs = Math.max(0, performance.now() - this.#servingSinceMs);
    this.kill();
    this.#move("gone");
    await endsWithin(silent, LAST_WORDS_MS);
    const uncaught = this.#process.signalCode === null ? this.#uncaught : undefined;
    const reason = uncaught ? `${how}: ${uncaught.reason}` : how;
    const trace = uncaught?.trace && `${how}: ${uncaught.trace}`;
    this.#task?.end(this.#task.hasBegun ? lossOf({ reason, trace }) : NOT_BEGUN);
    return { hasCrashed, tasks: this.#tasks, servedMs, reason, trace };
  }
}

function lossOf(end: Failure): Report {
  const reason = `Its process ${end.reason}`;
  const error = `Its process ${end.trace ?? end.reason}`;
  // `traceOf` cuts a long text to what the node keeps.
  const trace = end.trace && (traceOf(error) ?? error);
  return { isLost: true, error, verdict: { kind: "retry", reason, trace } };
}

/** The report of a task that no child has begun. */
export const NOT_BEGUN: Report = { verdict: { kind: "release" }, isUnbegun: true };

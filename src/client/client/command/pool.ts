// Keeps the child processes of `ayder-worker`, and gives each one task at a time.

import { type ChildProcess, fork } from "node:child_process";
import type { Elsewhere, Report } from "../tasks/elsewhere.ts";
import { SHUTDOWN_MS } from "./application.ts";
import { AS_CHILD, type FromChild, type ToChild } from "./child.ts";
import type { Options } from "./options.ts";

/** A signal during the start may be an accident. So many in a row, for each process, are none. */
const KILLED_STARTS_MAX = 3;

interface Child {
  readonly process: ChildProcess;
  readonly gone: Promise<void>;
  state: "starting" | "serving" | "leaving";
  tasks: number;
  task?:
    | { readonly resolve: (report: Report) => void; readonly reject: (reason: unknown) => void }
    | undefined;
}

/** What a pool tells its worker. */
interface Events {
  /** The number of children that run a task, or can begin one. */
  onSize(size: number): void;
  /** A child cannot load the module. */
  onFailure(message: string): void;
}

/** Kills a child with the programs that it has started. */
function kill({ process: child }: Child): void {
  try {
    if (child.pid !== undefined) process.kill(-child.pid, "SIGKILL");
  } catch {
    child.kill("SIGKILL");
  }
}

/** A failure means that the child is gone, which its exit reports. */
const tell = (child: Child, message: ToChild) => child.process.send(message, () => undefined);

/** The children of one worker. */
export class Pool {
  /** Once this is false, a child that ends is not replaced. */
  replaces = true;
  readonly #options: Options;
  readonly #events: Events;
  readonly #children = new Set<Child>();
  #killedStarts = 0;

  constructor(options: Options, events: Events) {
    this.#options = options;
    this.#events = events;
    for (let i = 0; i < (options.processes ?? 0); i++) this.#start();
  }

  get #serving(): Child[] {
    return [...this.#children].filter(({ state }) => state === "serving");
  }

  #start(): void {
    const args = [AS_CHILD, `${process.pid}`, this.#options.target];
    const forked = fork(process.argv[1] as string, args, {
      detached: true,
      stdio: ["ignore", "inherit", "inherit", "ipc"],
    });
    const gone = new Promise<string>((resolve) => {
      forked.on("error", (error) => resolve(`could not start: ${error.message}`));
      forked.on("exit", (code, signal) =>
        resolve(signal ? `was killed by ${signal}` : `exited with code ${code}`),
      );
    }).then((how) => this.#lost(child, how));
    const child: Child = { process: forked, gone, state: "starting", tasks: 0 };
    this.#children.add(child);
    forked.on("message", (message: FromChild | null) => {
      if (message?.ayder === "ready" && child.state === "starting") {
        this.#killedStarts = 0;
        this.#move(child, "serving");
      } else if (message?.ayder === "done") {
        const { tasksMax, bytesMax } = this.#options;
        if (++child.tasks >= tasksMax || message.bytes > bytesMax) this.#retire(child);
        child.task?.resolve(message.report);
      }
    });
  }

  #move(child: Child, state: Child["state"]): void {
    child.state = state;
    this.#events.onSize(this.#serving.length);
  }

  #retire(child: Child): void {
    const timer = setTimeout(kill, child.state === "starting" ? 0 : SHUTDOWN_MS, child);
    void child.gone.then(() => clearTimeout(timer));
    if (child.state === "serving") tell(child, { ayder: "end" });
    this.#move(child, "leaving");
  }

  #lost(child: Child, how: string): void {
    const wasStarting = child.state === "starting";
    kill(child);
    this.#children.delete(child);
    this.#move(child, "leaving");
    child.task?.reject(`Its process ${how}`);
    if (!this.replaces) return;
    const killedMax = KILLED_STARTS_MAX * (this.#options.processes ?? 1);
    if (!wasStarting || (child.process.signalCode !== null && ++this.#killedStarts < killedMax))
      this.#start();
    else this.#events.onFailure(`A process ${how} before it had loaded ${this.#options.target}`);
  }

  readonly run: Elsewhere = async (order, signal) => {
    const child = this.#serving.find(({ task }) => task === undefined);
    if (child === undefined) return { verdict: { kind: "release" } };
    let grace: ReturnType<typeof setTimeout> | undefined;
    const end = (): void => {
      this.#move(child, "leaving");
      kill(child);
    };
    const abort = (): void => {
      const { code, message } = signal.reason;
      if (code === "handler_timeout" || code === "stopped") end();
      else {
        tell(child, { ayder: "abort", reason: { code, message } });
        grace = setTimeout(end, this.#options.graceMs);
      }
    };
    signal.addEventListener("abort", abort);
    try {
      return await new Promise<Report>((resolve, reject) => {
        child.task = { resolve, reject: (reason) => reject(signal.reason ?? reason) };
        tell(child, { ayder: "run", order, measures: this.#options.bytesMax < Infinity });
      });
    } finally {
      child.task = undefined;
      clearTimeout(grace);
      signal.removeEventListener("abort", abort);
    }
  };

  /** Resolves when all children are gone. */
  async close(): Promise<void> {
    this.replaces = false;
    for (const child of this.#children)
      if (child.task === undefined) this.#retire(child);
      else kill(child);
    await Promise.all(Array.from(this.#children, ({ gone }) => gone));
  }
}

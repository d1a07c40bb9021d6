// A child process of `ayder-worker`, which runs one task at a time.

import { Worker } from "node:worker_threads";
import { reasonOf, traceOf } from "../job.ts";
import type { Begun, Order, Report } from "../tasks/elsewhere.ts";
import type { CommandPort } from "../tasks/serving.ts";
import { complain, exit, load, takeSignals } from "./application.ts";

/** The first argument of a child. */
export const AS_CHILD = "--as-child";

/** What a parent tells its child. */
export type ToChild =
  | { readonly ayder: "run"; readonly order: Order; readonly measures: boolean }
  | { readonly ayder: "abort"; readonly reason: Parameters<Begun["abort"]>[0] }
  | { readonly ayder: "end" };

/** An error in short, and with its stack trace. */
export interface Failure {
  readonly reason: string;
  readonly trace?: string | undefined;
}

/** What a child answers. The application may send messages of its own. */
export type FromChild =
  | { readonly ayder: "ready" }
  | { readonly ayder: "begun" }
  | ({ readonly ayder: "uncaught" } & Failure)
  | { readonly ayder: "done"; readonly report: Report; readonly bytes: number };

/** Runs on a thread of its own, because a handler may never yield. The child leads the group of all its programs. */
const watchdogOf = (parent: number): string =>
  `setInterval(() => process.ppid === ${parent} || process.kill(-process.pid, "SIGKILL"), 200)`;

/** A failure means that the parent is gone, which the watchdog sees. */
const tell = (message: FromChild) => process.send?.(message, () => undefined);

const tellUncaught = (error: unknown) =>
  tell({ ayder: "uncaught", reason: reasonOf(error) ?? "Failed", trace: traceOf(error) });

/** Serves the parent until that ends it. @param index The place of its set among the targets. */
export async function serveParent(parent: number, index: number, targets: string[]): Promise<void> {
  // The parent decides when a task ends.
  takeSignals(() => undefined);
  new Worker(watchdogOf(parent), { eval: true, execArgv: [], env: {} });
  process.on("uncaughtExceptionMonitor", tellUncaught);
  // Bun tells the monitor of no rejection.
  if (process.versions["bun"])
    process.on("unhandledRejection", (error) => {
      if (process.listenerCount("unhandledRejection") === 1) throw error;
    });
  const application = await load(targets, "child").catch((error: unknown) => {
    tellUncaught(error);
    throw error;
  });
  const begin = (application.ports[index] as CommandPort).serve(complain);
  let running: Begun | undefined;
  process.on("message", async (message: ToChild) => {
    if (message.ayder === "end") await exit(0, application);
    else if (message.ayder === "abort") running?.abort(message.reason);
    else {
      // The channel is empty, so this is written before the handler can block or exit.
      tell({ ayder: "begun" });
      running = begin(message.order);
      const report = await running.report;
      running = undefined;
      tell({ ayder: "done", report, bytes: message.measures ? process.memoryUsage.rss() : 0 });
    }
  });
  tell({ ayder: "ready" });
}

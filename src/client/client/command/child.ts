// A child process of `ayder-worker`, which runs one task at a time.

import { Worker } from "node:worker_threads";
import type { Begun, Order, Report } from "../tasks/elsewhere.ts";
import { complain, exit, load, takeSignals } from "./application.ts";

/** The first argument of a child. */
export const AS_CHILD = "--as-child";

/** What a parent tells its child. */
export type ToChild =
  | { readonly ayder: "run"; readonly order: Order; readonly measures: boolean }
  | { readonly ayder: "abort"; readonly reason: Parameters<Begun["abort"]>[0] }
  | { readonly ayder: "end" };

/** What a child answers. The application may send messages of its own. */
export type FromChild =
  | { readonly ayder: "ready" }
  | { readonly ayder: "done"; readonly report: Report; readonly bytes: number };

/** Runs on a thread of its own, because a handler may never yield. The child leads the group of all its programs. */
const watchdogOf = (parent: number): string =>
  `setInterval(() => process.ppid === ${parent} || process.kill(-process.pid, "SIGKILL"), 200)`;

/** The parent decides when a task ends. */
const ignoreSignals = (): void => takeSignals(() => undefined);

/** Serves the parent until that ends it. */
export async function serveParent(parent: number, target: string): Promise<void> {
  ignoreSignals();
  new Worker(watchdogOf(parent), { eval: true, execArgv: [], env: {} });
  const application = await load(target);
  ignoreSignals();
  const begin = application.serve(complain);
  // A failure means that the parent is gone, which the watchdog sees.
  const tell = (message: FromChild) => process.send?.(message, () => undefined);
  let running: Begun | undefined;
  process.on("message", async (message: ToChild) => {
    if (message.ayder === "end") await exit(0, application);
    else if (message.ayder === "abort") running?.abort(message.reason);
    else {
      running = begin(message.order);
      const report = await running.report;
      running = undefined;
      tell({ ayder: "done", report, bytes: message.measures ? process.memoryUsage.rss() : 0 });
    }
  });
  tell({ ayder: "ready" });
}

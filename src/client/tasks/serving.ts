// Starts the worker of a set, for `tasks.work` and for `ayder-worker`.

import { holdOf, type Job } from "../job.ts";
import { checkMs } from "../options.ts";
import { QueueSet } from "../queue-set.ts";
import type { Tracing } from "../tracing.ts";
import type { WorkOptions } from "../work-options.ts";
import { Worker } from "../worker.ts";
import { type Begun, begin, delegating, type Elsewhere, type Order } from "./elsewhere.ts";
import { GROUP, PRIORITIES } from "./record.ts";
import { type DefinedSet, Runner } from "./runner.ts";
import { setUp } from "./setup.ts";

/** How `tasks.work` works. */
export interface TaskWorkOptions extends Omit<WorkOptions, "queue"> {
  /** For how long it postpones a task that it does not know, before that is dead. Default: an hour. */
  readonly unknownMs?: number | undefined;
}

/** A running worker of tasks. */
export type TaskWorker = Pick<Worker, "done" | "isAlive" | "stop" | "rest" | "concurrency">;

interface StartedWorker extends TaskWorker {
  /** Resolves once a node has answered. */
  readonly answered: Promise<void>;
}

/** What `ayder-worker` uses of a set. */
export interface CommandPort {
  readonly set: string;
  work(options: TaskWorkOptions, elsewhere?: Elsewhere): StartedWorker;
  /** Returns what runs the orders of another process's worker. */
  serve(report: (error: unknown) => void): (order: Order) => Begun;
  /** The time since a job has begun. */
  elapsedMs(job: Job): number;
  isWriting(): boolean;
}

interface Served extends DefinedSet {
  readonly tracing: Tracing | undefined;
  readonly isInline: boolean;
}

const UNKNOWN_MS = 3_600_000;

/** The ways to run the tasks of a set. */
export const portOf = (served: Served): CommandPort => ({
  set: served.set,
  work: (options, elsewhere) => work(served, options, elsewhere),
  serve: (report) => {
    const { run } = new Runner({ ...served, unknownMs: UNKNOWN_MS, report });
    return (order) => begin(order, run, served.tracing);
  },
  isWriting: () => served.results.progressing > 0,
  elapsedMs: (job) => performance.now() - (holdOf(job).beganMs ?? 0),
});

function work(
  served: Served,
  { unknownMs = UNKNOWN_MS, ...options }: TaskWorkOptions,
  elsewhere?: Elsewhere,
): StartedWorker {
  checkMs("unknownMs", unknownMs);
  if (served.isInline)
    throw new TypeError("Inline tasks run when they are sent, and have no worker");
  const { ayder, set } = served;
  const report = (error: unknown, job?: Job): void => worker.report(error, job);
  const runner = new Runner({
    ...served,
    elsewhere: elsewhere && delegating(elsewhere, served.tracing),
    unknownMs,
    report,
  });
  const topics = ["dead", ...PRIORITIES].map((part) => `${set}.${part}`);
  const onSettled: WorkOptions["onSettled"] = (job, ...more) =>
    job.topic === topics[0] ? undefined : options.onSettled?.(job, ...more);
  let onAnswer = (): void => undefined;
  const answered = new Promise<void>((resolve) => {
    onAnswer = resolve;
  });
  const policy = Object.assign(runner, { prepare: () => setUp(ayder, set).then(onAnswer) });
  const queues = new QueueSet(ayder.cluster, topics, GROUP);
  // A span belongs to the process of its handler.
  const tracing = elsewhere ? undefined : served.tracing;
  const worker = new Worker(
    queues,
    tracing,
    runner.run,
    { ...options, onSettled, queue: false },
    policy,
  );
  return Object.assign(worker, { answered });
}

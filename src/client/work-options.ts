// What a program gives to a worker.

import type { AyderError } from "./errors.ts";
import type { Job, Verdict } from "./job.ts";
import { checkMs, optionCheck } from "./options.ts";
import type { JobOutcome, QueueSettings } from "./queue.ts";
import type { StoreOptions, Transaction } from "./transaction.ts";

/**
 * Does one job. Returning acknowledges it, and throwing fails the attempt.
 * @param txn Stored together with the acknowledgement, and so exactly once.
 */
export type JobHandler = (job: Job, txn: Transaction) => unknown;

/** How a worker works. */
export interface WorkOptions {
  /** How many handlers run at once. Default: 1. */
  readonly concurrency?: number | undefined;
  /** The length of each lease, which the worker extends while the handler runs. Default: the longest of the queues', at the start. */
  readonly leaseMs?: number | undefined;
  /** The most jobs that are leased ahead while handlers are quick. Default: 16 for each handler, up to 1,000. */
  readonly prefetch?: number | undefined;
  /** Settings that each queue gets at the start. `false`: a missing queue is an error, and is not created. */
  readonly queue?: QueueSettings | false | undefined;
  /** A handler that takes longer is aborted, and its attempt has failed. Default: only the limit of the queue, if it has one. */
  readonly timeoutMs?: number | undefined;
  /** Stops the worker when no job is ready or running. */
  readonly untilEmpty?: boolean | undefined;
  /** Gets what the handler throws, lost leases and failed calls. The worker goes on, unless this throws. Default: `console.error`. */
  readonly onError?: ((error: unknown, job?: Job) => void) | undefined;
  /** Gets the node's answer for each job whose handler has run. */
  readonly onSettled?: ((job: Job, outcome: JobOutcome, reason?: string) => void) | undefined;
}

/** Stores a job's transaction with its acknowledgement. Resolves to a refusal that another attempt would meet again. */
export type Store = (options?: StoreOptions) => Promise<AyderError | undefined>;

/** How the layer of tasks changes a worker. */
export interface Policy {
  /** Whether the handlers run in other processes, so that none can crash the worker. */
  readonly isIsolated?: boolean;
  /** Runs before the queues are opened. */
  prepare(): Promise<void>;
  limitMs?(job: Job): number | undefined;
  /** Whether a crash would be the end of this job. Undefined: its queue decides. */
  isLast?(job: Job): boolean | undefined;
  /** Gets each verdict `retry`. */
  afterFailure?(job: Job, verdict: Verdict): Verdict;
  /** Runs after each attempt whose lease has held, and before its verdict is sent, unless a transaction has done that. */
  beforeSettle?(job: Job, verdict: Verdict): Promise<void> | undefined;
  store?(job: Job, txn: Transaction, store: Store): ReturnType<Store>;
}

const checkNames = optionCheck<WorkOptions>("work", {
  concurrency: 1,
  leaseMs: 1,
  prefetch: 1,
  queue: 1,
  timeoutMs: 1,
  untilEmpty: 1,
  onError: 1,
  onSettled: 1,
});

/** Throws `TypeError` for a wrong or unknown option. */
export function checkWork(options: WorkOptions): void {
  const { concurrency = 1, prefetch = 0 } = options;
  if (!Number.isInteger(concurrency) || concurrency < 1)
    throw new TypeError("concurrency must be a whole number, at least 1");
  if (!Number.isInteger(prefetch) || prefetch < 0)
    throw new TypeError("prefetch must be a whole number, at least 0");
  checkMs("timeoutMs", options.timeoutMs);
  checkNames(options);
}

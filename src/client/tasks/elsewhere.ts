// Runs a task's handler in another process than the one that has its lease. All that passes between the two is JSON.

import type * as Wire from "../../server/http/schemas/reply-types.ts";
import { AyderError, type AyderErrorCode, chainOf } from "../errors.ts";
import { Hold, holdOf, type Job, reasonOf, traceOf, type Verdict } from "../job.ts";
import type { Tracing } from "../tracing.ts";
import { Transaction } from "../transaction.ts";
import type { JobHandler } from "../work-options.ts";
import { GROUP } from "./record.ts";

/** The member of a set through which `ayder-worker` reaches it, from a bundle of its own. */
export const FOR_COMMAND = Symbol.for("ayder/worker 1");

/** A leased task. */
export interface Order {
  readonly topic: string;
  /** @internal */
  readonly wire: Wire.LeasedJob;
}

/** What has become of an order. */
export interface Report {
  readonly verdict?: Verdict | undefined;
  readonly txn?: object | undefined;
  /** What the handler has thrown, unless that was its abort. */
  readonly error?: string | undefined;
  /** Whether the process has ended under the handler, which `verdict` and `error` explain. */
  readonly isLost?: boolean;
  /** Whether the handler has never begun, so that not even a time limit costs an attempt. */
  readonly isUnbegun?: boolean;
}

/** Resolves when the handler has ended, or its process is gone. */
export type Elsewhere = (order: Order, signal: AbortSignal) => Promise<Report>;

/** An order that has begun. */
export interface Begun {
  readonly report: Promise<Report>;
  abort(reason: { readonly code: AyderErrorCode; readonly message: string }): void;
}

/** The handler of the process that has the lease. */
export const delegating =
  (elsewhere: Elsewhere, tracing: Tracing | undefined): JobHandler =>
  async (job: Job, txn: Transaction): Promise<void> => {
    const hold = holdOf(job);
    const began = new Date();
    const order = { topic: job.topic, wire: hold.wire };
    const report = await elsewhere(order, job.signal);
    if (report.isLost) {
      // The span has died with its process.
      tracing?.working(job, began).end({ error: job.signal.reason ?? report.error });
      job.signal.throwIfAborted();
    }
    if (report.isUnbegun) hold.verdict = report.verdict;
    else if (report.verdict !== undefined) hold.decide(report.verdict);
    if (report.txn !== undefined) Transaction.fill(txn, report.txn);
    if (report.error !== undefined) throw report.error;
  };

/** Begins an order in this process. @internal */
export function begin(
  { topic, wire }: Order,
  handler: JobHandler,
  tracing: Tracing | undefined,
): Begun {
  const hold = new Hold(topic, GROUP, wire, 0);
  const { job } = hold;
  const span = tracing?.working(job);
  const txn = new Transaction(tracing?.stamp(span));
  const run = async (): Promise<Report> => {
    try {
      await (span ? span.run(() => handler(job, txn)) : handler(job, txn));
      span?.end();
      return { verdict: hold.verdict, txn: txn.isBare ? undefined : txn.toJSON() };
    } catch (error) {
      span?.end({ error });
      if (hold.verdict === undefined) job.retry({ reason: error ?? "Failed" });
      const isAbort = job.signal.aborted && chainOf(error).includes(job.signal.reason);
      return {
        verdict: hold.verdict,
        error: isAbort ? undefined : (traceOf(error) ?? reasonOf(error)),
      };
    } finally {
      Transaction.seal(txn);
    }
  };
  return {
    report: run(),
    abort: ({ code, message }) => hold.lost.abort(new AyderError(code, message)),
  };
}

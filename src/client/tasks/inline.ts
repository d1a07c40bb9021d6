// Runs a task without a node, for the tests of an application.

import { Hold, reasonOf } from "../job.ts";
import { bytesOf, toBase64 } from "../messages.ts";
import { Transaction } from "../transaction.ts";
import { afterFailure, type Definition, outcomeText } from "./definition.ts";
import type { TaskHandle } from "./handle.ts";
import { around, type TaskHook, type TaskRun } from "./hooks.ts";
import { GROUP, type Outcome, type recordOf, resultOf, stateOf } from "./record.ts";

/** The handle of a task that has run inline. */
export interface InlineHandle<Result = unknown> extends TaskHandle<Result> {
  /** What the handler, or `onDead`, would have stored. */
  readonly txn: Transaction;
}

/** So many postponements count as an endless loop. */
const RUNS_MAX = 1000;

interface Sent {
  readonly topic: string;
  readonly id: string | undefined;
  readonly record: ReturnType<typeof recordOf>;
  readonly text: string;
}

/** Runs all attempts without pauses. */
export async function runInline<Result>(
  definition: Definition,
  { topic, id, record, text }: Sent,
  hooks: readonly TaskHook<TaskRun>[],
): Promise<InlineHandle<Result>> {
  const encoded = (content: string): string => toBase64(bytesOf(content));
  const { value, key, headers } = record;
  const stored = {
    partition: 0,
    offset: 0,
    timestamp_ms: Date.now(),
    value_b64: encoded(value),
    headers,
  };
  const wire = { ...stored, ...(key !== undefined && { key_b64: encoded(key) }), lease: "" };
  let [txn, attempt, shown]: [Transaction, number, unknown] = [new Transaction(), 1, undefined];
  const progress = (next: unknown): void => {
    shown = next;
  };
  let outcome: Outcome | undefined;
  for (let runs = 1; outcome === undefined; runs++) {
    const hold = new Hold(topic, GROUP, { ...wire, attempt, leased_until_ms: 0 }, 0);
    const job = Object.assign(hold.job, { id, progress });
    const hooked = (isOnDead: boolean, act: (args: object) => unknown): Promise<unknown> => {
      const run = { name: headers.task, id, args: JSON.parse(value), job, txn, isOnDead };
      return around(hooks, run, () => act(run.args));
    };
    let result: unknown;
    try {
      result = await hooked(false, (args) => definition.handler(args, job, txn));
    } catch (error) {
      if (hold.verdict === undefined) job.retry({ reason: error ?? "Failed" });
    }
    Transaction.seal(txn);
    if (hold.verdict === undefined) {
      outcome = storedOf(definition, result);
      break;
    }
    txn = new Transaction();
    const verdict =
      hold.verdict.kind === "retry" ? afterFailure(definition, job, hold.verdict) : hold.verdict;
    if (verdict.kind === "retry") attempt += 1;
    if (verdict.kind !== "reject" && runs < RUNS_MAX) continue;
    const reason = verdict.trace ?? verdict.reason ?? "";
    if (definition.onDead)
      await hooked(true, (args) =>
        definition.onDead?.(args, { reason, attempts: attempt, id }, txn),
      );
    Transaction.seal(txn);
    outcome = { error: { code: "task_failed", message: reason } };
  }
  const ended = outcome;
  return {
    txn,
    address: `${topic.slice(topic.lastIndexOf(".") + 1)}:0`,
    state: async () => stateOf(ended),
    progress: async <T>() => shown as T,
    result: async () => resultOf(ended) as Result,
    cancel: async () => false,
    toString: () => text,
    toJSON: () => text,
  };
}

function storedOf({ resultTtlMs }: Definition, result: unknown): Outcome {
  try {
    if (resultTtlMs === undefined) throw new TypeError("The task has no resultTtlMs");
    return JSON.parse(outcomeText(result));
  } catch (error) {
    return { error: { code: "result_unavailable", message: `${reasonOf(error)}` } };
  }
}

// What a program says about a task, and what follows from that for one attempt.

import type { Job, Verdict } from "../job.ts";
import { contentOf } from "../messages.ts";
import { checkMs, optionCheck } from "../options.ts";
import type { Transaction } from "../transaction.ts";
import type { LastAttempt } from "./record.ts";

/** The job of a task. */
export type TaskJob = Job & {
  readonly id: string | undefined;
  /** Shows a value to the task's handles. It is written at most once a second. */
  progress(value: unknown): void;
};

/** Runs a task. Throwing fails the attempt. @param txn Stored with the task's end and its result, and so exactly once. */
export type TaskHandler<Args, Result> = (
  args: Args,
  job: TaskJob,
  txn: Transaction,
) => Result | Promise<Result>;

/** Why a task is dead. */
export interface Death {
  /** With the stack trace of the last error. */
  readonly reason: string;
  readonly attempts: number;
  readonly id: string | undefined;
}

/** How a task is run. */
export interface TaskOptions<Args = never> {
  /** From 1 to 998. Default: 5. */
  readonly attempts?: number | undefined;
  /** The pause after the first failure. It doubles up to an hour, and up to half of it is left out by chance. Default: 1 s. */
  readonly backoffMs?: number | undefined;
  /** An attempt that takes longer is aborted, and has failed. */
  readonly timeoutMs?: number | undefined;
  /** No attempt begins later than this after the task was first due. It is dead instead. */
  readonly expiresMs?: number | undefined;
  /** For how long the result is stored. Default: it is not. */
  readonly resultTtlMs?: number | undefined;
  /** For how long its progress is kept after each report. Default: a day. */
  readonly progressTtlMs?: number | undefined;
  /** Runs when the task is dead, also after crashes. It is tried five times. */
  readonly onDead?: ((args: Args, death: Death, txn: Transaction) => unknown) | undefined;
}

/** A task as a worker knows it. */
export interface Definition extends TaskOptions<object> {
  readonly handler: TaskHandler<object, unknown>;
  readonly attempts: number;
}

/** The queue allows 1,000, and a crash may add one. */
const ATTEMPTS_MAX = 998;
const ATTEMPTS_HEADER = "task-attempts";
const HOUR_MS = 3_600_000;

const checkTask = optionCheck<TaskOptions>("tasks.define", {
  attempts: 1,
  backoffMs: 1,
  timeoutMs: 1,
  expiresMs: 1,
  resultTtlMs: 1,
  progressTtlMs: 1,
  onDead: 1,
});

/** Throws `TypeError` for a wrong or unknown option. */
export function definitionOf(
  handler: TaskHandler<never, unknown>,
  options: TaskOptions,
): Definition {
  checkTask(options);
  const { attempts = 5 } = options;
  if (typeof handler !== "function")
    throw new TypeError("The handler of a task must be a function");
  checkAttempts(attempts);
  for (const name of ["backoffMs", "timeoutMs", "expiresMs"] as const) checkMs(name, options[name]);
  for (const name of ["resultTtlMs", "progressTtlMs"] as const) {
    const ms = options[name];
    if (ms !== undefined && !(Number.isSafeInteger(ms) && ms > 0))
      throw new TypeError(`${name} must be a whole number of milliseconds, at least 1`);
  }
  return { ...options, handler, attempts } as Definition;
}

function checkAttempts(attempts: number): void {
  if (!Number.isInteger(attempts) || attempts < 1 || attempts > ATTEMPTS_MAX)
    throw new TypeError(`attempts must be a whole number from 1 to ${ATTEMPTS_MAX}`);
}

/** The header by which a send chooses its attempts. */
export function attemptsHeader(attempts: number): Record<string, string> {
  checkAttempts(attempts);
  return { [ATTEMPTS_HEADER]: `${attempts}` };
}

/** Those that its sender has chosen, or else the task's. */
export function attemptsOf({ attempts }: Definition, { headers }: Job): number {
  const chosen = headers[ATTEMPTS_HEADER];
  if (chosen === undefined || !/^\d{1,16}$/.test(chosen)) return attempts;
  return Math.min(Number(chosen) || attempts, ATTEMPTS_MAX);
}

/** Spreads the jobs that have failed together. */
export const jittered = (ms: number): number => Math.ceil(ms * (1 - Math.random() / 2));

/** What becomes of a failed attempt: the next after the task's own pause, or its death. */
export function afterFailure(definition: Definition, job: Job, verdict: Verdict): Verdict {
  const { backoffMs = 1000 } = definition;
  const { attempt } = job;
  if (attempt >= attemptsOf(definition, job))
    return { ...verdict, kind: "reject", delayMs: undefined };
  const pauseMs = Math.min(
    backoffMs * 2 ** (attempt - 1),
    Math.max(backoffMs, HOUR_MS),
    720 * HOUR_MS,
  );
  return { ...verdict, delayMs: verdict.delayMs ?? jittered(pauseMs) };
}

/** Why a task is dead before its handler runs; undefined if it is not. */
export function refusalOf(definition: Definition, job: Job): string | undefined {
  const { expiresMs } = definition;
  // A firing can take over more attempts than its schedule has by now.
  const mayHaveCrashed = job.hasExpired || job.headers["ayder-schedule"] === undefined;
  // The crash may have been another job's, so the task gets one more attempt.
  if (mayHaveCrashed && job.attempt > attemptsOf(definition, job) + 1)
    return `Its worker crashed or lost it in ${job.attempt - 1} attempts`;
  if (expiresMs === undefined || job.isRedriven) return undefined;
  const { "delay-ms": delayMs, "not-before-ms": atMs } = job.headers;
  const dueMs = delayMs
    ? job.timestampMs + Number(delayMs)
    : Math.max(job.timestampMs, Number(atMs ?? 0));
  return Date.now() > dueMs + expiresMs
    ? `Expired: it was due more than ${expiresMs} ms ago`
    : undefined;
}

/** The stored form of a result. Throws `TypeError` if JSON cannot hold it. */
export function outcomeText(result: unknown, attempt?: LastAttempt): string {
  if (typeof result === "function" || (typeof result === "number" && !Number.isFinite(result)))
    throw new TypeError(`JSON cannot hold ${typeof result === "number" ? result : "a function"}`);
  // The result comes last, so that its exact text can be cut out.
  return contentOf({ ...attempt, result: result ?? null }) as string;
}

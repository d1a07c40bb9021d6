// Runs tasks, and the `onDead` of their dead letters, as the jobs of one worker.
//
// `Worker` knows only jobs. `Runner` is its handler and its `Policy`, and is called in this order:
//
// 1. `run` parses the record. It rejects one that is no task, has expired, or has crashed its
//    workers too often. It postpones an unknown task, which another worker may know.
// 2. `run` calls the handler, and puts a result that is to be kept into the job's transaction.
// 3. `store` commits that transaction with the acknowledgement. If the node refuses it, the result
//    is left out, so that a task does not run again only because its result does not fit.
// 4. After an exception, `afterFailure` chooses the task's own backoff, or rejects the last
//    attempt.
// 5. `beforeSettle` stores the error before the job is settled, so that a handle finds it.
//
// With `elsewhere`, a child process does step 2, and this process does the others.

import { AyderError, isKeysFull } from "../errors.ts";
import { holdOf, type Job, reasonOf, type Verdict } from "../job.ts";
import { Transaction } from "../transaction.ts";
import type { JobHandler, Policy, Store } from "../work-options.ts";
import {
  afterFailure,
  attemptsOf,
  type Definition,
  jittered,
  outcomeText,
  refusalOf,
} from "./definition.ts";
import { around, type TaskHook, type TaskRun } from "./hooks.ts";
import { LastErrors } from "./last-errors.ts";
import {
  DAY_MS,
  keyOf,
  type LastAttempt,
  NO_TASK,
  type Priority,
  roundingIn,
  type SendAddress,
  taskIn,
} from "./record.ts";
import type { Shared } from "./set-state.ts";

const UNKNOWN = "Unknown task ";
/** The most unknown jobs that are remembered, and how long one that does not come back is. */
const STRANGERS_MAX = 10_000;
const STRANGER_MS = 600_000;
const POSTPONED_MS_MIN = 1000;
const POSTPONED_MS_MAX = 60_000;
const PROGRESS_MS = 1000;

/** A set with what its program has defined. */
export interface DefinedSet extends Shared {
  readonly definitions: ReadonlyMap<string, Definition>;
  readonly hooks: readonly TaskHook<TaskRun>[];
}

interface Dependencies extends DefinedSet {
  /** Has another process call `run`. */
  readonly elsewhere?: JobHandler | undefined;
  readonly unknownMs: number;
  readonly report: (error: unknown, job?: Job) => void;
}

/** The handlers of one `tasks.work`. */
export class Runner implements Omit<Policy, "prepare"> {
  readonly #deps: Dependencies;
  readonly #errors: LastErrors;
  /** When this worker first and last met each job whose task it does not know. Its age would not do: it may have waited in a backlog. */
  readonly #strangers = new Map<string, { readonly firstMs: number; lastMs: number }>();
  /** The results that are in a transaction. */
  readonly #results = new WeakMap<Job, { readonly key: string; readonly ttlMs: number }>();

  constructor(deps: Dependencies) {
    this.#deps = deps;
    this.#errors = new LastErrors(deps.ayder.cluster, deps.set);
  }

  #definitionOf(job: Job): Definition | undefined {
    return this.#deps.definitions.get(job.headers["task"] ?? "");
  }

  #isLetter(job: Job): boolean {
    return job.topic === `${this.#deps.set}.dead`;
  }

  #placeOf(
    { topic, partition, offset }: Job,
    { name, id }: Pick<SendAddress, "name" | "id">,
  ): SendAddress {
    return {
      priority: topic.slice(this.#deps.set.length + 1) as Priority,
      partition,
      offset,
      name,
      id,
    };
  }

  #outcomeKey(place: SendAddress): string {
    return `${this.#deps.results.namespace}/${keyOf("r", place)}`;
  }

  limitMs(job: Job): number | undefined {
    return this.#definitionOf(job)?.timeoutMs;
  }

  get isIsolated(): boolean {
    return this.#deps.elsewhere !== undefined;
  }

  isLast(job: Job): boolean | undefined {
    if (this.isIsolated) return false;
    if (this.#isLetter(job)) return undefined;
    const definition = this.#definitionOf(job);
    return definition !== undefined && job.attempt - 1 === attemptsOf(definition, job);
  }

  afterFailure(job: Job, verdict: Verdict): Verdict {
    if (this.#isLetter(job)) return { ...verdict, delayMs: 1000 * 4 ** (job.attempt - 1) };
    const definition = this.#definitionOf(job);
    return definition ? afterFailure(definition, job, verdict) : verdict;
  }

  readonly run = async (job: Job, txn: Transaction): Promise<void> => {
    if (this.#isLetter(job)) return this.#runHook(job, txn);
    const task = taskIn(job);
    if (typeof task === "string") return job.reject(task);
    const { name, id, args } = task;
    const definition = this.#definitionOf(job);
    if (definition === undefined)
      return this.#postpone(job) ? undefined : job.reject(UNKNOWN + name);
    const refusal = refusalOf(definition, job) ?? roundingIn(task.json);
    if (refusal !== undefined) return job.reject(refusal);
    const place = this.#placeOf(job, task);
    const { elsewhere, hooks, ayder } = this.#deps;
    const { resultTtlMs: ttlMs } = definition;
    const kept = ttlMs === undefined ? undefined : { key: this.#outcomeKey(place), ttlMs };
    if (kept !== undefined) this.#results.set(job, kept);
    if (elsewhere !== undefined) return void (await elsewhere(job, txn));
    // An earlier attempt may have stored an error, which no longer holds.
    if (job.isRedriven || job.hasExpired || job.attempt > attemptsOf(definition, job))
      await ayder.keys
        .delete(this.#outcomeKey(place))
        .catch((error: unknown) => this.#deps.report(error, job));
    const progress = this.#progressOf(job, place, definition.progressTtlMs);
    const handle = () => definition.handler(args, taskJob, txn);
    const taskJob = Object.assign(job, { id, progress });
    const result = await (hooks.length === 0
      ? handle()
      : around(hooks, { name, id, args, job, txn, isOnDead: false }, handle));
    if (kept === undefined || job.isDecided) return;
    const { key } = kept;
    try {
      txn.put(key, outcomeText(result, attemptOf(job)), { ttlMs });
    } catch (error) {
      this.#deps.report(error, job);
      txn.put(key, unavailable(job, error), { ttlMs });
    }
  };

  /** If the node refuses the transaction, it is tried with a note in place of the result, and then without either. */
  async store(job: Job, txn: Transaction, store: Store): ReturnType<Store> {
    const result = this.#results.get(job);
    const refusal = result && (await refusalBy(store));
    if (result === undefined || refusal === undefined) return result ? undefined : store();
    this.#deps.report(refusal, job);
    const { key, ttlMs } = result;
    Transaction.amend(txn, () => txn.put(key, unavailable(job, refusal), { ttlMs }));
    if (!isKeysFull(refusal) && (await refusalBy(store)) === undefined) return undefined;
    Transaction.amend(txn, () => txn.forget(key));
    return store();
  }

  beforeSettle(job: Job, verdict: Verdict): Promise<void> | undefined {
    const { kind } = verdict;
    if (kind === "release" || (kind === "ack" && !followsFailure(job))) return undefined;
    const task = taskIn(job);
    if (typeof task === "string" || this.#isLetter(job)) return undefined;
    return this.#record(job, this.#placeOf(job, task), verdict);
  }

  /** Keeps the error of an attempt until the task ends. */
  async #record(job: Job, place: SendAddress, verdict: Verdict): Promise<void> {
    const { kind, reason = "", trace = reason, delayMs = 0 } = verdict;
    if (kind === "retry") return this.#errors.note(place, trace, delayMs + DAY_MS);
    if (kind === "reject") await this.#storeDeath(job, place, trace);
    if (followsFailure(job)) await this.#errors.forget(place);
  }

  /** Precedes the rejection, so that a handle never finds a dead task without its error. */
  async #storeDeath(job: Job, place: SendAddress, message: string): Promise<void> {
    const error = { code: "task_failed", message } as const;
    const ttlMs = Math.max(DAY_MS, this.#definitionOf(job)?.resultTtlMs ?? 0);
    await this.#deps.results
      .put("r", place, { error, ...attemptOf(job) }, ttlMs, false)
      .catch((refusal: unknown) => this.#deps.report(refusal, job));
  }

  async #runHook(letter: Job, txn: Transaction): Promise<void> {
    const { reason = "", origin_stack_trace: trace = reason, attempts } = letter.headers;
    const task = taskIn(letter);
    if (typeof task === "string") return;
    const definition = this.#definitionOf(letter);
    // Another worker may have its `onDead`.
    if (!definition && ![UNKNOWN, NO_TASK].some((start) => reason.startsWith(start)))
      this.#postpone(letter);
    if (!definition?.onDead) return;
    const rounding = roundingIn(task.json);
    if (rounding !== undefined)
      return this.#deps.report(new TypeError(`onDead is skipped. ${rounding}`), letter);
    const [{ elsewhere, hooks }, { name, id, args }] = [this.#deps, task];
    const act = () =>
      definition.onDead?.(args, { reason: trace, attempts: Number(attempts), id }, txn);
    await (elsewhere?.(letter, txn) ??
      around(hooks, { name, id, args, job: letter, txn, isOnDead: true }, act));
  }

  /** Gives an unknown job back for a while. Returns false once this worker has done that for long enough. */
  #postpone(job: Job): boolean {
    const [name, nowMs] = [`${job.topic}/${job.partition}/${job.offset}`, performance.now()];
    const { ayder, set } = this.#deps;
    ayder.cluster.warn(
      `This worker postpones the unknown task ${JSON.stringify(job.headers["task"])}: all workers of ${set} should know the same tasks`,
    );
    const strangers = this.#strangers;
    const known = strangers.get(name) ?? { firstMs: nowMs, lastMs: nowMs };
    strangers.delete(name);
    for (const [other, { lastMs }] of strangers) {
      if (nowMs - lastMs < STRANGER_MS) break;
      strangers.delete(other);
    }
    const knownMs = nowMs - known.firstMs;
    if (knownMs >= this.#deps.unknownMs) return false;
    const isKept = strangers.size < STRANGERS_MAX;
    if (isKept) strangers.set(name, { ...known, lastMs: nowMs });
    const delayMs = Math.min(POSTPONED_MS_MAX, isKept ? POSTPONED_MS_MIN + knownMs / 10 : Infinity);
    job.release({ delayMs: jittered(delayMs) });
    return true;
  }

  #progressOf(job: Job, place: SendAddress, ttlMs = DAY_MS): (value: unknown) => void {
    const { results, report } = this.#deps;
    let [next, isBusy]: [string | undefined, boolean] = [undefined, false];
    const write = (): void => {
      results.progressing += Number(next !== undefined) - Number(isBusy);
      isBusy = next !== undefined;
      if (next === undefined) return;
      void results
        .put("p", place, next, ttlMs, true)
        .catch((error: unknown) => report(error, job))
        .finally(() => setTimeout(write, PROGRESS_MS));
      next = undefined;
    };
    return (value) => {
      next = JSON.stringify(value ?? null);
      if (!isBusy) write();
    };
  }
}

/** Whether an earlier attempt, or a send that it has replaced, may have stored its error. */
const followsFailure = (job: Job): boolean =>
  job.attempt > 1 || "replaces_failed" in holdOf(job).wire;

function attemptOf(job: Job): LastAttempt {
  const { arrivedMs, beganMs = arrivedMs } = holdOf(job);
  const endedMs = Date.now();
  const startedMs = endedMs - Math.round(performance.now() - beganMs);
  return { started_ms: startedMs, ended_ms: endedMs, attempts: job.attempt };
}

const unavailable = (job: Job, error: unknown): object => ({
  error: {
    code: "result_unavailable",
    message: `The result could not be stored: ${reasonOf(error)}`,
  },
  ...attemptOf(job),
});

/** Resolves to a refusal that the result may have caused. Rejects for any other. */
async function refusalBy(store: Store): Promise<AyderError | undefined> {
  try {
    return await store({ isOptional: true });
  } catch (error) {
    const isOfResult =
      error instanceof AyderError &&
      (isKeysFull(error) || [400, 403, 413, 422].includes(error.status));
    if (isOfResult) return error;
    throw error;
  }
}

// Runs one background task at a time, job by job and at a limited rate. A task is a generator: it gets the result of each job
// that it yields, or the job's `FileError` as an exception.

import type { FileError } from "../disk.ts";
import type { DiskJob, JobResult } from "../jobs.ts";
import type { DiskJobs } from "./disk-jobs.ts";

/** A job, or a wait that ends when the function's argument is called. */
type Step = DiskJob | ((then: () => void) => void);

/** Background work that ends with a value. */
export type Task<T = void> = Generator<Step, T, JobResult | undefined>;

/** For throttling, a byte read counts as this fraction of a byte written and synced. */
export const READ_COST = 1 / 4;

/** Whether the node goes on after a job of a task has failed so. */
export const isSurvived = ({ kind }: FileError): boolean =>
  kind === "no_space" || kind === "damaged" || kind === "not_found";

/** The runner of one kind of tasks. */
export class TaskRunner {
  /** The bytes that may be worked on now. A task can charge more than its jobs say. */
  allowance = 0;
  readonly #jobs: DiskJobs;
  readonly #isHurried: () => boolean;
  #task: Task | undefined;
  /** The step that waits for an allowance. */
  #next: Step | undefined;

  constructor(jobs: DiskJobs, isHurried: () => boolean) {
    this.#jobs = jobs;
    this.#isHurried = isHurried;
  }

  get isBusy(): boolean {
    return this.#task !== undefined;
  }

  begin(task: Task): void {
    this.#task = task;
    this.#resume();
  }

  /** Ends the task, if it waits for an allowance. Its `finally` clauses run, and must not yield. */
  cancel(): void {
    if (this.#next === undefined) return;
    this.#task?.return();
    [this.#task, this.#next] = [undefined, undefined];
  }

  /** Takes the step that waits, if it is paid for. */
  continue(): void {
    const step = this.#next;
    if (step === undefined || this.#jobs.isEnding) return;
    const cost = typeof step === "function" ? 0 : costOf(step);
    if (cost > 0 && this.allowance <= 0 && !this.#isHurried()) return;
    this.allowance = this.#isHurried() ? 0 : this.allowance - cost;
    this.#next = undefined;
    if (typeof step === "function") step(() => this.#resume());
    else this.#jobs.run(step, (error, result) => void this.#resume(error, result));
  }

  #resume(error?: FileError, result?: JobResult): void {
    const next = error === undefined ? this.#task?.next(result) : this.#task?.throw(error);
    if (next?.done === false) this.#next = next.value;
    else this.#task = undefined;
    this.continue();
  }
}

/** Steps without a cost are taken at once, so what a task has just checked still holds for them. */
function costOf(job: DiskJob): number {
  if ("content" in job) return job.content.bytes;
  if ("readBytes" in job) return job.readBytes * READ_COST;
  if ("samples" in job) return job.samples.length * job.blockBytes * READ_COST;
  return Number("source" in job || "map" in job);
}

// The serving thread's client of one disk worker thread: sends it tasks, handles its replies, and notices when it has died.

import { assert } from "../../base/lib/assert.ts";
import { type DiskCompletion, type DiskQueue, FileError } from "../../engine/log/mod.ts";
import type { FromWorker, ToWorker } from "./worker-messages.ts";

/** Maximum milliseconds for which closing a disk backend waits for background file jobs. */
const JOBS_STOP_MS = 2000;

/** One disk worker thread, and the tasks that it has not answered yet. */
export class WorkerClient {
  readonly #worker: Worker;
  readonly #use: "appends" | DiskQueue;
  readonly #onDone: (completion: DiskCompletion) => void;
  /** Ids of the tasks that the disk worker thread has not answered yet, oldest first. */
  #owed: number[] = [];
  #death: FileError | undefined;
  readonly #isGone: Promise<void>;
  #whenIdle: (() => void) | undefined;

  /**
   * @param use Only the worker for maintenance has a lower priority than the serving thread.
   * @param onDone Called with each task's outcome, in submission order, and never from inside a method of this class.
   */
  constructor(
    directory: string,
    use: "appends" | DiskQueue,
    onDone: (completion: DiskCompletion) => void,
  ) {
    this.#onDone = onDone;
    this.#use = use;
    // The worker's path must be a URL: a plain string works when run from source, but fails in the compiled binary.
    this.#worker = new Worker(new URL("./disk-worker.ts", import.meta.url).href);
    this.#worker.onmessage = ({ data }: MessageEvent<FromWorker>) => this.#answered(data);
    this.#worker.onerror = (event) => {
      event.preventDefault();
      this.#died(event.message);
    };
    this.#isGone = new Promise((resolve) => {
      this.#worker.addEventListener("close", () => {
        this.#died("it ended");
        resolve();
      });
    });
    this.post({ kind: "start", directory, yields: use === "maintenance" });
  }

  /** Number of tasks that the disk worker thread has not answered yet. */
  get owed(): number {
    return this.#owed.length;
  }

  /** Sends the disk worker thread a message to which it does not reply. */
  post(message: Extract<ToWorker, { kind: "start" | "slab" | "drop" | "watch" }>): void {
    this.#worker.postMessage(message);
  }

  /** Sends a task to the disk worker thread. If the worker has died, the task fails asynchronously, as if it had been tried. */
  submit(message: Extract<ToWorker, { kind: "append" | "job" }>): void {
    const { token } = message;
    this.#owed.push(token);
    if (this.#death === undefined) this.#worker.postMessage(message);
    else setImmediate(() => this.#failAll());
  }

  /**
   * Waits for all replies of the disk worker thread, then ends it. Waits for background jobs for at most `JOBS_STOP_MS`: a
   * job that is interrupted runs again after the next start. A thread that is in the middle of a job ends with the
   * process.
   */
  async close(): Promise<void> {
    const isIdle =
      this.#owed.length === 0 ||
      (await this.#within(
        new Promise<void>((resolve) => {
          this.#whenIdle = resolve;
        }),
      ));
    this.#worker.terminate();
    if (isIdle) await this.#isGone;
    else this.#worker.unref();
  }

  /** Waits for the promise `done`. If this disk worker thread runs background jobs, gives up after `JOBS_STOP_MS` and returns false. */
  async #within(done: Promise<void>): Promise<boolean> {
    if (this.#use === "appends") return done.then(() => true);
    const late = Promise.withResolvers<boolean>();
    const timer = setTimeout(() => late.resolve(false), JOBS_STOP_MS);
    const isDone = await Promise.race([done.then(() => true), late.promise]);
    clearTimeout(timer);
    return isDone;
  }

  #answered({ token, failure, result }: FromWorker): void {
    const expected = this.#owed.shift();
    assert(expected === token, "The worker answered %s: expected %s", token, expected);
    const error = failure && new FileError(failure.kind, failure.message);
    this.#done(result === undefined ? { token, error } : { token, error, result });
  }

  #died(why: string): void {
    this.#death ??= new FileError("io", `Cannot use the disk worker: ${why}`);
    this.#failAll();
  }

  #failAll(): void {
    const tokens = this.#owed;
    this.#owed = [];
    for (const token of tokens) this.#done({ token, error: this.#death });
  }

  #done(completion: DiskCompletion): void {
    this.#onDone(completion);
    if (this.#owed.length === 0) this.#whenIdle?.();
  }
}

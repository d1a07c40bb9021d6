// The handle of a sent task: its state, its progress, its result and its cancellation.
//
// The node has no state for a task as such. A handle derives it from two sources: the outcome that
// a worker has stored under a key, and the state of the task's job in its queue. `#poll` reads
// both:
//
// 1. It reads the outcome. For a send with an id, that is the first one at or after its offset,
//    because a later send with that id may have run in its place.
// 2. Unless the outcome has the send's own offset, it asks the queue. If the job is settled, it
//    reads the outcome again, since a worker stores it no later than it settles the job. A quick poll
//    that finds no outcome skips this step.
// 3. A stored failure counts only while its job is dead, because a dead task can be run again.
//
// `result` repeats this poll, with pauses that double from 250 ms to 10 s. A watch that all handles
// of a set share (`results.ts`) ends a pause early. The watch only saves time: if it fails, the
// polls still find the outcome. A task counts as ended without a result only after two polls in a
// row have found it so, because a cancellation stores its outcome after it has ended the job.
//
// An outcome at a later offset counts for this send only if that send replaced it (`#isOwn`). If
// the watch was running before the send (`#seen`), `result` waits first and polls afterwards.

import type * as Wire from "../../server/http/schemas/reply-types.ts";
import { cancelAt } from "../board/cancel.ts";
import { refText } from "../board/listed.ts";
import type { CallOptions } from "../cluster.ts";
import { AyderError, isTransient } from "../errors.ts";
import type { JobState } from "../listed-jobs.ts";
import { checkCall, checkMs } from "../options.ts";
import { groupPathOf } from "../paths.ts";
import { after, onAbort, orAbort, pause } from "../waiting.ts";
import {
  GROUP,
  keyOf,
  type Outcome,
  resultOf,
  type SendAddress,
  stateOf,
  stemOf,
  type TaskState,
} from "./record.ts";
import type { Shared } from "./set-state.ts";

// The declarations of users' libraries name this type by this file.
export type { TaskState };

/** One send of a task. `String(handle)` is what `tasks.handle` takes, in any process and either language. */
export interface TaskHandle<Result = unknown> {
  /** Its place in the task set, such as `normal:17`, which `tasks.get` and `tasks.retry` take. */
  readonly address: string;
  state(): Promise<TaskState>;
  /** The last value of `job.progress`; undefined if there is none. */
  progress<T = unknown>(): Promise<T | undefined>;
  /** Waits for the end, by default without a limit. Rejects with `task_failed`, `cancelled`, `result_unavailable` or `timed_out`. */
  result(options?: CallOptions): Promise<Result>;
  /**
   * Discards the task if it waits, and signals its handler if it runs. With an id, it cancels all
   * unfinished sends of that id and priority. Resolves to whether there was any.
   */
  cancel(): Promise<boolean>;
  toString(): string;
  toJSON(): string;
}

type Status = { readonly state: TaskState; readonly outcome?: Outcome };

const POLL_MS_MIN = 250;
const POLL_MS_MAX = 10_000;
const RUNNING: Partial<Record<JobState, TaskState>> = {
  ready: "waiting",
  delayed: "waiting",
  leased: "running",
};

/** The handle of a task in a cluster. */
export class Handle<Result> implements TaskHandle<Result> {
  readonly #shared: Shared;
  readonly #send: SendAddress;
  /** The final status that was reported. A later send with the same id must not change it. */
  #end: Status | undefined;
  #seen: ReadonlySet<string> | undefined;

  /** @param seen `Results.seen` from before the send. */
  constructor(shared: Shared, place: SendAddress, seen?: ReadonlySet<string>) {
    this.#seen = seen;
    this.#shared = shared;
    this.#send = place;
  }

  get address(): string {
    return refText(this.#send);
  }

  get #topic(): string {
    return `${this.#shared.set}.${this.#send.priority}`;
  }

  toString(): string {
    return `${this.#shared.set}/${stemOf(this.#send)}${this.#send.offset}`;
  }

  toJSON(): string {
    return this.toString();
  }

  async state(): Promise<TaskState> {
    return (await this.status()).state;
  }

  /** Its state, with its outcome if it has one. */
  async status(): Promise<Status> {
    return this.#keep(await this.#poll(true));
  }

  /** A failure is not kept, since a dead task can be run again. */
  #keep(status: Status): Status {
    if (this.#send.id !== undefined && ["done", "cancelled", "ended"].includes(status.state))
      this.#end = status;
    return status;
  }

  /**
   * Whether the first outcome at or after this send counts for it: it is the send's own, that of a
   * cancellation that included it, or that of a later send that ran in its place.
   */
  #isOwn(at: number, outcome: Outcome): boolean {
    const { offset } = this.#send;
    const { from, begun } = outcome.error ? outcome : {};
    if ((from ?? at) <= offset) return true;
    // Only a send that has begun can have taken the place of earlier ones.
    return this.#end === undefined && (from === undefined || begun === true);
  }

  async progress<T>(): Promise<T | undefined> {
    return (await this.#shared.results.read<T>("p", this.#send))?.value;
  }

  /** @param isThorough Whether a task without an outcome is looked up in its queue. */
  async #poll(isThorough: boolean, signal?: AbortSignal): Promise<Status> {
    if (this.#end?.outcome !== undefined) return this.#end;
    const { results } = this.#shared;
    const { offset, id } = this.#send;
    const read = () => results.read<Outcome>("r", this.#send, signal);
    let found = await read();
    if (!found && !isThorough) return { state: "waiting" };
    // A worker stores an outcome before the job is settled, or with it. So once the job is, no earlier outcome can appear.
    if (found?.offset !== offset) {
      const job = await this.#job(offset, signal);
      const state =
        RUNNING[((id !== undefined && !found && !this.#end && job.successor) || job).state];
      if (state !== undefined) return { state };
      found = await read();
    }
    if (!found || !this.#isOwn(found.offset, found.value)) return { state: "ended" };
    // An error counts only while its job is dead.
    const isFailed = found.value.error?.code === "task_failed";
    const again = isFailed ? RUNNING[(await this.#job(found.offset, signal)).state] : undefined;
    return again ? { state: again } : { state: stateOf(found.value), outcome: found.value };
  }

  #job(offset: number, signal?: AbortSignal): Promise<Wire.JobStatus> {
    const path = `${groupPathOf(this.#topic, GROUP)}/jobs/${this.#send.partition}/${offset}`;
    return this.#shared.ayder.cluster.json({ path, signal });
  }

  async result(options: CallOptions = {}): Promise<Result> {
    checkCall(options);
    const { timeoutMs, signal } = options;
    checkMs("timeoutMs", timeoutMs);
    // A stalled watch must not make a short wait miss a stored result.
    if ((timeoutMs ?? Infinity) < 4 * POLL_MS_MIN) this.#seen = undefined;
    const end = new AbortController();
    const forget = onAbort(signal, () => end.abort(signal?.reason));
    const late = () =>
      end.abort(
        new AyderError("timed_out", `The task ${this} has not ended within ${timeoutMs} ms`),
      );
    const timer = timeoutMs === undefined ? undefined : after(timeoutMs, late);
    let poke = new AbortController();
    const unsubscribe = this.#shared.results.subscribe(this.#send, (outcome) =>
      poke.abort(outcome ?? null),
    );
    const waitForOutcome = async (ms: number): Promise<Outcome | null | undefined> => {
      await orAbort(pause(ms, poke.signal), end.signal);
      const announced = poke.signal.reason;
      poke = new AbortController();
      return announced;
    };
    try {
      return resultOf(
        await orAbort(this.#outcome(waitForOutcome, end.signal), end.signal),
      ) as Result;
    } finally {
      clearTimeout(timer);
      forget();
      unsubscribe();
      end.abort();
      poke.abort();
    }
  }

  /** @param waitForOutcome Waits, and ends early with the outcome, or with null if one with the task's id was stored. */
  async #outcome(
    waitForOutcome: (ms: number) => Promise<Outcome | null | undefined>,
    signal: AbortSignal,
  ): Promise<Outcome> {
    const { results } = this.#shared;
    let [pauseMs, isThorough, wasEnded] = [POLL_MS_MIN, false, false];
    // A watch that is older than the task cannot miss its outcome, so the first poll can wait.
    if (this.#seen === results.seen && this.#seen?.has(keyOf("r", this.#send)) === false) {
      this.#seen = undefined;
      const announced = await waitForOutcome(pauseMs);
      if (announced && announced.error?.code !== "task_failed") return announced;
      isThorough = announced === undefined;
    }
    for (;;) {
      await results.watch();
      const status = await results
        .inTurn(() => this.#poll(isThorough, signal))
        .catch(unlessTransient);
      if (status && (status.outcome || wasEnded)) this.#keep(status);
      if (status?.outcome !== undefined) return status.outcome;
      // A cancellation stores its outcome after it has ended the task.
      if (wasEnded && status?.state === "ended") {
        const message = `The task ${this} has ended, and no result is stored: it needs resultTtlMs, or that time is over`;
        return { error: { code: "result_unavailable", message } };
      }
      wasEnded = status?.state === "ended";
      const announced = await waitForOutcome(wasEnded ? POLL_MS_MIN : pauseMs);
      if (announced && announced.error?.code !== "task_failed") return announced;
      isThorough = announced === undefined;
      pauseMs = isThorough ? Math.min(2 * pauseMs, POLL_MS_MAX) : POLL_MS_MIN;
    }
  }

  cancel(): Promise<boolean> {
    return cancelAt(this.#shared, this.#send);
  }
}

/** A wait for a result outlasts an outage. */
function unlessTransient(error: unknown): undefined {
  if (!isTransient(error)) throw error;
}

// Runs a handler for each job of a work queue. Whatever the concurrency, at most one request leases jobs, and carries
// acknowledgements, while one other settles and extends.

import { AyderError, isTransient, stopped, timedOut } from "./errors.ts";
import { Hold, type Job, type Verdict, type WireJob } from "./job.ts";
import { checkMs, optionCheck, type StopOptions } from "./options.ts";
import type { JobOutcome, Queue, QueueSettings, Results } from "./queue.ts";
import type { Tracing } from "./tracing.ts";
import { store, Transaction } from "./transaction.ts";
import { afterUnless, pause } from "./waiting.ts";

/**
 * Does one job. Returning acknowledges it, and throwing fails the attempt.
 * @param txn Stored together with the acknowledgement, and so exactly once.
 */
export type JobHandler = (job: Job, txn: Transaction) => unknown;

/** How a worker works. */
export interface WorkOptions {
  /** How many handlers run at once. Default: 1. */
  readonly concurrency?: number | undefined;
  /** The length of each lease, which the worker extends while the handler runs. Default: the queue's, at the start. */
  readonly leaseMs?: number | undefined;
  /** The most jobs that are leased ahead while handlers are quick. Default: 16 for each handler, up to 1,000. */
  readonly prefetch?: number | undefined;
  /** Settings that the queue gets at the start. `false`: a missing queue is an error, and is not created. */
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

const checkWork = optionCheck<WorkOptions>("work", {
  concurrency: 1,
  leaseMs: 1,
  prefetch: 1,
  queue: 1,
  timeoutMs: 1,
  untilEmpty: 1,
  onError: 1,
  onSettled: 1,
});

/** A poll is short, because a worker that stops waits for it: breaking it off could lose a job that is on its way. */
const WAIT_MS = 1000;
const PAUSE_MS = 500;
/** When the time of a stop is over, the last settlements get this long. */
const GIVE_BACK_MS = 2000;
/** The most jobs of one request, and the most with a reason, which can be long. */
const BATCH_MAX = 1000;
const REASONS_MAX = 100;
/** The worker leases ahead what its handlers begin in `AHEAD_MS`, and gives back what has waited for `WAITING_MS_MAX`. */
const AHEAD_MS = 20;
const WAITING_MS_MAX = 100;
/** A job that is given back has spent the rate all the same, so leasing ahead risks at most this part of what is left. */
const RATE_SHARE = 1 / 128;
const ACK: Verdict = { kind: "ack" };

/** A running worker. */
export class Worker {
  /** Resolves when the worker has stopped. Rejects when it cannot go on, as with a token that is not valid. */
  readonly done: Promise<void>;
  readonly #queue: Queue;
  readonly #tracing: Tracing | undefined;
  readonly #handler: JobHandler;
  readonly #options: WorkOptions;
  readonly #concurrency: number;
  readonly #stopping = new AbortController();
  /** Ends a request for jobs that outlasts the stop, because no node answers. */
  readonly #leaving = new AbortController();
  /** Ends all other requests, when the time of a stop is over. */
  readonly #abandoning = new AbortController();
  /** A job moves from `waiting` to `running` to `acks` or `others`, and from there into a request. */
  readonly #waiting: Hold[] = [];
  readonly #running = new Set<Hold>();
  readonly #acks: Hold[] = [];
  readonly #others: Hold[] = [];
  #leaseMs = 0;
  #attemptsMax = 0;
  #isLeasing = false;
  #isSettling = false;
  #isStepDue = false;
  /** Whether the last request found no job, and nothing was settled since it was sent. */
  #isEmpty = false;
  #settlements = 0;
  /** What the queue's rate allowed after the last request; undefined if it has none. */
  #rateLeft: number | undefined;
  /** The jobs that were given back since the rate last recovered. */
  #rateWasted = 0;
  #restUntilMs = 0;
  /** The moving average of a handler's time, and how many jobs have ended since leasing ahead last failed to pay. */
  #handlerMs = 0;
  #streak = 0;
  #failure: { readonly error: unknown } | undefined;
  #finish: (() => void) | undefined;

  constructor(
    queue: Queue,
    tracing: Tracing | undefined,
    handler: JobHandler,
    options: WorkOptions = {},
  ) {
    const { concurrency = 1, prefetch = 0 } = options;
    if (!Number.isInteger(concurrency) || concurrency < 1)
      throw new TypeError("concurrency must be a whole number, at least 1");
    if (!Number.isInteger(prefetch) || prefetch < 0)
      throw new TypeError("prefetch must be a whole number, at least 0");
    checkMs("timeoutMs", options.timeoutMs);
    checkWork(options, queue.cluster.warn);
    this.#queue = queue;
    this.#tracing = tracing;
    this.#handler = handler;
    this.#options = options;
    this.#concurrency = concurrency;
    this.done = this.#run();
  }

  /** Finishes and settles the jobs that have begun, and gives the others back. A handler must not await it. */
  stop(options?: StopOptions): Promise<void> {
    checkMs("timeoutMs", options?.timeoutMs);
    afterUnless(this.done, options?.timeoutMs, () => {
      for (const hold of this.#running) hold.abort("release", stopped());
      afterUnless(this.done, GIVE_BACK_MS, () => {
        this.#leaving.abort();
        this.#abandoning.abort(unanswered());
      });
    });
    this.#stopping.abort();
    this.#stepSoon();
    return this.done;
  }

  /** Begins no job for this long, as when a service has asked for a pause. The jobs stay with the queue meanwhile. */
  rest(ms: number): void {
    checkMs("ms", ms);
    this.#restUntilMs = Math.max(this.#restUntilMs, performance.now() + ms);
  }

  get #restMs(): number {
    return this.#restUntilMs - performance.now();
  }

  async #run(): Promise<void> {
    const { signal } = this.#stopping;
    while (this.#attemptsMax === 0 && !signal.aborted) {
      try {
        const terms = await this.#queue.open(this.#options.queue, { signal });
        this.#leaseMs = this.#options.leaseMs ?? terms.lease_ms;
        this.#attemptsMax = terms.max_attempts;
      } catch (error) {
        if (!signal.aborted) await this.#failed(error);
      }
    }
    let stoppedMs = Number.POSITIVE_INFINITY;
    const tick = (): void => {
      if (signal.aborted) stoppedMs = Math.min(stoppedMs, performance.now());
      if (performance.now() - stoppedMs > 3 * WAIT_MS) this.#leaving.abort();
      this.#watchLeases();
      this.#step();
    };
    const ticking = setInterval(tick, Math.min(WAITING_MS_MAX, this.#leaseMs / 8));
    await new Promise<void>((resolve) => {
      this.#finish = resolve;
      this.#step();
    });
    clearInterval(ticking);
    if (this.#failure !== undefined) throw this.#failure.error;
  }

  /** Lets the jobs that end at about the same time share a request. */
  #stepSoon(): void {
    if (this.#isStepDue) return;
    this.#isStepDue = true;
    const step = (): void => {
      this.#isStepDue = false;
      this.#step();
    };
    if (this.#waiting.length > 0) setTimeout(step, 0);
    else queueMicrotask(step);
  }

  /** Sends the requests that are due, or ends the worker. */
  #step(): void {
    if (this.#finish === undefined) return;
    const isStopping = this.#stopping.signal.aborted;
    const isDrained = this.#isEmpty && this.#options.untilEmpty === true;
    if (isStopping) this.#giveBack(this.#waiting.splice(0));
    const free = this.#concurrency - this.#running.size - this.#waiting.length;
    const room = Math.min(BATCH_MAX, free + this.#ahead());
    // Failed jobs that wait for their request count too, or they could pile up without limit.
    const mayLease =
      !(this.#isLeasing || isStopping || isDrained) && this.#others.length < BATCH_MAX;
    if (mayLease && (this.#acks.length > 0 ? room : free) > 0)
      void (this.#restMs > 0 ? this.#sitOut() : this.#lease(room));
    if (!this.#isSettling) void this.#settle();
    const isBusy = this.#isLeasing || this.#isSettling || this.#running.size > 0;
    if (!isBusy && (isStopping || isDrained)) this.#finish();
  }

  /** How many jobs to lease beyond the free handlers. */
  #ahead(): number {
    const { prefetch = Math.min(BATCH_MAX, 16 * this.#concurrency) } = this.#options;
    const begun = Math.floor((this.#concurrency * AHEAD_MS) / (this.#handlerMs + 0.001));
    const share = Math.max(
      0,
      Math.floor((this.#rateLeft ?? Infinity) * RATE_SHARE) - this.#rateWasted,
    );
    return this.#attemptsMax > 1 ? Math.min(prefetch, this.#streak, begun, share) : 0;
  }

  /** Takes the place of a lease during a rest. */
  async #sitOut(): Promise<void> {
    this.#isLeasing = true;
    const { signal } = this.#stopping;
    await pause(Math.min(this.#restMs, WAIT_MS), signal);
    const settlements = this.#settlements;
    if (this.#options.untilEmpty === true) {
      const hasReady = await this.#queue.hasReady(signal).catch(() => true);
      this.#isEmpty = !hasReady && settlements === this.#settlements;
    }
    this.#isLeasing = false;
    this.#stepSoon();
  }

  async #lease(limit: number): Promise<void> {
    this.#isLeasing = true;
    const acks = this.#acks.splice(0, BATCH_MAX);
    // The answers to acknowledgements come with the reply, so a request that has some does not wait.
    const { untilEmpty = false } = this.#options;
    const waitMs = acks.length > 0 || (untilEmpty && this.#rateLeft !== 0) ? 0 : WAIT_MS;
    const [sentMs, settlements] = [performance.now(), this.#settlements];
    const { signal } = this.#leaving;
    try {
      const request = { acks, limit, leaseMs: this.#leaseMs, waitMs };
      const { messages, results = [], rate_left: left } = await this.#queue.lease(request, signal);
      if ((left ?? 0) + messages.length > (this.#rateLeft ?? 0)) this.#rateWasted = 0;
      this.#rateLeft = left;
      // The node looks for jobs before the acknowledgements take effect, and each of those can free the next job of its key.
      const isNone = messages.length === 0 && acks.length === 0;
      // A poll can end just as the rate allows jobs again.
      const isSpent = untilEmpty && isNone && (left === 0 || waitMs > 0);
      const isHeldBack = isSpent && (await this.#queue.hasReady(signal).catch(() => true));
      this.#isEmpty = isNone && !isHeldBack && settlements === this.#settlements;
      if (messages.length === 0) this.#streak = 0;
      this.#conclude(acks, results);
      this.#take(messages, this.#renewedMs(sentMs));
    } catch (error) {
      this.#acks.push(...(signal.aborted ? acks : this.#worthAnotherCall(acks, error)));
      if (!signal.aborted) await this.#failed(error);
    }
    this.#isLeasing = false;
    this.#stepSoon();
  }

  /** When a lease began. After a poll or a failover that was shortly before the reply, not when the call was made. */
  #renewedMs(sentMs: number): number {
    return Math.max(sentMs, performance.now() - this.#leaseMs / 8);
  }

  #take(messages: readonly WireJob[], renewedMs: number): void {
    const { topic, group } = this.#queue;
    const holds = messages.map((wire) => new Hold(topic, group, wire, renewedMs));
    // A crash costs each waiting job an attempt. So only first attempts wait, and never a last one.
    const again = holds.filter(({ job }) => job.attempt > 1);
    this.#giveBack(again.splice(this.#concurrency - this.#running.size));
    this.#waiting.unshift(...again);
    this.#waiting.push(...holds.filter(({ job }) => job.attempt <= 1));
    this.#begin();
  }

  #giveBack(holds: readonly Hold[]): void {
    for (const hold of holds) {
      hold.job.release();
      this.#others.push(hold);
      this.#rateWasted += 1;
      this.#streak = 0;
    }
  }

  #begin(): void {
    while (this.#running.size < this.#concurrency && !this.#stopping.signal.aborted) {
      // Handlers that block the thread also block the timer, so the waiting time is checked here too.
      this.#giveBackStale();
      const hold = this.#waiting.shift();
      if (hold === undefined) return;
      this.#running.add(hold);
      void this.#perform(hold);
    }
  }

  #giveBackStale(): void {
    const nowMs = performance.now();
    if (
      nowMs < this.#restUntilMs ||
      nowMs - (this.#waiting[0]?.arrivedMs ?? nowMs) > Math.min(WAITING_MS_MAX, this.#leaseMs / 3)
    )
      this.#giveBack(this.#waiting.splice(0));
  }

  async #perform(hold: Hold): Promise<void> {
    const { job } = hold;
    const { cluster } = this.#queue;
    const span = this.#tracing?.working(job);
    const txn = new Transaction(cluster.warn, this.#tracing?.stamp(span));
    const beganMs = performance.now();
    hold.beganMs = beganMs;
    let isStored = false;
    try {
      // The executor turns a handler that throws at once into a rejection, so that `begin` does not recurse.
      await new Promise((resolve, reject) => {
        hold.cut = reject;
        const handled = span ? span.run(() => this.#handler(job, txn)) : this.#handler(job, txn);
        Promise.resolve(handled).then(resolve, reject);
      });
      span?.end();
      hold.cut = undefined;
      if (hold.verdict?.kind === "reject" && !txn.isEmpty)
        cluster.warn(
          `A rejected job of ${job.topic} stores nothing of its txn: write with ayder.transact instead`,
        );
      if (hold.verdict === undefined && !txn.isBare) {
        await store(cluster, txn.ack(job), { signal: this.#abandoning.signal });
        isStored = true;
      }
    } catch (error) {
      span?.end({ error });
      if (hold.verdict === undefined) job.retry({ reason: error ?? "Failed" });
      this.#report(error, job);
    }
    this.#handlerMs +=
      (performance.now() - beganMs - this.#handlerMs) / Math.min(8, ++this.#streak);
    this.#running.delete(hold);
    hold.verdict ??= ACK;
    if (isStored) this.#settled(hold, "acked");
    else (hold.verdict === ACK ? this.#acks : this.#others).push(hold);
    this.#changed();
    this.#begin();
    this.#stepSoon();
  }

  /** Notes that the queue may have a job again: a retry, or the next one of a key. */
  #changed(): void {
    this.#settlements += 1;
    this.#isEmpty = false;
  }

  #watchLeases(): void {
    this.#giveBackStale();
    const nowMs = performance.now();
    const { timeoutMs = Infinity } = this.#options;
    for (const hold of this.#running) {
      const { beganMs = nowMs, arrivedMs, queueLimitMs, renewedMs } = hold;
      if (nowMs >= arrivedMs + queueLimitMs) hold.abort("retry", timedOut(queueLimitMs));
      else if (nowMs >= beganMs + timeoutMs) hold.abort("retry", timedOut(timeoutMs));
      else if (nowMs >= renewedMs + this.#leaseMs) hold.lost.abort(lostLease(hold.job));
    }
  }

  async #settle(): Promise<void> {
    const sentMs = performance.now();
    const due: Hold[] = [];
    for (const hold of this.#running)
      if (!hold.isOver && sentMs - hold.renewedMs > this.#leaseMs / 3) due.push(hold);
    due.sort((a, b) => a.renewedMs - b.renewedMs).splice(BATCH_MAX - REASONS_MAX);
    const ended = this.#others.splice(0, REASONS_MAX);
    ended.push(...this.#acks.splice(0, BATCH_MAX - ended.length - due.length));
    if (ended.length + due.length === 0) return;
    this.#isSettling = true;
    try {
      const results = await this.#queue.settle(ended, due, this.#leaseMs, this.#abandoning.signal);
      const outcomes = this.#conclude(ended, results);
      for (const hold of due) {
        hold.isOver = outcomes.get(hold.job.lease) !== "extended";
        if (!hold.isOver) hold.renewedMs = this.#renewedMs(sentMs);
        else if (this.#running.has(hold)) hold.lost.abort(lostLease(hold.job));
      }
      if (ended.length > 0) this.#changed();
    } catch (error) {
      await this.#failed(error);
      this.#others.push(...this.#worthAnotherCall(ended, error));
    }
    this.#isSettling = false;
    this.#stepSoon();
  }

  /** The settlements of a failed call that are worth another. The others are reported, because their jobs may run again. */
  #worthAnotherCall(holds: readonly Hold[], error: unknown): Hold[] {
    return holds.filter(({ job, beganMs, renewedMs }) => {
      const isWorth =
        !this.#stopping.signal.aborted && performance.now() < renewedMs + this.#leaseMs;
      if (!isWorth && beganMs !== undefined) this.#report(error, job);
      return isWorth;
    });
  }

  #conclude(ended: readonly Hold[], results: Results): ReadonlyMap<string, string> {
    const outcomes = new Map(results.map(({ lease, outcome }) => [lease, outcome]));
    for (const hold of ended)
      if (hold.beganMs !== undefined)
        this.#settled(hold, outcomes.get(hold.job.lease) as JobOutcome);
    return outcomes;
  }

  #settled({ job, verdict, isCut }: Hold, outcome: JobOutcome): void {
    if (outcome === "expired" && !isCut) this.#report(lostLease(job), job);
    try {
      this.#options.onSettled?.(job, outcome, verdict?.reason);
    } catch (error) {
      this.#report(error, job);
    }
  }

  /** Waits after a failure that may pass. Any other stops the worker. */
  async #failed(error: unknown): Promise<void> {
    if (isTransient(error)) {
      this.#report(error);
      await pause(PAUSE_MS, this.#stopping.signal);
    } else this.#fail(error);
  }

  #fail(error: unknown): void {
    this.#failure ??= { error };
    this.#stopping.abort();
  }

  #report(error: unknown, job?: Job): void {
    try {
      // biome-ignore lint/suspicious/noConsole: a library has no other place for an error that nobody awaits.
      if (this.#options.onError === undefined) console.error(error);
      else this.#options.onError(error, job);
    } catch (thrown) {
      this.#fail(thrown);
    }
  }
}

const unanswered = (): AyderError =>
  new AyderError("unreachable", "No reply before the time of stop() was over", {
    reply: { outcome: "unknown" },
  });

const lostLease = ({ topic, partition, offset }: Job): AyderError =>
  new AyderError(
    "lease_expired",
    `The lease of job ${topic}/${partition}/${offset} is over: another worker may do it again`,
  );

// Runs a handler for each job of some work queues. Whatever the concurrency, at most one request
// leases jobs, and carries acknowledgements, while one other for each queue settles and extends.
// While jobs of a lower priority wait in the worker, a further poll watches the higher queues.
//
// Each leased job is a `Hold`, which passes these stages:
//
// 1. `#lease` asks for as many jobs as there are free handlers, and for more if handlers are fast.
// 2. The job waits in `#waiting`, ordered by priority. It is given back after 100 ms, so that
//    another worker can take it. Only first attempts wait, since a crash costs each an attempt.
// 3. `#perform` runs the handler. Meanwhile `#settle` extends the lease after each third of its
//    time, and `#watchLeases` aborts a handler whose time limit or lease is over.
// 4. If the handler has written to its transaction, that is stored with the acknowledgement.
//    Otherwise the verdict waits in `#acks` or `#others` for the next request.
//
// Events only change these lists and call `#stepSoon`. `#step` then decides which requests are due,
// so jobs that end together share one. A transient error is reported and tried again, and any other
// stops the worker. A `Policy` adds the rules of tasks (`tasks/DESIGN.md`).

import type * as Wire from "../server/http/schemas/reply-types.ts";
import { AyderError, cancelled, chainOf, isTransient, stopped, timedOut } from "./errors.ts";
import type { Hold, Job, Verdict } from "./job.ts";
import { LastAttempts } from "./last-attempts.ts";
import { LateReplies } from "./late-replies.ts";
import { checkMs, checkStop, type StopOptions } from "./options.ts";
import type { JobOutcome, Queue } from "./queue.ts";
import type { QueueSet } from "./queue-set.ts";
import type { Tracing } from "./tracing.ts";
import { storeCreating, Transaction } from "./transaction.ts";
import { afterUnless, orAbort, pause } from "./waiting.ts";
import {
  checkWork,
  type JobHandler,
  type Policy,
  type Store,
  type WorkOptions,
} from "./work-options.ts";

// The declarations of users' libraries name these types by this file.
export type { JobHandler, WorkOptions };

/** A poll is short, because a worker that stops waits for it: breaking it off could lose a job that is on its way. */
const WAIT_MS = 1000;
const PAUSE_MS = 500;
/** When the time of a stop is over, the last settlements get this long. */
const GIVE_BACK_MS = 2000;
/** For so long after its end, a worker still gives back what a stalled node hands out. */
const LATE_MS = 5000;
/** The most jobs of one request, the most that are not acknowledged, and the most characters of their reasons. */
const BATCH_MAX = 1000;
const OTHERS_MAX = 100;
const REASONS_CHARS_MAX = 100_000;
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
  readonly #queues: QueueSet;
  readonly #tracing: Tracing | undefined;
  readonly #handler: JobHandler;
  readonly #options: WorkOptions;
  readonly #policy: Policy | undefined;
  #concurrency: number;
  readonly #stopping = new AbortController();
  /** Ends a request for jobs that outlasts the stop, because no node answers. */
  readonly #leaving = new AbortController();
  /** Ends all other requests, when the time of a stop is over. */
  readonly #abandoning = new AbortController();
  /** A job moves from `waiting` to `running` to `acks` or `others`, and from there into a request. `waiting` is sorted by rank. */
  readonly #waiting: Hold[] = [];
  readonly #running = new Set<Hold>();
  readonly #acks: Hold[] = [];
  readonly #others: Hold[] = [];
  readonly #last = new LastAttempts((holds) => this.#release(holds));
  readonly #late = new LateReplies(
    (text) =>
      this.#release(
        (JSON.parse(text) as Wire.Leased).messages.map((wire) => this.#queues.hold(wire, 0)),
      ),
    () => this.#leaseMs,
  );
  #leaseMs = 0;
  #attemptsMax = 0;
  #isLeasing = false;
  #isWatching = false;
  #isSettling = false;
  #isStepDue = false;
  /** Whether the last request found no job, and nothing was settled since it was sent. */
  #isEmpty = false;
  #isHeldBack = false;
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

  /** @internal */
  constructor(
    queues: QueueSet,
    tracing: Tracing | undefined,
    handler: JobHandler,
    options: WorkOptions = {},
    policy?: Policy,
  ) {
    this.#policy = policy;
    checkWork(options);
    this.#queues = queues;
    this.#tracing = tracing;
    this.#handler = handler;
    this.#options = options;
    this.#concurrency = options.concurrency ?? 1;
    this.done = this.#run();
  }

  /** Whether the worker takes jobs, or waits for a node to do so. False once it stops, by `stop`, `untilEmpty` or a failure. */
  get isAlive(): boolean {
    return !this.#stopping.signal.aborted;
  }

  /** How many handlers run at once. A change ends none that has begun, and with 0 none begins. */
  get concurrency(): number {
    return this.#concurrency;
  }

  set concurrency(count: number) {
    if (!Number.isInteger(count) || count < 0)
      throw new TypeError("concurrency must be a whole number, at least 0");
    this.#concurrency = count;
    this.#begin();
    this.#stepSoon();
  }

  /** Finishes and settles the jobs that have begun, and gives the others back. A handler must not await it. */
  stop(options?: StopOptions): Promise<void> {
    checkStop(options);
    afterUnless(this.done, options?.timeoutMs, () => void this.#abandon());
    this.#stopping.abort();
    this.#stepSoon();
    return this.done;
  }

  /** Ends the attempts that have outlasted the time of a stop. */
  async #abandon(): Promise<void> {
    for (const hold of this.#running) hold.abort("release", stopped());
    await Promise.allSettled(Array.from(this.#running, (hold) => hold.isolated));
    afterUnless(this.done, GIVE_BACK_MS, () => {
      this.#leaving.abort();
      this.#abandoning.abort(unanswered());
    });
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
        if (this.#policy) await orAbort(this.#policy.prepare(), signal);
        const terms = await this.#queues.open(this.#options.queue, signal);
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
    this.#late.endIn(LATE_MS);
    this.#finish = undefined;
    this.#stopping.abort();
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
      !(this.#isLeasing || isStopping || isDrained || this.#isStocked) &&
      this.#others.length < BATCH_MAX &&
      !this.#last.isReleasing;
    if (mayLease && (this.#acks.length > 0 ? room : free) > 0)
      void (this.#restMs > 0 ? this.#sitOut() : this.#lease(room));
    this.#watchHigher();
    if (!this.#isSettling) void this.#settle();
    const isBusy = this.#isLeasing || !this.#isIdle || this.#last.isReleasing;
    if (!isBusy && (isStopping || isDrained)) this.#finish();
  }

  /** Whether acknowledgements can wait for the next lease, which is at most `WAITING_MS_MAX` away. */
  get #isStocked(): boolean {
    return this.#policy?.isIsolated === true && this.#waiting.length > 2 * this.#concurrency;
  }

  /** Whether the worker holds no job but the acknowledgements that the next lease would carry. */
  get #isIdle(): boolean {
    return this.#running.size + this.#others.length === 0 && !this.#isSettling && !this.#isWatching;
  }

  /** Gives jobs back in a request of their own. Resolves to whether the node has confirmed that. */
  async #release(holds: readonly Hold[]): Promise<boolean> {
    try {
      await this.#queues.release(holds, this.#abandoning.signal);
      return true;
    } catch (error) {
      this.report(error);
      this.#giveBack(holds);
      return false;
    } finally {
      setTimeout(() => this.#stepSoon(), 0);
    }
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
      const hasReady = await this.#queues.hasReady(signal).catch(() => true);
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
    const waitMs = acks.length > 0 || (untilEmpty && !this.#isHeldBack) ? 0 : WAIT_MS;
    const [sentMs, settlements] = [performance.now(), this.#settlements];
    const { signal } = this.#leaving;
    try {
      const request = { acks, limit, leaseMs: this.#leaseMs, waitMs };
      const {
        messages,
        results = [],
        rate_left: left,
      } = await this.#queues.lease(request, signal, this.#late);
      if ((left ?? 0) + messages.length > (this.#rateLeft ?? 0)) this.#rateWasted = 0;
      this.#rateLeft = left;
      // The node looks for jobs before the acknowledgements take effect, and each of those can free the next job of its key.
      const isNone = messages.length === 0 && acks.length === 0;
      // A rate, or the limit of leases, may hold ready jobs back.
      this.#isHeldBack =
        untilEmpty &&
        isNone &&
        (this.#last.hasPostponed(sentMs) ||
          (await this.#queues.hasReady(signal).catch(() => true)));
      this.#isEmpty = isNone && !this.#isHeldBack && settlements === this.#settlements;
      if (messages.length === 0) this.#streak = 0;
      this.#conclude(acks, this.#queues.finder(results));
      this.#take(messages, this.#renewedMs(sentMs));
      // The queue is empty, so the result of a quick job goes ahead of the next poll.
      if (waitMs > 0 && messages.length === 1 && limit > 1) await pause(0);
    } catch (error) {
      this.#acks.push(...(signal.aborted ? acks : this.#worthAnotherCall(acks, error)));
      if (!signal.aborted) await this.#failed(error);
    }
    this.#isLeasing = false;
    this.#stepSoon();
  }

  /** Keeps a poll open on the queues above the jobs that wait. It is short, as their wait is. */
  #watchHigher(): void {
    const above = this.#waiting.at(0)?.rank ?? 0;
    if (above === 0 || this.#isWatching || this.#concurrency === 0) return;
    this.#isWatching = true;
    const [sentMs, limit] = [performance.now(), Math.min(BATCH_MAX, this.#concurrency)];
    const request = { acks: [], limit, leaseMs: this.#leaseMs, waitMs: WAITING_MS_MAX, above };
    const { signal } = this.#leaving;
    void this.#queues
      .lease(request, signal, this.#late)
      .then(({ messages }) => this.#take(messages, this.#renewedMs(sentMs)))
      .catch((error: unknown) => (signal.aborted ? undefined : this.#failed(error)))
      .then(() => {
        this.#isWatching = false;
        this.#stepSoon();
      });
  }

  /** When a lease began. After a poll or a failover that was shortly before the reply, not when the call was made. */
  #renewedMs(sentMs: number): number {
    return Math.max(sentMs, performance.now() - this.#leaseMs / 8);
  }

  #take(messages: readonly Wire.LeasedJob[], renewedMs: number): void {
    const holds = messages.map((wire) => this.#queues.hold(wire, renewedMs));
    const isLast = (hold: Hold): boolean =>
      isAgain(hold) &&
      (this.#policy?.isLast?.(hold.job) ?? (!this.#last.isCalm && this.#queues.isLast(hold)));
    const kept = this.#last.admit(holds, isLast);
    if (kept.length > 0) this.#lineUp(kept);
  }

  #lineUp(holds: readonly Hold[]): void {
    // Lower jobs yield, because the higher queue may have more than this reply has brought.
    const lower = this.#waiting.findIndex(({ rank }) => rank > (holds[0] as Hold).rank);
    const streak = this.#streak;
    if (lower >= 0) this.#giveBack(this.#waiting.splice(lower));
    this.#streak = streak;
    this.#waiting.push(...holds);
    // A crash costs each waiting job an attempt. So only first attempts wait, and never a last one.
    if (holds.some(isAgain)) {
      this.#waiting.sort((a, b) => a.rank - b.rank || Number(isAgain(b)) - Number(isAgain(a)));
      const beyond = this.#waiting.splice(Math.max(0, this.#concurrency - this.#running.size));
      const again = beyond.filter(isAgain);
      const rankMax = again[0]?.rank ?? Infinity;
      this.#waiting.push(...beyond.filter((hold) => !isAgain(hold) && hold.rank <= rankMax));
      this.#giveBack(beyond.filter((hold) => isAgain(hold) || hold.rank > rankMax));
    }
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
    const gate = this.#last.gateOf(hold);
    if (gate !== undefined && !((await gate) && this.isAlive && !hold.job.signal.aborted)) {
      this.#running.delete(hold);
      return this.#giveBack([hold]);
    }
    const { job } = hold;
    const { cluster } = this.#queues;
    const span = this.#tracing?.working(job);
    const txn = new Transaction(this.#tracing?.stamp(span));
    const beganMs = performance.now();
    hold.beganMs = beganMs;
    let isStored = false;
    try {
      // The executor turns a handler that throws at once into a rejection, so that `begin` does not recurse.
      await new Promise((resolve, reject) => {
        hold.cut = reject;
        const handled = span ? span.run(() => this.#handler(job, txn)) : this.#handler(job, txn);
        if (this.#policy?.isIsolated) hold.isolated = handled;
        Promise.resolve(handled).then(resolve, reject);
      });
      Transaction.seal(txn);
      span?.end();
      hold.cut = undefined;
      if (hold.verdict?.kind === "reject" && !txn.isEmpty)
        cluster.warn(
          `A rejected job of ${job.topic} stores nothing of its txn: write with ayder.transact instead`,
        );
      if (hold.verdict === undefined && !txn.isBare && !hold.isCancelled) {
        const { signal } = this.#abandoning;
        const store: Store = (options) => storeCreating(cluster, txn, { ...options, signal });
        Transaction.amend(txn, () => txn.ack(job));
        const refusal = await (this.#policy?.store?.(job, txn, store) ?? store());
        isStored = refusal === undefined;
        // Another attempt would repeat what the handler does, and be refused again.
        if (refusal !== undefined) {
          job.reject(refusal.message);
          this.report(refusal, job);
        }
      }
    } catch (error) {
      Transaction.seal(txn);
      span?.end({ error });
      hold.cut = undefined;
      if (hold.verdict === undefined) job.retry({ reason: error ?? "Failed" });
      if (!(hold.isCancelled && chainOf(error).includes(job.signal.reason)))
        this.report(error, job);
      if (hold.isolated !== undefined) await Promise.allSettled([hold.isolated]);
    }
    if (hold.verdict?.kind === "retry")
      hold.verdict = this.#policy?.afterFailure?.(job, hold.verdict) ?? hold.verdict;
    const noting = hold.isOver ? undefined : this.#policy?.beforeSettle?.(job, hold.verdict ?? ACK);
    if (noting !== undefined) await noting;
    // The release frees the key of a cancelled job, so it waits for the end of the handler.
    if (hold.isCancelled && !isStored) hold.verdict = { kind: "release" };
    if (isStored) this.#last.ended(hold);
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
    for (const hold of this.#running) {
      const timeoutMs = this.#policy?.limitMs?.(hold.job) ?? this.#options.timeoutMs ?? Infinity;
      const { beganMs = nowMs, arrivedMs, queueLimitMs, renewedMs } = hold;
      if (nowMs >= arrivedMs + queueLimitMs) hold.abort("retry", timedOut(queueLimitMs));
      else if (nowMs >= beganMs + timeoutMs) hold.abort("retry", timedOut(timeoutMs));
      else if (nowMs >= renewedMs + this.#leaseMs) hold.lost.abort(lostLease(hold.job));
    }
  }

  async #settle(): Promise<void> {
    const nowMs = performance.now();
    const isDue = (hold: Hold): boolean =>
      !hold.isOver && nowMs - hold.renewedMs > this.#leaseMs / 3;
    const due: Hold[] = [];
    for (const hold of this.#running) if (isDue(hold)) due.push(hold);
    due.sort((a, b) => a.renewedMs - b.renewedMs).splice(BATCH_MAX - OTHERS_MAX);
    const ended = this.#others.splice(0, countThatFits(this.#others));
    if (!this.#isStocked)
      ended.push(...this.#acks.splice(0, BATCH_MAX - ended.length - due.length));
    if (ended.length + due.length === 0) return;
    this.#isSettling = true;
    const queueOf = ({ job }: Hold): Queue => this.#queues.queueOf(job);
    await Promise.all(
      Array.from(new Set([...ended, ...due].map(queueOf)), (queue) => {
        const isOwn = (hold: Hold): boolean => queueOf(hold) === queue;
        return this.#settleAt(queue, ended.filter(isOwn), due.filter(isOwn));
      }),
    );
    this.#isSettling = false;
    this.#stepSoon();
  }

  async #settleAt(queue: Queue, ended: readonly Hold[], due: readonly Hold[]): Promise<void> {
    const sentMs = performance.now();
    try {
      const results = await queue.settle(ended, due, this.#leaseMs, this.#abandoning.signal);
      const resultOf = this.#queues.finder(results);
      this.#conclude(ended, resultOf);
      for (const hold of due) {
        hold.isOver = resultOf(hold)?.outcome !== "extended";
        hold.isCancelled = resultOf(hold)?.cancelled === true;
        if (!hold.isOver) hold.renewedMs = this.#renewedMs(sentMs);
        else if (this.#running.has(hold))
          hold.lost.abort(hold.isCancelled ? cancelled() : lostLease(hold.job));
      }
      if (ended.length > 0) this.#changed();
    } catch (error) {
      await this.#failed(error);
      this.#others.push(...this.#worthAnotherCall(ended, error));
    }
  }

  /** The settlements of a failed call that are worth another. The others are reported, because their jobs may run again. */
  #worthAnotherCall(holds: readonly Hold[], error: unknown): Hold[] {
    return holds.filter((hold) => {
      const { job, beganMs, renewedMs } = hold;
      const isWorth =
        !this.#stopping.signal.aborted && performance.now() < renewedMs + this.#leaseMs;
      if (!isWorth && beganMs !== undefined) this.report(error, job);
      if (!isWorth) this.#last.ended(hold);
      return isWorth;
    });
  }

  #conclude(ended: readonly Hold[], resultOf: (hold: Hold) => Wire.LeaseResult | undefined): void {
    for (const hold of ended) {
      this.#last.ended(hold);
      if (hold.beganMs === undefined) continue;
      const result = resultOf(hold);
      const isCancelled = hold.isCancelled || result?.cancelled === true;
      this.#settled(hold, isCancelled ? "cancelled" : (result?.outcome as JobOutcome));
    }
  }

  #settled({ job, verdict, isCut }: Hold, outcome: JobOutcome): void {
    if (outcome === "expired" && !isCut) this.report(lostLease(job), job);
    try {
      const reason = outcome === "cancelled" ? cancelled().message : verdict?.reason;
      this.#options.onSettled?.(job, outcome, reason);
    } catch (error) {
      this.report(error, job);
    }
  }

  /** Waits after a failure that may pass. Any other stops the worker. */
  async #failed(error: unknown): Promise<void> {
    if (isTransient(error)) {
      this.report(error);
      await pause(PAUSE_MS, this.#stopping.signal);
    } else this.#fail(error);
  }

  #fail(error: unknown): void {
    this.#failure ??= { error };
    this.#stopping.abort();
  }

  /** Passes an error to `onError`. */
  report(error: unknown, job?: Job): void {
    try {
      // biome-ignore lint/suspicious/noConsole: a library has no other place for an error that nobody awaits.
      if (this.#options.onError === undefined) console.error(error);
      else this.#options.onError(error, job);
    } catch (thrown) {
      this.#fail(thrown);
    }
  }
}

const isAgain = ({ job }: Hold): boolean => job.attempt > 1;

/** How many of these jobs one request can settle. */
function countThatFits(holds: readonly Hold[]): number {
  let chars = 0;
  const count = holds.findIndex(({ verdict }, at) => {
    chars += (verdict?.reason?.length ?? 0) + (verdict?.trace?.length ?? 0);
    return at === OTHERS_MAX || chars > REASONS_CHARS_MAX;
  });
  return count < 0 ? holds.length : count;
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

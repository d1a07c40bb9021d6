// A message of a work queue in the hands of a worker, and what its handler has decided about it.

import type * as Wire from "../server/http/schemas/reply-types.ts";
import { chainOf } from "./errors.ts";
import { Message } from "./messages.ts";
import { optionCheck } from "./options.ts";

interface RetryOptions {
  readonly delayMs?: number;
  readonly reason?: unknown;
  /** By default that of `reason`, if that is an error. */
  readonly stackTrace?: string | undefined;
}

/** How a job is settled. */
export interface Verdict {
  readonly kind: "ack" | "retry" | "release" | "reject";
  readonly reason?: string | undefined;
  /** The reason at length, with its stack trace. */
  readonly trace?: string | undefined;
  readonly delayMs?: number | undefined;
}

/** The node keeps no more of a stack trace, and takes no longer delay. */
const REASON_CHARS_MAX = 4000;
const DELAY_MS_MAX = 2_592_000_000;
/** The text of an error leaves room for its stack trace. */
const TEXT_CHARS_MAX = 1000;
/** A line of a stack trace in V8 and Bun, or in Firefox and Safari. */
const FRAME = /^\s+at |^\S*@.*:\d+$/;

/** What a worker knows about one lease. Times are those of `performance.now()`. */
export class Hold {
  readonly job: Job;
  readonly arrivedMs = performance.now();
  readonly queueLimitMs: number;
  /** @internal */
  readonly wire: Wire.LeasedJob;
  /** When the handler began. */
  beganMs: number | undefined;
  /** Ends the wait for the handler. Set while that runs. */
  cut: ((error: unknown) => void) | undefined;
  /** The end of a handler in another process. That is sure to come, so the lease is kept for it even after a cut. */
  isolated: unknown;
  /** Whether the worker has ended the attempt. What the handler decides afterwards does not count. */
  isCut = false;
  /** When the lease began or was last extended. */
  renewedMs: number;
  /** Whether the node has said that the lease is over. */
  isOver = false;
  isCancelled = false;
  /** The place of the job's queue in a strict order; 0 is the highest. */
  rank = 0;
  verdict: Verdict | undefined;
  /** Made on demand, because most handlers never ask for the signal. */
  #lost: AbortController | undefined;

  /** @internal */
  constructor(topic: string, group: string, wire: Wire.LeasedJob, renewedMs: number) {
    this.job = new Job(topic, group, wire, this);
    this.renewedMs = renewedMs;
    this.queueLimitMs = wire.timeout_ms ?? Infinity;
    this.wire = wire;
  }

  decide(verdict: Verdict): void {
    if (!this.isCut) this.verdict = verdict;
  }

  /** Ends the attempt without waiting for the handler, if that still runs. */
  abort(kind: "retry" | "release", error: Error): void {
    if (this.cut === undefined || this.isCut) return;
    this.decide({ kind, reason: error.message });
    this.isCut = true;
    this.cut(error);
    this.lost.abort(error);
  }

  get lost(): AbortController {
    this.#lost ??= new AbortController();
    return this.#lost;
  }
}

/** What the worker knows about a job. Programs do not see it. */
export let holdOf: (job: Job) => Hold;

/** A job. `retry`, `reject` and `release` take effect when the handler ends; the last call counts. */
export class Job extends Message {
  readonly topic: string;
  readonly group: string;
  readonly lease: string;
  /** How often the job was handed out, now included. */
  readonly attempt: number;
  /** The queue's time limit for this attempt, if it has one. */
  readonly timeoutMs: number | undefined;
  /** Whether it was dead, and a redrive has brought it back. */
  readonly isRedriven: boolean;
  readonly #hold: Hold;

  static {
    holdOf = (job) => job.#hold;
  }

  /** @internal */
  constructor(topic: string, group: string, wire: Wire.LeasedJob, hold: Hold) {
    super(wire);
    this.topic = topic;
    this.group = group;
    this.lease = wire.lease;
    this.attempt = wire.attempt;
    this.timeoutMs = wire.timeout_ms;
    this.isRedriven = wire.redriven === true;
    this.#hold = hold;
  }

  /** Whether the attempt before has ended because its lease expired. */
  get hasExpired(): boolean {
    return this.#hold.wire.expired === true;
  }

  /** Whether `retry`, `reject` or `release` was called, or the attempt was aborted. */
  get isDecided(): boolean {
    return this.#hold.verdict !== undefined;
  }

  /** Aborted when the job is cancelled, its lease is lost, or the time of the attempt or of `stop` is over. */
  get signal(): AbortSignal {
    return this.#hold.lost.signal;
  }

  /** Fails this attempt. The next one comes after `delayMs` (30 days at most), or after the backoff of the queue. */
  retry(options: RetryOptions = {}): void {
    checkRetry(options);
    const { delayMs, reason, stackTrace } = options;
    this.#hold.decide({
      kind: "retry",
      ...explained(reason, stackTrace),
      delayMs: delayOf(delayMs),
    });
  }

  /** Gives the job up without further attempts. The queue keeps it as dead, or moves it to its dead-letter topic. */
  reject(reason?: unknown): void {
    this.#hold.decide({ kind: "reject", ...explained(reason) });
  }

  /** Gives the job back, to be handed out at once or after `delayMs` (30 days at most). This does not count as an attempt. */
  release(options?: { readonly delayMs?: number | undefined }): void {
    checkRelease(options);
    this.#hold.decide({ kind: "release", delayMs: delayOf(options?.delayMs) });
  }
}

const checkRetry = optionCheck<RetryOptions>("job.retry", { delayMs: 1, reason: 1, stackTrace: 1 });
const checkRelease = optionCheck<Pick<RetryOptions, "delayMs">>("job.release", { delayMs: 1 });

function delayOf(delayMs: number | undefined): number | undefined {
  if (delayMs === undefined) return undefined;
  if (Number.isNaN(Number(delayMs))) throw new TypeError("delayMs must be a number");
  return Math.max(0, Math.min(Math.ceil(delayMs), DELAY_MS_MAX));
}

const explained = (reason: unknown, stackTrace?: string): Pick<Verdict, "reason" | "trace"> => ({
  reason: reasonOf(reason),
  trace: stackTrace ? cut(String(stackTrace), REASON_CHARS_MAX) : traceOf(reason),
});

/** `instanceof` alone would miss an error of another realm, as under Jest. */
const isError = (value: unknown): boolean =>
  value instanceof Error || Object.prototype.toString.call(value) === "[object Error]";

/** Half of a surrogate pair is no UTF-8. */
const cut = (text: string, charsMax: number): string =>
  text.slice(0, charsMax).replace(/\p{Surrogate}/gu, "\ufffd");

/** A short text for anything that a handler can throw. */
export function reasonOf(reason: unknown): string | undefined {
  if (reason === undefined) return undefined;
  try {
    const isPlain = typeof reason === "object" && !isError(reason);
    return cut(isPlain ? JSON.stringify(reason) : String(reason), TEXT_CHARS_MAX);
  } catch {
    return "An error that has no text";
  }
}

/** An error with its stack trace and its causes, or a long text. Undefined if `reasonOf` says all. */
export function traceOf(reason: unknown): string | undefined {
  if (typeof reason === "string")
    return reason.length > TEXT_CHARS_MAX ? cut(reason, REASON_CHARS_MAX) : undefined;
  try {
    if (!isError(reason)) return undefined;
    const parts = chainOf(reason).map((error) => {
      const lines = typeof error.stack === "string" ? error.stack.split("\n") : [];
      return [reasonOf(error), ...lines.filter((line) => FRAME.test(line))].join("\n");
    });
    return cut(parts.join("\nCaused by: "), REASON_CHARS_MAX);
  } catch {
    // A getter of the error has thrown.
    return undefined;
  }
}

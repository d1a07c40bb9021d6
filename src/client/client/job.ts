// A message of a work queue in the hands of a worker, and what its handler has decided about it.

import { Message, type WireMessage } from "./messages.ts";

/** A leased message as the API returns it. */
export interface WireJob extends WireMessage {
  readonly lease: string;
  readonly attempt: number;
  /** The queue's time limit. */
  readonly timeout_ms?: number;
}

/** How a job is settled. */
export interface Verdict {
  readonly kind: "ack" | "retry" | "release" | "reject";
  readonly reason?: string | undefined;
  readonly delayMs?: number | undefined;
}

/** The node keeps no more of a reason, and takes no longer delay. */
const REASON_CHARS_MAX = 1000;
const DELAY_MS_MAX = 2_592_000_000;

/** What a worker knows about one lease. Times are those of `performance.now()`. */
export class Hold {
  readonly job: Job;
  readonly arrivedMs = performance.now();
  readonly queueLimitMs: number;
  /** When the handler began. */
  beganMs: number | undefined;
  /** Ends the wait for the handler. Set while that runs. */
  cut: ((error: unknown) => void) | undefined;
  /** Whether the worker has ended the attempt. What the handler decides afterwards does not count. */
  isCut = false;
  /** When the lease began or was last extended. */
  renewedMs: number;
  /** Whether the node has said that the lease is over. */
  isOver = false;
  verdict: Verdict | undefined;
  /** Made on demand, because most handlers never ask for the signal. */
  #lost: AbortController | undefined;

  constructor(topic: string, group: string, wire: WireJob, renewedMs: number) {
    this.job = new Job(topic, group, wire, this);
    this.renewedMs = renewedMs;
    this.queueLimitMs = wire.timeout_ms ?? Infinity;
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

/** A job. `retry`, `reject` and `release` take effect when the handler ends; the last call counts. */
export class Job extends Message {
  readonly topic: string;
  readonly group: string;
  readonly lease: string;
  /** How often the job was handed out, now included. */
  readonly attempt: number;
  /** The queue's time limit for this attempt, if it has one. */
  readonly timeoutMs: number | undefined;
  readonly #hold: Hold;

  constructor(topic: string, group: string, wire: WireJob, hold: Hold) {
    super(wire);
    this.topic = topic;
    this.group = group;
    this.lease = wire.lease;
    this.attempt = wire.attempt;
    this.timeoutMs = wire.timeout_ms;
    this.#hold = hold;
  }

  /** Aborted when the lease is lost, or the time of the attempt or of `stop` is over. Another worker may then have the job. */
  get signal(): AbortSignal {
    return this.#hold.lost.signal;
  }

  /** Fails this attempt. The next one comes after `delayMs` (30 days at most), or after the backoff of the queue. */
  retry({ delayMs, reason }: { readonly delayMs?: number; readonly reason?: unknown } = {}): void {
    if (Number.isNaN(Number(delayMs ?? 0))) throw new TypeError("delayMs must be a number");
    this.#hold.decide({
      kind: "retry",
      reason: reasonOf(reason),
      delayMs: delayMs === undefined ? undefined : within(Math.ceil(delayMs), DELAY_MS_MAX),
    });
  }

  /** Gives the job up without further attempts. It goes to the dead-letter topic, if the queue has one. */
  reject(reason?: unknown): void {
    this.#hold.decide({ kind: "reject", reason: reasonOf(reason) });
  }

  /** Gives the job back at once. This does not count as an attempt. */
  release(): void {
    this.#hold.decide({ kind: "release" });
  }
}

const within = (value: number, max: number): number => Math.max(0, Math.min(value, max));

/** A short text for anything that a handler can throw. */
export function reasonOf(reason: unknown): string | undefined {
  if (reason === undefined) return undefined;
  try {
    const isPlain = typeof reason === "object" && !(reason instanceof Error);
    const text = (isPlain ? JSON.stringify(reason) : String(reason)).slice(0, REASON_CHARS_MAX);
    // Half of a surrogate pair is no UTF-8.
    return text.replace(/\p{Surrogate}/gu, "\ufffd");
  } catch {
    return "An error that has no text";
  }
}

// Notices the topics whose writes keep being refused, or whose events are left out. Their senders often tell nobody.
// A refusal that a retry can end is normal while the topic gets records: after a redirect, an election or a rate limit.
// Any other one is a loss for its sender, however well the other senders of the topic fare.

import type { Logger } from "../../base/lib/runtime/logger.ts";
import type { Broker } from "../../engine/broker/mod.ts";
import { isName } from "../../engine/topics/mod.ts";

/** A run of refusals ends after so long without one. */
const QUIET_MS = 600_000;
/** A run is a problem with three refusals over ten seconds, or with twenty that no retry can end. */
const [COUNT_MIN, SPAN_MS_MIN, BURST_MIN] = [3, 10_000, 20];
const LOG_EVERY_MS = 60_000;
/** The most runs, and the most before only existing topics get one: a client can make up any number of names. */
const [RUNS_MAX, RUNS_OF_NAMES_MAX] = [1000, 100];
const REASON_CHARS_MAX = 300;

const short = (reason: string): string => reason.slice(0, REASON_CHARS_MAX).toWellFormed();

/** Some refused writes to one topic. */
export interface RefusedWrites {
  readonly topic: string;
  /** Whether the same write can succeed later, or at another node. */
  readonly mayPass: boolean;
  readonly reason: string;
  readonly count: number;
}

/** The refusals of one kind for one topic, without a long pause. */
interface Run {
  readonly topic: string;
  readonly sinceMs: number;
  /** Where the topic ended when the run began, if a new record ends the run. */
  readonly end: number | undefined;
  writes: number;
  events: number;
  /** Why the last write was refused, and why the last event was left out. */
  reason: string;
  eventReason: string;
  lastMs: number;
  loggedMs: number;
}

/** A topic that the operator must be told of. */
export type Trouble = Readonly<Pick<Run, "topic" | "writes" | "events" | "reason" | "eventReason">>;

/** The refused writes of one node. Callers report only those of clients with a valid token. */
export class Refusals {
  /** The events that ingest has left out since the node started. */
  skippedEvents = 0;
  readonly #runs = new Map<string, Run>();
  readonly #broker: () => Pick<Broker, "topic" | "records"> | undefined;
  readonly #logger: Logger;
  readonly #now: () => number;

  constructor(
    broker: () => Pick<Broker, "topic" | "records"> | undefined,
    logger: Logger,
    now: () => number = () => performance.now(),
  ) {
    this.#broker = broker;
    this.#logger = logger;
    this.#now = now;
  }

  refused({ topic, mayPass, reason, count }: RefusedWrites): void {
    const run = this.#runOf(topic, mayPass);
    if (run === undefined) return;
    run.writes += count;
    run.reason = short(reason);
  }

  /** Counts events that a successful request has left out. One is enough for a problem. */
  skipped(topic: string, events: number, reason: string): void {
    this.skippedEvents += events;
    const run = this.#runOf(topic, false);
    if (run === undefined) return;
    run.events += events;
    run.eventReason = short(reason);
  }

  /** Ends the runs that are over, and returns one for each topic that is a problem, which it also logs. Call it regularly. */
  review(): readonly Trouble[] {
    const nowMs = this.#now();
    const troubles = new Map<string, Run>();
    for (const [key, run] of this.#runs) {
      const { topic, end, writes, events } = run;
      if (nowMs - run.lastMs > QUIET_MS || (end !== undefined && end !== this.#endOf(topic))) {
        this.#runs.delete(key);
        continue;
      }
      const isLong = writes >= COUNT_MIN && run.lastMs - run.sinceMs >= SPAN_MS_MIN;
      if (!isLong && events === 0 && (end !== undefined || writes < BURST_MIN)) continue;
      if (end === undefined || !troubles.has(topic)) troubles.set(topic, run);
      if (run.lastMs <= run.loggedMs || nowMs - run.loggedMs < LOG_EVERY_MS) continue;
      run.loggedMs = nowMs;
      const reason = run.eventReason || run.reason;
      this.#logger.warn("writes_refused", { topic, writes, events, reason });
    }
    return [...troubles.values()];
  }

  #runOf(topic: string, mayPass: boolean): Run | undefined {
    const key = `${Number(mayPass)}${topic}`;
    const nowMs = this.#now();
    let run = this.#runs.get(key);
    if (run === undefined) {
      const known = this.#broker()?.topic(topic);
      // The records of a rocket topic show on no follower.
      if (!isName(topic) || (mayPass && known?.mode === "rocket")) return undefined;
      if (this.#runs.size >= (known ? RUNS_MAX : RUNS_OF_NAMES_MAX)) return undefined;
      const end = mayPass ? this.#endOf(topic) : undefined;
      run = {
        topic,
        sinceMs: nowMs,
        end,
        writes: 0,
        events: 0,
        reason: "",
        eventReason: "",
        lastMs: 0,
        loggedMs: -Infinity,
      };
      this.#runs.set(key, run);
    }
    run.lastMs = nowMs;
    return run;
  }

  /** A number that changes with each record of a topic. */
  #endOf(name: string): number {
    const broker = this.#broker();
    const { id = 0, partitions = 0 } = broker?.topic(name) ?? {};
    let end = 0;
    for (let at = 0; at < partitions; at++) end += broker?.records.writtenOffset(id, at) ?? 0;
    return end;
  }
}

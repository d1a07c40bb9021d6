// Counts the replies, bytes and errors during the measurement period of a load test.

import { LatencyHistogram } from "./latency-histogram.ts";

/** The counters of one load test, shared by all connections. Times are milliseconds of `performance.now()`. */
export class Tally {
  /** Latency from when a request was due, as seen by a client that sends on schedule. */
  readonly latency = new LatencyHistogram();
  /** Latency from when a request was sent: the time in the server and the network. Used only at a fixed rate. */
  readonly service = new LatencyHistogram();
  readonly #statuses = new Float64Array(600);
  readonly #isScheduled: boolean;
  #from = Number.POSITIVE_INFINITY;
  #until = Number.POSITIVE_INFINITY;
  #dueUntil = Number.POSITIVE_INFINITY;
  #first = Number.POSITIVE_INFINITY;
  #last = 0;
  /** Number of replies in the whole load test, including the warm-up. */
  answered = 0;
  replies = 0;
  records = 0;
  bytesSent = 0;
  bytesReceived = 0;
  errors = 0;
  /** The reason of the load test's first error. Later errors usually have the same reason. */
  firstError: string | undefined;

  /** @param isScheduled Whether requests are due at fixed times that do not depend on replies. */
  constructor(isScheduled: boolean) {
    this.#isScheduled = isScheduled;
  }

  /** Starts the measurement at `from`. @param dueUntil Scheduled requests that are due later are not counted. */
  open(from: number, dueUntil: number): void {
    this.#from = from;
    this.#dueUntil = dueUntil;
  }

  /**
   * Ends the measurement at `now`. At a fixed request rate, latencies are still recorded afterwards: a request that was due during the
   * measurement may be answered later, and such slow requests must not be omitted.
   */
  close(now: number): void {
    this.#until = now;
  }

  /** Seconds between the first and the last counted byte. A client that tails a topic may reach its end before the measurement ends. */
  get activeSeconds(): number {
    return this.#last > this.#first ? (this.#last - this.#first) / 1000 : 0;
  }

  /** Counts one complete HTTP reply in the load test's statistics. */
  reply(status: number, intended: number, sent: number, now: number, records: number): void {
    this.answered += 1;
    if (now < this.#from) return;
    const isInWindow = now < this.#until;
    if (isInWindow) {
      this.replies += 1;
      this.records += records;
      this.#statuses[status] = (this.#statuses[status] ?? 0) + 1;
    }
    if (!this.#isScheduled) {
      if (isInWindow) this.latency.record((now - intended) * 1000);
    } else if (intended < this.#dueUntil) {
      this.latency.record((now - intended) * 1000);
      this.service.record((now - sent) * 1000);
    }
  }

  /** Counts bytes that the load generator has received from the server. */
  received(bytes: number, now: number): void {
    if (now < this.#from || now >= this.#until) return;
    this.bytesReceived += bytes;
    if (this.#first > now) this.#first = now;
    this.#last = now;
  }

  /** Counts bytes that the load generator has sent to the server. */
  sent(bytes: number, now: number): void {
    if (now >= this.#from && now < this.#until) this.bytesSent += bytes;
  }

  /** Counts records that arrived in a streamed reply (a tail of a topic). */
  streamed(records: number, now: number): void {
    if (now >= this.#from && now < this.#until) this.records += records;
  }

  /** Counts a request that got no reply as an error, even during the load test's warm-up. */
  failed(reason: string): void {
    this.errors += 1;
    this.firstError ??= reason;
  }

  /** Number of replies by HTTP status code. */
  statuses(): Record<string, number> {
    const found: Record<string, number> = {};
    this.#statuses.forEach((count, status) => {
      if (count > 0) found[status] = count;
    });
    return found;
  }
}

// Decides when an idle sender (a connection or an HTTP/2 stream) sends its next request. At saturation: at once. At a fixed rate:
// by a schedule that does not depend on replies, so that a stall of the server counts in full (no coordinated omission).

// Number of consumed entries at the front of the queue of idle connections before its array is compacted.
const TAKEN_MAX = 1024;

// Timer delay while all connections or streams are busy. It can be long, because the next reply also triggers `tick`.
const ALL_BUSY_WAIT_MS = 10;

/** A slot for one request at a time: a connection, or a stream of one. */
export interface Sender {
  /** Sends one request. @param intended When the request was scheduled, in milliseconds of `performance.now()`; not after `now`. */
  send(intended: number, now: number): void;
}

/** Decides when each idle sender (a connection or an HTTP/2 stream) sends its next request. */
export interface Pacer {
  /** Starts sending the requests that are scheduled before `until`. Those that are delayed are still sent after `until`. */
  start(now: number, until: number): void;
  /** Takes an idle connection or stream, to schedule its next request. Called after connecting and after each reply. */
  idle(sender: Sender, now: number): void;
}

/** Sends the next request as soon as a connection or stream is idle, until the connections are closed. */
export class SaturationPacer implements Pacer {
  readonly #waiting: Sender[] = [];
  #running = false;

  start(now: number): void {
    this.#running = true;
    for (const sender of this.#waiting.splice(0)) sender.send(now, now);
  }

  idle(sender: Sender, now: number): void {
    if (this.#running) sender.send(now, now);
    else this.#waiting.push(sender);
  }
}

/**
 * Sends request number n at start + n / rate, or later if no connection is idle. Its latency counts from the scheduled time in
 * both cases.
 */
export class RatePacer implements Pacer {
  // The idle connections or streams, as a FIFO queue, so that all of them are used even at low request rates.
  #waiting: Sender[] = [];
  #taken = 0;
  readonly #intervalMs: number;
  #startedAt = Number.POSITIVE_INFINITY;
  #until = Number.POSITIVE_INFINITY;
  #issued = 0;

  /** @param ratePerSecond Requests per second over all connections and streams. */
  constructor(ratePerSecond: number) {
    this.#intervalMs = 1000 / ratePerSecond;
  }

  start(now: number, until: number): void {
    this.#startedAt = now;
    this.#until = until;
    this.tick(now);
  }

  idle(sender: Sender, now: number): void {
    this.#waiting.push(sender);
    this.tick(now); // Also send due requests after each reply: at high rates, that is more precise than the timer alone.
  }

  /** Sends all requests that are due. @returns milliseconds until the next one is due; infinite after the last one. */
  tick(now: number): number {
    for (;;) {
      const due = this.#due();
      if (due >= this.#until) return Number.POSITIVE_INFINITY;
      if (due > now) return due - now;
      const sender = this.#waiting[this.#taken];
      if (sender === undefined) return ALL_BUSY_WAIT_MS; // The next connection or stream that becomes idle sends the due request.
      this.#taken += 1;
      if (this.#taken === TAKEN_MAX) {
        this.#waiting = this.#waiting.slice(TAKEN_MAX);
        this.#taken = 0;
      }
      this.#issued += 1;
      sender.send(due, now);
    }
  }

  #due(): number {
    return this.#startedAt + this.#issued * this.#intervalMs;
  }
}

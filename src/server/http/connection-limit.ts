// Limits the number of client connections. Beyond the limit, new connections wait in the kernel's listen backlog until
// others close. Waiting connections cost this process nothing, and existing connections are served as usual.

import { limits } from "../../base/config/mod.ts";
import type { Logger } from "../../base/lib/runtime/logger.ts";

/** Counting the open connections may take at most 1/100 of the thread's time: on old kernels it requires listing all file descriptors. */
const CHECK_COST_FACTOR = 100;
/** The node logs a warning at start if it can accept fewer connections than this. */
const FEW_CONNECTIONS = 1000;
/** Minimum milliseconds between two log warnings about the connection limit. */
const SAY_INTERVAL_MS = 10_000;

/** The listening socket of the server, as the operating system knows it. */
export interface ListenerPort {
  /** The limit of file descriptors for the process, of all kinds. */
  readonly descriptorsMax: number;
  /** Whether the listening socket accepts new connections. It also stops accepting when the process runs out of file descriptors. */
  readonly isAccepting: boolean;
  /** Number of times that the process ran out of file descriptors and closed the connections in the listen backlog. */
  readonly shortages: number;
  /** Number of open client connections, accurate to a few dozen. */
  connections(): number;
  /** Starts or stops accepting connections. New connections wait in the kernel meanwhile. Returns whether that succeeded. */
  setAccepting(isAccepting: boolean): boolean;
  /** Sends `100 Continue` to the client at an address and port, so that the client sends its request body. */
  sendContinue(address: string, port: number): void;
  /** Lets this process open more listening sockets on the same port. Returns whether that succeeded. */
  share(): boolean;
  /** Steers all new connections to the listening sockets that were opened since the last call. Returns whether that succeeded. */
  preferNew(): boolean;
}

/** Enforces the connection limit: counts the open client connections regularly, and stops or resumes accepting new connections. */
export class ConnectionLimit {
  readonly connectionsMax: number;
  readonly #listener: ListenerPort;
  readonly #logger: Logger;
  readonly #now: () => number;
  #isFull = false;
  #counted = 0;
  #shortages = 0;
  #nextCheckMs = 0;
  #nextSayMs = 0;

  /** @param readersMax How many readers may wait, each on its own connection. */
  constructor(
    listener: ListenerPort,
    logger: Logger,
    readersMax: number,
    now: () => number = () => performance.now(),
  ) {
    this.#listener = listener;
    this.#logger = logger;
    this.#now = now;
    const share = Math.floor(listener.descriptorsMax * limits.CONNECTION_DESCRIPTORS_SHARE);
    this.connectionsMax = Math.min(Math.max(limits.CONNECTIONS_MAX, readersMax), share);
    if (share < FEW_CONNECTIONS)
      logger.warn("few_descriptors", {
        descriptors: listener.descriptorsMax,
        connections_max: share,
      });
  }

  /** Approximate number of open client connections. */
  get connections(): number {
    return this.#listener.connections();
  }

  /** Whether few connections are left. */
  isCrowded(): boolean {
    this.check();
    return this.#counted >= limits.CROWDED_CONNECTIONS_SHARE * this.connectionsMax;
  }

  /** Counts the open client connections and enforces their limit. Must be called every `CONNECTION_CHECK_MS`. */
  check(): void {
    const startedMs = this.#now();
    if (startedMs < this.#nextCheckMs) return;
    const connections = this.#listener.connections();
    this.#counted = connections;
    const endedMs = this.#now();
    this.#nextCheckMs = endedMs + (endedMs - startedMs) * CHECK_COST_FACTOR;
    if (this.#listener.shortages > this.#shortages)
      this.#logger.warn("descriptors_exhausted", { descriptors: this.#listener.descriptorsMax });
    this.#shortages = this.#listener.shortages;
    const mayAccept = connections < this.connectionsMax;
    if (mayAccept !== this.#listener.isAccepting && !this.#listener.setAccepting(mayAccept)) {
      this.#say("connections_unbounded", connections, endedMs);
      return;
    }
    if (!mayAccept && !this.#isFull) this.#say("connections_full", connections, endedMs);
    this.#isFull = !mayAccept;
  }

  #say(event: string, connections: number, nowMs: number): void {
    if (nowMs < this.#nextSayMs) return;
    this.#nextSayMs = nowMs + SAY_INTERVAL_MS;
    this.#logger.warn(event, { connections, connections_max: this.connectionsMax });
  }
}

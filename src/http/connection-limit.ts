// Limits the number of connections. Beyond the limit new connections wait in the kernel until others close. They cost this
// process nothing, and existing connections are served as usual.

import { limits } from "../config/mod.ts";
import type { Logger } from "../lib/logger.ts";

/** Counting connections may take at most 1/100 of the time: on old kernels it requires listing all file descriptors. */
const LOOK_COST_FACTOR = 100;
/** The node logs a warning at start if it can accept fewer connections than this. */
const FEW_CONNECTIONS = 1000;
/** Milliseconds between two equal log messages. */
const SAY_INTERVAL_MS = 10_000;

/** The listening socket of the server, as the operating system knows it. */
export interface ListenerPort {
  /** The limit of file descriptors for the process, of all kinds. */
  readonly descriptorsMax: number;
  /** Whether the listening socket accepts new connections. It also stops accepting when the process runs out of file descriptors. */
  readonly isAccepting: boolean;
  /** Number of times that the process ran out of file descriptors and closed the connections in the listen backlog. */
  readonly shortages: number;
  /** Number of open connections, accurate to a few dozen. */
  connections(): number;
  /** Starts or stops accepting connections. New connections wait in the kernel meanwhile. Returns whether that succeeded. */
  setAccepting(isAccepting: boolean): boolean;
  /** Tells the client at an address and port to send the body of its request. */
  sendContinue(address: string, port: number): void;
  /** Lets this process open more sockets on the port. Returns whether that succeeded. */
  share(): boolean;
  /** Sends all new connections to the sockets that were opened since the last call. Returns whether that succeeded. */
  preferNew(): boolean;
}

/** Counts the connections regularly, and stops or starts accepting new ones. */
export class ConnectionLimit {
  readonly connectionsMax: number;
  readonly #listener: ListenerPort;
  readonly #logger: Logger;
  readonly #now: () => number;
  #isFull = false;
  #shortages = 0;
  #nextLookMs = 0;
  #nextSayMs = 0;

  constructor(listener: ListenerPort, logger: Logger, now: () => number = () => performance.now()) {
    this.#listener = listener;
    this.#logger = logger;
    this.#now = now;
    const share = Math.floor(listener.descriptorsMax * limits.CONNECTION_DESCRIPTORS_SHARE);
    this.connectionsMax = Math.min(limits.CONNECTIONS_MAX, share);
    if (share < FEW_CONNECTIONS)
      logger.warn("few_descriptors", {
        descriptors: listener.descriptorsMax,
        connections_max: share,
      });
  }

  /** Approximate number of open connections. */
  get connections(): number {
    return this.#listener.connections();
  }

  /** Counts the connections and enforces the limit. Must be called every `CONNECTION_LOOK_MS`. */
  look(): void {
    const startedMs = this.#now();
    if (startedMs < this.#nextLookMs) return;
    const connections = this.#listener.connections();
    const endedMs = this.#now();
    this.#nextLookMs = endedMs + (endedMs - startedMs) * LOOK_COST_FACTOR;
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

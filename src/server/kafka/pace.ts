// Holds a connection's requests to its token's rate limit. Every request counts. Above the limit, a connection has a small
// allowance of its own, so that a client can start, and the member of a group stays in it.

import type { Grant } from "../serving/mod.ts";
import { CODE } from "./codes.ts";
import * as tuning from "./tuning.ts";

/** Their replies tell whether a group knows the client as a member. */
const MEMBERSHIP = new Set(["JoinGroup", "SyncGroup", "Heartbeat", "ConsumerGroupHeartbeat"]);

/** Decides when the next request of one connection may begin. */
export class Pace {
  /** Milliseconds for which the last request that has passed had waited. */
  waitedMs = 0;
  #sinceMs = 0;
  #allowance: number = tuning.FIRST_REQUESTS;
  /** When the allowance was last filled up. Undefined: the client is no member, and it is not filled up. */
  #filledMs: number | undefined;
  #restsUntilMs = 0;

  /**
   * Counts the next request. Returns false if it must ask again later.
   * @param hasRecords Whether it is a Produce or a Fetch.
   */
  passes(limiter: Grant["limiter"], hasRecords: boolean): boolean {
    if (this.#restsUntilMs > 0 && performance.now() < this.#restsUntilMs) return false;
    this.#restsUntilMs = 0;
    this.waitedMs = 0;
    if (limiter === undefined) return true;
    const nowMs = performance.now();
    const waitedMs = this.#sinceMs === 0 ? 0 : nowMs - this.#sinceMs;
    // Some clients send their heartbeats behind their fetches, on the same connection.
    const mayExceed =
      !hasRecords || (this.#filledMs !== undefined && waitedMs >= tuning.MEMBER_WAIT_MS);
    if (limiter.take(Date.now()) > 0 && !(mayExceed && this.#spend(nowMs))) {
      this.#sinceMs ||= nowMs;
      return false;
    }
    this.waitedMs = Math.ceil(Math.min(waitedMs, tuning.STALL_MS));
    this.#sinceMs = 0;
    return true;
  }

  #spend(nowMs: number): boolean {
    if (this.#filledMs !== undefined) {
      const earned = ((nowMs - this.#filledMs) * tuning.MEMBER_REQUESTS_PER_S) / 1000;
      this.#allowance = Math.min(tuning.MEMBER_REQUESTS_MAX, this.#allowance + earned);
      this.#filledMs = nowMs;
    }
    if (this.#allowance < 1) return false;
    this.#allowance -= 1;
    return true;
  }

  /** Learns from a reply whether the client is a member. */
  answered(name: string, reply: unknown): void {
    if (!MEMBERSHIP.has(name)) return;
    const { error = CODE.none } = reply as { readonly error?: number };
    if (error === CODE.none || error === CODE.rebalanceInProgress) {
      this.#filledMs ??= performance.now();
      return;
    }
    // What is left lets a member that has fallen out join again.
    this.#allowance = Math.min(this.#allowance, tuning.FIRST_REQUESTS);
    this.#filledMs = undefined;
  }

  /** Begins no request for a while. */
  rest(ms: number): void {
    this.#restsUntilMs = performance.now() + ms;
  }
}

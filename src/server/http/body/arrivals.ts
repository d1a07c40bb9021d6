// Watches the request bodies that are arriving on one thread. A body may take as long as it keeps arriving.
//
// A body is *slow* once it has taken a second. The slow bodies of all threads together may hold only a part of the memory for
// requests, so that the rest is free for quick ones. Beyond that part, some of them are refused.
//
// Time is counted in ticks of the timer. So a node that was frozen does not take its own pause for the silence of its clients.

import { type Config, limits } from "../../../base/config/mod.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import type { Account, Admission, Alarms } from "../../serving/mod.ts";

const SLOW_MS = 1000;
/** A slow body counts as at least one in so many, which bounds the slots and connections of small ones. */
const SLOW_BODIES_MAX = 4096;
/** A body has stalled if it has not grown by so much for so long. */
const GROWTH_BYTES = 16 << 10;
const STALL_MS = 5000;

/** The refusal of a request body that has fallen silent. Nothing of it was stored, so the client can retry safely. */
export const BODY_SILENT = refuse(
  "timeout",
  `The rest of the request body did not arrive within ${limits.BODY_SILENCE_MS} ms`,
  { outcome: "not_written" },
);
const STOPPING = refuse("not_ready", "The node stops before the request body has arrived");
const CROWDED = refuse("overloaded", "Request bodies that arrive slowly hold too much memory", {
  retry_after: 1,
  setting: "RF_INFLIGHT_BYTES",
});

/** A request body that is being read. */
export interface Arrival {
  readonly request: Request;
  readonly account: Account;
  /** What it holds in the account. */
  readonly bytes: number;
  /** Ends the reading, and so refuses the request. */
  end(refusal: Refusal): void;
}

/** The course of an arrival. Each time is an age of the body. */
class Progress {
  ageMs = 0;
  heardMs = 0;
  heardBytes = 0;
  grownMs = 0;
  grownBytes = 0;
  /** What it holds in the account besides its bytes, because it is slow. */
  surcharge = 0;
}

interface ArrivalServices {
  readonly config: Pick<Config, "bodyBytesMax">;
  readonly admission: Admission;
  readonly alarms: Pick<Alarms, "everyTick">;
  /** Restarts the idle timeout of a request's connection: Bun 1.4.5 does not count a slow body of HTTP/1.1 as activity. */
  readonly keepAlive: (request: Request) => void;
  readonly hasValidToken: (request: Request) => boolean;
}

/** The request bodies that one thread is reading. */
export class Arrivals {
  /** Set when the node stops, which waits for no slow body. */
  isStopping = false;
  readonly #services: ArrivalServices;
  readonly #slowBytesMax: number;
  readonly #bodies = new Map<Arrival, Progress>();

  constructor(services: ArrivalServices) {
    const { bytesMax } = services.admission;
    this.#services = services;
    // Half of the memory. A small node gives more, so that one large body fits.
    const oneBody = Math.min(services.config.bodyBytesMax + bytesMax / 64, (bytesMax * 3) / 4);
    this.#slowBytesMax = Math.max(bytesMax / 2, oneBody);
  }

  /** Watches a body until `leave`, or until its `end` is called. */
  watch(body: Arrival): void {
    if (this.#bodies.size === 0) this.#services.alarms.everyTick(this.#sweep);
    this.#bodies.set(body, new Progress());
  }

  leave(body: Arrival): void {
    body.account.release(this.#bodies.get(body)?.surcharge ?? 0);
    this.#bodies.delete(body);
  }

  #end(body: Arrival, refusal: Refusal): void {
    this.leave(body);
    body.end(refusal);
  }

  readonly #sweep = (): boolean => {
    let slowBytes = 0;
    for (const [body, progress] of this.#bodies) {
      const refusal = this.#age(body, progress);
      if (refusal !== undefined) this.#end(body, refusal);
      else if (progress.surcharge > 0) slowBytes += body.bytes + progress.surcharge;
    }
    const { admission } = this.#services;
    const excess = admission.countSlow(slowBytes) - this.#slowBytesMax;
    if (excess > 0) admission.countSlow(slowBytes - this.#shed(excess));
    return this.#bodies.size > 0;
  };

  /** Lets a tick pass for a body. Returns why it must end. */
  #age(body: Arrival, progress: Progress): Refusal | undefined {
    const { account, bytes, request } = body;
    const ageMs = progress.ageMs + limits.ALARM_TICK_MS;
    progress.ageMs = ageMs;
    if (bytes > progress.heardBytes) [progress.heardMs, progress.heardBytes] = [ageMs, bytes];
    if (bytes >= progress.grownBytes + GROWTH_BYTES)
      [progress.grownMs, progress.grownBytes] = [ageMs, bytes];
    if (ageMs < SLOW_MS) return undefined;
    if (this.isStopping) return STOPPING;
    if (ageMs - progress.heardMs >= limits.BODY_SILENCE_MS) return BODY_SILENT;
    if (ageMs === SLOW_MS) {
      const surcharge = Math.ceil(this.#slowBytesMax / SLOW_BODIES_MAX);
      if (!account.reserve(surcharge)) return account.overloaded();
      progress.surcharge = surcharge;
    }
    if (ageMs % limits.BODY_SILENCE_MS !== 0) return undefined;
    this.#services.keepAlive(request);
    // Otherwise a token that has expired or was removed could write hours later.
    return this.#services.hasValidToken(request) ? undefined : refuse("unauthorized");
  }

  /**
   * Refuses slow bodies that hold `excess` bytes, and returns what they held. Stalled ones go first, and then those that have
   * come least far: the furthest stays while it grows, or none might ever finish. It spares a scope within its reserve, and
   * bodies that would free little.
   */
  #shed(excess: number): number {
    const slow = Array.from(this.#bodies)
      .filter(([{ account }, { surcharge }]) => surcharge > 0 && !account.isInReserve(0))
      .map(([body, { ageMs, grownMs, surcharge }]) => {
        const held = body.bytes + surcharge;
        return { body, held, rank: ageMs - grownMs > STALL_MS ? -held : held };
      });
    const mean = slow.reduce((sum, { held }) => sum + held, 0) / slow.length;
    let freed = 0;
    slow.sort((one, other) => one.rank - other.rank);
    if ((slow.at(-1)?.rank ?? 0) > 0) slow.pop();
    for (const { body, held } of slow) {
      if (freed >= excess || held < mean / 2) continue;
      this.#end(body, CROWDED);
      freed += held;
    }
    return freed;
  }
}

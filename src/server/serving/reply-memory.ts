// Counts the memory of replies that clients have not read yet. This memory has its own limit, so that slow readers cannot
// block writers. When the limit is reached, the scope that holds most loses the client that has read nothing for longest.

import { limits } from "../../base/config/mod.ts";
import { relieveMemory } from "../../base/lib/runtime/collector.ts";
import type { Refusal } from "../../base/model/errors.ts";
import type { Scope } from "../../base/model/scopes.ts";
import type { Shares } from "../../base/model/shares.ts";
import type { Alarms } from "./alarms.ts";
import { Budget, overloaded } from "./budget.ts";
import { type MemoryGate, SLIGHT_BYTES } from "./memory-gate.ts";
import { outsideStep } from "./step.ts";

/** The memory reservation for the bytes of one reply that its client has not read yet. */
export interface ReplyReservation {
  /** Counts more bytes as buffered for this reply. */
  add(bytes: number): void;
  /** Reports that the client has read some bytes of the reply, so it is still active. */
  taken(bytes: number): void;
  /** Releases the memory of a reply that has ended. May be called more than once. */
  release(): void;
}

interface Holder {
  readonly scope: Scope;
  bytes: number;
  /** When the client last read part of its reply, as `performance.now()`. */
  sinceMs: number;
  readonly cutOff: () => void;
}

interface ReplyDependencies {
  readonly alarms: Pick<Alarms, "after">;
  readonly shares: Shares;
  readonly memoryGate: Pick<MemoryGate, "headroomBytes">;
}

/** Counts and limits the memory of all HTTP replies that clients have not read yet. */
export class ReplyMemory {
  readonly #alarms: Pick<Alarms, "after">;
  /** The replies that hold memory, ordered by the time of their client's last read: the most inactive client comes first. */
  readonly #holders = new Set<Holder>();
  /** The replies that wait for memory, by the owner of their scope. */
  readonly #waiting = new Map<Scope, (() => void)[]>();
  readonly #shares: Shares;
  readonly #gate: ReplyDependencies["memoryGate"];
  readonly #budget: Budget;
  /** Cancels the timer that checks whether waiting replies can get memory. */
  #cancelCheck: (() => void) | undefined;
  /** Number of clients that were disconnected because they read nothing for too long. */
  cutOff = 0;

  constructor(bytesMax: number, { alarms, shares, memoryGate }: ReplyDependencies) {
    this.#gate = memoryGate;
    this.#alarms = alarms;
    this.#shares = shares;
    this.#budget = new Budget(shares, {
      name: "reply_bytes",
      max: bytesMax,
      setting: "RF_INFLIGHT_BYTES",
    });
  }

  /** It shrinks as the memory pool fills. Beyond a few chunks, replies also need room at the memory gate. */
  get bytesMax(): number {
    const bytesMax = Math.min(this.#budget.limit.max, this.#shares.pool.bufferBytes());
    if (this.bytes < SLIGHT_BYTES) return bytesMax;
    relieveMemory();
    return Math.min(bytesMax, Math.max(SLIGHT_BYTES, this.bytes + this.#gate.headroomBytes()));
  }

  get bytes(): number {
    return this.#budget.total;
  }

  /** The bytes that a scope may still take. Others may be far beyond the limit, which takes nothing from its reserve. */
  freeFor(scope: Scope): number {
    const { limit } = this.#budget;
    const free = this.bytesMax - this.bytes;
    if (free >= limit.reserve) return free;
    return Math.max(free, limit.reserve - (limit.usage().get(this.#shares.ownerOf(scope)) ?? 0));
  }

  /** Whether there is memory for another reply chunk. A chunk is counted only after it is built, so the last chunk may exceed the limit. */
  hasRoom(scope: Scope): boolean {
    if (this.bytes < this.bytesMax) return true;
    const { limit } = this.#budget;
    const untilMs = performance.now() - limits.PRESSED_STALL_MS;
    let heaviest = limit.heaviest();
    for (const holder of this.#holders) {
      if (this.bytes < this.bytesMax || holder.sinceMs > untilMs) break;
      if (this.#shares.ownerOf(holder.scope) !== heaviest) continue;
      holder.cutOff();
      heaviest = limit.heaviest();
    }
    return this.freeFor(scope) > 0;
  }

  /** Resolves when there is memory for another reply chunk. Returns undefined if there is memory now. */
  waitForHeadroom(scope: Scope): Promise<void> | undefined {
    const owner = this.#shares.ownerOf(scope);
    if (!this.#waiting.has(owner) && this.hasRoom(owner)) return undefined;
    this.#cancelCheck ??= this.#alarms.after(limits.REPLY_HEADROOM_CHECK_MS, this.#check);
    const { promise, resolve } = Promise.withResolvers<void>();
    this.#waiting.getOrInsert(owner, []).push(resolve);
    return outsideStep(() => promise);
  }

  /** Runs on a timer while replies wait for memory: no event signals that a stalled client can be disconnected. */
  readonly #check = (): void => {
    this.#cancelCheck = undefined;
    this.#wake();
    if (this.#waiting.size > 0)
      this.#cancelCheck = this.#alarms.after(limits.REPLY_HEADROOM_CHECK_MS, this.#check);
  };

  /** Resumes as many waiting replies as fit into the free memory, one chunk each. */
  #wake(): void {
    for (const [owner, line] of this.#waiting) {
      if (!this.hasRoom(owner)) continue;
      const count = Math.ceil(this.freeFor(owner) / limits.CONSUME_STEP_BYTES);
      for (const next of line.splice(0, count)) next();
      if (line.length === 0) this.#waiting.delete(owner);
    }
  }

  /** @param cutOff Called to disconnect a stalled client: must end the reply and release its memory. */
  hold(scope: Scope, bytes: number, cutOff: () => void): ReplyReservation {
    const holder: Holder = { scope, bytes, sinceMs: performance.now(), cutOff };
    this.#holders.add(holder);
    this.#budget.add(scope, bytes);
    const give = (given: number): void => {
      holder.bytes -= given;
      this.#budget.add(scope, -given);
      if (given > 0 && this.#waiting.size > 0) this.#wake();
    };
    return {
      add: (more) => {
        if (!this.#holders.has(holder)) return;
        holder.bytes += more;
        this.#budget.add(scope, more);
      },
      taken: (taken) => {
        if (!this.#holders.delete(holder)) return;
        this.#holders.add(holder);
        holder.sinceMs = performance.now();
        give(Math.min(taken, holder.bytes));
      },
      release: () => {
        if (this.#holders.delete(holder)) give(holder.bytes);
      },
    };
  }

  /** The refusal when the memory limit for unread replies is reached. */
  overloaded(scope: Scope): Refusal {
    return overloaded(
      this.#budget.limit,
      scope,
      `Replies that clients have not read yet take ${this.bytes} bytes: the limit is ${this.bytesMax}`,
      { retry_after: 1 },
    );
  }
}

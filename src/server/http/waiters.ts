// The table of HTTP writes that wait for their outcome from the broker: one function and a few numbers per slot, in plain arrays.
// A slot that timed out stays reserved until the broker completes it, so that a late completion cannot reach another request.
// A completion can have two steps: the write is committed, and later synced on as many nodes as requested. If the wait
// times out in between, the client gets the known outcome and the slot is abandoned. An abandoned slot is reused, under a
// new id, only when no other slot is free. So nodes that are down for long cannot fill the table.

import { type Config, limits } from "../../base/config/mod.ts";
import { assert } from "../../base/lib/assert.ts";
import type { Refusal } from "../../base/model/errors.ts";
import { type Ack, isRepeat, SYNCED } from "../../base/model/produce.ts";
import type { Scope } from "../../base/model/scopes.ts";
import { RESERVED_PART, type Shares } from "../../base/model/shares.ts";
import type { Account, Alarms, Completions, TopicTraffic, WriteOwner } from "../serving/mod.ts";
import { Budget, notConfirmed, overloaded, WAITER_BITS } from "../serving/mod.ts";
import { BODY_SILENT } from "./body/arrivals.ts";
import type { ErrorReplies } from "./errors.ts";
import { type ReplyMaker, singleReply } from "./reply/replies.ts";
import { warningsMember } from "./reply/warnings.ts";
import type { RouteStats } from "./stats.ts";

// The id of a waiting write consists of its table slot and a generation, which changes when an abandoned slot is reused.
const SLOT_BITS = 17;
const SLOT_MASK = (1 << SLOT_BITS) - 1;
const GENERATION_MASK = (1 << (WAITER_BITS - SLOT_BITS)) - 1;

assert(limits.WAITERS_MAX * (1 + RESERVED_PART) <= SLOT_MASK, "Every slot must have a number");

/** The table slot in the id of a waiting write: a number below the limit of waiting writes. */
export const slotOf = (waiter: number): number => waiter & SLOT_MASK;

type Resolve = (reply: Response | Promise<Response>) => void;

/** A write that this node has not stored, with its body if that has been read. */
export interface Refused {
  readonly request: Request;
  readonly params: Readonly<Record<string, string>>;
  readonly body?: Uint8Array;
}

/** A write, and the route that can bring it to another leader. */
interface Kept extends Refused {
  readonly route: {
    reroute(
      refusal: Refusal,
      write: Refused,
      startedNs: number,
      leftMs?: number,
    ): Promise<Response> | undefined;
  };
}

// Captures the `resolve` of a new promise. `new Promise` calls `handOut` at once, so no closure per request is needed.
let handedOut: Resolve = () => undefined;
const handOut = (resolve: Resolve): void => {
  handedOut = resolve;
};

/** The table of HTTP writes that wait for their outcome, with one slot each. The broker reports the outcomes to this table. */
export class Waiters implements WriteOwner {
  submittedMs = 0;
  /** Maximum number of writes that may wait for their outcome on this thread. */
  readonly waitersMax: number;
  readonly #budget: Budget;
  readonly #accounts: Account[] = [];
  readonly #alarms: Alarms;
  readonly #errors: ErrorReplies;
  readonly #resolves: (Resolve | undefined)[] = [];
  readonly #requests: (Request | undefined)[] = [];
  readonly #kept: (Kept | undefined)[] = [];
  readonly #stats: (RouteStats | undefined)[] = [];
  readonly #free: number[] = [];
  /** When each waiting write times out, as `Bun.nanoseconds()`; 0: never. */
  readonly #deadlines: number[] = [];
  readonly #reserved: number[] = [];
  readonly #makers: ReplyMaker[] = [];
  /** Additional JSON fields for each waiting write's reply, each field after a comma. */
  readonly #notes: string[] = [];
  /** For each waiting write, the member `warnings` of its reply. */
  readonly #warnings: string[] = [];
  /** For each waiting write, whether its reply includes timing fields. */
  readonly #hasTiming: boolean[] = [];
  readonly #startedNs: number[] = [];
  readonly #parsedNs: number[] = [];
  readonly #takenNs: number[] = [];
  readonly #traffic: (TopicTraffic | undefined)[] = [];
  /** For each waiting write, whether it was submitted to the broker, which will report its outcome. */
  readonly #isTaken: boolean[] = [];
  /** For each waiting write, whether it is committed and only waits until more nodes have synced it. */
  readonly #isStored: boolean[] = [];
  readonly #firstOffsets: number[] = [];
  readonly #counts: number[] = [];
  readonly #partitions: number[] = [];
  readonly #raftIndexes: number[] = [];
  readonly #duplicates: number[] = [];
  readonly #generations: number[] = [];
  /** Table slots of writes whose client already has a reply, for example a timeout, but whose outcome the broker will still report. Oldest first. */
  readonly #abandoned = new Set<number>();
  readonly #ownerBits: number;
  #isSweeping = false;

  constructor(services: {
    readonly shares: Shares;
    readonly alarms: Alarms;
    readonly errors: ErrorReplies;
    /** Limit of waiting writes on this thread. Undefined: all writes of the node wait on this thread. */
    readonly waitersMax?: number;
    /** Where the outcomes come from. Undefined on an HTTP thread, whose link to the main thread is their owner. */
    readonly completions?: Completions;
  }) {
    this.waitersMax = services.waitersMax ?? limits.WAITERS_MAX;
    this.#ownerBits = services.completions?.register(this) ?? 0;
    this.#budget = new Budget(services.shares, { name: "waiting_writes", max: this.waitersMax });
    this.#alarms = services.alarms;
    this.#errors = services.errors;
  }

  /** Number of write requests whose outcome is not known yet. */
  get waitingWrites(): number {
    return this.#budget.total;
  }

  /** The refusal when the table has no slot for another write of a scope. */
  refusalOf(scope: Scope): Refusal | undefined {
    const { limit, total } = this.#budget;
    if (total < SLOT_MASK && limit.fits(scope)) return undefined;
    return overloaded(limit, scope, `More than ${this.waitersMax} writes wait`);
  }

  /** The account of the memory that a slot holds. */
  accountOf(slot: number): Account {
    return this.#accounts[slot] as Account;
  }

  /**
   * Allocates a table slot for a write request. The slot takes over `reserved` bytes of request-body memory, and releases them later.
   * @param timeoutMs Milliseconds until the request is answered without an outcome.
   */
  open(
    request: Request,
    stats: RouteStats,
    startedNs: number,
    account: Account,
    reserved: number,
    timeoutMs: number,
  ): number {
    const slot = this.#free.pop() ?? this.#another();
    this.#budget.add(account.scope, 1);
    this.#accounts[slot] = account;
    this.#resolves[slot] = undefined;
    this.#requests[slot] = request;
    this.#stats[slot] = stats;
    this.#reserved[slot] = reserved;
    this.#makers[slot] = singleReply;
    this.#notes[slot] = "";
    this.#warnings[slot] = "";
    this.#hasTiming[slot] = false;
    this.#startedNs[slot] = startedNs;
    this.#parsedNs[slot] = 0;
    this.#takenNs[slot] = 0;
    this.#isTaken[slot] = false;
    this.#isStored[slot] = false;
    this.#deadlines[slot] = startedNs + timeoutMs * 1e6;
    if (!this.#isSweeping) {
      this.#isSweeping = true;
      this.#alarms.everyTick(this.#sweep);
    }
    return slot;
  }

  /**
   * Returns a new slot for a waiting write. If the table is full, reuses the oldest slot whose client has timed out.
   * A reused slot gets a new generation, so the broker's late completion of the old write is ignored.
   */
  #another(): number {
    const slot = this.#resolves.length;
    if (slot < this.waitersMax || this.#abandoned.size === 0) {
      assert(slot < SLOT_MASK, "A slot must be opened only when there is room");
      this.#generations[slot] = 0;
      return slot;
    }
    const [oldest] = this.#abandoned;
    assert(oldest !== undefined, "Slots must be waiting, free or abandoned");
    this.#abandoned.delete(oldest);
    this.#generations[oldest] = ((this.#generations[oldest] as number) + 1) & GENERATION_MASK;
    return oldest;
  }

  /** Returns the promise for the HTTP reply of a waiting write. Must be called once per slot. */
  reply(slot: number): Promise<Response> {
    const promise = new Promise(handOut);
    this.#resolves[slot] = handedOut;
    return promise;
  }

  /** Whether the client of the write in this slot still waits for its reply. */
  isWaiting(slot: number): boolean {
    return this.#resolves[slot] !== undefined;
  }

  /** Restarts the timeout of a waiting write, so that it ends `timeoutMs` from now. */
  extend(slot: number, timeoutMs: number): void {
    this.#deadlines[slot] = Bun.nanoseconds() + timeoutMs * 1e6;
  }

  /** Disables the timeout of a write while it waits for an operation that has its own timeout. */
  suspend(slot: number): void {
    this.#deadlines[slot] = 0;
  }

  /** Hands reserved request-body memory over to a waiting write, which releases it when it ends. */
  hold(slot: number, reserved: number): void {
    this.#reserved[slot] = (this.#reserved[slot] as number) + reserved;
  }

  /** Keeps a write until it ends, in case that this node stops leading before it is stored. */
  keep(slot: number, write: Kept): void {
    this.#kept[slot] = write;
  }

  /** Adds JSON fields to the success reply of a waiting write, each field after a comma. */
  add(slot: number, fields: string): void {
    // A route's handler may run more than once for a request.
    if (this.#notes[slot]?.includes(fields) === false) this.#notes[slot] += fields;
  }

  /** Sets the `warnings` of a waiting write's success reply. */
  warn(slot: number, warnings: readonly string[]): void {
    this.#warnings[slot] = warningsMember(warnings);
  }

  /** Sets the function that builds a write's reply. If the client asked for timing, also records when parsing ended. */
  mark(slot: number, maker: ReplyMaker, hasTiming: boolean): void {
    this.#makers[slot] = maker;
    this.#hasTiming[slot] = hasTiming;
    if (hasTiming) this.#parsedNs[slot] = Bun.nanoseconds();
  }

  /**
   * Marks a waiting write as submitted: the broker will report its outcome. If the broker refuses it at once, the caller must call `close`.
   * @param traffic Traffic counters of the topic, if the request has a topic.
   * @returns the id by which the broker refers to the waiting write.
   */
  taken(slot: number, traffic: TopicTraffic | undefined): number {
    this.#isTaken[slot] = true;
    this.#traffic[slot] = traffic;
    return this.#ownerBits | slot | ((this.#generations[slot] as number) << SLOT_BITS);
  }

  /** Records when the broker copied a write, for the reply's timing fields. The write may be complete already. */
  copied(slot: number): void {
    if (this.#hasTiming[slot] === true) this.#takenNs[slot] = Bun.nanoseconds();
  }

  /** Frees the slot of a waiting write that the broker will not complete. */
  close(slot: number, reply: Response): void {
    this.#answer(slot, reply);
    this.#release(slot);
  }

  /** Frees the slot of a waiting write that the broker will not complete, and reroutes it or sends its client an error. */
  refuse(slot: number, refusal: Refusal): void {
    const resolve = this.#resolves[slot];
    if (resolve !== undefined) {
      const kept = this.#kept[slot];
      // A rerouted write reserves its body anew.
      this.accountOf(slot).release(this.#reserved[slot] as number);
      this.#reserved[slot] = 0;
      const deadline = this.#isTaken[slot] ? this.#deadlines[slot] : 0;
      const leftMs = deadline ? (deadline - Bun.nanoseconds()) / 1e6 : undefined;
      const rerouted = kept?.route.reroute(refusal, kept, this.#startedNs[slot] as number, leftMs);
      if (rerouted === undefined)
        this.#answer(slot, this.#errors.reply(refusal, this.#requests[slot]));
      else resolve(rerouted);
      this.#resolves[slot] = undefined;
    }
    this.#release(slot);
  }

  produced(
    waiter: number,
    firstOffset: number,
    count: number,
    partition: number,
    raftIndex: number,
    synced: number,
    duplicate: number,
  ): void {
    const slot = slotOf(waiter);
    if (!this.#isOwed(slot, waiter)) return;
    const traffic = this.#traffic[slot];
    if (traffic !== undefined && !isRepeat(duplicate) && this.#isStored[slot] !== true) {
      traffic.recordsIn += count;
      traffic.bytesIn += this.#reserved[slot] as number;
    }
    if (synced === SYNCED.later) {
      this.#isStored[slot] = true;
      this.#firstOffsets[slot] = firstOffset;
      this.#counts[slot] = count;
      this.#partitions[slot] = partition;
      this.#raftIndexes[slot] = raftIndex;
      this.#duplicates[slot] = duplicate;
      if (this.#resolves[slot] === undefined) this.#abandon(slot);
      return;
    }
    if (this.#resolves[slot] !== undefined) {
      const maker = this.#makers[slot] as ReplyMaker;
      const more = this.#more(slot);
      this.#answer(slot, maker(firstOffset, count, partition, raftIndex, synced, duplicate, more));
    }
    this.#release(slot);
  }

  refused(waiter: number, refusal: Refusal): void {
    const slot = slotOf(waiter);
    if (!this.#isOwed(slot, waiter)) return;
    // A write that is known to be committed gets a success reply, even if not all requested nodes have synced it.
    if (this.#isStored[slot] === true) this.#answerStored(slot);
    this.refuse(slot, refusal);
  }

  /** Answers all submitted writes with the outcome known so far, because the node is stopping. */
  endAll(): void {
    for (let slot = 0; slot < this.#isTaken.length; slot++) {
      if (this.#isTaken[slot] !== true || this.#resolves[slot] === undefined) continue;
      this.#deadlines[slot] = 0;
      this.#expire(slot);
    }
  }

  /** Whether an outcome from the broker belongs to the write that now occupies the slot, and not to an earlier, timed-out write. */
  #isOwed(slot: number, waiter: number): boolean {
    if (waiter >>> SLOT_BITS !== this.#generations[slot]) return false;
    assert(this.#isTaken[slot] === true, "Slot %s must be completed only once", slot);
    return true;
  }

  /** Tells the client that its write is committed, but not synced on as many nodes as requested. */
  #answerStored(slot: number): void {
    if (this.#resolves[slot] === undefined) return;
    const maker = this.#makers[slot] as ReplyMaker;
    const reply = maker(
      this.#firstOffsets[slot] as number,
      this.#counts[slot] as number,
      this.#partitions[slot] as number,
      this.#raftIndexes[slot] as number,
      SYNCED.no,
      this.#duplicates[slot] as number,
      this.#more(slot),
    );
    this.#answer(slot, reply);
  }

  /** The last JSON fields of a write's reply: those that the route added, and the timing in microseconds if requested. */
  #more(slot: number): string {
    const notes = (this.#notes[slot] as string) + (this.#warnings[slot] as string);
    return this.#hasTiming[slot] === true ? notes + this.#timing(slot) : notes;
  }

  #timing(slot: number): string {
    const now = Bun.nanoseconds();
    const started = this.#startedNs[slot] as number;
    const parsed = this.#parsedNs[slot] as number;
    // If the broker completed the write synchronously, count all remaining time as `produce_us` in the reply's timing.
    const taken = (this.#takenNs[slot] as number) || now;
    // The last disk submission may predate this request, if it only waited for an earlier write. Clamp that time to the request's own timeline.
    const submitted = Math.min(Math.max(this.submittedMs * 1e6, taken), now);
    const micros = (from: number, to: number): number =>
      Math.max(0, Math.round((to - from) / 1000));
    const received = micros(started, parsed);
    const produced = micros(parsed, taken);
    const waited = micros(submitted, now);
    return `,"queue_us":${micros(taken, submitted)},"recv_parse_us":${received},"server_us":${micros(started, now)},"produce_us":${produced},"sync_wait_us":${waited}`;
  }

  #answer(slot: number, reply: Response): void {
    const resolve = this.#resolves[slot];
    if (resolve === undefined) return;
    this.#resolves[slot] = undefined;
    this.#requests[slot] = undefined;
    this.#stats[slot]?.count(reply.status, this.#startedNs[slot] as number);
    resolve(reply);
  }

  #release(slot: number): void {
    this.#isTaken[slot] = false;
    if (!this.#abandoned.delete(slot)) this.#letGo(slot);
    this.#free.push(slot);
  }

  /** Frees the resources of an answered write, but keeps its slot reserved, so that a late outcome from the broker changes nothing. */
  #abandon(slot: number): void {
    if (this.#abandoned.has(slot)) return;
    this.#letGo(slot);
    this.#abandoned.add(slot);
  }

  #letGo(slot: number): void {
    const account = this.accountOf(slot);
    account.release(this.#reserved[slot] as number);
    this.#reserved[slot] = 0;
    this.#deadlines[slot] = 0;
    this.#stats[slot] = undefined;
    this.#traffic[slot] = undefined;
    this.#kept[slot] = undefined;
    this.#requests[slot] = undefined;
    this.#budget.add(account.scope, -1);
  }

  /** Answers the waiting writes that have timed out. The scan reads only numbers: 100,000 slots take 0.1 ms. */
  readonly #sweep = (): boolean => {
    const now = Bun.nanoseconds();
    for (let slot = 0; slot < this.#deadlines.length; slot++) {
      const deadline = this.#deadlines[slot] as number;
      if (deadline === 0 || deadline > now) continue;
      this.#deadlines[slot] = 0;
      this.#expire(slot);
    }
    this.#isSweeping = this.#budget.total > 0;
    return this.#isSweeping;
  };

  #expire(slot: number): void {
    if (this.#isStored[slot] === true) {
      this.#answerStored(slot);
      this.#abandon(slot);
      return;
    }
    // A write that times out before it reaches the broker was not stored. Keep its table slot: the code that reads the request body still uses it.
    const refusal = this.#isTaken[slot] ? notConfirmed() : BODY_SILENT;
    this.#answer(slot, this.#errors.reply(refusal, this.#requests[slot]));
  }
}

/** Which nodes must have synced a write before the reply. `timeout_ms=0` means the leader alone and overrides `ack`. */
export const ackOf = (ack: Ack | undefined, timeoutMs: number | undefined): Ack =>
  timeoutMs === 0 ? "leader" : (ack ?? "configured");

/** Milliseconds that a write waits to be committed. Undefined or 0: the configured timeout. */
export const timeoutOf = (timeoutMs: number | undefined, { writeTimeoutMs }: Config): number =>
  timeoutMs !== undefined && timeoutMs > 0 ? timeoutMs : writeTimeoutMs;

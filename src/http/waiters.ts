// The table of writes that wait for the broker: one function and a few numbers per slot, in plain arrays.
// A slot that timed out stays reserved until the broker completes it, so that a late completion cannot reach another request.
// A completion can have two steps: the write is committed, and later synced on as many nodes as requested. If the wait times
// out in between, the client gets the known outcome and the slot is abandoned. An abandoned slot is reused, under a new number,
// only when no other slot is free. So nodes that are down for long cannot fill the table.

import { type Config, limits } from "../config/mod.ts";
import { assert } from "../lib/assert.ts";
import { type Refusal, refuse } from "../model/errors.ts";
import type { Ack, ProduceSink } from "../model/produce.ts";
import type { Admission } from "./admission.ts";
import type { Alarms } from "./alarms.ts";
import type { ErrorReplies } from "./errors.ts";
import { type ReplyMaker, singleReply } from "./replies.ts";
import type { RouteStats, TopicTraffic } from "./stats.ts";
import { notConfirmed } from "./write-deadlines.ts";

/** The write is committed, but not yet synced on as many nodes as requested. */
const SYNCED_LATER = 2;

/** Bits in the id of a waiting write. The broker stores 31 bits: the remaining ones identify the thread. */
export const WAITER_BITS = 28;
// The id of a waiting write consists of its table slot and a generation, which changes when an abandoned slot is reused.
const SLOT_BITS = 17;
const SLOT_MASK = (1 << SLOT_BITS) - 1;
const GENERATION_MASK = (1 << (WAITER_BITS - SLOT_BITS)) - 1;

assert(limits.WAITERS_MAX <= SLOT_MASK, "Every slot must have a number");

/** The slot of a waiter: a number below the limit of waiting writes. */
export const slotOf = (waiter: number): number => waiter & SLOT_MASK;

type Resolve = (reply: Response) => void;

// Captures the `resolve` of a new promise. `new Promise` calls `handOut` at once, so no closure per request is needed.
let handedOut: Resolve = () => undefined;
const handOut = (resolve: Resolve): void => {
  handedOut = resolve;
};

/** The table of waiting writes, with one slot each. The broker reports completions to it. */
export class Waiters implements ProduceSink {
  submittedMs = 0;
  /** Maximum number of writes that may wait in this table. */
  readonly waitersMax: number;
  readonly #admission: Admission;
  readonly #alarms: Alarms;
  readonly #errors: ErrorReplies;
  readonly #resolves: (Resolve | undefined)[] = [];
  readonly #requests: (Request | undefined)[] = [];
  readonly #stats: (RouteStats | undefined)[] = [];
  readonly #free: number[] = [];
  /** When the wait times out, as `Bun.nanoseconds()`; 0: never. */
  readonly #deadlines: number[] = [];
  readonly #reserved: number[] = [];
  readonly #makers: ReplyMaker[] = [];
  /** Additional fields of the reply, each after a comma. */
  readonly #notes: string[] = [];
  /** Whether the reply includes timing fields. */
  readonly #hasTiming: boolean[] = [];
  readonly #startedNs: number[] = [];
  readonly #parsedNs: number[] = [];
  readonly #takenNs: number[] = [];
  readonly #traffic: (TopicTraffic | undefined)[] = [];
  /** Whether the broker has the request and will complete it. */
  readonly #isTaken: boolean[] = [];
  /** Whether the write is committed, and waits until more nodes have synced it. */
  readonly #isStored: boolean[] = [];
  readonly #firstOffsets: number[] = [];
  readonly #counts: number[] = [];
  readonly #partitions: number[] = [];
  readonly #raftIndexes: number[] = [];
  readonly #duplicates: number[] = [];
  readonly #generations: number[] = [];
  /** Slots whose client already has its reply, while the broker will still complete them. Oldest first. */
  readonly #abandoned = new Set<number>();
  #open = 0;
  #isSweeping = false;

  constructor(services: {
    readonly admission: Admission;
    readonly alarms: Alarms;
    readonly errors: ErrorReplies;
    /** Limit of waiting writes on this thread. Undefined: all writes of the node wait here. */
    readonly waitersMax?: number;
  }) {
    this.waitersMax = services.waitersMax ?? limits.WAITERS_MAX;
    this.#admission = services.admission;
    this.#alarms = services.alarms;
    this.#errors = services.errors;
  }

  /** Number of requests whose outcome is not known yet. */
  get size(): number {
    return this.#open;
  }

  /** Whether the table has room for another waiting write. */
  get hasRoom(): boolean {
    return this.#open < this.waitersMax;
  }

  /**
   * Opens a slot. The slot takes over `reserved` bytes of admission memory and releases them.
   * @param timeoutMs Milliseconds until the request is answered without an outcome.
   */
  open(
    request: Request,
    stats: RouteStats,
    startedNs: number,
    reserved: number,
    timeoutMs: number,
  ): number {
    assert(this.hasRoom, "A slot must be opened only when there is room");
    const slot = this.#free.pop() ?? this.#another();
    this.#open += 1;
    this.#resolves[slot] = undefined;
    this.#requests[slot] = request;
    this.#stats[slot] = stats;
    this.#reserved[slot] = reserved;
    this.#makers[slot] = singleReply;
    this.#notes[slot] = "";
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
    if (slot < this.waitersMax) {
      this.#generations[slot] = 0;
      return slot;
    }
    const [oldest] = this.#abandoned;
    assert(oldest !== undefined, "Slots must be waiting, free or abandoned");
    this.#abandoned.delete(oldest);
    this.#generations[oldest] = ((this.#generations[oldest] as number) + 1) & GENERATION_MASK;
    return oldest;
  }

  /** A promise for the reply. Must be called once per slot. */
  reply(slot: number): Promise<Response> {
    const promise = new Promise(handOut);
    this.#resolves[slot] = handedOut;
    return promise;
  }

  /** Whether a client still waits for this slot. */
  isWaiting(slot: number): boolean {
    return this.#resolves[slot] !== undefined;
  }

  /** Restarts the timeout: it ends `timeoutMs` from now. */
  extend(slot: number, timeoutMs: number): void {
    this.#deadlines[slot] = Bun.nanoseconds() + timeoutMs * 1e6;
  }

  /** Disables the timeout while the slot waits for an operation with a timeout of its own. */
  suspend(slot: number): void {
    this.#deadlines[slot] = 0;
  }

  /** Hands reserved request-body memory over to a waiting write, which releases it when it ends. */
  hold(slot: number, reserved: number): void {
    this.#reserved[slot] = (this.#reserved[slot] as number) + reserved;
  }

  /** Adds fields to a successful reply, each after a comma. */
  add(slot: number, fields: string): void {
    this.#notes[slot] = fields;
  }

  /** Sets the function that builds a write's reply. If the client asked for timing, also records when parsing ended. */
  mark(slot: number, maker: ReplyMaker, hasTiming: boolean): void {
    this.#makers[slot] = maker;
    this.#hasTiming[slot] = hasTiming;
    if (hasTiming) this.#parsedNs[slot] = Bun.nanoseconds();
  }

  /**
   * Marks the slot as submitted: the broker will complete it, or the caller calls `close`.
   * @param traffic Counters of the topic, if the request has one.
   * @returns the waiter number for the broker.
   */
  taken(slot: number, traffic: TopicTraffic | undefined): number {
    this.#isTaken[slot] = true;
    this.#traffic[slot] = traffic;
    return slot | ((this.#generations[slot] as number) << SLOT_BITS);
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

  /** Frees the slot of a waiting write that the broker will not complete, and sends its client an error. */
  refuse(slot: number, refusal: Refusal): void {
    this.close(slot, this.#errors.reply(refusal, this.#requests[slot]));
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
    if (traffic !== undefined && duplicate < 1 && this.#isStored[slot] !== true) {
      traffic.recordsIn += count;
      traffic.bytesIn += this.#reserved[slot] as number;
    }
    if (synced === SYNCED_LATER) {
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
    // A write that is known to be committed is not refused, even if other nodes did not sync it.
    if (this.#isStored[slot] === true) this.#answerStored(slot);
    else if (this.#resolves[slot] !== undefined)
      this.#answer(slot, this.#errors.reply(refusal, this.#requests[slot]));
    this.#release(slot);
  }

  /** Answers all submitted requests with the outcome known so far, because the node is stopping. */
  endAll(): void {
    for (let slot = 0; slot < this.#isTaken.length; slot++) {
      if (this.#isTaken[slot] !== true || this.#resolves[slot] === undefined) continue;
      this.#deadlines[slot] = 0;
      this.#expire(slot);
    }
  }

  /** Whether the completion belongs to the current generation of the slot. */
  #isOwed(slot: number, waiter: number): boolean {
    if (waiter >>> SLOT_BITS !== this.#generations[slot]) return false;
    assert(this.#isTaken[slot] === true, `Slot ${slot} must be completed only once`);
    return true;
  }

  /** Answers that the write is committed, but not synced on as many nodes as requested. */
  #answerStored(slot: number): void {
    if (this.#resolves[slot] === undefined) return;
    const maker = this.#makers[slot] as ReplyMaker;
    const reply = maker(
      this.#firstOffsets[slot] as number,
      this.#counts[slot] as number,
      this.#partitions[slot] as number,
      this.#raftIndexes[slot] as number,
      0,
      this.#duplicates[slot] as number,
      this.#more(slot),
    );
    this.#answer(slot, reply);
  }

  /** The last fields of a reply: the added fields, and the timing in microseconds if requested. */
  #more(slot: number): string {
    const notes = this.#notes[slot] as string;
    return this.#hasTiming[slot] === true ? notes + this.#timing(slot) : notes;
  }

  #timing(slot: number): string {
    const now = Bun.nanoseconds();
    const started = this.#startedNs[slot] as number;
    const parsed = this.#parsedNs[slot] as number;
    // The broker completed the request within the call: count all remaining time as `produce_us`.
    const taken = (this.#takenNs[slot] as number) || now;
    // Clamp the submit time: a request that needed no disk write of its own may have waited for an earlier one.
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

  /** Frees everything but the number of the slot: the client has its reply, and a later completion cannot change it. */
  #abandon(slot: number): void {
    if (this.#abandoned.has(slot)) return;
    this.#letGo(slot);
    this.#abandoned.add(slot);
  }

  #letGo(slot: number): void {
    this.#admission.release(this.#reserved[slot] as number);
    this.#reserved[slot] = 0;
    this.#deadlines[slot] = 0;
    this.#stats[slot] = undefined;
    this.#traffic[slot] = undefined;
    this.#requests[slot] = undefined;
    this.#open -= 1;
  }

  /** Answers requests that timed out. It reads only numbers: 100,000 slots take 0.1 ms. */
  readonly #sweep = (): boolean => {
    const now = Bun.nanoseconds();
    for (let slot = 0; slot < this.#deadlines.length; slot++) {
      const deadline = this.#deadlines[slot] as number;
      if (deadline === 0 || deadline > now) continue;
      this.#deadlines[slot] = 0;
      this.#expire(slot);
    }
    this.#isSweeping = this.#open > 0;
    return this.#isSweeping;
  };

  #expire(slot: number): void {
    if (this.#isStored[slot] === true) {
      this.#answerStored(slot);
      this.#abandon(slot);
      return;
    }
    // Before the broker has the request, nothing is written, and the code that reads the body still owns the slot.
    const refusal = this.#isTaken[slot]
      ? notConfirmed()
      : refuse("timeout", `Request body did not arrive within ${limits.BODY_DEADLINE_MS} ms`, {
          outcome: "not_written",
        });
    this.#answer(slot, this.#errors.reply(refusal));
  }
}

/** Which nodes must have synced a write before the reply. `timeout_ms=0` means the leader alone and overrides `ack`. */
export const ackOf = (ack: Ack | undefined, timeoutMs: number | undefined): Ack =>
  timeoutMs === 0 ? "leader" : (ack ?? "configured");

/** Milliseconds that a write waits to be committed. Undefined or 0: the configured timeout. */
export const timeoutOf = (timeoutMs: number | undefined, { writeTimeoutMs }: Config): number =>
  timeoutMs !== undefined && timeoutMs > 0 ? timeoutMs : writeTimeoutMs;

// Sends the records that wait at the same time in one request. A topic has one request under way at a time, and that request is
// repeated unchanged under one idempotency key. So records are stored once and in order, also across a change of leader.

import type * as Wire from "../server/http/schemas/reply-types.ts";
import { Backlog } from "./backlog.ts";
import { type Cluster, isLimited, retryAfterMs } from "./cluster.ts";
import { AyderError } from "./errors.ts";
import type { Value } from "./messages.ts";
import { optionCheck } from "./options.ts";
import { segmentOf } from "./paths.ts";
import type { Tracing } from "./tracing.ts";
import {
  RECORD_OPTIONS,
  type RecordOptions,
  WRITE_OPTIONS,
  type WriteOptions,
  wireRecord,
} from "./transaction.ts";
import { after, onAbort, pause, randomName } from "./waiting.ts";

/** What `produce` can be given. */
export interface ProduceOptions extends RecordOptions, WriteOptions {}

const checkProduce = optionCheck<ProduceOptions>("produce", {
  ...RECORD_OPTIONS,
  ...WRITE_OPTIONS,
});

/** Where a record is stored. */
export interface Produced {
  readonly partition: number;
  readonly offset: number;
  /** Whether an earlier call with the same `idempotencyKey` had stored it. */
  readonly duplicate: boolean;
}

const REUSED = "The idempotencyKey was used for another record, so this one is not stored";

/** A call of `produce`. */
interface Pending {
  readonly json: string;
  /** Its number in the backlog. */
  readonly number: number;
  readonly hasKey: boolean;
  readonly endMs: number;
  readonly resolve: (produced: Produced) => void;
  readonly reject: (error: unknown) => void;
  forgetSignal: (() => void) | undefined;
  state: "queued" | "sent" | "settled";
}

type BatchResult = Wire.BatchResults["results"][number];

/** What the topics of one client share. */
interface Shared {
  readonly cluster: Cluster;
  /** The topics that have refused an idempotency key. */
  readonly rockets: Set<string>;
  readonly backlog: Backlog;
}

const BATCH_RECORDS_MAX = 1000;
/** Sizes are counted in characters of JSON, which is near enough. */
const BATCH_BYTES_MAX = 1 << 20;
const QUEUE_BYTES_MAX = 64 << 20;
/** The memory of a call besides its record. */
const CALL_BYTES = 256;
/** A caller that has got its result comes back within so many microtasks, through several async functions. */
const QUIET_TICKS = 12;
/** The pause before the rest of a batch is sent again, and the time that a call must have left after it. */
const RESEND_MS = 100;

/** The calls of `produce` of one client. */
export class Producer {
  readonly backlog: Backlog;
  readonly #shared: Shared;
  readonly #buffers = new Map<string, TopicBuffer>();
  readonly #tracing: Tracing | undefined;

  constructor(cluster: Cluster, tracing: Tracing | undefined, queueBytesMax = QUEUE_BYTES_MAX) {
    const backlog = new Backlog(queueBytesMax);
    this.backlog = backlog;
    this.#tracing = tracing;
    this.#shared = { cluster, rockets: new Set(), backlog };
  }

  /** Resolves when the record is durable. */
  produce(topic: string, value: Value, options: ProduceOptions = {}): Promise<Produced> {
    return new Promise((resolve, reject) => {
      const span = this.#tracing?.sending(topic);
      if (span === undefined) return this.#add(topic, value, options, options, resolve, reject);
      // The span ends in the same step as the call, so that it has ended when `flush` resolves.
      const succeed = (produced: Produced): void => {
        span.end();
        resolve(produced);
      };
      const fail = (error: unknown): void => {
        span.end({ error });
        reject(error);
      };
      try {
        this.#add(topic, value, span.stamp(options), options, succeed, fail);
      } catch (error) {
        fail(error);
      }
    });
  }

  #add(
    topic: string,
    value: Value,
    recordOptions: RecordOptions,
    options: ProduceOptions,
    resolve: Pending["resolve"],
    reject: Pending["reject"],
  ): void {
    const { signal, idempotencyKey, timeoutMs = this.#shared.cluster.timeoutMs } = options;
    signal?.throwIfAborted();
    checkProduce(options);
    if (this.backlog.isFull) throw queueFull(this.backlog.bytesMax);
    const record = wireRecord(value, recordOptions);
    const hasKey = idempotencyKey !== undefined;
    const json = JSON.stringify(hasKey ? { ...record, idempotency_key: idempotencyKey } : record);
    const endMs = performance.now() + timeoutMs;
    const buffer = this.#buffers.get(topic) ?? this.#open(topic);
    const number = this.backlog.add(json.length + CALL_BYTES);
    buffer.add(
      { json, number, hasKey, endMs, resolve, reject, forgetSignal: undefined, state: "queued" },
      signal,
    );
  }

  #open(topic: string): TopicBuffer {
    const buffer = new TopicBuffer(this.#shared, topic, () => this.#buffers.delete(topic));
    this.#buffers.set(topic, buffer);
    return buffer;
  }
}

/** The calls for one topic, for as long as there are any. One timer serves all their deadlines. */
class TopicBuffer {
  readonly #shared: Shared;
  readonly #topic: string;
  readonly #path: string;
  #queue: Pending[] = [];
  #batch: readonly Pending[] = [];
  /** The calls of the request under way that still wait. Without any, the request is given up. */
  #sentCount = 0;
  #request = new AbortController();
  #timer: ReturnType<typeof setTimeout> | undefined;
  #timerMs = Number.POSITIVE_INFINITY;

  constructor(shared: Shared, topic: string, close: () => void) {
    this.#shared = shared;
    this.#topic = topic;
    this.#path = `/broker/topics/${segmentOf(topic)}/produce-batch`;
    void this.#run(close);
  }

  add(call: Pending, signal: AbortSignal | undefined): void {
    this.#queue.push(call);
    if (call.endMs < this.#timerMs) this.#wakeAt(call.endMs);
    if (signal === undefined) return;
    call.forgetSignal = onAbort(signal, () => {
      this.#giveUp(call, signal.reason);
      this.#wakeAt(0);
    });
  }

  async #run(close: () => void): Promise<void> {
    for (;;) {
      // A timer would cost each request a millisecond.
      for (let quiet = 0; quiet < QUIET_TICKS && this.#queue.length < BATCH_RECORDS_MAX; quiet++) {
        const { length } = this.#queue;
        await undefined;
        if (this.#queue.length > length) quiet = 0;
      }
      if (this.#queue.length === 0) break;
      this.#batch = this.#take();
      await this.#send(this.#batch);
    }
    clearTimeout(this.#timer);
    close();
  }

  #take(): Pending[] {
    let [count, bytes] = [0, 0];
    for (const { json } of this.#queue) {
      bytes += json.length;
      if (count === BATCH_RECORDS_MAX || (count > 0 && bytes > BATCH_BYTES_MAX)) break;
      count++;
    }
    return this.#queue.splice(0, count);
  }

  /** Settles all these calls. */
  async #send(calls: readonly Pending[]): Promise<void> {
    const batch = calls.filter(({ state }) => state !== "settled");
    if (batch.length === 0) return;
    const { rockets } = this.#shared;
    const isKeyed = !rockets.has(this.#topic);
    let isInDoubt = false;
    try {
      const { results, synced } = await this.#post(batch, isKeyed, () => {
        isInDoubt = true;
      });
      // The topic was created anew in another mode.
      if (synced === true) rockets.delete(this.#topic);
      for (const [at, call] of batch.entries()) this.#finish(call, results[at], isInDoubt);
    } catch (error) {
      for (const call of batch) if (call.state === "sent") call.state = "queued";
      this.#sentCount = 0;
      if (isKeyed && isRefusalOfKey(error)) {
        rockets.add(this.#topic);
        await this.#send(batch);
      } else if (isRefusalOfBody(error) && batch.length > 1) {
        // One record must not fail the calls that happen to travel with it.
        await this.#send(batch.slice(0, batch.length >> 1));
        await this.#send(batch.slice(batch.length >> 1));
      } else if (error instanceof AyderError && error.isPassing && !error.isOutcomeUnknown) {
        // Nothing is stored, and a deadline is near. The calls that have time left go on in a request without the others.
        const pauseMs = isLimited(error) ? retryAfterMs(error) : RESEND_MS;
        const neededMs = performance.now() + pauseMs + RESEND_MS;
        for (const call of [...batch, ...this.#queue])
          if (call.endMs < neededMs) this.#giveUp(call, error);
        if (batch.some(({ state }) => state !== "settled")) await pause(pauseMs);
        await this.#send(batch);
      } else for (const call of batch) this.#giveUp(call, error);
    }
  }

  #post(
    batch: readonly Pending[],
    isKeyed: boolean,
    onUnknownOutcome: () => void,
  ): Promise<Wire.BatchResults> {
    let [records, endMs, firstEndMs] = ["", 0, Infinity];
    for (const call of batch) {
      call.state = "sent";
      records += records === "" ? call.json : `,${call.json}`;
      endMs = Math.max(endMs, call.endMs);
      firstEndMs = Math.min(firstEndMs, call.endMs);
    }
    this.#sentCount = batch.length;
    if (this.#request.signal.aborted) this.#request = new AbortController();
    return this.#shared.cluster.heeding({
      path: isKeyed ? `${this.#path}?idempotency_key=${randomName()}` : this.#path,
      body: `{"records":[${records}]}`,
      headers: { "ayder-results": "each" },
      isRepeatable: isKeyed,
      timeoutMs: endMs - performance.now(),
      unsentMs: firstEndMs - performance.now(),
      onUnknownOutcome,
      signal: this.#request.signal,
    });
  }

  #finish(call: Pending, result: BatchResult | undefined, isInDoubt: boolean): void {
    if (!this.#settle(call)) return;
    if (result === undefined)
      call.reject(new AyderError("bad_reply", "The reply lacks a result", outcome("unknown")));
    else if ("error" in result)
      call.reject(
        new AyderError(result.error, result.message, {
          reply: isInDoubt ? { ...result, outcome: "unknown" } : result,
        }),
      );
    else if (call.hasKey && result.differs === true)
      call.reject(new AyderError("idempotency_key_reused", REUSED, { reply: { ...result } }));
    else {
      // Without a key of the caller, only the client's own repeat can be a duplicate.
      const duplicate = call.hasKey && result.duplicate === true;
      call.resolve({ partition: result.partition, offset: result.offset, duplicate });
    }
  }

  /** False: the call was settled before. */
  #settle(call: Pending): boolean {
    if (call.state === "settled") return false;
    if (call.state === "sent") this.#sentCount--;
    call.state = "settled";
    call.forgetSignal?.();
    this.#shared.backlog.remove(call.number, call.json.length + CALL_BYTES);
    return true;
  }

  #giveUp(call: Pending, error: unknown): void {
    const wasSent = call.state === "sent";
    if (this.#settle(call)) call.reject(error);
    if (wasSent && this.#sentCount === 0) this.#request.abort(error);
  }

  #wakeAt(atMs: number): void {
    if (atMs >= this.#timerMs) return;
    clearTimeout(this.#timer);
    this.#timerMs = atMs;
    this.#timer = after(atMs - performance.now(), () => this.#sweep());
  }

  /** Rejects the calls whose deadline has passed, and frees the records of settled calls. */
  #sweep(): void {
    const nowMs = performance.now();
    let nextMs = Number.POSITIVE_INFINITY;
    for (const call of [...this.#batch, ...this.#queue]) {
      if (call.state === "settled") continue;
      if (call.endMs <= nowMs) this.#giveUp(call, late(call));
      else nextMs = Math.min(nextMs, call.endMs);
    }
    this.#queue = this.#queue.filter(({ state }) => state !== "settled");
    this.#timerMs = Number.POSITIVE_INFINITY;
    this.#wakeAt(nextMs);
  }
}

const outcome = (outcome: "unknown" | "not_written") => ({ reply: { outcome } });

/** A rocket topic has refused the earlier attempts too, even if their replies were lost. */
const isRefusalOfKey = (error: unknown): boolean =>
  error instanceof AyderError &&
  error.code === "invalid_parameter" &&
  error.message.startsWith("A rocket topic");

const isRefusalOfBody = (error: unknown): boolean =>
  error instanceof AyderError && !error.isOutcomeUnknown && [400, 413].includes(error.status);

const late = ({ state }: Pending): AyderError =>
  new AyderError(
    "unreachable",
    "The deadline of the call has passed",
    outcome(state === "sent" ? "unknown" : "not_written"),
  );

const queueFull = (bytesMax: number): AyderError =>
  new AyderError(
    "overloaded",
    `The records that wait fill queueBytesMax, ${bytesMax} bytes: await ready() between calls`,
    {
      status: 503,
      ...outcome("not_written"),
    },
  );

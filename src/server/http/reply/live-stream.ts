// A streamed reply that continues until the client disconnects: a tail of a topic or a watch of keys. A chunk is built
// only when the client is ready for it, so a slow client takes the memory of only one chunk. A client that stops reading
// is disconnected, and can resume where it was.

import { limits } from "../../../base/config/mod.ts";
import type { Scope } from "../../../base/model/scopes.ts";
import type { Claim, Permit, ReaderClass, ReplyReservation } from "../../serving/mod.ts";
import type { HttpServices } from "../services.ts";

/** The end of a streamed reply, with the last bytes that tell the client the reason. */
export class StreamEnd {
  readonly last: Uint8Array;
  /** Set if a regular end would pass for a complete reply. The connection is then closed without one. */
  readonly isCut: boolean;

  constructor(last: Uint8Array, isCut = false) {
    this.last = last;
    this.isCut = isCut;
  }
}

/** The next output of a streamed reply: a chunk, the end, or undefined if there is nothing yet. `poll again`: no output yet, but more data to scan. */
export type NextChunk = Uint8Array | StreamEnd | "poll again" | undefined;

/** The source of a live stream's data: a tail of a topic or a watch of keys. */
export interface StreamSource {
  /** The bytes that open a stream without data yet: a client gets the HTTP headers only with the first body bytes. Undefined: it can wait. */
  readonly hello: Uint8Array | undefined;
  /** Set if `hello` must come before any data: it tells the client where a stream that starts "now" has started. */
  readonly startsWithHello?: boolean;
  /** The stream's last bytes, which tell the client why it ends. */
  end(reason: string): StreamEnd;
  /** Returns the next chunk of the stream. Each call scans a limited number of records, because the client may have disconnected. */
  next(): Promise<NextChunk>;
  /** Where the stream takes its turn when it is woken. By default among the narrow readers. */
  readonly readerClass?: ReaderClass;
  /** Milliseconds without data after which the stream sends a keep-alive. */
  readonly keepAliveMs: number;
  /** Returns the bytes of a keep-alive message for an idle stream. */
  keepAlive(): Uint8Array;
  /** Calls `wake` when `next` may have something to send. Returns a function that ends the subscription. */
  subscribe(wake: () => void): () => void;
  /** Called when the stream's client was disconnected because it read nothing for too long. */
  cutOff(): void;
}

type Services = Pick<
  HttpServices,
  "alarms" | "lifecycle" | "replyMemory" | "longPolls" | "pollScheduler" | "permits"
>;
type Controller = ReadableStreamDefaultController<Uint8Array>;

/**
 * Starts a live stream (a tail of a topic or a watch of keys) to one client.
 * @param claim The stream ends when its token expires or loses the right.
 */
export function openStream(
  services: Services,
  scope: Scope,
  source: StreamSource,
  claim: Claim,
): ReadableStream<Uint8Array> {
  const stream = new LiveStream(services, scope, source, claim);
  return new ReadableStream<Uint8Array>(
    { pull: (controller) => stream.pull(controller), cancel: () => stream.close() },
    // No read-ahead: each chunk of the stream is built only after the previous chunk was sent.
    { highWaterMark: 0 },
  );
}

class LiveStream {
  readonly #services: Services;
  readonly #scope: Scope;
  readonly #source: StreamSource;
  readonly #expiresMs: number;
  readonly #permit: Permit;
  #isOpen = true;
  #hasSent = false;
  #wake: () => void = () => undefined;
  #cancelStall: () => void = () => undefined;
  /** The memory reservation for the chunk that the stream's client is reading. */
  #held: ReplyReservation | undefined;

  constructor(services: Services, scope: Scope, source: StreamSource, claim: Claim) {
    this.#expiresMs = claim.expiresMs ?? Infinity;
    this.#permit = services.permits.hold(claim, () => this.#wake());
    this.#services = services;
    this.#source = source;
    this.#scope = scope;
    services.longPolls.countStream(scope, 1);
  }

  async pull(controller: Controller): Promise<void> {
    this.#cancelStall();
    this.#held?.release();
    const source = this.#source;
    if (!this.#hasSent && source.startsWithHello === true && source.hello)
      return this.#send(controller, source.hello);
    // The stream is also woken by changes that its client does not get. Such wake-ups must not delay the keep-alive.
    const dueMs = performance.now() + source.keepAliveMs;
    while (this.#isOpen) {
      let next: NextChunk;
      try {
        const reason = Date.now() < this.#expiresMs ? this.#permit.refusal?.code : "token_expired";
        next = reason === undefined ? await source.next() : source.end(reason);
      } catch (error) {
        // A stream that has failed is never cancelled, so nothing else would free its place.
        this.close();
        throw error;
      }
      if (!this.#isOpen) return;
      if (next instanceof StreamEnd) {
        if (next.last.length > 0) controller.enqueue(next.last);
        this.close();
        return next.isCut
          ? controller.error(new Error("The reply is incomplete"))
          : controller.close();
      }
      if (next instanceof Uint8Array) return this.#send(controller, next);
      const leftMs = dueMs - performance.now();
      if (leftMs <= 0) return this.#send(controller, source.keepAlive());
      if (next === "poll again" || this.#permit.refusal !== undefined) continue;
      if (!this.#hasSent && source.hello) return this.#send(controller, source.hello);
      const validMs = Math.max(1, this.#expiresMs - Date.now());
      const isWoken = await this.#wait(Math.min(leftMs, validMs));
      if (!isWoken && leftMs < validMs && this.#isOpen)
        return this.#send(controller, source.keepAlive());
    }
  }

  close(): void {
    if (!this.#isOpen) return;
    this.#isOpen = false;
    this.#permit.release();
    this.#services.longPolls.countStream(this.#scope, -1);
    this.#cancelStall();
    this.#held?.release();
    this.#wake();
  }

  #send(controller: Controller, piece: Uint8Array): void {
    const { alarms, replyMemory } = this.#services;
    this.#hasSent = true;
    controller.enqueue(piece);
    const cutOff = (): void => {
      replyMemory.cutOff += 1;
      this.#source.cutOff();
      this.close();
      controller.error(new Error("The client read nothing for too long"));
    };
    this.#held = replyMemory.hold(this.#scope, piece.length, cutOff);
    this.#cancelStall = alarms.after(limits.TAIL_STALL_MS, cutOff);
  }

  /** Waits until the stream's source may have something to send. Returns false when `leftMs` have passed instead. Resolves in a turn. */
  #wait(leftMs: number): Promise<boolean> {
    const { alarms, lifecycle, pollScheduler } = this.#services;
    const { promise, resolve } = Promise.withResolvers<boolean>();
    const ends: (() => void)[] = [];
    const finish = (): void => {
      for (const end of ends.splice(0)) end();
    };
    const expire = (): void => {
      finish();
      resolve(false);
    };
    this.#wake = () => {
      if (ends.length === 0) return;
      finish();
      pollScheduler.enter(this.#source.readerClass ?? "narrow", () => resolve(true));
    };
    ends.push(
      alarms.after(leftMs, () => {
        const leave = pollScheduler.enter("idleNarrow", expire);
        if (ends.length > 0) ends.push(leave);
      }),
      lifecycle.onStop(this.#wake),
      this.#source.subscribe(this.#wake),
    );
    return promise;
  }
}

// One client's end of a streamed reply that goes on until the client disconnects: a tail of a topic, or a watch of keys.
//
// Its feed (`feed.ts`) gives it a chunk only when the client has taken the last one, so a slow client costs one chunk of memory:
//
//   pull   the server asks for bytes: the client is ready, and its feed is told
//   send   the feed has a chunk: the client is no longer ready
//   hold   the server has not asked again yet: the chunk counts against the memory for replies, and an alarm is set
//   pull   the chunk is taken: its memory is released, and the alarm cancelled
//
// If the alarm rings first, after `TAIL_STALL_MS`, the client is cut off. It can resume where it was.

import { limits } from "../../../base/config/mod.ts";
import type { Scope } from "../../../base/model/scopes.ts";
import type { Claim, Permit, ReplyReservation } from "../../serving/mod.ts";
import type { HttpServices } from "../services.ts";
import { Feed, type FeedClient, type FeedServices } from "./feed.ts";
import { heldBytesOf, reuseMemory } from "./reply-buffers.ts";
import type { StreamEnd, StreamSource } from "./stream-source.ts";

type Services = FeedServices & Pick<HttpServices, "longPolls" | "permits">;
type Controller = ReadableStreamDefaultController<Uint8Array>;

/**
 * Starts a live stream (a tail of a topic or a watch of keys) to one client. Whoever reads it must be done with a chunk before
 * asking for the next, as Bun's server and the HTTP threads are: they have copied it by then.
 * @param claim The stream ends when its token expires or loses the right.
 */
export function openStream(
  services: Services,
  scope: Scope,
  source: StreamSource,
  claim: Claim,
): ReadableStream<Uint8Array> {
  let stream: LiveStream;
  return new ReadableStream<Uint8Array>(
    {
      start: (controller) => {
        stream = new LiveStream(services, scope, controller, claim);
        stream.feed = new Feed(services, scope, source, [stream]);
      },
      pull: () => stream.pull(),
      cancel: () => void stream.close(),
    },
    // No read-ahead: `pull` tells that the previous chunk was sent.
    { highWaterMark: 0 },
  );
}

class LiveStream implements FeedClient {
  feed: Feed | undefined;
  isReady = false;
  readonly expiresMs: number;
  readonly #services: Services;
  readonly #scope: Scope;
  readonly #controller: Controller;
  /** Tells when the client's token has lost the right to read. */
  readonly #permit: Permit;
  #isOpen = true;
  /** The chunk that the client is reading, if no other client has it. */
  #ownChunk: Uint8Array | undefined;
  /** The memory reservation for that chunk, or for the server's copy of a shared one. */
  #held: ReplyReservation | undefined;
  #cancelStallAlarm: (() => void) | undefined;

  constructor(services: Services, scope: Scope, controller: Controller, claim: Claim) {
    this.expiresMs = claim.expiresMs ?? Infinity;
    this.#permit = services.permits.hold(claim, () => this.feed?.wake());
    this.#services = services;
    this.#scope = scope;
    this.#controller = controller;
    services.longPolls.countStream(scope, 1);
  }

  get reasonToEnd(): string | undefined {
    const isExpired = this.expiresMs !== Infinity && Date.now() >= this.expiresMs;
    return isExpired ? "token_expired" : this.#permit.refusal?.code;
  }

  pull(): void {
    if (this.#ownChunk !== undefined) reuseMemory(this.#ownChunk);
    this.#releaseChunk();
    this.isReady = true;
    this.feed?.onReady(this);
  }

  send(chunk: Uint8Array): void {
    this.isReady = false;
    this.#controller.enqueue(chunk);
  }

  hold(chunk: Uint8Array, isOwn: boolean): void {
    if (this.isReady || !this.#isOpen) return;
    const { alarms, replyMemory } = this.#services;
    this.#ownChunk = isOwn ? chunk : undefined;
    const bytes = isOwn ? heldBytesOf(chunk) : chunk.length;
    this.#held = replyMemory.hold(this.#scope, bytes, this.#cutOff);
    this.#cancelStallAlarm = alarms.after(limits.TAIL_STALL_MS, this.#cutOff);
  }

  end({ last, isCut }: StreamEnd): void {
    if (!this.close()) return;
    if (last.length > 0) this.#controller.enqueue(last);
    if (isCut) this.#controller.error(new Error("The reply is incomplete"));
    else this.#controller.close();
  }

  fail(error: unknown): void {
    if (this.close()) this.#controller.error(error);
  }

  /** Returns false if the stream was closed before. */
  close(): boolean {
    if (!this.#isOpen) return false;
    this.#isOpen = false;
    this.#permit.release();
    this.#services.longPolls.countStream(this.#scope, -1);
    this.#releaseChunk();
    this.feed?.remove(this);
    return true;
  }

  #releaseChunk(): void {
    this.#cancelStallAlarm?.();
    this.#held?.release();
    this.#ownChunk = this.#held = this.#cancelStallAlarm = undefined;
  }

  /** Ends the stream of a client that has stalled, or whose memory is needed for other replies. */
  readonly #cutOff = (): void => {
    this.#services.replyMemory.cutOff += 1;
    this.feed?.source.cutOff();
    this.fail(new Error("The client read nothing for too long"));
  };
}

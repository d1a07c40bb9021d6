// A streamed reply. Its headers are sent with the first chunk, so an earlier error still gets its own HTTP status. The next chunk
// is requested only when the client has read the previous one.

import { limits } from "../../../base/config/mod.ts";
import { fail, succeed } from "../../../base/lib/result.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import type { Scope } from "../../../base/model/scopes.ts";
import type { Outcome } from "../route.ts";
import type { HttpServices } from "../services.ts";
import { chunkedReply } from "./buffered-reply.ts";
import { streamedReply } from "./streamed-reply.ts";

/** Streams one reply to its client chunk by chunk, with backpressure. */
export class ChunkedReply {
  readonly #services: HttpServices;
  readonly #scope: Scope;
  readonly #headers: Readonly<Record<string, string>>;
  readonly #hasErrorLine: boolean;
  readonly #outcome = Promise.withResolvers<Outcome>();
  #controller: ReadableStreamDefaultController<Uint8Array> | undefined;
  /** Resolves when the client is ready for the next chunk of the reply. */
  #ready = Promise.withResolvers<void>();
  /** Resolves once the reply chunk that the client is waiting for has been sent. */
  #sent = Promise.withResolvers<void>();
  #isGone = false;

  /** @param hasErrorLine Whether an error after the first chunk is sent as a last line. Otherwise the connection is closed. */
  constructor(services: HttpServices, scope: Scope, contentType: string, hasErrorLine: boolean) {
    this.#services = services;
    this.#scope = scope;
    this.#headers = { "content-type": contentType };
    this.#hasErrorLine = hasErrorLine;
  }

  /** Resolves with the HTTP response when the first chunk is sent, or with the error if one occurs before that. */
  get outcome(): Promise<Outcome> {
    return this.#outcome.promise;
  }

  /** Sends a chunk of the streamed reply. Resolves when the client is ready for the next chunk; with false if it has disconnected. */
  async send(piece: Uint8Array, headers: Readonly<Record<string, string>> = {}): Promise<boolean> {
    if (this.#controller === undefined) this.#open(headers);
    await this.#enqueue(piece);
    return !this.#isGone;
  }

  /** Sends the last chunk and ends the streamed reply. */
  async end(piece: Uint8Array, headers: Readonly<Record<string, string>> = {}): Promise<void> {
    if (this.#controller === undefined) {
      const reply = chunkedReply(
        this.#services,
        this.#scope,
        [piece],
        this.#headers["content-type"] ?? "",
      );
      if (reply.ok)
        for (const [name, value] of Object.entries(headers)) reply.value.headers.set(name, value);
      this.#outcome.resolve(reply);
      return;
    }
    await this.#enqueue(piece);
    if (!this.#isGone) this.#controller.close();
    this.#sent.resolve();
  }

  /** Ends the streamed reply with an error for the client. */
  async fail(refusal: Refusal): Promise<void> {
    if (this.#controller === undefined) {
      this.#outcome.resolve(fail(refusal));
    } else if (this.#hasErrorLine) {
      await this.end(await this.#services.errors.reply(refusal).bytes());
    } else {
      if (!this.#isGone) this.#controller.error(new Error(refusal.message ?? refusal.code));
      this.#leave();
    }
  }

  /** Ends the streamed reply because of an internal failure of the node. */
  reject(error: unknown): void {
    if (this.#controller === undefined) this.#outcome.reject(error);
    else if (!this.#isGone) this.#controller.error(new Error("The node failed"));
    this.#leave();
  }

  #open(headers: Readonly<Record<string, string>>): void {
    const body = new ReadableStream<Uint8Array>(
      {
        start: (controller) => {
          this.#controller = controller;
        },
        pull: () => {
          this.#sent = Promise.withResolvers<void>();
          this.#ready.resolve();
          return this.#sent.promise;
        },
        cancel: () => this.#leave(),
      },
      { highWaterMark: 0 },
    );
    this.#outcome.resolve(
      succeed(streamedReply(body, { headers: { ...this.#headers, ...headers } })),
    );
  }

  /** Waits until the client is ready for a chunk of the reply, and sends it. */
  async #enqueue(piece: Uint8Array): Promise<void> {
    const { alarms, replyMemory } = this.#services;
    const cancelStall = alarms.after(limits.STREAM_STALL_MS, () => this.#cutOff());
    const held = replyMemory.hold(this.#scope, piece.length, () => {
      held.release();
      this.#cutOff();
    });
    await this.#ready.promise;
    cancelStall();
    held.release();
    if (this.#isGone) return;
    this.#ready = Promise.withResolvers<void>();
    this.#controller?.enqueue(piece);
    this.#sent.resolve();
  }

  #cutOff(): void {
    this.#services.replyMemory.cutOff += 1;
    this.#controller?.error(new Error("The client read nothing for too long"));
    this.#leave();
  }

  #leave(): void {
    this.#isGone = true;
    this.#ready.resolve();
    this.#sent.resolve();
  }
}

// Runs on the main thread and answers the requests that an HTTP thread forwards. It uses the same app and the same routes as a
// node without HTTP threads. It also runs the operations that the HTTP thread has checked.

import { fail } from "../../../base/lib/result.ts";
import type { QueueWriter } from "../../../base/lib/runtime/shared-queue.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import type { ClientSignal } from "../../serving/mod.ts";
import { confirmedRefusal, failed, revealsState } from "../failures.ts";
import type { Operation } from "../operation.ts";
import { isChunked } from "../reply/replies.ts";
import { sharedFileOf } from "../reply/shared-reply.ts";
import { isStreamed } from "../reply/streamed-reply.ts";
import type { HttpServices } from "../services.ts";
import { BODY, TO_HTTP } from "./frames.ts";
import { OPERATIONS } from "./operations.ts";

/** The main thread's handlers for the requests that HTTP threads forward. */
export interface ThreadBackend {
  readonly services: HttpServices;
  readonly answer: (request: Request) => Response | Promise<Response>;
  /** Sends `100 Continue` to the client at an address and port, so that the client sends its request body. */
  readonly sendContinue: (address: string, port: number) => void;
}

/** A request from an HTTP thread that the main thread has not completely answered yet. */
interface Open {
  readonly client: { abort(): void };
  /** Reads the remaining chunks of a streamed reply. */
  rest: ReadableStreamDefaultReader<Uint8Array> | undefined;
}

/** The client of an operation. It replaces an `AbortController`, which costs the main thread microseconds. */
class Caller implements ClientSignal {
  readonly signal = this;
  aborted = false;
  #listeners: readonly (() => void)[] = [];

  addEventListener(_type: "abort", listener: () => void): void {
    this.#listeners = [...this.#listeners, listener];
  }

  removeEventListener(_type: "abort", listener: () => void): void {
    this.#listeners = this.#listeners.filter((other) => other !== listener);
  }

  abort(): void {
    if (this.aborted) return;
    this.aborted = true;
    for (const listener of this.#listeners) listener();
  }
}

/** The head of a whole request: method, target, headers, and the refusal if the request is only to be rerouted. */
type RequestHead = [string, string, [string, string][], Refusal?];

const NO_BYTES = new Uint8Array(0);

/** Answers the requests that one HTTP thread forwards to the main thread. */
export class IncomingRequests {
  readonly #backend: ThreadBackend;
  readonly #out: QueueWriter;
  readonly #send: () => void;
  readonly #open = new Map<number, Open>();
  readonly #numbers = new WeakMap<Request, number>();
  /** The numbers of the files that the HTTP thread has. Each resolves once its file is sent. */
  readonly #files = new Map<Blob, Promise<number>>();

  /** @param send Schedules `out.publish()`, so that frames are published to the other thread in batches. */
  constructor(backend: ThreadBackend, out: QueueWriter, send: () => void) {
    this.#backend = backend;
    this.#out = out;
    this.#send = send;
  }

  /** Answers a request that an HTTP thread has forwarded. @param body The request takes ownership of these bytes. */
  async take(number: number, head: string, body: Uint8Array): Promise<void> {
    try {
      await this.#take(number, head, body);
    } catch (error) {
      const { services } = this.#backend;
      const reply = services.errors.reply(failed(services, "HTTP thread", error));
      this.#open.delete(number);
      this.#reply(number, reply, await reply.bytes(), false);
    }
  }

  async #take(number: number, head: string, body: Uint8Array): Promise<void> {
    const [method, target, headers, refusal] = JSON.parse(head) as RequestHead;
    const client = new AbortController();
    const open: Open = { client, rest: undefined };
    this.#open.set(number, open);
    const hasBody = method !== "GET" && method !== "HEAD";
    const request = new Request(`http://node${target}`, {
      method,
      headers,
      signal: client.signal,
      ...(hasBody && { body }),
    });
    this.#numbers.set(request, number);
    const { rerouter, errors } = this.#backend.services;
    const next =
      refusal === undefined
        ? request
        : await (rerouter?.send(refusal, request, "write") ?? errors.reply(refusal, request));
    const reply = next instanceof Request ? await this.#backend.answer(next) : next;
    if (client.signal.aborted) {
      reply.body?.cancel().catch(() => undefined);
      return;
    }
    const file = sharedFileOf(reply);
    if (file !== undefined) return await this.#replyShared(number, reply, file);
    const isLong = isStreamed(reply);
    const bytes = isLong ? NO_BYTES : await reply.bytes();
    if (isLong) open.rest = reply.body?.getReader() as typeof open.rest;
    else this.#open.delete(number);
    this.#reply(number, reply, bytes, isLong);
  }

  async #replyShared(number: number, reply: Response, file: Blob): Promise<void> {
    const head = Buffer.from(JSON.stringify([...reply.headers]));
    const fileNumber = await this.#files.getOrInsertComputed(file, async () => {
      const next = this.#files.size;
      this.#write(TO_HTTP.file, [next], await file.bytes());
      return next;
    });
    this.#open.delete(number);
    this.#write(TO_HTTP.sharedReply, [number, reply.status, fileNumber], head);
  }

  /**
   * Runs an operation that an HTTP thread has checked. It is answered also if its client has left.
   * @param index Its index in `OPERATIONS`.
   */
  async call(number: number, index: number, json: string): Promise<void> {
    const { services } = this.#backend;
    const operation = OPERATIONS[index] as Operation;
    const client = new Caller();
    const open: Open = { client, rest: undefined };
    this.#open.set(number, open);
    try {
      const gate = services.writeGate();
      const answer =
        gate === undefined ? await operation.run(services, JSON.parse(json), client) : fail(gate);
      if (!answer.ok) {
        const { error } = answer;
        this.#refuse(number, revealsState(error) ? await confirmedRefusal(services, error) : error);
        return;
      }
      const { value } = answer;
      if (typeof value === "string") this.#answer(number, Buffer.from(value), BODY.sized);
      else if (value instanceof Uint8Array) this.#answer(number, value, BODY.chunked);
      else {
        if (client.aborted) value.body?.cancel().catch(() => undefined);
        else open.rest = value.body?.getReader() as typeof open.rest;
        this.#reply(number, value, NO_BYTES, true);
      }
    } catch (error) {
      this.#refuse(
        number,
        failed(services, `${operation.doc.method} ${operation.doc.path}`, error),
      );
    }
  }

  #answer(number: number, bytes: Uint8Array, form: number): void {
    const out = this.#out;
    this.#open.delete(number);
    out.begin(TO_HTTP.answer, bytes.length);
    out.numbers[out.at] = number;
    out.numbers[out.at + 1] = form;
    out.bytes.set(bytes, out.from);
    this.#send();
  }

  #refuse(number: number, refusal: Refusal): void {
    this.#open.delete(number);
    this.#write(TO_HTTP.callRefused, [number], Buffer.from(JSON.stringify(refusal)));
  }

  #reply(number: number, reply: Response, bytes: Uint8Array, hasMore: boolean): void {
    const head = Buffer.from(JSON.stringify([...reply.headers]));
    const complete = isChunked(reply) ? BODY.chunked : BODY.sized;
    this.#write(
      TO_HTTP.reply,
      [number, reply.status, head.length, hasMore ? BODY.begun : complete],
      head,
      bytes,
    );
  }

  /** Sends the next chunk of a streamed reply, once the client is ready for it. */
  async more(number: number): Promise<void> {
    const rest = this.#open.get(number)?.rest;
    if (rest === undefined) return;
    try {
      let { done, value } = await rest.read();
      // The HTTP thread asks for more only when it has had something to send.
      while (value?.length === 0) ({ done, value } = await rest.read());
      if (done) this.#open.delete(number);
      this.#write(TO_HTTP.piece, [number, Number(!done)], value);
    } catch {
      this.#open.delete(number);
      this.#write(TO_HTTP.broken, [number]);
    }
  }

  /** Aborts a forwarded request whose client has disconnected. */
  gone(number: number): void {
    const open = this.#open.get(number);
    if (open === undefined) return;
    this.#open.delete(number);
    open.client.abort();
    open.rest?.cancel().catch(() => undefined);
  }

  /** Disables the idle timeout of a request's connection, if the request came from the HTTP thread that this object serves. */
  keepOpen(request: Request): boolean {
    const number = this.#numbers.get(request);
    if (number !== undefined) this.#write(TO_HTTP.keepOpen, [number]);
    return number !== undefined;
  }

  #write(
    kind: number,
    numbers: readonly number[],
    head: Uint8Array = NO_BYTES,
    body: Uint8Array = NO_BYTES,
  ): void {
    const out = this.#out;
    out.begin(kind, head.length + body.length);
    for (const [i, number] of numbers.entries()) out.numbers[out.at + i] = number;
    out.bytes.set(head, out.from);
    out.bytes.set(body, out.from + head.length);
    this.#send();
  }
}

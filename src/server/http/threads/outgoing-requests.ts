// Sends whole requests and checked operations from an HTTP thread to the main thread, and relays the replies. A reply of
// any length is passed between the threads chunk by chunk, as fast as the client reads it.
// A flow-control window limits the requests that the main thread has not read yet. Further requests wait here, and are
// dropped when their clients disconnect. Otherwise clients that time out and retry would queue more work than the main
// thread can finish.

import type { Config } from "../../../base/config/mod.ts";
import { assert } from "../../../base/lib/assert.ts";
import { fail, succeed } from "../../../base/lib/result.ts";
import type { QueueWriter } from "../../../base/lib/runtime/shared-queue.ts";
import { isForLeader, type Refusal } from "../../../base/model/errors.ts";
import { type Account, type Authority, SLIGHT_BYTES } from "../../serving/mod.ts";
import { accountOf, grantOf, verifying } from "../access.ts";
import { plainHeaders } from "../body/packed-body.ts";
import type { BodyServices } from "../body/read-body.ts";
import { type BufferedBody, bodyCutOff, readBody } from "../body/read-body.ts";
import { afterBody } from "../body/read-on.ts";
import { withCors } from "../cors.ts";
import type { ErrorReplies } from "../errors.ts";
import { ACCOUNT_HEADER, type PeerAccount } from "../peer-account.ts";
import { bytesReply, JSON_HEADERS } from "../reply/replies.ts";
import type { Outcome } from "../route.ts";
import { targetOf } from "../target.ts";
import { BODY, type Head, TO_LOG } from "./frames.ts";

/** A request that was forwarded to the main thread, and has no complete reply yet. */
interface Open {
  readonly request: Request;
  readonly reply: (reply: Response) => void;
  /** Refuses an operation. Undefined for a whole request, whose refusal is a reply. */
  readonly refuse: ((refusal: Refusal) => void) | undefined;
  /** Set if the client of an operation has left. The operation stays open, so that its route counts the outcome. */
  isGone: boolean;
  /** Receives the remaining chunks of a streamed reply. */
  rest: ReadableStreamDefaultController<Uint8Array> | undefined;
  /** Called when the reply chunk that the client waits for has arrived from the main thread. */
  served: (() => void) | undefined;
}

/** A body, and the account that holds its memory. */
type Body = BufferedBody & { readonly account?: Account | undefined };

/** A frame that waits for space in the flow-control window. */
interface Queued {
  readonly kind: number;
  /** The frame's second field; the first is the request number. */
  readonly field: number;
  readonly head: Uint8Array;
  readonly body: Body;
  /** Called when the main thread has read the frame. Only for a frame that fills the window alone. */
  readonly onRead?: (() => void) | undefined;
}

/** The flow-control window: bytes of forwarded requests that the main thread may have unread. A single request may be larger. */
const WINDOW_BYTES = 128 << 10;
/** Overhead that each request adds to the flow-control window, so that at most 64 small requests are unread. */
const REQUEST_BYTES = 2 << 10;

/** Further copies of an operation on its way: a frame in each thread, and the text and the values in the main thread. */
const CALL_COPIES = 4;
assert(SLIGHT_BYTES / CALL_COPIES >= WINDOW_BYTES, "A large operation must fill the window");

const NO_BODY: Body = { bytes: new Uint8Array(0), reserved: 0 };
/** Replies with these statuses cannot have a body. */
const NO_CONTENT = [204, 304];

/** The services of an HTTP thread that `OutgoingRequests` uses. */
export interface RequestServices extends BodyServices {
  readonly config: Config;
  readonly authority: Authority;
  readonly errors: ErrorReplies;
  readonly peerAccount: PeerAccount;
}

/** Forwards requests from an HTTP thread to the main thread, and tracks them until they are answered. */
export class OutgoingRequests {
  readonly #services: RequestServices;
  readonly #out: QueueWriter;
  readonly #send: () => void;
  readonly #bodies = new WeakMap<Request, Uint8Array>();
  readonly #open = new Map<number, Open>();
  /** The files of shared replies, by their numbers. */
  readonly #files = new Map<number, Blob>();
  /** Requests that wait for space in the flow-control window, oldest first. */
  readonly #queued = new Map<number, Queued>();
  /** Bytes of forwarded requests that the main thread has not confirmed as read: the used part of the flow-control window. */
  #unreadBytes = 0;
  /** Bytes of requests that were forwarded to the main thread since the last flow-control (`window`) frame. */
  #unmarkedBytes = 0;
  /** The `onRead` of the frame that was sent last. */
  #onRead: Queued["onRead"];
  #last = 0;
  /** Number of operations that wait for their outcome. */
  calls = 0;

  /** @param send Schedules `out.publish()`, so that frames are published to the other thread in batches. */
  constructor(services: RequestServices, out: QueueWriter, send: () => void) {
    this.#services = services;
    this.#out = out;
    this.#send = send;
  }

  /** Forwards a request to the main thread and returns its reply. */
  pass(request: Request): Promise<Response> {
    const { method, headers } = request;
    const account = this.#services.peerAccount(request);
    if (account !== undefined) headers.set(ACCOUNT_HEADER, account);
    if (method === "GET" || method === "HEAD" || request.body === null)
      return this.#ask(request, headers, NO_BODY);
    return this.#passWithBody(request);
  }

  async #passWithBody(request: Request): Promise<Response> {
    const { config, alarms, errors } = this.#services;
    const { headers } = request;
    if (grantOf(this.#services, request) === undefined) {
      const verified = await verifying(this.#services, request);
      // Without a valid token the reply does not depend on the body, so the request goes to the main thread without its body.
      if (verified === undefined)
        return afterBody(alarms, request, await this.#ask(request, headers, NO_BODY));
      // This one is refused here: a moment later the main thread might accept the token, and miss the body.
      if (!verified.ok) {
        const reply = afterBody(alarms, request, errors.reply(verified.error, request));
        return withCors(config.corsOrigins, request, reply);
      }
    }
    const account = accountOf(this.#services, request);
    const held = await readBody(this.#services, request, account, config.bodyBytesMax);
    if (!held.ok) return afterBody(alarms, request, errors.reply(held.error, request));
    return this.#ask(request, plainHeaders(headers, held.value.bytes.length), {
      ...held.value,
      account,
    });
  }

  /** See `Rerouter.keep`. */
  keep(request: Request, body: Uint8Array): void {
    this.#bodies.set(request, body);
  }

  /**
   * Passes a write that the main thread has refused as a former leader back to it whole, for its `Rerouter`.
   * @returns undefined for another refusal, or if there is no memory for the body.
   */
  send(refusal: Refusal, request: Request): Promise<Response> | undefined {
    const bytes = this.#bodies.get(request);
    if (bytes === undefined || !isForLeader(refusal)) return undefined;
    const account = accountOf(this.#services, request);
    if (request.signal.aborted || !account.reserve(bytes.length)) return undefined;
    const headers = plainHeaders(request.headers, bytes.length);
    return this.#ask(request, headers, { bytes, reserved: bytes.length, account }, refusal);
  }

  /** Forwards a request whose body this thread has read and verified. */
  passVerified(request: Request, bytes: Uint8Array, account: Account): Promise<Response> {
    if (!account.reserve(bytes.length))
      return Promise.resolve(this.#services.errors.reply(account.overloaded()));
    const headers = plainHeaders(request.headers, bytes.length);
    return this.#ask(request, headers, { bytes, reserved: bytes.length, account });
  }

  /** Has the main thread run a checked operation. @param index Its index in `OPERATIONS`. */
  call(index: number, checked: unknown, request: Request): Promise<Outcome> {
    const bytes = Buffer.from(JSON.stringify(checked));
    const workBytes = CALL_COPIES * bytes.length;
    if (workBytes <= SLIGHT_BYTES) return this.#call(index, bytes, request);
    const { scope } = accountOf(this.#services, request);
    const { promise, resolve } = Promise.withResolvers<Outcome>();
    // The step ends once the main thread has read the operation, because a lease may then wait for long.
    const begin = (): void =>
      resolve(this.#call(index, bytes, request, step.end).finally(step.end));
    const step = this.#services.memoryGate.ask("operation", scope, workBytes, (refusal) =>
      refusal === undefined ? begin() : resolve(fail(refusal)),
    );
    if (!step.isWaiting) begin();
    return promise;
  }

  #call(index: number, bytes: Uint8Array, request: Request, onRead?: () => void): Promise<Outcome> {
    // Only an operation that must wait for the window stays in this thread's memory.
    const reserved = this.#unreadBytes < WINDOW_BYTES ? 0 : bytes.length;
    const account = reserved > 0 ? accountOf(this.#services, request) : undefined;
    if (account?.reserve(reserved) === false) return Promise.resolve(fail(account.overloaded()));
    const { promise, resolve } = Promise.withResolvers<Outcome>();
    const end = (outcome: Outcome): void => {
      this.calls -= 1;
      resolve(outcome);
    };
    this.calls += 1;
    this.#begin(
      request,
      {
        kind: TO_LOG.call,
        field: index,
        head: NO_BODY.bytes,
        body: { bytes, reserved, account },
        onRead,
      },
      (reply) => end(succeed(reply)),
      (refusal) => end(fail(refusal)),
    );
    return promise;
  }

  #ask(request: Request, headers: Headers, body: Body, refusal?: Refusal): Promise<Response> {
    const { promise, resolve } = Promise.withResolvers<Response>();
    const parts = [request.method, targetOf(request.url), [...headers]];
    const head = Buffer.from(JSON.stringify(refusal === undefined ? parts : [...parts, refusal]));
    this.#begin(request, { kind: TO_LOG.request, field: head.length, head, body }, resolve);
    return promise;
  }

  #begin(request: Request, frame: Queued, reply: Open["reply"], refuse?: Open["refuse"]): void {
    this.#last += 1;
    const number = this.#last;
    this.#open.set(number, {
      request,
      reply,
      refuse,
      isGone: false,
      rest: undefined,
      served: undefined,
    });
    this.#queued.set(number, frame);
    this.#sendQueued();
    if (request.signal.aborted) this.#leave(number);
    else request.signal.addEventListener("abort", () => this.#leave(number), { once: true });
  }

  /** Frees `bytes` of the flow-control window for requests forwarded to the main thread, once that thread has read them. */
  freeWindow(bytes: number): void {
    this.#unreadBytes -= bytes;
    if (this.#unreadBytes < WINDOW_BYTES) {
      this.#onRead?.();
      this.#onRead = undefined;
    }
    this.#sendQueued();
  }

  #sendQueued(): void {
    const out = this.#out;
    for (const [number, { kind, field, head, body, onRead }] of this.#queued) {
      if (this.#unreadBytes >= WINDOW_BYTES) return;
      this.#queued.delete(number);
      this.#onRead = onRead;
      const length = head.length + body.bytes.length;
      out.begin(kind, length);
      out.numbers[out.at] = number;
      out.numbers[out.at + 1] = field;
      out.bytes.set(head, out.from);
      out.bytes.set(body.bytes, out.from + head.length);
      // From here on, the main thread accounts for the memory of the forwarded request's body.
      body.account?.release(body.reserved);
      this.#send();
      this.#unreadBytes += length + REQUEST_BYTES;
      this.#unmarkedBytes += length + REQUEST_BYTES;
      if (this.#unmarkedBytes < WINDOW_BYTES / 2) continue;
      this.#sendSignal(TO_LOG.window, this.#unmarkedBytes);
      this.#unmarkedBytes = 0;
    }
  }

  /** The forwarded request with this number; undefined once it has ended. */
  request(number: number): Request | undefined {
    return this.#open.get(number)?.request;
  }

  /**
   * Handles the main thread's reply to a forwarded request, or its first chunk.
   * @param bytes May be overwritten after the call.
   * @param form A value of `BODY`.
   */
  replied(number: number, status: number, headers: Head, bytes: Uint8Array, form: number): void {
    const open = this.#open.get(number);
    if (open === undefined) return;
    const init = { status, headers: headers as [string, string][] };
    if (open.isGone) {
      this.#open.delete(number);
      open.reply(new Response(null, init));
      return;
    }
    if (form !== BODY.begun) {
      this.#open.delete(number);
      if (form === BODY.chunked) open.reply(bytesReply(bytes, init));
      else open.reply(new Response(NO_CONTENT.includes(status) ? null : bytes.slice(), init));
      return;
    }
    const body = new ReadableStream<Uint8Array>(
      {
        start: (rest) => {
          open.rest = rest;
          if (bytes.length > 0) rest.enqueue(bytes.slice());
        },
        pull: () => {
          this.#sendSignal(TO_LOG.more, number);
          return new Promise((served) => {
            open.served = served;
          });
        },
        cancel: () => this.#leave(number),
      },
      { highWaterMark: 0 },
    );
    open.reply(new Response(body, init));
  }

  /** Keeps the file of shared replies. @param bytes May be overwritten after the call. */
  keepFile(fileNumber: number, bytes: Uint8Array): void {
    this.#files.set(fileNumber, new Blob([bytes.slice()]));
  }

  /** Handles a reply whose body is a file that this thread has. */
  repliedShared(number: number, status: number, headers: Head, fileNumber: number): void {
    const [open, file] = [this.#open.get(number), this.#files.get(fileNumber)];
    assert(file !== undefined, "A file must arrive before its replies");
    this.#open.delete(number);
    open?.reply(new Response(file, { status, headers: headers as [string, string][] }));
  }

  /** Handles the JSON reply to an operation. The arguments are those of `replied`. */
  answered(number: number, bytes: Uint8Array, form: number): void {
    const open = this.#open.get(number);
    this.#open.delete(number);
    open?.reply(
      form === BODY.chunked ? bytesReply(bytes) : new Response(bytes.slice(), JSON_HEADERS),
    );
  }

  /** Handles the refusal of an operation. */
  refused(number: number, refusal: Refusal): void {
    const open = this.#open.get(number);
    this.#open.delete(number);
    open?.refuse?.(refusal);
  }

  /** Handles the next chunk of a reply that the main thread streams. @param bytes May be overwritten after the call. */
  continued(number: number, bytes: Uint8Array, hasMore: boolean): void {
    const open = this.#open.get(number);
    if (open === undefined) return;
    if (bytes.length > 0) open.rest?.enqueue(bytes.slice());
    if (!hasMore) {
      this.#open.delete(number);
      open.rest?.close();
    }
    open.served?.();
  }

  /** Aborts a streamed reply that the main thread could not complete. */
  broken(number: number): void {
    const open = this.#open.get(number);
    this.#open.delete(number);
    open?.rest?.error(new Error("The node has ended this reply"));
    open?.served?.();
  }

  #leave(number: number): void {
    const open = this.#open.get(number);
    if (open === undefined) return;
    const queued = this.#queued.get(number);
    open.isGone = open.refuse !== undefined && queued === undefined && open.rest === undefined;
    if (!open.isGone) this.#open.delete(number);
    open.served?.();
    if (queued === undefined) {
      this.#sendSignal(TO_LOG.gone, number);
      return;
    }
    this.#queued.delete(number);
    queued.body.account?.release(queued.body.reserved);
    open.refuse?.(bodyCutOff());
  }

  #sendSignal(kind: number, number: number): void {
    this.#out.begin(kind, 0);
    this.#out.numbers[this.#out.at] = number;
    this.#send();
  }
}

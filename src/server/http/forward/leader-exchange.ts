// One request of a follower to the leader: its bytes, and its reply as that arrives.

import { fail, type Result, succeed } from "../../../base/lib/result.ts";

/** A reply of up to this many bytes is read whole: it then keeps its length, and cannot reach the client half. */
const WHOLE_BYTES_MAX = 16_384;
/** With this much of a longer reply unread, the connection is not read either. */
const UNREAD = new ByteLengthQueuingStrategy({ highWaterMark: 65_536 });
const NO_BYTES = new Uint8Array(0);

/** A request for the leader. */
export interface LeaderRequest {
  /** The request line and the headers, with the empty line after them. Each character is one byte. */
  readonly head: string;
  readonly body: Uint8Array | undefined;
}

/** The reply of the leader. A long body arrives while it is read. */
export interface LeaderReply {
  readonly status: number;
  /** The lines of its headers. */
  readonly head: string;
  readonly body: Buffer<ArrayBuffer> | ReadableStream<Uint8Array>;
}

/** Why a request got no reply. */
export interface NoReply {
  /** True only if the leader has certainly not received the request. */
  readonly isUnsent: boolean;
  readonly cause: string;
}

/** What an exchange needs of its connection. */
export interface Line {
  setPaused(isPaused: boolean): void;
  close(): void;
}

/** A request that is sent at most once. */
export class LeaderExchange {
  /** Resolves when the reply has begun, or when it no longer can. */
  readonly reply: Promise<Result<LeaderReply, NoReply>>;
  hasEnded = false;
  /** Called when the reply has ended, or when there will be none. */
  onEnd: (() => void) | undefined;
  readonly #asked: LeaderRequest;
  readonly #resolve: (reply: Result<LeaderReply, NoReply>) => void;
  /** Set from the moment at which the request is sent until the exchange ends. */
  #line: Line | undefined;
  #whole: (LeaderReply & { readonly body: Buffer }) | undefined;
  #filled = 0;
  #stream: ReadableStreamDefaultController<Uint8Array> | undefined;

  constructor(asked: LeaderRequest) {
    const { promise, resolve } = Promise.withResolvers<Result<LeaderReply, NoReply>>();
    this.reply = promise;
    this.#resolve = resolve;
    this.#asked = asked;
  }

  /** Whether the request still needs a connection. */
  get isWaiting(): boolean {
    return !this.hasEnded && this.#line === undefined;
  }

  /** Returns the bytes that `line` must send. */
  sendOn(line: Line): Uint8Array[] {
    const { head, body = NO_BYTES } = this.#asked;
    this.#line = line;
    if (body.length > WHOLE_BYTES_MAX) return [Buffer.from(head, "latin1"), body];
    const bytes = Buffer.allocUnsafe(head.length + body.length);
    bytes.set(body, bytes.write(head, "latin1"));
    return [bytes];
  }

  /** Takes the head of the reply. Returns whether a body may follow. @param length Of the body; -1 if unknown. */
  begun(status: number, head: string, length: number): boolean {
    if (length >= 0 && length <= WHOLE_BYTES_MAX && !this.#isHead) {
      this.#whole = { status, head, body: Buffer.alloc(length) };
      return true;
    }
    const source = {
      start: (stream: ReadableStreamDefaultController<Uint8Array>) => {
        this.#stream = stream;
      },
      pull: () => this.#line?.setPaused(false),
      cancel: () => this.abort(new Error("The client has left")),
    };
    this.#resolve(succeed({ status, head, body: new ReadableStream<Uint8Array>(source, UNREAD) }));
    return !this.#isHead;
  }

  get #isHead(): boolean {
    return this.#asked.head.startsWith("HEAD ");
  }

  /** Takes a piece of the reply's body. */
  add(piece: Uint8Array): void {
    this.#whole?.body.set(piece, this.#filled);
    this.#filled += piece.length;
    if (this.#stream === undefined || this.hasEnded) return;
    this.#stream.enqueue(new Uint8Array(piece));
    if ((this.#stream.desiredSize ?? 0) <= 0) this.#line?.setPaused(true);
  }

  /** The whole reply has arrived. */
  complete(): void {
    if (!this.#end()) return;
    this.#stream?.close();
    if (this.#whole !== undefined) this.#resolve(succeed(this.#whole));
  }

  /** Ends the request, and its reply if that has begun. */
  abort(error: unknown): void {
    const line = this.#line;
    if (!this.#end()) return;
    const { code, message } = error as { readonly code?: unknown; readonly message?: unknown };
    const isUnsent = line === undefined;
    const cause = code === undefined ? String(message) : `${String(code)}: ${String(message)}`;
    this.#resolve(fail({ isUnsent, cause }));
    this.#stream?.error(error);
    line?.close();
  }

  #end(): boolean {
    if (this.hasEnded) return false;
    this.hasEnded = true;
    this.#line = undefined;
    this.onEnd?.();
    return true;
  }
}

// What a live stream sends: the records of a tail, or the changes of a watch.

import type { ReaderClass } from "../../serving/mod.ts";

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

/**
 * The next output of a streamed reply: a chunk, the end, or undefined if there is nothing yet. `poll again`: no output yet, but
 * more data to scan.
 */
export type NextChunk = Uint8Array | StreamEnd | "poll again" | undefined;

/** A position in a topic or a namespace, and the form in which clients get what follows it. */
export interface StreamSource {
  /** The bytes that open a stream without data yet: a client gets the HTTP headers only with the first body bytes. Undefined: it can wait. */
  readonly hello: Uint8Array | undefined;
  /** Set if `hello` must come before any data: it tells the client where a stream that starts "now" has started. */
  readonly startsWithHello?: boolean;
  /** Equal for two sources only if either could serve the clients of both from here on. Undefined: this one serves no others. */
  readonly place: string | undefined;
  /** Where the stream takes its turn when it is woken. By default among the narrow readers. */
  readonly readerClass?: ReaderClass;
  /** Milliseconds without data after which the stream sends a keep-alive. */
  readonly keepAliveMs: number;
  /** Returns the next chunk of the stream. Each call scans a limited number of records, because the client may have disconnected. */
  next(): Promise<NextChunk>;
  /** Returns a source at the same position, which moves by itself. */
  fork(): StreamSource;
  /** The stream's last bytes, which tell the client why it ends. */
  end(reason: string): StreamEnd;
  /** Returns the bytes of a keep-alive message for an idle stream. */
  keepAlive(): Uint8Array;
  /** Calls `wake` once, asynchronously, when `next` may have something to send. Returns a function that cancels the call. */
  subscribe(wake: () => void): () => void;
  /** Called when so many clients have got the last chunk of `next`. */
  delivered?(clients: number): void;
  /** Called when a client was disconnected because it read nothing for too long. */
  cutOff(): void;
}

// An HTTP/1.1 connection at byte level, for requests that no HTTP client would send. It parses the replies and notices
// when the server closes the connection.

/** An HTTP reply that the fuzzer has parsed from a raw connection. */
export interface WireReply {
  readonly status: number;
  /** Headers of the reply, with names in lower case. */
  readonly headers: ReadonlyMap<string, string>;
  readonly body: string;
  /** Whether the reply is a stream that has not ended yet. */
  readonly isOpen: boolean;
}

const CONNECT_MS_MAX = 30_000;
const CLOSE_MS_MAX = 1000;
/** Longest time for which bytes received on the fuzzer's connection stay unparsed. */
const JOIN_MS = 50;

type Socket = Awaited<ReturnType<typeof Bun.connect>>;

export class Wire {
  readonly replies: WireReply[] = [];
  isClosed = false;
  /** Bytes received from the server that could not be parsed as an HTTP reply. */
  garbage = "";
  readonly #methods: string[] = [];
  #received = Buffer.alloc(0);
  /** Chunks from the socket not yet in `#received`: appending each one would take quadratic time for large replies. */
  #pieces: Uint8Array[] = [];
  #pieceBytes = 0;
  /** Number of received bytes needed before the next HTTP reply can be parsed; a guess for a chunked reply. */
  #needed = 0;
  #joinTimer: ReturnType<typeof setTimeout> | undefined;
  #unsent: Uint8Array[] = [];
  #socket: Socket | undefined;
  #wake = Promise.withResolvers<void>();

  /** Opens a raw connection to `port`. Never rejects: if the server refuses the connection, it counts as closed. */
  static async open(port: number): Promise<Wire> {
    const wire = new Wire();
    const opening = Bun.connect({
      hostname: "127.0.0.1",
      port,
      socket: {
        data: (_, bytes) => wire.#take(bytes),
        drain: () => wire.#flush(),
        close: () => wire.#end(),
        end: (socket) => {
          socket.end();
          wire.#end();
        },
        error: () => wire.#end(),
      },
    });
    const late = Promise.withResolvers<undefined>();
    const timer = setTimeout(() => late.resolve(undefined), CONNECT_MS_MAX);
    const socket = await Promise.race([opening.catch(() => undefined), late.promise]);
    clearTimeout(timer);
    wire.#socket = socket;
    if (socket === undefined) {
      wire.#end();
      // The abandoned connection attempt may still succeed: close its socket then.
      opening.then((opened) => opened.terminate()).catch(() => undefined);
    }
    return wire;
  }

  /**
   * Sends raw bytes to the server.
   * @param methods Methods of the requests in `bytes`, in order: replies to HEAD have a length but no body.
   */
  send(bytes: Uint8Array, methods: readonly string[] = []): void {
    this.#methods.push(...methods);
    this.#unsent.push(bytes);
    this.#flush();
  }

  /** Waits for `count` HTTP replies or the end of the connection. Returns false on a timeout. */
  async settled(count: number, boundMs: number): Promise<boolean> {
    const deadline = performance.now() + boundMs;
    while (this.replies.length < count && !this.isClosed) {
      const leftMs = deadline - performance.now();
      if (leftMs <= 0) return false;
      this.#wake = Promise.withResolvers();
      const { promise, resolve } = this.#wake;
      const timer = setTimeout(resolve, leftMs);
      await promise;
      clearTimeout(timer);
    }
    return true;
  }

  /** Closes the connection, and resets it after a while: a client that does not read would not notice the end. */
  close(): void {
    const socket = this.#socket;
    this.#end();
    socket?.end();
    setTimeout(() => socket?.terminate(), CLOSE_MS_MAX);
  }

  /** Resets the connection and discards unsent data. */
  reset(): void {
    this.#socket?.terminate();
    this.#end();
  }

  /** Half-closes the TCP connection: ends only its sending side. */
  halfClose(): void {
    this.#socket?.shutdown(true);
  }

  /** Stops reading from the connection. */
  stopReading(): void {
    this.#socket?.pause();
  }

  #take(bytes: Uint8Array): void {
    this.#pieces.push(bytes.slice());
    this.#pieceBytes += bytes.length;
    if (this.#received.length + this.#pieceBytes >= this.#needed) this.#join();
    // Parse again after a short delay anyway: a chunked reply has no known length, so it may be complete already.
    else this.#joinTimer ??= setTimeout(() => this.#join(), JOIN_MS);
  }

  #join(): void {
    clearTimeout(this.#joinTimer);
    this.#joinTimer = undefined;
    this.#received = Buffer.concat([this.#received, ...this.#pieces]);
    this.#pieces = [];
    this.#pieceBytes = 0;
    this.#needed = 0;
    this.#parse();
    this.#awake();
  }

  #flush(): void {
    while (this.#socket !== undefined && !this.isClosed) {
      const next = this.#unsent.shift();
      if (next === undefined) return;
      const written = Math.max(0, this.#socket.write(next));
      if (written < next.length) {
        this.#unsent.unshift(next.subarray(written));
        return;
      }
    }
  }

  #awake(): void {
    this.#wake.resolve();
  }

  #end(): void {
    if (this.#pieces.length > 0) this.#join();
    this.isClosed = true;
    this.#awake();
  }

  #parse(): void {
    for (;;) {
      const bytes = this.#received;
      const headEnd = bytes.indexOf("\r\n\r\n");
      if (headEnd < 0) return;
      const [first = "", ...lines] = bytes.toString("latin1", 0, headEnd).split("\r\n");
      const status = Number(/^HTTP\/1\.1 (\d{3})/.exec(first)?.[1] ?? Number.NaN);
      if (Number.isNaN(status)) {
        this.garbage += bytes.toString("latin1", 0, 200);
        this.#received = Buffer.alloc(0);
        return;
      }
      const headers = new Map(
        lines.map((line) => {
          const colon = line.indexOf(":");
          return [line.slice(0, colon).toLowerCase(), line.slice(colon + 1).trim()];
        }),
      );
      const at = headEnd + 4;
      if (status === 100) {
        this.#received = bytes.subarray(at);
        continue;
      }
      const found = bodyOf(bytes, at, headers, status, this.#methods[0]);
      if (found === undefined) {
        this.#needed = at + Number(headers.get("content-length") ?? 2 * (bytes.length - at));
        return;
      }
      this.#methods.shift();
      this.replies.push({ status, headers, body: found.body, isOpen: found.isOpen });
      this.#received = bytes.subarray(found.end);
      if (found.isOpen) return;
    }
  }
}

const STREAMS = ["text/event-stream", "application/x-ndjson", "application/octet-stream"];

function bodyOf(
  bytes: Buffer,
  at: number,
  headers: ReadonlyMap<string, string>,
  status: number,
  method: string | undefined,
): { readonly body: string; readonly end: number; readonly isOpen: boolean } | undefined {
  if (method === "HEAD" || status === 204 || status === 304)
    return { body: "", end: at, isOpen: false };
  const length = headers.get("content-length");
  if (length !== undefined) {
    const end = at + Number(length);
    if (bytes.length < end) return undefined;
    return { body: bytes.toString("utf8", at, end), end, isOpen: false };
  }
  if (headers.get("transfer-encoding")?.includes("chunked") !== true)
    return { body: bytes.toString("utf8", at), end: bytes.length, isOpen: false };
  const isStream = STREAMS.some((type) => headers.get("content-type")?.startsWith(type));
  let body = "";
  let next = at;
  for (;;) {
    const lineEnd = bytes.indexOf("\r\n", next);
    if (lineEnd < 0) break;
    const size = Number.parseInt(bytes.toString("latin1", next, lineEnd), 16);
    // No chunk size follows the headers. A fuzzed request may have been parsed as HEAD, whose reply has no body; the next reply then follows.
    if (!(size >= 0)) return { body, end: bytes.length, isOpen: false };
    const end = lineEnd + 2 + size + 2;
    if (bytes.length < end) break;
    if (size === 0) return { body, end, isOpen: false };
    body += bytes.toString("utf8", lineEnd + 2, end - 2);
    next = end;
  }
  return isStream ? { body, end: bytes.length, isOpen: true } : undefined;
}

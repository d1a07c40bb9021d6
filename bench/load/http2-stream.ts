// A slot for one request at a time on an HTTP/2 connection. Each of its requests uses a new stream.

import type { Sender } from "../../src/tools/load/pacer.ts";
import { ReplyBody } from "../../src/tools/load/reply-body.ts";
import type { RequestShape, Work } from "../../src/tools/load/work.ts";
import { encodeHeaderBlock, FLAG, FRAME, frame } from "./http2-frames.ts";

/** A request encoded as HTTP/2 frames with stream id 0. Each send copies the frames and fills in the real stream id. */
export interface PreparedRequest {
  readonly headers: Uint8Array;
  readonly body: Uint8Array;
  /** The HEADERS frame followed by one DATA frame with the whole body. Used when HTTP/2 flow control allows it. */
  readonly whole: Uint8Array;
}

/** Encodes a request as HTTP/2 frames once, for reuse on any number of streams. */
export function prepareHttp2(shape: RequestShape, authority: string): PreparedRequest {
  const body = shape.body ?? new Uint8Array(0);
  const flags = FLAG.endHeaders | (shape.body === undefined ? FLAG.endStream : 0);
  const headers = frame(FRAME.headers, flags, 0, encodeHeaderBlock(shape, authority));
  const whole =
    shape.body === undefined
      ? headers
      : Buffer.concat([headers, frame(FRAME.data, FLAG.endStream, 0, body)]);
  return { headers, body, whole };
}

/** Writes the stream id into the HTTP/2 frame that starts at `at`. */
export function setStream(bytes: Uint8Array, at: number, stream: number): void {
  bytes[at + 5] = stream >>> 24;
  bytes[at + 6] = stream >>> 16;
  bytes[at + 7] = stream >>> 8;
  bytes[at + 8] = stream;
}

/** The state of one HTTP/2 request. `Http2Connection` reads and writes its fields. */
export class Http2Stream implements Sender {
  /** "waiting": idle until the next request is due; "busy": a request is in flight; "new": neither. */
  state: "new" | "waiting" | "busy" = "new";
  id = 0;
  status = 0;
  intended = 0;
  sent = 0;
  /** Number of bytes of the request body that were sent so far. */
  bodySent = 0;
  /** Bytes that HTTP/2 flow control still allows this stream to send. */
  window = 0;
  /** Bytes received on this HTTP/2 stream since its last window update. */
  consumed = 0;
  request: PreparedRequest;
  readonly body: ReplyBody | undefined;
  readonly #start: (stream: Http2Stream) => void;

  /** @param start Sends the stream's request on the HTTP/2 connection. `send` calls it after setting the stream's fields. */
  constructor(work: Work, request: PreparedRequest, start: (stream: Http2Stream) => void) {
    this.request = request;
    this.body = ReplyBody.of(work);
    this.#start = start;
  }

  send(intended: number, now: number): void {
    this.state = "busy";
    this.intended = intended;
    this.sent = now;
    this.status = 0;
    this.bodySent = 0;
    this.consumed = 0;
    this.#start(this);
  }
}

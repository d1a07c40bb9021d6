// Reads request bodies within the limit for their memory.
// A small body with a declared length is reserved and read in one piece, so its progress is unknown. Any other is counted
// chunk by chunk: a length that is only declared takes no memory from other requests.

import { limits } from "../../../base/config/mod.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { relieveMemory } from "../../../base/lib/runtime/collector.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import type { Account, Admission, Alarms, MemoryGate } from "../../serving/mod.ts";
import { LARGE_BYTES, tooLarge } from "../../serving/mod.ts";
import { isIngest } from "../target.ts";
import type { Arrivals } from "./arrivals.ts";
import { type Packing, packingOf, unpack, unpackSmall } from "./packed-body.ts";

const EMPTY = new Uint8Array(0);
/** The buffers of a decompressor. Its output is counted as it comes. */
const UNPACKER_BYTES = 1_048_576;
/** Text seldom shrinks to less than this part. */
const USUAL_RATIO = 16;
/** Chunks are joined up to this size, because a list of tiny ones would take many times their bytes. */
const JOINED_BYTES_MAX = 4096;

/** What reading a request body needs. */
export interface BodyServices {
  readonly admission: Admission;
  readonly memoryGate: MemoryGate;
  readonly alarms: Alarms;
  readonly arrivals: Arrivals;
  /** Sends `100 Continue` to the client of a request. Does nothing when the server listens with TLS. */
  readonly sendContinue: (request: Request) => void;
}

/**
 * Sends `100 Continue` to a client that waits for it before it sends the request body. Bun 1.4.5 does this for `Expect:
 * 100-continue`, but not for `100-Continue`, as Java's `HttpClient` writes it: the client would wait for ever. Only that
 * client, recognised by its `User-Agent`, is answered here: the answer has another form in HTTP/2, which Java does not
 * use without TLS.
 */
export function askForBody(
  { sendContinue }: Pick<BodyServices, "sendContinue">,
  request: Request,
): void {
  const { headers } = request;
  const expected = headers.get("expect");
  if (expected === null || expected === "100-continue") return;
  const isJava = headers.get("user-agent")?.startsWith("Java-http-client/") === true;
  if (isJava && expected.toLowerCase() === "100-continue") sendContinue(request);
}

/** The refusal of a request whose client disconnected before it had sent the whole body. */
export const bodyCutOff = (): Refusal => refuse("invalid_parameter", "Request body ended early");

/** Parses the `Content-Length` of a request; -1 when there is none. The server has already refused invalid numbers. */
export function declaredLength(header: string | null): number {
  const length = header === null ? -1 : Number(header);
  return length >= 0 ? length : -1;
}

/** Whether a body is read in one piece. The size of a compressed one is known only after decompression. */
export const isSmall = (length: number, packing: Packing | undefined): boolean =>
  length >= 0 && length <= limits.SMALL_BODY_BYTES_MAX && packing === undefined;

/** Refuses a body that has no room now, before it is read. Reserves its length only if it is read in one piece. */
export function admitBody(account: Account, length: number, isWhole: boolean): Refusal | undefined {
  const refusal = account.admit(Math.max(length, 0));
  if (refusal === undefined && !isWhole) account.release(Math.max(length, 0));
  return refusal;
}

/** A complete request body and its reserved memory, which the caller must release. */
export interface BufferedBody {
  readonly bytes: Uint8Array;
  readonly reserved: number;
}

/** Collects the chunks of a request body. The memory of each chunk is reserved before the chunk is kept. */
class CountedChunks {
  readonly #account: Account;
  readonly #bytesMax: number;
  readonly #pieces: Uint8Array[] = [];
  #bytes = 0;

  constructor(account: Account, bytesMax: number) {
    this.#account = account;
    this.#bytesMax = bytesMax;
  }

  get bytes(): number {
    return this.#bytes;
  }

  /** Adds a chunk to the request body, or returns the reason for refusing the request. */
  readonly add = (piece: Uint8Array): Refusal | undefined => {
    const bytes = this.#bytes + piece.length;
    if (bytes > this.#bytesMax) return tooLarge("Request body", bytes, this.#bytesMax);
    const refusal = this.#account.admit(piece.length, this.#bytes);
    if (refusal !== undefined) return refusal;
    this.#bytes = bytes;
    const last = this.#pieces.at(-1);
    if (last === undefined || last.length + piece.length > JOINED_BYTES_MAX)
      this.#pieces.push(piece);
    else this.#pieces[this.#pieces.length - 1] = joined([last, piece], last.length + piece.length);
    return undefined;
  };

  /** Releases the memory that was reserved for the chunks of the request body. */
  drop(): void {
    this.#account.release(this.#bytes);
  }

  /** Returns the complete request body. From now on the caller must release its memory. */
  held(): BufferedBody {
    return { bytes: joined(this.#pieces, this.#bytes), reserved: this.#bytes };
  }
}

/** Reads a request body in chunks and reserves memory for each. Then decompresses the body within the same limits. */
export async function readPieces(
  services: Pick<BodyServices, "memoryGate" | "arrivals">,
  request: Request,
  account: Account,
  bytesMax: number,
  packing?: Packing,
): Promise<Result<BufferedBody, Refusal>> {
  const received = await receive(services.arrivals, request, account, bytesMax);
  if (!received.ok || packing === undefined) return received;
  // Senders name their compression also when they have nothing to send.
  if (received.value.bytes.length === 0 && isIngest(request.url)) return received;
  const unpacked = await unpackBody(services, received.value.bytes, account, bytesMax, packing);
  account.release(received.value.reserved);
  return unpacked;
}

/** Decompresses a request body, and reserves memory for the result. */
export async function unpackBody(
  { memoryGate }: Pick<BodyServices, "memoryGate">,
  bytes: Uint8Array,
  account: Account,
  bytesMax: number,
  packing: Packing,
): Promise<Result<BufferedBody, Refusal>> {
  const pieces = new CountedChunks(account, bytesMax);
  const small = unpackSmall(bytes, packing, LARGE_BYTES);
  if (small !== undefined) {
    const refusal = pieces.add(small);
    return refusal === undefined ? succeed(pieces.held()) : fail(refusal);
  }
  const workBytes = Math.min(memoryGate.usualBytes, UNPACKER_BYTES + USUAL_RATIO * bytes.length);
  return await memoryGate.run("decompression", account.scope, workBytes, async () => {
    const unpacked = await unpack(bytes, packing, pieces.add);
    if (unpacked.ok) return succeed(pieces.held());
    pieces.drop();
    return unpacked;
  });
}

async function receive(
  arrivals: Arrivals,
  request: Request,
  account: Account,
  bytesMax: number,
): Promise<Result<BufferedBody, Refusal>> {
  if (request.body === null) return succeed({ bytes: EMPTY, reserved: 0 });
  const pieces = new CountedChunks(account, bytesMax);
  const reader = request.body.getReader();
  let refusal: Refusal | undefined;
  const end = (why: Refusal): void => {
    refusal ??= why;
    // The server discards what the client still sends, so the body uses no more memory.
    reader.cancel().catch(() => undefined);
  };
  const arrival = { request, account, bytes: 0, end };
  arrivals.watch(arrival);
  try {
    while (refusal === undefined) {
      const { done, value } = await reader.read();
      if (done) break;
      const tight = pieces.add(value);
      if (tight !== undefined) end(tight);
      arrival.bytes = pieces.bytes;
      if (pieces.bytes > LARGE_BYTES) relieveMemory();
    }
  } catch {
    end(bodyCutOff());
  }
  arrivals.leave(arrival);
  if (refusal === undefined) return succeed(pieces.held());
  pieces.drop();
  return fail(refusal);
}

function joined(pieces: readonly Uint8Array[], length: number): Uint8Array {
  const [only] = pieces;
  if (pieces.length === 1 && only !== undefined) return only;
  const bytes = new Uint8Array(length);
  let at = 0;
  for (const piece of pieces) {
    bytes.set(piece, at);
    at += piece.length;
  }
  return bytes;
}

/** Reads the whole body of a request, for as long as it keeps arriving. Not meant for the hot path. */
export async function readBody(
  services: BodyServices,
  request: Request,
  account: Account,
  bytesMax: number,
): Promise<Result<BufferedBody, Refusal>> {
  const packing = packingOf(request.headers.get("content-encoding"));
  if (!packing.ok) return packing;
  const length = declaredLength(request.headers.get("content-length"));
  if (length > bytesMax) return fail(tooLarge("Request body", length, bytesMax));
  // A shipper repeats a batch over the same slow line, so even a small one must be able to take long.
  const isWhole = isSmall(length, packing.value) && !isIngest(request.url);
  const refusal = admitBody(account, length, isWhole);
  if (refusal !== undefined) return fail(refusal);
  askForBody(services, request);
  if (!isWhole) return await readPieces(services, request, account, bytesMax, packing.value);
  const { promise, resolve } = Promise.withResolvers<Uint8Array | Refusal>();
  const arrival = { request, account, bytes: length, end: resolve };
  services.arrivals.watch(arrival);
  request.bytes().then(resolve, () => resolve(bodyCutOff()));
  const read = await promise;
  services.arrivals.leave(arrival);
  if (read instanceof Uint8Array) return succeed({ bytes: read, reserved: length });
  account.release(length);
  return fail(read);
}

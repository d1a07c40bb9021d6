// Reads request bodies within the limit for their memory.
// A declared length is reserved before the body is read; without one, each chunk is counted when it arrives.

import { limits } from "../../../base/config/mod.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import type { Account, Admission, Alarms, MemoryGate } from "../../serving/mod.ts";
import { LARGE_BYTES, tooLarge } from "../../serving/mod.ts";
import { isIngest } from "../target.ts";
import { type Packing, packingOf, unpack, unpackSmall } from "./packed-body.ts";

const EMPTY = new Uint8Array(0);
/** The buffers of a decompressor. Its output is counted as it comes. */
const UNPACKER_BYTES = 1_048_576;
/** Text seldom shrinks to less than this part. */
const USUAL_RATIO = 16;

/** What reading a request body needs. */
export interface BodyServices {
  readonly admission: Admission;
  readonly memoryGate: MemoryGate;
  readonly alarms: Alarms;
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

/** The refusal of a request body that did not arrive in time. Nothing of it was stored, so the client can retry safely. */
export const bodyTooSlow = (): Refusal =>
  refuse("timeout", `Request body did not arrive within ${limits.BODY_DEADLINE_MS} ms`, {
    outcome: "not_written",
  });

/** The refusal of a request whose client disconnected before it had sent the whole body. */
export const bodyCutOff = (): Refusal => refuse("invalid_parameter", "Request body ended early");

/** Parses the `Content-Length` of a request; -1 when there is none. The server has already refused invalid numbers. */
export function declaredLength(header: string | null): number {
  const length = header === null ? -1 : Number(header);
  return length >= 0 ? length : -1;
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

  /** Adds a chunk to the request body, or returns the reason for refusing the request. */
  readonly add = (piece: Uint8Array): Refusal | undefined => {
    const bytes = this.#bytes + piece.length;
    if (bytes > this.#bytesMax) return tooLarge("Request body", bytes, this.#bytesMax);
    const refusal = this.#account.admit(piece.length, this.#bytes);
    if (refusal !== undefined) return refusal;
    this.#bytes = bytes;
    this.#pieces.push(piece);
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
  services: Pick<BodyServices, "memoryGate">,
  request: Request,
  account: Account,
  bytesMax: number,
  packing?: Packing,
): Promise<Result<BufferedBody, Refusal>> {
  const received = await receive(request, account, bytesMax);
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
  request: Request,
  account: Account,
  bytesMax: number,
): Promise<Result<BufferedBody, Refusal>> {
  if (request.body === null) return succeed({ bytes: EMPTY, reserved: 0 });
  const pieces = new CountedChunks(account, bytesMax);
  const reader = request.body.getReader();
  try {
    for (;;) {
      const { done, value } = await reader.read();
      if (done) return succeed(pieces.held());
      const refusal = pieces.add(value);
      if (refusal === undefined) continue;
      pieces.drop();
      // Cancel the request body: the server discards what the client still sends, so the body uses no more memory.
      reader.cancel().catch(() => undefined);
      return fail(refusal);
    }
  } catch (error) {
    pieces.drop();
    throw error;
  }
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

/** Reads the whole body of a request within a deadline. Not meant for the hot path. */
export async function readBody(
  services: BodyServices,
  request: Request,
  account: Account,
  bytesMax: number,
): Promise<Result<BufferedBody, Refusal>> {
  const { alarms } = services;
  const packing = packingOf(request.headers.get("content-encoding"));
  if (!packing.ok) return packing;
  const length = declaredLength(request.headers.get("content-length"));
  if (length > bytesMax) return fail(tooLarge("Request body", length, bytesMax));
  // The size of a compressed request body is known only after decompression.
  const declared = packing.value === undefined ? length : -1;
  const refusal = account.admit(Math.max(declared, 0));
  if (refusal !== undefined) return fail(refusal);
  askForBody(services, request);
  const reading: Promise<Result<BufferedBody, Refusal>> =
    declared < 0
      ? readPieces(services, request, account, bytesMax, packing.value)
      : request.bytes().then((bytes) => succeed({ bytes, reserved: declared }));
  const late = Promise.withResolvers<Result<BufferedBody, Refusal>>();
  const cancel = alarms.after(limits.BODY_DEADLINE_MS, () => late.resolve(fail(bodyTooSlow())));
  let isLate = false;
  try {
    const outcome = await Promise.race([reading, late.promise]);
    isLate = !outcome.ok && outcome.error.code === "timeout";
    return outcome;
  } catch {
    // The client disconnected while sending the body. Release the memory reserved for its declared length; `readPieces` has released the rest.
    if (declared > 0) account.release(declared);
    return fail(bodyCutOff());
  } finally {
    cancel();
    // After the timeout, the request body may still arrive. Its memory is released when it does, or when the connection ends.
    if (isLate) releaseLater(reading, account, declared);
  }
}

function releaseLater(
  reading: Promise<Result<BufferedBody, Refusal>>,
  account: Account,
  declared: number,
): void {
  reading.then(
    (outcome) => {
      if (outcome.ok) account.release(outcome.value.reserved);
    },
    () => {
      if (declared > 0) account.release(declared);
    },
  );
}

// Reads and verifies the requests of webhooks, within a budget that no other request shares: anyone can send them.
// Bytes count when they arrive, and the oldest unfinished body makes room, so that slow senders cannot keep others out.
// Nothing is decompressed here. Every thread that accepts connections has a verifier.

import { type Config, type Hook, limits } from "../../../base/config/mod.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { relieveMemory } from "../../../base/lib/runtime/collector.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { type HookFault, tooLarge } from "../../serving/mod.ts";
import { packingOf } from "../body/packed-body.ts";
import { askForBody, type BodyServices, bodyCutOff, declaredLength } from "../body/read-body.ts";
import { senderOf } from "./senders.ts";
import { type Claim, claimsOf, signerOf } from "./signatures.ts";

/** A request whose signature is right. */
export interface Verified {
  readonly body: Uint8Array;
  /** The id of the event, if the signature names it. */
  readonly id: string | undefined;
  /** The key that fits the signature. */
  readonly key: Uint8Array;
}

/** A refusal, with its label for the metrics. */
export interface Rejection {
  readonly fault: HookFault;
  readonly refusal: Refusal;
  /** The sender only tests the address: it gets an empty 200 in place of the refusal, which does not count. */
  readonly isProbe?: true;
}

/** The start of a body costs about as much as its request, and is read at once. So a flood delays no ordinary event. */
const FREE_BYTES = 64 << 10;
/** All further bytes share this pace, which bounds the time for copying and hashing forgeries. Verified bytes do not count. */
const PACE_BYTES_PER_MS = 32 << 10;
const BURST_MS = 100;
const PAUSE_MS_MAX = 1000;
const PROBE_BYTES_MAX = 1024;
/** Zoom's last retry comes after 85 minutes, and Zoom does not say that a retry has a new time. */
const ZOOM_RETRIES_MS = 90 * 60_000;
const ZOOM_TOLERANCE_MS_MIN = 5 * 60_000;

const unsigned = (fault: HookFault, message: string): Rejection => ({
  fault,
  refusal: refuse("invalid_signature", message),
});
const badBody = (refusal: Refusal): Rejection => ({ fault: "body", refusal });
const beyond = (max: number, bytes: number): Rejection | undefined =>
  bytes > max ? badBody(tooLarge("Request body", bytes, max)) : undefined;
const MALFORMED = unsigned("signature", "The signature is missing or malformed");
const PROBE: Rejection = { ...MALFORMED, isProbe: true };
const WRONG = unsigned("signature", "The signature matches no secret of the hook");
const PACKED = badBody(refuse("unsupported_encoding", "A hook takes no Content-Encoding"));
const SLOW = badBody(
  refuse("timeout", `Request body did not arrive within ${limits.HOOK_BODY_DEADLINE_MS} ms`, {
    outcome: "not_written",
  }),
);
const CROWDED: Rejection = {
  fault: "crowded",
  refusal: refuse("overloaded", "Too many requests of hooks wait to be verified"),
};

/** How far a signed time may be from the clock. Zoom's default gives way to a short `remember`, so that a copy is not stored twice. */
function toleranceOf(hook: Hook): number {
  if (hook.scheme !== "zoom") return "tolerance" in hook ? hook.tolerance : Infinity;
  const remembered = Math.max(ZOOM_TOLERANCE_MS_MIN, hook.remember / 2);
  return hook.tolerance ?? Math.min(ZOOM_RETRIES_MS, remembered);
}

/** The budget of one thread for unverified requests. */
export class Verifier {
  readonly #services: Pick<BodyServices, "alarms" | "sendContinue">;
  readonly #bodyBytesMax: number;
  /** The functions that end the requests whose bodies are being read, oldest first. */
  readonly #reading = new Set<(why: Rejection) => void>();
  #bytes = 0;
  /** When the bytes read so far are due at the pace. */
  #paidMs = Number.NEGATIVE_INFINITY;

  constructor(
    services: Pick<BodyServices, "alarms" | "sendContinue"> & { readonly config: Config },
  ) {
    this.#services = services;
    this.#bodyBytesMax = services.config.recordBytesMax;
  }

  async verify(hook: Hook, request: Request): Promise<Result<Verified, Rejection>> {
    const { headers } = request;
    const { needsBody, bytesMax, isProbe } = senderOf(hook);
    const length = declaredLength(headers.get("content-length"));
    const mayBeProbe = isProbe !== undefined && length > 0 && length <= PROBE_BYTES_MAX;
    const early = needsBody ? undefined : claimsOf(hook, request);
    if (early?.length === 0 && !mayBeProbe) return fail(MALFORMED);
    const packing = packingOf(headers.get("content-encoding"));
    if (!packing.ok || packing.value !== undefined) return fail(PACKED);
    const max = Math.min(this.#bodyBytesMax, bytesMax?.(request.url) ?? this.#bodyBytesMax);
    const large = beyond(max, length);
    if (large !== undefined) return fail(large);
    const body = await this.#read(request, max);
    if (!body.ok) return body;
    if (mayBeProbe && isProbe(body.value)) return fail(PROBE);
    const claims = early ?? claimsOf(hook, request, body.value);
    for (const claim of claims) {
      const key = signerOf(hook, claim, body.value);
      if (key !== undefined) return this.#accept(hook, claim, body.value, key);
    }
    return fail(claims.length === 0 ? MALFORMED : WRONG);
  }

  /** Accepts a request whose signature is right, if it is in time. */
  #accept(
    hook: Hook,
    claim: Claim,
    body: Uint8Array,
    key: Uint8Array,
  ): Result<Verified, Rejection> {
    const ageMs = Math.abs(Date.now() - 1000 * Number(claim.time));
    const toleranceMs = toleranceOf(hook);
    if (ageMs > toleranceMs) {
      const [age, max] = [ageMs, toleranceMs].map((ms) => Math.ceil(ms / 1000));
      const message = `The signed time is ${age} s from the node's clock: the limit is ${max} s`;
      return fail(unsigned("age", message));
    }
    this.#paidMs -= Math.max(0, body.length - FREE_BYTES) / PACE_BYTES_PER_MS;
    return succeed({ body, id: claim.id ?? claim.idOf?.(), key });
  }

  async #read(request: Request, bytesMax: number): Promise<Result<Uint8Array, Rejection>> {
    const reader = request.body?.getReader();
    // One buffer, because a list of tiny pieces would take many times their bytes.
    let body = new Uint8Array(0);
    let length = 0;
    let ended: Rejection | undefined;
    const leave = (): void => {
      if (this.#reading.delete(end)) this.#bytes -= body.length;
    };
    const end = (why: Rejection): void => {
      ended ??= why;
      leave();
      body = new Uint8Array(0);
      reader?.cancel().catch(() => undefined);
    };
    const add = (piece: Uint8Array): void => {
      if (length + piece.length > body.length) {
        const size = Math.min(bytesMax, 2 * length + piece.length);
        this.#bytes += size - body.length;
        body = new Uint8Array(body.buffer.transfer(size));
      }
      body.set(piece, length);
      length += piece.length;
      this.#makeRoom();
      relieveMemory();
    };
    this.#reading.add(end);
    this.#makeRoom();
    const cancel = this.#services.alarms.after(limits.HOOK_BODY_DEADLINE_MS, () => end(SLOW));
    try {
      askForBody(this.#services, request);
      while (ended === undefined) {
        const piece: Uint8Array | undefined = (await reader?.read())?.value;
        if (piece === undefined || ended !== undefined) break;
        const large = beyond(bytesMax, length + piece.length);
        if (large === undefined) add(piece);
        else end(large);
        if (length > FREE_BYTES) await this.#pace(Math.min(piece.length, length - FREE_BYTES));
      }
    } catch {
      end(badBody(bodyCutOff()));
    }
    cancel();
    leave();
    return ended === undefined ? succeed(body.subarray(0, length)) : fail(ended);
  }

  #makeRoom(): void {
    const bytesMax = limits.unverifiedBytes(this.#bodyBytesMax);
    for (const end of this.#reading) {
      if (this.#bytes <= bytesMax && this.#reading.size <= limits.UNVERIFIED_REQUESTS_MAX) return;
      end(CROWDED);
    }
  }

  /** Waits until the pace allows more bytes. The connection is not read meanwhile. */
  async #pace(bytes: number): Promise<void> {
    const nowMs = performance.now();
    const dueMs = Math.max(this.#paidMs, nowMs - BURST_MS) + bytes / PACE_BYTES_PER_MS;
    this.#paidMs = Math.min(dueMs, nowMs + PAUSE_MS_MAX);
    if (this.#paidMs > nowMs) await Bun.sleep(this.#paidMs - nowMs);
  }
}

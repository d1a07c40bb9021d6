// Gives each write an idempotency key, which stays the same when the user repeats the write after a lost reply.

import { AyderError, type Call } from "../../../client/mod.ts";

/** The header with the key. Routes whose repetition does no harm ignore it. */
export const KEY_HEADER = "idempotency-key";

/** The same request after so long is a new wish. */
const REPEAT_MS_MAX = 600_000;

/** The writes that may have been stored, by their whole request. */
const unanswered = new Map<string, { readonly target: string; readonly key: string }>();

/** Pages without TLS on another machine have no `crypto.randomUUID`. */
const newKey = (): string => crypto.getRandomValues(new Uint8Array(16)).toHex();

/** Sends a call with its key. */
export async function sendOnce<Reply>(
  call: Call,
  send: (keyed: Call) => Promise<Reply>,
): Promise<Reply> {
  const request = JSON.stringify([call.method, call.path, call.body]);
  const target = call.path.replace(/\?.*/, "");
  const key = unanswered.get(request)?.key ?? newKey();
  try {
    const reply = await send({ ...call, headers: { ...call.headers, [KEY_HEADER]: key } });
    // After another write to its target, the same request is a new wish.
    for (const [earlier, its] of unanswered) if (its.target === target) unanswered.delete(earlier);
    return reply;
  } catch (error) {
    if (error instanceof AyderError && error.isOutcomeUnknown) {
      unanswered.set(request, { target, key });
      setTimeout(
        () => unanswered.get(request)?.key === key && unanswered.delete(request),
        REPEAT_MS_MAX,
      );
    }
    throw error;
  }
}

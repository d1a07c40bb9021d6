// Reads the rest of a request body before the request is refused. Over HTTP/2, a reply that is sent while the client is
// still sending resets the stream, and curl 7.88 then discards the reply: a redirect, a wrong token or a too large body
// would look like a broken connection. The bytes are discarded at once.

import { limits } from "../../../base/config/mod.ts";
import { relieveMemory } from "../../../base/lib/runtime/collector.ts";
import type { Alarms } from "../../serving/mod.ts";
import { declaredLength } from "./read-body.ts";

/**
 * Delays an error reply until the client has sent its request body, or until a time limit.
 * @param isOnlySmall Does not wait for a large body, which an overloaded node cannot afford to read.
 */
export function afterBody(
  alarms: Alarms,
  request: Request,
  reply: Response,
  isOnlySmall = false,
): Response | Promise<Response> {
  const { headers, method } = request;
  if (method === "GET" || method === "HEAD" || request.bodyUsed) return reply;
  const length = declaredLength(headers.get("content-length"));
  // Do not wait for the request body of a client that sends `Expect`: that client waits for the reply first.
  if (length === 0 || headers.has("expect")) return reply;
  if (length > 0 && length <= limits.SMALL_BODY_BYTES_MAX)
    return dropSmall(alarms, request).then(() => reply);
  const body = isOnlySmall ? null : request.body;
  return body === null ? reply : drop(alarms, body).then(() => reply);
}

/** A small body has usually arrived already. Reading it whole costs far less than a stream. */
function dropSmall(alarms: Alarms, request: Request): Promise<void> {
  return new Promise((resolve) => {
    const cancelAlarm = alarms.after(limits.READ_ON_IDLE_MS, resolve);
    const end = (): void => {
      cancelAlarm();
      relieveMemory();
      resolve();
    };
    request.arrayBuffer().then(end, end);
  });
}

async function drop(alarms: Alarms, body: ReadableStream<Uint8Array>): Promise<void> {
  const reader = body.getReader();
  const lateMs = performance.now() + limits.READ_ON_MS;
  let isOver = false;
  const stop = (): void => {
    isOver = true;
    reader.cancel().catch(() => undefined);
  };
  try {
    while (!isOver) {
      // Stop draining the request body when the client pauses: it may be waiting for the reply.
      const cancelAlarm = alarms.after(limits.READ_ON_IDLE_MS, stop);
      const { done } = await reader.read().finally(cancelAlarm);
      if (done) return;
      relieveMemory();
      if (performance.now() > lateMs) stop();
    }
  } catch {
    // The client has disconnected, so the error reply does not matter.
  }
}

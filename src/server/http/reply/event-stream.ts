// The parts of Server-Sent Events that tails and watches share: positions to resume at, ends, and refusals that pass.

import { encodeText } from "../../../base/lib/codecs/bytes.ts";
import { succeed } from "../../../base/lib/result.ts";
import type { Outcome } from "../route.ts";
import { StreamEnd } from "./stream-source.ts";

/** The headers of a stream of Server-Sent Events. */
export const EVENT_HEADERS = {
  "content-type": "text/event-stream",
  "cache-control": "no-store",
  "x-accel-buffering": "no",
} as const;

/** Milliseconds after which a client should ask a node again that cannot serve it yet. */
const RETRY_MS = 1000;

const idLine = (id: string | undefined): string => (id === undefined ? "" : `id: ${id}\n`);

/** A comment that also sets the id with which the client reconnects. It is no event, because it has no data. */
export const commentAt = (comment: string, id: string | undefined): Uint8Array =>
  encodeText(`: ${comment}\n${idLine(id)}\n`);

const endText = (reason: string, id: string | undefined): string =>
  `${idLine(id)}event: end\ndata: {"reason":"${reason}"}\n\n`;

/** The last event of a stream. */
export const endAt = (reason: string, id: string | undefined): StreamEnd =>
  new StreamEnd(encodeText(endText(reason, id)));

/** The codes of refusals that end by themselves. */
const PASSING = ["not_ready", "not_leader", "no_quorum", "overloaded", "timeout"];

/**
 * Turns a passing refusal into a stream that ends at once, if the client asked for events. `EventSource` reconnects after the
 * end of a stream, but never after another status than 200 (HTML Standard, 9.2.3).
 */
export function retryLater({ headers, method }: Request, outcome: Outcome): Outcome {
  if (outcome.ok || method !== "GET" || !PASSING.includes(outcome.error.code)) return outcome;
  if (headers.get("accept")?.toLowerCase().includes("text/event-stream") !== true) return outcome;
  // Repeat the client's id: by the standard, an event without one clears it on a new connection.
  const end = endText(outcome.error.code, headers.get("last-event-id") || undefined);
  // A client that waits for its next attempt should keep no connection from others.
  const closing = { ...EVENT_HEADERS, connection: "close" };
  return succeed(new Response(`retry: ${RETRY_MS}\n${end}`, { headers: closing }));
}

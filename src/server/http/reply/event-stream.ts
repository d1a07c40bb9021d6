// The parts of Server-Sent Events that tails and watches share: positions to resume at, ends, and refusals that pass.

import { encodeText } from "../../../base/lib/codecs/bytes.ts";
import { succeed } from "../../../base/lib/result.ts";
import { eventIdIn } from "../event-ids.ts";
import type { Outcome } from "../route.ts";
import { StreamEnd } from "./stream-source.ts";

/** The headers of a stream of Server-Sent Events. A proxy that compresses would hold the events back. */
export const EVENT_HEADERS = {
  "content-type": "text/event-stream",
  "cache-control": "no-store, no-transform",
  "x-accel-buffering": "no",
} as const;

/** Milliseconds after which a client should ask a node again that cannot serve it yet. */
const RETRY_MS = 1000;
/** `EventSource` keeps the time for all its later attempts, so it is short even if a rate limit lasts for hours. */
const RETRY_MS_MAX = 5000;

const idLine = (id: string | undefined): string => (id === undefined ? "" : `id: ${id}\n`);

/**
 * An event that only tells the client something by its name or its id. Some clients drop a block without data, and its id too.
 * The data is empty and follows no space, so that a program which looks only for data takes it for no record.
 */
export const signalText = (name: string, id?: string): string =>
  `event: ${name}\n${idLine(id)}data:\n\n`;

/** A comment, which also sets the id with which the client reconnects. */
export const commentAt = (comment: string, id: string | undefined): Uint8Array =>
  encodeText(`: ${comment}\n${id === undefined ? "\n" : signalText("position", id)}`);

function endText(reason: string, id: string | undefined): string {
  // Pages compute with the id at which their token has expired, so that one stays bare.
  const isBare = reason === "token_expired" && id !== undefined;
  const data = JSON.stringify(isBare ? { reason, last_event_id: id } : { reason });
  return `${idLine(isBare ? eventIdIn(id).position : id)}event: end\ndata: ${data}\n\n`;
}

/** The last event of a stream. */
export const endAt = (reason: string, id: string | undefined): StreamEnd =>
  new StreamEnd(encodeText(endText(reason, id)));

/** A stream that has only its last event. */
export const endedReply = (reason: string, id: string | undefined): Response =>
  new Response(endText(reason, id), { headers: EVENT_HEADERS });

/** The codes of refusals that end by themselves. */
const PASSING = ["not_ready", "not_leader", "no_quorum", "overloaded", "timeout", "rate_limited"];

/**
 * Turns a passing refusal into a stream that ends at once, if the client asked for events. `EventSource` reconnects after the
 * end of a stream, but never after another status than 200 (HTML Standard, 9.2.3).
 */
export function retryLater({ headers, method }: Request, outcome: Outcome): Outcome {
  if (outcome.ok || method !== "GET" || !PASSING.includes(outcome.error.code)) return outcome;
  if (headers.get("accept")?.toLowerCase().includes("text/event-stream") !== true) return outcome;
  const { code, fields } = outcome.error;
  // Repeat the client's id: by the standard, an event without one clears it on a new connection.
  const end = endText(code, headers.get("last-event-id") || undefined);
  const retryMs = code === "rate_limited" ? spread(Number(fields?.["retry_after"])) : RETRY_MS;
  // A client that waits for its next attempt should keep no connection from others.
  const closing = { ...EVENT_HEADERS, connection: "close" };
  return succeed(new Response(`retry: ${retryMs}\n${end}`, { headers: closing }));
}

/** Clients that a limit has refused together should not come back together. */
const spread = (seconds: number): number =>
  Math.round(Math.min(1000 * seconds, RETRY_MS_MAX) * (1 + Math.random()));

// The ids of Server-Sent Events, at which tails and watches resume. An id is a position and its origin:
//
//   7:kqzvma.5          offset 7 of a partition, in the topic with the id 5
//   0:3,1:8:kqzvma.5    the next offsets of two partitions
//   412:bdwtrx          batch 412, in a watch
//   7:kqzvma.5.end      the last event of a tail with `until=end`
//   7:kqzvma.5.closed   the last event of a closed topic
//
// The letters are a hash of the log's id and of what is read. A restore or a repair changes them, and a new topic of the same
// name changes the number. So a position is never applied to something else than it came from. A bare one names no origin, and
// is trusted. The origin follows a colon, because programs that split the pairs of an id take two fields of each.

import { encodeText } from "../../base/lib/codecs/bytes.ts";
import { hash32 } from "../../base/lib/codecs/checksum.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import { FEATURE } from "../../base/model/features.ts";
import type { Broker } from "../../engine/broker/mod.ts";

const TAG_LETTERS = 6;
const ID = /^(.*?)(?::([a-z]{6})(?:\.(\d{1,10}))?(\.end|\.closed)?)?$/s;

/** What follows the id of the last event of a tail with an end. */
export const END_MARK = ".end";

/** What follows the id of the last event of a closed topic. */
export const CLOSED_MARK = ".closed";

/** An id that a client has sent back. */
export interface EventId {
  /** Not checked yet. */
  readonly position: string;
  /** Undefined for a bare position. */
  readonly tag: string | undefined;
  readonly topicId: number | undefined;
  readonly isEnd: boolean;
  /** Whether the client has been told that the topic is closed. */
  readonly isClosed: boolean;
}

/** Splits any text into the parts of an id. */
export function eventIdIn(text: string): EventId {
  const [, position = text, tag, topicId, end] = ID.exec(text) ?? [];
  return {
    position,
    tag,
    topicId: topicId === undefined ? undefined : Number(topicId),
    isEnd: end === END_MARK,
    isClosed: end === CLOSED_MARK,
  };
}

/** The id at which a request resumes, with the name under which it came. The header wins, because `EventSource` keeps its URL. */
export function resumedAt(
  { headers }: Request,
  inUrl: string | undefined,
): (EventId & { readonly name: string; readonly text: string }) | undefined {
  const inHeader = headers.get("last-event-id");
  const text = inHeader || inUrl;
  if (!text) return undefined;
  const id = eventIdIn(text);
  // Only `EventSource` comes back to an end by itself. A program that passes that id asks for what has followed, or a
  // reloaded page for the end.
  return inHeader
    ? { ...id, name: "Last-Event-ID", text }
    : { ...id, name: "last_event_id", text, isEnd: false, isClosed: false };
}

/** The letters that stand for something that is read in a log. @param subject Such as a topic's name with a partition. */
export function tagOf({ logId }: Pick<Broker, "logId">, subject: string): string {
  const hash = hash32(encodeText(`${logId} ${subject}`));
  const letterAt = (_: unknown, i: number): number => 97 + (Math.floor(hash / 26 ** i) % 26);
  return String.fromCharCode(...Array.from({ length: TAG_LETTERS }, letterAt));
}

/** The text that follows a position. It is empty while a member may run a release that would refuse it. */
export function originOf(
  broker: Pick<Broker, "logId" | "featureLevel">,
  subject: string,
  topicId?: number,
): string {
  if (broker.featureLevel < FEATURE.positionOrigins) return "";
  return `:${tagOf(broker, subject)}${topicId === undefined ? "" : `.${topicId}`}`;
}

/** The refusal of a position with another tag. @param way What the client can do. */
export const otherOrigin = (position: string, way: string): Refusal =>
  refuse(
    "offset_out_of_range",
    `The position ${position} belongs to another stream, or to the log before a restore or a repair. ${way}`,
  );

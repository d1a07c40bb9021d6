// The text of a join's cursor: a head for the node, which opens the topics, then the state of the join, which only a query
// process unpacks, then a checksum. A cursor gives no rights, so it needs no signature.

import { deflateRawSync, inflateRawSync } from "node:zlib";
import * as v from "valibot";
import { decodeText } from "../../base/lib/codecs/bytes.ts";
import type { SavedJoin } from "../operators/mod.ts";

/** Bounds the unpacked head, which has some numbers for each partition. */
const HEAD_BYTES_MAX = 1 << 20;

const offsets = v.array(v.pipe(v.number(), v.safeInteger(), v.minValue(0)));
const CursorSide = v.object({
  /** The id of the topic; null if it did not exist. */
  topic: v.nullable(v.number()),
  from: offsets,
  /** The end of the records of the round. */
  to: offsets,
  /** For a compacted topic within a round: how many records lie between the two. */
  records: v.optional(v.number()),
});
const Head = v.object({
  /** A digest of the request, and of the cluster that has answered it. */
  request: v.string(),
  /** Another page of this round, a round over newer records, or nothing. */
  next: v.picklist(["page", "round", "none"]),
  sides: v.tuple([CursorSide, CursorSide]),
});

/** Where a join goes on in one of its topics. */
export type CursorSide = v.InferOutput<typeof CursorSide>;

/** A cursor as the node sees it. */
export type JoinCursor = v.InferOutput<typeof Head> & { readonly state: string };

const pack = (value: unknown): string =>
  deflateRawSync(JSON.stringify(value)).toString("base64url");

const unpack = (text: string, maxOutputLength?: number): unknown =>
  JSON.parse(decodeText(inflateRawSync(Buffer.from(text, "base64url"), { maxOutputLength })));

const withChecksum = (head: string, state: string): string =>
  `${head}.${state}.${Bun.hash.crc32(head + state).toString(36)}`;

/** The text of a cursor. */
export const writeCursor = (head: v.InferOutput<typeof Head>, saved: SavedJoin | null): string =>
  withChecksum(pack(head), pack(saved));

/** Reads the head of a cursor; undefined if the text is none. */
export function readCursor(text: string): JoinCursor | undefined {
  const [head = "", state = ""] = text.split(".", 2);
  if (text !== withChecksum(head, state)) return undefined;
  try {
    return { ...v.parse(Head, unpack(head, HEAD_BYTES_MAX)), state };
  } catch {
    return undefined;
  }
}

/** Unpacks the state of a cursor whose checksum was right. */
export const savedIn = (state: string): SavedJoin => unpack(state) as SavedJoin;

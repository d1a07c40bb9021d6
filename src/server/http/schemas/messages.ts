// The schemas of the routes that page and search the messages of a topic.

import * as v from "valibot";
import { limits } from "../../../base/config/mod.ts";
import { eventIdIn } from "../event-ids.ts";
import { CONTEXT_MEANING, DecodedRecord } from "./decode.ts";
import { keyFilter, keyPartition } from "./key-filter.ts";
import {
  atMost,
  integer,
  localByDefault,
  offsetInPath,
  parsed,
  searchWords,
  word,
} from "./parameters.ts";
import { count, RecordReply, yes } from "./replies.ts";
import { PartitionPath } from "./requests.ts";
import { pastTimeInQuery } from "./times.ts";

/** A position in a topic: an offset for each partition from 0 on. Partitions that were added later begin at 0. */
interface MessageCursor {
  readonly topicId: number;
  readonly offsets: readonly number[];
  /** Stands for the log, as in the id of an event. */
  readonly tag?: string | undefined;
}

/** The text of a cursor, without its origin. */
export const cursorText = ({ topicId, offsets }: MessageCursor): string =>
  [topicId, ...offsets].join(".");

function cursorIn(text: string): MessageCursor | undefined {
  const { position, tag } = eventIdIn(text);
  if (!/^\d{1,10}(?:\.\d{1,15}){1,256}$/.test(position)) return undefined;
  const [topicId = 0, ...offsets] = position.split(".").map(Number);
  return { topicId, offsets, tag };
}

const encoding = word(["b64"], "`b64`: values and keys as base64. Default: as text.");

const decode = word(
  ["registry"],
  "`registry`: framed keys and values also come `decoded`, by the schemas in the topic `RF_SCHEMAS_TOPIC`, and `text` searches that too.",
);

const context = parsed(
  (text) => (text.length <= 255 ? text : undefined),
  "must have at most 255 characters",
  `With \`decode\`. ${CONTEXT_MEANING}`,
  { schema: { type: "string" } },
);

const undecoded = v.optional(
  v.pipe(
    v.string(),
    v.description(
      "Why framed records are not decoded: the registry's topic is missing, or the token may not read it.",
    ),
  ),
);

/** URL parameters of a page of messages. */
export const MessagesQuery = v.object({
  order: word(["newest", "oldest"], "Which messages come first. Default `newest`."),
  cursor: parsed(
    cursorIn,
    "must be the older_cursor or newer_cursor of a reply",
    "Start here: an `older_cursor` with `order=newest`, or a `newer_cursor` with `order=oldest`. Keep `partition`, `key`, `key_partition` and `text` as they were.",
    { schema: { type: "string" } },
  ),
  time: pastTimeInQuery(
    "Start at a time, like `2025-06-01T12:00Z`, or a duration ago, like `15m`.",
  ),
  offset: integer(0, 10 ** 15 - 2, "Start at this offset of each partition that is read."),
  partition: integer(0, Number.MAX_SAFE_INTEGER, "Only this partition."),
  key: keyFilter(),
  key_partition: keyPartition,
  text: searchWords(
    "Only messages whose value, key or header values contain this text, in any letter case, also where JSON has escaped it.",
  ),
  limit: atMost(
    limits.CONSUME_RECORDS_MAX,
    "Maximum number of messages in the reply, up to 1000. Default 100.",
  ),
  encoding,
  decode,
  context,
  consistency: localByDefault,
});

/** Path parameters of one message. */
export const MessagePath = v.object({ ...PartitionPath.entries, offset: offsetInPath() });

/** URL parameters of one message. */
export const MessageQuery = v.object({ encoding, decode, context, consistency: localByDefault });

const Message = v.strictObject({
  ...RecordReply.entries,
  value_bytes: v.pipe(count, v.description("The size of the whole value.")),
  truncated: v.optional(
    v.pipe(yes, v.description("The value or the key is cut, or the headers are left out.")),
  ),
  decoded: v.optional(DecodedRecord),
});

/** Reply with a page of messages. */
export const MessagesReply = v.strictObject({
  ok: yes,
  messages: v.array(Message),
  undecoded,
  count,
  older_cursor: v.pipe(v.string(), v.description("Continues with `order=newest`.")),
  newer_cursor: v.pipe(v.string(), v.description("Continues with `order=oldest`.")),
  older: v.pipe(
    count,
    v.description("Number of offsets before this page; 0: there is no older page."),
  ),
  newer: v.pipe(
    count,
    v.description("Number of offsets after this page; 0: there is no newer page yet."),
  ),
  searched: v.pipe(count, v.description("Number of offsets that this page covers.")),
  searched_to_ms: v.pipe(
    v.nullable(count),
    v.description(
      "The time that the search has reached; `null` at the end, or if it is not known.",
    ),
  ),
});

/** Reply with one whole message. */
export const MessageReply = v.strictObject({ ok: yes, message: Message, undecoded });

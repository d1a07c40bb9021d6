// Routes that page and search the messages of a topic by time, and that show one message. They involve no consumer group.

import type { InferOutput } from "valibot";
import { limits } from "../../../base/config/mod.ts";
import { decodeText } from "../../../base/lib/codecs/bytes.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { searchFor } from "../../../base/lib/text/text-search.ts";
import { resolveTime } from "../../../base/lib/text/time-text.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import {
  headerMembersOf,
  headerReplyBytesOf,
  someHeaderValue,
} from "../../../base/model/header-list.ts";
import { invalidParameter } from "../../../base/model/invalid-parameter.ts";
import type { RecordCursor } from "../../../base/model/record.ts";
import { shownBytes } from "../../../base/model/shown-bytes.ts";
import {
  type Browsed,
  browse,
  findReadable,
  noTopic,
  outsideStep,
  PinnedTopic,
  type Position,
  partitionsOf,
  readGate,
} from "../../serving/mod.ts";
import { originOf, otherOrigin, tagOf } from "../event-ids.ts";
import { asksLocal, guarded } from "../guarded.ts";
import { type Candidate, decodePage, FramedParts } from "../query/decoded-page.ts";
import { largeJsonReply } from "../reply/buffered-reply.ts";
import type { Call, Outcome, Route, RouteDoc } from "../route.ts";
import { checkPath, checkQuery } from "../schemas/check.ts";
import { keyRefusal } from "../schemas/key-filter.ts";
import {
  cursorText,
  MessagePath,
  MessageQuery,
  MessageReply,
  MessagesQuery,
  MessagesReply,
} from "../schemas/messages.ts";
import { TopicPath } from "../schemas/requests.ts";
import type { HttpServices } from "../services.ts";

const LIST: RouteDoc = {
  method: "GET",
  path: "/broker/topics/:topic/messages",
  id: "listMessages",
  summary: "Page and search the messages of a topic",
  description:
    "Lists the messages of all partitions by the time of their append. Values and keys are cut after 1 KiB. A search reads a limited amount per request, so a page can be short or empty although more follows: continue until `older` or `newer` is 0.",
  tag: "records",
  access: "read",
  params: TopicPath,
  query: MessagesQuery,
  reply: MessagesReply,
  mayRedirect: true,
};

const GET: RouteDoc = {
  method: "GET",
  path: "/broker/topics/:topic/messages/:partition/:offset",
  id: "getMessage",
  summary: "Show one whole message",
  tag: "records",
  access: "read",
  params: MessagePath,
  query: MessageQuery,
  reply: MessageReply,
  mayRedirect: true,
};

type Query = InferOutput<typeof MessagesQuery>;

/** Creates the routes that show messages. */
export const messageRoutes = (services: HttpServices): readonly Route[] => [
  guarded(services, LIST, (call) => list(services, call)),
  guarded(services, GET, (call) => get(services, call)),
];

function topicOf(services: HttpServices, call: Call, partition = 0): Result<PinnedTopic, Refusal> {
  const refusal = readGate(services, asksLocal(call));
  if (refusal !== undefined) return fail(refusal);
  if (!services.replyMemory.hasRoom(call.grant.scope))
    return fail(services.replyMemory.overloaded(call.grant.scope));
  const { topic: name = "" } = call.params;
  const topic = findReadable(services, call.grant, name, partition);
  if (!topic.ok) return topic;
  return topic.value === undefined ? fail(noTopic(name)) : succeed(topic.value);
}

/** For a linearizable read, waits until this node has every acknowledged write. */
async function catchUp(
  { broker, config }: HttpServices,
  { consistency }: Pick<Query, "consistency">,
): Promise<Refusal | undefined> {
  if (consistency !== "linearizable") return undefined;
  const confirmed = await outsideStep(() => broker.readBarrier(config.writeTimeoutMs));
  return confirmed.ok ? undefined : confirmed.error;
}

async function list(services: HttpServices, call: Call): Promise<Outcome> {
  const checked = checkQuery(MessagesQuery, call.request.url);
  if (!checked.ok) return checked;
  const query = checked.value;
  const refusal = keyRefusal(query) ?? (await catchUp(services, query));
  if (refusal !== undefined) return fail(refusal);
  const topic = topicOf(services, call, query.partition);
  if (!topic.ok) return topic;
  const from = await startOf(topic.value, query);
  if (!from.ok) return from;
  const isBackward = query.order !== "oldest";
  const held = services.replyMemory.hold(call.grant.scope, 0, () => undefined);
  const parts = new FramedParts(services, call, query.decode !== undefined);
  const page = await pageOf(services, call, query, {
    topic: topic.value,
    from: from.value,
    parts,
    count: (bytes) => held.add(bytes),
  }).finally(held.release);
  if (!page.ok) return page;
  const { items, to, reachedMs } = page.value;
  const stale = items.length > 0 || query.consistency ? undefined : services.broker.staleGate();
  if (stale !== undefined) return fail(stale);
  const [older, newer] = isBackward ? [to, from.value] : [from.value, to];
  return largeJsonReply(services, call.grant.scope, {
    ok: true,
    messages: items,
    count: items.length,
    ...boundsOf(topic.value, older, newer),
    searched_to_ms: reachedMs ?? null,
    ...parts.undecoded,
  });
}

interface Reading {
  readonly topic: PinnedTopic;
  readonly from: Position;
  readonly parts: FramedParts;
  /** Counts memory that the page takes. */
  readonly count: (bytes: number) => void;
}

async function pageOf(
  services: HttpServices,
  call: Call,
  query: Query,
  { topic, from, parts, count }: Reading,
): Promise<Result<Browsed<object>, Refusal>> {
  const { key, text: search, limit = limits.CONSUME_RECORDS_DEFAULT } = query;
  const isBackward = query.order !== "oldest";
  const contains = filterOf(search);
  const untilMs = performance.now() + limits.BROWSE_MS_MAX;
  let framedChars = 0;
  const page = await browse<Candidate>(
    { topic, reading: services.reading },
    {
      from,
      isBackward,
      limit: parts.isDecoding && (search || key) && limit > 0 ? limits.BROWSE_DECODED_MAX : limit,
      // A framed key is known only after it is decoded.
      search:
        key && query.decode === undefined
          ? {
              key,
              readSet: (reads, most) =>
                PinnedTopic.readSet(
                  reads.map((read) => ({ topic, ...read })),
                  most,
                ),
            }
          : undefined,
      keep: (cursor, partition) => {
        const hasKey = !key || cursor.hasKey(key);
        const framed = parts.of(cursor);
        if (!hasKey && framed?.key_b64 === undefined) return undefined;
        const isFound = contains(cursor);
        if (!isFound && framed === undefined) return undefined;
        const chars = (framed?.key_b64?.length ?? 0) + (framed?.value_b64?.length ?? 0);
        framedChars += chars;
        count(listedBytesOf(cursor) + chars);
        const message = messageOf(cursor, partition, query.encoding, limits.BROWSE_SHOWN_BYTES);
        return { message, isFound, hasKey, framed };
      },
      isSpent: (records, bytes) =>
        records >= limits.BROWSE_RECORDS_MAX ||
        bytes >= limits.BROWSE_BYTES_MAX ||
        framedChars >= limits.BROWSE_DECODED_BYTES ||
        performance.now() > untilMs ||
        !services.replyMemory.hasRoom(call.grant.scope),
    },
  );
  const wanted = {
    topic: topic.name,
    context: query.context,
    search,
    key: key && decodeText(key),
    charsMax: limits.BROWSE_SHOWN_BYTES,
  };
  return decodePage(services, call, page, { ...wanted, limit, isBackward });
}

/** The members of a reply that say where its page lies in the topic. */
function boundsOf(topic: PinnedTopic, older: Position, newer: Position) {
  const counts = { older: 0, newer: 0, searched: 0 };
  for (const [partition, low] of older) {
    const high = newer.get(partition) ?? 0;
    counts.older += topic.recordCount(partition, 0, low);
    counts.searched += topic.recordCount(partition, low, high);
    counts.newer += topic.recordCount(partition, high);
  }
  const length = Math.max(...older.keys()) + 1;
  const textOf = (position: Position): string =>
    cursorText({
      topicId: topic.id,
      offsets: Array.from({ length }, (_, at) => position.get(at) ?? 0),
    }) + originOf(topic.broker, SUBJECT);
  return { older_cursor: textOf(older), newer_cursor: textOf(newer), ...counts };
}

/** What the origin of a cursor names besides the log. The cursor itself has the topic's id. */
const SUBJECT = "messages";

/** Where a page begins. A message at the requested time or offset belongs to the page in both directions. */
async function startOf(
  topic: PinnedTopic,
  { order, cursor, time, offset, partition, key, key_partition: isHashed }: Query,
): Promise<Result<Position, Refusal>> {
  if ([cursor, time, offset].filter((given) => given !== undefined).length > 1)
    return fail(
      invalidParameter(
        cursor ? "cursor" : "time",
        "set",
        "must be the only one of cursor, time and offset",
      ),
    );
  if (cursor?.tag !== undefined && cursor.tag !== tagOf(topic.broker, SUBJECT))
    return fail(otherOrigin(cursorText(cursor), "Begin the list again"));
  if (cursor !== undefined && cursor.topicId !== topic.id)
    return fail(
      invalidParameter(
        "cursor",
        cursorText(cursor),
        "belongs to another topic, or to a deleted one",
      ),
    );
  const partitions = partitionsOf(topic, key && isHashed ? topic.partitionOfKey(key) : partition);
  const past = order === "oldest" ? 0 : 1;
  const timed =
    time === undefined
      ? undefined
      : await topic.offsetsSince(partitions, resolveTime(time, topic.broker.now()) + past);
  const offsetOf = (at: number, i: number): number => {
    // A cursor may be ahead of a follower. It stays, or the next page would repeat messages.
    if (cursor !== undefined) return cursor.offsets[at] ?? 0;
    const { nextOffset } = topic.partition(at);
    const found = timed?.[i] ?? (offset === undefined ? past * nextOffset : offset + past);
    // A page backwards begins at the stable end at most, so the newer pages must begin there too.
    return Math.min(found, past === 1 ? nextOffset : topic.writtenOffset(at));
  };
  return succeed(new Map(partitions.map((at, i) => [at, offsetOf(at, i)])));
}

async function get(services: HttpServices, call: Call): Promise<Outcome> {
  const path = checkPath(MessagePath, call.params);
  if (!path.ok) return path;
  const query = checkQuery(MessageQuery, call.request.url);
  if (!query.ok) return query;
  const lagging = await catchUp(services, query.value);
  if (lagging !== undefined) return fail(lagging);
  const { partition, offset } = path.value;
  const topic = topicOf(services, call, partition);
  if (!topic.ok) return topic;
  const source = { topic: topic.value, reading: services.reading };
  const { encoding, decode } = query.value;
  const parts = new FramedParts(services, call, decode !== undefined);
  const found = await browse<Candidate>(source, {
    from: new Map([[partition, offset]]),
    isBackward: false,
    limit: 1,
    keep: (cursor) =>
      cursor.offset === offset
        ? {
            message: messageOf(cursor, partition, encoding, Infinity),
            isFound: true,
            hasKey: true,
            framed: parts.of(cursor),
          }
        : undefined,
    isSpent: () => true,
  });
  const wanted = {
    topic: topic.value.name,
    context: query.value.context,
    limit: 1,
    isBackward: false,
    charsMax: limits.BROWSE_DECODED_CHARS_MAX,
  };
  const page = await decodePage(services, call, found, wanted);
  if (!page.ok) return page;
  const {
    items: [message],
  } = page.value;
  return message === undefined
    ? fail(
        (query.value.consistency ? undefined : services.broker.staleGate()) ??
          refuse(
            "not_found",
            `Partition ${partition} of ${topic.value.name} has no message at offset ${offset}`,
          ),
      )
    : largeJsonReply(services, call.grant.scope, {
        ok: true,
        message,
        ...parts.undecoded,
      });
}

/** About the memory of a listed message besides its key, headers and value. */
const MESSAGE_BYTES = 512;

/** About the memory of the record at the cursor as a listed message. */
function listedBytesOf(cursor: RecordCursor): number {
  const bytesMax = limits.BROWSE_SHOWN_BYTES;
  return (
    MESSAGE_BYTES +
    Math.min(cursor.valueEnd - cursor.valueStart, bytesMax) +
    Math.min(cursor.keyEnd - cursor.keyStart, bytesMax) +
    (cursor.headersEnd - cursor.headersStart > bytesMax ? 0 : headerReplyBytesOf(cursor))
  );
}

const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

function filterOf(text = ""): (cursor: RecordCursor) => boolean {
  const has = searchFor(text);
  return (cursor) => {
    const { bytes, keyStart, keyEnd, valueStart, valueEnd, headersStart } = cursor;
    return (
      text === "" ||
      has(decoder.decode(bytes.subarray(valueStart, valueEnd))) ||
      (keyStart >= 0 && has(decoder.decode(bytes.subarray(keyStart, keyEnd)))) ||
      (headersStart >= 0 && someHeaderValue(cursor, has))
    );
  };
}

/** A record in the form of a consume reply, with at most `bytesMax` of its value, its key and its headers each. */
function messageOf(
  cursor: RecordCursor,
  partition: number,
  encoding: "b64" | undefined,
  bytesMax: number,
): Candidate["message"] {
  const { bytes, keyStart, keyEnd, valueStart, valueEnd, headersStart, headersEnd } = cursor;
  const isBase64 = encoding === "b64";
  const shown = (name: string, start: number, end: number): object =>
    shownBytes(name, bytes.subarray(start, end), { bytesMax, isBase64 });
  const [valueBytes, headersBytes] = [valueEnd - valueStart, headersEnd - headersStart];
  return {
    offset: cursor.offset,
    partition,
    timestamp_ms: cursor.timestampMs,
    ...(cursor.isNull
      ? { [isBase64 ? "value_b64" : "value"]: null }
      : shown("value", valueStart, valueEnd)),
    value_bytes: valueBytes,
    ...(cursor.eventTimeMs !== -1 && { event_time_ms: cursor.eventTimeMs }),
    ...(keyStart >= 0 && shown("key", keyStart, keyEnd)),
    ...(headersStart >= 0 && headersBytes <= bytesMax && headerMembersOf(cursor)),
    ...(Math.max(valueBytes, keyEnd - keyStart, headersBytes) > bytesMax && { truncated: true }),
  };
}

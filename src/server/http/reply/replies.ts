// Builds the HTTP replies to writes. Frequent replies use string templates instead of serializing an object.

import { decodeText } from "../../../base/lib/codecs/bytes.ts";
import type { BatchResult } from "../../../base/model/batch.ts";
import { DUPLICATE, isRepeat, NO_ENTRY, SYNCED } from "../../../base/model/produce.ts";
import type { Transaction, TransactionOutcome } from "../../../base/model/transaction.ts";

/** The headers of a JSON reply. Sharing one object is faster than creating one per reply. */
export const JSON_HEADERS = { headers: new Headers({ "content-type": "application/json" }) };

/**
 * Adds the ids of the log and of the topic to a reply with offsets. A client that stores offsets can then detect a restore,
 * and a new topic of the same name.
 */
export function withOrigin(response: Response, logId: string, topicId: number): Response {
  response.headers.set("ayder-log-id", logId);
  response.headers.set("ayder-topic-id", `${topicId}`);
  return response;
}

/**
 * Adds `Connection: close` to the reply if the request has it (RFC 9112, 9.6). Bun closes the connection without saying so, and
 * a client with a pool would send its next request there.
 */
export function withClose(
  request: Request,
  reply: Response | Promise<Response>,
): Response | Promise<Response> {
  const connection = request.headers.get("connection");
  if (connection === null || !CLOSE.test(connection)) return reply;
  return Promise.resolve(reply).then((response) => {
    response.headers.set("connection", "close");
    return response;
  });
}

const CLOSE = /\bclose\b/i;

/** A JSON reply with status 200. Every JSON reply ends with a newline, so that a shell prompt starts on a new line. */
export const jsonReply = (body: unknown): Response => textReply(JSON.stringify(body));

/** Creates an HTTP reply from JSON text that is already serialized. */
export const textReply = (json: string): Response => new Response(`${json}\n`, JSON_HEADERS);

/**
 * Largest body that Bun 1.4.5 sends together with its headers when a handler answers asynchronously. With a larger body, Bun
 * makes one system call for each name, colon and value of a header, unless the body is a stream.
 */
const ONE_SEND_BYTES_MAX = 15_360;
const chunked = new WeakSet<Response>();

/** Creates an HTTP reply from a copy of `bytes`, so that the caller can reuse its buffer. The default content type is JSON. */
export function bytesReply(bytes: Uint8Array, init: ResponseInit = JSON_HEADERS): Response {
  if (bytes.length <= ONE_SEND_BYTES_MAX) return new Response(bytes, init);
  const body = new ReadableStream<Uint8Array>({
    start: (controller) => {
      controller.enqueue(bytes.slice());
      controller.close();
    },
  });
  const reply = new Response(body, init);
  chunked.add(reply);
  return reply;
}

/** Whether `bytesReply` has chosen a stream for this reply, which is then sent without `Content-Length`. */
export const isChunked = (reply: Response): boolean => chunked.has(reply);

/**
 * Builds the reply to a write from its outcome.
 * @param firstOffset The first offset of the records, or the `cas` of a key.
 * @param raftIndex Index of the log entry; 0: the write is not in the log.
 * @param synced The reply's `synced` field: 1 for true, 0 for false, -1 for null.
 * @param duplicate 1: already stored; 2: already stored with different content; 0: first write with this idempotency key;
 * -1: no key.
 * @param more Additional fields, each after a comma, or an empty text.
 */
export type ReplyMaker = (
  firstOffset: number,
  count: number,
  partition: number,
  raftIndex: number,
  synced: number,
  duplicate: number,
  more: string,
) => Response;

const confirmedOf = (synced: number): string =>
  synced === SYNCED.yes ? "true" : synced === SYNCED.no ? "false" : "null";

/** Builds the reply to a produce request, with its fields in the documented order. @param place The JSON fields that identify the records. */
export function writeReply(
  place: string,
  raftIndex: number,
  synced: number,
  duplicate: number,
  more: string,
): Response {
  if (isRepeat(duplicate)) {
    const differs = duplicate === DUPLICATE.differs ? `,"differs":true` : "";
    return new Response(
      `{"ok":true,${place},"sealed":true,"synced":null,"duplicate":true${differs}${more}}\n`,
      JSON_HEADERS,
    );
  }
  const fate =
    raftIndex === NO_ENTRY
      ? `"batch_id":0,"sealed":false,"durable":false,"mode":"rocket"`
      : `"batch_id":${raftIndex},"sealed":true,"durable":true,"mode":"sealed"`;
  const first = duplicate === DUPLICATE.no ? `,"duplicate":false` : "";
  return new Response(
    `{"ok":true,${place},${fate},"synced":${confirmedOf(synced)}${first}${more}}\n`,
    JSON_HEADERS,
  );
}

/** Builds the reply to a produce request with one record. */
export const singleReply: ReplyMaker = (
  firstOffset,
  _count,
  partition,
  raftIndex,
  synced,
  duplicate,
  more,
) =>
  writeReply(
    `"offset":${firstOffset},"partition":${partition}`,
    raftIndex,
    synced,
    duplicate,
    more,
  );

/** Builds the reply to a produce request with an NDJSON batch. */
export const batchReply: ReplyMaker = (
  firstOffset,
  count,
  partition,
  raftIndex,
  synced,
  duplicate,
  more,
) =>
  writeReply(
    `"first_offset":${firstOffset},"count":${count},"partition":${partition}`,
    raftIndex,
    synced,
    duplicate,
    more,
  );

const DUPLICATES = ["", ',"duplicate":true', ',"duplicate":true,"differs":true'];

/** Builds the reply to a batch, with the result of each record. */
export function resultsReply(
  results: readonly BatchResult[],
  synced: number,
  isDuplicate: boolean,
  more: string,
): Response {
  let list = "";
  for (const result of results) {
    if (list !== "") list += ",";
    list +=
      "code" in result
        ? JSON.stringify({ error: result.code, message: result.message?.toWellFormed() ?? "" })
        : `{"partition":${result.partition},"offset":${result.offset}${DUPLICATES[result.duplicate]}}`;
  }
  const again = DUPLICATES[Number(isDuplicate)];
  const text = `{"ok":true,"results":[${list}],"synced":${confirmedOf(synced)}${again}${more}}\n`;
  return text.length <= ONE_SEND_BYTES_MAX
    ? new Response(text, JSON_HEADERS)
    : bytesReply(Buffer.from(text));
}

/** Builds the reply to a key-value put or deletion, with its fields in the documented order. */
function keyReply(
  what: string,
  raftIndex: number,
  synced: number,
  duplicate: number,
  more: string,
): Response {
  const again =
    duplicate === DUPLICATE.unchecked ? "" : `,"duplicate":${duplicate === DUPLICATE.yes}`;
  const batch = raftIndex === NO_ENTRY ? "" : `,"batch_id":${raftIndex}`;
  return new Response(
    `{"ok":true,${what},"sealed":true,"durable":true,"mode":"sealed","synced":${confirmedOf(synced)}${batch}${again}${more}}\n`,
    JSON_HEADERS,
  );
}

/** Builds the reply to a put in the key-value store. */
export const keyPutReply: ReplyMaker = (
  cas,
  _count,
  _partition,
  raftIndex,
  synced,
  duplicate,
  more,
) => keyReply(`"cas":${cas}`, raftIndex, synced, duplicate, more);

/** Builds the reply to an addition to a counter. @param sum Returns the counter's new value. */
export const keyAddedReply =
  (sum: () => number): ReplyMaker =>
  (cas, _count, _partition, raftIndex, synced, duplicate, more) =>
    keyReply(`"value":${sum()},"cas":${cas}`, raftIndex, synced, duplicate, more);

/** Builds the reply to the deletion of one key from the key-value store. The key may not have existed. */
export const keyDeletedReply: ReplyMaker = (
  _cas,
  count,
  _partition,
  raftIndex,
  synced,
  duplicate,
  more,
) => {
  if (count > 0) return keyReply(`"deleted":true`, raftIndex, synced, duplicate, more);
  const again = duplicate === DUPLICATE.yes ? `,"duplicate":true` : "";
  return new Response(`{"ok":true,"deleted":false${again}${more}}\n`, JSON_HEADERS);
};

/** Builds the reply to a bulk deletion from the key-value store. */
export function keysDeletedReply(
  { raftIndex, cas }: TransactionOutcome,
  isTruncated: boolean,
  synced: number,
  more: string,
): Response {
  const deleted = cas.filter((now) => now > 0).length;
  const batch = raftIndex === NO_ENTRY ? "" : `,"batch_id":${raftIndex}`;
  return new Response(
    `{"ok":true,"deleted":${deleted},"truncated":${isTruncated},"synced":${confirmedOf(synced)}${batch}${more}}\n`,
    JSON_HEADERS,
  );
}

/** Builds the reply to a transaction, with the outcome of each of its operations. */
export function transactionReply(
  { produce, kv }: Transaction,
  { raftIndex, produced, cas, sums = [] }: TransactionOutcome,
  synced: number,
  isDuplicate: boolean,
  more: string,
): Response {
  const records = produced.map(({ partition, offset }, i) => ({
    topic: produce[i]?.topic,
    partition,
    offset,
  }));
  let added = 0;
  const keys = kv.map(({ namespace, key, value, by }, i) => {
    const now = cas[i] ?? 0;
    // Percent-encode `%` and `/` in the namespace, as clients do in `namespace/key`.
    const place = namespace.replace(/[%/]/g, encodeURIComponent);
    const shown = { key: `${place}/${decodeText(key)}`, cas: now };
    if (by !== undefined) return { ...shown, value: sums[added++] };
    return value === undefined ? { ...shown, deleted: now > 0 } : shown;
  });
  const parts = `"produced":${JSON.stringify(records)},"kv":${JSON.stringify(keys)}`;
  return new Response(
    `{"ok":true,"batch_id":${raftIndex},${parts},"synced":${confirmedOf(synced)},"duplicate":${isDuplicate}${more}}\n`,
    JSON_HEADERS,
  );
}

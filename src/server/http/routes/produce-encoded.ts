// The route to produce one record in its stored encoding. It carries what the other routes cannot: base64 makes a large record
// too large for a JSON body, and the head of a request has no room for long keys or headers.

import { limits } from "../../../base/config/mod.ts";
import { orDamage } from "../../../base/lib/fatal.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { RECORD_HEADERS_MAX, tooManyHeaders } from "../../../base/model/header-list.ts";
import { type PlainRecord, requestFor } from "../../../base/model/produce.ts";
import {
  eachHeader,
  RECORD_HAS_CODEC,
  RECORD_HAS_DELTA,
  RECORD_HAS_NULL_HEADERS,
  RecordCursor,
  traitsOf,
} from "../../../base/model/record.ts";
import { noSuchPartition } from "../../../engine/topics/mod.ts";
import { tooLarge, valueBytesMaxOf, writableTopic } from "../../serving/mod.ts";
import { heededKeyOf, IDEMPOTENCY_HEADER } from "../guards.ts";
import { singleReply } from "../reply/replies.ts";
import type { Route, RouteDoc } from "../route.ts";
import { checkQuery } from "../schemas/check.ts";
import { ProduceReply } from "../schemas/replies.ts";
import { ProduceEncodedQuery, TopicPath } from "../schemas/requests.ts";
import type { WriteServices } from "../services.ts";
import { ackOf, timeoutOf } from "../waiters.ts";
import { type WriteCall, writeRoute } from "../write-route.ts";

const DOC: RouteDoc = {
  method: "POST",
  path: "/broker/topics/:topic/produce-encoded",
  id: "produceEncoded",
  summary: "Produce one encoded record",
  description:
    "The body is one record with its key, headers and event time, in the encoding of the data files and without a timestamp delta or a codec. The topic must exist.",
  tag: "records",
  access: "produce",
  params: TopicPath,
  query: ProduceEncodedQuery,
  headers: [IDEMPOTENCY_HEADER],
  body: "bytes",
  reply: ProduceReply,
};

const INVALID = refuse(
  "invalid_parameter",
  "Request body is not one encoded record without a timestamp delta or a codec",
);

/** The route to produce an encoded record. */
export function encodedRoutes(services: WriteServices): readonly Route[] {
  const { bodyBytesMax, messageBytesMax } = services.config;
  // The other routes take a key and headers besides the largest value.
  const recordBytesMax = messageBytesMax + limits.KEY_BYTES_MAX + limits.RECORD_HEADERS_BYTES_MAX;
  return [
    writeRoute(services, DOC, {
      bodyBytesMax: Math.min(bodyBytesMax, recordBytesMax),
      bodyName: "Record",
      take: (slot, call) => take(services, slot, call),
    }),
  ];
}

function take(
  { broker, config, traffic, waiters }: WriteServices,
  slot: number,
  { request, params, body, grant }: WriteCall,
): Refusal | undefined {
  const query = checkQuery(ProduceEncodedQuery, request.url);
  if (!query.ok) return query.error;
  const { topic: name = "" } = params;
  const topic = writableTopic(broker, name);
  const named = heededKeyOf(request.headers, topic);
  if (!named.ok) return named.error;
  const record = recordIn(body);
  if (record === undefined) return INVALID;
  // A backup can have records with more headers, which an administrator must be able to restore.
  if (record.headerCount > RECORD_HEADERS_MAX && !grant.mayAll("full"))
    return refuse(
      "limit_exceeded",
      `${tooManyHeaders(record.headerCount)}, unless the token has the scope admin for all topics`,
    );
  if (topic === undefined) return refuse("topic_not_found");
  const { partition = -1, ack, timeout_ms: timeoutMs, timing = false } = query.value;
  if (partition >= topic.partitions) return noSuchPartition(topic, partition);
  const bytesMax = valueBytesMaxOf(config, topic);
  if (record.value.length > bytesMax) return tooLarge("Value", record.value.length, bytesMax);
  waiters.mark(slot, singleReply, timing);
  waiters.extend(slot, timeoutOf(timeoutMs, config));
  return broker.produce(waiters.taken(slot, traffic.of(topic.id)), {
    ...requestFor(topic.id, partition, record),
    idempotencyKey: query.value.idempotency_key ?? named.value,
    refusesReuse: query.value.idempotency_key === undefined,
    expectedOffset: query.value.expected_offset ?? -1,
    ack: ackOf(ack, timeoutMs),
  });
}

/** The record that fills `bytes`; undefined when they are anything else. */
function recordIn(bytes: Uint8Array): (PlainRecord & { readonly headerCount: number }) | undefined {
  const cursor = new RecordCursor().reset(bytes, 0, bytes.length);
  const isRecord = orDamage(() => cursor.next()) === true;
  if (!isRecord || cursor.offset > 0 || cursor.position < bytes.length) return undefined;
  const { flags, isNull, headersStart, headersEnd } = cursor;
  let end = -1;
  let hasNull = false;
  let headerCount = 0;
  eachHeader(bytes, headersStart, headersEnd, flags, (_from, _to, valueStart, valueEnd) => {
    end = valueEnd;
    headerCount += 1;
    hasNull ||= valueStart < 0;
  });
  const part = (from: number, to: number) => (from < 0 ? undefined : bytes.subarray(from, to));
  const value = bytes.subarray(cursor.valueStart);
  const isValid =
    (flags & (RECORD_HAS_DELTA | RECORD_HAS_CODEC)) === 0 &&
    end === headersEnd &&
    hasNull === ((flags & RECORD_HAS_NULL_HEADERS) !== 0) &&
    !(isNull && value.length > 0);
  if (!isValid) return undefined;
  return {
    key: part(cursor.keyStart, cursor.keyEnd),
    headers: part(headersStart, headersEnd),
    headerCount,
    value,
    traits: traitsOf(isNull, hasNull, cursor.eventTimeMs),
  };
}

// The route to produce one record in its stored encoding. It carries what the other routes cannot: base64 makes a large record
// too large for a JSON body, and the head of a request has no room for long keys or headers.

import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { requestFor } from "../../../base/model/produce.ts";
import { noSuchPartition } from "../../../engine/topics/mod.ts";
import { tooLarge, valueBytesMaxOf, writableTopic } from "../../serving/mod.ts";
import { encodedBytesMaxOf, recordsIn, sentRefusal } from "../body/encoded-records.ts";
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
  body: "binary",
  reply: ProduceReply,
};

const INVALID = refuse(
  "invalid_parameter",
  "Request body is not one encoded record without a timestamp delta or a codec",
);

/** The route to produce an encoded record. */
export function encodedRoutes(services: WriteServices): readonly Route[] {
  const { bodyBytesMax, messageBytesMax } = services.config;
  return [
    writeRoute(services, DOC, {
      bodyBytesMax: Math.min(bodyBytesMax, encodedBytesMaxOf(messageBytesMax)),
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
  const [record, another] = recordsIn(body, 1) ?? [];
  if (record === undefined || another !== undefined) return INVALID;
  const refusal = sentRefusal(record, grant, config.messageBytesMax);
  if (refusal !== undefined) return refusal;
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

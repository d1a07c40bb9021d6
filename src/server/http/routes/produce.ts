// Routes to produce records. This is the hot path of the node, so all requests share one query
// object and one produce request, and record headers are parsed only if a request has more than the
// usual ones.

import { free } from "../../../base/lib/codecs/bytes.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { delayRefusal } from "../../../base/model/due-time.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { emptyRequest } from "../../../base/model/produce.ts";
import { encodeHeaders } from "../../../base/model/record.ts";
import { noSuchPartition } from "../../../engine/topics/mod.ts";
import {
  createOnDemand,
  type Grant,
  shapeRefusal,
  tooLarge,
  topicRefusal,
  valueBytesMaxOf,
  whyNotCreated,
  writableTopic,
} from "../../serving/mod.ts";
import { type Lines, mayDecode, splitLines } from "../body/ndjson.ts";
import { cleanLines } from "../body/saved-lines.ts";
import { failed } from "../failures.ts";
import { heededKeyOf, IDEMPOTENCY_HEADER } from "../guards.ts";
import { delayHeadersOf, recordHeadersOf, strayDelayRefusal } from "../record-headers.ts";
import { batchReply, singleReply } from "../reply/replies.ts";
import type { Params, Route, RouteDoc } from "../route.ts";
import { ProduceBatchReply, ProduceReply } from "../schemas/replies.ts";
import { ProduceLinesQuerySchema, ProduceQuerySchema, TopicPath } from "../schemas/requests.ts";
import type { WriteServices } from "../services.ts";
import { ackOf, timeoutOf } from "../waiters.ts";
import { type WriteCall, type WriteHandler, writeRoute } from "../write-route.ts";
import { ProduceQuery, readProduceQuery } from "./produce-query.ts";

/** The HTTP request headers that are stored with records. Clients can add other headers that begin with `record-` or `ce-`. */
const RECORD_HEADERS = Object.entries({
  traceparent: "The trace to which the record belongs.",
  tracestate: "More about this trace.",
  "record-source":
    "An example: all headers that start with `record-` are stored with the record, and returned without this prefix.",
  "ce-id":
    "Makes the record a CloudEvent in binary mode: all headers that start with `ce-` are decoded and stored with the record, and so is `Content-Type`.",
  "ce-source": "The source of the CloudEvent.",
  "ce-specversion": "The version of the CloudEvents specification.",
  "ce-type": "The type of the CloudEvent.",
}).map(([name, description]) => ({ name, description, schema: { type: "string" } }));

const SINGLE: RouteDoc = {
  method: "POST",
  path: "/broker/topics/:topic/produce",
  id: "produce",
  summary: "Produce one record",
  description:
    "The body is the value of the record. It can be any bytes, which are stored unchanged; the content type is ignored, except for a CloudEvent. A topic that does not exist is created, unless `RF_AUTO_CREATE_TOPICS` is 0.",
  tag: "records",
  access: "produce",
  params: TopicPath,
  query: ProduceQuerySchema,
  headers: [...RECORD_HEADERS, IDEMPOTENCY_HEADER],
  body: "bytes",
  reply: ProduceReply,
};

const BATCH: RouteDoc = {
  method: "POST",
  path: "/broker/topics/:topic/produce-ndjson",
  id: "produceNdjson",
  summary: "Produce one record per line",
  description:
    "Appends all records atomically to one partition. A `\\r` before `\\n` is removed, and empty lines are skipped. For a line that is a JSON string, the decoded string is stored. Every other line is stored unchanged.",
  tag: "records",
  access: "produce",
  params: TopicPath,
  query: ProduceLinesQuerySchema,
  headers: [...RECORD_HEADERS, IDEMPOTENCY_HEADER],
  body: "lines",
  reply: ProduceBatchReply,
};

/** The routes to produce one record or an NDJSON batch. */
export const produceRoutes = (services: WriteServices): readonly Route[] => [
  produceRoute(services, SINGLE, false),
  produceRoute(services, BATCH, true),
];

const produceRoute = (services: WriteServices, doc: RouteDoc, isBatch: boolean): Route =>
  writeRoute(services, doc, new ProduceHandler(services, isBatch));

const NOT_EMPTY = refuse("invalid_parameter", "A tombstone has no value: send an empty body", {
  parameter: "tombstone",
});

/** Handles the body of a produce request. */
class ProduceHandler implements WriteHandler {
  readonly bodyBytesMax: number;
  readonly bodyName: string;
  readonly isForFiles: boolean;
  readonly checksUrl = true;
  readonly #services: WriteServices;
  readonly #isBatch: boolean;
  // All produce requests share these query and request objects, which are filled and used without yielding to the event loop.
  readonly #query = new ProduceQuery();
  readonly #request = emptyRequest();

  constructor(services: WriteServices, isBatch: boolean) {
    this.#services = services;
    this.#isBatch = isBatch;
    this.isForFiles = isBatch;
    this.bodyBytesMax = isBatch ? services.config.bodyBytesMax : services.config.recordBytesMax;
    this.bodyName = isBatch ? "Request body" : "Record";
  }

  bodyBytesMaxOf({ topic = "" }: Params): number {
    const { broker, config } = this.#services;
    return this.#isBatch ? this.bodyBytesMax : valueBytesMaxOf(config, broker.topic(topic));
  }

  take(slot: number, call: WriteCall): Refusal | "later" | undefined {
    const { request, params, body, grant, again } = call;
    const { broker, config, waiters } = this.#services;
    const { topic: topicName = "" } = params;
    const query = this.#query;
    const hasOthers = hasOtherHeaders(request.headers);
    const invalid = readProduceQuery(request.url, query, this.#isBatch);
    if (invalid !== undefined) return invalid;
    const stray = hasOthers ? strayDelayRefusal(request.headers) : undefined;
    if (stray !== undefined) return stray;
    const topic = broker.topic(topicName);
    const hasKeyHeader =
      hasOthers && query.idempotencyKey === undefined && request.headers.has("idempotency-key");
    if (hasKeyHeader) {
      const key = heededKeyOf(request.headers, topic);
      if (!key.ok) return key.error;
      query.idempotencyKey = key.value;
    }
    if (query.traits?.isNull && body.length > 0) return NOT_EMPTY;
    const timeoutMs = timeoutOf(query.timeoutMs, config);
    const mayCreate = grant.may("write", topicName);
    if (query.closes && !mayCreate) return topicRefusal(grant, "write", topicName);
    if (topic === undefined || topic.isBeingDeleted === true) {
      const refusal =
        whyNotCreated(this.#services, topicName, query, mayCreate) ??
        this.#refusalOfBody(body, request);
      if (refusal !== undefined) return refusal;
      createTopicFor(this.#services, slot, topicName, again, timeoutMs, query, grant);
      return "later";
    }
    if (query.partition >= topic.partitions) return noSuchPartition(topic, query.partition);
    const differs = query.shape && shapeRefusal(topic, query.shape);
    if (differs !== undefined) return differs;

    const produce = this.#request;
    produce.topicId = topic.id;
    produce.partition = query.partition;
    produce.key = query.key;
    produce.idempotencyKey = query.idempotencyKey;
    produce.refusesReuse = hasKeyHeader;
    produce.expectedOffset = query.expectedOffset;
    produce.ack = ackOf(query.ack, query.timeoutMs);
    const delay = query.delayMs < 0 && query.notBeforeMs < 0 ? undefined : delayHeadersOf(query);
    const own = delay === undefined ? query.headers : [...delay, ...(query.headers ?? [])];
    const prefix = hasOthers && request.headers.has("ce-id") ? "ce-" : undefined;
    const pairs = hasOthers ? recordHeadersOf(request.headers, own, prefix) : own;
    produce.headers = pairs && encodeHeaders(pairs);
    const unreadable = pairs && delayRefusal({ headers: produce.headers });
    if (unreadable !== undefined) return unreadable;
    produce.mayCreate = mayCreate && !query.isExisting;
    produce.closes = query.closes;
    produce.traits = query.traits;
    if (this.#isBatch) {
      const lines = this.#linesOf(body, request, valueBytesMaxOf(config, topic));
      if (!lines.ok) return lines.error;
      produce.body = lines.value.body;
      produce.ranges = lines.value.ranges;
      produce.count = lines.value.count;
    } else {
      produce.body = body;
      produce.ranges = undefined;
      produce.count = 1;
    }
    if (query.warnings !== undefined) waiters.warn(slot, query.warnings);
    waiters.mark(slot, this.#isBatch ? batchReply : singleReply, query.hasTiming);
    waiters.extend(slot, timeoutMs);
    const waiter = waiters.taken(slot, this.#services.traffic.of(topic.id));
    const refusal = broker.produce(waiter, produce);
    // The reused request would keep the body until the next one comes.
    produce.body = NO_BODY;
    // The broker has copied the records, and only a rerouter would use them again. The next body then gets this memory,
    // instead of new pages from the kernel.
    if (refusal === undefined && this.#isBatch && this.#services.rerouter === undefined)
      freeIfWhole(body);
    return refusal;
  }

  /** Finds the records of a batch. On a single node, that changes `bytes`. */
  #linesOf(
    bytes: Uint8Array,
    { headers }: Request,
    bytesMax = this.#services.config.recordBytesMax,
  ): Result<Lines & { body: Uint8Array }, Refusal> {
    const clean = cleanLines(bytes, headers);
    if (!clean.ok) return clean;
    const { body: text, warnings } = clean.value;
    // A write that another leader gets must not be decoded twice.
    const isKept = this.#services.rerouter !== undefined && mayDecode(text, this.#query.isBase64);
    const body = isKept ? new Uint8Array(text) : text;
    if (body.length > this.bodyBytesMax)
      return fail(tooLarge("Request body as lines of UTF-8", body.length, this.bodyBytesMax));
    this.#query.warn(warnings);
    const lines = splitLines(body, bytesMax, this.#query.isBase64);
    return lines.ok ? succeed({ ...lines.value, body }) : lines;
  }

  /** Returns why the body would be refused. In that case the topic is not created automatically. */
  #refusalOfBody(body: Uint8Array, request: Request): Refusal | undefined {
    if (!this.#isBatch) return undefined;
    // Validate a copy of the NDJSON body: splitting it into lines changes the bytes, and the body is split again once the topic has been created.
    const lines = this.#linesOf(new Uint8Array(body), request);
    return lines.ok ? undefined : lines.error;
  }
}

/** Creates the topic of a waiting write, and then handles the write `again` or refuses it. */
export function createTopicFor(
  services: WriteServices,
  slot: number,
  name: string,
  again: () => void,
  timeoutMs: number,
  { shape, closes }: ProduceQuery,
  grant: Grant,
): void {
  const { broker, waiters } = services;
  waiters.suspend(slot);
  const writer = shape || closes ? { isAdmin: grant.may("full", name) } : undefined;
  createOnDemand(services, name, { timeoutMs, shape, writer }).then(
    (created) => {
      if (created.ok && created.value) waiters.add(slot, ',"created":true');
      // If the new topic is already being deleted, the next attempt creates it once more.
      if (created.ok || writableTopic(broker, name) !== undefined) again();
      else if (created.error.code === "timeout") waiters.refuse(slot, topicTooSlow(name));
      else waiters.refuse(slot, created.error);
    },
    (error: unknown) => waiters.refuse(slot, failed(services, SINGLE.path, error)),
  );
}

/** The refusal when a produce request times out while its topic is created. The record was not stored, but the topic may exist. */
const topicTooSlow = (name: string): Refusal =>
  refuse("timeout", `Topic ${name} was not created in time, and the record was not stored`, {
    outcome: "not_written",
  });

const NO_BODY = new Uint8Array(0);

/** A body that is only a part of its buffer may share that with others. */
function freeIfWhole(body: Uint8Array): void {
  if (body.length === body.buffer.byteLength) free(body);
}

/** A request with a token, `Host`, `Content-Length` and no other header has none to store with its records. */
const USUAL_HEADERS = 3;

/** Whether a request has more than the usual headers. Iterating over them takes 1.5 microseconds. */
const hasOtherHeaders = (headers: Headers): boolean =>
  // `Headers.count` is an extension of Bun. HTTP/2 needs no length, and HTTP/1.0 no host.
  (headers as Headers & { readonly count: number }).count > USUAL_HEADERS ||
  !headers.has("content-length") ||
  !headers.has("host");

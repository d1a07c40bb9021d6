// The route that produces records with their own keys, headers and partitions, and answers with a result for each.

import { type Result, succeed } from "../../../base/lib/result.ts";
import { type BatchResult, batchRefusal } from "../../../base/model/batch.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import { invalidParameter } from "../../../base/model/invalid-parameter.ts";
import { DUPLICATE, isRepeat } from "../../../base/model/produce.ts";
import {
  shapeRefusal,
  type TopicTraffic,
  valueBytesMaxOf,
  whyNotCreated,
  writableTopic,
} from "../../serving/mod.ts";
import { type BatchRead, type BatchSteps, readBatch } from "../body/batch-reader.ts";
import { heededKeyOf, IDEMPOTENCY_HEADER } from "../guards.ts";
import { type ReplyMaker, resultsReply } from "../reply/replies.ts";
import type { HeaderDoc, Route, RouteDoc } from "../route.ts";
import { BatchBody, BatchQuery, BatchReply } from "../schemas/batch.ts";
import { TopicPath } from "../schemas/requests.ts";
import type { HttpServices } from "../services.ts";
import { ackOf, timeoutOf } from "../waiters.ts";
import { type WriteCall, type WriteHandler, writeRoute } from "../write-route.ts";
import { createTopicFor } from "./produce.ts";
import { ProduceQuery, readProduceQuery } from "./produce-query.ts";

const RESULTS_HEADER: HeaderDoc = {
  name: "Ayder-Results",
  description:
    "With `each`, a refused record does not stop the others. The status is then 200, and its result has `error`.",
  schema: { type: "string", enum: ["each"] },
};

const DOC: RouteDoc = {
  method: "POST",
  path: "/broker/topics/:topic/produce-batch",
  id: "produceBatch",
  summary: "Produce records with their own keys and headers",
  description:
    "Stores all records or none, and returns the place of each, in order. A refusal names its record in `failed_record`. Records keep their order within a partition. A topic that does not exist is created, unless `RF_AUTO_CREATE_TOPICS` is 0.",
  tag: "records",
  access: "produce",
  params: TopicPath,
  query: BatchQuery,
  headers: [IDEMPOTENCY_HEADER, RESULTS_HEADER],
  body: BatchBody,
  reply: BatchReply,
};

/** The route to produce a batch of records. */
export const batchRoutes = (services: HttpServices): readonly Route[] => [
  writeRoute(services, DOC, new BatchHandler(services)),
];

/** Handles the body of a batch. */
class BatchHandler implements WriteHandler {
  readonly bodyBytesMax: number;
  readonly bodyName = "Request body";
  readonly #services: HttpServices;
  readonly #query = new ProduceQuery();
  /** Large bodies that are being read, or have been: `take` runs again after each pause, and after a missing topic. */
  readonly #large = new WeakMap<Request, BatchSteps | Result<BatchRead, Refusal>>();

  constructor(services: HttpServices) {
    this.#services = services;
    this.bodyBytesMax = services.config.bodyBytesMax;
  }

  take(slot: number, call: WriteCall): Refusal | "later" | undefined {
    const { request, params, body, grant, again } = call;
    const { admission, broker, config, traffic, waiters } = this.#services;
    const { topic: name = "" } = params;
    const query = this.#query;
    const invalid = readProduceQuery(request.url, query);
    if (invalid !== undefined) return invalid;
    const key = query.idempotencyKey
      ? succeed(query.idempotencyKey)
      : heededKeyOf(request.headers, broker.topic(name));
    if (!key.ok) return key.error;
    query.idempotencyKey = key.value;
    const read = this.#read(request, body);
    if (read === undefined) {
      setImmediate(again);
      return "later";
    }
    if (!read.ok) return read.error;
    const results = request.headers.get("ayder-results");
    if (results && results.toLowerCase() !== "each")
      return invalidParameter("Ayder-Results", results, "must be each");
    const { records } = read.value;
    const unreadAt = results ? -1 : records.findIndex((record) => "code" in record);
    if (unreadAt >= 0) return batchRefusal(records[unreadAt] as Refusal, unreadAt, records.length);
    const timeoutMs = timeoutOf(query.timeoutMs, config);
    const topic = writableTopic(broker, name);
    if (topic === undefined) {
      const refusal = whyNotCreated(this.#services, name, query, grant.may("write", name));
      if (refusal !== undefined) return refusal;
      createTopicFor(this.#services, slot, name, again, timeoutMs, query, grant);
      return "later";
    }
    const differs = query.shape && shapeRefusal(topic, query.shape);
    if (differs !== undefined) return differs;
    // A batch alone must fit, even where the limit is the size of one body.
    const held = Math.min(
      resultsBytes(read.value),
      Math.max(0, admission.bytesMax - 2 * body.length),
    );
    const account = waiters.accountOf(slot);
    if (!account.reserve(held)) return account.overloaded();
    waiters.hold(slot, held);
    const { note, maker } = newReply(
      traffic.of(topic.id),
      body.length,
      this.#services.refusals,
      name,
    );
    waiters.mark(slot, maker, query.hasTiming);
    waiters.extend(slot, timeoutMs);
    const batch = {
      topicId: topic.id,
      records,
      isWhole: !results,
      source: body,
      valueBytesMax: valueBytesMaxOf(config, topic),
      idempotencyKey: key.value,
      ack: ackOf(query.ack, query.timeoutMs),
    };
    // The request lives until its reply, and would keep the records.
    this.#large.delete(request);
    return broker.batches.produce(waiters.taken(slot, undefined), batch, note);
  }

  /** Reads the next step of a request's body. Undefined: there is more to read. */
  #read(request: Request, body: Uint8Array): Result<BatchRead, Refusal> | undefined {
    const begun = this.#large.get(request);
    if (begun !== undefined && "ok" in begun) return begun;
    const steps = begun ?? readBatch(body, request.headers.get("content-type"));
    const { value: read } = steps.next();
    if (begun !== undefined || read === undefined) this.#large.set(request, read ?? steps);
    return read;
  }
}

/** Bytes of memory that a result takes while its batch waits; a refusal has a message. */
const PLACE_BYTES = 64;
const REFUSAL_BYTES = 320;

const resultsBytes = ({ records }: BatchRead): number =>
  records.reduce((sum, record) => sum + ("code" in record ? REFUSAL_BYTES : PLACE_BYTES), 0);

/** Keeps the results of a batch until its reply is made. The closures hold neither the body nor the records. */
function newReply(
  traffic: TopicTraffic,
  bodyBytes: number,
  refusals: HttpServices["refusals"],
  topic: string,
): { note(results: readonly BatchResult[]): void; maker: ReplyMaker } {
  let noted: readonly BatchResult[] = [];
  return {
    note: (results) => {
      noted = results;
    },
    maker: (_first, count, _partition, _index, synced, duplicate, more) => {
      if (!isRepeat(duplicate) && count > 0) {
        traffic.recordsIn += count;
        traffic.bytesIn += bodyBytes;
      }
      const refused = noted.findLast((result) => "code" in result);
      if (refused !== undefined) {
        const reason = `A record of a batch: ${refused.message ?? refused.code}`;
        refusals.refused({ topic, mayPass: false, reason, count: 1 });
      }
      const reply = resultsReply(noted, synced, duplicate === DUPLICATE.yes, more);
      // The slot keeps this function until its next request.
      noted = [];
      return reply;
    },
  };
}

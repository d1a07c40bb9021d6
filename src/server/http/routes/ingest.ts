// The route for programs that have one URL and never read an error: log shippers, telemetry SDKs and loggers. They drop a
// batch after any status but 200, 429 and 5xx, so it refuses a request for good only if no retry can succeed.

import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { startOf } from "../../../base/lib/user-text.ts";
import { type ErrorCode, type Refusal, refuse } from "../../../base/model/errors.ts";
import { invalidParameter } from "../../../base/model/invalid-parameter.ts";
import { noSuchPartition } from "../../../engine/topics/mod.ts";
import {
  type Account,
  createOnDemand,
  LARGE_BYTES,
  tooLarge,
  whyNotCreated,
  writableTopic,
} from "../../serving/mod.ts";
import { packingIn } from "../body/packed-body.ts";
import { readBody, unpackBody } from "../body/read-body.ts";
import { savedText } from "../body/saved-lines.ts";
import { guarded } from "../guarded.ts";
import { heededKeyOf, IDEMPOTENCY_HEADER } from "../guards.ts";
import { formOf } from "../ingest/forms.ts";
import { check, type Ingest, Ingestion, needsCheck, rulesOf } from "../ingest/ingestion.ts";
import { PartWrites } from "../ingest/part-writes.ts";
import type { Call, Outcome, Route, RouteDoc } from "../route.ts";
import { checkQuery } from "../schemas/check.ts";
import { IngestQuery, IngestReply } from "../schemas/ingest.ts";
import { TopicPath } from "../schemas/requests.ts";
import { isDryRunUrl } from "../schemas/url-fields.ts";
import type { HttpServices } from "../services.ts";
import { ackOf, timeoutOf } from "../waiters.ts";

const POST: RouteDoc = {
  method: "POST",
  path: "/broker/topics/:topic/ingest",
  id: "ingest",
  summary: "Store the events of any sender",
  description:
    "Each line, each item of a JSON array, or each of several JSON values is one record, with its bytes unchanged. A body with a Protobuf `Content-Type` is one record, and CloudEvents are stored as their Kafka binding has them. An event that cannot be stored is left out and counted in `skipped`. A follower passes the request to the leader. A topic that does not exist is created, unless `RF_AUTO_CREATE_TOPICS` is 0.",
  tag: "records",
  access: "produce",
  isAlwaysForwarded: true,
  isLenient: true,
  params: TopicPath,
  query: IngestQuery,
  headers: [IDEMPOTENCY_HEADER],
  body: "bytes",
  reply: IngestReply,
};

const PUT: RouteDoc = {
  ...POST,
  method: "PUT",
  id: "ingestByPut",
  summary: "Store the events of a sender that uses PUT",
  description: "The same as `POST`.",
};

/** Matches the parameters of `produce` that would change what is stored, if they were not ignored here. */
const NOT_OFFERED =
  /[?&](headers|delay_ms|not_before_ms|event_time_ms|tombstone|expected_offset|encoding)=([^&]+)/;
/** What a request counts besides its body, for its headers and objects. */
const REQUEST_BYTES = 4096;
/** Refusals with a status of 4xx that end when the topic is created, or a table has room. */
const PASSING: readonly ErrorCode[] = [
  "topic_not_found",
  "limit_exceeded",
  "change_in_progress",
  "topic_exists",
];

/** The routes that store the events of any sender. */
export function ingestRoutes(services: HttpServices): readonly Route[] {
  const writes = new PartWrites(services);
  const serve = async (call: Call): Promise<Outcome> => {
    const account = services.admission.of(call.grant.scope);
    const held = { bytes: 0 };
    try {
      const ingest = await receive(services, call, account, held);
      const outcome = ingest.ok ? await store(services, writes, call, ingest.value) : ingest;
      if (outcome.ok || !PASSING.includes(outcome.error.code)) return outcome;
      return fail(refuse("not_ready", outcome.error.message ?? "The topic has just been deleted"));
    } finally {
      account.release(held.bytes);
    }
  };
  return [guarded(services, POST, serve), guarded(services, PUT, serve)];
}

/** Reads a request. @param held Counts the memory that the caller must release. */
async function receive(
  services: HttpServices,
  { request, params: { topic: name = "" } }: Call,
  account: Account,
  held: { bytes: number },
): Promise<Result<Ingest, Refusal>> {
  const { admission, config, rerouter } = services;
  const [, stray, strayValue] = NOT_OFFERED.exec(request.url) ?? [];
  if (stray !== undefined)
    return fail(invalidParameter(stray, strayValue, "is not offered by ingest"));
  if (isDryRunUrl(request.url))
    return fail(invalidParameter("dry_run", "set", "is not offered by ingest"));
  const query = checkQuery(IngestQuery, request.url);
  if (!query.ok) return query;
  const form = formOf(request.headers);
  let read = await readBody(services, request, account, config.bodyBytesMax);
  if (!read.ok) return read;
  held.bytes += read.value.reserved;
  rerouter?.keep(request, read.value.bytes);
  const packing = form.isWhole ? undefined : packingIn(read.value.bytes);
  if (packing !== undefined) {
    read = await unpackBody(services, read.value.bytes, account, config.bodyBytesMax, packing);
    if (!read.ok) return read;
    held.bytes += read.value.reserved;
  }
  const { bytes } = read.value;
  // Text in UTF-16 has zero bytes. Without one, what looks like its mark is only an odd first line.
  const isOdd = startOf(bytes).encoding !== "utf-8" && !bytes.includes(0);
  const asText = () => (form.isWhole || isOdd ? succeed(bytes) : savedText(bytes, request.headers));
  const text = await (bytes.length > LARGE_BYTES
    ? services.memoryGate.run("ingest", account.scope, bytes.length, asText)
    : asText());
  if (!text.ok) return text;
  const { buffer, byteOffset, length } = text.value;
  if (length > config.bodyBytesMax)
    return fail(tooLarge("Request body as UTF-8", length, config.bodyBytesMax));
  // A request alone must fit, even where the limit is the size of one body.
  const wanted = REQUEST_BYTES + (buffer === bytes.buffer ? 0 : length);
  const more = Math.min(wanted, Math.max(0, admission.bytesMax - held.bytes));
  if (!account.reserve(more)) return fail(account.overloaded());
  held.bytes += more;
  const said = query.value;
  const key = said.idempotency_key
    ? succeed(said.idempotency_key)
    : heededKeyOf(request.headers, services.broker.topic(name));
  if (!key.ok) return key;
  return succeed({
    ...form,
    request,
    scope: account.scope,
    body: Buffer.from(buffer, byteOffset, length),
    items: said.items,
    keyField: said.key_field,
    key: said.key,
    partition: said.partition ?? -1,
    idempotencyKey: key.value,
    failsOnError: said.on_error === "fail",
    ack: ackOf(said.ack, said.timeout_ms),
    timeoutMs: timeoutOf(said.timeout_ms, config),
  });
}

/** Checks a request against its topic, which it creates only for an event that can be stored, and stores it. */
async function store(
  services: HttpServices,
  writes: PartWrites,
  call: Call,
  ingest: Ingest,
): Promise<Outcome> {
  const { config } = services;
  const { topic: name = "" } = call.params;
  let more = "";
  for (;;) {
    // A node that has stopped leading may not know all topics.
    const gate = call.gate();
    if (gate !== undefined) return fail(gate);
    const topic = writableTopic(services.broker, name);
    if (topic && ingest.partition >= topic.partitions)
      return fail(noSuchPartition(topic, ingest.partition));
    const rules = rulesOf(services, name, topic);
    const isChecked = topic === undefined || needsCheck(ingest, config.bodyBytesMax);
    const hasEvents = isChecked ? await check(services, ingest, rules) : undefined;
    if (hasEvents?.ok === false) return hasEvents;
    const ingestion = new Ingestion(services, writes, ingest, rules);
    if (topic !== undefined) return ingestion.run(topic, more);
    const first = { ...ingest, expectedOffset: -1 };
    const missing = whyNotCreated(services, name, first, call.grant.may("write", name));
    const isEmpty =
      hasEvents?.value === false && (missing === undefined || ingest.body.length === 0);
    if (isEmpty && missing?.code !== "invalid_parameter") return ingestion.run(undefined, more);
    if (missing !== undefined) return fail(missing);
    const created = await createOnDemand(services, name, { timeoutMs: ingest.timeoutMs });
    if (!created.ok && writableTopic(services.broker, name) === undefined) return created;
    if (created.ok && created.value) more = ',"created":true';
  }
}

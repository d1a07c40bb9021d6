// The route for programs that have one URL and never read an error: log shippers, telemetry SDKs and loggers. They drop a
// batch after most statuses, so it refuses a request for good only if no retry can succeed.

import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import { startOf } from "../../../base/lib/text/user-text.ts";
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
import { expand } from "../ingest/otlp/export.ts";
import type { Signal } from "../ingest/otlp/messages.ts";
import { PartWrites } from "../ingest/part-writes.ts";
import type { Call, Outcome, Route, RouteDoc } from "../route.ts";
import { checkQuery } from "../schemas/check.ts";
import { ExportQuery, ExportReply, IngestQuery, IngestReply } from "../schemas/ingest.ts";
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
    "Each line, each item of a JSON array, or each of several JSON values is one record, with its bytes unchanged. A body with a Protobuf `Content-Type` is one record, and CloudEvents are stored as their Kafka binding has them. An event that a setting of the topic excludes is left out and counted in `skipped`. A follower passes the request to the leader. A topic that does not exist is created, unless `RF_AUTO_CREATE_TOPICS` is 0.",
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

const exportDoc = (signal: Signal, items: string): RouteDoc => ({
  ...POST,
  path: `${POST.path}/v1/${signal}`,
  id: `ingest_${signal}`.replace(/_(.)/, (_, letter) => letter.toUpperCase()),
  summary: `Store ${signal} of OpenTelemetry`,
  description: `OTLP over HTTP, in Protobuf or JSON. Each ${items} becomes one JSON record with its resource and its scope. Replies are those of OTLP, in the encoding of the request; an error is a \`Status\` with \`code\` and \`message\`.`,
  query: ExportQuery,
  body: "otlp",
  reply: ExportReply,
  otherForms: ["application/x-protobuf"],
});

/** Matches the parameters of `produce` that would change what is stored, if they were not ignored here. */
const NOT_OFFERED =
  /[?&](headers|delay_ms|not_before_ms|event_time_ms|tombstone|expected_offset|encoding|existing|expire_after_ms|partitions|close)=([^&]+)/;
/** What a request counts besides its body, for its headers and objects. */
const REQUEST_BYTES = 4096;
const AGENT_CHARS_MAX = 50;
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
  const serve = async (call: Call, signal?: Signal): Promise<Outcome> => {
    const account = services.admission.of(call.grant.scope);
    const held = { bytes: 0 };
    try {
      const ingest = await receive(services, call, signal, account, held);
      const outcome = ingest.ok ? await store(services, writes, call, ingest.value) : ingest;
      if (outcome.ok || !PASSING.includes(outcome.error.code)) return outcome;
      return fail(refuse("not_ready", outcome.error.message ?? "The topic has just been deleted"));
    } finally {
      account.release(held.bytes);
    }
  };
  const exports = (signal: Signal, items: string): Route =>
    guarded(services, exportDoc(signal, items), (call) => serve(call, signal));
  return [
    ...[POST, PUT].map((doc) => guarded(services, doc, (call) => serve(call))),
    exports("logs", "log record"),
    exports("traces", "span"),
    exports("metrics", "data point"),
  ];
}

/** Reads a request. @param held Counts the memory that the caller must release. */
async function receive(
  services: HttpServices,
  { request, grant, params: { topic: name = "" } }: Call,
  signal: Signal | undefined,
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
  if (signal !== undefined && query.value.items !== undefined)
    return fail(invalidParameter("items", query.value.items, "is not offered for OTLP"));
  const form = formOf(request.headers, signal);
  if (!form.ok) return form;
  let read = await readBody(services, request, account, config.bodyBytesMax);
  if (!read.ok) return read;
  held.bytes += read.value.reserved;
  rerouter?.keep(request, read.value.bytes);
  // A request alone must fit, even where the limit is the size of one body.
  const reserve = (wanted: number): Refusal | undefined => {
    const more = Math.min(wanted, Math.max(0, admission.bytesMax - held.bytes));
    if (!account.reserve(more)) return account.overloaded();
    held.bytes += more;
    return undefined;
  };
  const packing =
    form.value.isWhole || signal !== undefined ? undefined : packingIn(read.value.bytes);
  if (packing !== undefined) {
    read = await unpackBody(services, read.value.bytes, account, config.bodyBytesMax, packing);
    if (!read.ok) return read;
    held.bytes += read.value.reserved;
  }
  const [body, { scope }] = [bufferOf(read.value.bytes), account];
  const events = await (signal === undefined
    ? textOf(services, { request, scope }, form.value.isWhole, body, reserve)
    : expand(services, { request, scope }, signal, body, reserve));
  if (!events.ok) return events;
  const tight = reserve(REQUEST_BYTES);
  if (tight !== undefined) return fail(tight);
  const said = query.value;
  const key = said.idempotency_key
    ? succeed(said.idempotency_key)
    : heededKeyOf(request.headers, services.broker.topic(name));
  if (!key.ok) return key;
  return succeed({
    ...form.value,
    ...events.value,
    request,
    scope,
    sender:
      [grant.rights.user, request.headers.get("user-agent")?.slice(0, AGENT_CHARS_MAX)]
        .filter(Boolean)
        .join(" with ") || "a sender without a name",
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

const bufferOf = ({ buffer, byteOffset, length }: Uint8Array): Buffer =>
  Buffer.from(buffer, byteOffset, length);

/** A body as UTF-8, unless it is one event. */
async function textOf(
  { config, memoryGate }: HttpServices,
  { request, scope }: Pick<Ingest, "request" | "scope">,
  isWhole: boolean,
  bytes: Buffer,
  reserve: (bytes: number) => Refusal | undefined,
): Promise<Result<Pick<Ingest, "bodies" | "bytes">, Refusal>> {
  // Text in UTF-16 has zero bytes. Without one, what looks like its mark is only an odd first line.
  const isOdd = startOf(bytes).encoding !== "utf-8" && !bytes.includes(0);
  const asText = () => (isWhole || isOdd ? succeed(bytes) : savedText(bytes, request.headers));
  const text = await (bytes.length > LARGE_BYTES
    ? memoryGate.run<Uint8Array>("ingest", scope, bytes.length, asText)
    : asText());
  if (!text.ok) return text;
  const body = bufferOf(text.value);
  if (body.length > config.bodyBytesMax)
    return fail(tooLarge("Request body as UTF-8", body.length, config.bodyBytesMax));
  const tight = reserve(body.buffer === bytes.buffer ? 0 : body.length);
  return tight === undefined ? succeed({ bodies: () => [body], bytes: body.length }) : fail(tight);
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
    const isEmpty = hasEvents?.value === false && (missing === undefined || ingest.bytes === 0);
    if (isEmpty && missing?.code !== "invalid_parameter") return ingestion.run(undefined, more);
    if (missing !== undefined) return fail(missing);
    const created = await createOnDemand(services, name, { timeoutMs: ingest.timeoutMs });
    if (!created.ok && writableTopic(services.broker, name) === undefined) return created;
    if (created.ok && created.value) more = ',"created":true';
  }
}

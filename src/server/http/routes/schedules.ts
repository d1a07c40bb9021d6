// The HTTP routes of schedules and timers. A change is a transaction with one part.

import type { InferOutput } from "valibot";
import { decodeText, encodeText } from "../../../base/lib/codecs/bytes.ts";
import { parseExactJson } from "../../../base/lib/json/json.ts";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import { DUPLICATE } from "../../../base/model/produce.ts";
import {
  noSuchSchedule,
  type ScheduleChange,
  type ScheduleRow,
  type ScheduleView,
} from "../../../base/model/schedule.ts";
import { shownDefinition, shownRecord } from "../../../base/model/shown-schedule.ts";
import { EMPTY_TRANSACTION, type TransactionOutcome } from "../../../base/model/transaction.ts";
import { noSuchTopic } from "../../../engine/topics/mod.ts";
import { type Grant, tooLarge, topicRefusal, valueBytesMaxOf } from "../../serving/mod.ts";
import { sentHeaders } from "../body/record-parts.ts";
import { clockWarnings, scheduleOf, timerWarnings } from "../body/schedule-parts.ts";
import { asStep, guarded } from "../guarded.ts";
import { IDEMPOTENCY_HEADER, idempotencyHeaderOf } from "../guards.ts";
import { largeJsonReply } from "../reply/buffered-reply.ts";
import { inByteOrder } from "../reply/group-page.ts";
import { JSON_HEADERS, type ReplyMaker } from "../reply/replies.ts";
import type { Call, Outcome, Params, Route, RouteDoc } from "../route.ts";
import { checkJson, checkPath, checkQuery } from "../schemas/check.ts";
import { jsonLimitsOf } from "../schemas/json-limits.ts";
import { ScheduleBody } from "../schemas/keys.ts";
import {
  AllSchedulesQuery,
  AllSchedulesReply,
  DeleteScheduleReply,
  ResumeScheduleBody,
  RunScheduleReply,
  SchedulePath,
  ScheduleQuery,
  ScheduleReply,
  SchedulesPath,
  SchedulesQuery,
  SchedulesReply,
  SetScheduleReply,
} from "../schemas/schedules.ts";
import type { HttpServices } from "../services.ts";
import { timeoutOf } from "../waiters.ts";
import { type WriteCall, type WriteHandler, writeRoute } from "../write-route.ts";

/** A page ends once its records have so many bytes. */
const PAGE_BYTES = 1 << 20;
/** What the routes of one schedule have in common. */
export const ONE = {
  path: "/broker/topics/:topic/schedules/:name",
  tag: "schedules",
  access: "write",
  params: SchedulePath,
} as const;

const LIST: RouteDoc = {
  method: "GET",
  path: "/broker/topics/:topic/schedules",
  id: "listSchedules",
  memory: "own",
  summary: "List the schedules and timers of a topic",
  description:
    "Sorted by name, in pages. Timers that have fired are listed until they are forgotten, or shrink to make room.",
  tag: "schedules",
  access: "read",
  params: SchedulesPath,
  query: SchedulesQuery,
  reply: SchedulesReply,
};

const LIST_ALL: RouteDoc = {
  method: "GET",
  path: "/broker/schedules",
  id: "listAllSchedules",
  memory: "own",
  summary: "List the schedules and timers of all topics",
  description:
    "Those of the topics that the token may read, without their records. Sorted by topic and name, in pages.",
  tag: "schedules",
  access: "read",
  query: AllSchedulesQuery,
  reply: AllSchedulesReply,
};

const SET: RouteDoc = {
  ...ONE,
  method: "PUT",
  id: "setSchedule",
  summary: "Set a schedule or a timer",
  description:
    "Writes the record to the topic at each due time, once. The same request again changes nothing.",
  body: ScheduleBody,
  reply: SetScheduleReply,
};

const GET: RouteDoc = {
  ...ONE,
  method: "GET",
  id: "getSchedule",
  memory: "own",
  summary: "Show a schedule or a timer",
  access: "read",
  query: ScheduleQuery,
  reply: ScheduleReply,
};

const RUN: RouteDoc = {
  ...ONE,
  method: "POST",
  path: `${ONE.path}/run`,
  id: "runSchedule",
  summary: "Write the record of a schedule now",
  description: "Its due times stay as they are.",
  headers: [IDEMPOTENCY_HEADER],
  reply: RunScheduleReply,
};

const DELETE: RouteDoc = {
  ...ONE,
  method: "DELETE",
  id: "deleteSchedule",
  summary: "Delete a schedule, or cancel a timer",
  reply: DeleteScheduleReply,
};

/** Creates the HTTP routes of schedules. */
export const scheduleRoutes = (services: HttpServices): readonly Route[] => [
  writeRoute(services, SET, new ScheduleWriter(services, "set")),
  guarded(services, LIST, (call) => list(services, call)),
  guarded(services, LIST_ALL, (call) => listAll(services, call)),
  guarded(services, GET, (call) => show(services, call)),
  writeRoute(services, RUN, new ScheduleWriter(services, "run")),
  writeRoute(services, DELETE, new ScheduleWriter(services, "cancel")),
];

/** Handles a request that changes or runs a schedule, once its body has arrived. */
export class ScheduleWriter implements WriteHandler {
  readonly bodyBytesMax: number;
  readonly bodyName = "Request body";
  readonly checksBody: boolean;
  readonly #services: HttpServices;
  readonly #op: ScheduleChange["op"];

  constructor(services: HttpServices, op: ScheduleChange["op"]) {
    this.#services = services;
    this.#op = op;
    this.checksBody = op === "resume";
    this.bodyBytesMax = Math.min(jsonLimitsOf(ScheduleBody).bytes, services.config.bodyBytesMax);
  }

  take(slot: number, { request, params, body, grant }: WriteCall): Refusal | undefined {
    const { broker, config, waiters } = this.#services;
    const made = this.#changeOf(params, body, grant, request);
    if (!made.ok) return made.error;
    const change = made.value;
    // Setting and cancelling can be repeated without a key.
    const named = change.op === "run" ? idempotencyHeaderOf(request.headers) : succeed(undefined);
    if (!named.ok) return named.error;
    const key = named.value && decodeText(named.value);
    let fields: object = {};
    const maker: ReplyMaker = (_first, _count, _partition, _index, _synced, duplicate, more) => {
      const own = change.op === "run" && { duplicate: duplicate === DUPLICATE.yes };
      const text = JSON.stringify({ ok: true, ...fields, ...own });
      return new Response(`${text.slice(0, -1)}${more}}\n`, JSON_HEADERS);
    };
    waiters.mark(slot, maker, false);
    waiters.extend(slot, timeoutOf(undefined, config));
    const idempotencyKey = key === undefined ? undefined : encodeText(grant.ownKey(key));
    const transaction = { ...EMPTY_TRANSACTION, idempotencyKey, schedules: [change] };
    return broker.transactions.transact(waiters.taken(slot, undefined), transaction, (outcome) => {
      waiters.warn(slot, [
        ...timerWarnings([change], outcome.scheduled),
        ...clockWarnings([change], broker.clockAheadMs()),
      ]);
      fields = this.#shown(change, outcome);
    });
  }

  #changeOf(
    params: Params,
    bytes: Uint8Array,
    grant: Grant,
    request: Request,
  ): Result<ScheduleChange, Refusal> {
    const [url, type] = [request.url, request.headers.get("content-type")];
    const { broker, config } = this.#services;
    const op = this.#op;
    let sent: unknown;
    const parse = (text: string): unknown => {
      sent = parseExactJson(text);
      return sent;
    };
    const body: Result<InferOutput<typeof ScheduleBody>, Refusal> = op === "set"
      ? checkJson(ScheduleBody, bytes, parse, undefined, type)
      : succeed({});
    if (!body.ok) return body;
    const path = checkPath(SchedulePath, params);
    if (!path.ok) return path;
    const place = { ...path.value, part: 0, guest: grant.guest };
    // Ignoring the field in the URL would fire what was to be skipped.
    if (op === "resume" && (bytes.length > 0 || /[?&]skip_missed\b/.test(url))) {
      const how = checkJson(ResumeScheduleBody, bytes, undefined, url, type);
      return how.ok ? succeed({ op, ...place, skipsMissed: how.value.skip_missed }) : how;
    }
    if (op !== "set") return succeed({ op, ...place });
    const headers = sentHeaders(sent, "headers");
    if (!headers.ok) return headers;
    const schedule = scheduleOf({ ...body.value, headers: headers.value }, grant);
    if (!schedule.ok) return schedule;
    const valueBytes = schedule.value.record?.value.length ?? 0;
    const bytesMax = valueBytesMaxOf(config, broker.topic(place.topic));
    if (valueBytes > bytesMax) return fail(tooLarge("Value", valueBytes, bytesMax));
    return succeed({ op, ...place, schedule: schedule.value, ifAbsent: body.value.if_absent });
  }

  #shown({ op, topic, name }: ScheduleChange, outcome: TransactionOutcome): object {
    const { broker } = this.#services;
    if (op === "run") return { ...outcome.produced[0] };
    const { isChanged = false, row } = outcome.scheduled?.[0] ?? {};
    if (op === "cancel" || row === undefined)
      return {
        deleted: isChanged,
        fired: row !== undefined && hasFired(row),
        last_ms: lastMsOf(row?.lastMs),
      };
    const view = broker.schedules.view(broker.topic(topic)?.id ?? 0, name, row);
    return { ...shownTiming(topic, view), changed: isChanged };
  }
}

/** The last firing of a name may be that of an earlier timer. */
const hasFired = ({ timing, record, lastMs }: ScheduleRow): boolean =>
  timing.kind === "at" ? record === undefined : lastMs >= 0;

const lastMsOf = (lastMs = -1): number | null => (lastMs < 0 ? null : lastMs);

function shownTiming(topic: string, view: ScheduleView): object {
  const { name, refusal } = view;
  return {
    topic,
    name,
    ...shownDefinition(view),
    next_ms: view.nextMs,
    last_ms: lastMsOf(view.lastMs),
    ...(refusal && { refused: refusal.code, refused_message: refusal.message }),
  };
}

const shown = (topic: string, view: ScheduleView): object => ({
  ...shownTiming(topic, view),
  ...(view.record && shownRecord(view.record)),
});

type Broker = HttpServices["broker"];
type Consistency = InferOutput<typeof ScheduleQuery>;

/** Builds a reply with a broker that is known to be up to date. A re-sync may replace the node's meanwhile. */
async function whenCurrent(
  services: HttpServices,
  call: Call,
  query: Consistency,
  build: (broker: Broker) => Outcome,
): Promise<Outcome> {
  const { broker, config } = services;
  if (query.consistency !== "local" || !broker.status().servesLocal) {
    const confirmed = await broker.readBarrier(timeoutOf(query.timeout_ms, config));
    if (!confirmed.ok) return confirmed;
  }
  return await asStep(services, call, () => build(broker));
}

async function show(services: HttpServices, call: Call): Promise<Outcome> {
  const path = checkPath(SchedulePath, call.params);
  if (!path.ok) return path;
  const query = checkQuery(ScheduleQuery, call.request.url);
  if (!query.ok) return query;
  const { topic, name } = path.value;
  return await whenCurrent(services, call, query.value, (broker) => {
    const id = broker.topic(topic)?.id;
    if (id === undefined) return fail(noSuchTopic(topic));
    const view = broker.schedules.get(id, name);
    if (view === undefined) return fail(noSuchSchedule(topic, name));
    return largeJsonReply(services, call.grant.scope, { ok: true, ...shown(topic, view) });
  });
}

/** The schedules of a topic whose names have a prefix, and come after a name. */
function* viewsOf(
  broker: Broker,
  id: number,
  prefix: string,
  after: string,
): Iterable<ScheduleView> {
  const from = Buffer.compare(encodeText(after), encodeText(prefix)) > 0 ? after : prefix;
  for (const view of broker.schedules.list(id, from, prefix)) if (view.name !== after) yield view;
}

async function list(services: HttpServices, call: Call): Promise<Outcome> {
  const path = checkPath(SchedulesPath, call.params);
  if (!path.ok) return path;
  const query = checkQuery(SchedulesQuery, call.request.url);
  if (!query.ok) return query;
  const { topic } = path.value;
  return await whenCurrent(services, call, query.value, (broker) => {
    const id = broker.topic(topic)?.id;
    if (id === undefined) return fail(noSuchTopic(topic));
    const { prefix = "", after = "", limit = 100 } = query.value;
    const schedules: object[] = [];
    let [bytes, last, next]: [number, string, string | null] = [0, "", null];
    for (const view of viewsOf(broker, id, prefix, after)) {
      if (schedules.length === limit || bytes >= PAGE_BYTES) {
        next = last;
        break;
      }
      schedules.push(shown(topic, view));
      bytes += (view.record?.value.length ?? 0) + (view.record?.headers?.length ?? 0);
      last = view.name;
    }
    const page = { ok: true, schedules, total: broker.schedules.count(id), next_after: next };
    return largeJsonReply(services, call.grant.scope, page);
  });
}

/** Visits each topic and seeks in those with schedules, however many schedules there are. */
async function listAll(services: HttpServices, call: Call): Promise<Outcome> {
  const { request, grant } = call;
  const query = checkQuery(AllSchedulesQuery, request.url);
  if (!query.ok) return query;
  return await whenCurrent(services, call, query.value, (broker) => {
    const { prefix = "", after = "/", limit = 100 } = query.value;
    const slash = after.indexOf("/");
    const mark = { topic: after.slice(0, slash), name: after.slice(slash + 1) };
    const topics = Array.from(broker.topics())
      .filter(
        ({ id, name }) => broker.schedules.count(id) > 0 && !topicRefusal(grant, "read", name),
      )
      .sort((left, right) => inByteOrder(left.name, right.name));
    const total = topics.reduce((sum, { id }) => sum + broker.schedules.count(id), 0);
    const schedules: object[] = [];
    const page = (next: string | null): Outcome =>
      largeJsonReply(services, grant.scope, { ok: true, schedules, total, next_after: next });
    let last = "";
    for (const { id, name: topic } of topics) {
      if (inByteOrder(topic, mark.topic) < 0) continue;
      for (const view of viewsOf(broker, id, prefix, topic === mark.topic ? mark.name : "")) {
        if (schedules.length === limit) return page(last);
        schedules.push(shownTiming(topic, view));
        last = `${topic}/${view.name}`;
      }
    }
    return page(null);
  });
}

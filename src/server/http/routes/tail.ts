// The HTTP routes for tails: streaming reads of one or all partitions of a topic.

import type { InferOutput } from "valibot";
import { fail, type Result, succeed } from "../../../base/lib/result.ts";
import type { Refusal } from "../../../base/model/errors.ts";
import { invalidParameter } from "../../../base/model/invalid-parameter.ts";
import {
  findReadable,
  mayHaveLost,
  noTopic,
  outcomeOf,
  type PinnedTopic,
  partitionsOf,
  readerClassFor,
  readGate,
  resultOf,
  sinceOf,
} from "../../serving/mod.ts";
import { claimOf } from "../access.ts";
import { type EventId, otherOrigin, resumedAt, tagOf } from "../event-ids.ts";
import { guarded } from "../guarded.ts";
import { formOf } from "../query/process-reply.ts";
import { EVENT_HEADERS, endedReply, retryLater } from "../reply/event-stream.ts";
import { openStream } from "../reply/live-stream.ts";
import { streamedReply } from "../reply/streamed-reply.ts";
import type { TailForm } from "../reply/tail-chunk.ts";
import {
  FROM_FIRST,
  hasEnded,
  subjectOf,
  type TailRequest,
  TailSource,
  type TailStart,
  TOPIC_DELETED,
} from "../reply/tail-stream.ts";
import type { Call, HeaderDoc, Outcome, Route, RouteDoc } from "../route.ts";
import { checkPath, checkQuery } from "../schemas/check.ts";
import { type KeyQuery, strictKeyRefusal } from "../schemas/key-filter.ts";
import { offsetsIn } from "../schemas/parameters.ts";
import { PartitionPath, TailQuery, TailTopicQuery, TopicPath } from "../schemas/requests.ts";
import type { HttpServices } from "../services.ts";

const LAST_EVENT_ID: HeaderDoc = {
  name: "Last-Event-ID",
  description:
    "The last received `id`, or its offsets alone. The stream continues after it. The id of another log gets 410.",
  schema: { type: "string" },
};

const PARTITION: RouteDoc = {
  method: "GET",
  path: "/broker/tail/:topic/:partition",
  id: "tail",
  memory: "own",
  summary: "Stream new records of a partition",
  description:
    "Streams records as Server-Sent Events. A client that reconnects with the last `id` as `Last-Event-ID` continues after that record. If the topic does not exist yet, the stream waits for it and starts at its first record. A closed topic ends with the event `end`, and a reconnect after that gets 204. With `Accept: application/x-ndjson` the stream has one JSON record per line, or with `encoding=raw` only the values, as `application/octet-stream`.",
  tag: "records",
  access: "read",
  params: PartitionPath,
  query: TailQuery,
  headers: [LAST_EVENT_ID],
  reply: "text/event-stream",
  otherForms: ["application/x-ndjson", "application/octet-stream"],
  isStream: true,
  mayRedirect: true,
};

const TOPIC: RouteDoc = {
  ...PARTITION,
  path: "/broker/tail/:topic",
  id: "tailTopic",
  summary: "Stream new records of all partitions",
  description:
    "Streams the records of all partitions, like the tail of one partition. Records of one partition come in order.",
  params: TopicPath,
  query: TailTopicQuery,
};

/** Creates the HTTP routes for tails, which stream the records of a topic as they arrive. */
export const tailRoutes = (services: HttpServices): readonly Route[] => [
  guarded(services, PARTITION, (call) => {
    const path = checkPath(PartitionPath, call.params);
    if (!path.ok) return path;
    const query = checkQuery(TailQuery, call.request.url);
    return query.ok ? tail(services, call, path.value, query.value) : query;
  }),
  guarded(services, TOPIC, (call) => {
    const path = checkPath(TopicPath, call.params);
    if (!path.ok) return path;
    const query = checkQuery(TailTopicQuery, call.request.url);
    if (!query.ok) return query;
    return tail(services, call, { ...path.value, partition: undefined }, query.value);
  }),
];

const TYPES: Readonly<Record<TailForm, string>> = {
  events: "text/event-stream",
  lines: "application/x-ndjson",
  raw: "application/octet-stream",
};

/** The path parameters of a tail (streaming read). An undefined `partition` means all partitions. */
interface Path {
  readonly topic: string;
  readonly partition: number | undefined;
}

type Query = InferOutput<typeof TailQuery> &
  KeyQuery & {
    readonly offsets?: ReadonlyMap<number, number> | undefined;
  };

/** The offsets at which a client wants its tail (streaming read) to start. */
interface Wanted {
  readonly path: Path;
  /** The offset at which a client wants to start in a partition; negative: the first readable record; undefined: only future records. */
  readonly offsetOf: (partition: number) => number | undefined;
  /** Set if the start offsets come from a reconnect, and so follow the last record that the client has received. */
  readonly last?: EventId;
}

/** Where a tail starts. `isReplaced`: the client has come back to a topic that was deleted. */
type Start = TailStart & { readonly isReplaced?: boolean };

/** Only this status keeps `EventSource` from coming back (HTML Standard, 9.2.3). */
const nothingMore = (): Outcome => succeed(new Response(null, { status: 204 }));

async function tail(
  services: HttpServices,
  call: Call,
  path: Path,
  query: Query,
): Promise<Outcome> {
  const refusal = strictKeyRefusal(query, call.request.url);
  if (refusal !== undefined) return fail(refusal);
  return retryLater(call.request, await resultOf(() => open(services, call, path, query)));
}

async function open(
  services: HttpServices,
  call: Call,
  path: Path,
  query: Query,
): Promise<Outcome> {
  const { encoding } = query;
  const hasEnd = query.until !== undefined;
  const wantsEvents = call.request.headers.get("accept")?.includes(TYPES.events) === true;
  const wantsLines = formOf(call.request, ["lines"]) === "lines" || (hasEnd && !wantsEvents);
  if (encoding === "raw" && !wantsLines)
    return fail(invalidParameter("encoding", "raw", "needs Accept: application/x-ndjson"));
  const form: TailForm = !wantsLines ? "events" : encoding === "raw" ? "raw" : "lines";
  const last = resumedAt(call.request, query.last_event_id);
  if (hasEnd && form === "events" && last?.isEnd) return nothingMore();
  // A follower may lack the last records, or the whole topic.
  const isMissing = query.existing === true && services.liveBroker?.topic(path.topic) === undefined;
  const caughtUp =
    hasEnd || isMissing
      ? await services.broker.readBarrier(services.config.writeTimeoutMs)
      : undefined;
  if (caughtUp?.ok === false) return caughtUp;
  await services.pollScheduler.take(
    readerClassFor(services.liveBroker, path.topic, path.partition),
  );
  const hasStart = (query.offset ?? query.since ?? query.since_ms) !== undefined;
  const from = hasEnd && !hasStart ? { ...query, offset: -1 } : query;
  const start = await startOf(services, call, path, from);
  if (!start.ok) return start;
  const { topic, offsets, isReplaced } = start.value;
  if (topic === undefined && last?.isClosed) return nothingMore();
  if (topic === undefined && (hasEnd || query.existing)) return fail(noTopic(path.topic));
  // A stream of events says that it is closed before it stops, if its ids can tell that it has.
  const isBare = last !== undefined && last.tag === undefined && last.position !== FROM_FIRST;
  const knowsEnd = form !== "events" || isBare || last?.isClosed;
  if (knowsEnd && !hasEnd && !isReplaced && topic && hasEnded(topic, path.partition, offsets))
    return nothingMore();
  // It is told like a client that was connected at the deletion, and then comes back for the first record.
  if (isReplaced && form === "events") return succeed(endedReply(TOPIC_DELETED, FROM_FIRST));
  const crowded = services.longPolls.streamRefusalOf(call.grant.scope);
  if (crowded !== undefined) return fail(crowded);
  const headers = {
    ...EVENT_HEADERS,
    "content-type": TYPES[form],
    "ayder-log-id": services.broker.logId,
  };
  if (call.request.method === "HEAD") return succeed(new Response(null, { headers }));
  const request: TailRequest = {
    scope: call.grant.scope,
    name: path.topic,
    partition: path.partition,
    form,
    hasEnd,
    encoding: encoding === "b64" ? "b64" : "text",
    isStrict: query.strict,
    isExisting: query.existing,
    key: query.key,
    isHashed: query.key_partition,
    isRelative: !hasEnd && query.offset === undefined && last === undefined,
  };
  const source = new TailSource(services, request, start.value);
  const claim = claimOf(call, { topic: path.topic });
  return succeed(streamedReply(openStream(services, call.grant.scope, source, claim), { headers }));
}

/**
 * Finds the offsets at which a tail (streaming read) starts. If a client's id does not fit the topic, that may have been deleted
 * and created again, or the log restored. But this node may also lag, so it first confirms that it is up to date.
 */
async function startOf(
  services: HttpServices,
  call: Call,
  path: Path,
  query: Query,
): Promise<Result<Start, Refusal>> {
  const wanted = await wantedOf(services, call, path, query);
  if (!wanted.ok) return wanted;
  const start = findStart(services, call, wanted.value, query.strict, false);
  if (!start.ok || start.value !== "unsure") return start as Result<Start, Refusal>;
  const confirmed = await services.broker.readBarrier(services.config.writeTimeoutMs);
  if (!confirmed.ok) return confirmed;
  return findStart(services, call, wanted.value, query.strict, true) as Result<Start, Refusal>;
}

async function wantedOf(
  services: HttpServices,
  call: Call,
  path: Path,
  query: Query,
): Promise<Result<Wanted, Refusal>> {
  const last = resumedAt(call.request, query.last_event_id);
  if (last !== undefined) {
    const offsetOf = offsetsAfter(last.position, path);
    return offsetOf === undefined
      ? fail(invalidParameter(last.name, last.text, "must be the id of an event of this stream"))
      : succeed({ path, offsetOf, last });
  }
  const since = sinceOf(services, query);
  if (!since.ok) return since;
  const { offset, offsets } = query;
  const asked: Wanted = {
    path,
    // In a tail (streaming read) of a whole topic, offset 0 means the first readable record of each partition.
    offsetOf: (at) =>
      offsets?.get(at) ?? (path.partition === undefined && offset === 0 ? -1 : offset),
  };
  const found =
    since.value === undefined || readGate(services) !== undefined
      ? undefined
      : findReadable(services, call.grant, path.topic, path.partition ?? 0);
  const topic = found?.ok === true ? found.value : undefined;
  if (since.value === undefined || topic === undefined) return succeed(asked);
  const partitions = partitionsOf(topic, path.partition);
  const first = await outcomeOf(topic.offsetsSince(partitions, since.value));
  if (first.ok) return succeed({ ...asked, offsetOf: (at) => first.value[partitions.indexOf(at)] });
  // The offsets mean nothing in a new topic of the same name, which is read from its first record.
  return first.error.code === "topic_not_found" ? succeed({ ...asked, offsetOf: () => -1 }) : first;
}

/** The offsets at which a stream resumes after the position of an id; undefined if that is none of such a stream. */
function offsetsAfter(position: string, { partition }: Path): Wanted["offsetOf"] | undefined {
  if (position === FROM_FIRST) return () => 0;
  if (partition !== undefined)
    return /^\d{1,15}$/.test(position) ? () => Number(position) + 1 : undefined;
  const offsets = offsetsIn(position);
  // Partitions that were added after the client's last event are read from their first record on.
  return offsets && ((at) => offsets.get(at) ?? 0);
}

/** Checks the requested start offsets of a tail (streaming read) against the offset range of each partition. */
function findStart(
  services: HttpServices,
  call: Call,
  { path, offsetOf, last }: Wanted,
  isStrict: boolean | undefined,
  isSure: boolean,
): Result<Start | "unsure", Refusal> {
  const gate = readGate(services) ?? services.broker.staleGate();
  if (gate !== undefined) return fail(gate);
  const found = findReadable(services, call.grant, path.topic, path.partition ?? 0);
  if (!found.ok) return found;
  const topic = found.value;
  const isNamed = last?.tag !== undefined;
  const isOtherLog =
    isNamed && last.tag !== tagOf(services.broker, subjectOf(path.topic, path.partition));
  if (isOtherLog || (isNamed && last.topicId !== topic?.id)) {
    if (!isSure) return succeed("unsure");
    if (isOtherLog && isStrict !== false)
      return fail(
        otherOrigin(last.position, "Name an offset or a time, or read all again with strict=0"),
      );
    return succeed({ ...fromFirst(topic, path), isReplaced: !isOtherLog });
  }
  if (topic === undefined) return succeed(last && !isSure ? "unsure" : fromFirst(topic, path));
  const ranges = partitionsOf(topic, path.partition).map((partition) => {
    const { startOffset, nextOffset } = topic.partition(partition);
    return {
      partition,
      startOffset,
      end: topic.writtenOffset(partition),
      wanted: offsetOf(partition) ?? nextOffset,
    };
  });
  if (last && ranges.some(({ wanted, end }) => wanted > end))
    return succeed(isSure ? fromFirst(topic, path) : "unsure");
  for (const { partition, wanted: offset, startOffset } of ranges) {
    // In a bare id, 0 stands for the first record that is left.
    if (offset < 0 || offset >= startOffset || (last && !isNamed && offset === 0)) continue;
    const start = { topicId: topic.id, partition, offset };
    if (isStrict ?? ((offset === 0 && !isNamed) || mayHaveLost(services.broker, start)))
      return fail(services.lostReaders.refuse(start, startOffset));
  }
  const offsets = ranges.map(({ wanted, startOffset }) => Math.max(wanted, startOffset));
  return succeed({ topic, offsets });
}

const fromFirst = (topic: PinnedTopic | undefined, { partition }: Path): TailStart => ({
  topic,
  offsets: topic ? partitionsOf(topic, partition).map((at) => topic.partition(at).startOffset) : [],
});

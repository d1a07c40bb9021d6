// Fetch: waits for records, and returns them as batches that begin at the offsets asked for.
//
// `partitionsOf` takes these steps:
//
// 1. A fetch of many partitions first tries `quietReplies`, which answers cheaply if nothing arrives.
// 2. It waits for `minBytes` or the timeout. Topics are looked up again after each wait.
// 3. Before an error that makes a consumer reset its offset, a majority must confirm this leader.
// 4. It reads one page. It waits for the bucket (a cold read) only while the page is empty. If the
//    time runs out, the connection's next identical fetch takes those reads over.

import { limits } from "../../base/config/mod.ts";
import { ColdPartitions, type PinnedTopic, readerClassOf, waitMsOf } from "../serving/mod.ts";
import { api, type Call, type ConnectionCall } from "./api.ts";
import type { HoleForm } from "./batches/batch-writer.ts";
import { CODE, codeOf } from "./codes.ts";
import { leaderEpochOf, NO_EPOCH } from "./epochs.ts";
import { afterKnownHole, withKnownHole } from "./fetch-holes.ts";
import { PARTITION, type PartitionReply, readPage } from "./fetch-page.ts";
import { quietReplies } from "./fetch-quiet.ts";
import { isFound, type Wanted, waitForBytes } from "./fetch-wait.ts";
import { confirmLead, failed, type Located, NamedTopic } from "./locate.ts";
import { holeFormOf } from "./markers.ts";
import { Pace } from "./steps.ts";
import * as tuning from "./tuning.ts";
import {
  int8,
  int16,
  int32,
  int64,
  list,
  listOf,
  since,
  string,
  struct,
  until,
  uuid,
  type ValueOf,
  withDefault,
} from "./wire/fields.ts";

const NAME_OR_ID = { name: until(12, string), id: since(13, uuid) };

const REQUEST = struct({
  replicaId: until(14, int32),
  waitMs: int32,
  minBytes: int32,
  maxBytes: int32,
  isolation: int8,
  sessionId: since(7, int32),
  sessionEpoch: since(7, withDefault(-1, int32)),
  topics: listOf({
    ...NAME_OR_ID,
    partitions: listOf({
      index: int32,
      leaderEpoch: since(9, withDefault(-1, int32)),
      offset: int64,
      lastEpoch: since(12, withDefault(-1, int32)),
      startOffset: since(5, int64),
      maxBytes: int32,
    }),
  }),
  forgotten: since(7, listOf({ ...NAME_OR_ID, partitions: list(int32) })),
  rack: since(11, string),
});

/** What a Fetch keeps of its request. */
type Request = Pick<
  ValueOf<typeof REQUEST>,
  "waitMs" | "minBytes" | "maxBytes" | "isolation" | "topics"
>;

/** The first version that names topics by their ids. */
const BY_ID = 13;

/** The cold reads that a connection's last fetch has left running, and the places that it has asked for. */
const unfinished = new WeakMap<AbortSignal, { places: string; cold: ColdPartitions }>();

type Asked = Request["topics"][number]["partitions"][number];

function wantedOf(signal: AbortSignal, at: Located, asked: Asked, holeForm: HoleForm): Wanted {
  const { index, offset: askedOffset, maxBytes } = asked;
  const { error, topic, startOffset, nextOffset, writtenOffset, bytes } = at;
  const isOutside =
    error === CODE.none && (askedOffset < startOffset || askedOffset > writtenOffset);
  const offset =
    topic === undefined || holeForm === "marker"
      ? askedOffset
      : afterKnownHole(signal, topic.id, index, askedOffset);
  return {
    error: isOutside ? CODE.offsetOutOfRange : error,
    topic,
    startOffset,
    nextOffset,
    writtenOffset,
    bytes,
    index,
    askedOffset,
    offset,
    maxBytes,
    count: topic !== undefined && offset < nextOffset ? topic.recordCount(index, offset) : 0,
    holeForm,
  };
}

/** Returns a function that finds a request's topics anew, and remembers in `first` those that it has found first. */
const finderOf =
  (call: Call, { topics }: Request, first: (PinnedTopic | undefined)[]) =>
  (): NamedTopic[] =>
    topics.map(({ name, id }, i) => {
      const named = new NamedTopic(call, call.version >= BY_ID ? id : name);
      first[i] ??= named.pinned;
      return named;
    });

/** Returns a function that finds a request's partitions anew. A topic that is created again during the request is not its topic. */
function partitionFinder(
  call: Call,
  request: Request,
  first: (PinnedTopic | undefined)[],
): () => Wanted[] {
  const { topics, isolation } = request;
  const find = finderOf(call, request, first);
  return () => {
    const { signal } = call;
    const holeForm = holeFormOf(call, isolation);
    const wanted: Wanted[] = [];
    for (const [i, named] of find().entries()) {
      const refusal = first[i]?.refusal;
      for (const asked of topics[i]?.partitions ?? []) {
        const at = named.locate(asked.index, asked.leaderEpoch);
        const isReplaced = refusal !== undefined && at.topic !== undefined;
        wanted.push(wantedOf(signal, isReplaced ? failed(codeOf(refusal)) : at, asked, holeForm));
      }
    }
    return wanted;
  };
}

/**
 * Whether the client knows a later leader than this node, which believes that it leads. If a majority confirms this node, the
 * client's epoch is from a log that a restore has replaced. It is served then, or it would wait for that epoch for ever.
 */
function knowsLaterLeader({ broker }: Call, { topics }: Request): boolean {
  const present = leaderEpochOf(broker);
  if (present === NO_EPOCH || broker.leaderGate() !== undefined) return false;
  return topics.some(({ partitions }) => partitions.some((one) => one.leaderEpoch > present));
}

function keptBytesOf({ topics }: Request): number {
  const { request, topic, partition } = tuning.FETCH_KEPT_BYTES;
  let bytes: number = request;
  for (const { name, partitions } of topics)
    bytes += topic + 2 * name.length + partition * partitions.length;
  return bytes;
}

async function partitionsOf(call: ConnectionCall, request: Request): Promise<PartitionReply[]> {
  const waitMsMax = waitMsOf(call.grant, limits.LONG_POLL_MS_MAX);
  const untilMs = performance.now() + Math.min(request.waitMs, waitMsMax);
  const readerClass = readerClassOf(
    request.topics.reduce((sum, { partitions }) => sum + partitions.length, 0),
  );
  const wait = {
    minBytes: request.minBytes,
    untilMs,
    keptBytes: keptBytesOf(request),
    readerClass,
  };
  const first: (PinnedTopic | undefined)[] = [];
  if (readerClass === "wide") {
    const find = finderOf(call, request, first);
    const findSame = () => find().map((named, i) => (first[i]?.refusal ? undefined : named));
    const quiet = await quietReplies(call, request.topics, findSame, wait);
    if (quiet !== undefined) {
      unfinished.delete(call.signal);
      return quiet;
    }
  }
  const findPartitions = partitionFinder(call, request, first);
  if (knowsLaterLeader(call, request) && !(await confirmLead(call)))
    return findPartitions().map(({ index }) => ({ index, error: CODE.unknownLeaderEpoch }));
  let wanted = await waitForBytes(call, findPartitions, wait);
  // These errors make a consumer reset its offset, so a deposed leader must not give them.
  const resets: readonly number[] = [CODE.offsetOutOfRange, CODE.unknownTopicOrPartition];
  if (wanted.some(({ error }) => resets.includes(error))) {
    const isLeading = await confirmLead(call);
    wanted = findPartitions();
    if (!isLeading) return wanted.map(({ index }) => ({ index, error: CODE.notLeader }));
  }
  if (wanted.length > tuning.STEP_POSITIONS) await new Pace().rest();
  // The same fetch again takes over the cold reads of the last one, so that it gets their records or errors however slow they are.
  const last = unfinished.get(call.signal);
  unfinished.delete(call.signal);
  const cold =
    last !== undefined && last.places === placesOf(wanted) ? last.cold : new ColdPartitions();
  // A reply waits for the bucket only while it has nothing else to say.
  for (;;) {
    const read = wanted;
    const replies = await readPage(call, request.maxBytes, read, cold);
    const finished = (): PartitionReply[] =>
      replies.map((reply, i) => withKnownHole(call, read[i] as Wanted, reply));
    const isEmpty = replies.every(({ error, records }) => error === CODE.none && !records?.length);
    if (!isEmpty || !cold.isExpecting || call.signal.aborted) return finished();
    // A client that gives no wait time asks for the records that exist.
    const leftMs = request.waitMs > 0 ? untilMs - performance.now() : Infinity;
    if (leftMs <= 0) {
      unfinished.set(call.signal, { places: placesOf(wanted), cold });
      return finished();
    }
    const ends = wanted.filter(isFound).filter((one) => one.offset >= one.nextOffset);
    // Others must not wait for its memory while it waits for the bucket.
    if (readerClass === "wide") call.keep(wait.keptBytes);
    await cold.next(
      ends.map(({ topic, index, offset }) => ({ topic, partition: index, offset })),
      leftMs === Infinity ? undefined : (wake) => call.serving.alarms.after(leftMs, wake),
    );
    wanted = findPartitions();
    // The next fetch gets such an error, once the lead is confirmed.
    if (!wanted.every(isFound)) return finished();
  }
}

const placesOf = (wanted: readonly Wanted[]): string =>
  wanted
    .map(({ topic, index, offset }) => `${topic?.id} ${index} ${offset}`)
    .sort()
    .join();

const rankOf = ({ error }: PartitionReply): number =>
  error === CODE.unknownTopicOrPartition ? 2 : Number(error === CODE.unknownTopicId);

/** Kafka's order: unknown topics follow the others, and unknown partitions come last. Neighbours of one topic share an entry. */
function ordered(topics: readonly { id: Uint8Array; partitions: PartitionReply[] }[]) {
  if (topics.every(({ partitions }) => partitions.every((reply) => rankOf(reply) === 0)))
    return topics.filter(({ partitions }) => partitions.length > 0);
  const entries: (typeof topics)[number][] = [];
  for (const rank of [0, 1, 2])
    for (const { id, partitions } of topics)
      for (const reply of partitions) {
        if (rankOf(reply) !== rank) continue;
        if (entries.at(-1)?.id !== id) entries.push({ id, partitions: [] });
        entries.at(-1)?.partitions.push(reply);
      }
  return entries;
}

const withOwnId = (one: Request["topics"][number]) => ({ ...one, id: one.id.slice() });

async function replyTo(call: ConnectionCall, request: Request) {
  const replies = await partitionsOf(call, request);
  let next = 0;
  const topics = request.topics.map(({ name, id, partitions }) => {
    next += partitions.length;
    return { name, id, partitions: replies.slice(next - partitions.length, next) };
  });
  return { throttleMs: call.throttleMs, topics: call.version >= BY_ID ? ordered(topics) : topics };
}

/** Reads records. The node keeps no fetch sessions, so every request names all its partitions. */
export const FETCH = api({
  name: "Fetch",
  key: 1,
  versions: [4, 17],
  flexibleFrom: 12,
  request: REQUEST,
  reply: struct({
    throttleMs: int32,
    error: since(7, int16),
    sessionId: since(7, int32),
    topics: listOf({ ...NAME_OR_ID, partitions: list(PARTITION) }),
  }),
  handle: (
    { sessionId, sessionEpoch, waitMs, minBytes, maxBytes, isolation, topics },
    call: ConnectionCall,
  ) => {
    if (sessionId !== 0 && sessionEpoch > 0) return { error: CODE.fetchSessionIdNotFound };
    // An id is a view of the connection's input, which must not stay in memory during the wait.
    const asked = call.version >= BY_ID ? topics.map(withOwnId) : topics;
    return replyTo(call, { waitMs, minBytes, maxBytes, isolation, topics: asked });
  },
});

// Fetch: waits for records, and returns them as batches that begin at the offsets asked for.

import { limits } from "../config/mod.ts";
import { DamagedRecords } from "../lib/fatal.ts";
import { ColdPartitions, type Held, type HeldTopic, Overtaken } from "../serving/mod.ts";
import { api, type Call, type ConnectionCall } from "./api.ts";
import { BatchWriter } from "./batches/batch-writer.ts";
import { compressBatches } from "./batches/compress.ts";
import { buffers } from "./buffers.ts";
import { CODE, codeOf } from "./codes.ts";
import { servedCodecs } from "./compression.ts";
import { leaderEpochOf, NO_EPOCH, stampEpoch } from "./epochs.ts";
import { type Found, isFound, type Wanted, waitForBytes } from "./fetch-wait.ts";
import { confirmLead, failed, locate } from "./locate.ts";
import { scanRecords } from "./scan.ts";
import { Pace } from "./steps.ts";
import * as tuning from "./tuning.ts";
import {
  type Given,
  int8,
  int16,
  int32,
  int64,
  lentBytes,
  list,
  listOf,
  nullable,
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

const PARTITION = struct({
  index: int32,
  error: int16,
  endOffset: withDefault(-1, int64),
  stableOffset: withDefault(-1, int64),
  startOffset: since(5, withDefault(-1, int64)),
  aborted: nullable(listOf({ producerId: int64, firstOffset: int64 })),
  preferredReplica: since(11, withDefault(-1, int32)),
  records: withDefault(new Uint8Array(0), nullable(lentBytes)),
});

/** What a Fetch keeps of its request. */
type Request = Pick<ValueOf<typeof REQUEST>, "waitMs" | "minBytes" | "maxBytes" | "topics">;
type PartitionReply = Given<ValueOf<typeof PARTITION>>;

/** A reply may take one of this many shares of the free memory for replies. */
const FREE_SHARES = 8;
/** About the bytes by which a record is larger in a batch than in the log. */
const RECORD_GROWTH_BYTES = 4;

/** The first version that names topics by their ids. */
const BY_ID = 13;

/** The cold reads that a connection's last fetch has left running, and the places that it has asked for. */
const unfinished = new WeakMap<AbortSignal, { places: string; cold: ColdPartitions }>();

const wantedOf = (call: Call, { topics }: Request): Wanted[] =>
  topics.flatMap(({ name, id, partitions }) =>
    partitions.map(({ index, leaderEpoch, offset, maxBytes }) => {
      const { error, topic, startOffset, nextOffset, writtenOffset, bytes } = locate(
        call,
        call.version >= BY_ID ? id : name,
        index,
        leaderEpoch,
      );
      const isOutside = error === CODE.none && (offset < startOffset || offset > writtenOffset);
      const code = isOutside ? CODE.offsetOutOfRange : error;
      const count = topic?.recordCount(index, offset) ?? 0;
      return {
        error: code,
        topic,
        startOffset,
        nextOffset,
        writtenOffset,
        bytes,
        index,
        offset,
        maxBytes,
        count,
      };
    }),
  );

/** Returns a function that finds a request's partitions anew. A topic that is created again during the request is not its topic. */
function lookFor(call: Call, request: Request): () => Wanted[] {
  const first: (HeldTopic | undefined)[] = [];
  return () =>
    wantedOf(call, request).map((one, i) => {
      first[i] ??= one.topic?.id === first[i - 1]?.id ? first[i - 1] : one.topic;
      const refusal = one.topic && first[i]?.refusal;
      return refusal === undefined ? one : { ...one, ...failed(codeOf(refusal)), count: 0 };
    });
}

/** About how many bytes a partition has from the wanted offset on. */
const bytesAhead = ({ count, startOffset, nextOffset, bytes }: Wanted): number =>
  count === 0 ? 0 : count * (bytes / (nextOffset - startOffset) + RECORD_GROWTH_BYTES);

/** The records of one reply, within its limit and the node's memory for replies. */
class Page {
  readonly #call: ConnectionCall;
  readonly #bytesMax: number;
  readonly #held: Held;
  readonly #cold: ColdPartitions;
  #bytes = 0;
  /** Its bytes before compression. */
  #plainBytes = 0;

  constructor(call: ConnectionCall, bytesMax: number, cold: ColdPartitions) {
    this.#call = call;
    this.#cold = cold;
    const { replyMemory } = call.serving;
    const { scope } = call.grant;
    // Replies get smaller as memory gets scarce, so that a few clients that do not read cannot take all of it.
    const share = Math.max(limits.CONSUME_STEP_BYTES, replyMemory.freeFor(scope) / FREE_SHARES);
    this.#bytesMax = Math.min(bytesMax, limits.CONSUME_BYTES_MAX, Math.floor(share));
    this.#held = replyMemory.hold(scope, 0, () => this.release());
  }

  /** The connection counts what it cannot send at once. */
  release(): void {
    this.#held.release();
  }

  /**
   * Reads a partition. The client's limits count compressed bytes, which are known only afterwards. So each round reads what
   * would fit uncompressed, and rounds follow until half of the room is used.
   * @param plainBytesMax No further round begins after this many bytes before compression.
   */
  async read(wanted: Found, plainBytesMax: number): Promise<PartitionReply> {
    if (this.#cold.isWaiting(wanted.topic, wanted.index, wanted.offset))
      return withoutRecords(wanted);
    const enough = this.#bytes + Math.min(wanted.maxBytes, this.#bytesMax - this.#bytes) / 2;
    const plainEnough = this.#plainBytes + plainBytesMax;
    const first = await this.#round(wanted);
    const parts = [first.records];
    for (let { rest } = first; rest && this.#bytes < enough && this.#plainBytes < plainEnough; ) {
      if (!this.hasRoom) break;
      // The next fetch gets the error of a later round.
      const round = await this.#round(rest);
      parts.push(round.records);
      rest = round.rest;
    }
    const records = parts.length === 1 ? first.records : Buffer.concat(parts);
    stampEpoch(records, leaderEpochOf(this.#call.broker));
    return { ...withoutRecords(wanted), error: first.error, records };
  }

  /** `rest` is what is still wanted, if compression has left room for it. */
  async #round(wanted: Found): Promise<{ error: number; records: Uint8Array; rest?: Found }> {
    const { broker, serving } = this.#call;
    const { topic, index, offset, nextOffset } = wanted;
    const before = this.#bytes;
    const bytesMax = Math.min(wanted.maxBytes, this.#bytesMax - before);
    const capacity = Math.max(0, Math.min(bytesMax, Math.ceil(1.1 * bytesAhead(wanted)) + 256));
    const { isAppendTime } = broker.topicSettings(topic.id);
    const writer = new BatchWriter(isAppendTime, capacity, servedCodecs(this.#call, topic.id));
    const traffic = serving.traffic.of(topic.id);
    // The first record of a reply is sent whatever its size, so that a client always gets on.
    const isFirst = (): boolean => before + writer.length === 0;
    let error: number = CODE.none;
    let next = offset;
    this.#held.add(capacity);
    try {
      const reached = await scanRecords(this.#call, {
        topic,
        partition: index,
        from: offset,
        to: nextOffset,
        cold: this.#cold,
        visit: (cursor) => {
          if (!writer.add(cursor, isFirst() ? Infinity : bytesMax)) return false;
          next = cursor.offset + 1;
          traffic.recordsOut += 1;
          traffic.bytesOut += cursor.valueEnd - cursor.valueStart;
          return true;
        },
        bytesWanted: () => {
          const left = bytesMax - writer.length;
          return Math.max(isFirst() ? 1 : 0, left > tuning.FETCH_SLACK_SHARE * bytesMax ? left : 0);
        },
      });
      // Before the end, the next record moves a consumer past a hole.
      if (reached === nextOffset) {
        writer.passHole(offset, reached, isFirst() ? Infinity : bytesMax);
        next = reached;
      }
    } catch (failure) {
      if (!(failure instanceof DamagedRecords || failure instanceof Overtaken)) throw failure;
      if (writer.length === 0)
        error = failure instanceof Overtaken ? codeOf(failure.refusal) : CODE.storageError;
    }
    this.#held.add(Math.max(0, writer.length - capacity));
    const plain = writer.finish();
    const records = writer.hasCodecs ? await this.#compress(plain, capacity) : plain;
    this.#plainBytes += plain.length;
    this.#bytes += records.length;
    if (records.length === plain.length || next === nextOffset) return { error, records };
    const maxBytes = wanted.maxBytes - records.length;
    const count = Math.min(wanted.count, nextOffset - next);
    return { error, records, rest: { ...wanted, offset: next, maxBytes, count } };
  }

  /** Compresses batches, and counts the result in place of their buffer. */
  async #compress(plain: Uint8Array, capacity: number): Promise<Uint8Array> {
    this.#held.add(plain.length);
    const records = await compressBatches(plain);
    buffers.giveBack(plain);
    const { compression } = this.#call.stats;
    compression.inputBytes += plain.length;
    compression.outputBytes += records.length;
    this.#held.taken(Math.max(capacity, plain.length) + plain.length - records.length);
    return records;
  }

  /** Whether another partition's records may be read. */
  get hasRoom(): boolean {
    const left = Math.min(
      this.#bytesMax - this.#bytes,
      limits.CONSUME_BYTES_MAX - this.#plainBytes,
    );
    return (
      this.#bytes === 0 ||
      (left > 0 && this.#call.serving.replyMemory.hasRoom(this.#call.grant.scope))
    );
  }
}

const withoutRecords = ({
  index,
  error,
  startOffset,
  nextOffset,
  writtenOffset,
}: Wanted): PartitionReply => ({
  index,
  error,
  startOffset,
  endOffset: writtenOffset,
  stableOffset: nextOffset,
});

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
  const untilMs = performance.now() + Math.min(request.waitMs, limits.LONG_POLL_MS_MAX);
  const look = lookFor(call, request);
  if (knowsLaterLeader(call, request) && !(await confirmLead(call)))
    return look().map(({ index }) => ({ index, error: CODE.unknownLeaderEpoch }));
  let wanted = await waitForBytes(call, look, request.minBytes, untilMs, keptBytesOf(request));
  // These errors make a consumer reset its offset, so a deposed leader must not give them.
  const resets: readonly number[] = [CODE.offsetOutOfRange, CODE.unknownTopicOrPartition];
  if (wanted.some(({ error }) => resets.includes(error))) {
    const isLeading = await confirmLead(call);
    wanted = look();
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
    const replies = await readPage(call, request, wanted, cold);
    const isEmpty = replies.every(({ error, records }) => error === CODE.none && !records?.length);
    if (!isEmpty || !cold.isExpecting || call.signal.aborted) return replies;
    // A client that gives no wait time asks for the records that exist.
    const leftMs = request.waitMs > 0 ? untilMs - performance.now() : Infinity;
    if (leftMs <= 0) {
      unfinished.set(call.signal, { places: placesOf(wanted), cold });
      return replies;
    }
    const ends = wanted.filter(isFound).filter((one) => one.offset >= one.nextOffset);
    await cold.next(
      ends.map(({ topic, index, offset }) => ({ topic, partition: index, offset })),
      leftMs === Infinity ? undefined : (wake) => call.serving.alarms.after(leftMs, wake),
    );
    wanted = look();
    // The next fetch gets such an error, once the lead is confirmed.
    if (!wanted.every(isFound)) return replies;
  }
}

const placesOf = (wanted: readonly Wanted[]): string =>
  wanted
    .map(({ topic, index, offset }) => `${topic?.id} ${index} ${offset}`)
    .sort()
    .join();

const hasRecords = (one: Wanted): one is Found => isFound(one) && one.offset < one.nextOffset;

async function readPage(
  call: ConnectionCall,
  request: Request,
  wanted: readonly Wanted[],
  cold: ColdPartitions,
): Promise<PartitionReply[]> {
  const readable = wanted.filter(hasRecords).length;
  if (readable === 0) return wanted.map(withoutRecords);
  // Nothing may come between this check and the first reservation, or all who have waited would take the same room.
  const { replyMemory } = call.serving;
  const { scope } = call.grant;
  while (!replyMemory.hasRoom(scope) && !call.signal.aborted) await replyMemory.room(scope);
  const page = new Page(call, request.maxBytes, cold);
  const replies: PartitionReply[] = [];
  const share = limits.CONSUME_BYTES_MAX / readable / 2;
  try {
    for (const one of wanted)
      replies.push(
        hasRecords(one) && page.hasRoom ? await page.read(one, share) : withoutRecords(one),
      );
  } finally {
    page.release();
  }
  return replies;
}

const rankOf = ({ error }: PartitionReply): number =>
  error === CODE.unknownTopicOrPartition ? 2 : Number(error === CODE.unknownTopicId);

/** Kafka's order: unknown topics follow the others, and unknown partitions come last. Neighbours of one topic share an entry. */
function ordered(topics: readonly { id: Uint8Array; partitions: PartitionReply[] }[]) {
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
    { sessionId, sessionEpoch, waitMs, minBytes, maxBytes, topics },
    call: ConnectionCall,
  ) => {
    if (sessionId !== 0 && sessionEpoch > 0) return { error: CODE.fetchSessionIdNotFound };
    // An id is a view of the connection's input, which must not stay in memory during the wait.
    const asked = call.version >= BY_ID ? topics.map(withOwnId) : topics;
    return replyTo(call, { waitMs, minBytes, maxBytes, topics: asked });
  },
});

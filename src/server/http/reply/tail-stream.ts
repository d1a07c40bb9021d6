// The source of a tail: reads the records of one or all partitions of a topic, a chunk at a time, for a feed (`feed.ts`).
//
// Its position is the next offset of each partition. Each call of `next` checks that the stream may go on, finds the partitions
// that have records, and reads one chunk from them (`tail-chunk.ts` writes it). For a topic whose two partitions end at 5 and 8:
//
//   offsets   `next` returns                          the id that resumes after it
//   [3, 8]    records 3 and 4 of partition 0          0:5,1:8, and the topic's origin
//   [5, 8]    undefined: the feed waits for a record
//   [5, 8]    the end `closed`, once the topic is closed
//
// A *part* is an index in the offsets. In a tail of a topic it equals the partition; a tail of one partition has only part 0.
// The *origin* in an id names the log and the topic, so that a client cannot resume in another one (`event-ids.ts`).

import { limits } from "../../../base/config/mod.ts";
import { assert } from "../../../base/lib/assert.ts";
import { DamagedRecords } from "../../../base/lib/fatal.ts";
import { ColdFailure } from "../../../base/model/cold-reads.ts";
import type { ErrorCode, Refusal } from "../../../base/model/errors.ts";
import type { Scope } from "../../../base/model/scopes.ts";
import {
  ColdPartitions,
  holdTopic,
  mayHaveLost,
  outcomeOf,
  type PinnedSet,
  type PinnedTopic,
  partitionsOf,
  type ReaderClass,
  readerClassOf,
  readGate,
  recordsGate,
  SLIGHT_BYTES,
  WaitingLine,
} from "../../serving/mod.ts";
import { CLOSED_MARK, END_MARK, originOf } from "../event-ids.ts";
import type { HttpServices } from "../services.ts";
import { commentAt, endAt } from "./event-stream.ts";
import { type NextChunk, StreamEnd, type StreamSource } from "./stream-source.ts";
import { hasLongIds, offsetsText, TailChunk, type TailShape } from "./tail-chunk.ts";

/** The parameters of a tail (streaming read): the topic and partition to follow, and the output format. */
export interface TailRequest extends TailShape {
  readonly scope: Scope;
  readonly name: string;
  /** Whether the stream ends with the records that are last when it begins. */
  readonly hasEnd: boolean;
  /** True: any deleted offset ends the stream. False: none does. Undefined: only a lost record does. */
  readonly isStrict: boolean | undefined;
  /** Set if the same request would start elsewhere later, because it names no offset. */
  readonly isRelative: boolean;
  /**
   * Whether the topic must exist, as for the reader of one conversation. Lines have no event for their end, so without `hasEnd` this reader takes a
   * complete reply to mean that the topic is closed. If the stream ends for another reason, its connection is cut instead.
   */
  readonly isExisting?: boolean | undefined;
  /** Whether a tail of the topic looks for its key only in the partition to which that hashes. */
  readonly isHashed?: boolean | undefined;
}

/** The topic and offsets at which a tail (streaming read) starts. */
export interface TailStart {
  /** The topic whose records are streamed. Undefined: the topic does not exist yet, and will be read from its first record on. */
  readonly topic: PinnedTopic | undefined;
  /** The first offset to stream from each partition. */
  readonly offsets: readonly number[];
}

/** The limits of a read of one partition. What does not fit the chunk is read again for the next. */
const READ_OF_ONE = { maxRecords: limits.TAIL_RECORDS_MAX, maxBytes: limits.TAIL_PIECE_BYTES };
/** Those of a read of several. Records grow as JSON, so these are lower: otherwise the first partitions would fill the chunk. */
const READ_OF_MANY = {
  maxRecords: limits.TAIL_PIECE_BYTES / 256,
  maxBytes: limits.TAIL_PIECE_BYTES / 2,
};

/** The first bytes and the keep-alive of a stream of lines. */
const EMPTY_LINE = Uint8Array.of(10);

/** The reason with which a tail with an end has reached it. */
const COMPLETE = "complete";
/** The reason with which a tail has sent the last record of a closed topic. */
const CLOSED = "closed";
/** The reason with which a stream ends whose topic is gone, even if another has its name now. */
export const TOPIC_DELETED = "topic_deleted";
/** The event id that resumes at the first record of every partition. */
export const FROM_FIRST = "-1";

/** What a tail reads, for the origin of its ids. */
export const subjectOf = (name: string, partition: number | undefined): string =>
  `tail ${name} ${partition}`;

/** Whether a topic is closed, and has nothing at or after the offsets of a tail. */
export const hasEnded = (
  topic: PinnedTopic,
  partition: number | undefined,
  offsets: readonly number[],
): boolean =>
  topic.isClosed &&
  offsets.every((offset, part) => offset >= topic.partition(partition ?? part).nextOffset);

/** The reason with which a stream ends when its topic cannot be read any more. */
const reasonOf = ({ code }: Refusal): string =>
  code === "topic_not_found" ? TOPIC_DELETED : code === "not_ready" ? code : "not_leader";

/** Produces the stream for the clients that tail a topic or one of its partitions. */
export class TailSource implements StreamSource {
  readonly #services: HttpServices;
  readonly #request: TailRequest;
  /** The topic whose records are streamed; undefined until the topic exists. */
  #topic: PinnedTopic | undefined;
  /** The next offset to stream from each partition. */
  #offsets: number[];
  /** The offset of each partition at which the stream stops, if it has an end. */
  readonly #ends: readonly number[] | undefined;
  /** Index in `#offsets` of the partition that the next piece begins with. */
  #turn = 0;
  /** The parts that had records, but got none into a chunk. */
  readonly #line = new WaitingLine();
  /** Counts the reads of several partitions, for `#chosen`. */
  #reads = 0;
  /** Whether the last read has found few records of the key. The next one is then large, and in the order of the log. */
  #isSearching = false;
  /** The partitions whose next records must first be loaded from the bucket. */
  readonly #cold = new ColdPartitions();
  /** Whether an offset was past the end of its partition, when the topic could last be asked. */
  #isPastEnd = false;
  /** Whether the last call of `next` found nothing. The next call then follows a wake-up, and has already waited for a turn. */
  #wasAtEnd = false;
  /** The origin that follows the position in an id, as of when the topic could last be asked. */
  #origin = "";
  /** The last chunk, until it is counted as traffic. */
  #chunk: TailChunk | undefined;

  constructor(services: HttpServices, request: TailRequest, { topic, offsets }: TailStart) {
    this.#services = services;
    this.#request = request;
    this.#topic = topic;
    this.#offsets = [...offsets];
    this.#ends = request.hasEnd
      ? offsets.map((_, part) => topic?.partition(this.#partitionOf(part)).nextOffset ?? 0)
      : undefined;
    this.#askTopic();
  }

  get hello(): Uint8Array | undefined {
    if (this.#request.form === "events") return commentAt("open", this.#makeId());
    return this.#request.hasEnd ? undefined : EMPTY_LINE;
  }

  get startsWithHello(): boolean {
    const { form, isRelative, key } = this.#request;
    // These clients need an id before any record. A relative start would move if they asked again. The first record of a key
    // may be far away. And with many partitions, only the end of a chunk has an id.
    return form === "events" && (isRelative || key !== undefined || hasLongIds(this.#offsets));
  }

  /** Remembers what an id needs from the topic. The last id of a stream is made when the topic may no longer answer. */
  #askTopic(): void {
    const topic = this.#topic;
    if (topic === undefined || topic.refusal !== undefined) return;
    this.#noteOrigin(topic);
    this.#isPastEnd = this.#offsets.some(
      (offset, part) => offset > topic.writtenOffset(this.#partitionOf(part)),
    );
  }

  /** Makes the event id that resumes the stream where it is now. Undefined if an offset is beyond the end of its partition: a
   * client that resumes with such an id is taken to come from a deleted topic of this name. */
  #makeId(): string | undefined {
    const topic = this.#topic;
    if (topic === undefined) return FROM_FIRST;
    this.#askTopic();
    if (this.#isPastEnd || topic.refusal?.code === "topic_not_found") return undefined;
    const { partition } = this.#request;
    // The id of a topic lists next offsets. That of a single partition is the offset of the last record that was sent.
    const position =
      partition === undefined ? offsetsText(this.#offsets) : (this.#offsets[0] ?? 0) - 1;
    return `${position}${this.#origin}`;
  }

  #noteOrigin(topic: PinnedTopic): void {
    this.#origin ||= originOf(
      topic.broker,
      subjectOf(topic.name, this.#request.partition),
      topic.id,
    );
  }

  get place(): string | undefined {
    const { name, partition, form, encoding, isStrict, hasEnd, key, isHashed, isExisting } =
      this.#request;
    const topic = this.#topic;
    if (hasEnd || !this.#cold.isEmpty || topic?.refusal !== undefined) return undefined;
    return `tail ${form} ${encoding} ${isStrict} ${isExisting} ${key?.toHex()} ${isHashed} ${partition} ${this.#offsets} ${topic?.id} ${name}`;
  }

  fork(): TailSource {
    assert(this.#ends === undefined, "A tail with an end must not be shared");
    const start = { topic: this.#topic, offsets: this.#offsets };
    const fork = new TailSource(this.#services, this.#request, start);
    fork.#isPastEnd = this.#isPastEnd;
    fork.#origin = this.#origin;
    return fork;
  }

  delivered(clients: number): void {
    const topic = this.#topic;
    const chunk = this.#chunk;
    this.#chunk = undefined;
    if (topic === undefined || chunk === undefined) return;
    const traffic = this.#services.traffic.of(topic.id);
    traffic.recordsOut += clients * chunk.records;
    traffic.bytesOut += clients * chunk.valueBytes;
  }

  get readerClass(): ReaderClass {
    return readerClassOf(this.#offsets.length);
  }

  get keepAliveMs(): number {
    return this.#request.form === "events" ? limits.TAIL_KEEP_ALIVE_MS : limits.LINES_KEEP_ALIVE_MS;
  }

  keepAlive(): Uint8Array {
    return this.#request.form === "events" ? commentAt("alive", this.#makeId()) : EMPTY_LINE;
  }

  cutOff(): void {
    const { name: topic, partition } = this.#request;
    this.#services.logger.info("tail_cut_off", { topic, partition });
  }

  async next(): Promise<NextChunk> {
    const piece = await outcomeOf(this.#next());
    return piece.ok ? piece.value : this.end(reasonOf(piece.error));
  }

  async #next(): Promise<NextChunk> {
    const reason = this.#isComplete ? COMPLETE : this.#followTopic();
    if (reason !== undefined) return this.end(reason);
    const topic = this.#topic;
    const next = topic && this.#services.reading.count(() => this.#skipToReadable(topic));
    const isWoken = this.#wasAtEnd;
    this.#wasAtEnd = !next?.length;
    // The client learns the lost range when it resumes.
    if (next === "removed") return this.end("offset_out_of_range", true);
    if (topic === undefined || !next?.length) {
      if (this.#isComplete) return "poll again";
      if (topic !== undefined && hasEnded(topic, this.#request.partition, this.#offsets))
        return this.end(CLOSED);
      // A tail with an end waits only for the bucket.
      const isStale = !this.#request.hasEnd && this.#services.broker.staleGate() !== undefined;
      return isStale ? this.end("not_ready", true) : undefined;
    }
    const headroom = this.#services.replyMemory.waitForHeadroom(this.#request.scope);
    if (headroom !== undefined) await headroom;
    const piece = await this.#read(topic, next, isWoken && this.#isNearEnd(topic, next));
    return typeof piece === "string" ? this.end(piece, true) : (piece ?? "poll again");
  }

  /**
   * Moves the offsets past what will never be streamed: deleted records, and partitions that cannot have the key. Returns the
   * parts that have records now, in turn, or `removed` if the stream must not pass a deleted record.
   */
  #skipToReadable(topic: PinnedTopic): readonly number[] | "removed" {
    const { length } = this.#offsets;
    const { key, isHashed } = this.#request;
    const hashed = key && isHashed ? topic.partitionOfKey(key) : undefined;
    const parts: number[] = [];
    for (let i = 0; i < length; i++) {
      const part = (this.#turn + i) % length;
      const range = topic.partition(this.#partitionOf(part));
      // The other partitions stay in the ids, which thus have one form however the key hashes.
      if (hashed !== undefined && part !== hashed) {
        const end = Math.min(range.nextOffset, this.#endOf(part));
        this.#offsets[part] = Math.max(this.#offsets[part] as number, end);
        continue;
      }
      if (!this.#skipTo(topic, part, Math.min(range.startOffset, this.#endOf(part))))
        return "removed";
      const offset = this.#offsets[part] as number;
      if (offset >= this.#endOf(part)) continue;
      // Only some partitions may load from the bucket at once. Asking frees the place of one that no longer needs it, so all are
      // asked here before the filter below leaves any out.
      this.#cold.isWaiting(topic, this.#partitionOf(part), offset);
      if (offset < range.nextOffset) parts.push(part);
    }
    return parts.filter(
      (part) =>
        !this.#cold.isWaiting(topic, this.#partitionOf(part), this.#offsets[part] as number),
    );
  }

  /** Moves a partition past its deleted offsets, which end at `firstOffset`. Returns false if the stream must end instead. */
  #skipTo({ id: topicId }: PinnedTopic, part: number, firstOffset: number): boolean {
    const offset = this.#offsets[part] as number;
    if (offset >= firstOffset) return true;
    const { broker, lostReaders } = this.#services;
    const start = { topicId, partition: this.#partitionOf(part), offset };
    if (this.#request.isStrict ?? mayHaveLost(broker, start)) {
      lostReaders.refuse(start, firstOffset);
      return false;
    }
    this.#offsets[part] = firstOffset;
    return true;
  }

  #endOf(part: number): number {
    return this.#ends?.[part] ?? Infinity;
  }

  get #isComplete(): boolean {
    return this.#ends?.every((end, part) => (this.#offsets[part] as number) >= end) === true;
  }

  #partitionOf(part: number): number {
    return this.#request.partition ?? part;
  }

  /** Whether only a few records are left to stream, and none of them is in the bucket. */
  #isNearEnd(topic: PinnedTopic, parts: readonly number[]): boolean {
    let records = 0;
    for (const part of parts) {
      const partition = this.#partitionOf(part);
      const offset = this.#offsets[part] as number;
      if (topic.isCold(partition, offset)) return false;
      records += topic.partition(partition).nextOffset - offset;
    }
    return records <= limits.TAIL_LIVE_RECORDS_MAX;
  }

  /**
   * Reads the next chunk of the record stream, or returns the reason why it cannot be read.
   * @param isLive Whether it is a few new records, which need not queue behind the readers of backlogs.
   */
  async #read(
    topic: PinnedTopic,
    parts: readonly number[],
    isLive: boolean,
  ): Promise<Uint8Array | undefined | ErrorCode> {
    const { reading } = this.#services;
    const make = () => this.#piece(topic, parts);
    try {
      return await (isLive ? reading.count(make) : reading.run(make));
    } catch (error) {
      if (!(error instanceof DamagedRecords)) throw error;
      if (error instanceof ColdFailure) return error.refusal.code;
      return error.isRepairing ? "not_ready" : "records_damaged";
    }
  }

  /** Takes up a topic that has just been created, and partitions that were added. Returns the reason if the stream must end. */
  #followTopic(): string | undefined {
    const services = this.#services;
    const { name, partition } = this.#request;
    if (this.#topic === undefined) {
      if (services.lifecycle.isStopping) return "stopping";
      if (readGate(services) !== undefined) return "not_ready";
      const found = holdTopic(services, name);
      if (found === undefined) return undefined;
      if (partition !== undefined && partition >= found.partitions) return "partition_not_found";
      this.#topic = found;
      this.#offsets = partitionsOf(found, partition).map((at) => found.partition(at).startOffset);
    }
    const topic = this.#topic;
    const refusal = topic.refusal ?? recordsGate(services, topic);
    if (services.lifecycle.isStopping && refusal?.code !== "topic_not_found") return "stopping";
    if (refusal !== undefined) return reasonOf(refusal);
    this.#noteOrigin(topic);
    if (this.#ends !== undefined || partition !== undefined) return undefined;
    // All records of an added partition are due, so one that retention has deleted meanwhile is a loss.
    while (this.#offsets.length < topic.partitions) this.#offsets.push(0);
    return undefined;
  }

  /**
   * The last bytes of the stream. Events state the reason. Lines cannot, so their connection is cut if records are missing.
   * @param isUnreadable Whether the next records cannot be read.
   */
  end(reason: string, isUnreadable = false): StreamEnd {
    if (this.#request.form !== "events") {
      const isEarly =
        this.#ends === undefined
          ? this.#request.isExisting === true && reason !== CLOSED
          : !this.#isComplete;
      const isCut = isUnreadable || isEarly;
      if (isCut)
        this.#services.logger.info("tail_incomplete", { topic: this.#request.name, reason });
      return new StreamEnd(new Uint8Array(0), isCut);
    }
    // If the topic was deleted, reset the event id: Server-Sent Events clients reconnect with the last id, which is an offset in the deleted topic.
    if (reason === TOPIC_DELETED) return endAt(reason, FROM_FIRST);
    const id = this.#makeId();
    const mark = reason === COMPLETE ? END_MARK : reason === CLOSED ? CLOSED_MARK : "";
    return endAt(reason, id !== undefined && this.#origin !== "" ? id + mark : id);
  }

  subscribe(wake: () => void): () => void {
    const { liveBroker: broker } = this.#services;
    if (broker === undefined) return () => undefined;
    const { name, partition } = this.#request;
    const topic = this.#topic;
    if (topic === undefined) return broker.onTopic(name, wake);
    const offset = this.#offsets[0] ?? 0;
    const cancels = [this.#cold.onLoaded(wake)];
    if (partition === undefined) cancels.push(broker.onAnyRecord(topic.id, wake));
    else if (!this.#cold.isWaiting(topic, partition, offset))
      cancels.push(topic.onRecords(partition, offset, wake));
    return () => {
      for (const cancel of cancels) cancel();
    };
  }

  /** Builds the next chunk of a record stream from one read; undefined when that gives no records. */
  #piece(
    topic: PinnedTopic,
    readable: readonly number[],
  ): Uint8Array | undefined | Promise<Uint8Array | undefined> {
    const parts = this.#chosen(readable);
    const offsets = [...this.#offsets];
    const { TAIL_PIECE_BYTES, PAGE_SHARES_MAX } = limits;
    const usual = parts.length === 1 ? READ_OF_ONE : READ_OF_MANY;
    const most = this.#isSearching ? this.#services.reading.searchStep() : usual;
    const shares = this.#isSearching ? 1 : Math.min(parts.length, PAGE_SHARES_MAX);
    const reads = parts.map((part) => ({
      topic,
      partition: this.#partitionOf(part),
      offset: this.#offsets[part] as number,
      maxRecords: Math.ceil(most.maxRecords / shares),
      maxBytes: Math.ceil(most.maxBytes / shares),
    }));
    const take = ({ batches }: PinnedSet): Uint8Array | undefined => {
      // Other replies may have taken the room during the read, and escapes can make a large record six times as large.
      if (batches.some(hasLargeSlice) && !this.#services.replyMemory.hasRoom(this.#request.scope))
        return undefined;
      const chunk = new TailChunk(this.#request, this.#offsets, TAIL_PIECE_BYTES, this.#origin);
      this.#turn = ((parts[0] ?? 0) + 1) % this.#offsets.length;
      try {
        for (const [i, part] of parts.entries()) {
          const batch = batches[i];
          if (batch instanceof Error) throw batch;
          // If records were deleted before the client read them, send nothing: the next call judges the gap.
          if (batch !== undefined && batch.startOffset <= (this.#offsets[part] as number))
            chunk.append(part, batch.slices, this.#endOf(part));
        }
      } catch (error) {
        // Send the records before the damaged record first. The stream's next chunk comes to it again.
        if (!(error instanceof DamagedRecords) || chunk.records === 0) throw error;
      }
      // The chunk has advanced `#offsets` in place. The parts that it has not moved must wait.
      this.#line.update(readable.filter((part) => this.#offsets[part] === offsets[part]));
      this.#chunk = chunk;
      const bytes = chunk.finish();
      // A chunk that is less than an eighth full shows that the key is rare here.
      this.#isSearching =
        this.#request.key !== undefined && (bytes?.length ?? 0) < TAIL_PIECE_BYTES / 8;
      this.#services.reading.countSent(bytes?.length ?? 0);
      return bytes;
    };
    const set = this.#cold.read(reads, most);
    return set instanceof Promise
      ? set.then((found) => this.#services.reading.count(() => take(found)))
      : take(set);
  }

  /** The parts to read now: all readable ones, but every few reads only the one that has waited longest, so that none starves. */
  #chosen(readable: readonly number[]): readonly number[] {
    if (this.#isSearching || readable.length === 1 || ++this.#reads % limits.PAGE_SHARES_MAX !== 0)
      return readable;
    const waiting = this.#line.next(1).filter((part) => readable.includes(part));
    return waiting.length > 0 ? waiting : readable;
  }
}

const hasLargeSlice = (batch: PinnedSet["batches"][number]): boolean =>
  batch !== undefined &&
  !(batch instanceof Error) &&
  batch.slices.some(({ start, end }) => end - start > SLIGHT_BYTES);

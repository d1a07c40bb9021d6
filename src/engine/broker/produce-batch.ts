// Decides batches whose records each have their own key, headers, partition and idempotency key. A refused record refuses
// a whole batch, and otherwise only itself. All accepted records go into one log entry, together with the idempotency key of the batch.

import { ByteWriter, encodeText } from "../../base/lib/codecs/bytes.ts";
import {
  type BatchRecord,
  type BatchRequest,
  type BatchResult,
  batchRefusal,
} from "../../base/model/batch.ts";
import { CHUNK_COMMAND_BYTES } from "../../base/model/command-codec.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import {
  DUPLICATE,
  emptyRequest,
  firstWrite,
  NO_ENTRY,
  type ProduceRequest,
  SYNCED,
} from "../../base/model/produce.ts";
import { packTraits, type RecordTraits, recordSize } from "../../base/model/record.ts";
import { hasTrace, untracedHeaders } from "../../base/model/trace-headers.ts";
import type { Replica } from "../replica/mod.ts";
import { NO_ROCKET_KEY, type Topic, topicClosed } from "../topics/mod.ts";
import { decodeResults, encodeResults, recordRefusal, resultsBytesMax } from "./batch-results.ts";
import { batchScope, Idempotency, type KeyGuard, rememberedBytes } from "./idempotency.ts";
import { nextPartition, type Producer } from "./produce.ts";
import { storedTraits } from "./record-rules.ts";
import type { RocketTopics } from "./rocket/rocket-topics.ts";

const numbers = new Float64Array(2);
const numberBytes = new Uint8Array(numbers.buffer);

/** Receives the result of each record of a batch, before the `ProduceSink` callback is called. */
export type BatchNote = (results: readonly BatchResult[]) => void;

/** Validates batches on the leader, and adds their records to the log. */
export class BatchProducer {
  readonly #replica: Replica;
  readonly #producer: Producer;
  readonly #rocket: RocketTopics;
  /** The idempotency keys of whole batches. `Producer` has those of single records. */
  readonly #keys: Idempotency;

  constructor(replica: Replica, producer: Producer, rocket: RocketTopics, guard: KeyGuard) {
    this.#replica = replica;
    this.#producer = producer;
    this.#rocket = rocket;
    this.#keys = new Idempotency(replica, guard);
  }

  /** Accepts a batch, or returns the reason for refusing all of it. */
  produce(waiter: number, batch: BatchRequest, note: BatchNote): Refusal | undefined {
    const { gate, state } = this.#replica;
    const closed = gate.retryRefusal;
    if (closed !== undefined) return closed;
    const topic = state.byId(batch.topicId);
    if (topic === undefined || topic.isBeingDeleted) return refuse("topic_not_found");
    const key = batch.idempotencyKey;
    if (topic.mode === "rocket")
      return key === undefined
        ? (gate.refusal ?? this.#keep(waiter, topic, batch, note))
        : NO_ROCKET_KEY;
    let keys = key === undefined ? 0 : 1;
    for (const one of batch.records)
      if (!("code" in one) && one.idempotencyKey !== undefined) keys += 1;
    this.#keys.guard.beforeKeys(keys);
    if (key !== undefined) {
      // Hashing the body is much faster than hashing its records, so only a batch with a trace pays for that.
      const isByBody = !batch.records.some(isTraced);
      this.#print(batch, isByBody);
      const printOther = (): void => this.#print(batch, !isByBody);
      const repeat = (detail: Uint8Array): void => note(decodeResults(detail, batch, topic));
      if (this.#keys.isKnown(waiter, batchScope(topic.id), key, repeat, printOther))
        return undefined;
    }
    const bytes = bytesOf(batch, topic);
    return gate.sizeRefusal(bytes) ?? this.#write(waiter, topic, batch, bytes, note);
  }

  #print({ source, records }: BatchRequest, isByBody: boolean): void {
    this.#keys.fingerprint
      .reset()
      .bytes(isByBody ? source : untracedContent(records, source.length));
  }

  /** Stores the new records of a batch. A full disk or a closed topic refuses only a batch that has some. */
  #write(
    waiter: number,
    topic: Topic,
    batch: BatchRequest,
    bytes: number,
    note: BatchNote,
  ): Refusal | undefined {
    const replica = this.#replica;
    const producer = this.#producer;
    const { idempotencyKey: key, valueBytesMax } = batch;
    const before = { partitions: topic.partitions, rotation: topic.rotation };
    const request = emptyRequest();
    request.topicId = topic.id;
    // The clock is read once, so that every record that is accepted here has raised the time lead in `#open`.
    const nowMs = replica.writes.entryMs;
    const closed = topic.refusesRecords ? topicClosed(topic.name) : undefined;
    const full = closed ?? replica.gate.diskRefusal;
    const unfit = batch.isWhole === true ? this.#wholeRefusal(topic, batch, nowMs) : undefined;
    if (unfit !== undefined) return void this.#keys.refuseLater(waiter, unfit);
    let count = 0;
    let isUnderWay = false;
    const results = batch.records.map((record): BatchResult => {
      if ("code" in record) return record;
      // The key comes first: a refusal would deny that the record is stored.
      const known = producer.earlier(fill(request, record));
      if (known !== undefined) {
        isUnderWay ||= producer.isEarlierUnderWay;
        const duplicate = producer.duplicateOf(known, request);
        return { partition: known.partition, offset: known.firstOffset, duplicate };
      }
      const refusal =
        recordRefusal(record, topic, valueBytesMax) ??
        producer.rules.timeRefusal(topic, record.traits, nowMs) ??
        full;
      if (refusal !== undefined) return refusal;
      if (count++ === 0) this.#open(topic, batch, bytes, nowMs);
      const partition = record.partition >= 0 ? record.partition : nextPartition(topic, record.key);
      return {
        partition,
        offset: producer.append(topic, partition, request),
        duplicate: DUPLICATE.no,
      };
    });
    if (full !== undefined && results.includes(full))
      return closed === undefined ? full : void this.#keys.refuseLater(waiter, closed);
    note(results);
    if (key !== undefined && full === undefined) {
      if (count === 0) replica.batcher.open(bytes);
      const done = { partition: 0, count, firstOffset: 0, detail: encodeResults(results, before) };
      this.#keys.remember(batchScope(topic.id), key, done);
    } else if (count === 0) {
      const answer = (): void =>
        replica.sink.produced(waiter, 0, 0, 0, NO_ENTRY, SYNCED.unknown, DUPLICATE.unchecked);
      // A duplicate waits for its original, but not for other entries that a full disk holds up.
      if (full !== undefined && !isUnderWay) queueMicrotask(answer);
      else replica.confirm(answer, (reason) => replica.sink.refused(waiter, reason));
      return undefined;
    }
    replica.concerns.add(batch.ack, waiter, 0, count, 0, firstWrite(key));
    replica.batcher.close();
    replica.writes.wantSubmit();
    return undefined;
  }

  /** The refusal of a batch with a record that would be neither stored nor a repeat. */
  #wholeRefusal(
    topic: Topic,
    { records, valueBytesMax }: BatchRequest,
    nowMs: number,
  ): Refusal | undefined {
    const producer = this.#producer;
    const request = { ...emptyRequest(), topicId: topic.id, refusesReuse: true };
    /** The new records by idempotency key, which the producer does not know before they are stored. */
    const byKey = new Map<string, BatchRecord[]>();
    const refusalOf = (record: BatchRecord): Refusal | undefined => {
      const known = producer.earlier(fill(request, record));
      if (known !== undefined)
        return producer.duplicateOf(known, request) === DUPLICATE.differs
          ? { ...REUSED, fields: { partition: known.partition, offset: known.firstOffset } }
          : undefined;
      if (record.idempotencyKey !== undefined) {
        const others = byKey.getOrInsert(record.idempotencyKey.toHex(), []);
        const first = others.find((one) => mayShare(one, record));
        if (first !== undefined) return hasSameContent(first, record) ? undefined : REUSED;
        others.push(record);
      }
      return (
        recordRefusal(record, topic, valueBytesMax) ??
        producer.rules.timeRefusal(topic, record.traits, nowMs)
      );
    };
    for (const [at, record] of records.entries()) {
      const refusal = "code" in record ? record : refusalOf(record);
      if (refusal !== undefined) return batchRefusal(refusal, at, records.length);
    }
    return undefined;
  }

  /** Reserves the space for the records of a batch. Their partitions are not chosen yet, so all get the lead of the latest event time. */
  #open(topic: Topic, { records }: BatchRequest, bytes: number, nowMs: number): void {
    const { rules } = this.#producer;
    let latest: RecordTraits | undefined;
    for (const record of records) {
      if (!hasTraits(record) || rules.timeRefusal(topic, record.traits, nowMs) !== undefined)
        continue;
      if (record.traits.eventTimeMs > (latest?.eventTimeMs ?? -1)) latest = record.traits;
    }
    for (let at = 0; latest !== undefined && at < topic.partitions; at++)
      rules.prepare(topic, at, latest);
    this.#replica.batcher.open(bytes);
  }

  /** Appends a batch to a rocket (in-memory) topic, once all its partitions have reserved enough offsets. */
  #keep(waiter: number, topic: Topic, batch: BatchRequest, note: BatchNote): Refusal | undefined {
    const { sink } = this.#replica;
    const rocket = this.#rocket;
    const request = emptyRequest();
    const counts = new Map<number, number>();
    const spread = {
      partitions: topic.partitions,
      rotation: topic.rotation,
      settings: topic.settings,
    };
    const placed = batch.records.map((record) => {
      if ("code" in record) return record;
      const refusal =
        recordRefusal(record, topic, batch.valueBytesMax) ??
        this.#producer.rules.timeRefusal(topic, record.traits) ??
        rocket.refusal(fill(request, record));
      if (refusal !== undefined) return refusal;
      const partition =
        record.partition >= 0 ? record.partition : nextPartition(spread, record.key);
      counts.set(partition, (counts.get(partition) ?? 0) + 1);
      return { record, partition };
    });
    const at = batch.isWhole === true ? placed.findIndex((one) => "code" in one) : -1;
    if (at >= 0) return batchRefusal(placed[at] as Refusal, at, placed.length);
    const short = [...counts].filter(([at, count]) => !rocket.makeRoom(topic, at, count));
    if (short.length > 0) {
      const refused = (refusal: Refusal | undefined): void => {
        if (refusal !== undefined) sink.refused(waiter, refusal);
      };
      this.#replica.confirm(() => refused(this.produce(waiter, batch, note)), refused);
      return undefined;
    }
    topic.rotation = spread.rotation;
    let count = 0;
    const results = placed.map((one): BatchResult => {
      if ("code" in one) return one;
      count += 1;
      fill(request, one.record).traits = storedTraits(topic, one.record.traits);
      const offset = rocket.append(topic, one.partition, request);
      return { partition: one.partition, offset, duplicate: DUPLICATE.no };
    });
    note(results);
    sink.produced(waiter, 0, count, 0, NO_ENTRY, SYNCED.unknown, DUPLICATE.unchecked);
    return undefined;
  }
}

const REUSED = refuse("idempotency_key_reused", "Its idempotency_key was used with other content");

/** An idempotency key counts once for each partition that records name. */
const mayShare = (one: BatchRecord, other: BatchRecord): boolean =>
  one.partition < 0 || other.partition < 0 || one.partition === other.partition;

const contentOf = (record: BatchRecord): Uint8Array =>
  untracedContent([{ ...record, partition: -1 }], record.value.length);

const hasSameContent = (one: BatchRecord, other: BatchRecord): boolean =>
  Buffer.compare(contentOf(one), contentOf(other)) === 0;

const hasTraits = (
  record: BatchRecord | Refusal,
): record is BatchRecord & { readonly traits: RecordTraits } =>
  !("code" in record) && record.traits !== undefined;

const isTraced = (record: BatchRecord | Refusal): boolean =>
  !("code" in record) && hasTrace(record);

/** Everything of these records but their traces, in one piece for a fingerprint. */
function untracedContent(records: BatchRequest["records"], capacity: number): Uint8Array {
  const writer = new ByteWriter(capacity);
  const put = (piece: Uint8Array | undefined): void => {
    if (piece === undefined) writer.u32(0);
    else writer.u32(piece.length + 1).raw(piece);
  };
  for (const record of records) {
    writer.u8("code" in record ? 0 : 1);
    if ("code" in record) {
      put(encodeText(record.code));
      continue;
    }
    // Traits are negative before 1970, and the partition is not checked yet.
    numbers[0] = record.partition;
    numbers[1] = packTraits(record.traits);
    writer.raw(numberBytes);
    put(record.key);
    put(untracedHeaders(record));
    put(record.idempotencyKey);
    put(record.value);
  }
  return writer.written();
}

/** Makes `request` the produce request for one record. */
function fill(request: ProduceRequest, record: BatchRecord): ProduceRequest {
  request.partition = record.partition;
  request.key = record.key;
  request.headers = record.headers;
  request.idempotencyKey = record.idempotencyKey;
  request.traits = record.traits;
  request.body = record.value;
  return request;
}

/** Upper bound of the bytes that a batch takes in a log entry. */
function bytesOf({ records, idempotencyKey, valueBytesMax }: BatchRequest, topic: Topic): number {
  let bytes = Math.min(records.length, topic.partitions) * CHUNK_COMMAND_BYTES;
  if (idempotencyKey !== undefined)
    bytes += rememberedBytes(idempotencyKey) + resultsBytesMax(records.length);
  for (const record of records) {
    if ("code" in record || record.value.length > valueBytesMax) continue;
    const { key, headers, value, traits } = record;
    bytes += recordSize(key?.length ?? -1, headers?.length ?? -1, value.length, traits);
    bytes += rememberedBytes(record.idempotencyKey);
  }
  return bytes;
}

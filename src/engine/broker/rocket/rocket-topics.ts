// Rocket topics: the leader alone holds their records, in memory. The log contains only the blocks of offsets that are reserved
// for them. A produce request is answered without waiting for a disk or a peer. The records are lost when this node is no
// longer the leader, but their offsets are never used again: the next leader begins after the last reserved block.

import { type Refusal, refuse } from "../../../base/model/errors.ts";
import { DUPLICATE, NO_ENTRY, type ProduceRequest, SYNCED } from "../../../base/model/produce.ts";
import type { RecordSlice } from "../../../base/model/record.ts";
import type { Shares } from "../../../base/model/shares.ts";
import { partitionKey } from "../../log/mod.ts";
import { Batcher, type Replica } from "../../replica/mod.ts";
import { NO_ROCKET_KEY, type RetentionRule, type Topic } from "../../topics/mod.ts";
import type { BrokerTuning } from "../tuning.ts";
import { type RocketLimits, type RocketPartition, RocketRing } from "./ring.ts";

const TOO_MANY = refuse("overloaded", "Too many requests wait for offsets to be reserved");

/** The leader's state for one partition of a rocket (in-memory) topic: its records, reserved offsets and waiting requests. */
interface Lane {
  readonly topic: Topic;
  readonly partition: number;
  readonly records: RocketPartition;
  /** End of the reserved block of offsets, exclusive: this leader may assign only lower offsets. */
  reservedEnd: number;
  isReserving: boolean;
  /** Produce requests that wait until the leader has reserved more offsets, oldest first. */
  readonly waiting: { readonly waiter: number; readonly request: ProduceRequest }[];
}

/** Serves the writes and reads of rocket (in-memory) topics on one node. */
export class RocketTopics {
  readonly #replica: Replica;
  readonly #tuning: BrokerTuning;
  readonly #ring: RocketRing;
  readonly #lanes = new Map<number, Lane>();
  #waiting = 0;

  constructor(replica: Replica, limits: RocketLimits, tuning: BrokerTuning, shares: Shares) {
    this.#replica = replica;
    this.#tuning = tuning;
    this.#ring = new RocketRing(limits, tuning, shares);
    replica.leadership.onEnd(() => this.#drop());
  }

  /** Bytes of memory that rocket (in-memory) topics take, and the number of records that were evicted for lack of space. */
  get counts(): { readonly bytes: number; readonly evicted: number } {
    return { bytes: this.#ring.bytes, evicted: this.#ring.evicted };
  }

  /** Accepts a produce request for an existing partition of a rocket (in-memory) topic. This node must be the leader. */
  produce(
    waiter: number,
    topic: Topic,
    partition: number,
    request: ProduceRequest,
  ): Refusal | undefined {
    const refusal = this.refusal(request);
    if (refusal !== undefined) return refusal;
    const lane = this.#laneOf(topic, partition);
    if (lane.waiting.length === 0 && lane.records.nextOffset + request.count <= lane.reservedEnd) {
      this.#append(lane, waiter, request);
      return undefined;
    }
    if (this.#waiting >= this.#tuning.rocketWaitingMax) return TOO_MANY;
    this.#waiting += 1;
    // The caller reuses the request and its bytes: those from an HTTP thread lie in the queue between the threads.
    const copy = {
      ...request,
      key: request.key && new Uint8Array(request.key),
      headers: request.headers && new Uint8Array(request.headers),
      body: new Uint8Array(request.body),
      ranges: request.ranges?.slice(0, 2 * request.count),
    };
    lane.waiting.push({ waiter, request: copy });
    this.#reserve(lane);
    return undefined;
  }

  /** Why no rocket (in-memory) topic takes a request; undefined when they do. */
  refusal(request: ProduceRequest): Refusal | undefined {
    if (request.idempotencyKey !== undefined) return NO_ROCKET_KEY;
    const bytes = Batcher.dataBytes(request);
    const bytesMax = this.#ring.requestBytesMax;
    if (bytes > bytesMax) {
      return refuse(
        "payload_too_large",
        `Cannot keep ${bytes} bytes of one request in memory: the limit is ${bytesMax}`,
        {
          max_bytes: bytesMax,
          got_bytes: bytes,
        },
      );
    }
    return undefined;
  }

  /** Whether a partition can take `count` records at once. If not, it starts to reserve more offsets. */
  makeRoom(topic: Topic, partition: number, count: number): boolean {
    const lane = this.#laneOf(topic, partition);
    if (lane.waiting.length === 0 && lane.records.nextOffset + count <= lane.reservedEnd)
      return true;
    this.#reserve(lane);
    return false;
  }

  /** Appends records for which `makeRoom` has just found room, and returns their first offset. */
  append(topic: Topic, partition: number, request: ProduceRequest): number {
    return this.#store(this.#laneOf(topic, partition), request);
  }

  #laneOf(topic: Topic, partition: number): Lane {
    const key = partitionKey(topic.id, partition);
    const known = this.#lanes.get(key);
    if (known !== undefined) return known;
    // This node has applied all offset reservations of earlier leaders. Offsets below the end of those reservations may
    // have been used, so they are not assigned again.
    const reservedEnd = topic.nextOffset[partition] ?? 0;
    const lane: Lane = {
      topic,
      partition,
      records: this.#ring.partition(key, reservedEnd, topic.name),
      reservedEnd,
      isReserving: false,
      waiting: [],
    };
    this.#lanes.set(key, lane);
    return lane;
  }

  #append(lane: Lane, waiter: number, request: ProduceRequest): void {
    const { records, partition } = lane;
    const { sink } = this.#replica;
    if (request.expectedOffset >= 0 && request.expectedOffset !== records.nextOffset) {
      this.#refuseExpected(waiter, request.expectedOffset, records.nextOffset);
      return;
    }
    sink.produced(
      waiter,
      this.#store(lane, request),
      request.count,
      partition,
      NO_ENTRY,
      SYNCED.unknown,
      DUPLICATE.unchecked,
    );
  }

  #store(lane: Lane, request: ProduceRequest): number {
    const { records, partition } = lane;
    const { readers } = this.#replica;
    const firstOffset = this.#ring.append(records, request, this.#replica.time.now());
    if (lane.reservedEnd - records.nextOffset <= this.#tuning.rocketBlockOffsets / 2)
      this.#reserve(lane);
    if (readers.size > 0) {
      readers.grantRecords(lane.topic.id, partition, records.nextOffset);
      this.#replica.consensus.wantTurn();
    }
    return firstOffset;
  }

  /**
   * The refusal of a wrong expected offset names the partition's next offset. Only the current leader knows that offset,
   * so a quorum must first confirm that this node still leads.
   */
  #refuseExpected(waiter: number, expected: number, nextOffset: number): void {
    const { sink } = this.#replica;
    const message = `The next offset is ${nextOffset}, not ${expected}`;
    const refusal = refuse("offset_mismatch", message, { next_offset: nextOffset });
    this.#replica.confirm(
      () => sink.refused(waiter, refusal),
      (reason) => sink.refused(waiter, reason),
    );
  }

  /**
   * Logs the reservation of an in-memory partition's next block of offsets, or more if waiting requests need more.
   * Partitions can share one log entry.
   */
  #reserve(lane: Lane): void {
    if (lane.isReserving) return;
    lane.isReserving = true;
    const { topic, partition, records } = lane;
    const wanted = lane.waiting.reduce(
      (offset, { request }) => offset + request.count,
      records.nextOffset,
    );
    const reservedEnd = Math.max(
      lane.reservedEnd + this.#tuning.rocketBlockOffsets,
      Math.ceil(wanted / this.#tuning.rocketBlockOffsets) * this.#tuning.rocketBlockOffsets,
    );
    const replica = this.#replica;
    replica.callbacks.add(
      replica.writes.add({ kind: "rocketReserved", topicId: topic.id, partition, reservedEnd }),
      () => this.#reserved(lane, reservedEnd),
      // Nothing to do on failure: an offset reservation fails only when leadership is lost, and `drop` then answers the waiting produce requests.
      () => undefined,
    );
  }

  #reserved(lane: Lane, reservedEnd: number): void {
    // While the offsets were being reserved, the topic may have been deleted, or this node may have lost and regained leadership.
    if (this.#lanes.get(lane.records.key) !== lane) return;
    lane.reservedEnd = reservedEnd;
    lane.isReserving = false;
    while (lane.waiting.length > 0) {
      const next = lane.waiting[0];
      if (next === undefined || lane.records.nextOffset + next.request.count > reservedEnd) break;
      lane.waiting.shift();
      this.#waiting -= 1;
      this.#append(lane, next.waiter, next.request);
    }
    if (lane.waiting.length > 0) this.#reserve(lane);
  }

  /**
   * Readable offset range and stored bytes of a rocket (in-memory) partition. If this node holds no records of the
   * partition, the range is empty and begins after the reserved offsets.
   */
  range(
    topic: Topic,
    partition: number,
  ): { readonly startOffset: number; readonly nextOffset: number; readonly bytes: number } {
    const records = this.#ring.find(partitionKey(topic.id, partition));
    const reservedEnd = topic.nextOffset[partition] ?? 0;
    if (records === undefined)
      return { startOffset: reservedEnd, nextOffset: reservedEnd, bytes: 0 };
    const { startOffset, nextOffset, storedBytes } = records;
    return { startOffset, nextOffset, bytes: storedBytes };
  }

  /** Reads a rocket (in-memory) partition from an offset within its range. The records are valid until the caller's next `await`. */
  read(request: {
    readonly topicId: number;
    readonly partition: number;
    readonly offset: number;
    readonly maxRecords: number;
    readonly maxBytes: number;
  }): readonly RecordSlice[] {
    const records = this.#ring.find(partitionKey(request.topicId, request.partition));
    if (records === undefined) return [];
    const offset = Math.max(request.offset, records.startOffset);
    return this.#ring.read(records, offset, request.maxRecords, request.maxBytes);
  }

  /** The offset of an in-memory partition's first record that was appended at or after a time; the end offset if there is none. */
  offsetSince(topic: Topic, partition: number, timeMs: number): number {
    const records = this.#ring.find(partitionKey(topic.id, partition));
    let page = records?.oldest;
    while (page !== undefined && page.lastTimestampMs < timeMs) page = page.newer;
    return page?.offsetSince(timeMs) ?? this.range(topic, partition).nextOffset;
  }

  /** Drops the records of a rocket (in-memory) partition below an offset, at most up to the partition's end offset. */
  deleteBefore(
    topic: Topic,
    partition: number,
    beforeOffset: number,
  ): { readonly deletedCount: number; readonly freedBytes: number } {
    const records = this.#ring.find(partitionKey(topic.id, partition));
    if (records === undefined) return { deletedCount: 0, freedBytes: 0 };
    const dropped = this.#ring.dropBefore(records, beforeOffset);
    return { deletedCount: dropped.records, freedBytes: dropped.bytes };
  }

  /** Number of records of a rocket (in-memory) topic that are readable now. */
  recordsOf(topic: Topic): number {
    let records = 0;
    for (let partition = 0; partition < topic.partitions; partition++) {
      const { startOffset, nextOffset } = this.range(topic, partition);
      records += nextOffset - startOffset;
    }
    return records;
  }

  /** Drops the records of rocket (in-memory) topics that exceed their retention limits. */
  trim(limitsOf: (topic: Topic, partition: number) => RetentionRule): void {
    const nowMs = this.#replica.time.now();
    for (const { topic, partition, records } of this.#lanes.values()) {
      if (records.oldest === undefined) continue;
      const { ttlMs, maxBytes } = limitsOf(topic, partition);
      if (ttlMs > 0) this.#ring.dropUntil(records, nowMs - ttlMs);
      if (maxBytes > 0) this.#ring.dropToBytes(records, maxBytes);
    }
  }

  /** Frees all in-memory records of a deleted topic. */
  forget(topicId: number): void {
    for (const lane of [...this.#lanes.values()]) {
      if (lane.topic.id !== topicId) continue;
      this.#refuse(lane, refuse("topic_not_found"));
      this.#lanes.delete(lane.records.key);
      this.#ring.forget(lane.records.key);
    }
  }

  /** This node is no longer the leader: drops all in-memory records, and wakes their readers, which must ask the new leader. */
  #drop(): void {
    const { state, readers } = this.#replica;
    const gate = this.#replica.gate.refusal ?? refuse("not_leader");
    for (const lane of this.#lanes.values()) this.#refuse(lane, gate);
    this.#lanes.clear();
    this.#ring.clear();
    if (readers.size === 0) return;
    for (const topic of state.topics()) {
      if (topic.mode !== "rocket") continue;
      for (let partition = 0; partition < topic.partitions; partition++)
        readers.grant(partitionKey(topic.id, partition), Number.MAX_SAFE_INTEGER);
    }
    this.#replica.consensus.wantTurn();
  }

  /** Refuses a partition's produce requests that wait for offsets. None of them is stored yet, so clients may retry on another node. */
  #refuse(lane: Lane, refusal: Refusal): void {
    this.#waiting -= lane.waiting.length;
    for (const { waiter } of lane.waiting.splice(0)) this.#replica.sink.refused(waiter, refusal);
  }
}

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
interface OpenPartition {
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
  readonly #openPartitions = new Map<number, OpenPartition>();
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
    const open = this.#openPartitionOf(topic, partition);
    if (open.waiting.length === 0 && open.records.nextOffset + request.count <= open.reservedEnd) {
      this.#append(open, waiter, request);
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
    open.waiting.push({ waiter, request: copy });
    this.#reserve(open);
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
    const open = this.#openPartitionOf(topic, partition);
    if (open.waiting.length === 0 && open.records.nextOffset + count <= open.reservedEnd)
      return true;
    this.#reserve(open);
    return false;
  }

  /** Appends records for which `makeRoom` has just found room, and returns their first offset. */
  append(topic: Topic, partition: number, request: ProduceRequest): number {
    return this.#store(this.#openPartitionOf(topic, partition), request);
  }

  #openPartitionOf(topic: Topic, partition: number): OpenPartition {
    const key = partitionKey(topic.id, partition);
    const known = this.#openPartitions.get(key);
    if (known !== undefined) return known;
    // This node has applied all offset reservations of earlier leaders. Offsets below the end of those reservations may
    // have been used, so they are not assigned again.
    const reservedEnd = topic.nextOffset[partition] ?? 0;
    const open: OpenPartition = {
      topic,
      partition,
      records: this.#ring.partition(key, reservedEnd, topic.name),
      reservedEnd,
      isReserving: false,
      waiting: [],
    };
    this.#openPartitions.set(key, open);
    return open;
  }

  #append(open: OpenPartition, waiter: number, request: ProduceRequest): void {
    const { records, partition } = open;
    const { sink } = this.#replica;
    if (request.expectedOffset >= 0 && request.expectedOffset !== records.nextOffset) {
      this.#refuseExpected(waiter, request.expectedOffset, records.nextOffset);
      return;
    }
    sink.produced(
      waiter,
      this.#store(open, request),
      request.count,
      partition,
      NO_ENTRY,
      SYNCED.unknown,
      DUPLICATE.unchecked,
    );
  }

  #store(open: OpenPartition, request: ProduceRequest): number {
    const { records, partition } = open;
    const { readers } = this.#replica;
    const firstOffset = this.#ring.append(records, request, this.#replica.time.now());
    if (open.reservedEnd - records.nextOffset <= this.#tuning.rocketBlockOffsets / 2)
      this.#reserve(open);
    if (readers.size > 0) {
      readers.grantRecords(open.topic.id, partition, records.nextOffset);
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
  #reserve(open: OpenPartition): void {
    if (open.isReserving) return;
    open.isReserving = true;
    const { topic, partition, records } = open;
    const wanted = open.waiting.reduce(
      (offset, { request }) => offset + request.count,
      records.nextOffset,
    );
    const reservedEnd = Math.max(
      open.reservedEnd + this.#tuning.rocketBlockOffsets,
      Math.ceil(wanted / this.#tuning.rocketBlockOffsets) * this.#tuning.rocketBlockOffsets,
    );
    const replica = this.#replica;
    replica.callbacks.add(
      replica.writes.add({ kind: "rocketReserved", topicId: topic.id, partition, reservedEnd }),
      () => this.#reserved(open, reservedEnd),
      // Nothing to do on failure: an offset reservation fails only when leadership is lost, and `drop` then answers the waiting produce requests.
      () => undefined,
    );
  }

  #reserved(open: OpenPartition, reservedEnd: number): void {
    // While the offsets were being reserved, the topic may have been deleted, or this node may have lost and regained leadership.
    if (this.#openPartitions.get(open.records.key) !== open) return;
    open.reservedEnd = reservedEnd;
    open.isReserving = false;
    while (open.waiting.length > 0) {
      const next = open.waiting[0];
      if (next === undefined || open.records.nextOffset + next.request.count > reservedEnd) break;
      open.waiting.shift();
      this.#waiting -= 1;
      this.#append(open, next.waiter, next.request);
    }
    if (open.waiting.length > 0) this.#reserve(open);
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
    for (const { topic, partition, records } of this.#openPartitions.values()) {
      if (records.oldest === undefined) continue;
      const { ttlMs, maxBytes } = limitsOf(topic, partition);
      if (ttlMs > 0) this.#ring.dropUntil(records, nowMs - ttlMs);
      if (maxBytes > 0) this.#ring.dropToBytes(records, maxBytes);
    }
  }

  /** Frees all in-memory records of a deleted topic. */
  forget(topicId: number): void {
    for (const open of [...this.#openPartitions.values()]) {
      if (open.topic.id !== topicId) continue;
      this.#refuse(open, refuse("topic_not_found"));
      this.#openPartitions.delete(open.records.key);
      this.#ring.forget(open.records.key);
    }
  }

  /** This node is no longer the leader: drops all in-memory records, and wakes their readers, which must ask the new leader. */
  #drop(): void {
    const { state, readers } = this.#replica;
    const gate = this.#replica.gate.refusal ?? refuse("not_leader");
    for (const open of this.#openPartitions.values()) this.#refuse(open, gate);
    this.#openPartitions.clear();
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
  #refuse(open: OpenPartition, refusal: Refusal): void {
    this.#waiting -= open.waiting.length;
    for (const { waiter } of open.waiting.splice(0)) this.#replica.sink.refused(waiter, refusal);
  }
}

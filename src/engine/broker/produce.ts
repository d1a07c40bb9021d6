// Validates produce requests on the leader: topic, partition, idempotency key, expected offset and free space. An accepted
// request is encoded with its offsets into the log entry being built. A refused request never enters the log.

import { encodeText } from "../../base/lib/codecs/bytes.ts";
import type { Remembered } from "../../base/model/command-codec.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import { DUPLICATE, firstWrite, type ProduceRequest } from "../../base/model/produce.ts";
import { packTraits } from "../../base/model/record.ts";
import { TOPIC_END_BYTES } from "../../base/model/topic-end.ts";
import { untracedHeaders } from "../../base/model/trace-headers.ts";
import { Batcher, type Replica } from "../replica/mod.ts";
import {
  choosePartition,
  noSuchPartition,
  offsetMismatch,
  openPartitionRefusal,
  type Topic,
} from "../topics/mod.ts";
import { Idempotency, type KeyGuard, rememberedBytes } from "./idempotency.ts";
import { RecordRules, storedTraits } from "./record-rules.ts";
import type { RocketTopics } from "./rocket/rocket-topics.ts";
import { TimeLeads } from "./time-leads.ts";
import { addClosing, closingRefusal } from "./topic-ends.ts";

const NO_DETAIL = new Uint8Array(0);

/** Validates produce requests on the leader, and adds their records to the log. */
export class Producer {
  readonly leads: TimeLeads;
  readonly rules: RecordRules;
  /** The records that were dropped as duplicates although their content differed, and the topic and log time of the last. */
  readonly differing = { records: 0, topic: "", atMs: -Infinity };
  readonly #replica: Replica;
  readonly #keys: Idempotency;
  readonly #rocket: RocketTopics;

  constructor(replica: Replica, rocket: RocketTopics, guard: KeyGuard) {
    this.#replica = replica;
    this.#keys = new Idempotency(replica, guard);
    this.#rocket = rocket;
    this.leads = new TimeLeads(replica);
    this.rules = new RecordRules(replica, this.leads);
  }

  /** Accepts a produce request, or returns the reason for refusing it. */
  produce(waiter: number, request: ProduceRequest): Refusal | undefined {
    const replica = this.#replica;
    const gate = replica.gate.retryRefusal;
    if (gate !== undefined) return gate;
    const topic = replica.state.byId(request.topicId);
    if (topic === undefined || topic.isBeingDeleted) return refuse("topic_not_found");
    if (request.partition >= topic.partitions) {
      return noSuchPartition(topic, request.partition);
    }
    const unfit = this.rules.refusal(topic, request) ?? openPartitionRefusal(topic, request);
    const unclosable = request.closes === true ? closingRefusal(replica, topic) : undefined;
    if (topic.mode === "rocket") {
      const closed = unfit ?? unclosable ?? replica.gate.refusal;
      if (closed !== undefined) return closed;
      request.traits = storedTraits(topic, request.traits);
      const partition =
        request.partition >= 0 ? request.partition : nextPartition(topic, request.key);
      return this.#rocket.produce(waiter, topic, partition, request);
    }
    // Check the idempotency key before any check that may refuse the request: a retry gets the original answer, even on a full disk.
    const key = request.idempotencyKey;
    if (key !== undefined) this.#keys.guard.beforeKeys(1);
    const known = this.earlier(request);
    if (known !== undefined) {
      const duplicate = this.duplicateOf(known, request);
      if (duplicate === DUPLICATE.differs && request.refusesReuse === true)
        this.#keys.refuseLater(waiter, refuse("idempotency_key_reused"));
      else this.#keys.repeat(waiter, known, duplicate);
      return undefined;
    }
    const ofState = topic.refusesRecords ? unfit : unclosable;
    if (ofState !== undefined) return void this.#keys.refuseLater(waiter, ofState);
    const refusal = unfit ?? replica.gate.diskRefusal;
    if (refusal !== undefined) return refusal;

    const partition =
      request.partition >= 0 ? request.partition : nextPartition(topic, request.key);
    const baseOffset = topic.reservedOffset[partition] ?? 0;
    if (request.expectedOffset >= 0 && request.expectedOffset !== baseOffset) {
      this.#keys.refuseLater(waiter, offsetMismatch(request.expectedOffset, baseOffset));
      return undefined;
    }
    const bytes = Batcher.dataBytes(request) + (request.closes === true ? TOPIC_END_BYTES : 0);
    const tooLarge = replica.gate.sizeRefusal(bytes);
    if (tooLarge !== undefined) return tooLarge;
    this.rules.prepare(topic, partition, request.traits);
    replica.batcher.open(bytes + rememberedBytes(key));
    this.append(topic, partition, request);
    if (request.closes === true) addClosing(replica, topic);
    replica.concerns.add(
      request.ack,
      waiter,
      baseOffset,
      request.count,
      partition,
      firstWrite(key),
    );
    replica.batcher.close();
    replica.writes.wantSubmit();
    return undefined;
  }

  /**
   * Adds records to the log entry being built, which must have space for them, and returns their first offset. `earlier`
   * must just have found nothing for the request.
   */
  append(topic: Topic, partition: number, request: ProduceRequest): number {
    const { count, idempotencyKey: key } = request;
    const firstOffset = this.rules.append(topic, partition, request);
    if (key !== undefined)
      this.#keys.remember(topic.id, key, { partition, count, firstOffset, detail: NO_DETAIL });
    return firstOffset;
  }

  /**
   * The outcome of the earlier request with the same idempotency key, valid until the next call. A request that names a
   * partition is a duplicate only of a request to the same partition. A request that names no partition is a duplicate of a
   * request to any partition.
   */
  earlier(request: ProduceRequest): Readonly<Remembered> | undefined {
    if (request.idempotencyKey === undefined) return undefined;
    this.#print(request, request.partition, false);
    return this.#keys.find(request.topicId, request.idempotencyKey, request.partition);
  }

  /** Whether the request that `earlier` has just found is not applied yet. */
  get isEarlierUnderWay(): boolean {
    return this.#keys.isFoundUnderWay;
  }

  /**
   * 1 if a request has the content of the one that `earlier` has just found, else 2. Other content need not be an error, since a
   * client may put a new timestamp into a retry.
   */
  duplicateOf(known: Readonly<Remembered>, request: ProduceRequest): number {
    if (this.#keys.isSame(known)) return DUPLICATE.yes;
    // The original request may have named this partition or left the choice to the broker: compare its fingerprint with both variants.
    const other = request.partition >= 0 ? -1 : known.partition;
    if (this.#matches(known, request, other, false)) return DUPLICATE.yes;
    // A stored key of an early release has a fingerprint with the headers of a trace.
    if (
      request.headers !== undefined &&
      (this.#matches(known, request, request.partition, true) ||
        this.#matches(known, request, other, true))
    )
      return DUPLICATE.yes;
    // A refusal loses no record.
    if (request.refusesReuse === true) return DUPLICATE.differs;
    const { differing } = this;
    differing.records += request.count;
    differing.topic = this.#replica.state.byId(request.topicId)?.name ?? "";
    differing.atMs = this.#replica.time.now();
    return DUPLICATE.differs;
  }

  #matches(
    known: Readonly<Remembered>,
    request: ProduceRequest,
    partition: number,
    withTrace: boolean,
  ): boolean {
    this.#print(request, partition, withTrace);
    return this.#keys.isSame(known);
  }

  /** Hashes all fields of a produce request into a fingerprint, which tells a retry from another request with the same idempotency key. */
  #print(request: ProduceRequest, partition: number, withTrace: boolean): void {
    const print = this.#keys.fingerprint.reset().number(request.count).number(partition);
    print.bytes(request.key).bytes(withTrace ? request.headers : untracedHeaders(request));
    if (request.traits !== undefined) print.bytes(encodeText(`${packTraits(request.traits)}`));
    if (request.closes === true) print.number(1);
    const { ranges, body } = request;
    if (ranges === undefined) print.bytes(body);
    else
      for (let i = 0; i < request.count; i++)
        print.bytes(body.subarray(ranges[2 * i], ranges[2 * i + 1]));
  }
}

/** What of a topic decides the partition of its next record. */
export type Spread = Pick<Topic, "partitions" | "rotation" | "settings">;

/** Chooses the partition of a topic for a record or batch: by its key, or round-robin when it has no key. */
export function nextPartition(topic: Spread, key: Uint8Array | undefined): number {
  if (key !== undefined) return choosePartition(key, topic.partitions, topic.settings.partitioner);
  const partition = topic.rotation;
  topic.rotation = (partition + 1) % topic.partitions;
  return partition;
}

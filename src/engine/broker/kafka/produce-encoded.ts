// Validates batches of encoded records on the leader, and adds them to the log entry being built. A batch of an idempotent
// producer is stored only if it continues the producer's sequence; a repeated batch gets its first answer again.

import { openedBytes } from "../../../base/model/batches/open.ts";
import { batchBytesAt } from "../../../base/model/batches/whole.ts";
import { BATCH_FIELD_BYTES } from "../../../base/model/command-codec.ts";
import { type Refusal, refuse } from "../../../base/model/errors.ts";
import {
  DUPLICATE,
  type EncodedBatch,
  emptyRequest,
  NO_ENTRY,
  type ProduceRequest,
  SYNCED,
} from "../../../base/model/produce.ts";
import { EPOCH_MAX, SEQUENCE_MAX } from "../../../base/model/producer-codec.ts";
import type { Replica } from "../../replica/mod.ts";
import { noSuchPartition, type Topic, topicClosed } from "../../topics/mod.ts";
import type { Producer } from "../produce.ts";
import type { BrokerTuning } from "../tuning.ts";
import { type LoggedTransactions, RANGE_RESERVED_BYTES } from "./logged-transactions.ts";
import { ADVANCE_RESERVED_BYTES, type Sequences, type Verdict } from "./sequences.ts";
import { TimeMarks } from "./time-marks.ts";

const NO_BODY = new Uint8Array(0);
const NO_TOPIC = refuse("topic_not_found");
const INVALID = refuse(
  "invalid_parameter",
  "A batch has at least one record. A producer id is below 2^53, and its epoch and sequence number are not negative",
);

/** Adds batches of encoded records to the log. */
export class EncodedProducer {
  readonly marks: TimeMarks;
  readonly #sequences: Sequences;
  readonly #logged: LoggedTransactions;
  readonly #replica: Replica;
  readonly #producer: Producer;
  readonly #request: ProduceRequest = { ...emptyRequest(), isEncoded: true };

  constructor(
    {
      replica,
      producer,
      sequences,
    }: { replica: Replica; producer: Producer; sequences: Sequences },
    logged: LoggedTransactions,
    tuning: BrokerTuning,
  ) {
    this.marks = new TimeMarks(replica, tuning);
    this.#logged = logged;
    this.#replica = replica;
    this.#producer = producer;
    this.#sequences = sequences;
  }

  /** Accepts a batch, or returns the reason for refusing it. A refusal that depends on the producer's state goes to the sink. */
  produce(waiter: number, batch: EncodedBatch): Refusal | undefined {
    const refusal = batchRefusal(this.#replica, batch);
    if (refusal !== undefined) return refusal;
    const topic = this.#replica.state.byId(batch.topicId) as Topic;
    batch.appendMs = -1;
    // Check the sequence before the free space: a retry gets the original answer, even on a full disk.
    const verdict = batch.producerId < 0 ? "next" : this.#sequences.check(batch);
    const isGap =
      verdict === "out_of_sequence" && batch.mayLeaveGap && this.#sequences.isAhead(batch);
    if (verdict === "next" || isGap) return this.#append(waiter, topic, batch);
    if (verdict === "repeat") this.#repeat(waiter, batch);
    else this.#refuseLater(waiter, batch, verdict);
    return undefined;
  }

  #append(waiter: number, topic: Topic, batch: EncodedBatch): Refusal | undefined {
    const { batcher, concerns, gate, writes } = this.#replica;
    if (topic.refusesRecords) return void this.#refuseConfirmed(waiter, topicClosed(topic.name));
    const { leads } = this.#producer;
    const { count, eventMsMin, eventMsMax, partition } = batch;
    const plainBytes = batchBytesAt(batch.body, 0) || batch.body.length;
    const refusal =
      gate.diskRefusal ??
      gate.sizeRefusal(plainBytes) ??
      leads.refusal(topic, eventMsMin, eventMsMax);
    if (refusal !== undefined) return refusal;
    // An uncompressed batch can be a little larger than its records.
    const fits = gate.sizeRefusal(batch.body.length + BATCH_FIELD_BYTES) === undefined;
    const body = fits ? batch.body : openedBytes(batch.body);
    leads.raise(topic.id, partition, eventMsMax);
    const isIdempotent = batch.producerId >= 0;
    const stateBytes = isIdempotent ? ADVANCE_RESERVED_BYTES : 0;
    const rangeBytes = batch.transaction > 0 ? RANGE_RESERVED_BYTES : 0;
    batcher.open(body.length + BATCH_FIELD_BYTES + stateBytes + rangeBytes);
    const request = this.#request;
    request.body = body;
    request.count = count;
    const firstOffset = this.#producer.append(topic, partition, request);
    request.body = NO_BODY;
    if (isIdempotent) this.#sequences.advance(batch, firstOffset);
    if (batch.transaction > 0) {
      this.#logged.addRange(batch, firstOffset);
      topic.claimedIndex = writes.openIndex;
    }
    batch.appendMs = batcher.timestampMs;
    // Offsets that only the leader has can be given out again, so the answer waits for a majority at least.
    const duplicate = isIdempotent ? DUPLICATE.no : DUPLICATE.unchecked;
    concerns.add(concerns.committedAck, waiter, firstOffset, count, partition, duplicate);
    batcher.close();
    const timeMs = batch.isTimed ? eventMsMax : Math.max(eventMsMax, batch.appendMs);
    this.marks.note(
      topic,
      partition,
      { first: firstOffset, next: firstOffset + count, timeMs },
      plainBytes,
    );
    writes.wantSubmit();
    return undefined;
  }

  /** Answers a repeated batch once its first copy is committed. That answer stays true, whichever node is the leader. */
  #repeat(waiter: number, { count, partition }: EncodedBatch): void {
    const { callbacks, sink } = this.#replica;
    const { pendingIndex, repeatedOffset } = this.#sequences;
    const answer = (): void =>
      sink.produced(
        waiter,
        repeatedOffset,
        count,
        partition,
        NO_ENTRY,
        SYNCED.unknown,
        DUPLICATE.yes,
      );
    if (pendingIndex === 0) queueMicrotask(answer);
    else callbacks.add(pendingIndex, answer, (refusal) => sink.refused(waiter, refusal));
  }

  /** Clients give up after these refusals. A deposed leader may lack the producer's last batches, so a quorum confirms it first. */
  #refuseLater(
    waiter: number,
    { producerId, epoch, sequence }: EncodedBatch,
    code: Exclude<Verdict, "next" | "repeat">,
  ): void {
    const { known } = this.#sequences;
    const expected = epoch === known.epoch ? known.nextSequence : 0;
    const message =
      code === "stale_epoch"
        ? `Producer ${producerId} has epoch ${known.epoch}, not ${epoch}`
        : `The next sequence number of producer ${producerId} is ${expected}, not ${sequence}`;
    this.#refuseConfirmed(waiter, refuse(code, message));
  }

  #refuseConfirmed(waiter: number, refusal: Refusal): void {
    const { sink } = this.#replica;
    this.#replica.confirm(
      () => sink.refused(waiter, refusal),
      (reason) => sink.refused(waiter, reason),
    );
  }
}

/** Why this node cannot take a batch, whatever its producer has sent before; undefined if it can. */
export function batchRefusal({ gate, state }: Replica, batch: EncodedBatch): Refusal | undefined {
  const closed = gate.retryRefusal;
  if (closed !== undefined) return closed;
  const topic = state.byId(batch.topicId);
  if (topic === undefined || topic.isBeingDeleted || topic.mode === "rocket") return NO_TOPIC;
  if (batch.partition < 0 || batch.partition >= topic.partitions)
    return noSuchPartition(topic, batch.partition);
  return isValid(batch) ? undefined : INVALID;
}

function isValid({ count, producerId, epoch, sequence }: EncodedBatch): boolean {
  if (count < 1) return false;
  if (producerId < 0) return true;
  const isInRange = epoch >= 0 && epoch <= EPOCH_MAX && sequence >= 0 && sequence <= SEQUENCE_MAX;
  return isInRange && Number.isSafeInteger(producerId);
}

// Produce: checks each partition's batch, submits it, and answers when all are committed. A large request takes turns with
// others, and each batch is judged by itself.

import { limits } from "../../base/config/mod.ts";
import { free } from "../../base/lib/codecs/bytes.ts";
import { AT } from "../../base/model/batches/layout.ts";
import { batchBytesAt } from "../../base/model/batches/whole.ts";
import { type Refusal, refuse } from "../../base/model/errors.ts";
import { emptyEncodedBatch } from "../../base/model/produce.ts";
import { CODEC } from "../../base/model/record.ts";
import { isName } from "../../engine/topics/mod.ts";
import { ANSWERS_ITSELF, api, type ConnectionCall, topicDenial } from "./api.ts";
import { type BatchHeader, readHeader } from "./batches/batch-check.ts";
import { widenWindow } from "./batches/portable.ts";
import { BatchRefused } from "./batches/refused.ts";
import { StoredForm } from "./batches/stored-form.ts";
import { unpack } from "./batches/unpack.ts";
import { CODE, codeOf } from "./codes.ts";
import { storedCodec, wholeBytesMinOf } from "./compression.ts";
import { inTime } from "./groups/shared.ts";
import { topicWith } from "./topics.ts";
import { errorOf, mayTransact, senderOf } from "./transactions.ts";
import { BATCH_TURN_BYTES, REPLY_CULPRITS_MAX, TURN_BYTES } from "./tuning.ts";
import {
  bytes,
  type Given,
  int16,
  int32,
  int64,
  listOf,
  nullable,
  since,
  string,
  struct,
  type ValueOf,
} from "./wire/fields.ts";
import type { WaitingWrite } from "./writes.ts";

const REQUEST = struct({
  transactionalId: since(3, nullable(string)),
  acks: int16,
  timeoutMs: int32,
  topics: listOf({ name: string, partitions: listOf({ index: int32, records: nullable(bytes) }) }),
});

const REPLY = struct({
  topics: listOf({
    name: string,
    partitions: listOf({
      index: int32,
      error: int16,
      offset: int64,
      appendMs: since(2, int64),
      startOffset: since(5, int64),
      culprits: since(8, listOf({ index: int32, message: nullable(string) })),
      message: since(8, nullable(string)),
    }),
  }),
  throttleMs: since(1, int32),
});

type Request = ValueOf<typeof REQUEST>;
type Reply = Given<ValueOf<typeof REPLY>>;

/** After these errors a client sends its batch again. */
const RETRIED: ReadonlySet<number> = new Set([
  CODE.corruptMessage,
  CODE.unknownTopicOrPartition,
  CODE.notLeader,
  CODE.requestTimedOut,
  CODE.notEnoughReplicas,
  CODE.storageError,
]);

/** The errors of a partition for those of the coordinator. */
const OF_COORDINATOR: ReadonlyMap<number, number> = new Map([
  [CODE.notCoordinator, CODE.notLeader],
  [CODE.coordinatorLoading, CODE.notEnoughReplicas],
]);

const UNPACKED_LIMIT = "max.decompressed.message.bytes";
const NO_BYTES = new Uint8Array(0);
const form = new StoredForm();
const encoded = emptyEncodedBatch();

/** The batch of one partition, and its part of the reply. */
class Part implements WaitingWrite {
  error: number = CODE.none;
  offset = -1;
  appendMs = -1;
  startOffset = -1;
  culprits: readonly { readonly index: number; readonly message: string }[] | undefined;
  message: string | null = null;
  topicId = 0;
  count = 0;
  valueBytes = 0;
  isIdempotent = false;
  readonly index: number;
  readonly topic: string;
  readonly deadlineMs: number;
  /** The batch as it was sent, until it is submitted. */
  records: Uint8Array;
  readonly #produce: Produce;

  constructor(produce: Produce, topic: string, index: number, records: Uint8Array) {
    this.#produce = produce;
    this.topic = topic;
    this.index = index;
    this.records = records;
    this.deadlineMs = produce.deadlineMs;
  }

  end(error: number, isNew: boolean): void {
    this.error = error;
    this.#produce.ended(this, isNew);
  }
}

/** The errors with which idempotent and transactional producers learn of each other, or of a gap that they then close. */
const CONFLICTS: ReadonlySet<number> = new Set([
  CODE.outOfOrderSequence,
  CODE.invalidProducerEpoch,
  CODE.invalidTransactionState,
  CODE.invalidProducerIdMapping,
  CODE.unknownProducerId,
  CODE.producerFenced,
  CODE.transactionAbortable,
]);

const refused = (refusal: Refusal): BatchRefused =>
  new BatchRefused(codeOf(refusal), refusal.message ?? refusal.code);

/** One Produce request on its way. */
class Produce {
  readonly deadlineMs: number;
  readonly #call: ConnectionCall;
  readonly #acks: number;
  readonly #transactionalId: string | null;
  readonly #parts: Part[] = [];
  readonly #reply: Reply;
  /** Bytes of records that the request has worked on in its present turn. */
  #turnBytes = 0;
  #isLate = false;
  #culpritsLeft = REPLY_CULPRITS_MAX;
  /** The parts without an outcome, and one more until all are submitted. */
  #open = 1;

  constructor(request: Request, call: ConnectionCall) {
    const { writeTimeoutMs } = call.serving.config;
    const timeoutMs = request.timeoutMs > 0 ? request.timeoutMs : writeTimeoutMs;
    this.deadlineMs = performance.now() + Math.min(timeoutMs, limits.WRITE_TIMEOUT_MS_MAX);
    this.#call = call;
    this.#acks = request.acks;
    this.#transactionalId = request.transactionalId;
    const topics: { name: string; partitions: Part[] }[] = [];
    for (const { name, partitions: sent } of request.topics) {
      const partitions: Part[] = [];
      for (const { index, records } of sent) {
        const part = new Part(this, name, index, records ?? NO_BYTES);
        partitions.push(part);
        this.#parts.push(part);
      }
      topics.push({ name, partitions });
    }
    this.#reply = { topics, throttleMs: call.throttleMs };
    if (request.acks === 0) call.omitReply();
  }

  /** Submits the parts in their order. Returns a promise if one has to wait for its turn, or for decompression in another thread. */
  submit(from = 0): Promise<void> | undefined {
    for (let i = from; i < this.#parts.length; i++) {
      if (this.#call.isClosed) return undefined;
      if (this.#turnBytes >= TURN_BYTES) return this.#submitInTurn(i);
      const part = this.#parts[i] as Part;
      this.#turnBytes += BATCH_TURN_BYTES;
      let header: BatchHeader | undefined;
      try {
        this.#check(part);
        header = readHeader(part.records);
        const records = this.#recordsOf(part, header);
        if (records instanceof Promise) return this.#submitLater(i, header, records);
        this.#write(part, header, records);
      } catch (error) {
        this.#refuse(part, error, header);
      }
    }
    this.#call.letNextBegin(this.#parts.length);
    this.#countDown();
    return undefined;
  }

  ended(part: Part, isNew: boolean): void {
    if (part.error !== CODE.none) this.#failed(part);
    else if (isNew) {
      const traffic = this.#call.serving.traffic.of(part.topicId);
      traffic.recordsIn += part.count;
      traffic.bytesIn += part.valueBytes;
    }
    // This node may lead again before it reads the producer's next batch, which would then overtake a lost one.
    if (part.isIdempotent && RETRIED.has(part.error)) this.#call.stopBatches();
    this.#countDown();
  }

  async #submitInTurn(i: number): Promise<void> {
    await this.#call.writes.submitQueue.next(this.#call.grant.scope);
    this.#turnBytes = 0;
    this.#isLate = performance.now() >= this.deadlineMs;
    await this.submit(i);
  }

  async #submitLater(i: number, header: BatchHeader, records: Promise<Uint8Array>): Promise<void> {
    const part = this.#parts[i] as Part;
    try {
      this.#write(part, header, await records);
    } catch (error) {
      this.#refuse(part, error, header);
    }
    await this.submit(i + 1);
  }

  /** Makes the checks that do not need the batch. */
  #check({ topic }: Part): void {
    if (Math.abs(this.#acks) > 1)
      throw new BatchRefused(CODE.invalidRequiredAcks, `acks is ${this.#acks}, not -1, 0 or 1`);
    const denied = topicDenial(this.#call, "produce", topic);
    if (denied !== undefined)
      throw new BatchRefused(CODE.topicAuthorizationFailed, denied.message ?? "");
    const id = this.#transactionalId;
    if (id !== null && !mayTransact(this.#call, id))
      throw new BatchRefused(
        CODE.transactionalIdAuthorizationFailed,
        "The id is not among the user's groups",
      );
    if (this.#isLate)
      throw new BatchRefused(CODE.requestTimedOut, "The log did not take the batch in time");
  }

  /** The decompressed records of a batch; undefined if it is not compressed. */
  #recordsOf(part: Part, { codec }: BatchHeader): Uint8Array | Promise<Uint8Array> | undefined {
    const { bodyBytesMax } = this.#call.serving.config;
    if (part.records.length > bodyBytesMax)
      throw new BatchRefused(
        CODE.messageTooLarge,
        `Batch has ${part.records.length} bytes: RF_BODY_BYTES_MAX is ${bodyBytesMax}`,
      );
    this.#turnBytes += part.records.length;
    if (codec === 0) return undefined;
    // A decompression that fails may have worked up to the limit.
    this.#turnBytes += bodyBytesMax;
    const counted = (records: Uint8Array): Uint8Array => {
      this.#turnBytes += records.length - bodyBytesMax;
      return records;
    };
    const packed = part.records.subarray(AT.records);
    if (codec === CODEC.zstd) widenWindow(packed);
    const records = unpack(codec, packed, bodyBytesMax, this.#call.serving.memoryGate);
    return records instanceof Promise ? records.then(counted) : counted(records);
  }

  #write(part: Part, header: BatchHeader, unpacked: Uint8Array | undefined): void {
    const { broker, serving, writes } = this.#call;
    const gate = broker.writeGate();
    if (gate !== undefined) throw refused(gate);
    const topic = topicWith(broker, part.topic, part.index);
    if (topic === undefined) {
      const code = isName(part.topic) ? CODE.unknownTopicOrPartition : CODE.invalidTopic;
      throw new BatchRefused(code, "No such topic or partition");
    }
    const { isAppendTime, isCompacted, batchBytesMax, named } = broker.topicSettings(topic.id);
    if (part.records.length > batchBytesMax)
      throw new BatchRefused(
        CODE.messageTooLarge,
        `Batch has ${part.records.length} bytes: max.message.bytes is ${batchBytesMax}`,
      );
    const { messageBytesMax } = serving.config;
    const unpackedMax = Number((unpacked && named[UNPACKED_LIMIT]) ?? Infinity);
    const rules = {
      recordBytesMax: Math.min(messageBytesMax, unpackedMax),
      limitName: unpackedMax < messageBytesMax ? UNPACKED_LIMIT : "RF_RECORD_BYTES_MAX",
      keepsEventTime: !isAppendTime,
      needsKeys: isCompacted,
      codec: storedCodec(this.#call, topic.id, header.codec),
      wholeBytesMin: wholeBytesMinOf(this.#call, topic.id, header.codec),
    };
    const { check } = form;
    encoded.body = form.of(header, unpacked, rules);
    this.#call.stats.countForm(batchBytesAt(encoded.body, 0) > 0, header.count);
    if (unpacked !== undefined) free(unpacked);
    encoded.topicId = topic.id;
    encoded.partition = part.index;
    encoded.count = header.count;
    encoded.eventMsMin = check.eventMsMin;
    encoded.isTimed = check.isTimed;
    encoded.eventMsMax = check.eventMsMax;
    encoded.producerId = header.producerId;
    encoded.epoch = header.epoch;
    encoded.sequence = header.sequence;
    encoded.transaction = 0;
    encoded.mayLeaveGap = false;
    encoded.appendMs = -1;
    part.records = NO_BYTES;
    part.topicId = topic.id;
    part.count = header.count;
    part.isIdempotent = header.producerId !== -1;
    part.valueBytes = check.valueBytes;
    part.startOffset = broker.records.range(topic.id, part.index).startOffset;
    this.#open += 1;
    const refusal = header.isTransactional
      ? this.#transact(part)
      : writes.submit(this.#call.grant.scope, part, broker, encoded);
    encoded.body = NO_BYTES;
    if (refusal !== undefined) {
      this.#open -= 1;
      throw refused(refusal);
    }
    if (isAppendTime) part.appendMs = encoded.appendMs;
  }

  /** Adds the checked batch to its transaction. */
  #transact(part: Part): Refusal | undefined {
    const call = this.#call;
    const { producerId, epoch } = encoded;
    const id = this.#transactionalId;
    if (id === null)
      return refuse("invalid_parameter", "A transactional batch needs a transactional id");
    const sender = senderOf(call, { id, producerId, epoch }, call.version >= 12);
    const decided = call.broker.kafkaTransactions.admit(sender, encoded);
    if (decided === undefined)
      return call.writes.submit(call.grant.scope, part, call.broker, encoded);
    if (!(decided instanceof Promise)) return decided;
    void inTime(call, decided).then((outcome) => {
      const error = errorOf(outcome);
      const isAbortable = error === CODE.invalidTransactionState && call.version >= 11;
      part.end(
        isAbortable ? CODE.transactionAbortable : (OF_COORDINATOR.get(error) ?? error),
        false,
      );
    });
    return undefined;
  }

  #refuse(part: Part, error: unknown, header: BatchHeader | undefined): void {
    if (!(error instanceof BatchRefused)) throw error;
    const { code, message, culprits } = error;
    part.records = NO_BYTES;
    part.error = code;
    part.message = message;
    part.culprits = culprits.slice(0, this.#culpritsLeft).map((index) => ({ index, message }));
    this.#culpritsLeft -= part.culprits.length;
    this.#failed(part);
    // An unknown producer may begin at any sequence number, so its next batch in flight would overtake this one.
    const { broker } = this.#call;
    const topicId = header?.isTransactional ? broker.topic(part.topic)?.id : undefined;
    const id = this.#transactionalId;
    if (header !== undefined && topicId !== undefined && id !== null && mayTransact(this.#call, id))
      broker.kafkaTransactions.noteRefused(
        broker.kafkaTransactions.keyOf(id, this.#call.grant, header.producerId),
        {
          ...header,
          topicId,
          partition: part.index,
        },
      );
    if (RETRIED.has(code) && header?.producerId !== -1) this.#call.stopBatches();
  }

  #failed({ error, topic, message }: Part): void {
    this.#call.stats.countRefused(error);
    if (!CONFLICTS.has(error)) {
      const reason = `Kafka's error ${error}${message ? `: ${message}` : ""}`;
      const mayPass = RETRIED.has(error) && error !== CODE.corruptMessage;
      this.#call.serving.refusals.refused({ topic, mayPass, reason, count: 1 });
    }
    // Without a reply, only a closed connection tells a producer to look for the leader again.
    if (this.#acks === 0) this.#call.hangUp();
  }

  #countDown(): void {
    this.#open -= 1;
    if (this.#open === 0) this.#call.answer(this.#reply);
  }
}

/** Writes batches. It is offered from version 0, because librdkafka 2.0 otherwise does not compress; batches of that age are refused. */
export const PRODUCE = api({
  name: "Produce",
  key: 0,
  versions: [0, 12],
  flexibleFrom: 9,
  request: REQUEST,
  reply: REPLY,
  handle: (request, call: ConnectionCall) => {
    new Produce(request, call).submit()?.catch((error: unknown) => call.fail(error));
    return ANSWERS_ITSELF;
  },
});

// Defines the binary messages (frames) between an HTTP thread and the main thread, which owns the log, and the memory that all threads share.

import { limits } from "../../../base/config/mod.ts";
import { decodeText, encodeText } from "../../../base/lib/codecs/bytes.ts";
import type { QueueWriter } from "../../../base/lib/runtime/shared-queue.ts";
import type { KvWrite } from "../../../base/model/kv.ts";
import type { Ack, ProduceRequest } from "../../../base/model/produce.ts";
import { packTraits, unpackTraits } from "../../../base/model/record.ts";
import { TOPIC_SLOTS, topicSlotOf } from "../../../base/model/topic-slots.ts";
import { ROUTE_NUMBERS } from "../stats.ts";

/** The kinds of frames that an HTTP thread sends to the main thread. A frame has numeric fields and bytes. */
export const TO_LOG = {
  /** Frame with a produce request, encoded by `writeProduce`. */
  produce: 1,
  /** Frame with a forwarded HTTP request. Fields: request number, length of the request head. Bytes: the head as JSON, then the body. */
  request: 2,
  /** Frame that reports that the client is ready for the next chunk of a reply. Field: request number. */
  more: 3,
  /** Frame that reports that the client of a forwarded request has disconnected. Field: request number. */
  gone: 4,
  /** Frame that asks the main thread for the id of a topic. Bytes: the topic's name. */
  topic: 5,
  /** Flow-control frame that the main thread acknowledges when it reads it. Field: bytes of requests forwarded since the previous such frame. */
  window: 6,
  /** Frame with a key-value put or deletion, encoded by `writeKeyWrite`. */
  key: 7,
  /** Frame with a checked operation. Fields: request number, index in `OPERATIONS`. Bytes: the operation as JSON. */
  call: 8,
} as const;

/** The kinds of frames that the main thread sends to an HTTP thread. */
export const TO_HTTP = {
  /**
   * Frame that tells an HTTP thread that a write is stored. Fields: the write's id, its outcome as in
   * `ProduceSink.produced`, ms since disk submission.
   */
  produced: 1,
  /** Frame that reports a refused write. Field: id of the waiting write. Bytes: the refusal as JSON. */
  refused: 2,
  /**
   * An HTTP reply. The frame's numbers are the request number, the status, the length of the headers, and a value of `BODY`.
   * The frame's bytes are the headers as JSON, then the body.
   */
  reply: 3,
  /** Frame with the next chunk of a streamed reply. Fields: request number, 1 if more chunks follow. */
  piece: 4,
  /** Frame that reports that a streamed reply was aborted. Field: request number. */
  broken: 5,
  /** Frame that tells an HTTP thread to disable the idle timeout of a request's connection. Field: request number. */
  keepOpen: 6,
  /** Frame that answers a topic lookup. Fields: topic id, the `topicState` version for which the id is valid, its `max.message.bytes`, 1 for a rocket topic. Bytes: topic name. */
  topic: 7,
  /** Frame that acknowledges an HTTP thread's flow-control frame: the main thread has read all requests before it. Field: that frame's byte count. */
  window: 8,
  /** Frame with the JSON reply to an operation. Fields: request number, a value of `BODY`. A streamed reply comes as `reply`. */
  answer: 9,
  /** Frame that reports a refused operation. Field: request number. Bytes: the refusal as JSON. */
  callRefused: 10,
  /** Frame with the file of shared replies, which the HTTP thread keeps. Field: the file's number. Bytes: its content. */
  file: 11,
  /** A reply whose body is such a file. Fields: request number, status, the file's number. Bytes: the headers as JSON. */
  sharedReply: 12,
} as const;

/** How much of the HTTP body a reply frame holds: all (sent with its length), all (sent in chunks), or only the beginning. */
export const BODY = { sized: 0, chunked: 1, begun: 2 } as const;

/** The HTTP headers of a forwarded request or of its reply, as name-value pairs. */
export type Head = readonly (readonly [string, string])[];

/** Node's decoder of a range, which works on any byte array. Wrapping each frame in a `Buffer` would double its cost. */
const { utf8Slice } = Buffer.prototype as {
  utf8Slice(this: Uint8Array, start: number, end: number): string;
};

/** The UTF-8 text in the bytes of a frame. */
export const textAt = (bytes: Uint8Array, from: number, byteCount: number): string =>
  utf8Slice.call(bytes, from, from + byteCount);

const ACKS: readonly Ack[] = ["configured", "leader", "majority", "all"];
const RANGE_BYTES = 8;

const lengthOf = (bytes: Uint8Array | undefined): number => bytes?.length ?? -1;

/** Writes a produce request as one frame into the queue from an HTTP thread to the main thread. */
export function writeProduce(out: QueueWriter, waiter: number, request: ProduceRequest): void {
  const { key, idempotencyKey, headers, body, ranges, count } = request;
  const rangesBytes = ranges === undefined ? 0 : count * RANGE_BYTES;
  const others = (key?.length ?? 0) + (idempotencyKey?.length ?? 0) + (headers?.length ?? 0);
  out.begin(TO_LOG.produce, rangesBytes + others + body.length);
  const { numbers, at, bytes } = out;
  numbers[at] = waiter;
  numbers[at + 1] = request.topicId;
  numbers[at + 2] = request.partition;
  numbers[at + 3] = request.expectedOffset;
  numbers[at + 4] =
    4 * ACKS.indexOf(request.ack) +
    (request.refusesReuse === true ? 2 : 0) +
    (request.mayCreate === true ? 1 : 0);
  numbers[at + 5] = count;
  numbers[at + 6] = rangesBytes;
  numbers[at + 7] = lengthOf(key);
  numbers[at + 8] = lengthOf(idempotencyKey);
  numbers[at + 9] = lengthOf(headers);
  numbers[at + 10] = packTraits(request.traits);
  let { from } = out;
  if (ranges !== undefined)
    new Int32Array(bytes.buffer, bytes.byteOffset + from, 2 * count).set(
      ranges.subarray(0, 2 * count),
    );
  from += rangesBytes;
  if (others > 0) {
    for (const part of [key, idempotencyKey, headers]) {
      if (part === undefined) continue;
      bytes.set(part, from);
      from += part.length;
    }
  }
  bytes.set(body, from);
}

/** Decodes a produce frame into `request`, whose byte arrays then point into the frame's memory. */
export function readProduce(
  numbers: Float64Array,
  at: number,
  bytes: Uint8Array,
  start: number,
  byteCount: number,
  request: ProduceRequest,
): void {
  request.topicId = numbers[at + 1] as number;
  request.partition = numbers[at + 2] as number;
  request.expectedOffset = numbers[at + 3] as number;
  request.ack = ACKS[(numbers[at + 4] as number) >> 2] as Ack;
  request.refusesReuse = ((numbers[at + 4] as number) & 2) === 2;
  request.mayCreate = ((numbers[at + 4] as number) & 1) === 1;
  request.count = numbers[at + 5] as number;
  const rangesBytes = numbers[at + 6] as number;
  request.ranges =
    rangesBytes === 0
      ? undefined
      : new Int32Array(bytes.buffer, bytes.byteOffset + start, rangesBytes / 4);
  let from = start + rangesBytes;
  request.key = partAt(bytes, from, numbers[at + 7] as number);
  from += request.key?.length ?? 0;
  request.idempotencyKey = partAt(bytes, from, numbers[at + 8] as number);
  from += request.idempotencyKey?.length ?? 0;
  request.headers = partAt(bytes, from, numbers[at + 9] as number);
  from += request.headers?.length ?? 0;
  request.traits = unpackTraits(numbers[at + 10] as number);
  request.body = bytes.subarray(from, start + byteCount);
}

const partAt = (bytes: Uint8Array, from: number, length: number): Uint8Array | undefined =>
  length < 0 ? undefined : bytes.subarray(from, from + length);

/** Writes a key-value put or deletion as one frame into the queue from an HTTP thread to the main thread. */
export function writeKeyWrite(out: QueueWriter, waiter: number, write: KvWrite): void {
  const parts = [encodeText(write.namespace), write.key, write.idempotencyKey, write.value];
  out.begin(
    TO_LOG.key,
    parts.reduce((sum, part) => sum + (part?.length ?? 0), 0),
  );
  const { numbers, at, bytes } = out;
  numbers[at] = waiter;
  numbers[at + 1] = write.expectedCas;
  numbers[at + 2] = write.ttlMs;
  numbers[at + 3] = Number(write.isRenewal === true);
  numbers[at + 4] = ACKS.indexOf(write.ack);
  let { from } = out;
  for (const [i, part] of parts.entries()) {
    numbers[at + 5 + i] = lengthOf(part);
    if (part === undefined) continue;
    bytes.set(part, from);
    from += part.length;
  }
}

/** Decodes the frame of a key write. The bytes are copied, because the broker may keep them until the write is applied. */
export function readKeyWrite(
  numbers: Float64Array,
  at: number,
  bytes: Uint8Array,
  start: number,
): KvWrite {
  let from = start;
  const part = (length: number): Uint8Array | undefined => {
    if (length < 0) return undefined;
    from += length;
    return bytes.slice(from - length, from);
  };
  return {
    expectedCas: numbers[at + 1] as number,
    ttlMs: numbers[at + 2] as number,
    isRenewal: numbers[at + 3] === 1,
    ack: ACKS[numbers[at + 4] as number] as Ack,
    namespace: decodeText(part(numbers[at + 5] as number) as Uint8Array),
    key: part(numbers[at + 6] as number) as Uint8Array,
    idempotencyKey: part(numbers[at + 7] as number),
    value: part(numbers[at + 8] as number),
  };
}

/** HTTP threads are numbered from 1; thread 0 is the main thread. */
const THREADS_MAX = limits.HTTP_THREADS_MAX;

/** The routes that HTTP threads serve themselves. */
const OWN_ROUTES = [
  "POST /broker/topics/:topic/produce",
  "POST /broker/topics/:topic/produce-ndjson",
  "POST /kv/:namespace/*",
  "PUT /kv/:namespace/*",
  "DELETE /kv/:namespace/*",
  "POST /broker/commit",
  "POST /broker/lease",
  "POST /broker/settle",
];

/** Layout of the memory that all threads share: Int32 fields, then waiting writes and route counters, each by thread. */
const SLOTS_AT = 16;
const FIELDS_BYTES = 4 * (SLOTS_AT + TOPIC_SLOTS);
const THREAD_NUMBERS = OWN_ROUTES.length * ROUTE_NUMBERS;

/** Counters and flags in shared memory. Each is written by one thread, and all others may read it at any time. */
export class SharedNumbers {
  readonly memory: SharedArrayBuffer;
  readonly #fields: Int32Array;
  readonly #writes: Float64Array;
  readonly #counts: Float64Array;

  /** @param memory The shared buffer that another thread created; undefined: a new buffer is allocated. */
  constructor(
    memory = new SharedArrayBuffer(FIELDS_BYTES + 8 * (1 + THREAD_NUMBERS) * (THREADS_MAX + 1)),
  ) {
    this.memory = memory;
    this.#fields = new Int32Array(memory, 0, FIELDS_BYTES / 4);
    const numbers = new Float64Array(memory, FIELDS_BYTES);
    const threads = THREADS_MAX + 1;
    this.#writes = numbers.subarray(0, threads);
    this.#counts = numbers.subarray(threads);
  }

  /** Whether this node accepts writes at the moment. */
  get isWritable(): boolean {
    return Atomics.load(this.#fields, 0) === 1;
  }

  set isWritable(isWritable: boolean) {
    Atomics.store(this.#fields, 0, Number(isWritable));
  }

  /** Whether this node passes `/ready`. */
  get isReady(): boolean {
    return Atomics.load(this.#fields, 1) === 1;
  }

  set isReady(isReady: boolean) {
    Atomics.store(this.#fields, 1, Number(isReady));
  }

  /** A version number that changes whenever what a thread has cached of a topic may have become stale. */
  topicState(topicId: number): number {
    return Atomics.load(this.#fields, SLOTS_AT + topicSlotOf(topicId));
  }

  outdateTopics(isChanged: (slot: number) => boolean): void {
    for (let slot = 0; slot < TOPIC_SLOTS; slot++)
      if (isChanged(slot)) Atomics.add(this.#fields, SLOTS_AT + slot, 1);
  }

  /** Number of writes that wait for their outcome on the HTTP threads. */
  waitingWrites(thread: number): number {
    return this.#writes[thread] ?? 0;
  }

  setWaitingWrites(thread: number, writes: number): void {
    this.#writes[thread] = writes;
  }

  /** The shared memory in which a thread counts a route's requests; undefined for a route that only the main thread serves. */
  countsOf(thread: number, method: string, path: string): Float64Array | undefined {
    const i = OWN_ROUTES.indexOf(`${method} ${path}`);
    if (i < 0) return undefined;
    const from = thread * THREAD_NUMBERS + i * ROUTE_NUMBERS;
    return this.#counts.subarray(from, from + ROUTE_NUMBERS);
  }
}

/** Maximum number of writes that may wait for their outcome on each HTTP thread. */
export const waitersPerThread = (threads: number): number =>
  Math.floor(limits.WAITERS_MAX / threads);

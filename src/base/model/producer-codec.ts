// The keyed commands of idempotent producers. Each states all that is known of one producer in one partition, so the latest
// command is enough. They are written for every batch, so they are encoded and decoded without objects.
//
//   key:   producer id u64
//   value: time u64 | next sequence u32 | epoch u16 | batches u16 | newest batch first: first offset u64 | count u32

import { type ByteWriter, getU64, putU64, viewOf } from "../lib/codecs/bytes.ts";
import { COMMAND, COMMAND_HEADER_BYTES, finishCommand } from "./command-codec.ts";
import { KEYED_FIXED_BYTES, KEYED_TABLE } from "./keyed-commands.ts";

/** Number of batches of a producer whose repetition is recognised: as many as a Kafka client keeps in flight. */
export const PRODUCER_BATCHES_MAX = 5;
/** Sequence numbers continue at 0 after this one. */
export const SEQUENCE_MAX = 0x7f_ff_ff_ff;
/** The highest epoch of a producer. */
export const EPOCH_MAX = 0x7f_ff;

const KEY_BYTES = 8;
const VALUE_AT = KEYED_FIXED_BYTES + KEY_BYTES;
const BATCHES_AT = VALUE_AT + 16;
const BATCH_BYTES = 12;
/** The largest body of a producer's command. */
export const PRODUCER_BODY_BYTES_MAX = BATCHES_AT + PRODUCER_BATCHES_MAX * BATCH_BYTES;

/** The identity of a producer's state. */
export interface ProducerAddress {
  topicId: number;
  partition: number;
  producerId: number;
}

/** What is known of one producer in one partition. Read and written in place. */
export interface ProducerState extends ProducerAddress {
  /** When its last batch was appended. */
  timeMs: number;
  /** The sequence number with which its next batch must begin. */
  nextSequence: number;
  epoch: number;
  /** Number of valid elements in `firstOffsets` and `counts`, which begin with the newest batch. 0: the producer is forgotten. */
  batches: number;
  readonly firstOffsets: Float64Array;
  readonly counts: Uint32Array;
}

/** Returns a blank state of a producer, for the decoder to fill. */
export const newProducerState = (): ProducerState => ({
  topicId: 0,
  partition: 0,
  producerId: 0,
  timeMs: 0,
  nextSequence: 0,
  epoch: 0,
  batches: 0,
  firstOffsets: new Float64Array(PRODUCER_BATCHES_MAX),
  counts: new Uint32Array(PRODUCER_BATCHES_MAX),
});

const scratch = new Uint8Array(PRODUCER_BODY_BYTES_MAX);
const scratchView = viewOf(scratch);
/** The bytes of `scratch` that a command has, by its number of batches. */
const BODIES = Array.from({ length: PRODUCER_BATCHES_MAX + 1 }, (_, batches) =>
  scratch.subarray(0, batches === 0 ? VALUE_AT : BATCHES_AT + batches * BATCH_BYTES),
);

/** Appends the command that stores a producer's state, or that forgets the producer if the state has no batches. */
export function putProducer(writer: ByteWriter, state: ProducerState): void {
  const at = writer.reserve(COMMAND_HEADER_BYTES);
  writeProducer(scratchView, 0, state);
  writer.raw(BODIES[state.batches] as Uint8Array);
  finishCommand(writer, at, state.batches === 0 ? COMMAND.keyedRemoved : COMMAND.keyedSet);
}

/** Encodes a producer's state as the body of its command, at a position with room for `PRODUCER_BODY_BYTES_MAX`. */
export function writeProducer(view: DataView, at: number, state: ProducerState): void {
  view.setUint32(at, state.topicId, true);
  view.setUint16(at + 4, state.partition, true);
  view.setUint16(at + 6, KEYED_TABLE.producerAdvanced, true);
  view.setUint16(at + 8, KEY_BYTES, true);
  putU64(view, at + KEYED_FIXED_BYTES, state.producerId);
  putU64(view, at + VALUE_AT, state.timeMs);
  view.setUint32(at + VALUE_AT + 8, state.nextSequence, true);
  view.setUint16(at + VALUE_AT + 12, state.epoch, true);
  view.setUint16(at + VALUE_AT + 14, state.batches, true);
  for (let i = 0; i < state.batches; i++) {
    putU64(view, at + BATCHES_AT + i * BATCH_BYTES, state.firstOffsets[i] as number);
    view.setUint32(at + BATCHES_AT + i * BATCH_BYTES + 8, state.counts[i] as number, true);
  }
}

/** Decodes topic, partition and producer id from the body of a producer's command at `at`. */
export function readProducerAddress(view: DataView, at: number, place: ProducerAddress): void {
  place.topicId = view.getUint32(at, true);
  place.partition = view.getUint16(at + 4, true);
  place.producerId = getU64(view, at + KEYED_FIXED_BYTES);
}

/** The time in the body at `at` of a command that stores a producer's state. */
export const producerTimeAt = (view: DataView, at: number): number => getU64(view, at + VALUE_AT);

/** Decodes the body at `at` of a command that stores a producer's state. */
export function readProducer(view: DataView, at: number, state: ProducerState): void {
  readProducerAddress(view, at, state);
  state.timeMs = producerTimeAt(view, at);
  state.nextSequence = view.getUint32(at + VALUE_AT + 8, true);
  state.epoch = view.getUint16(at + VALUE_AT + 12, true);
  state.batches = view.getUint16(at + VALUE_AT + 14, true);
  for (let i = 0; i < state.batches; i++) {
    state.firstOffsets[i] = getU64(view, at + BATCHES_AT + i * BATCH_BYTES);
    state.counts[i] = view.getUint32(at + BATCHES_AT + i * BATCH_BYTES + 8, true);
  }
}

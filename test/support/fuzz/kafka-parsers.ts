// The parsers of what Kafka's clients send, as targets of the fuzzer, and random records for them.

import { unpackLz4 } from "../../../src/base/lib/codecs/lz4.ts";
import { unpackSnappy } from "../../../src/base/lib/codecs/snappy.ts";
import { Unpacked } from "../../../src/base/lib/codecs/unpacked.ts";
import { AT } from "../../../src/base/model/batches/layout.ts";
import { CODEC, RecordCursor } from "../../../src/base/model/record.ts";
import { readHeader } from "../../../src/server/kafka/batches/batch-check.ts";
import { BatchWriter } from "../../../src/server/kafka/batches/batch-writer.ts";
import { BatchRefused, errorsOf } from "../../../src/server/kafka/batches/refused.ts";
import { StoredForm } from "../../../src/server/kafka/batches/stored-form.ts";
import { unpack as unpackBatch } from "../../../src/server/kafka/batches/unpack.ts";
import { ALL_APIS, decodeRequest } from "../../../src/server/kafka/protocol.ts";
import { Dismissed } from "../../../src/server/kafka/stats.ts";
import { Malformed, WireReader } from "../../../src/server/kafka/wire/reader.ts";
import { requestFrame } from "../kafka.ts";
import { decodeBatches, encodeBatch, type KafkaRecord, seal } from "../kafka-batch.ts";
import { packLz4, packSnappy } from "../kafka-codecs.ts";
import { Prng } from "../prng.ts";
import type { ParserTarget } from "./parsers.ts";
import { oneOf } from "./values.ts";

/** Bytes with lengths around those at which a varint grows, and with repetitions. */
export function randomBytes(random: Prng): Buffer {
  const length = oneOf(random, [0, 1, 5, 63, 64, 127, 128, 193, random.below(600), 8192]);
  const range = oneOf(random, [1, 3, 256]);
  return Buffer.from(Array.from({ length }, () => 255 - random.below(range)));
}

/** Records with null, empty, binary and repeated parts, and times in any order. */
export function randomRecords(random: Prng, count = 1 + random.below(6)): KafkaRecord[] {
  const orNull = () => (random.chance(0.25) ? null : randomBytes(random));
  return Array.from({ length: count }, () => ({
    key: orNull(),
    value: orNull(),
    headers: Array.from(
      { length: oneOf(random, [0, 0, 1, 3]) },
      () => [oneOf(random, ["a", "a", "", "é"]), orNull()] as const,
    ),
    timeMs: oneOf(random, [0, 1, 1_700_000_000_000 + random.below(1000), random.u32()]),
  }));
}

/** What a reader must get for written records. */
export const expected = (records: readonly KafkaRecord[], firstOffset = 0) =>
  records.map(({ key = null, value = null, headers = [], timeMs }, i) => ({
    offset: firstOffset + i,
    key: key === null ? null : Buffer.from(key),
    value: value === null ? null : Buffer.from(value),
    headers: headers.map(([name, part]) => [
      Buffer.from(name),
      part === null ? null : Buffer.from(part),
    ]),
    timeMs,
  }));

const form = new StoredForm();

/** Converts a batch to stored records and back. */
export function roundTrip(
  batch: Uint8Array,
  unpack?: (codec: number, packed: Uint8Array) => Uint8Array,
): Uint8Array {
  const header = readHeader(batch);
  const packed = batch.subarray(AT.records);
  const records = unpack?.(header.codec, packed) ?? packed;
  const { codec } = header;
  const rules = { recordBytesMax: 1 << 20, keepsEventTime: true, needsKeys: false, codec };
  const stored = form.of(header, records, { ...rules, wholeBytesMin: Infinity });
  if (stored.length !== form.check.plainBytes) throw new Error("Records have another size");
  const cursor = new RecordCursor().reset(stored, 0, stored.length);
  const writer = new BatchWriter(false, 16);
  while (cursor.next()) writer.add(cursor, Infinity);
  if (cursor.offset !== header.count - 1) throw new Error("Stored records are broken");
  return writer.finish();
}

/** Reads as if a message had small random lengths and numbers. */
class RandomReader extends WireReader {
  readonly #random: Prng;
  constructor(random: Prng) {
    super();
    this.#random = random;
  }
  override int8 = () => this.#random.below(3);
  override int16 = this.int8;
  override int32 = this.int8;
  override int64 = () => this.#random.below(5) - 2;
  override varint = () => 1 + this.#random.below(3);
  override bytes = (count: number) => Buffer.alloc(count, "a");
  override text = (count: number) => "ab".slice(0, count);
  override expectItems = () => undefined;
  override skipTags = () => undefined;
}

/** Valid frames of every request in every version. */
export const randomRequests = (random: Prng): Buffer[] =>
  ALL_APIS.flatMap((api) =>
    Array.from({ length: api.versions[1] - api.versions[0] + 1 }, (_, i) => {
      const version = api.versions[0] + i;
      const form = { version, isFlexible: version >= (api.flexibleFrom ?? Infinity) };
      return requestFrame(api, api.request.decoder(form)(new RandomReader(random)), version);
    }),
  );

function isAccepted(
  parse: () => unknown,
  ...known: readonly (new (
    ...all: never[]
  ) => Error)[]
): boolean {
  try {
    parse();
    return true;
  } catch (error) {
    if (known.some((kind) => error instanceof kind)) return false;
    throw error;
  }
}

const seeding = new Prng(1);
const several = (make: () => Uint8Array): Uint8Array[] =>
  Array.from({ length: 30 }, () => new Uint8Array(make()));
const UNPACKED_BYTES_MAX = 50_000;

const decompressor = (
  name: string,
  pack: typeof packLz4,
  unpack: typeof unpackLz4,
): ParserTarget => ({
  name,
  seeds: several(() => pack(Buffer.concat([randomBytes(seeding), randomBytes(seeding)]), seeding)),
  run: (input) =>
    isAccepted(() => {
      const output = new Unpacked(errorsOf(name), input, UNPACKED_BYTES_MAX);
      if (unpack(input, output).length > UNPACKED_BYTES_MAX)
        throw new Error("Output exceeds its limit");
    }, BatchRefused),
});

export const KAFKA_TARGETS: readonly ParserTarget[] = [
  {
    name: "kafka request",
    seeds: randomRequests(seeding).map((frame) => new Uint8Array(frame.subarray(4))),
    run: (input) =>
      isAccepted(
        () => decodeRequest(new WireReader().reset(Buffer.from(input)), undefined),
        Malformed,
        Dismissed,
      ),
  },
  {
    name: "kafka batch",
    seeds: several(() => encodeBatch(randomRecords(seeding))),
    run: (input, random) => {
      // Most inputs get a right checksum, or the reader would look no further.
      const batch =
        input.length > AT.records && random.chance(0.9) ? seal(Buffer.from(input)) : input;
      // The records are plain whatever the codec, but an unknown one is refused, as it is before a node stores a batch.
      const plain = (codec: number, records: Uint8Array): Uint8Array =>
        codec <= CODEC.zstd ? records : (unpackBatch(codec, records, 1) as Uint8Array);
      return isAccepted(() => decodeBatches(roundTrip(batch, plain)), BatchRefused);
    },
  },
  decompressor("lz4", packLz4, unpackLz4),
  decompressor("snappy", packSnappy, unpackSnappy),
];

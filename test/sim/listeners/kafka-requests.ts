// Draws requests of Kafka's protocol from their declarations, so that a new request or field is drawn without a change here.
// A declaration shows its fields only to a reader, so the shape of a message is what its decoder makes of a reader of markers.

import { CODEC } from "../../../src/base/model/record.ts";
import { BROKER_TUNING } from "../../../src/engine/broker/tuning.ts";
import type { ALL_APIS } from "../../../src/server/kafka/protocol.ts";
import type { Field } from "../../../src/server/kafka/wire/fields.ts";
import { Malformed, WireReader } from "../../../src/server/kafka/wire/reader.ts";
import { WireWriter } from "../../../src/server/kafka/wire/writer.ts";
import { encodeBatch } from "../../support/kafka-batch.ts";
import { packLz4, packSnappy, portablePack } from "../../support/kafka-codecs.ts";
import { kindOf, type Values } from "./values.ts";

type Api = (typeof ALL_APIS)[number];

/** One version of a request. */
interface Dialect {
  readonly api: Api;
  readonly version: number;
  readonly shape: unknown;
  /** The paths of the fields that may be null, and the kinds of all fields. */
  readonly nullable: ReadonlySet<string>;
  readonly kinds: ReadonlySet<string>;
  encode(request: unknown): Buffer;
  /** Decodes the frame of a reply, without its size. Throws if the frame is not exactly one reply. */
  decode(frame: Buffer): unknown;
}

/** A request of Kafka's protocol. */
export interface KafkaRequest {
  readonly dialect: Dialect;
  readonly body: unknown;
}

const BITS: Readonly<Record<string, number>> = {
  "#int8": 8,
  "#int16": 16,
  "#int32": 32,
  "#int64": 54,
};
/** The node gives large batches in gzip and zstd to the runtime's threads, which do not follow a seed. */
const PACKERS = [
  [CODEC.lz4, packLz4],
  [CODEC.snappy, packSnappy],
] as const;
const dialects = new Map<string, Dialect>();

/** Draws a request in one of its versions. */
export function drawKafka(values: Values, api: Api): KafkaRequest {
  // Drawn ids name no topic, so most fetches use the versions with names.
  const [from, to] = api.name === "Fetch" && !values.isOdd() ? [4, 12] : api.versions;
  const version = from + values.prng.below(to - from + 1);
  const dialect = dialectOf(api, version);
  values.begin(dialect.kinds);
  return { dialect, body: drawValue(values, dialect, dialect.shape, []) };
}

/** Decodes a message whose fields are markers of their types, and whose lists have one item. Length number `nullAt` is null. */
function probe(
  decode: (reader: WireReader) => unknown,
  nullAt: number,
): { shape: unknown; lengths: number } {
  let lengths = 0;
  const reader = {
    ...Object.fromEntries(Object.keys(BITS).map((marker) => [marker.slice(1), () => marker])),
    varint: () => (lengths++ === nullAt ? 0 : 2),
    text: () => "#text",
    bytes: (count: number) => (count === 16 ? "#uuid" : "#bytes"),
    skipTags: () => undefined,
    expectItems: () => undefined,
  };
  return { shape: decode(reader as unknown as WireReader), lengths };
}

function leavesOf(shape: unknown, names: readonly string[] = []): [readonly string[], unknown][] {
  if (Array.isArray(shape)) return shape.flatMap((item) => leavesOf(item, names));
  if (typeof shape !== "object" || shape === null) return [[names, shape]];
  return Object.entries(shape).flatMap(([name, member]) => leavesOf(member, [...names, name]));
}

/** The kinds of a request's fields. */
export const kindsOfApi = (api: Api): ReadonlySet<string> => dialectOf(api, api.versions[1]).kinds;

/** One version of a request. */
export const dialectOf = (api: Api, version: number): Dialect =>
  dialects.getOrInsertComputed(`${api.name} ${version}`, () => newDialect(api, version));

function newDialect(api: Api, version: number): Dialect {
  const form = { version, isFlexible: version >= (api.flexibleFrom ?? Infinity) };
  const prober = api.request.decoder({ version, isFlexible: true });
  const { shape, lengths } = probe(prober, -1);
  const nullable = new Set<string>();
  for (let at = 0; at < lengths; at++) {
    try {
      for (const [names, leaf] of leavesOf(probe(prober, at).shape))
        if (leaf === null) nullable.add(names.join());
    } catch (error) {
      if (!(error instanceof Malformed)) throw error;
    }
  }
  const kinds = new Set(leavesOf(shape).map(([names]) => kindOf(names.at(-1) ?? "", names.at(-2))));
  const [write, read] = [(api.request as Field<unknown>).encoder(form), api.reply.decoder(form)];
  const encode = (request: unknown): Buffer => {
    const writer = new WireWriter();
    writer.reserve(4);
    writer.int16(api.key);
    writer.int16(version);
    writer.int32(api.key);
    writer.int16(0);
    if (form.isFlexible) writer.int8(0);
    write(writer, request);
    writer.bytes.writeInt32BE(writer.length - 4);
    return writer.written();
  };
  const decode = (frame: Buffer): unknown => {
    const reader = new WireReader().reset(frame);
    if (reader.int32() !== api.key)
      throw new Error(`${api.name} gets the reply to another request`);
    if (form.isFlexible && api.name !== "ApiVersions") reader.skipTags();
    const reply = read(reader);
    if (reader.skip(0) !== frame.length) throw new Error(`The reply to ${api.name} is too long`);
    return reply;
  };
  return { api, version, shape, nullable, kinds, encode, decode };
}

function drawValue(
  values: Values,
  dialect: Dialect,
  shape: unknown,
  names: readonly string[],
  isItem = false,
): unknown {
  const name = names.at(-1) ?? "";
  const kind = kindOf(name, names.at(-2));
  if (!isItem && dialect.nullable.has(names.join())) {
    const isUsuallyNull = ["id", "instanceid", "assignments"].includes(kind) && !values.knows(kind);
    if (
      values.prng.chance(
        isUsuallyNull ? (kind === "id" && values.focus === "id" ? 0.2 : 0.7) : 0.05,
      )
    )
      return null;
  }
  if (Array.isArray(shape)) {
    const isLeftOut =
      shape.length === 0 || (["assignments", "owned"].includes(kind) && values.prng.chance(0.6));
    return isLeftOut ? [] : values.list(() => drawValue(values, dialect, shape[0], names, true));
  }
  if (shape === true) return values.prng.chance(name === "isDryRun" ? 0.1 : 0.5);
  // Most earlier requests name the queue, which Kafka's clients cannot join.
  if (shape === "#text" && kind === "group" && !values.knows("memberid") && values.prng.chance(0.7))
    return "g";
  if (shape === "#text") return values.text(kind);
  if (shape === "#uuid") return new Uint8Array(16).fill(values.isOdd() ? 1 : 0);
  if (shape === "#bytes") return bytesOf(values, dialect, kind);
  const bits = typeof shape === "string" ? BITS[shape] : undefined;
  if (bits !== undefined) return values.integer(kind, -(2 ** (bits - 1)), 2 ** (bits - 1) - 1);
  // Anything else that is no structure is the default of a field that this version lacks.
  if (typeof shape !== "object" || shape === null || ArrayBuffer.isView(shape)) return shape;
  return Object.fromEntries(
    Object.entries(shape).map(([one, member]) => [
      one,
      drawValue(values, dialect, member, [...names, one]),
    ]),
  );
}

function bytesOf(values: Values, { api }: Dialect, kind: string): Uint8Array {
  if (kind === "records") return batchOf(values);
  if (api.name !== "JoinGroup" || values.isOdd()) return Buffer.from(values.text("bytes"));
  // A consumer's subscription to one topic.
  const topic = Buffer.from(values.text("topic"));
  return Buffer.from([0, 0, 0, 0, 0, 1, 0, topic.length, ...topic, 255, 255, 255, 255]);
}

function batchOf(values: Values): Buffer {
  const { prng, batchPrng } = values;
  const drawn = values.list(() => ({
    key: prng.chance(0.2) ? null : values.text("key"),
    value: prng.chance(0.1) ? null : values.content(),
    headers: prng.chance(0.7) ? [] : values.list(() => [values.text("key"), null] as const),
    timeMs: values.isOdd() ? values.integer("time", -1, Number.MAX_SAFE_INTEGER) : Date.now(),
  }));
  const [codec = 0, packer] = values.hasCodecs && prng.chance(0.7) ? values.pick(PACKERS) : [];
  // Digits in a header make a batch large enough to stay whole, and let a compressed one shrink.
  const isWhole = batchPrng?.chance(0.6) === true;
  const digits = (): string =>
    Array.from({ length: BROKER_TUNING.wholeBytesMin / 8 }, () =>
      `${batchPrng?.below(100)}`.padEnd(8),
    ).join("");
  const records = drawn.map((record, i) =>
    isWhole && i === 0
      ? { ...record, headers: [...record.headers, ["filler", digits()] as const] }
      : record,
  );
  const pack = (bytes: Buffer): Uint8Array =>
    isWhole ? portablePack(codec, bytes) : (packer?.(bytes, prng) ?? bytes);
  if (!values.knows("producerid")) return encodeBatch(records, { attributes: codec, pack });
  return encodeBatch(records, {
    producerId: values.integer("producerid", -1, Number.MAX_SAFE_INTEGER),
    epoch: values.integer("epoch", -1, 2 ** 15 - 1),
    sequence: prng.chance(0.6) ? 0 : values.integer("sequence", -1, 2 ** 31 - 1),
    attributes: codec | (values.knows("id") ? 0x10 : 0),
    pack,
  });
}

// Malicious schemas and records that try to exhaust a node's resources. Each must hit a limit: on the number of values,
// nesting, size, memory or time.

import { deflateRawSync, zstdCompressSync } from "node:zlib";
import type { ErrorCode } from "../../../src/base/model/errors.ts";
import { recordBudget, TapWriter } from "../../../src/query/operators/decode/avro-tap.ts";
import type { Prng } from "../prng.ts";
import { oneOf } from "./values.ts";

/** A malicious schema with a record, which a node must refuse to decode. */
export interface NastyCase {
  readonly name: string;
  /** The decoding options of the query that reads the malicious record. */
  readonly decode: object;
  readonly record: Uint8Array;
  /** The error codes with which the node may refuse the malicious schema or record. */
  readonly errors: readonly ErrorCode[];
}

type Schema = string | object;
interface Field {
  readonly name: string;
  readonly type: Schema;
  readonly default?: unknown;
}

const NOTHING = new Uint8Array(0);
const SYNC_BYTES = 16;

const recordOf = (fields: readonly Field[], name = "R"): object => ({
  type: "record",
  name,
  fields,
});

/** Returns the bytes that `write` produces in Avro's binary encoding. */
function avro(write: (to: TapWriter) => void): Uint8Array {
  const to = new TapWriter(recordBudget(0));
  write(to);
  return to.view().slice();
}

/** Creates a nested Avro schema that decodes to `width ** depth` values: each level has `width` fields of the level below. */
export function doublingSchema(depth: number, hasDefaults: boolean, width = 2): object {
  let below: Schema = recordOf([], "R0");
  for (let level = 1; level <= depth; level++) {
    const first = below;
    const fields = Array.from({ length: width }, (_, i) => ({
      name: `f${i}`,
      type: i === 0 ? first : `R${level - 1}`,
      ...(hasDefaults && { default: {} }),
    }));
    below = recordOf(fields, `R${level}`);
  }
  return below as object;
}

/** Creates an Avro container file with one block. */
export function avroFile(
  schema: Schema,
  objects: number,
  block: Uint8Array,
  codec: "null" | "deflate" | "zstandard",
): Uint8Array {
  const packed =
    codec === "deflate"
      ? deflateRawSync(block)
      : codec === "zstandard"
        ? zstdCompressSync(block)
        : block;
  return avro((to) => {
    to.raw(Buffer.from("Obj\x01"));
    to.long(2);
    to.text("avro.schema");
    to.text(JSON.stringify(schema));
    to.text("avro.codec");
    to.text(codec);
    to.long(0);
    to.raw(new Uint8Array(SYNC_BYTES));
    to.long(objects);
    to.long(packed.length);
    to.raw(packed);
    to.raw(new Uint8Array(SYNC_BYTES));
  });
}

const invalid = (name: string, decode: object): NastyCase => ({
  name,
  decode: { type: "avro", ...decode },
  record: NOTHING,
  // A join request contains the schema twice, which may exceed the limit for the body size.
  errors: ["invalid_schema", "payload_too_large"],
});

const undecodable = (name: string, schema: Schema, record: Uint8Array): NastyCase => ({
  name,
  decode: { type: "avro", schema },
  record,
  errors: ["undecodable_record"],
});

const proto = (
  name: string,
  text: string,
  record: Uint8Array,
  error: ErrorCode = "undecodable_record",
): NastyCase => ({
  name: `Protobuf: ${name}`,
  decode: { type: "proto", message: "M", schema_text: text },
  record,
  errors: [error],
});

/** A random Avro type whose values are encoded in zero bytes. */
const emptyType = (random: Prng): Schema =>
  oneOf<Schema>(random, [
    "null",
    recordOf([], "E"),
    recordOf([{ name: "n", type: "null" }], "E"),
    { type: "fixed", name: "E", size: 0 },
  ]);

const longName = (random: Prng): string => "N".repeat(100_000 + random.below(50_000));

/** An unsigned varint, as Protobuf writes lengths. */
function varint(value: number): number[] {
  const bytes: number[] = [];
  let rest = value;
  for (; rest >= 128; rest = Math.floor(rest / 128)) bytes.push((rest % 128) + 128);
  return [...bytes, rest];
}

/** Protobuf messages nested `depth` levels deep, each in field 1 of its parent. */
function messagesInMessages(depth: number): Uint8Array {
  const parts: Buffer[] = [];
  for (let length = 0, i = 0; i < depth; i++) {
    const part = Buffer.from([10, ...varint(length)]);
    parts.push(part);
    length += part.length;
  }
  return Buffer.concat(parts.reverse());
}

const AVRO_CASES: readonly ((random: Prng) => NastyCase)[] = [
  (random) => {
    const width = 2 + random.below(3);
    const depth = 14 + random.below(46);
    return invalid(`defaults of ${width}^${depth} values`, {
      schema: doublingSchema(depth, true, width),
      writer_schema: recordOf([], `R${depth}`),
    });
  },
  (random) => {
    const depth = 17 + random.below(43);
    const hasDefaults = random.chance(0.5);
    return undecodable(`${2}^${depth} empty records`, doublingSchema(depth, hasDefaults), NOTHING);
  },
  (random) => {
    const depth = 17 + random.below(43);
    return {
      name: `2^${depth} defaults in a record of JSON`,
      decode: {
        type: "avro",
        encoding: "json",
        apply_defaults: true,
        schema: doublingSchema(depth, true),
      },
      record: Buffer.from("{}"),
      errors: ["undecodable_record"],
    };
  },
  (random) => {
    const depth = 65 + random.below(5000);
    const open = oneOf(random, ['{"type":"array","items":', '{"type":"map","values":', "["]);
    const close = open === "[" ? "]" : "}";
    return invalid(`${depth} times ${open}`, {
      schema_text: `${open.repeat(depth)}"null"${close.repeat(depth)}`,
    });
  },
  (random) => {
    const branches = Array.from({ length: 330 + random.below(1000) }, (_, i) =>
      recordOf([], `B${i}`),
    );
    return invalid(`two unions of ${branches.length} records`, {
      // In another namespace, no branch has the writer's full name, so each must be searched for.
      schema: { ...recordOf([{ name: "u", type: branches }]), namespace: "other" },
      writer_schema: recordOf([{ name: "u", type: branches.toReversed() }]),
    });
  },
  (random) =>
    invalid("thousands of fields", {
      schema: recordOf(
        Array.from({ length: 20_001 + random.below(5000) }, (_, i) => ({
          name: `f${i}`,
          type: "null",
        })),
      ),
    }),
  (random) => {
    const size = oneOf(random, [2 ** 20 + 1, 2 ** 31, 2 ** 53, 1e300, -1, 0.5]);
    const logicalType = oneOf(random, ["decimal", "uuid", "duration"]);
    return invalid(`a fixed of ${size} bytes`, {
      schema: recordOf([
        { name: "f", type: { type: "fixed", name: "F", size, logicalType, precision: 1e9 } },
      ]),
    });
  },
  (random) => {
    const type = longName(random);
    const fields = [{ name: "f", type }];
    return invalid("a long name of a type", {
      schema: oneOf(random, [recordOf(fields), recordOf([], `${type}-`), type]),
    });
  },
  (random) => {
    const items = 10_001 + random.below(50_000);
    return invalid(`a default of ${items} items`, {
      schema: recordOf([
        {
          name: "f",
          type: { type: "array", items: emptyType(random) },
          default: Array.from({ length: items }, () => null),
        },
      ]),
      writer_schema: recordOf([]),
    });
  },
  (random) => {
    const count = 2 ** (17 + random.below(37)) - 1;
    return undecodable(
      `an array of ${count} items without bytes`,
      recordOf([{ name: "a", type: { type: "array", items: emptyType(random) } }]),
      avro((to) => {
        // In Avro, a negative item count is followed by the size of the block in bytes.
        const isNegative = random.chance(0.5);
        to.long(isNegative ? -count : count);
        if (isNegative) to.long(0);
        to.long(0);
      }),
    );
  },
  (random) => {
    const blocks = 3 + random.below(10_000);
    return undecodable(
      `${blocks} blocks of items without bytes`,
      recordOf([{ name: "a", type: { type: "array", items: emptyType(random) } }]),
      avro((to) => {
        for (let i = 0; i < blocks; i++) to.long(60_000);
        to.long(0);
      }),
    );
  },
  (random) => {
    const links = 201 + random.below(100_000);
    const type = oneOf<Schema>(random, [["null", "R"], { type: "array", items: "R" }]);
    return undecodable(
      `a chain of ${links} records`,
      recordOf([{ name: "next", type }]),
      avro((to) => to.raw(new Uint8Array(links).fill(2))),
    );
  },
  (random) => {
    const depth = 2 + random.below(50);
    let type: Schema = "int";
    for (let i = 0; i < depth; i++) type = { type: "map", values: type };
    return undecodable(
      `${depth} maps in maps of 2^40 entries`,
      recordOf([{ name: "m", type }]),
      avro((to) => {
        for (let i = 0; i < depth; i++) {
          to.long(2 ** 40);
          to.text("");
        }
      }),
    );
  },
  (random) => {
    const objects = 1_000_000 + random.below(15_000_000);
    const codec = oneOf(random, ["deflate", "zstandard"] as const);
    const isList = random.chance(0.5);
    const items = { type: "array", items: "boolean" };
    const block = isList
      ? avro((to) => {
          to.long(objects);
          to.raw(new Uint8Array(objects));
          to.long(0);
        })
      : new Uint8Array(objects);
    return {
      name: `a file of ${objects} ${isList ? "items" : "objects"}, ${codec}`,
      decode: { type: "avro", encoding: "ocf" },
      record: avroFile(
        recordOf([{ name: "f", type: isList ? items : "boolean" }]),
        isList ? 1 : objects,
        block,
        codec,
      ),
      errors: ["undecodable_record"],
    };
  },
  (random) => {
    const depth = 17 + random.below(43);
    return {
      name: `a file whose schema has 2^${depth} values`,
      decode: { type: "avro", encoding: "ocf" },
      record: avroFile(doublingSchema(depth, true), 1 + random.below(60_000), NOTHING, "null"),
      errors: ["undecodable_record"],
    };
  },
];

const PROTO_CASES: readonly ((random: Prng) => NastyCase)[] = [
  (random) =>
    proto(
      "messages in messages",
      'syntax = "proto3"; message M { M m = 1; }',
      messagesInMessages(102 + random.below(2000)),
    ),
  (random) =>
    proto(
      "groups in groups",
      'syntax = "proto2"; message M { repeated group G = 1 { optional M m = 2; } }',
      new Uint8Array(101 + random.below(200_000)).fill(11),
    ),
  (random) =>
    proto(
      "a packed list that is cut off",
      'syntax = "proto3"; message M { repeated sint64 n = 1; }',
      Buffer.from([10, ...varint(2 ** (20 + random.below(11))), ...new Uint8Array(1000)]),
    ),
  (random) => {
    // Even an empty Protobuf message decodes to a default value for each of its fields.
    const fields = Array.from({ length: 8000 }, (_, i) => `int32 f${i} = ${i + 1};`).join(" ");
    const record = new Uint8Array(800_000 + random.below(100_000) * 2);
    for (let i = 0; i < record.length; i += 2) record[i] = 10;
    const text = `syntax = "proto3"; message E { ${fields} } message M { repeated E e = 1; }`;
    return proto("wide messages without bytes", text, record);
  },
  (random) => {
    const depth = 200 + random.below(5000);
    const text = `syntax = "proto3"; ${"message M { ".repeat(depth)}${"}".repeat(depth)}`;
    return proto("definitions in definitions", text, NOTHING, "invalid_schema");
  },
  (random) => {
    const text = `syntax = "proto3"; message M { ${longName(random)} f = 1; }`;
    return proto("a long name of a type", text, NOTHING, "invalid_schema");
  },
];

const JSON_CASES: readonly ((random: Prng) => NastyCase)[] = [
  (random) => {
    const depth = 201 + random.below(400_000);
    return {
      name: `JSON: ${depth} lists in lists`,
      decode: { type: "json" },
      record: Buffer.from(`{"a":${"[".repeat(depth)}${"]".repeat(depth)}}`),
      errors: ["undecodable_record"],
    };
  },
];

/** Picks a random malicious schema with its record. */
export const nastyCase = (random: Prng): NastyCase =>
  oneOf(random, [...AVRO_CASES, ...PROTO_CASES, ...JSON_CASES])(random);

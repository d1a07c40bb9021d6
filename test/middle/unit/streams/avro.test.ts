// The Avro decoder: schema resolution, defaults, aliases, logical types, encodings, and malicious data and schemas.

import { describe, expect, test } from "bun:test";
import { deflateRawSync, zstdCompressSync } from "node:zlib";
import avsc from "avsc";
import { crc32 } from "../../../../src/base/lib/codecs/checksum.ts";
import { writeJson } from "../../../../src/base/lib/json/json.ts";
import { mainThreadMs } from "../../../support/process/resources.ts";
import {
  type DecodeSpec,
  decodeAll,
  decodeOne,
  makeDecoders,
} from "../../../support/streams/inflate.ts";

const avro = (schema: unknown, more: Partial<DecodeSpec> = {}): DecodeSpec => ({
  type: "avro",
  encoding: "binary",
  schema,
  ...more,
});
const record = (...fields: readonly object[]) => ({ type: "record", name: "R", fields });
const encode = (schema: unknown, value: unknown): Uint8Array =>
  new Uint8Array(avsc.Type.forSchema(schema as avsc.Schema, { wrapUnions: true }).toBuffer(value));
/** Encodes a value with the writer's Avro schema and decodes it with the reader's. */
const resolve = (writer: unknown, reader: unknown, value: unknown) =>
  decodeOne(avro(reader, { writer_schema: writer }), encode(writer, value));
const refusalOf = (schema: unknown, more: Partial<DecodeSpec> = {}) => {
  const made = makeDecoders().get(avro(schema, more), "decode");
  return made.ok ? undefined : made.error;
};

test("a schema may begin with a byte order mark", () => {
  const spec = avro(undefined, { schema_text: '\ufeff{"type":\r\n"int"}' });
  expect(decodeOne(spec, Uint8Array.of(14))).toEqual(decodeOne(avro("int"), Uint8Array.of(14)));
  expect(makeDecoders().get(spec, "decode").ok).toBe(true);
});

test("a string keeps a leading U+FEFF", () => {
  const schema = record({ name: "a", type: "string" });
  expect(decodeOne(avro(schema), encode(schema, { a: "\ufeffx" }))).toEqual({ a: "\ufeffx" });
});

test("the reader's union decides whether a record is named", () => {
  const [a, b] = ["A", "B"].map((name) => ({ type: "record", name, fields: [] }));
  const of = (type: unknown) => record({ name: "u", type });
  expect(resolve(of(a), of([b, a]), { u: {} })).toEqual({ u: { "@type": "A" } });
  expect(resolve(of([a, b]), of(["null", a]), { u: { A: {} } })).toEqual({ u: {} });
});

test("in the JSON encoding, a record is named only if its branch is no guess", () => {
  const fields = [{ name: "n", type: "int" }];
  const type = ["A", "B"].map((name) => ({ type: "record", name, fields }));
  const spec = avro(record({ name: "u", type }), { encoding: "json" });
  const read = (u: unknown) => decodeOne(spec, Buffer.from(JSON.stringify({ u })));
  expect(read({ n: 1 })).toEqual({ u: { n: 1 } });
  expect(read({ B: { n: 1 } })).toEqual({ u: { n: 1, "@type": "B" } });
  expect(read({ n: 1, "@type": "B" })).toEqual({ u: { n: 1 } });
});

test("Debezium's date stays a number, unless the reader asks for a date", () => {
  const day = record({ name: "a", type: { type: "int", "connect.name": "io.debezium.time.Date" } });
  const date = record({ name: "a", type: { type: "int", logicalType: "date" } });
  expect(resolve(day, day, { a: 1 })).toEqual({ a: 1 });
  expect(resolve(day, date, { a: 1 })).toEqual({ a: "1970-01-02" });
});

describe("resolution", () => {
  const promoted = (from: unknown, to: unknown, value: unknown) =>
    resolve(record({ name: "a", type: from }), record({ name: "a", type: to }), { a: value });

  test.each([
    ["int", "long", 7, 7],
    ["int", "float", 16_777_217, 16_777_216],
    ["int", "double", 7, 7],
    ["long", "float", 7, 7],
    ["long", "double", 2 ** 40, 2 ** 40],
    ["float", "double", 0.5, 0.5],
    ["string", "bytes", "hi", "aGk="],
    ["bytes", "string", Buffer.from("hi"), "hi"],
  ])("%s is read as %s", (from, to, value, seen) => {
    expect(promoted(from, to, value)).toEqual({ a: seen });
  });

  test.each([
    ["long", "int"],
    ["double", "float"],
    ["string", "int"],
    ["boolean", "int"],
    [
      { type: "array", items: "string" },
      { type: "array", items: "int" },
    ],
    [
      { type: "fixed", name: "F", size: 2 },
      { type: "fixed", name: "F", size: 3 },
    ],
    [
      { type: "enum", name: "E", symbols: ["A"] },
      { type: "enum", name: "G", symbols: ["A"] },
    ],
  ])("%p is not read as %p", (from, to) => {
    const refusal = refusalOf(record({ name: "a", type: to }), {
      writer_schema: record({ name: "a", type: from }),
    });

    expect(refusal).toMatchObject({
      code: "invalid_schema",
      message: expect.stringContaining("$.a"),
    });
  });

  test("fields are matched by name and alias, missing ones get their default, and others are ignored", () => {
    const writer = record(
      { name: "old", type: "int" },
      { name: "gone", type: "string" },
      { name: "b", type: "int" },
    );
    const reader = record(
      { name: "b", type: "long" },
      { name: "a", type: "long", aliases: ["old"] },
      { name: "c", type: ["null", "string"], default: null },
      { name: "d", type: { type: "map", values: "int" }, default: { x: 1 } },
      { name: "e", type: record2, default: { n: 5 } },
      { name: "f", type: "bytes", default: "\u00ff" },
      { name: "g", type: ["string", "null"], default: "s" },
    );

    const fields = resolve(writer, reader, { old: 1, gone: "x", b: 2 });

    expect(JSON.stringify(fields)).toBe(
      '{"b":2,"a":1,"c":null,"d":{"x":1},"e":{"n":5,"m":"z"},"f":"/w==","g":"s"}',
    );
  });
  const record2 = {
    type: "record",
    name: "Inner",
    fields: [
      { name: "n", type: "int" },
      { name: "m", type: "string", default: "z" },
    ],
  };

  test("the name of a field has priority over its aliases", () => {
    const writer = record({ name: "f", type: "int" }, { name: "g", type: "int" });
    const reader = record({ name: "g", type: "int", aliases: ["f"] });

    expect(resolve(writer, reader, { f: 1, g: 2 })).toEqual({ g: 2 });
  });

  test("records are matched by their name without the namespace, or by an alias", () => {
    const writer = { type: "record", name: "a.b.Old", fields: [{ name: "x", type: "int" }] };
    const byAlias = {
      type: "record",
      name: "c.New",
      aliases: ["a.b.Old"],
      fields: [{ name: "x", type: "int" }],
    };
    const byName = { type: "record", name: "z.Old", fields: [{ name: "x", type: "int" }] };

    expect(resolve(writer, byAlias, { x: 1 })).toEqual({ x: 1 });
    expect(resolve(writer, byName, { x: 1 })).toEqual({ x: 1 });
  });

  test("an unknown enum symbol is replaced by the default, or is an error without one", () => {
    const symbols = (list: readonly string[], more = {}) =>
      record({ name: "a", type: { type: "enum", name: "E", symbols: list, ...more } });

    expect(resolve(symbols(["A", "B"]), symbols(["B", "X"], { default: "X" }), { a: "A" })).toEqual(
      { a: "X" },
    );
    expect(resolve(symbols(["A", "B"]), symbols(["B"]), { a: "B" })).toEqual({ a: "B" });
    expect(resolve(symbols(["A", "B"]), symbols(["B"]), { a: "A" })).toBe("Enum E has no A");
  });

  test("only the used branch of a union must match", () => {
    const writer = record({ name: "a", type: ["null", "string", "int"] });
    const asString = record({ name: "a", type: "string" });

    expect(resolve(writer, asString, { a: { string: "x" } })).toEqual({ a: "x" });
    expect(resolve(writer, asString, { a: null })).toContain("Cannot read null as string");
    expect(
      resolve(record({ name: "a", type: "int" }), record({ name: "a", type: ["null", "double"] }), {
        a: 3,
      }),
    ).toEqual({ a: 3 });
  });

  test("schemas can be recursive", () => {
    const list = (value: string) => ({
      type: "record",
      name: "List",
      fields: [
        { name: "value", type: value },
        { name: "next", type: ["null", "List"] },
      ],
    });

    expect(
      resolve(list("int"), list("long"), { value: 1, next: { List: { value: 2, next: null } } }),
    ).toEqual({
      value: 1,
      next: { value: 2, next: null },
    });
  });

  test("long values keep all 64 bits", () => {
    const long = avsc.types.LongType.__with({
      fromBuffer: (buffer: Buffer) => buffer.readBigInt64LE(),
      toBuffer: (value: bigint) => {
        const buffer = Buffer.alloc(8);
        buffer.writeBigInt64LE(value);
        return buffer;
      },
      fromJSON: BigInt,
      toJSON: String,
      isValid: (value: unknown) => typeof value === "bigint",
      compare: () => 0 as const,
    } as never);
    const schema = record({ name: "a", type: "long" });
    const type = avsc.Type.forSchema(schema as avsc.Schema, { registry: { long } });
    const values = [
      0n,
      -1n,
      63n,
      64n,
      -64n,
      -65n,
      2n ** 31n,
      2n ** 48n,
      -(2n ** 48n),
      2n ** 53n - 1n,
      2n ** 53n + 1n,
      -(2n ** 53n) - 1n,
      2n ** 63n - 1n,
      -(2n ** 63n),
    ];

    for (const value of values) {
      const seen = decodeOne(avro(schema), new Uint8Array(type.toBuffer({ a: value })));
      expect(BigInt((seen as { a: bigint }).a)).toBe(value);
      expect(typeof (seen as { a: bigint }).a).toBe(
        value > 2n ** 53n || value < -(2n ** 53n) ? "bigint" : "number",
      );
    }
  });
});

describe("logical types", () => {
  const shown = (type: object, value: unknown) =>
    decodeOne(
      avro(record({ name: "a", type })),
      encode(record({ name: "a", type: plainOf({ ...type }) }), { a: value }),
    );
  const plainOf = ({ logicalType: _, ...rest }: Record<string, unknown>) => rest;

  test.each([
    [
      { type: "bytes", logicalType: "decimal", precision: 9, scale: 2 },
      Buffer.from([0x04, 0xd2]),
      "12.34",
    ],
    [
      { type: "bytes", logicalType: "decimal", precision: 9, scale: 2 },
      Buffer.from([0xff]),
      "-0.01",
    ],
    [{ type: "bytes", logicalType: "decimal", precision: 9 }, Buffer.from([]), "0"],
    [
      { type: "fixed", name: "D", size: 4, logicalType: "decimal", precision: 9, scale: 3 },
      Buffer.from([0, 0, 0, 1]),
      "0.001",
    ],
    [
      { type: "fixed", name: "U", size: 16, logicalType: "uuid" },
      Buffer.from("00112233445566778899aabbccddeeff", "hex"),
      "00112233-4455-6677-8899-aabbccddeeff",
    ],
    [{ type: "string", logicalType: "uuid" }, "x", "x"],
    [{ type: "int", logicalType: "date" }, 19_782, "2024-02-29"],
    [{ type: "int", logicalType: "date" }, -1, "1969-12-31"],
    [{ type: "int", logicalType: "time-millis" }, 5, 5],
    [{ type: "long", logicalType: "timestamp-millis" }, 1_700_000_000_000, 1_700_000_000_000],
    [
      { type: "long", logicalType: "timestamp-micros" },
      1_700_000_000_000_001,
      "2023-11-14T22:13:20.000001Z",
    ],
    [{ type: "long", logicalType: "local-timestamp-micros" }, -1, "1969-12-31T23:59:59.999999"],
    [{ type: "long", logicalType: "timestamp-nanos" }, 1, "1970-01-01T00:00:00.000000001Z"],
    [
      { type: "fixed", name: "P", size: 12, logicalType: "duration" },
      Buffer.from([1, 0, 0, 0, 2, 0, 0, 0, 3, 0, 0, 0]),
      { months: 1, days: 2, millis: 3 },
    ],
    [{ type: "int", logicalType: "unheard-of" }, 3, 3],
    [{ type: "double" }, Number.NaN, "NaN"],
    [{ type: "float" }, Number.NEGATIVE_INFINITY, "-Infinity"],
    [{ type: "bytes" }, Buffer.from([0, 255]), "AP8="],
  ] as const)("%p", (type, value, seen) => {
    expect(writeJson(shown(type, value) as never)).toBe(writeJson({ a: seen } as never));
  });
});

describe("encodings", () => {
  const schema = record(
    { name: "a", type: ["null", "long"] },
    { name: "b", type: { type: "array", items: "string" }, default: ["x"] },
    { name: "c", type: "bytes", default: "" },
  );
  const json = (text: string, more: Partial<DecodeSpec> = {}) =>
    decodeOne(avro(schema, { encoding: "json", ...more }), new TextEncoder().encode(text));

  test("JSON", () => {
    expect(json('{"a":{"long":9007199254740993},"b":["y"],"c":"\u00ff"}')).toEqual({
      a: 9007199254740993n,
      b: ["y"],
      c: "/w==",
    });
    expect(json('{"a":null,"b":[],"c":""}')).toEqual({ a: null, b: [], c: "" });
    expect(json('{"a":null}')).toBe("Nothing at $.b");
    expect(json('{"a":null}', { apply_defaults: true })).toEqual({ a: null, b: ["x"], c: "" });
    expect(json('{"a":5,"b":[],"c":""}')).toEqual({ a: 5, b: [], c: "" });
    expect(json('{"a":"5","b":[],"c":""}')).toBe("Not a value of the union at $.a");
    expect(json('{"a":{"int":5},"b":[],"c":""}')).toBe("Not a value of the union at $.a");
    expect(json('{"a":{"long":1.5},"b":[],"c":""}')).toBe("Not a whole number in range at $.a");
    expect(json('{"a":null,"b":[],"c":"\u0100"}')).toBe("Not a text of bytes at $.c");
    expect(json("[]")).toBe("Not an object at $");
    expect(json("nothing")).toContain("JSON");
  });

  test("single object", () => {
    const type = avsc.Type.forSchema(schema as avsc.Schema, { wrapUnions: true });
    const body = type.toBuffer({ a: { long: 5 }, b: [], c: Buffer.alloc(0) });
    const mark = rabin(type);
    const spec = avro(schema, { encoding: "single_object" });

    expect(decodeOne(spec, new Uint8Array([0xc3, 1, ...mark, ...body]))).toEqual({
      a: 5,
      b: [],
      c: "",
    });
    expect(decodeOne(spec, new Uint8Array([0xc3, 1, ...mark.toReversed(), ...body]))).toContain(
      "another schema",
    );
    expect(decodeOne(spec, new Uint8Array(body))).toContain("single-object");
  });

  test.each(["null", "deflate", "snappy", "zstandard"])("files with the codec %s", (codec) => {
    const rows = Array.from({ length: 500 }, (_, i) => ({
      a: { long: i },
      b: ["same", "same"],
      c: Buffer.from("c"),
    }));
    const file = container(schema, codec, [rows.slice(0, 300), rows.slice(300)]);

    const found = decodeAll({ type: "avro", encoding: "ocf" }, file);
    const resolved = decodeAll(
      { type: "avro", encoding: "ocf", schema: record({ name: "a", type: ["null", "double"] }) },
      file,
    );

    expect(found).toHaveLength(500);
    expect(found[499]).toEqual({ a: 499, b: ["same", "same"], c: "Yw==" } as never);
    expect(resolved[7]).toEqual({ a: 7 } as never);
  });

  test("a damaged file returns no records", () => {
    const file = container(schema, "snappy", [
      [{ a: null, b: [], c: Buffer.alloc(9) }],
      [{ a: null, b: [], c: Buffer.alloc(9) }],
    ]);
    for (let i = 0; i < file.length; i++) {
      const damaged = file.slice();
      damaged[i] = damaged[i]! ^ 0x55;
      const found = decodeAll({ type: "avro", encoding: "ocf" }, damaged);
      expect(typeof found === "string" || found.length === 2).toBe(true);
    }
    for (let end = 0; end < file.length; end++) {
      const found = decodeAll({ type: "avro", encoding: "ocf" }, file.subarray(0, end));
      expect(typeof found === "string" || found.length < 2).toBe(true);
    }
  });

  test.each(["deflate", "snappy", "zstandard"])("a %s bomb is refused", (codec) => {
    const nothing = new Uint8Array(64 << 20);
    const block =
      codec === "deflate"
        ? deflateRawSync(nothing)
        : codec === "zstandard"
          ? zstdCompressSync(nothing)
          : new Uint8Array([0xff, 0xff, 0xff, 0x7f, 0, 0, 0, 0, 0]);
    const file = containerOf(schema, codec, [{ count: 1, packed: block }]);

    expect(typeof decodeAll({ type: "avro", encoding: "ocf" }, file)).toBe("string");
  });
});

describe("malicious input", () => {
  /** Builds a schema of nested Avro records, each with two fields of the next type. Its 2^depth values are encoded in zero bytes. */
  const doubling = (depth: number, more: object) => {
    let type: unknown = { type: "record", name: "R0", fields: [] };
    for (let i = 1; i <= depth; i++)
      type = {
        type: "record",
        name: `R${i}`,
        fields: [
          { name: "a", type, ...more },
          { name: "b", type: `R${i - 1}`, ...more },
        ],
      };
    return type;
  };

  test("the number of values that need no bytes is limited, in records and in defaults", () => {
    const startedMs = mainThreadMs(process.pid);

    expect(decodeOne(avro(doubling(60, {})), new Uint8Array(0))).toBe(
      "A record has more than 100000 values",
    );
    const defaults = doubling(60, { default: {} });
    const nothing = { type: "record", name: "R60", fields: [] };
    expect(refusalOf(defaults, { writer_schema: nothing })?.message).toBe(
      "Avro schema is not valid: Default of a: A default has more than 10000 values",
    );
    expect(decodeOne(avro(doubling(10, {})), new Uint8Array(0))).toBeObject();
    expect(mainThreadMs(process.pid) - startedMs).toBeLessThan(2000);
  });

  test("a small file with millions of empty objects is refused", () => {
    const empty = { type: "record", name: "E", fields: [{ name: "a", type: "null" }] };
    const file = containerOf(empty, "null", [{ count: 30_000, packed: new Uint8Array(0) }]);
    const files = containerOf(
      empty,
      "null",
      Array.from({ length: 100 }, () => ({ count: 60_000, packed: new Uint8Array(0) })),
    );

    expect(decodeAll({ type: "avro", encoding: "ocf" }, file)).toHaveLength(30_000);
    expect(decodeAll({ type: "avro", encoding: "ocf" }, files)).toContain("values");
  });

  test("an item count that is too high for the data is an error without delay", () => {
    const nulls = avro(record({ name: "a", type: { type: "array", items: "null" } }));
    const empties = avro(
      record({ name: "a", type: { type: "map", values: { type: "fixed", name: "Z", size: 0 } } }),
    );
    const huge = new Uint8Array([0xfe, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0x0f]);

    expect(decodeOne(nulls, huge)).toContain("more items");
    expect(decodeOne(empties, huge)).toContain("more items");
    expect(
      decodeOne(
        nulls,
        new Uint8Array([0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 0xff, 1]),
      ),
    ).toContain("64 bits");
  });

  test("a record that contains itself without an end is refused", () => {
    const schema = record({ name: "a", type: "R" });

    expect(decodeOne(avro(schema), new Uint8Array(100))).toContain("Nested deeper");
  });

  test.each([
    ["{", "line 1, column 2"],
    ['{"type":"record",\n"name":}', "line 2, column 8"],
    ["nonsense", "line 1, column 1"],
  ])("%s is not a valid schema, and the message names %s", (schema_text, place) => {
    expect(refusalOf(undefined, { schema_text })?.message).toContain(place);
  });

  test.each([
    [record({ name: "a", type: "Missing" }), "$.fields[0].type"],
    [record({ name: "a" }), "$.fields[0].type"],
    [record({ name: "a", type: { type: "array" } }), "$.fields[0].type.items"],
    [record({ name: "1a", type: "int" }), "$.fields[0].name"],
    [record({ name: "a", type: "int" }, { name: "a", type: "int" }), "$.fields[1]"],
    [{ type: "record", name: "R" }, "$"],
    [record({ name: "a", type: ["int", "int"] }), "$.fields[0].type"],
    [record({ name: "a", type: [["int"]] }), "$.fields[0].type"],
    [record({ name: "a", type: { type: "enum", name: "E", symbols: ["A", "A"] } }), "symbols"],
    [
      record({ name: "a", type: { type: "enum", name: "E", symbols: ["A"], default: "B" } }),
      "default",
    ],
    [record({ name: "a", type: { type: "fixed", name: "F", size: -1 } }), "size"],
    [record({ name: "a", type: { type: "record", name: "R", fields: [] } }), "twice"],
    [5, "$"],
    [null, "$"],
  ])("%p is refused", (schema, place) => {
    const refusal = refusalOf(schema);

    expect(refusal?.code).toBe("invalid_schema");
    expect(refusal?.message).toContain(place);
  });

  test("an invalid default is refused", () => {
    const refusal = refusalOf(record({ name: "a", type: "int", default: "x" }), {
      writer_schema: record(),
    });

    expect(refusal?.message).toContain("Default of a");
  });

  test("very deep, wide or multiplying schemas are processed or refused within two seconds", () => {
    const startedMs = mainThreadMs(process.pid);
    let deep: unknown = "int";
    for (let i = 0; i < 150; i++) deep = { type: "array", items: deep };
    const wide = Array.from({ length: 3000 }, (_, i) => ({
      type: "record",
      name: `R${i}`,
      fields: [],
    }));
    const text = `${'{"type":'.repeat(30_000)}"int"${"}".repeat(30_000)}`;

    const fields = (more: object) =>
      record(...Array.from({ length: 5000 }, (_, i) => ({ name: `f${i}`, type: "int", ...more })));
    const symbols = record({
      name: "a",
      type: { type: "enum", name: "E", symbols: Array.from({ length: 25_000 }, (_, i) => `S${i}`) },
    });

    expect(refusalOf(fields({ default: 1 }), { writer_schema: fields({}) })).toBeUndefined();
    expect(refusalOf(symbols, { writer_schema: symbols })).toBeUndefined();
    expect(refusalOf(record({ name: "a", type: deep }))?.message).toContain("deeper");
    expect(refusalOf(record({ name: "a", type: wide }))).toBeUndefined();
    // In another namespace, no branch has the writer's full name, so each must be searched for.
    expect(
      refusalOf(
        { ...record({ name: "a", type: wide.toReversed() }), namespace: "other" },
        {
          writer_schema: record({ name: "a", type: wide }),
        },
      )?.message,
    ).toBe("Avro schema is not valid: Too many types to resolve at $.a");
    expect(refusalOf(undefined, { schema_text: text })?.code).toBe("invalid_schema");
    expect(refusalOf(undefined, { schema_text: " ".repeat(300_000) })?.message).toContain("262144");
    expect(mainThreadMs(process.pid) - startedMs).toBeLessThan(2000);
  });

  test("the memory of cached decoders is limited", () => {
    const decoders = makeDecoders();
    const type = ["null", "string", "int"];
    const fields = Array.from({ length: 3000 }, (_, i) => ({ name: `f${i}`, type }));
    for (let i = 0; i < 20; i++) decoders.get(avro({ type: "record", name: `H${i}`, fields }), "d");

    expect(decoders.size).toBeGreaterThan(1);
    expect(decoders.bytes).toBeLessThan(33_554_433);
  });

  test("decoders are cached by their parameters, and the least recently used ones are removed", () => {
    const decoders = makeDecoders();
    const get = (i: number) => {
      const made = decoders.get(avro(record({ name: `f${i}`, type: "int" })), "decode");
      return made.ok ? made.value : undefined;
    };
    const first = get(0);
    for (let i = 1; i < 64; i++) get(i);

    expect(get(0)).toBe(first as never);
    for (let i = 100; i < 163; i++) get(i);
    expect(get(0)).toBe(first as never);
    for (let i = 200; i < 264; i++) get(i);
    expect(get(0)).not.toBe(first as never);
    expect(decoders.size).toBe(64);
  });
});

/** CRC-64-AVRO as in the specification, for the canonical schema of avsc. */
function rabin(type: avsc.Type): number[] {
  const empty = 0xc15d213aa4d7a795n;
  let crc = empty;
  for (const byte of Buffer.from(JSON.stringify(type.schema()))) {
    crc ^= BigInt(byte);
    for (let i = 0; i < 8; i++) crc = (crc >> 1n) ^ ((crc & 1n) === 1n ? empty : 0n);
  }
  return Array.from({ length: 8 }, (_, i) => Number((crc >> BigInt(8 * i)) & 255n));
}

const SYNC = new Uint8Array(16).fill(7);

function container(
  schema: unknown,
  codec: string,
  blocks: readonly (readonly unknown[])[],
): Uint8Array {
  const type = avsc.Type.forSchema(schema as avsc.Schema, { wrapUnions: true });
  return containerOf(
    schema,
    codec,
    blocks.map((rows) => ({
      count: rows.length,
      packed: pack(codec, Buffer.concat(rows.map((row) => type.toBuffer(row)))),
    })),
  );
}

function containerOf(
  schema: unknown,
  codec: string,
  blocks: readonly { count: number; packed: Uint8Array }[],
): Uint8Array {
  const long = (value: number) => avsc.Type.forSchema("long").toBuffer(value);
  const header = avsc.Type.forSchema({ type: "map", values: "bytes" }).toBuffer({
    "avro.schema": Buffer.from(JSON.stringify(schema)),
    "avro.codec": Buffer.from(codec),
  });
  return new Uint8Array(
    Buffer.concat([
      Buffer.from("Obj\u0001"),
      header,
      SYNC,
      ...blocks.flatMap(({ count, packed }) => [long(count), long(packed.length), packed, SYNC]),
    ]),
  );
}

function pack(codec: string, bytes: Uint8Array): Uint8Array {
  if (codec === "deflate") return deflateRawSync(bytes);
  if (codec === "zstandard") return zstdCompressSync(bytes);
  if (codec === "null") return bytes;
  const sum = Buffer.alloc(4);
  sum.writeUInt32BE(crc32(bytes));
  return Buffer.concat([snap(bytes), sum]);
}

/** Compresses a block with Snappy. Runs of at least four equal bytes become copies, and the rest are literals. */
function snap(bytes: Uint8Array): Uint8Array {
  const out: number[] = [];
  for (let rest = bytes.length; ; rest = Math.floor(rest / 128)) {
    out.push(rest < 128 ? rest : (rest % 128) | 128);
    if (rest < 128) break;
  }
  for (let i = 0; i < bytes.length; ) {
    let run = 1;
    while (run < 11 && i > 0 && i + run <= bytes.length && bytes[i + run - 1] === bytes[i - 1])
      run += 1;
    run -= 1;
    if (i > 0 && run >= 4) {
      out.push(1 | ((run - 4) << 2), 1);
      i += run;
    } else {
      out.push(0, bytes[i]!);
      i += 1;
    }
  }
  return new Uint8Array(out);
}

describe("a reader's schema with other logical types", () => {
  const read = (from: unknown, to: unknown, value: unknown): string =>
    writeJson(
      resolve(record({ name: "a", type: from }), record({ name: "a", type: to }), { a: value }),
    );
  const decimal = (scale: number) => ({
    type: "bytes",
    logicalType: "decimal",
    precision: 12,
    scale,
  });
  const big = { type: "bytes", logicalType: "big-decimal" };
  const long = (logicalType: string) => ({ type: "long", logicalType });
  const int = (logicalType: string) => ({ type: "int", logicalType });

  test.each([
    [decimal(2), decimal(4), Buffer.from([4, 210]), "12.34"],
    [decimal(2), ["null", decimal(0)], Buffer.from([4, 210]), "12.34"],
    [decimal(2), big, Buffer.from([4, 210]), "12.34"],
    [big, big, Buffer.from([4, 4, 210, 6]), "1.234"],
    [big, decimal(1), Buffer.from([2, 255, 3]), "-100"],
    [
      long("timestamp-millis"),
      long("timestamp-micros"),
      1_700_000_000_123,
      "2023-11-14T22:13:20.123000Z",
    ],
    [long("timestamp-micros"), long("timestamp-millis"), -1500, -2],
    [
      long("local-timestamp-millis"),
      long("local-timestamp-nanos"),
      1,
      "1970-01-01T00:00:00.001000000",
    ],
    [int("time-millis"), long("time-micros"), 5, 5000],
    [int("date"), long("timestamp-millis"), 2, 172_800_000],
    ["long", long("timestamp-millis"), 5, 5],
    ["long", ["float", "long"], 16_777_217, 16_777_217],
    ["string", ["bytes", "string"], "hi", "hi"],
  ])("%j read as %j keeps its value", (from, to, value, seen) => {
    expect(read(from, to, value)).toBe(JSON.stringify({ a: seen }));
  });
});

describe("schemas of a registry", () => {
  const id = { name: "id", type: "int" };
  const named = (name: string, ...fields: readonly object[]) => ({ type: "record", name, fields });
  const framed = (...payload: readonly number[]) => new Uint8Array([0, 0, 0, 0, 1, ...payload]);
  const outer = record({ name: "a", type: "shop.Item" });

  test("a union's branch is found by its full name", () => {
    const schema = record({
      name: "a",
      type: [named("v1.Order", id), named("v2.Order", id, { name: "n", type: "int" })],
    });
    const spec = avro(schema, { encoding: "confluent", schemas: { 1: schema } });
    expect(decodeOne(spec, framed(2, 2, 4))).toEqual({ a: { id: 1, n: 2, "@type": "v2.Order" } });
  });

  test.each([[undefined], [outer]])("refer to each other in any order", (reader) => {
    const schemas = {
      1: outer,
      2: named("shop.Item", { name: "kind", type: "Kind" }),
      3: JSON.stringify({ type: "enum", name: "Kind", namespace: "shop", symbols: ["A", "B"] }),
    };
    expect(decodeOne(avro(reader, { encoding: "confluent", schemas }), framed(2))).toEqual({
      a: { kind: "B" },
    });
  });

  test.each([
    [{ 2: named("shop.Item", id), 3: named("shop.Item") }, "Schemas 2 and 3 both define shop.Item"],
    [{ 2: named("shop.Item", { name: "r", type: "R" }) }, "in a circle"],
    [{}, "Unknown type shop.Item"],
  ])("a reference that is not clear is refused", (others, reason) => {
    const refusal = refusalOf(undefined, {
      encoding: "confluent",
      schemas: { 1: outer, ...others },
    });
    expect(refusal?.message).toContain(reason);
  });
});

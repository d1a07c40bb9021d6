// The Protobuf decoder: the parser of `.proto` files, the form of decoded messages, and malicious schemas and data.

import { describe, expect, test } from "bun:test";
import { create, toBinary, toJson } from "@bufbuild/protobuf";
import { DurationSchema, FieldMaskSchema, TimestampSchema } from "@bufbuild/protobuf/wkt";
import protobuf from "protobufjs";
import { writeJson } from "../../../../src/base/lib/json/json.ts";
import { registeredProto } from "../../../../src/query/operators/decode/proto.ts";
import { type DecodeSpec, decodeOne, makeDecoders } from "../../../support/streams/inflate.ts";

const proto = (schema_text: string, more: Partial<DecodeSpec> = {}): DecodeSpec => ({
  type: "proto",
  encoding: "binary",
  schema_text,
  ...more,
});
const encode = (text: string, message: string, value: object): Uint8Array => {
  const type = protobuf.parse(text, { keepCase: true }).root.lookupType(message);
  return new Uint8Array(type.encode(type.fromObject(value)).finish());
};
const refusalOf = (schema_text: string, more: Partial<DecodeSpec> = {}) => {
  const made = makeDecoders().get(proto(schema_text, more), "decode");
  return made.ok ? undefined : made.error;
};

const SHOP = `
// A comment; with "quotes" and { braces }.
syntax = "proto3";
package shop.v1;
import "google/protobuf/timestamp.proto";
import public "google/protobuf/struct.proto";
import "google/protobuf/wrappers.proto";
option java_package = "x.y";
/* Another
   one. */
message Payment {
  reserved 100 to 199, 500; reserved "old";
  option deprecated = false;
  int64 txn_id = 1 [json_name = "txn", deprecated = true];
  optional string note = 2;
  oneof method { string card = 3; Cash cash = 4; }
  map<string, int32> counts = 5;
  repeated int32 numbers = 6 [packed = false];
  Status status = 7;
  bytes raw = 8;
  double amount = 9;
  google.protobuf.Timestamp at = 10;
  google.protobuf.Struct extra = 11;
  google.protobuf.Int64Value big = 12;
  uint64 unsigned = 13;
  repeated google.protobuf.Value values = 14;
  map<int64, Cash> cashes = 15;
  .shop.v1.Payment.Cash again = 16;
  message Cash { int32 coins = 1; Payment payment = 2; }
  enum Status { option allow_alias = true; NEW = 0; DONE = 1; READY = 1 [deprecated = true]; }
}
service Shop { rpc Pay (Payment) returns (Payment) { option (x) = { a: "}" }; } }
`;

describe("messages", () => {
  test("have the field names of the file", () => {
    const bytes = encode(
      SHOP.replace(/import[^;]*;/g, "").replace(/.*google.*\n/g, ""),
      "shop.v1.Payment",
      {
        txn_id: "9007199254740993",
        cash: { coins: 3 },
        counts: { a: 1, b: 2 },
        numbers: [1, 2],
        status: "DONE",
        raw: Buffer.from([255]),
        amount: 1.5,
        unsigned: "18446744073709551615",
        cashes: { 5: { coins: 1 } },
      },
    );

    expect(decodeOne(proto(SHOP), bytes)).toEqual({
      txn_id: 9007199254740993n,
      cash: { coins: 3 },
      counts: { a: 1, b: 2 },
      numbers: [1, 2],
      status: "DONE",
      raw: "/w==",
      amount: 1.5,
      unsigned: 18446744073709551615n,
      values: [],
      cashes: { 5: { coins: 1 } },
    });
  });

  test("contain defaults for missing fields, except for those with explicit presence", () => {
    expect(decodeOne(proto(SHOP), new Uint8Array(0))).toEqual({
      txn_id: 0,
      counts: {},
      numbers: [],
      status: "NEW",
      raw: "",
      amount: 0,
      unsigned: 0,
      values: [],
      cashes: {},
    });
  });

  test("in JSON can use other field names, large integers and well-known types", () => {
    const spec = proto(SHOP, {
      encoding: "json",
      message: "Payment",
      field_aliases: { note: ["Note", "remark"] },
    });
    const text = `{"txn":9007199254740993,"remark":"hi","at":"2024-01-02T03:04:05.5Z","extra":{"a":[1,null]},
      "big":"9007199254740993","values":[null,1,{"x":true}],"unknown":{},"amount":"NaN"}`;

    expect(decodeOne(spec, new TextEncoder().encode(text))).toMatchObject({
      txn_id: 9007199254740993n,
      note: "hi",
      at: "2024-01-02T03:04:05.500Z",
      extra: { a: [1, null] },
      big: 9007199254740993n,
      values: [null, 1, { x: true }],
      amount: "NaN",
    });
    expect(decodeOne(spec, new TextEncoder().encode("[]"))).toBe("Not a JSON object");
    expect(decodeOne(spec, new TextEncoder().encode('{"txn":1.5}'))).toContain("txn");
  });

  test("of proto2 can have explicit presence, groups, extensions and required fields", () => {
    const text = `
      syntax = 'proto2';
      message A {
        required int32 a = 1;
        optional int32 b = 2 [default = 5];
        repeated group Part = 3 { optional string s = 1; }
        extensions 100 to max;
        extend A { optional int32 more = 101; }
      }
      extend A { optional string other = 100; repeated group G = 102 { optional int32 x = 1; } }`;
    const bytes = new Uint8Array([8, 1, 0x1b, 0x0a, 1, 65, 0x1c, 0xa2, 6, 1, 66]);

    expect(decodeOne(proto(text, { message: "A" }), bytes)).toEqual({ a: 1, part: [{ s: "A" }] });
  });

  test("can contain unknown fields, which are ignored, and unknown enum values, which are numbers", () => {
    const text = 'syntax = "proto3"; enum E { Z = 0; } message M { E e = 1; }';

    expect(decodeOne(proto(text), new Uint8Array([8, 7, 0x52, 1, 1]))).toEqual({ e: 7 });
  });

  test("need a message name only if the file contains several, with or without the package", () => {
    const two =
      'syntax = "proto3"; package p; message A { message X {} int32 a = 1; } message B { message X {} }';

    expect(refusalOf(two)?.message).toContain("p.A, p.B");
    expect(refusalOf(two, { message: "C" })?.message).toContain("no message C");
    expect(refusalOf(two, { message: "X" })?.message).toContain("p.A.X, p.B.X");
    expect(refusalOf('syntax = "proto3";')?.message).toContain("no message");
    for (const message of ["A", "p.A", ".p.A"])
      expect(decodeOne(proto(two, { message }), new Uint8Array([8, 5]))).toEqual({ a: 5 });
    expect(
      decodeOne({ ...proto(two, { message: "p.B.X" }), type: "protobuf" }, new Uint8Array(0)),
    ).toEqual({});
  });
});

describe("malicious input", () => {
  test.each([
    ["message A {", "line 1, column 12"],
    ['syntax = "proto3";\nmessage A { int32 a = 0; }', "line 2, column 23"],
    ['syntax = "proto3"; message A { int32 a = 19500; }', "19000"],
    ['syntax = "proto3"; message A { int32 a = 1; int32 b = 1; }', "number 1 twice"],
    ['syntax = "proto3"; message A { int32 a = 1; int32 a = 2; }', "field a twice"],
    ['syntax = "proto3"; message A { required int32 a = 1; }', "required"],
    ["message A { int32 a = 1; }", "Expected a label"],
    ['syntax = "proto3"; message A { B b = 1; }', "Unknown type B at line 1, column 32"],
    ['syntax = "proto3"; message A {} message A {}', "twice"],
    ['syntax = "proto3"; enum E { A = 1; }', "must be 0"],
    ['syntax = "proto3"; enum E { }', "no value"],
    ['syntax = "proto3"; message A { map<float, int32> m = 1; }', "keys of float"],
    ['syntax = "proto3"; message A { oneof o { repeated int32 a = 1; } }', "oneof"],
    ['syntax = "proto9"; message A {}', "proto9"],
    ['edition = "2023"; message A {}', "proto2 and proto3"],
    ['syntax = "proto3"; import "other.proto"; message A {}', "other.proto"],
    ['syntax = "proto3"; message A { string s = 1 [default = "unclosed; }', "Unexpected"],
    ["§", "Unexpected § at line 1, column 1"],
    ["message", "Expected a name, found the end"],
    ["option x", "Unexpected end"],
    ['syntax = "proto3"; message A { int32 a = 1 [json_name = 5]; }', "Expected a string"],
  ])("%s is refused", (text, why) => {
    const refusal = refusalOf(text, { message: "A" });

    expect(refusal?.code).toBe("invalid_schema");
    expect(refusal?.message).toContain(why);
  });

  test("very deep or long schemas are processed or refused within two seconds", () => {
    const before = process.cpuUsage();
    const deep = `syntax = "proto3"; ${"message A { ".repeat(5000)}${"}".repeat(5000)}`;
    const braces = `option a = ${"{".repeat(100_000)}`;
    const comments = `/*${"*".repeat(250_000)}`;
    const fields = `syntax = "proto3"; message A { ${Array.from({ length: 5000 }, (_, i) => `A f${i} = ${i + 1 + (i >= 18_999 ? 1000 : 0)};`).join("")} }`;

    const quoted = `syntax = "proto3"; message A { string s = 1 [(x) = "${"y".repeat(250_000)}"]; }`;

    const openComments = `option a = ${"/* ".repeat(85_000)}`;
    const messages = Array.from({ length: 8000 }, (_, i) => `message M${i} { M0 a = 1; }`).join("");
    const values = Array.from({ length: 12_000 }, (_, i) => `V${i} = ${i};`).join("");

    expect(refusalOf(openComments)?.message).toContain("comment is not closed");
    expect(refusalOf(`syntax = "proto3"; ${messages}`, { message: "M1" })).toBeUndefined();
    expect(
      refusalOf(`syntax = "proto3"; enum E { ${values} } message A { E e = 1; }`),
    ).toBeUndefined();
    expect(refusalOf(quoted)).toBeUndefined();
    expect(refusalOf(deep)?.message).toContain("Nested deeper");
    expect(refusalOf(braces)?.message).toContain("Unexpected end");
    expect(refusalOf(comments)?.code).toBe("invalid_schema");
    expect(refusalOf(fields)).toBeUndefined();
    // Measure CPU time instead of elapsed time, because other processes may use the machine.
    const { user, system } = process.cpuUsage(before);
    expect((user + system) / 1000).toBeLessThan(2000);
  });

  test("messages that are nested too deeply are refused", () => {
    const text = 'syntax = "proto3"; message A { A a = 1; }';
    let nested: number[] = [];
    for (let i = 0; i < 150; i++) nested = [0x0a, ...varint(nested.length), ...nested];

    expect(typeof decodeOne(proto(text), new Uint8Array(nested))).toBe("string");
    expect(typeof decodeOne(proto(text), new Uint8Array([0x0a, 0xff]))).toBe("string");
    expect(typeof decodeOne(proto(text), new Uint8Array(100).fill(0xff))).toBe("string");
  });
});

const varint = (value: number): number[] =>
  value < 128 ? [value] : [(value & 127) | 128, ...varint(value >> 7)];

const field = (number: number, ...bytes: readonly number[]): number[] => [
  (number << 3) | 2,
  bytes.length,
  ...bytes,
];
const letters = (text: string): number[] => [...Buffer.from(text)];

describe("well-known types", () => {
  const imports = ["wrappers", "struct", "any", "timestamp", "duration", "field_mask"]
    .map((name) => `import "google/protobuf/${name}.proto";`)
    .join("");
  const struct = field(1, ...field(1, 97), ...field(2, ...field(3, 98)));
  const any = (type: string, ...value: readonly number[]) => [
    ...field(1, ...letters(type)),
    ...field(2, ...value),
  ];

  for (const [type, bytes, seen] of [
    ["StringValue", field(1, 104), "h"],
    ["Int64Value", [8, 7], 7],
    ["BoolValue", [], false],
    ["Struct", struct, { a: "b" }],
    ["Value", field(5, ...struct), { a: "b" }],
    ["ListValue", field(1, ...field(5, ...struct)), [{ a: "b" }]],
    ["Timestamp", [8, 1], "1970-01-01T00:00:01Z"],
    ["Timestamp", [16, ...varint(1e9)], { seconds: 0, nanos: 1e9 }],
    ["Duration", [16, ...varint(1e9)], { seconds: 0, nanos: 1e9 }],
    ["FieldMask", field(1, ...letters("aB")), { paths: ["aB"] }],
    ["ListValue", field(1), [null]],
    ["Value", [17, 0, 0, 0, 0, 0, 0, 0xf0, 0x7f], "Infinity"],
    ["Any", any("t/N"), { "@type": "t/N", n: 0 }],
    ["Any", any("t/N", 8), { "@type": "t/N", value: "CA==" }],
    ["Any", any("", 8), { "@type": "", value: "CA==" }],
    [
      "Any",
      any("t/google.protobuf.Int64Value", 8, 7),
      { "@type": "t/google.protobuf.Int64Value", value: 7 },
    ],
    [
      "Any",
      any("t/google.protobuf.Struct", ...struct),
      { "@type": "t/google.protobuf.Struct", value: { a: "b" } },
    ],
    ["Any", any("t/google.protobuf.Value"), { "@type": "t/google.protobuf.Value", value: null }],
    ["Any", any("t/x.Y", 8, 1), { "@type": "t/x.Y", value: "CAE=" }],
    ["Any", any("t/N", 8, 1), { "@type": "t/N", n: 1 }],
    [
      "Any",
      any("t/N", 8, 1, ...field(2, ...any("t/Y", 1))),
      { "@type": "t/N", n: 1, inner: { "@type": "t/Y", value: "AQ==" } },
    ],
  ] as const)
    test(`${type} ${JSON.stringify(seen)} looks the same alone, in a oneof, a list and a map`, () => {
      const name = `google.protobuf.${type}`;
      const text = `syntax = "proto3"; ${imports}
        message M { ${name} a = 1; oneof o { ${name} b = 2; } repeated ${name} c = 3; map<string, ${name}> d = 4; optional ${name} e = 5; }
        message N { int32 n = 1; google.protobuf.Any inner = 2; }`;
      const message = [
        ...[1, 2, 3, 5].flatMap((number) => field(number, ...bytes)),
        ...field(4, ...field(1, 107), ...field(2, ...bytes)),
      ];
      expect(decodeOne(proto(text, { message: "M" }), new Uint8Array(message))).toEqual({
        a: seen,
        b: seen,
        c: [seen],
        d: { k: seen },
        e: seen,
      });
    });

  test("times and masks have the library's JSON form wherever that exists", () => {
    const seconds = [
      0, 1, 62_135_596_800, 62_135_596_801, 253_402_300_799, 253_402_300_800, 315_576_000_000,
      315_576_000_001,
    ];
    const signed = (numbers: number[]) => numbers.flatMap((number) => [number, -number || 0]);
    const times = signed(seconds).flatMap((seconds) =>
      signed([0, 1, 1000, 120_000_000, 999_999_999]).map((nanos) => ({ seconds, nanos })),
    );
    const masks = [[], ["a_b.c_d", "e"], ["_a"], ["a_"], ["a_", "b"], ["a__b"], ["a_1"], ["a1_b"]];
    for (const [type, values] of [
      [TimestampSchema, times],
      [DurationSchema, times],
      [FieldMaskSchema, masks.map((paths) => ({ paths }))],
    ] as const) {
      const spec = proto(`syntax = "proto3"; ${imports} message M { ${type.typeName} a = 1; }`);
      for (const value of values) {
        const message = create(
          type,
          ("seconds" in value ? { ...value, seconds: BigInt(value.seconds) } : value) as never,
        );
        let a: unknown = value;
        try {
          a = toJson(type, message);
        } catch {
          // It has no such form.
        }
        expect<unknown>(
          decodeOne(spec, new Uint8Array(field(1, ...toBinary(type, message)))),
        ).toEqual({ a });
      }
    }
  });

  test("an Any that is nested too deeply ends as bytes", () => {
    const url = field(1, ...letters("t/google.protobuf.Any"));
    let bytes: number[] = [];
    for (let i = 0; i < 150; i++) bytes = [...url, 18, ...varint(bytes.length), ...bytes];
    const spec = proto(`syntax = "proto3"; ${imports} message M { google.protobuf.Any a = 1; }`);
    const read = decodeOne(spec, new Uint8Array([10, ...varint(bytes.length), ...bytes]));
    expect(JSON.stringify(read).match(/@type/g)).toHaveLength(102);
  });
});

describe("wire types", () => {
  const text = `syntax = "proto2"; message M { optional int32 a = 1; optional string b = 2; optional M m = 3;
    repeated int32 list = 4; map<int32, int32> counts = 5; optional group G = 6 { optional int32 x = 1; } }`;
  const misfits = [
    field(1, 8, 9),
    [13, 1, 2, 3, 4],
    [16, 3],
    [24, 1],
    [33, 1, 2, 3, 4, 5, 6, 7, 8],
    [40, 1],
    field(6, 8, 9),
  ];

  test.each(misfits.map((misfit) => [misfit]))(
    "the misfit %j is ignored at every depth",
    (misfit) => {
      const bytes = [
        ...[
          8,
          1,
          ...misfit,
          ...field(2, 104),
          ...field(3, ...misfit, 8, 2),
          32,
          1,
          ...field(4, 2, 3),
        ],
        ...[...field(5, 8, 1, ...field(2, 9), 16, 2), 51, ...field(1, 9), 8, 3, 52, ...misfit],
      ];
      expect(decodeOne(proto(text), new Uint8Array(bytes))).toEqual({
        a: 1,
        b: "h",
        m: { a: 2, list: [], counts: {} },
        list: [1, 2, 3],
        counts: { 1: 2 },
        g: { x: 3 },
      });
    },
  );

  test("a misfit does not hide a malformed rest", () => {
    for (const rest of [
      [12, 8, 1],
      [26, 9, 8],
      [51, 8, 1],
    ])
      expect(decodeOne(proto(text), new Uint8Array([16, 3, ...rest]))).toBeString();
  });
});

test("Confluent's message indexes count the entry types of maps", () => {
  const text = `syntax = "proto3"; message Event { map<string, string> tags = 1;
    message Paid { int32 paid = 1; } message Refunded { int32 refunded = 1; } }`;
  const read = (index: number) =>
    decodeOne(
      { type: "proto", encoding: "confluent", schemas: { 1: text } },
      new Uint8Array([0, 0, 0, 0, 1, 4, 0, 2 * index, 8, 50]),
    );
  expect([1, 2, 0, 3].map(read)).toEqual([
    { paid: 50 },
    { refunded: 50 },
    { paid: 50 },
    "Its schema has no message at this position",
  ]);
});

/** Reads what follows the frame by a registry's schema. Returns the type and the JSON, or the reason. */
function readFramed(text: string, payload: string | readonly number[]): [string, unknown] | string {
  const bytes = typeof payload === "string" ? Uint8Array.fromHex(payload) : payload;
  const framed = new Uint8Array([0, 0, 0, 0, 1, ...bytes]);
  const reader = registeredProto(`syntax = "proto3"; package shop; ${text}`, []);
  try {
    const json = JSON.parse(writeJson(reader.read(framed)));
    return [reader.typeOf!(framed), json];
  } catch (error) {
    return (error as Error).message;
  }
}

describe("records of Confluent's Python serializer 2.16.2", () => {
  const imports = ["any", "timestamp", "duration", "field_mask", "struct"].map(
    (name) => `import "google/protobuf/${name}.proto";`,
  );
  // The maps are as Karapace 6.2.0 stores those of a compiled descriptor.
  const text = `${imports.join("")} import "confluent/type/decimal.proto";
    message Order { string id = 1; google.protobuf.Timestamp at = 2; google.protobuf.Duration took = 3;
      google.protobuf.FieldMask changed = 4; google.protobuf.Value extra = 5; google.protobuf.Struct more = 6;
      google.protobuf.Any event = 7; repeated confluent.type.Decimal amounts = 8; }
    message Stock { int64 sku = 1; int32 left = 2; float weight = 3; google.protobuf.Timestamp at = 4; }
    message Tagged { repeated .shop.Tagged.LabelsEntry labels = 1; repeated .shop.Tagged.BySkuEntry by_sku = 2;
      message LabelsEntry { string key = 1; string value = 2; }
      message BySkuEntry { int64 key = 1; .shop.Stock value = 2; } }`;

  test("a value without a JSON form costs only that form, and strings keep a leading U+FEFF", () => {
    const bytes =
      "000a06efbbbf6f2d3112070880d095ffbc311a0d080110fbffffffffffffffff01220b0a09616464726573735f312a0032230a0d0a04efbbbf6212051a03efbbbf0a120a0161120d320b0a0911000000000000f87f";
    expect(readFramed(text, bytes)[1]).toEqual({
      id: "\ufeffo-1",
      at: { seconds: 1_700_000_000_000, nanos: 0 },
      took: { seconds: 1, nanos: -5 },
      changed: { paths: ["address_1"] },
      extra: null,
      more: { a: ["NaN"], "\ufeffb": "\ufeff" },
      amounts: [],
    });
  });

  test("a message inside an Any looks as it does outside", () => {
    const stock = "08051dcdcc8c3f221608ffffffffffffffffff011080b6ca91feffffffff01";
    const order = `003a410a1e747970652e676f6f676c65617069732e636f6d2f73686f702e53746f636b121f${stock}`;
    const fields = { sku: 5, left: 0, weight: 1.1, at: { seconds: -1, nanos: -500_000_000 } };
    expect(readFramed(text, `0202${stock}`)).toEqual(["shop.Stock", fields]);
    expect(readFramed(text, order)[1]).toEqual({
      id: "",
      event: { "@type": "type.googleapis.com/shop.Stock", ...fields },
      amounts: [],
    });
  });

  test("decimals have all their digits, and one with a huge scale keeps its fields", () => {
    const bytes =
      "0042080a0207b71004180242080a02fdda1003180242050a0100100142100a0101100118fdffffffffffffffff0142100a0a029d42b64e76714244cb10171803";
    const amounts = ["19.75", "-5.50", "0", "1000", "12345678901234567890.123"];
    expect(readFramed(text, bytes)[1]).toEqual({ id: "", amounts });
    expect(
      readFramed(text, [0, ...field(8), ...field(8, ...field(1, 1), 24, ...varint(2e9))])[1],
    ).toEqual({
      id: "",
      amounts: ["0", { value: "AQ==", precision: 0, scale: 2e9 }],
    });
  });

  test("entries without their option are a map, unless a key is repeated", () => {
    const stock = { sku: 0, left: 0, weight: 0 };
    expect(
      readFramed(text, "02040a0c0a06726567696f6e12026575120d08818080808080801012021002")[1],
    ).toEqual({
      labels: { region: "eu" },
      by_sku: { "9007199254740993": { ...stock, left: 2 } },
    });
    const label = (value: number) => field(1, ...field(1, 97), ...field(2, value));
    expect(readFramed(text, [2, 4, ...label(98), ...label(99), ...field(2)])[1]).toEqual({
      labels: [
        { key: "a", value: "b" },
        { key: "a", value: "c" },
      ],
      by_sku: { 0: stock },
    });
  });
});

test("other lists of keys and values stay lists", () => {
  const schema = (name: string, more = "") =>
    `message M { repeated ${name} tags = 1; message ${name} { string key = 1; int32 value = 2; ${more} } }`;
  const bytes = field(1, ...field(1, 97), 16, 3);
  const list = { tags: [{ key: "a", value: 3 }] };
  expect(readFramed(schema("TagsEntry"), [0, ...bytes])[1]).toEqual({ tags: { a: 3 } });
  expect(readFramed(schema("LogEntry"), [0, ...bytes])[1]).toEqual(list);
  expect(readFramed(schema("TagsEntry", "M m = 3;"), [0, ...bytes])[1]).toEqual(list);
  expect(
    decodeOne(proto(`syntax = "proto3"; ${schema("TagsEntry")}`), new Uint8Array(bytes)),
  ).toEqual(list);
  const schemas = { 1: `syntax = "proto3"; ${schema("TagsEntry")}` };
  const pasted = { type: "proto", encoding: "confluent", schemas };
  expect(decodeOne(pasted, new Uint8Array([0, 0, 0, 0, 1, 0, ...bytes]))).toEqual(list);
});

test("the values inside Any count for its record, and unset choices do not", () => {
  const fields = Array.from({ length: 1000 }, (_, i) => `int32 f${i} = ${i + 3};`).join(" ");
  const schema = (more: string) => `import "google/protobuf/any.proto";
    message M { repeated M items = 1; google.protobuf.Any packed = 2; ${more} }`;
  const inner = [...Buffer.from("\n\0".repeat(6000))];
  const any = [...field(1, ...Buffer.from("x/shop.M")), 18, ...varint(inner.length), ...inner];
  const bytes = [0, 18, ...varint(any.length), ...any];
  expect(readFramed(schema(fields), bytes)).toContain("more than 5000000 values");
  expect(readFramed(schema(`oneof kind { ${fields} }`), bytes)[1].packed.items).toHaveLength(6000);
});

test("Debezium's decimal without a scale is a decimal", () => {
  const text = `message M { VariableScaleDecimal amount = 1;
    message VariableScaleDecimal { int32 scale = 1; bytes value = 2; } }`;
  const bytes = [0, ...field(1, 8, 2, ...field(2, 7, 0xb7))];
  expect(readFramed(text, bytes)[1]).toEqual({ amount: "19.75" });
});

describe("frames without message indexes", () => {
  const order = "message Order { string id = 1; int32 qty = 2; map<string, string> labels = 3; }";
  const both = `${order} message Refund { string id = 1; string why = 2; }`;

  test("records of @kafkajs/confluent-schema-registry 3.9.0 are read by the only message that fits", () => {
    expect(readFramed(both, "0a036f2d311003")).toEqual([
      "shop.Order",
      { id: "o-1", qty: 3, labels: {} },
    ]);
    expect(readFramed(both, "0a036f2d3112046c617465")).toEqual([
      "shop.Refund",
      { id: "o-1", why: "late" },
    ]);
    expect(readFramed(order, "")).toEqual(["shop.Order", { id: "", qty: 0, labels: {} }]);
    const spec = {
      type: "proto",
      encoding: "confluent",
      schemas: { 1: `syntax = "proto3"; ${both}` },
    } as const;
    expect(decodeOne(spec, Uint8Array.fromHex("00000000010a036f2d311003"))).toMatchObject({
      qty: 3,
    });
  });

  test("are refused with the cause if several messages fit, or none", () => {
    for (const bytes of ["0a036f2d31", ""])
      expect(readFramed(both, bytes)).toBe(
        "It has no message indexes, and fits both Order and Refund",
      );
    for (const bytes of [
      "0a036f2d",
      "0a036f2d312001",
      "0801",
      "0a01ff",
      "0c0100",
      "1a021001",
      "ffffffffff",
    ])
      expect(readFramed(order, bytes)).toBe(
        "It has no message indexes, and fits no message of its schema",
      );
    const many = Array.from({ length: 200 }, (_, i) => `message M${i} {}`).join("");
    expect(readFramed(order + many, "0a036f2d31")).toContain("over 200 messages");
  });

  test("a long path is read as indexes, unless the record also fits without", () => {
    const four = (name: string) => [0, 1, 2, 3].map((i) => `message ${name}${i} {}`).join("");
    const text = (fields: string) =>
      `message A { ${fields} ${four("B")} message B { message C { ${four("D")} message D { bytes d = 1; } } } }`;
    // The path 0, 4, 0, 4 and eight bytes in d; or seven numbers in a.
    const bytes = [8, 0, 8, 0, 8, 10, 8, 0, 8, 0, 8, 0, 8, 0x80, 1];
    expect(readFramed(text(""), bytes)).toEqual(["shop.A.B.C.D", { d: "AAgACAAIgAE=" }]);
    expect(readFramed(text("repeated int32 a = 1;"), bytes)).toBe(
      "It fits D with message indexes, and A without",
    );
  });
});

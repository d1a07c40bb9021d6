// Drawn telemetry goes to a node in both encodings of OTLP: whole, damaged, and deeply nested.

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { BinaryWriter, WireType } from "@bufbuild/protobuf/wire";
import fc from "fast-check";
import protobuf from "protobufjs";
import { temporaryDirectory } from "../../../support/disk/real-disk.ts";
import { type Drawn, requests, SIGNALS, type Signal } from "../../../support/otlp/drawn.ts";
import { binary, bySdk, bySpecification, json } from "../../../support/otlp/encodings.ts";
import { type Body, Receiver, recordsOf } from "../../../support/otlp/records.ts";
import { type RunningNode, startNode } from "../../../support/process/node.ts";
import { createTopic } from "../../../support/process/node-client.ts";
import { runs } from "../../../support/seeded.ts";

setDefaultTimeout(300_000);

/** Far above what a request takes on a busy machine, and below what quadratic work on these bodies would. */
const REPLY_MS_MAX = 5000;
const LEVELS_MAX = 100;
const STATUS = protobuf
  .parse('syntax = "proto3"; message Status { int32 code = 1; string message = 2; }')
  .root.lookupType("Status");

const directory = temporaryDirectory();
let node: RunningNode;
let receiver: Receiver;

beforeAll(async () => {
  node = await startNode({ dataDir: directory.path });
  await createTopic(node.url, "telemetry", 1);
  receiver = new Receiver(node.url, "telemetry");
});
afterAll(async () => {
  await node[Symbol.asyncDispose]();
  directory.clean();
});

/** Checks that a body is soon stored as records of its signal, or refused whole with a `Status`. Returns the status. */
async function expectOrderly(signal: Signal, body: Body): Promise<number> {
  const startMs = performance.now();
  const { status, said, records } = await receiver.send(signal, body);
  expect(performance.now() - startMs).toBeLessThan(REPLY_MS_MAX);
  expect(status, `${said}`).toBeOneOf([200, 400, 413]);
  for (const record of records) expect(record.signal).toBe(signal);
  if (status === 200) return status;
  const { code, message } =
    body.type === "application/json" ? JSON.parse(`${said}`) : (STATUS.decode(said) as Drawn);
  expect([code, message.split(":")[0], records]).toEqual(
    status === 400 ? [3, "invalid_otlp", []] : [8, "payload_too_large", []],
  );
  return status;
}

const PIECES = [
  '"',
  "{",
  "}",
  "[",
  "]",
  ",",
  ":",
  "\\",
  "\\ud800",
  "null",
  "-",
  "1e999",
  "\n",
  "\0",
];
const damages = fc.array(
  fc.record({
    at: fc.noBias(fc.nat()),
    removed: fc.constantFrom(0, 1, 1, 1, 2, 9, Number.POSITIVE_INFINITY),
    added: fc.oneof(
      fc.uint8Array({ minLength: 1, maxLength: 1 }),
      fc.uint8Array({ maxLength: 12 }),
      fc.constantFrom(...PIECES).map((piece) => Buffer.from(piece)),
    ),
  }),
  { minLength: 1, maxLength: 3 },
);

describe.each([...SIGNALS])("%s", (signal) => {
  test.each([
    ["sdk", bySdk],
    ["all", bySpecification],
  ] as const)(
    "the records have every value of the range %s, in each encoding",
    async (range, encode) => {
      const property = fc.asyncProperty(requests(signal, range), async (request) => {
        for (const body of encode(signal, request))
          expect(await receiver.store(signal, body), body.type).toEqual(recordsOf(signal, request));
      });
      await fc.assert(property, { numRuns: runs(240) });
    },
  );

  test("a cut or garbled body is stored as JSON, or refused whole", async () => {
    const bodies = fc.oneof(
      requests(signal, "sdk").map((request) => bySdk(signal, request)),
      requests(signal, "all").map((request) => bySpecification(signal, request)),
    );
    const property = fc.asyncProperty(bodies, damages, async (whole, damage) => {
      for (let { type, bytes } of whole)
        for (const { at, removed, added } of damage) {
          const start = at % (bytes.length + 1);
          bytes = Buffer.concat([bytes.subarray(0, start), added, bytes.subarray(start + removed)]);
          await expectOrderly(signal, { type, bytes });
        }
    });
    await fc.assert(property, { numRuns: runs(320) });
  });

  test("random bytes are stored as JSON, or refused whole", async () => {
    const property = fc.asyncProperty(fc.uint8Array({ minLength: 1 }), async (bytes) => {
      await expectOrderly(signal, { type: "application/json", bytes });
      // Inside a resource, a scope and an item, the bytes reach the readers of records.
      for (const numbers of [[], [2, 2, 1]])
        await expectOrderly(signal, binary(wrapped(bytes, numbers)));
    });
    await fc.assert(property, { numRuns: runs(120) });
  });
});

/** Puts bytes into fields with these numbers, from the inside out. */
function wrapped(bytes: Uint8Array, numbers: readonly number[]): Uint8Array {
  let length = bytes.length;
  const heads = numbers.map((number) => {
    const head = new BinaryWriter().tag(number, WireType.LengthDelimited).uint32(length).finish();
    length += head.length;
    return head;
  });
  return Buffer.concat([...heads.reverse(), bytes]);
}

/** A log record with one attribute, whose value is nested so deeply. */
function nested(kind: "array" | "kvlist", levels: number): readonly Body[] {
  const [open, close, numbers] =
    kind === "array"
      ? ['{"arrayValue":{"values":[', "]}}", [1, 5]]
      : ['{"kvlistValue":{"values":[{"value":', "}]}}", [2, 1, 6]];
  const value = `${open.repeat(levels)}{}${close.repeat(levels)}`;
  return [
    binary(wrapped(new Uint8Array(), [...Array(levels).fill(numbers).flat(), 2, 6, 2, 2, 1])),
    json(`{"resourceLogs":[{"scopeLogs":[{"logRecords":[{"attributes":[{"value":${value}}]}]}]}]}`),
  ];
}

test.each(["array", "kvlist"] as const)("an attribute has up to 100 levels of %s", async (kind) => {
  let value: unknown = null;
  for (let i = 0; i < LEVELS_MAX; i++) value = kind === "array" ? [value] : { "": value };

  for (const body of nested(kind, LEVELS_MAX))
    expect((await receiver.store("logs", body)).map(({ attributes }) => attributes)).toEqual([
      { "": value },
    ]);
  for (const body of nested(kind, 20_000)) expect(await expectOrderly("logs", body)).toBe(400);
});

test("deep nesting in unknown fields does no harm", async () => {
  const levels = 500_000;
  const groups = [WireType.StartGroup, WireType.EndGroup].map((type) =>
    Buffer.alloc(levels, (15 << 3) | type),
  );
  for (const body of [
    json("[".repeat(levels)),
    json(`{"other":${"[".repeat(levels)}`),
    json(`{"resourceLogs":[{"other":${'{"a":'.repeat(levels)}1${"}".repeat(levels)}}]}`),
    binary(wrapped(Buffer.concat(groups), [2, 2, 1])),
  ])
    await expectOrderly("logs", body);
});

describe("a value that the SDK writes in its own way costs no record", () => {
  /** The bodies that are stored for this one, from Protobuf and from JSON. */
  async function bodiesOf(body: unknown): Promise<unknown[]> {
    const [request] = fc.sample(requests("logs", "sdk"), 1);
    request.resource_logs[0].scope_logs[0].log_records[0].body = body;
    const stored: unknown[] = [];
    for (const encoded of bySdk("logs", request))
      stored.push((await receiver.store("logs", encoded))[0].body);
    return stored;
  }

  test("doubles that JSON lacks, which it sends there as null", async () => {
    expect(await bodiesOf([Number.NaN, 1 / 0, -1 / 0])).toEqual([
      ["NaN", "Infinity", "-Infinity"],
      [null, null, null],
    ]);
  });

  test("half of a surrogate pair, which its limit on lengths can leave", async () => {
    for (const body of await bodiesOf("a\ud83d")) expect(body).toMatch(/^a\ufffd+$/);
  });

  test("whole doubles beyond 64 bits, which it sends in JSON as integers", async () => {
    const doubles = [2 ** 63, 1e21, -Number.MAX_VALUE];
    expect((await bodiesOf(doubles)).map((body) => (body as unknown[]).map(Number))).toEqual([
      doubles,
      doubles,
    ]);
  });
});

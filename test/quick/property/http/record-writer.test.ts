// Compares the encoder that writes records as JSON with JSON.stringify.

import { expect, test } from "bun:test";
import { isUtf8 } from "node:buffer";
import fc from "fast-check";
import {
  encodeHeaders,
  putRecord,
  RecordCursor,
  recordSize,
} from "../../../../src/base/model/record.ts";
import { RecordWriter } from "../../../../src/server/http/reply/record-writer.ts";
import { runs } from "../../../support/seeded.ts";

const bytes = fc.oneof(
  fc.uint8Array({ maxLength: 80 }),
  fc.string({ unit: "binary", maxLength: 40 }).map((text) => new TextEncoder().encode(text)),
  fc.string({ maxLength: 200 }).map((text) => new TextEncoder().encode(text)),
);
const record = fc.record({
  value: bytes,
  key: fc.option(bytes, { nil: undefined }),
  headers: fc.option(fc.constant({ "ce-id": '1"', "ce-type": "é" }), { nil: undefined }),
});

function stored(
  key: Uint8Array | undefined,
  headers: Record<string, string> | undefined,
  value: Uint8Array,
) {
  const packed = headers === undefined ? undefined : encodeHeaders(Object.entries(headers));
  const into = new Uint8Array(recordSize(key?.length ?? -1, packed?.length ?? -1, value.length));
  putRecord(into, 0, key, packed, value, 0, value.length);
  const cursor = new RecordCursor().reset(into, 0, into.length);
  expect(cursor.next()).toBe(true);
  return cursor;
}

const decode = (content: Uint8Array) =>
  new TextDecoder("utf-8", { ignoreBOM: true }).decode(content);
const base64 = (content: Uint8Array) => Buffer.from(content).toString("base64");

test("text and base64 values are those of a simple JSON writer", () => {
  const writer = new RecordWriter();
  fc.assert(
    fc.property(
      fc.array(record, { minLength: 1, maxLength: 5 }),
      fc.maxSafeNat(),
      fc.boolean(),
      (records, offset, isBase64) => {
        writer.reset(3, isBase64 ? "b64" : "text");
        writer.text("[");
        for (const [i, { key, headers, value }] of records.entries()) {
          if (i > 0) writer.comma();
          writer.record(offset, 1000 + i, stored(key, headers, value));
        }
        writer.text("]");

        const expected = records.map(({ key, headers, value }, i) => ({
          offset,
          partition: 3,
          timestamp_ms: 1000 + i,
          ...(isBase64 || !isUtf8(value) ? { value_b64: base64(value) } : { value: decode(value) }),
          ...(key !== undefined &&
            (isBase64 || !isUtf8(key) ? { key_b64: base64(key) } : { key: decode(key) })),
          ...(headers !== undefined && { headers }),
        }));
        const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(
          writer.view(),
        );
        expect(JSON.parse(text)).toEqual(expected);
        // The encoded record's JSON fields must be in the expected order, too.
        expect(Object.keys(JSON.parse(text)[0])).toEqual(Object.keys(expected[0] ?? {}));
      },
    ),
    { numRuns: runs(3000) },
  );
});

test("base64 returns all bytes for every length", () => {
  const writer = new RecordWriter();
  for (let length = 0; length < 300; length++) {
    const value = Uint8Array.from({ length }, (_, i) => (i * 7 + length) % 256);

    writer.reset(0, "b64").record(0, 0, stored(undefined, undefined, value));

    const { value_b64 } = JSON.parse(new TextDecoder().decode(writer.view()));
    expect(Buffer.from(value_b64, "base64").equals(value)).toBe(true);
  }
});

test("a value in which every byte needs escaping fits into the buffer", () => {
  const writer = new RecordWriter();
  for (const byte of [0, 34, 92]) {
    const value = new Uint8Array(300_000).fill(byte);

    writer.reset(0, "text").record(0, 0, stored(value, undefined, value));

    const { value: text } = JSON.parse(new TextDecoder().decode(writer.view()));
    expect(text).toBe(decode(value));
  }
});

test.each([2, 1000, 1001, 20_000])("a list of %d headers is written whole", (count) => {
  const packed = encodeHeaders(Array(count).fill(["é", "v"]));
  const into = new Uint8Array(recordSize(-1, packed.length, 0));
  putRecord(into, 0, undefined, packed, into, 0, 0);
  const [cursor, writer] = [new RecordCursor().reset(into, 0, into.length), new RecordWriter()];
  cursor.next();

  writer.record(0, 0, cursor);

  expect(JSON.parse(decode(writer.view())).header_list).toEqual(
    Array(count).fill({ name: "é", value_b64: "dg==" }),
  );
});

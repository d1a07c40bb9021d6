// Encoding of records: decoding returns the encoded values, and random bytes never cause an exception or an endless loop.

import { expect, test } from "bun:test";
import fc from "fast-check";
import { DamagedRecords, orDamage } from "../../../../src/base/lib/fatal.ts";
import {
  encodeHeaders,
  numberHeader,
  putRecord,
  putVarint,
  RECORD_HAS_DELTA,
  RecordCursor,
  recordSize,
  varintSize,
} from "../../../../src/base/model/record.ts";
import { decodeHeaders } from "../../../support/headers.ts";
import { runs } from "../../../support/seeded.ts";

const bytes = (maxLength: number) => fc.uint8Array({ maxLength });
const records = fc.array(
  fc.record({
    key: fc.option(bytes(40), { nil: undefined }),
    headers: fc.option(bytes(200), { nil: undefined }),
    value: bytes(300),
  }),
  { maxLength: 20 },
);

test("consecutive records are decoded as they were encoded, and their size is predicted correctly", () => {
  fc.assert(
    fc.property(records, fc.nat({ max: 9 }), (list, before) => {
      const size = list.reduce(
        (sum, { key, headers, value }) =>
          sum + recordSize(key?.length ?? -1, headers?.length ?? -1, value.length),
        0,
      );
      const into = new Uint8Array(before + size);
      let at = before;
      for (const { key, headers, value } of list)
        at = putRecord(into, at, key, headers, value, 0, value.length);
      expect(at).toBe(into.length);

      const cursor = new RecordCursor().reset(into, before, at);
      const slice = (start: number, end: number): Uint8Array | undefined =>
        start < 0 ? undefined : into.slice(start, end);
      const read: unknown[] = [];
      while (cursor.next()) {
        read.push({
          key: slice(cursor.keyStart, cursor.keyEnd),
          headers: slice(cursor.headersStart, cursor.headersEnd),
          value: slice(cursor.valueStart, cursor.valueEnd),
        });
      }
      expect(read).toEqual(list);
    }),
  );
});

test("any bytes end the cursor within their bounds", () => {
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 400 }), (noise) => {
      const cursor = new RecordCursor().reset(noise, 0, noise.length);
      let steps = 0;
      while (orDamage(() => cursor.next()) === true) {
        steps += 1;
        expect(cursor.valueEnd).toBeLessThanOrEqual(noise.length);
        expect(cursor.valueStart).toBeLessThanOrEqual(cursor.valueEnd);
      }
      expect(steps).toBeLessThanOrEqual(noise.length);
    }),
    { numRuns: runs(2000) },
  );
});

test("an incomplete record is invalid at any length", () => {
  const value = new Uint8Array(200).fill(3);
  const key = new Uint8Array(9).fill(4);
  const whole = new Uint8Array(recordSize(9, -1, 200));
  putRecord(whole, 0, key, undefined, value, 0, 200);
  for (let end = 1; end < whole.length; end++) {
    const cursor = new RecordCursor().reset(whole, 0, end);
    expect(() => cursor.next()).toThrow(DamagedRecords);
  }
});

test("a record names one of four codecs, or is invalid", () => {
  for (let codec = 0; codec < 256; codec++) {
    const cursor = new RecordCursor().reset(Uint8Array.of(128, codec, 1, 7, 0, 0), 0, 6);
    const isKnown = codec >= 1 && codec <= 4;
    expect(orDamage(() => cursor.next())).toEqual(isKnown || expect.any(DamagedRecords));
    if (!isKnown) continue;
    expect([cursor.codec, cursor.valueStart, cursor.valueEnd]).toEqual([codec, 3, 4]);
    expect([cursor.next(), cursor.codec]).toEqual([true, 0]);
  }
});

test("a part of a larger body is stored", () => {
  fc.assert(
    fc.property(bytes(100), fc.nat({ max: 100 }), fc.nat({ max: 100 }), (body, left, right) => {
      const start = Math.min(left, right, body.length);
      const end = Math.min(Math.max(left, right), body.length);
      const into = new Uint8Array(recordSize(-1, -1, end - start));
      putRecord(into, 0, undefined, undefined, body, start, end);
      const cursor = new RecordCursor().reset(into, 0, into.length);
      expect(cursor.next()).toBe(true);
      expect(into.slice(cursor.valueStart, cursor.valueEnd)).toEqual(body.slice(start, end));
    }),
  );
});

test("a varint up to 2^42 has the predicted size", () => {
  fc.assert(
    fc.property(fc.nat({ max: 2 ** 31 - 1 }), fc.nat({ max: 2047 }), (low, high) => {
      const value = high * 2 ** 31 + low;
      const into = new Uint8Array(10);
      expect(putVarint(into, 0, value)).toBe(varintSize(value));
    }),
  );
});

test("headers are decoded as they were encoded, and any bytes can be decoded", () => {
  const pairs = fc.array(fc.tuple(fc.string(), fc.string()), { maxLength: 10 });
  fc.assert(
    fc.property(pairs, (list) => {
      const packed = encodeHeaders(list);
      // Unpaired surrogates have no UTF-8 encoding and are replaced.
      const expected = list.map((pair) => pair.map((text) => text.toWellFormed()));
      expect(decodeHeaders(packed, 0, packed.length)).toEqual(expected as [string, string][]);
    }),
  );
  fc.assert(
    fc.property(fc.uint8Array({ maxLength: 100 }), (noise) => {
      decodeHeaders(noise, 0, noise.length);
    }),
  );
});

test("the number in a header is found without decoding the others", () => {
  const text = fc.string({ unit: "binary", maxLength: 200 });
  const name = fc.oneof(fc.constant("delay-ms"), text);
  const value = fc.oneof(fc.maxSafeNat().map(String), text);
  fc.assert(
    fc.property(fc.array(fc.tuple(name, value), { maxLength: 6 }), (pairs) => {
      const bytes = encodeHeaders(pairs);
      const first = pairs.find(([known]) => known === "delay-ms")?.[1];
      const isNumber =
        first !== undefined && /^\d+$/.test(first) && Number.isSafeInteger(Number(first));
      const found = numberHeader(bytes, 0, bytes.length, new TextEncoder().encode("delay-ms"));
      expect(found).toBe(isNumber ? Number(first) : undefined);
    }),
  );
});

test("a cursor knows the offset and the time of each record of a slice", () => {
  // Three records with one byte each, of which the last is 5 ms younger than its chunk.
  const bytes = Uint8Array.of(0, 1, 97, 0, 1, 98, RECORD_HAS_DELTA, 5, 1, 99);
  const slice = { bytes, start: 0, end: bytes.length, baseOffset: 40, count: 3, timestampMs: 1000 };
  const from = (offset: number) => {
    const cursor = new RecordCursor().open(slice).skipTo(offset);
    const seen = [];
    while (cursor.next()) seen.push(`${cursor.offset} ${cursor.timestampMs}`);
    return seen;
  };

  expect(from(0)).toEqual(["40 1000", "41 1000", "42 1005"]);
  expect(from(42)).toEqual(["42 1005"]);
  expect(from(43)).toEqual([]);
});

// Compares every form of reading with a plain encoder, byte for byte.

import { expect, test } from "bun:test";
import { isUtf8 } from "node:buffer";
import fc from "fast-check";
import { limits } from "../../../../src/base/config/mod.ts";
import { plainOf } from "../../../../src/base/model/header-list.ts";
import { putHole, putRecord, RecordCursor } from "../../../../src/base/model/record.ts";
import { RecordWriter } from "../../../../src/server/http/reply/record-writer.ts";
import { reuseMemory } from "../../../../src/server/http/reply/reply-buffers.ts";
import { TailChunk } from "../../../../src/server/http/reply/tail-chunk.ts";
import { runs } from "../../../support/seeded.ts";

const ORIGIN = ":kqzvma.5";

const utf8 = (text) => Buffer.from(text);
const short = fc.oneof(
  fc.uint8Array({ maxLength: 40 }).map((bytes) => Buffer.from(bytes)),
  fc.string({ unit: "binary", maxLength: 20 }).map(utf8),
  fc.string({ unit: "binary-ascii", maxLength: 40 }).map(utf8),
  fc.string({ maxLength: 200, size: "max" }).map(utf8),
  fc.json().map(utf8),
  fc
    .constantFrom("", "plain text without escapes", "\ufeffbom", "\u007f\u2028", '""""\\\\')
    .map(utf8),
);
/** Also long ones, which fill a chunk or a buffer, and those that only their end makes invalid. */
const content = fc.oneof(
  { weight: 12, arbitrary: short },
  { weight: 3, arbitrary: fc.array(short, { maxLength: 4 }).map((parts) => Buffer.concat(parts)) },
  {
    weight: 1,
    arbitrary: fc
      .tuple(short, fc.integer({ min: 1, max: 3000 }), short)
      .map(([part, times, last]) => Buffer.concat([...Array(times).fill(part), last])),
  },
);
const name = fc.oneof(
  fc.constantFrom("a", "b", "trace", "é", "", "0", "7", "1x", "__proto__", "toJSON").map(utf8),
  short,
);
const headers = fc.oneof(
  fc.array(fc.record({ name, value: fc.option(short, { nil: undefined, freq: 12 }) }), {
    maxLength: 4,
  }),
  fc
    .nat(40)
    .map((length) => Array.from({ length }, (_, i) => ({ name: utf8(`h${i}`), value: utf8("v") }))),
  fc.constant([]),
);
const number = (max) =>
  fc.oneof(
    fc.nat(20),
    fc.maxSafeNat().map((any) => any % max),
    fc.tuple(fc.nat(15), fc.nat(3)).map(([power, less]) => Math.max(0, 10 ** power - less) % max),
  );
const record = fc.record({
  value: fc.option(content, { nil: undefined, freq: 12 }),
  key: fc.option(content, { nil: undefined, freq: 2 }),
  headers,
  eventTimeMs: fc.oneof(
    fc.constant(-1),
    number(2 ** 47),
    number(2 ** 46).map((time) => -2 - time),
  ),
  holeBefore: fc.oneof(fc.constant(0), fc.constant(0), fc.nat(1000)),
});
const partitionOf = fc.record({
  first: number(2 ** 52),
  chunks: fc.array(
    fc.record({ timestampMs: number(2 ** 47), records: fc.array(record, { maxLength: 6 }) }),
    { maxLength: 3 },
  ),
});
const encoding = fc.constantFrom("text", "b64");

/** The slices of a partition as they are stored, and its records with their places. */
function stored({ first, chunks }, partition) {
  const all = [];
  let offset = first;
  const slices = chunks.map(({ timestampMs, records }) => {
    const size = records.reduce(
      (sum, one) => sum + (one.value?.length ?? 0) + (one.key?.length ?? 0),
      0,
    );
    const bytes = new Uint8Array(size + 50_000).fill(34).subarray(3);
    const [start, baseOffset] = [5, offset];
    let end = start;
    for (const one of records) {
      if (one.holeBefore > 0) end = putHole(bytes, end, one.holeBefore);
      offset += one.holeBefore;
      const isNull = one.value === undefined;
      const { key, headers, value, traits } = plainOf({
        ...one,
        isNull,
        value: one.value ?? utf8(""),
      });
      end = putRecord(bytes, end, key, headers, value, 0, value.length, traits);
      all.push({ ...one, partition, timestampMs, offset: offset++ });
    }
    return {
      bytes: bytes.subarray(0, end),
      start,
      end,
      baseOffset,
      count: offset - baseOffset,
      timestampMs,
    };
  });
  return { slices, all, end: offset };
}

const member = (called, bytes, form) =>
  form === "b64" || !isUtf8(bytes)
    ? { [`${called}_b64`]: bytes.toString("base64") }
    : { [called]: bytes.toString() };

function headerMembers(list) {
  const texts = new Map();
  for (const { name, value = utf8("") } of list.filter((one) => isUtf8(one.name)))
    if (isUtf8(value)) texts.set(`${name}`, `${value}`);
    else texts.delete(`${name}`);
  const object = Object.fromEntries(texts);
  const isExact =
    texts.size === list.length &&
    Object.keys(object).every((key, i) => key === `${list[i].name}` && list[i].value !== undefined);
  const listed = list.map(({ name, value }) => ({
    ...member("name", name, "text"),
    value_b64: value?.toString("base64") ?? null,
  }));
  return { headers: object, ...(!isExact && { header_list: listed }) };
}

const placeOf = ({ offset, partition, timestampMs }) => ({
  offset,
  partition,
  timestamp_ms: timestampMs,
});

const jsonOf = (one, form) =>
  JSON.stringify({
    ...placeOf(one),
    ...(one.value
      ? member("value", one.value, form)
      : { [form === "b64" ? "value_b64" : "value"]: null }),
    ...(one.eventTimeMs !== -1 && { event_time_ms: one.eventTimeMs }),
    ...(one.key && member("key", one.key, form)),
    ...(one.headers.length > 0 && headerMembers(one.headers)),
  });

const expectBytes = (got, wanted) => {
  if (!wanted.equals(got))
    expect(Buffer.from(got).toString("latin1")).toBe(wanted.toString("latin1"));
};

test("the records of a page, of a list of keys and of a lease have the bytes of a plain encoder", () => {
  const kinds = fc.constantFrom("page", "keys", "lease");
  fc.assert(
    fc.property(partitionOf, fc.nat(255), encoding, kinds, (drawn, partition, form, kind) => {
      const { slices, all } = stored(drawn, partition);
      const writer = Object.assign(new RecordWriter(form), { partition });
      for (const slice of slices)
        for (const cursor = new RecordCursor().open(slice); cursor.next(); writer.comma()) {
          if (kind === "keys") writer.keyRecord(cursor);
          else writer.record(cursor);
          if (kind === "lease") writer.members('"attempt":1');
        }

      const plain = {
        page: (one) => jsonOf(one, form),
        keys: (one) =>
          JSON.stringify({ ...placeOf(one), ...(one.key && member("key", one.key, form)) }),
        lease: (one) => `${jsonOf(one, form).slice(0, -1)},"attempt":1}`,
      }[kind];
      expectBytes(writer.out.view(), utf8(all.map((one) => `${plain(one)},`).join("")));
      writer.out.end();
    }),
    { numRuns: runs(4000) },
  );
});

test("each chunk of a tail has the bytes of a plain encoder, and together they have every record", () => {
  const shapes = fc.record({
    form: fc.constantFrom("raw", "lines", "events"),
    encoding,
    partition: fc.option(fc.nat(255), { nil: undefined }),
  });
  const widths = fc.constantFrom(1, 2, 8, limits.TAIL_ID_PARTITIONS_MAX, 33, 256);
  const cuts = fc.tuple(
    fc.nat(255),
    fc.nat(3),
    fc.option(fc.nat(8), { nil: undefined }),
    fc.constantFrom(1, 100, 1000, 20_000, limits.TAIL_PIECE_BYTES),
  );
  fc.assert(
    fc.property(
      partitionOf,
      shapes,
      widths,
      cuts,
      (drawn, shape, width, [index, skipped, kept, bytesMax]) => {
        const isWhole = shape.partition === undefined;
        const part = isWhole ? index % width : 0;
        const { slices, all, end } = stored(drawn, shape.partition ?? part);
        const [from, to] = [
          all[skipped]?.offset ?? drawn.first,
          all[skipped + kept]?.offset ?? Infinity,
        ];
        const offsets = Array.from({ length: isWhole ? width : 1 }, (_, i) => 7 ** (i % 18)).with(
          part,
          from,
        );
        const idAt = (next) =>
          offsets
            .with(part, next)
            .map((offset, i) => `${i}:${offset}`)
            .join();
        const isLong = offsets.length > limits.TAIL_ID_PARTITIONS_MAX;
        const idLine = ({ offset }) =>
          isLong ? "" : `id: ${isWhole ? idAt(offset + 1) : offset}${ORIGIN}\n`;
        const plain = {
          raw: (one) => Buffer.concat([one.value ?? utf8(""), utf8("\n")]),
          lines: (one) => utf8(`${jsonOf(one, shape.encoding)}\n`),
          events: (one) => utf8(`${idLine(one)}data: ${jsonOf(one, shape.encoding)}\n\n`),
        }[shape.form];
        const left = all.filter(({ offset }) => offset >= from && offset < to);

        do {
          const chunk = new TailChunk(shape, offsets, bytesMax, ORIGIN);
          chunk.append(part, slices, to);
          const bytes = chunk.finish() ?? utf8("");

          const wanted = [];
          for (let size = 0; left.length > 0 && size < bytesMax; size += wanted.at(-1).length)
            wanted.push(plain(left.shift()));
          expect(chunk.records).toBe(wanted.length);
          if (isLong && shape.form === "events" && wanted.length > 0)
            wanted.push(utf8(`event: position\nid: ${idAt(offsets[part])}${ORIGIN}\ndata:\n\n`));
          expectBytes(bytes, Buffer.concat(wanted));
          reuseMemory(bytes);
        } while (left.length > 0);
        if (to === Infinity) expect(offsets[part]).toBe(end);
        else expect(offsets[part]).toBeLessThanOrEqual(to);
      },
    ),
    { numRuns: runs(4000) },
  );
});

/** Encodes one record, and returns it beside the plain encoder's. */
function bothOf(fields, form) {
  const one = { headers: [], eventTimeMs: -1, holeBefore: 0, ...fields };
  const { key, headers, value, traits } = plainOf({ ...one, isNull: false });
  const bytes = new Uint8Array(100 + value.length + (key?.length ?? 0) + (headers?.length ?? 0));
  const cursor = new RecordCursor().reset(
    bytes,
    0,
    putRecord(bytes, 0, key, headers, value, 0, value.length, traits),
  );
  const writer = new RecordWriter(form);
  cursor.next();
  writer.record(cursor);
  return [
    writer.out.copy(),
    utf8(jsonOf({ ...one, offset: 0, partition: 0, timestampMs: 0 }, form)),
  ];
}

test("each byte is right at each place of a word, and each length in base64", () => {
  for (let byte = 0; byte < 256; byte++)
    for (let at = 0; at < 19; at++)
      expectBytes(...bothOf({ value: Buffer.alloc(19, "a").fill(byte, at, at + 1) }, "text"));
  for (let length = 0; length < 300; length++)
    expectBytes(...bothOf({ value: Buffer.alloc(length).map((_, i) => i * 7 + length) }, "b64"));
});

test.each([0, 34, 92])("a key and a value of nothing but byte %d fit into the buffer", (byte) => {
  const value = Buffer.alloc(3_000_000, byte);
  expectBytes(...bothOf({ key: value, value }, "text"));
});

test.each([2, 1000, 1001, 20_000])("a list of %d headers is written whole", (count) => {
  const list = Array(count).fill({ name: utf8("é"), value: utf8("v") });
  expectBytes(...bothOf({ value: utf8(""), headers: list }, "text"));
});

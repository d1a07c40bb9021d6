// Tests the SQLite database images that Ayder builds page by page: SQLite opens them, finds no corruption, and returns the
// original records.

import { expect, test } from "bun:test";
import { DatabaseSync } from "node:sqlite";
import fc from "fast-check";
import { putRecord, RecordCursor, recordSize } from "../../../../src/base/model/record.ts";
import { DatabaseImage } from "../../../../src/query/runner/child/database-image.ts";
import { runs } from "../../../support/seeded.ts";

const encoder = new TextEncoder();

/** Record contents: texts, bytes, texts with zero bytes, and values around the sizes at which an SQLite row needs more pages. */
const content = fc.oneof(
  fc.string().map((text) => encoder.encode(text)),
  fc.uint8Array({ maxLength: 300 }),
  fc.constant(encoder.encode("a\0b")),
  fc
    .oneof(fc.integer({ min: 16_200, max: 16_500 }), fc.integer({ max: 200_000, min: 0 }))
    .chain((size) => fc.constantFrom(97, 200).map((byte) => new Uint8Array(size).fill(byte))),
);

const row = fc.record({
  partition: fc.integer({ min: 0, max: 255 }),
  offset: fc.oneof(fc.nat(), fc.maxSafeNat()),
  timeMs: fc.integer({ min: 0, max: 2 ** 42 }),
  key: fc.option(fc.uint8Array({ maxLength: 200 }), { nil: undefined }),
  value: content,
  headers: fc.option(
    fc.string().map((text) => encoder.encode(JSON.stringify({ text }))),
    { nil: undefined },
  ),
});

type Row = typeof row extends fc.Arbitrary<infer Of> ? Of : never;

/** The column value that SQLite should return for these bytes of a record. */
function shown(bytes: Uint8Array | undefined): unknown {
  if (bytes === undefined) return null;
  try {
    const text = new TextDecoder("utf-8", { fatal: true, ignoreBOM: true }).decode(bytes);
    return text.includes("\0") ? bytes : text;
  } catch {
    return bytes;
  }
}

function add(image: DatabaseImage, { partition, offset, timeMs, key, value, headers }: Row): void {
  const bytes = new Uint8Array(recordSize(key?.length ?? -1, -1, value.length));
  putRecord(bytes, 0, key, undefined, value, 0, value.length);
  const cursor = new RecordCursor().reset(bytes, 0, bytes.length);
  expect(cursor.next()).toBe(true);
  const part = { bytes, start: cursor.valueStart, end: cursor.valueEnd };
  image.addRow(partition, offset, timeMs, cursor, part, headers);
}

function open(image: DatabaseImage): DatabaseSync {
  const database = new DatabaseSync(":memory:", { readBigInts: true, returnArrays: true });
  database.deserialize(image.finish());
  return database;
}

test("SQLite returns every row as it was added", () => {
  fc.assert(
    fc.property(
      fc.array(fc.array(row, { maxLength: 60 }), { minLength: 1, maxLength: 4 }),
      (tables) => {
        const image = new DatabaseImage();
        for (const [i, rows] of tables.entries()) {
          image.beginTable();
          for (const one of rows) add(image, one);
          image.endTable(`topic "${i}"`);
        }

        using database = open(image);

        expect(database.prepare("pragma integrity_check").all() as unknown).toEqual([["ok"]]);
        for (const [i, rows] of tables.entries())
          expect(database.prepare(`select * from "topic ""${i}"""`).all() as unknown).toEqual(
            rows.map(({ partition, offset, timeMs, key, value, headers }) => [
              BigInt(partition),
              BigInt(offset),
              BigInt(timeMs),
              shown(key),
              shown(value),
              shown(headers),
            ]),
          );
      },
    ),
    { numRuns: runs(100) },
  );
});

test("a table can have more pages than one interior page has children", () => {
  const image = new DatabaseImage();
  image.beginTable();
  const value = encoder.encode("x".repeat(9000));
  const count = 2500;
  for (let offset = 0; offset < count; offset++)
    add(image, { partition: 0, offset, timeMs: offset, key: undefined, value, headers: undefined });
  image.endTable("wide");

  using database = open(image);

  expect(database.prepare("pragma integrity_check").all() as unknown).toEqual([["ok"]]);
  expect(
    database
      .prepare('select count(*), sum("offset"), sum(length(value)) from wide')
      .all() as unknown,
  ).toEqual([[BigInt(count), BigInt((count * (count - 1)) / 2), BigInt(count * 9000)]]);
});

// Records with null values, event times and any headers: they are read as they were written, also through JSON.

import { expect, test } from "bun:test";
import fc from "fast-check";
import { encodeText } from "../../../../src/base/lib/codecs/bytes.ts";
import {
  type CopiedRecord,
  copyOf,
  headerMembersOf,
  parseHeaderList,
  plainOf,
  textHeader,
} from "../../../../src/base/model/header-list.ts";
import {
  EVENT_TIME_MS_MAX,
  packTraits,
  putRecord,
  RecordCursor,
  recordSize,
  unpackTraits,
} from "../../../../src/base/model/record.ts";
import { runs } from "../../../support/seeded.ts";

const bytes = fc.oneof(
  fc.constantFrom("", "a", "7", "__proto__", "\ufffd", "x".repeat(127)).map(encodeText),
  fc.uint8Array({ maxLength: 3 }),
);
const orNull = fc.option(bytes, { nil: undefined });
const record: fc.Arbitrary<CopiedRecord> = fc
  .record({
    key: orNull,
    headers: fc.array(fc.record({ name: bytes, value: orNull }), { maxLength: 4 }),
    value: orNull,
    eventTimeMs: fc.oneof(
      fc.constant(-1),
      fc.integer({ min: -EVENT_TIME_MS_MAX, max: EVENT_TIME_MS_MAX }),
    ),
  })
  .map((made) => ({ ...made, value: made.value ?? Uint8Array.of(), isNull: !made.value }));

function cursorAt(written: CopiedRecord): RecordCursor {
  const { key, headers, value, traits } = plainOf(written);
  expect(unpackTraits(packTraits(traits))).toEqual(traits);
  const size = recordSize(key?.length ?? -1, headers?.length ?? -1, value.length, traits);
  const into = new Uint8Array(size);
  expect(putRecord(into, 0, key, headers, value, 0, value.length, traits)).toBe(size);
  const cursor = new RecordCursor().reset(into, 0, size);
  expect(cursor.next()).toBe(true);
  return cursor;
}

test("a record is read as it was written", () => {
  fc.assert(
    fc.property(record, (written) => void expect(copyOf(cursorAt(written))).toEqual(written)),
  );
});

test("the JSON of a record has its exact headers: in header_list, or else in headers", () => {
  fc.assert(
    fc.property(record, (written) => {
      const shown = JSON.parse(JSON.stringify(headerMembersOf(cursorAt(written))));
      const read =
        parseHeaderList(shown.header_list) ?? Object.entries<string>(shown.headers).map(textHeader);
      expect(read).toEqual([...written.headers]);
    }),
    { numRuns: runs(1000) },
  );
});

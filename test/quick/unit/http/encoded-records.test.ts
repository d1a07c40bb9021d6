// Tests the check of records that a client sends in the encoding of the log.

import { expect, test } from "bun:test";
import fc from "fast-check";
import { plainOf } from "../../../../src/base/model/header-list.ts";
import type { PlainRecord } from "../../../../src/base/model/produce.ts";
import { EVENT_TIME_MS_MAX, putRecord, recordSize } from "../../../../src/base/model/record.ts";
import { recordsIn, sentRefusal } from "../../../../src/server/http/body/encoded-records.ts";
import type { Grant } from "../../../../src/server/serving/mod.ts";
import { runs } from "../../../support/seeded.ts";

const bytes = fc.uint8Array({ maxLength: 6 });
const optionalBytes = fc.option(bytes, { nil: undefined });
const record = fc
  .record({
    key: optionalBytes,
    headers: fc.array(fc.record({ name: bytes, value: optionalBytes }), { maxLength: 3 }),
    value: optionalBytes,
    eventTimeMs: fc.constantFrom(-1, 0, -EVENT_TIME_MS_MAX, EVENT_TIME_MS_MAX),
  })
  .map((one) => plainOf({ ...one, value: one.value ?? new Uint8Array(0), isNull: !one.value }));
const records = fc.array(record, { minLength: 1, maxLength: 5 });

function encoded(all: readonly PlainRecord[]): Uint8Array {
  const pieces = all.map(({ key, headers, value, traits }) => {
    const size = recordSize(key?.length ?? -1, headers?.length ?? -1, value.length, traits);
    const piece = new Uint8Array(size);
    putRecord(piece, 0, key, headers, value, 0, value.length, traits);
    return piece;
  });
  return new Uint8Array(Buffer.concat(pieces));
}

const decoded = (from: Uint8Array): readonly PlainRecord[] | undefined =>
  recordsIn(from, 1000)?.map(({ key, headers, value, traits }) => ({
    key,
    headers,
    value,
    traits,
  }));

test("records come back as they were encoded", () => {
  fc.assert(
    fc.property(records, (all) => {
      expect(decoded(encoded(all))).toEqual(all);
    }),
    { numRuns: runs(2000) },
  );
});

test("damaged bytes are refused, or are records that the log can hold", () => {
  fc.assert(
    fc.property(records, fc.nat(), fc.nat(255), fc.nat(2), (all, at, byte, cut) => {
      const whole = encoded(all);
      whole[at % whole.length] = byte;
      const damaged = whole.slice(0, whole.length - cut);
      const found = decoded(damaged);
      if (found === undefined) return;
      expect(encoded(found).length).toBeLessThanOrEqual(damaged.length);
      expect(decoded(encoded(found))).toEqual(found);
    }),
    { numRuns: runs(20_000) },
  );
});

test("reading stops after one record too many", () => {
  expect(recordsIn(new Uint8Array(1000), 3)).toHaveLength(4);
});

test("a key is limited by the size of its record", () => {
  const value = new Uint8Array(0);
  const refusals = [1000, 1 << 20].map((length) =>
    recordsIn(encoded([{ key: new Uint8Array(length), headers: undefined, value }]), 1)?.map(
      (one) => sentRefusal(one, {} as Grant, 1000)?.code,
    ),
  );
  expect(refusals).toEqual([[undefined], ["payload_too_large"]]);
});

// The lines of `ayder export --data`, which are built as text.

import { expect, test } from "bun:test";
import { encodeHeaders, putRecord, traitsOf } from "../../../../src/base/model/record.ts";
import type { SalvagedRecords } from "../../../../src/engine/log/mod.ts";
import { linesOf } from "../../../../src/tools/cli/export.ts";

const NO_TRAITS = traitsOf(false, false, -1);

function lineOf(
  value: Uint8Array,
  known: Partial<SalvagedRecords>,
  key?: Uint8Array,
  headers?: Uint8Array,
  traits = NO_TRAITS,
): string {
  const bytes = new Uint8Array(256).subarray(7);
  const end = putRecord(bytes, 3, key, headers, value, 0, value.length, traits);
  const place = { topicId: 4, partition: 1, baseOffset: 9, firstOffset: 9, timestampMs: 5 };
  return [
    ...linesOf({ ...place, bytes, start: 3, end, count: 1, ...known } as SalvagedRecords),
  ].join();
}

const PLACE = { partition: 1, offset: 9, timestamp_ms: 5 };

test.each(["", 'a"\\\n\x00', "Zoë 😀", "\ufeffmark", "\ufffd"])(
  "the text %j is exported as text",
  (value) => {
    expect(lineOf(Buffer.from(value), { topic: "t" })).toBe(
      JSON.stringify({ topic: "t", ...PLACE, value }),
    );
  },
);

test.each(["ff", "61c3", "eda080", "c080", "f4908080"])(
  "the bytes %s are exported as base64",
  (hex) => {
    const bytes = Uint8Array.fromHex(hex);
    const [key_b64, value_b64] = [bytes.toBase64(), bytes.toBase64()];
    expect(lineOf(bytes, {}, bytes)).toBe(
      JSON.stringify({ topic_id: 4, ...PLACE, key_b64, value_b64 }),
    );
  },
);

test("a line has all members of its record in their order", () => {
  const [key, headers] = [Buffer.from("k"), encodeHeaders([["a", "b"]])];
  const line = lineOf(
    new Uint8Array(0),
    { topic: "t", partitions: 2 },
    key,
    headers,
    traitsOf(true, false, -7),
  );
  const members = { event_time_ms: -7, key: "k", headers: { a: "b" }, value: null, partitions: 2 };
  expect(line).toBe(JSON.stringify({ topic: "t", ...PLACE, ...members }));
});

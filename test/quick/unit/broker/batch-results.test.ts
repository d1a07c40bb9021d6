// The results of a batch as they are stored with its idempotency key.

import { expect, test } from "bun:test";
import { encodeText } from "../../../../src/base/lib/codecs/bytes.ts";
import { decodeResults, encodeResults } from "../../../../src/engine/broker/batch-results.ts";
import { nextPartition } from "../../../../src/engine/broker/produce.ts";
import { NO_SETTINGS } from "../../../../src/engine/topics/mod.ts";

test("the results of 1000 records take a few bytes per partition, also at large offsets", () => {
  const before = { partitions: 8, rotation: 3 };
  const topic = { ...before, name: "t", settings: NO_SETTINGS };
  const next = Array.from({ length: 8 }, (_, i) => 2 ** 40 + i * 1e6);
  const records = Array.from({ length: 1000 }, (_, i) => ({
    partition: -1,
    key: i % 2 === 0 ? encodeText(`k${i}`) : undefined,
    headers: undefined,
    value: encodeText("v"),
    idempotencyKey: undefined,
  }));
  const results = records.map(({ key }) => {
    const partition = nextPartition(topic, key);
    return { partition, offset: (next[partition] as number)++, duplicate: 0 };
  });
  const detail = encodeResults(results, before);
  expect(detail.length).toBe(3 + 8 * 6);
  expect(decodeResults(detail, { records, valueBytesMax: 1 }, topic)).toEqual(results);
});

// A query process follows the registry's topic while that changes.

import { expect, test } from "bun:test";
import { ByteWriter } from "../../../../src/base/lib/codecs/bytes.ts";
import { putRecord } from "../../../../src/base/model/record.ts";
import { openRegistry } from "../../../../src/query/runner/child/registry-topic.ts";
import { putSlice } from "../../../../src/query/runner/record-chunk.ts";
import { framedAvro, registered } from "../../../support/streams/registry.ts";

test("a schema that compaction removes during a request fails the request, not the record", async () => {
  const { key, value } = registered("names-value", 1, 1, '"string"');
  const bytes = new Uint8Array(500);
  const end = putRecord(bytes, 0, Buffer.from(key), undefined, Buffer.from(value), 0, value.length);
  let offset = 0;
  const node = {
    ask: () => {
      const chunk = new ByteWriter(1000);
      putSlice(chunk, 0, { bytes, start: 0, end, baseOffset: offset, count: 1, timestampMs: 0 });
      const ranges = [{ partition: 0, from: 0, to: offset + 1 }];
      return { answer: { topicId: 1, ranges }, body: chunk.bytes.subarray(0, chunk.length) };
    },
  };
  const record = framedAvro(1, '"string"', "ann");
  const registry = await openRegistry(node, "names");

  offset = 1;

  expect(() => registry.value(record)).toThrow("try again");
  expect((await openRegistry(node, "names")).value(record)).toMatchObject({ value: "ann" });
});

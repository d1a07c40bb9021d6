// Compares the table of idempotent producers with a map, under random commands whose times are in no order.

import { expect, test } from "bun:test";
import fc from "fast-check";
import { ByteWriter, viewOf } from "../../../../src/base/lib/codecs/bytes.ts";
import { CommandCursor } from "../../../../src/base/model/command-codec.ts";
import {
  newProducerState,
  type ProducerState,
  putProducer,
} from "../../../../src/base/model/producer-codec.ts";
import { ProducerTable } from "../../../../src/engine/topics/mod.ts";
import { runs } from "../../../support/seeded.ts";

const change = fc.record({
  topicId: fc.integer({ min: 1, max: 3 }),
  partition: fc.nat(2),
  producerId: fc.constantFrom(0, 1, 2 ** 31, 2 ** 32, 2 ** 32 + 1, Number.MAX_SAFE_INTEGER),
  timeMs: fc.nat(1e9).map((ms) => 1_700_000_000_000 + ms),
  nextSequence: fc.nat(),
  epoch: fc.nat(0x7f_ff),
  batches: fc.nat(5),
  firstOffsets: fc
    .array(fc.maxSafeNat(), { minLength: 5, maxLength: 5 })
    .map((all) => Float64Array.from(all)),
  counts: fc.uint32Array({ minLength: 5, maxLength: 5 }),
});

function apply(table: ProducerTable, state: ProducerState): void {
  const writer = new ByteWriter();
  putProducer(writer, state);
  const cursor = new CommandCursor().reset(writer.bytes, viewOf(writer.bytes), 0, writer.length);
  expect(cursor.next()).toBe(true);
  table.apply(cursor);
}

const plain = ({ firstOffsets, counts, ...rest }: ProducerState) => ({
  ...rest,
  firstOffsets: [...firstOffsets.subarray(0, rest.batches)],
  counts: [...counts.subarray(0, rest.batches)],
});

const textsOf = (bodies: Iterator<Uint8Array>): string[] =>
  Array.from(Iterator.from(bodies), (body) => body.toHex()).sort();

test("the table has the latest state of each producer, gives up the oldest first, and hashes without its history", () => {
  const step = fc.oneof({ arbitrary: change, weight: 30 }, { arbitrary: fc.nat(3), weight: 1 });
  fc.assert(
    fc.property(fc.array(step, { maxLength: 200, size: "max" }), (steps) => {
      const table = new ProducerTable();
      const model = new Map<string, ProducerState>();
      for (const step of steps) {
        if (typeof step === "number") {
          table.forgetTopic(step);
          for (const [key, { topicId }] of model) if (topicId === step) model.delete(key);
          continue;
        }
        apply(table, step);
        const key = `${step.topicId} ${step.partition} ${step.producerId}`;
        if (step.batches === 0) model.delete(key);
        else model.set(key, step);
      }
      const snapshot = table.snapshot();
      const fresh = new ProducerTable();
      const found = newProducerState();
      expect(table.size).toBe(model.size);
      for (const state of model.values()) {
        expect(table.find(state, found) && plain(found)).toEqual(plain(state));
        apply(fresh, state);
      }
      const times: number[] = [];
      const search = table.search(() => true);
      while (table.oldest(search, found)) {
        times.push(found.timeMs);
        apply(table, { ...found, batches: 0 });
      }
      expect(times).toEqual([...model.values()].map(({ timeMs }) => timeMs).sort((a, b) => a - b));
      expect(textsOf(snapshot)).toEqual(textsOf(fresh.snapshot()));
    }),
    { numRuns: runs(60) },
  );
});

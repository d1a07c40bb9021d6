// A range keeps its bytes until its last reader has given it back, whatever the others do meanwhile.

import { expect, test } from "bun:test";
import { limits } from "../../../../src/base/config/mod.ts";
import { buffers } from "../../../../src/server/kafka/buffers.ts";
import { SharedRanges } from "../../../../src/server/kafka/shared-ranges.ts";
import { heldBytes } from "../../../support/kafka-buffers.ts";
import { Prng } from "../../../support/prng.ts";

const BYTES = 600_000;
const END = 250;

test.each([1, 2, 3])(
  "readers get their own range, and all memory returns (seed %i)",
  async (seed) => {
    const before = heldBytes();
    const [random, ranges] = [new Prng(seed), new SharedRanges()];
    const topic = { id: 1, refusal: undefined, partition: () => ({ startOffset: 0 }) };
    const pause = async (): Promise<void> => {
      for (let turns = random.below(4) ** 3; turns > 0; turns--) await Promise.resolve();
    };
    let [nowMs, conversions] = [0, 0];
    const origins = new Set();
    const read = async (reader: object): Promise<void> => {
      for (let offset = 0; offset < END; ) {
        const convert = async () => {
          conversions += 1;
          const records = buffers.take(BYTES).fill(offset).subarray(0, BYTES);
          await pause();
          if (random.below(50) === 0) throw new Error("Cannot read");
          return { records, next: offset + 1, count: 1, plainBytes: BYTES, batchBytes: 0 };
        };
        const asked = {
          topic,
          index: 0,
          offset,
          nextOffset: END,
          reader,
          form: "",
          bytesMax: BYTES,
        };
        if (random.chance(0.5)) void ranges.readAhead(asked, convert).catch(() => undefined);
        const range = await ranges.get(asked, convert).catch(() => undefined);
        if (range === undefined) continue;
        origins.add(range.origin);
        await pause();
        nowMs += random.below(20);
        ranges.expire(nowMs);
        buffers.giveBack(buffers.take(BYTES).fill(255));
        expect([range.records[0], range.records.at(-1)]).toEqual([offset, offset]);
        expect(buffers.bytes).toBeLessThanOrEqual(before + limits.KAFKA_BUFFER_BYTES);
        buffers.giveBack(range.records);
        offset = range.next;
      }
    };

    await Promise.all([{}, {}, {}, {}].map(read));

    expect(conversions).toBeLessThan(3 * END);
    await read({});
    expect(origins).toEqual(new Set([undefined, "shared", "ahead"]));
    ranges.clear();
    expect(heldBytes()).toBe(before);
  },
);

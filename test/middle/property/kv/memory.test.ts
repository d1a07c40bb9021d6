// Tests the bound on real memory that docs/guides/keys.md states, for keys of any size that come and go in any order.

import { expect, test } from "bun:test";
import { ByteWriter, encodeText, viewOf } from "../../../../src/base/lib/codecs/bytes.ts";
import { CommandCursor, putCommand } from "../../../../src/base/model/command-codec.ts";
import { putKvDeleted, putKvPut } from "../../../../src/base/model/kv-codec.ts";
import { KEY_OVERHEAD_BYTES } from "../../../../src/engine/broker/kv/key-budget.ts";
import { KvState } from "../../../../src/engine/kv/mod.ts";
import { Prng } from "../../../support/prng.ts";
import { runs, seeds } from "../../../support/seeded.ts";

const FACTOR = 4;
const PAGE_BYTES = 4096;
/** Two pages for each size of slot that these keys have, and the smallest heap of deadlines. */
const FIXED_BYTES = 2 * 20 * PAGE_BYTES + 16 * 1024;
const COUNT = 30_000;

const ORDERS: readonly ((i: number) => number)[] = [
  (i) => i,
  (i) => COUNT - 1 - i,
  (i) => (i < 256 ? i : COUNT + 255 - i),
  (i) => (i % 2 === 0 ? i / 2 : COUNT - (i + 1) / 2),
  (i) => (i * 7919) % COUNT,
];

test.each(seeds(runs(10)))(
  "keys take at most four times the bytes that they count (seed %d)",
  (seed) => {
    const prng = new Prng(seed);
    const pick = <T>(list: readonly T[]): T => list[prng.below(list.length)] as T;
    const kv = new KvState({ pageBytes: PAGE_BYTES });
    const writer = new ByteWriter();
    let cas = 0;
    let excess = Number.NEGATIVE_INFINITY;
    const apply = (put: (into: ByteWriter) => void): void => {
      put(writer.clear());
      const cursor = new CommandCursor().reset(
        writer.bytes,
        viewOf(writer.bytes),
        0,
        writer.length,
      );
      cursor.next();
      kv.apply(cursor, 1);
      const overhead = (kv.liveCount + kv.tombstoneCount) * KEY_OVERHEAD_BYTES;
      const counted = kv.liveBytes + kv.tombstoneBytes + overhead;
      excess = Math.max(excess, kv.memoryBytes - FACTOR * counted);
    };
    const change = (number: number) => {
      cas += 1;
      return { namespaceId: 1, key: encodeText(number.toString(36).padStart(3, "0")), cas };
    };
    apply((into) => putCommand(into, { kind: "namespaceCreated", namespaceId: 1, name: "n" }));

    for (let round = 0; round < 3; round++) {
      const inserted = ORDERS[(seed + round) % ORDERS.length] as (i: number) => number;
      const deleted = pick(ORDERS);
      const [bytesMax, deadlineMs] = [pick([1, 16, 900]), pick([0, 1e12])];
      const survivors = pick([2, 4, 5, 100]);
      for (let i = 0; i < COUNT; i++) {
        const value = new Uint8Array(prng.below(bytesMax));
        apply((into) => putKvPut(into, change(inserted(i)), deadlineMs, value));
      }
      for (let i = 0; i < COUNT; i++) {
        if (deleted(i) % survivors !== 0)
          apply((into) => putKvDeleted(into, change(deleted(i)), false));
        if (i % 1000 === 999)
          apply((into) => putCommand(into, { kind: "namespaceFloor", namespaceId: 1, floor: cas }));
      }
    }

    expect(excess).toBeLessThanOrEqual(FIXED_BYTES);
  },
);

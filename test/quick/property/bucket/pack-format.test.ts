// Writes random packs and reads them back, whole and damaged.

import { expect, test } from "bun:test";
import fc from "fast-check";
import { viewOf } from "../../../../src/base/lib/codecs/bytes.ts";
import { crc32 } from "../../../../src/base/lib/codecs/checksum.ts";
import { isBatch, putMetadata } from "../../../../src/base/model/batches/whole.ts";
import { PARTITIONS_PER_TOPIC_MAX } from "../../../../src/base/model/record.ts";
import {
  encodePack,
  headBytes,
  isBlock,
  type NewRun,
  parseBlock,
  parseHead,
  parseTable,
  rowOf,
} from "../../../../src/engine/bucket/packs/format.ts";
import { encodeKept, partitionKey, type StoredSlice } from "../../../../src/engine/log/mod.ts";
import { runs as cases } from "../../../support/seeded.ts";

const IDENTITY = { topicId: 7, number: 2 ** 33, writer: "00ff00ff00ff00a1" };

// A pack reads nothing of a chunk's data but the mark of a whole batch, and the sizes that follow the mark.
const records = fc
  .uint8Array({ minLength: 1, maxLength: 40 })
  .filter((bytes) => !isBatch({ bytes, start: 0, end: bytes.length }));
const batch = fc
  .tuple(fc.uint8Array({ minLength: 62, maxLength: 99 }), fc.integer({ min: 1, max: 2 ** 22 }))
  .map(([drawn, plainBytes]) => {
    const bytes = drawn.slice();
    putMetadata(viewOf(bytes), { codec: 0, valueBytes: 1, unpackedBytes: 1, plainBytes });
    return bytes;
  });
const chunk = fc.record({
  count: fc.integer({ min: 1, max: 9 }),
  data: fc.oneof(records, batch),
});
const partitions = fc.array(
  fc.record({
    firstOffset: fc.integer({ min: 0, max: 2 ** 45 }),
    blocks: fc.array(fc.array(chunk, { minLength: 1, maxLength: 3 }), { maxLength: 3 }),
  }),
  { minLength: 1, maxLength: 5 },
);
type Partitions = typeof partitions extends fc.Arbitrary<infer T> ? T : never;

const textOf = ({ bytes, start, end, baseOffset, count, timestampMs }: StoredSlice): string =>
  `${baseOffset} ${count} ${timestampMs} ${bytes.subarray(start, end).toHex()}`;

/** A pack whose blocks are not compressed, its length without padding, and what a reader must find in it. */
function packOf(wanted: Partitions): { pack: Uint8Array; length: number; texts: string[] } {
  const texts: string[] = [];
  const runs = wanted.map(({ firstOffset, blocks }, partition): NewRun => {
    let [nextOffset, bytesEnd, lastMs] = [firstOffset, 3 * firstOffset, 1000];
    const encoded = blocks.map((chunks) => {
      const slices = chunks.map(({ count, data }): StoredSlice => {
        nextOffset += count;
        bytesEnd += data.length;
        const place = { baseOffset: nextOffset - count, count, timestampMs: ++lastMs };
        return { ...place, bytes: data, start: 0, end: data.length, raftIndex: 1, term: 1 };
      });
      texts.push(...slices.map(textOf), `block ${bytesEnd} ${lastMs}`);
      const bytes = encodeKept(partitionKey(IDENTITY.topicId, partition), slices);
      const checksum = crc32(bytes);
      return { nextOffset, bytesEnd, lastMs, bytes, plainBytes: bytes.length, checksum };
    });
    texts.push(`row ${firstOffset} ${nextOffset} ${3 * firstOffset} ${bytesEnd} ${lastMs}`);
    return { firstOffset, bytesBelow: 3 * firstOffset, lastMs: 1000, blocks: encoded };
  });
  const pieces = encodePack(IDENTITY, runs);
  const pack = Buffer.concat(pieces);
  return { pack, length: pack.length - (pieces.at(-1)?.length ?? 0), texts };
}

function read(pack: Uint8Array): string[] | undefined {
  const head = parseHead(pack, IDENTITY);
  if (head === undefined) return undefined;
  const texts: string[] = [];
  for (const [partition, row] of head.rows.entries()) {
    const blocks = parseTable(pack.subarray(row.position), row);
    if (blocks === undefined) return undefined;
    for (const block of blocks) {
      const bytes = pack.subarray(block.position, block.position + block.length);
      const slices = isBlock(bytes, block) && parseBlock(bytes, head.topicId, partition, block);
      if (!slices) return undefined;
      texts.push(...slices.map(textOf), `block ${block.bytesEnd} ${block.lastMs}`);
    }
    const { firstOffset, nextOffset, bytesBelow, bytesEnd, lastMs } = row;
    texts.push(`row ${firstOffset} ${nextOffset} ${bytesBelow} ${bytesEnd} ${lastMs}`);
  }
  return texts;
}

test("a pack gives back the records, offsets, sizes and times that it was written with", () => {
  fc.assert(
    fc.property(partitions, (wanted) => {
      const { pack, texts } = packOf(wanted);
      expect(read(pack)).toEqual(texts);
      expect(pack.length).toBeGreaterThanOrEqual(headBytes(PARTITIONS_PER_TOPIC_MAX));
    }),
  );
});

test("a pack with a flipped bit or without its end is refused", () => {
  fc.assert(
    fc.property(partitions, fc.nat(), fc.nat(7), (wanted, place, bit) => {
      const { pack, length } = packOf(wanted);
      const at = place % length;
      expect(read(pack.subarray(0, at))).toBeUndefined();
      pack[at] = (pack[at] ?? 0) ^ (1 << bit);
      expect(read(pack)).toBeUndefined();
    }),
    { numRuns: cases(500) },
  );
});

test("a pack under another name is refused, and a later partition has an empty row", () => {
  const { pack } = packOf([{ firstOffset: 5, blocks: [] }]);
  for (const other of [{ topicId: 8 }, { number: 0 }, { writer: "00ff00ff00ff00a2" }])
    expect(parseHead(pack, { ...IDENTITY, ...other })).toBeUndefined();
  const head = parseHead(pack, IDENTITY);
  expect(head && rowOf(head, 1)).toMatchObject({ nextOffset: 0, blocks: 0 });
});

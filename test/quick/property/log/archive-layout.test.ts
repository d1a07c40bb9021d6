// The entries of archives: what a layout writes, `ChunkCursor` reads, for any chunks and any size of entries and windows.

import { expect, test } from "bun:test";
import fc from "fast-check";
import { viewOf } from "../../../../src/base/lib/codecs/bytes.ts";
import { crc32 } from "../../../../src/base/lib/codecs/checksum.ts";
import { memoryOf } from "../../../../src/base/model/batches/layout.ts";
import { CHUNK_COMMAND_BYTES } from "../../../../src/base/model/command-codec.ts";
import {
  laidOutBytes,
  layOut,
  layoutFor,
} from "../../../../src/engine/log/format/archive-layout.ts";
import {
  type ArchiveForm,
  type Chunk,
  ChunkCursor,
} from "../../../../src/engine/log/format/chunks.ts";
import {
  ENTRY_HEADER_BYTES,
  newEntryHeader,
  readEntryHeader,
  verifyEntry,
} from "../../../../src/engine/log/format/segment.ts";
import { partitionKey } from "../../../../src/engine/log/mod.ts";
import { runs } from "../../../support/seeded.ts";

type Stored = Chunk & { readonly data: Uint8Array };

const FIRST_INDEX = 7;
const KEYS = [
  partitionKey(1, 0),
  partitionKey(1, 1),
  partitionKey(2, 900),
  partitionKey(2 ** 31, 5),
];

/** Numbers at which a varint grows, or which 32 bits cannot hold. */
const edge = (bitsMax: number): fc.Arbitrary<number> =>
  fc
    .tuple(fc.integer({ min: 1, max: bitsMax }), fc.constantFrom(-1, 0, 1))
    .map(([bits, beside]) => 2 ** bits + beside);

const drawn = fc.record({
  key: fc.constantFrom(...KEYS),
  gap: fc.oneof({ weight: 9, arbitrary: fc.constant(0) }, { weight: 1, arbitrary: edge(44) }),
  count: edge(30),
  // A first byte of 0 marks no whole batch.
  data: fc.uint8Array({ maxLength: 300 }).map((rest) => Uint8Array.of(0, ...rest)),
  batchBytes: fc.oneof(fc.constant(0), edge(30)),
  timestampMs: fc.oneof(edge(43), fc.integer({ min: 1.7e12, max: 1.7e12 + 200 })),
});

/** Chunks in the order of a segment, and the form of their archive. */
const cases = fc
  .tuple(
    fc.array(drawn, { maxLength: 80, size: "max" }),
    fc.boolean(),
    fc.constantFrom(1, 40, 1000, 16_384),
    fc.boolean(),
  )
  .map(([list, isSorted, entryBytes, isInTime]) => {
    const ends = new Map<number, number>();
    const chunks = list.map(({ gap, ...chunk }): Stored => {
      const baseOffset = (ends.get(chunk.key) ?? 0) + gap;
      ends.set(chunk.key, baseOffset + chunk.count);
      return {
        ...chunk,
        ...{ baseOffset, bytes: chunk.data.length, checksum: crc32(chunk.data) },
        ...{ batchBytes: isSorted ? chunk.batchBytes : 0, raftIndex: FIRST_INDEX, term: 1 },
      };
    });
    const form: ArchiveForm = {
      isSorted,
      isInTime: isSorted && isInTime,
      entryBytes,
      firstIndex: FIRST_INDEX,
    };
    return { chunks, form };
  });

const encoded = (form: ArchiveForm, chunks: readonly Stored[]): Uint8Array =>
  layOut(form, chunks, (chunk) => chunk);

function decoded(bytes: Uint8Array): Stored[] {
  const [view, header, cursor] = [viewOf(bytes), newEntryHeader(), new ChunkCursor()];
  const chunks: Stored[] = [];
  for (let at = 0; at < bytes.length; at += header.bytes) {
    expect(readEntryHeader(view, at, header) && verifyEntry(bytes, at, header)).toBeTrue();
    for (cursor.open(bytes, view, at, header); cursor.next(); ) {
      const { start, ...chunk } = { ...cursor };
      chunks.push({ ...chunk, data: bytes.slice(at + start, at + start + chunk.bytes) });
    }
    expect(cursor.isComplete).toBeTrue();
  }
  return chunks;
}

const check = (predicate: (drawnCase: { chunks: Stored[]; form: ArchiveForm }) => void): void =>
  fc.assert(fc.property(cases, predicate), { numRuns: runs(400) });

test("an archive has the same chunks, by partition or in their order", () => {
  check(({ chunks, form }) => {
    const bytes = encoded(form, chunks);
    expect(bytes).toHaveLength(laidOutBytes(form, chunks));
    expect(decoded(bytes)).toEqual(
      form.isInTime ? chunks : chunks.toSorted((left, right) => left.key - right.key),
    );
  });
});

test.each([1, 700, 5000])("windows of %d bytes make the same archive", (windowBytes) => {
  check(({ chunks, form }) => {
    const layout = layoutFor(form);
    for (const [position, chunk] of chunks.entries()) layout.add(chunk, 0, position);
    const windows = layout.close(windowBytes).map((size, window) => {
      const bytes = new Uint8Array(size);
      const { from, to } = layout.spanOf(window, 0);
      layout.begin(window, bytes);
      for (const chunk of chunks.slice(from, to + 1))
        if (layout.wants(chunk, 0)) layout.put(chunk, memoryOf(chunk.data), 0);
      layout.seal(window);
      return bytes;
    });
    expect(Buffer.concat(windows).equals(encoded(form, chunks))).toBeTrue();
  });
});

test("sorted entries are no larger than one entry of a segment with the same chunks", () => {
  const consecutive = fc.array(
    fc.record({ partition: fc.nat(999), bytes: edge(15), stepMs: fc.nat(100_000) }),
    { minLength: 1, maxLength: 300, size: "max" },
  );
  const property = fc.property(consecutive, edge(40), (list, firstOffset) => {
    const ends = new Map<number, number>();
    let timestampMs = 1.7e12;
    const chunks = list.map(({ partition, bytes, stepMs }): Chunk => {
      const baseOffset = ends.get(partition) ?? firstOffset;
      ends.set(partition, baseOffset + 1);
      timestampMs += stepMs;
      const unused = { checksum: 0, batchBytes: 0, raftIndex: 1, term: 1 };
      return {
        ...unused,
        key: partitionKey(9, partition),
        baseOffset,
        count: 1,
        bytes,
        timestampMs,
      };
    });
    const form = { isSorted: true, entryBytes: 16_384, firstIndex: 1 };
    const inSegment = chunks.reduce((sum, { bytes }) => sum + bytes + CHUNK_COMMAND_BYTES, 0);
    expect(laidOutBytes(form, chunks)).toBeLessThanOrEqual(ENTRY_HEADER_BYTES + inSegment + 7);
  });
  fc.assert(property, { numRuns: runs(400) });
});

test("a sorted entry whose runs are cut short is not complete", () => {
  check(({ chunks, form }) => {
    const bytes = encoded({ ...form, isSorted: true, entryBytes: 1 << 20 }, chunks.slice(0, 6));
    const [view, header, cursor] = [viewOf(bytes), newEntryHeader(), new ChunkCursor()];
    if (!readEntryHeader(view, 0, header)) return;
    for (let commandBytes = 0; commandBytes < header.commandBytes; commandBytes++) {
      cursor.open(bytes, view, 0, { ...header, commandBytes });
      while (cursor.next());
      expect(cursor.isComplete).toBeFalse();
    }
  });
});

// Batches records and commands into log entries, and checks that decoding the entries returns the same records and commands.

import { expect, test } from "bun:test";
import fc from "fast-check";
import { opened } from "../../../../src/base/model/batches/open.ts";
import { isBatch } from "../../../../src/base/model/batches/whole.ts";
import {
  BATCH_FIELD_BYTES,
  COMMAND,
  CommandCursor,
  putCommand,
} from "../../../../src/base/model/command-codec.ts";
import { RecordCursor } from "../../../../src/base/model/record.ts";
import {
  CHAIN_START,
  ENTRY_HEADER_BYTES,
  FRAME_BYTES,
  putFrame,
  SEGMENT_DATA_START,
} from "../../../../src/engine/log/format/segment.ts";
import { scanSegment } from "../../../../src/engine/log/format/segment-scan.ts";
import { TailBuffer } from "../../../../src/engine/log/read/tail-buffer.ts";
import { Batcher } from "../../../../src/engine/replica/entries/batcher.ts";
import { SegmentBuilder } from "../../../support/log/segment-builder.ts";
import { Prng } from "../../../support/prng.ts";
import { runs } from "../../../support/seeded.ts";
import { SimDirectory } from "../../../support/sim/directory.ts";
import { simDisk } from "../../../support/sim/node.ts";
import { wholeBatch } from "../../../support/whole-batch.ts";

interface Act {
  readonly kind: "records" | "batch" | "command" | "seal" | "take" | "noOp";
  readonly topicId: number;
  readonly partition: number;
  readonly values: readonly Uint8Array[];
}

const act: fc.Arbitrary<Act> = fc.record({
  kind: fc.constantFrom(
    "records",
    "records",
    "records",
    "records",
    "batch",
    "batch",
    "command",
    "seal",
    "take",
    "noOp",
  ),
  topicId: fc.constantFrom(1, 2, 70_000),
  partition: fc.constantFrom(0, 1, 255),
  values: fc.array(fc.uint8Array({ maxLength: 900 }), { minLength: 1, maxLength: 4 }),
});

const requestOf = (values: readonly Uint8Array[]) => {
  const body = new Uint8Array(values.reduce((sum, value) => sum + value.length, 0));
  const ranges = new Int32Array(2 * values.length);
  let at = 0;
  for (const [i, value] of values.entries()) {
    body.set(value, at);
    ranges.set([at, at + value.length], 2 * i);
    at += value.length;
  }
  return {
    topicId: 0,
    partition: 0,
    ack: "configured" as const,
    key: undefined,
    idempotencyKey: undefined,
    expectedOffset: -1,
    headers: undefined,
    body,
    ranges,
    count: values.length,
  };
};

test("entries contain all additions in order per partition, with a chunk per whole batch and per run of records", () => {
  fc.assert(
    fc.property(fc.array(act, { maxLength: 80, size: "max" }), (acts) => {
      const disk = simDisk();
      let index = 0;
      let now = 1000;
      const batcher = new Batcher({
        now: () => ++now,
        tail: new TailBuffer(disk, 1 << 14, () => 1 << 14),
        chain: CHAIN_START,
        writeBytesMax: 1 << 22,
        consensus: { propose: () => ({ index: ++index, term: 1 }) },
        sealed: new Set(),
      });
      const wanted = new Map<string, string[]>();
      const next = new Map<string, number>();
      let commands = 0;
      let batches = 0;
      let noOps = 0;
      const segment = new SegmentBuilder(1, { fileBytes: 1 << 22 });
      const write = (): void => {
        for (let sealed = batcher.take(); sealed !== undefined; sealed = batcher.take()) {
          batcher.queue.shift();
          const { slab, start, end, entryCount, firstIndex, previousChecksum } = sealed;
          putFrame(
            slab.bytes,
            slab.view,
            start,
            {
              position: segment.position,
              entryBytes: end - start - FRAME_BYTES,
              entryCount,
              syncedIndex: 0,
              firstIndex,
              previousChecksum,
              commitIndex: 0,
            },
            segment.salt,
          );
          segment.bytes.set(slab.bytes.subarray(start, end), segment.position);
          segment.position += end - start;
        }
        expect(batcher.isEmpty).toBe(true);
      };
      for (const { kind, topicId, partition, values: drawn } of acts) {
        const key = `${topicId}/${partition}`;
        switch (kind) {
          case "batch":
          case "records": {
            const isWhole = kind === "batch";
            const values = isWhole ? Array(8).fill(drawn).flat() : drawn;
            const request = isWhole
              ? { ...requestOf(values), body: wholeBatch(values), isEncoded: true }
              : requestOf(values);
            batches += Number(isWhole);
            const base = next.get(key) ?? 0;
            batcher.open(Batcher.dataBytes(request) + (isWhole ? BATCH_FIELD_BYTES : 0));
            batcher.addRecords(topicId, partition, base, request);
            batcher.close();
            next.set(key, base + values.length);
            const list = wanted.get(key) ?? [];
            wanted.set(key, [...list, ...values.map((value) => value.toHex())]);
            break;
          }
          case "command":
            batcher.open(64);
            batcher.addCommand((writer) => putCommand(writer, { kind: "topicDeleted", topicId }));
            batcher.close();
            commands += 1;
            break;
          case "seal":
            if (batcher.isOpen) batcher.seal();
            break;
          case "noOp":
            batcher.addNoOp();
            noOps += 1;
            break;
          case "take":
            write();
            break;
        }
      }
      write();

      const files = new SimDirectory(new Prng(1), 4096, 2 ** 30);
      segment.putInto(files);
      const found = new Map<string, string[]>();
      const seen = { commands: 0, noOps: 0, batches: 0 };
      let lastTime = 0;
      const cursor = new CommandCursor();
      const records = new RecordCursor();
      const options = {
        salt: segment.salt,
        from: SEGMENT_DATA_START,
        end: segment.bytes.length,
        chain: CHAIN_START,
      };
      const result = scanSegment(files, segment.name, options, (bytes, view, at, header) => {
        let data = at + ENTRY_HEADER_BYTES;
        const start = data + header.dataBytes;
        const chunks = new Set<string>();
        let count = 0;
        let kinds = 0;
        expect(header.timestampMs).toBeGreaterThan(lastTime);
        lastTime = header.timestampMs;
        if (header.kind === 2) seen.noOps += 1;
        cursor.reset(bytes, view, start, start + header.commandBytes);
        while (cursor.next()) {
          kinds += 1;
          if (cursor.kind !== COMMAND.chunk) {
            seen.commands += 1;
            continue;
          }
          const key = `${cursor.topicId}/${cursor.partition}`;
          const chunk = { bytes, start: data, end: data + cursor.chunkDataBytes };
          const plain = opened(chunk);
          expect(cursor.chunkBatchBytes).toBe(isBatch(chunk) ? plain.end : 0);
          if (isBatch(chunk)) {
            seen.batches += 1;
            chunks.delete(key);
          } else {
            expect(chunks.has(key)).toBe(false);
            chunks.add(key);
          }
          const list = found.get(key) ?? [];
          expect(cursor.chunkBaseOffset).toBe(list.length);
          records.reset(plain.bytes, plain.start, plain.end);
          while (records.next())
            list.push(plain.bytes.slice(records.valueStart, records.valueEnd).toHex());
          found.set(key, list);
          count += cursor.chunkCount;
          data += cursor.chunkDataBytes;
        }
        expect([header.recordCount, header.commandCount]).toEqual([count, kinds]);
      });
      expect(result.fault).toBeUndefined();
      expect(result.chain.index).toBe(index);
      expect(found).toEqual(wanted);
      expect(seen).toEqual({ commands, noOps, batches });
    }),
    { numRuns: runs(150) },
  );
});

test("a request is always one entry, and small requests share entries of up to one mebibyte", () => {
  const sealed: number[] = [];
  let index = 0;
  const batcher = new Batcher({
    now: () => 1,
    tail: new TailBuffer(simDisk(), 1 << 22, () => 1 << 22),
    chain: CHAIN_START,
    writeBytesMax: 1 << 24,
    consensus: { propose: () => ({ index: ++index, term: 1 }) },
    sealed: { add: (entry) => sealed.push(entry.index) },
  });
  const add = (bytes: number, offset: number): void => {
    const request = requestOf([new Uint8Array(bytes)]);
    batcher.open(Batcher.dataBytes(request));
    batcher.addRecords(1, 0, offset, request);
    batcher.close();
  };
  for (let i = 0; i < 10; i++) add(200_000, i);
  expect(sealed).toEqual([1]);
  add(3 << 20, 10);
  add(10, 11);
  batcher.seal();

  expect(sealed).toEqual([1, 2, 3, 4]);
});

test("no write is larger than a new segment, even after a request that fills one", () => {
  let index = 0;
  // A write size limit that is not a multiple of the page size, so that a large request's buffer is larger than the largest write.
  const writeBytesMax = 100_001;
  const batcher = new Batcher({
    now: () => 1,
    tail: new TailBuffer(simDisk(), 1 << 14, () => 1 << 14),
    chain: CHAIN_START,
    writeBytesMax,
    consensus: { propose: () => ({ index: ++index, term: 1 }) },
    sealed: new Set(),
  });
  let offset = 0;
  for (const bytes of [writeBytesMax - 1024, 900, 900, 20, 900]) {
    const request = requestOf([new Uint8Array(bytes)]);
    batcher.open(Batcher.dataBytes(request));
    batcher.addRecords(1, 0, offset++, request);
    batcher.close();
  }

  const sizes: number[] = [];
  for (let write = batcher.take(); write !== undefined; write = batcher.take()) {
    sizes.push(write.end - write.start);
    batcher.queue.shift();
  }
  expect(sizes.length).toBeGreaterThan(1);
  expect(Math.max(...sizes)).toBeLessThanOrEqual(writeBytesMax);
});

// Compares retention across many partitions with a simple model: a list of all produced batches (chunks).

import { expect, test } from "bun:test";
import fc from "fast-check";
import { runs } from "../../../support/seeded.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const PARTITIONS = 4;
const SMALL = { limits: { segmentBytes: 1 << 16, slabBytes: 1 << 14, mergeBytesMin: 1 } };

/** The records of one produce request. */
interface Chunk {
  readonly firstOffset: number;
  readonly bytes: number;
  readonly appendedMs: number;
}

/** The expected first readable offset of a partition after retention. */
function floorOf(
  chunks: readonly Chunk[],
  endOffset: number,
  { ageMs, bytesMax, nowMs }: { ageMs: number; bytesMax: number; nowMs: number },
): number {
  let bytes = chunks.reduce((sum, chunk) => sum + chunk.bytes, 0);
  for (const [i, chunk] of chunks.entries()) {
    const isOld = ageMs > 0 && chunk.appendedMs <= nowMs - ageMs;
    const isOver = bytesMax > 0 && bytes > bytesMax && i < chunks.length - 1;
    if (!isOld && !isOver) return chunk.firstOffset;
    bytes -= chunk.bytes;
  }
  return endOffset;
}

const act = fc.record({
  partition: fc.nat(PARTITIONS - 1),
  size: fc.constantFrom(1, 50, 3000, 9000),
  count: fc.integer({ min: 1, max: 4 }),
  pauseMs: fc.constantFrom(0, 5, 1000),
  /** Sometimes run retention between two produce requests, so that it deletes only part of a segment's records. */
  pass: fc.option(fc.record({ ageMs: fc.nat(9000), bytesMax: fc.nat(30_000) }), { freq: 12 }),
});

test("retention keeps exactly what the rule of each partition allows, in any file", () => {
  fc.assert(
    fc.property(fc.array(act, { minLength: 5, maxLength: 60 }), fc.boolean(), (acts, restarts) => {
      let node = SimNode.ready(simDisk(), SMALL);
      const topic = node.topic("t", PARTITIONS);
      const chunks: Chunk[][] = Array.from({ length: PARTITIONS }, () => []);
      const pass = (ageMs: number, bytesMax: number): void => {
        const nowMs = node.replica.time.now();
        node.good(node.broker.deletions.collect({ maxAgeMs: ageMs, maxBytes: bytesMax }));
        for (const [partition, list] of chunks.entries()) {
          const { startOffset: floor, nextOffset } = node.broker.records.range(topic, partition);
          // The clock advances while retention runs, so the expected start offset is a range.
          const least = floorOf(list, nextOffset, { ageMs, bytesMax, nowMs });
          const most = floorOf(list, nextOffset, {
            ageMs,
            bytesMax,
            nowMs: node.replica.time.now(),
          });
          expect(floor).toBeGreaterThanOrEqual(least);
          expect(floor).toBeLessThanOrEqual(most);
          while ((list[0]?.firstOffset ?? floor) < floor) list.shift();
          const bytes = list.reduce((sum, chunk) => sum + chunk.bytes, 0);
          expect(node.broker.records.range(topic, partition).bytes).toBe(bytes);
        }
      };
      for (const { partition, size, count, pauseMs, pass: asked } of acts) {
        const body = new Uint8Array(size * count).fill(97);
        const ranges = Int32Array.from({ length: 2 * count }, (_, i) => ((i + 1) >> 1) * size);
        const before = node.broker.records.range(topic, partition);
        node.outcome(node.send(topic, body, { partition, ranges, count }));
        const after = node.broker.records.range(topic, partition);
        chunks[partition]?.push({
          firstOffset: before.nextOffset,
          bytes: after.bytes - before.bytes,
          appendedMs: node.replica.appliedChain.timestampMs,
        });
        node.clock.pass(pauseMs);
        if (asked !== null) pass(asked.ageMs, asked.bytesMax);
      }
      if (restarts) node = node.crashed(SMALL);
      pass(4000, 20_000);
      pass(1, 0);
    }),
    { numRuns: runs(60), includeErrorInReport: true },
  );
}, 300_000);

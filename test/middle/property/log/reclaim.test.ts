// Reclaims space between random produce requests, deletions and restarts. Every remaining record must keep its offset and
// its bytes, and the stored size must not change.

import { describe, expect, test } from "bun:test";
import fc from "fast-check";
import { recordSize } from "../../../../src/base/model/record.ts";
import { fileName } from "../../../../src/engine/log/format/files.ts";
import { runs as cases, hasAllCases } from "../../../support/seeded.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const SMALL = {
  segmentBytes: 1 << 16,
  slabBytes: 1 << 14,
  tailBytes: 1 << 14,
  mergeBytesMin: 1,
  segmentsKept: 0,
};

/** A record value in which every byte depends on `id`, so that mixed-up records are detected. */
const contentOf = (id: number, bytes: number): Uint8Array =>
  Uint8Array.from({ length: bytes }, (_, i) => (id * 17 + i * 3) & 255);

const step = fc.oneof(
  {
    weight: 12,
    arbitrary: fc.record({
      kind: fc.constant("produce" as const),
      topic: fc.nat({ max: 1 }),
      partition: fc.nat({ max: 2 }),
      bytes: fc.oneof(fc.nat({ max: 60 }), fc.nat({ max: 3000 }), fc.nat({ max: 20_000 })),
      count: fc.constantFrom(1, 1, 4, 50),
    }),
  },
  {
    weight: 4,
    arbitrary: fc.record({
      kind: fc.constant("raise" as const),
      topic: fc.nat({ max: 1 }),
      partition: fc.nat({ max: 2 }),
      share: fc.double({ min: 0, max: 1, noNaN: true }),
    }),
  },
  {
    weight: 1,
    arbitrary: fc.record({ kind: fc.constant("delete" as const), topic: fc.nat({ max: 1 }) }),
  },
  { weight: 4, arbitrary: fc.record({ kind: fc.constant("reclaim" as const) }) },
  {
    weight: 1,
    arbitrary: fc.record({ kind: fc.constant("restart" as const), isCrash: fc.boolean() }),
  },
);

interface TwinTopic {
  id: number;
  readonly partitions: { readonly records: Uint8Array[]; floor: number }[];
}

/** Runs the simulated node until it has reclaimed all disk space of deleted records. */
function reclaim(node: SimNode): void {
  node.broker.compact();
  for (let i = 0; i < 60; i++) {
    node.clock.pass(100);
    node.replica.tick();
    node.until(() => node.disk.pending === 0 && !node.isTurnRequested);
  }
}

const storedBytes = (values: readonly Uint8Array[]): number =>
  values.reduce((sum, { length }) => sum + recordSize(-1, -1, length), 0);

describe("what is alive", () => {
  test("keeps its offset and bytes while the space around it is reclaimed", () => {
    let runs = 0;
    let archives = 0;
    fc.assert(
      fc.property(
        fc.array(step, { minLength: 20, maxLength: 80, size: "max" }),
        fc.nat({ max: 1000 }),
        (steps, seed) => {
          let node = SimNode.ready(simDisk(seed, { reads: "step" }), { limits: SMALL });
          let made = 0;
          const fresh = (): TwinTopic => ({
            id: node.topic(`t${made++}`, 3),
            partitions: Array.from({ length: 3 }, () => ({ records: [], floor: 0 })),
          });
          const topics = [fresh(), fresh()];
          const names = new Map(topics.map(({ id }, i) => [id, `t${i}`]));
          const check = (): void => {
            for (const { id, partitions } of topics)
              for (const [partition, { records, floor }] of partitions.entries()) {
                expect(node.values(id, partition)).toEqual(records.slice(floor));
                const found = node.broker.records.range(id, partition);
                expect(found).toEqual({
                  startOffset: floor,
                  nextOffset: records.length,
                  bytes: storedBytes(records.slice(floor)),
                });
              }
          };
          for (const [id, step] of steps.entries()) {
            const topic = topics["topic" in step ? step.topic : 0] as TwinTopic;
            const partition = topic.partitions["partition" in step ? step.partition : 0];
            if (partition === undefined) continue;
            switch (step.kind) {
              case "produce": {
                const { count } = step;
                const each = Math.floor(step.bytes / count);
                const body = contentOf(id, each * count);
                const ranges = Int32Array.from(
                  { length: 2 * count },
                  (_, i) => ((i + 1) >> 1) * each,
                );
                node.outcome(
                  node.send(topic.id, body, { partition: step.partition, count, ranges }),
                );
                for (let i = 0; i < count; i++)
                  partition.records.push(body.slice(i * each, (i + 1) * each));
                break;
              }
              case "raise": {
                const { records, floor } = partition;
                const beforeOffset = floor + Math.floor((records.length - floor) * step.share);
                const request = {
                  topic: names.get(topic.id) ?? "",
                  partition: step.partition,
                  beforeOffset,
                };
                const { freedBytes } = node.good(node.broker.deletions.deleteBefore(request));
                expect(freedBytes).toBe(storedBytes(records.slice(floor, beforeOffset)));
                partition.floor = beforeOffset;
                break;
              }
              case "delete": {
                node.good(
                  node.broker.deletions.deleteTopic(node.broker.topic(names.get(topic.id) ?? "")!),
                );
                const next = fresh();
                names.set(next.id, `t${made - 1}`);
                topics[step.topic] = next;
                break;
              }
              case "reclaim":
                reclaim(node);
                runs += node.replica.log.counts.reclaimRuns;
                check();
                break;
              case "restart":
                if (!step.isCrash) node.rest();
                node = step.isCrash
                  ? node.crashed({ limits: SMALL })
                  : node.restarted({ limits: SMALL });
                check();
                break;
            }
          }
          reclaim(node);
          archives += node.replica.log.counts.archives;
          check();
          node.rest();
          node = node.restarted({ limits: SMALL });
          check();
          // The data directory must not contain files that the node no longer uses.
          const known = node.replica.log.segments.all().map(({ sequence }) => sequence);
          const kinds = ["archive", "index"] as const;
          const names_ = node.disk.files.list();
          const stray = names_.filter((name) => kinds.some((kind) => name.endsWith(`.${kind}`)));
          for (const name of stray)
            expect(
              known.some((sequence) => kinds.some((kind) => fileName(sequence, kind) === name)),
            ).toBe(true);
        },
      ),
      { numRuns: cases(100) },
    );
    console.log(`reclaimed in ${runs} runs, ${archives} archives at the ends`);
    // A few cases may reach nothing by chance.
    if (!hasAllCases) return;
    expect(runs).toBeGreaterThan(20);
    expect(archives).toBeGreaterThan(2);
  }, 120_000);
});

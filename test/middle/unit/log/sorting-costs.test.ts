// What sorting may cost: disk space, and the reads of retention and of searches by time.

import { expect, test } from "bun:test";
import { Prng } from "../../../support/prng.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const PARTITIONS = 20;
const ALL = Array.from({ length: PARTITIONS }, (_, partition) => partition);
const PLAIN = { segmentBytes: 1 << 20, slabBytes: 1 << 16, tailBytes: 1 << 16, segmentsKept: 0 };
const COMPRESSING = { ...PLAIN, compresses: true, compressAgeMs: 0 };
const SORTING = { ...COMPRESSING, sorts: true };

function pass(node: SimNode): SimNode {
  const endMs = node.clock.monotonic + 3000;
  node.until(() => node.clock.monotonic >= endMs);
  node.rest();
  return node;
}

/** A node with one full segment. Each second, every partition has got a post of 1 KB, and each post has gone to `copies` of them. */
function filled(copies: number, limits = PLAIN) {
  const node = SimNode.ready(simDisk(), { limits });
  const topicId = node.topic("inbox", PARTITIONS);
  const prng = new Prng(1);
  const times: number[] = [];
  let post = new Uint8Array();
  while (times.length * PARTITIONS * 1000 < 1.1 * limits.segmentBytes) {
    node.clock.pass(1000);
    times.push(node.clock.wall);
    const waiters = ALL.map((partition) => {
      if (partition % copies === 0) post = new Uint8Array(1000).map(() => 97 + prng.below(16));
      return node.send(topicId, post, { partition });
    });
    for (const waiter of waiters) node.outcome(waiter);
  }
  return { node: pass(node), topicId, times };
}

const archivesOf = ({ disk }: SimNode): string[] =>
  disk.files.list().filter((name) => name.includes(".archive"));

test.each([
  ["is compressed", COMPRESSING, SORTING],
  ["is not compressed yet", PLAIN, { ...SORTING, compressAgeMs: 60_000 }],
  ["was compressed before compression was turned off", COMPRESSING, { ...PLAIN, sorts: true }],
])(
  "a segment that %s keeps its order if a sort would enlarge it, and is rewritten once",
  (_, before, limits) => {
    expect(archivesOf(pass(filled(1, before).node.restarted({ limits })))).toHaveLength(1);

    const { node: first, topicId } = filled(PARTITIONS, before);
    const posts = first.texts(topicId, 7);
    const node = pass(first.restarted({ limits }));
    expect(archivesOf(node)).toHaveLength(1);
    expect(compressedBytes(node)).toBeWithin(1, PLAIN.segmentBytes / PARTITIONS);

    const { disk } = node;
    const run = disk.run.bind(disk);
    const jobs: string[] = [];
    disk.run = (job, token) => {
      jobs.push(job.kind);
      run(job, token);
    };
    const next = pass(node.restarted({ limits }));
    expect(jobs).not.toContain("measure_source");
    expect(next.replica.log.counts.sorting).toMatchObject({ segments: 0, scatteredBytes: 0 });
    expect(next.texts(topicId, 7)).toEqual(posts);
  },
);

test("without compression, copies do not prevent a sort", () => {
  const limits = { ...PLAIN, sorts: true };
  expect(archivesOf(pass(filled(PARTITIONS).node.restarted({ limits })))).toHaveLength(1);
});

/** A node with one full segment: copies of posts in `inbox`, and lines that compress to nothing in `logs`. */
function mixed(limits: typeof PLAIN, lineBytes: number): SimNode {
  const node = SimNode.ready(simDisk(), { limits });
  const [inbox, logs] = [node.topic("inbox", PARTITIONS), node.topic("logs")];
  const prng = new Prng(1);
  for (let bytes = 0; bytes < 1.1 * PLAIN.segmentBytes; bytes += PARTITIONS * 1000 + lineBytes) {
    const post = new Uint8Array(1000).map(() => prng.below(256));
    for (const partition of ALL) node.send(inbox, post, { partition });
    node.produce(logs, "x".repeat(lineBytes));
  }
  return pass(node);
}

const compressedBytes = ({ disk: { files } }: SimNode): number =>
  files.list().reduce((sum, name) => sum + (name.endsWith(".zst") ? files.size(name)! : 0), 0);

test("deleting the topic that made a sort too large frees its space", () => {
  const node = mixed(SORTING, 10_000);
  const before = compressedBytes(node);
  node.good(node.broker.deletions.deleteTopic(node.broker.topic("inbox")!));
  expect(compressedBytes(pass(node))).toBeWithin(1, before / 4);
});

test("retention and a search by time read little of each partition in an archive", () => {
  const limits = { ...PLAIN, segmentBytes: 4 << 20, sorts: true };
  const { node, topicId, times } = filled(1, limits);
  expect(archivesOf(node)).toHaveLength(1);
  const { files } = node.replica.log.reader;

  for (const offset of [3, 100]) {
    const timeMs = (times[offset] ?? 0) - 10;
    files.diskBytes = 0;
    const search = node.broker.findTime(topicId, ALL, timeMs);
    while (!search.isDone) node.wait(search.step());
    expect(search.offsets).toEqual(ALL.map(() => offset));
    expect(files.diskBytes).toBeWithin(1, PARTITIONS * 40_000);

    files.diskBytes = 0;
    const startMs = node.clock.wall;
    node.good(node.broker.deletions.collect({ maxAgeMs: startMs - timeMs + 500, maxBytes: 0 }));
    for (const partition of ALL)
      expect(node.broker.records.range(topicId, partition).startOffset).toBe(offset);
    expect(files.diskBytes).toBeWithin(1, PARTITIONS * 40_000);
    // With one read per tick, a pass would take 50 ms for each partition.
    expect(node.clock.wall - startMs).toBeLessThan(PARTITIONS * 25);
  }
});

test("retention counts the exact bytes of a batch in which the start offset lies", () => {
  const limits = { ...PLAIN, segmentBytes: 1 << 17, sorts: true, scatteredChunkBytes: 1 << 20 };
  const node = SimNode.ready(simDisk(), { limits });
  const topicId = node.topic("t", 2);
  for (let i = 0; i < 24; i++) {
    const batch = ["x".repeat(10_000), "y"].map((value) =>
      node.send(topicId, value, { partition: i % 2 }),
    );
    for (const waiter of batch) node.outcome(waiter);
  }
  expect(archivesOf(pass(node))).not.toEqual([]);
  node.good(node.broker.deletions.deleteBefore({ topic: "t", partition: 0, beforeOffset: 1 }));
  node.good(node.broker.deletions.collect({ maxAgeMs: 0, maxBytes: 108_000 }));
  expect(node.broker.records.range(topicId, 0).startOffset).toBe(4);
  expect(node.broker.records.range(topicId, 0).bytes).toBe(
    node.broker.records.range(topicId, 1).bytes,
  );
});

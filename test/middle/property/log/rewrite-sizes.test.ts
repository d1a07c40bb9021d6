// Whatever order records compress in, no rewrite makes the files much larger, and a deleted topic's space comes back.

import { expect, test } from "bun:test";
import { succeed } from "../../../../src/base/lib/result.ts";
import { Prng } from "../../../support/prng.ts";
import { runs, SEED } from "../../../support/seeded.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const LIMITS = {
  segmentBytes: 1 << 20,
  slabBytes: 1 << 18,
  tailBytes: 1 << 18,
  segmentsKept: 0,
  compresses: true,
  compressAgeMs: 0,
};
const KINDS = ["in time", "by partition", "not at all"];
const ACTS = ["sort", "erasure", "deletion", "deletion on a full disk"];
const CASES = Array.from({ length: runs(12) }, (_, i) => [
  KINDS[i % 3],
  ACTS[i % 4],
  1000 * SEED + i,
]);

function pass(node) {
  const endMs = node.clock.monotonic + 8000;
  node.until(() => node.clock.monotonic >= endMs);
  node.rest();
  return node;
}

/** The size of the segments and archives that begin before an entry, with their indexes. */
const bytesBefore = ({ disk: { files }, replica }, index) => {
  const own = replica.log.segments.all().filter(({ firstIndex }) => firstIndex < index);
  const isOwn = (name) =>
    /\.(log|archive|index)/.test(name) &&
    own.some(({ sequence }) => sequence === Number.parseInt(name, 10));
  return files
    .list()
    .filter(isOwn)
    .reduce((sum, name) => sum + files.size(name), 0);
};

test.each(CASES)(
  "records that compress %s, after a %s, seed %d",
  (kind, act, seed) => {
    const prng = new Prng(seed);
    const pick = (...choices) => choices[prng.below(choices.length)];
    const noise = (bytes) => new Uint8Array(bytes).map(() => prng.below(256));
    const limits = { ...LIMITS, rewriteWindowBytes: pick(100_000, 32 << 20) };
    const [partitions, valueBytes] =
      kind === "by partition" ? [80, 1000] : [pick(8, 40), pick(300, 1500)];
    const otherBytes = Math.ceil(
      partitions * valueBytes * (act === "deletion" ? 1.6 : act === ACTS[3] ? 0.3 : 0.01),
    );
    let node = SimNode.ready(simDisk(), { limits });
    const [kept, other] = [node.topic("kept", partitions), node.topic("other")];
    const own = Array.from({ length: partitions }, () => noise(valueBytes));
    let rounds = 0;
    for (; node.replica.log.segments.all().length < 3; rounds++) {
      const post = noise(valueBytes);
      for (const [partition, same] of own.entries())
        node.send(
          kept,
          kind === "in time" ? post : kind === "by partition" ? same : noise(valueBytes),
          { partition },
        );
      node.produce(other, noise(otherBytes));
    }
    const { log } = pass(node).replica;
    const end = log.segments.active.firstIndex;
    const before = bytesBefore(node, end);
    const records = () => [1, partitions - 1].map((partition) => node.texts(kept, partition));
    const written = records();

    if (act === "sort") node = node.restarted({ limits: { ...limits, sorts: true } });
    else {
      if (act === ACTS[3]) node.disk.files.freeBytesLimit = log.counts.reserveBytes - 1;
      pass(node).good(node.broker.deletions.deleteTopic(node.broker.topic("other")));
      if (act === "erasure")
        log.purge.begin({ index: end - 1, hasKeys: true, sparedIndex: () => Infinity });
    }

    const after = bytesBefore(pass(node), end);
    const files = node.replica.log.segments.all().filter(({ firstIndex }) => firstIndex < end);
    expect(new Set(files.map((file) => file.kind))).toEqual(new Set(["archive"]));
    expect(after).toBeLessThanOrEqual(1.25 * before);
    if (act.startsWith("deletion"))
      expect(before - after).toBeGreaterThan(0.8 * (rounds - 1) * otherBytes);
    if (kind === "by partition") expect(after).toBeLessThan(before / 2);
    node = node.restarted({ limits });
    expect(records()).toEqual(written);
  },
  60_000,
);

test("compaction keeps a file compressed in which most chunks are small and do not compress", () => {
  const prng = new Prng(SEED);
  const noise = (bytes) => new Uint8Array(bytes).map(() => prng.below(256));
  const limits = { ...LIMITS, segmentBytes: 6 << 20 };
  let node = SimNode.ready(simDisk(), { limits });
  const [documents, small] = [node.topic("documents", 20), node.topic("small", 100)];
  for (let round = 0; round < 30; round++) {
    for (let partition = 0; partition < 99; partition++)
      node.send(small, noise(600), { partition });
    node.produce(small, noise(600));
  }
  const { log } = node.replica;
  for (let round = 0; log.segments.all().length < 2; round++) {
    const [value, key] = [noise(25_000), round % 3 === 0 ? "hot" : `${round}`];
    for (let partition = 1; partition < 20; partition++)
      node.send(documents, value, { partition, key });
    node.produce(documents, value, { key });
  }
  const end = log.segments.active.firstIndex;
  const before = bytesBefore(pass(node), end);

  // Nothing may compress the result afterwards.
  node = node.restarted({ limits: { ...limits, compressAgeMs: 3_600_000 } });
  const changesOf = () => succeed(new Map([["cleanup.policy", "compact"]]));
  node.good(node.broker.topicChanges.configure([{ name: "documents", changesOf }]));
  node.broker.compact();
  node.until(() => node.replica.log.keys.probe.records > 0);

  expect(bytesBefore(pass(node), end)).toBeLessThanOrEqual(1.25 * before);
});

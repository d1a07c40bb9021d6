// An index whose file is damaged in any way answers with true points, and with the right ones while it can read them.

import { expect, test } from "bun:test";
import { fileName } from "../../../../src/engine/log/format/files.ts";
import { readIndex, readSummary } from "../../../../src/engine/log/format/index-file.ts";
import { packRows, RowReader } from "../../../../src/engine/log/format/packed-rows.ts";
import { IndexPages } from "../../../../src/engine/log/read/index-pages.ts";
import { Prng } from "../../../support/prng.ts";
import { runs, seeds } from "../../../support/seeded.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

test.each(seeds(runs(40)))("packed rows return every value (seed %d)", (seed) => {
  const prng = new Prng(seed);
  const [rows, columns] = [prng.below(40), 1 + prng.below(11)];
  const spans = Array.from(
    { length: columns },
    () => 2 ** [0, 8, 9, 16, 17, 32, 33, 52][prng.below(8)],
  );
  const values = Float64Array.from({ length: rows * columns }, (_, at) => {
    const span = spans[at % columns];
    return (
      [0, span - 1, Math.floor((prng.u32() / 2 ** 32) * span)][prng.below(3)] +
      1e12 * ((at % columns) - 1)
    );
  });

  const reader = new RowReader(packRows(values, columns));

  expect(values.map((_, at) => reader.get(Math.floor(at / columns), at % columns))).toEqual(values);
});

test.each(seeds(runs(16)))("a search in a damaged index finds a true point (seed %d)", (seed) => {
  const prng = new Prng(seed);
  const limits = { segmentBytes: 1 << 17, pointSpacingBytes: 1 };
  const node = SimNode.ready(simDisk(seed), { limits });
  const topic = node.topic("t", 3);
  while (!node.replica.log.segments.all()[0].isDerived)
    node.produce(topic, "x".repeat(prng.below(50)), { partition: prng.below(1 + prng.below(3)) });
  const [{ files }, { clusterId }] = [node.disk, node.replica.self];
  const { sequence } = node.replica.log.segments.all()[0];
  const [name, whole] = [fileName(sequence, "index"), readIndex(files, sequence, clusterId)];
  const pages = new IndexPages(files);
  const bytesMax = 4096 * prng.below(4);
  let lost = 0;
  Object.assign(pages, { bytesMax: () => bytesMax, onLost: () => lost++ });
  const summary = readSummary(files, sequence, clusterId);
  const index = pages.open(summary);
  expect(summary.pageChecksums.length).toBeGreaterThan(4);

  for (let i = 0; i < 600; i++) {
    if (i === 200 || i === 300)
      files
        .file(name)
        .flipBit(summary.pagesStart + prng.below(summary.pagesEnd - summary.pagesStart));
    if (i === 500) files.mutilate(name, "deleted");
    const { key, nextOffset } = [...whole.ranges()][prng.below(3)];
    const offset = prng.below(nextOffset);
    const [found, after] = [index.find(key, offset), index.findAfter(key, offset)];
    expect(found).toEqual(whole.find(key, lost === 0 ? offset : found.baseOffset));
    expect(found.baseOffset).toBeLessThanOrEqual(offset);
    if (lost === 0 || after !== undefined) expect(after).toEqual(whole.findAfter(key, offset));
    expect(pages.memoryBytes).toBeLessThanOrEqual(Math.max(4096, bytesMax));
  }
  expect([...index.ranges()]).toEqual([...whole.ranges()]);
  expect(lost).toBeGreaterThan(0);
});

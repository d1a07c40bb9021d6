// Indexes and deltas are a cache: whatever happens to them, the node serves every record, rebuilds them, and goes on.

import { describe, expect, spyOn, test } from "bun:test";
import { COMPRESS_FILE } from "../../../../src/engine/log/compression/steps.ts";
import { fileName } from "../../../../src/engine/log/format/files.ts";
import { manifestOf } from "../../../../src/engine/log/format/manifest.ts";
import { readWhole } from "../../../../src/engine/log/format/metadata.ts";
import { nameOf } from "../../../../src/engine/log/live-segment.ts";
import { inspectLog } from "../../../../src/engine/log/mod.ts";
import { SimNode, simDisk } from "../../../support/sim/node.ts";

const limits = {
  ...{ segmentBytes: 1 << 16, reserveBytes: 1 << 17, slabBytes: 1 << 14, tailBytes: 1 << 14 },
  ...{ segmentsKept: 0, pointSpacingBytes: 2000, indexCacheBytes: 0, reclaimBytesPerSecond: 1e9 },
};
const TEXTS = Array.from({ length: 200 }, (_, i) => `${i} ${"x".repeat(1500)}`);

const HARMS = {
  "a flipped topic id": (files, name) => files.file(name).flipBit(49),
  "a flipped bit near the end": (files, name) => files.file(name).flipBit(files.size(name) - 40),
  "a bad sector": (files, name) => files.file(name).breakSector(0),
  "a cut": (files, name) => files.mutilate(name, 60),
  "a deletion": (files, name) => files.mutilate(name, "deleted"),
};

function pass(node, ticks = 60) {
  for (let i = 0; i < ticks; i += 5) node.rest();
  return node;
}

function filled(more = {}) {
  const node = SimNode.ready(simDisk(), { limits: { ...limits, ...more } });
  const topic = node.topic("t");
  for (const text of TEXTS) node.produce(topic, text);
  const { log } = pass(node).replica;
  const file = log.segments.all()[1];
  const named = (kind) => fileName(file.sequence, kind);
  const warn = spyOn(node.replica.logger, "warn");
  const said = (event) =>
    warn.mock.calls.filter(([one]) => one === event).map(([, { file }]) => file);
  warn.mockClear();
  const scrub = () => log.scrubFiles([nameOf(file)]);
  return {
    node,
    topic,
    log,
    file,
    named,
    said,
    scrub,
    files: node.disk.files,
    [Symbol.dispose]: () => warn.mockRestore(),
  };
}

/** Makes the node merge its deltas, and look for dead files. */
function maintain(node) {
  node.topic(`other${node.replica.appliedIndex}`);
  node.broker.compact();
  for (let i = 0; i < 20; i++) {
    node.replica.log.reclaimer.wantsBase = true;
    node.replica.log.maintain(node.replica.appliedIndex);
    node.rest();
  }
}

describe.each(Object.keys(HARMS))("after %s", (harm) => {
  test("in an index, every record is read, no file is deleted, and the scrub rebuilds it", () => {
    using scene = filled();
    const { node, topic, log, file, files, named } = scene;
    const before = readWhole(files, named("index"));
    HARMS[harm](files, named("index"));

    maintain(node);
    for (const from of [0, 50, 60, 70])
      expect(node.values(topic, 0, from)).toHaveLength(200 - from);
    scene.scrub();
    pass(node);

    expect(log.has(file)).toBe(true);
    expect(node.texts(topic)).toEqual(TEXTS);
    expect(scene.said("index_rebuilt")).toEqual([named("index")]);
    expect(readWhole(files, named("index"))).toEqual(before);
  });

  test("in a delta, the merge rebuilds it", () => {
    using scene = filled();
    const { node, topic, file, files, named } = scene;
    HARMS[harm](files, named("delta"));

    maintain(node);

    expect(scene.said("delta_rebuilt")).toEqual([named("delta")]);
    expect(manifestOf(files).damage).toBeNull();
    expect(manifestOf(files).base.lastIndex).toBeGreaterThan(file.chain.index);
    expect(node.crashed({ limits }).texts(topic)).toEqual(TEXTS);
  });

  test.each(["index", "delta"])(
    "a start writes the %s anew, and inspect calls it no damage",
    (kind) => {
      using scene = filled();
      const { node, topic, files, named } = scene;
      const before = readWhole(files, named(kind));
      HARMS[harm](files, named(kind));
      expect(inspectLog(files)).toMatchObject({ isDamaged: false, unusable: [named(kind)] });

      const next = pass(node.restarted({ limits }));

      expect(next.texts(topic)).toEqual(TEXTS);
      expect(readWhole(files, named(kind))).toEqual(before);
    },
  );
});

test("a read that cannot have a page of an index has it rebuilt", () => {
  using scene = filled();
  const { node, topic, file, files, named } = scene;
  const [{ firstOffset }] = file.index.ranges();
  files.mutilate(named("index"), "deleted");

  expect(node.values(topic, 0, firstOffset + 20, firstOffset + 21)).toHaveLength(1);
  pass(node);

  expect(scene.said("index_rebuilt")).toEqual([named("index")]);
});

test("the delta of another segment is not merged", () => {
  using scene = filled();
  const { node, topic, log, files, named } = scene;
  const other = readWhole(files, fileName(log.segments.all()[2].sequence, "delta"));
  files.mutilate(named("delta"), 0);
  files.write(named("delta"), 0, other);

  maintain(node);

  expect(scene.said("delta_rebuilt")).toEqual([named("delta")]);
  const { bytes } = node.broker.records.range(topic, 0);
  expect(node.crashed({ limits }).broker.records.range(topic, 0).bytes).toBe(bytes);
});

test("beside a damaged segment an index stays as it is, and the segment is reported", () => {
  using scene = filled();
  const { node, topic, file, files, named } = scene;
  const [{ firstOffset, nextOffset }] = file.index.ranges();
  files.file(nameOf(file)).flipBit(file.position - 2000);
  HARMS["a flipped bit near the end"](files, named("index"));
  const damaged = readWhole(files, named("index"));

  expect(node.values(topic, 0, firstOffset + 5, firstOffset + 6)).toHaveLength(1);
  pass(node);

  expect(readWhole(files, named("index"))).toEqual(damaged);
  expect(scene.said("rebuild_failed")).toEqual([named("index")]);
  expect(file.isDamaged).toBe(true);
  expect(node.values(topic, 0, nextOffset)).toHaveLength(200 - nextOffset);
});

test("a single node that has lost a delta and its segment stops, names the segment, and marks nothing", () => {
  using scene = filled();
  const { node, file, files, named } = scene;
  files.file(nameOf(file)).flipBit(file.position - 2000);
  HARMS["a cut"](files, named("delta"));

  expect(() => maintain(node)).toThrow(nameOf(file));

  expect(files.size(named("delta"))).toBe(60);
  expect(manifestOf(files).damage).toBeNull();
});

test("a rebuild that finds no room is repeated", () => {
  using scene = filled();
  const { node, topic, files, named } = scene;
  const room = files.freeBytesLimit;
  files.mutilate(named("index"), "deleted");
  files.freeBytesLimit = 0;
  scene.scrub();
  expect(pass(node).texts(topic)).toEqual(TEXTS);
  expect(scene.said("index_rebuilt")).toEqual([]);

  files.freeBytesLimit = room;
  pass(node, 200);

  expect(scene.said("index_rebuilt")).toEqual([named("index")]);
});

test("a base that comes back damaged replaces no delta", () => {
  const node = SimNode.ready(simDisk(), { limits });
  const topic = node.topic("t");
  for (const text of TEXTS) node.produce(topic, text);
  const { files } = node.disk;
  const deltas = () => files.list().filter((name) => name.endsWith(".delta"));
  const before = pass(node) && deltas();
  const sync = files.sync.bind(files);
  using _ = spyOn(files, "sync").mockImplementation((name) => {
    if (name.endsWith(".base")) files.file(name).flipBit(110);
    sync(name);
  });

  maintain(node);

  expect(manifestOf(files).base).toBeNull();
  expect(deltas()).toEqual(before);
});

test("a compressed file that is damaged before it is complete replaces no plain one", () => {
  const compression = { compresses: true, compressAgeMs: 0, compressBlockBytes: 4096 };
  const node = SimNode.ready(simDisk(), { limits: { ...limits, ...compression } });
  const topic = node.topic("t");
  const run = node.disk.run.bind(node.disk);
  let finishes = 0;
  node.disk.run = (job, token) => {
    if (job.kind === "finish_blocks" && ++finishes)
      node.disk.files.file(COMPRESS_FILE).flipBit(job.position - 3);
    run(job, token);
  };
  for (const text of TEXTS) node.produce(topic, text);

  expect(pass(node, 200).texts(topic)).toEqual(TEXTS);
  expect(finishes).toBeGreaterThan(0);
  expect(node.disk.files.list().filter((name) => name.endsWith(".zst"))).toEqual([]);
});

test("a derivation that finds no room removes its own files, and leaves no removal to another queue", () => {
  const node = SimNode.ready(simDisk(), { limits });
  const topic = node.topic("t");
  const { files } = node.disk;
  const [run, write] = [node.disk.run.bind(node.disk), files.write.bind(files)];
  const removed = [];
  node.disk.run = (job, token) => {
    if (job.kind === "remove_files") removed.push(...job.names);
    run(job, token);
  };
  let refused = "";
  files.write = (name, position, bytes) => {
    const room = files.freeBytesLimit;
    if (name.endsWith(".delta") && refused === "") [refused, files.freeBytesLimit] = [name, 0];
    try {
      write(name, position, bytes);
    } finally {
      if (files.freeBytesLimit === 0) files.freeBytesLimit = room;
    }
  };
  for (const text of TEXTS.slice(0, 50)) node.produce(topic, text);
  pass(node);

  expect(removed).not.toContain(refused);
  expect(inspectLog(files).unusable).toEqual([]);
  expect(files.size(refused)).toBeGreaterThan(0);
});

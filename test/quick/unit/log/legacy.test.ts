// Directories of early releases, until they have a leader.

import { expect, spyOn, test } from "bun:test";
import { readManifest } from "../../../../src/engine/log/format/manifest.ts";
import { isPlaceholder } from "../../../../src/engine/log/legacy.ts";
import { Elections } from "../../../../src/engine/replica/leader/elections.ts";
import { diskOf } from "../../../releases/disk.ts";
import { loadFixture } from "../../../releases/fixture.ts";
import { diskWith } from "../../../releases/in-process.ts";
import { SimNode } from "../../../support/sim/node.ts";

test("a segment with only an empty write is no placeholder, although the manifest cannot tell", async () => {
  const { files } = diskWith((await loadFixture("repaired-0.5.0")).folder("directory"));
  const segment = readManifest(files).segments.find(({ sequence }) => sequence === 6);
  expect(isPlaceholder(files, segment)).toBe(true);
  expect(isPlaceholder(files, { ...segment, sequence: 99 })).toBe(true);

  const frame = new Uint8Array(56);
  files.read("000000000001.log", 4096, frame);
  files.write("000000000006.log", 4096, frame);

  expect(isPlaceholder(files, segment)).toBe(false);
});

test("a node that finds no leader leaves the files of a lower level as they are", async () => {
  const disk = await diskOf("0.3.0");
  const logFiles = () => disk.files.list().filter((name) => /\.(log|archive|zst)$/.test(name));
  const elections = spyOn(Elections.prototype, "tick").mockImplementation(() => undefined);
  const node = new SimNode(disk, { limits: { compresses: true, compressAgeMs: 0 } });
  const before = logFiles();

  const endMs = node.clock.monotonic + 5000;
  node.until(() => node.clock.monotonic > endMs);
  elections.mockRestore();

  expect(logFiles()).toEqual(expect.arrayContaining(before));
  expect(logFiles().filter((name) => name.endsWith(".zst"))).toEqual([]);
  node.until(() => node.replica.log.counts.compression.compressed > 0);
});

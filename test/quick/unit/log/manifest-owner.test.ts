// Tests writes of the log's manifest: they run on a worker thread, which continues with queued writes while the node stops.

import { expect, test } from "bun:test";
import { FileError } from "../../../../src/engine/log/disk.ts";
import {
  EMPTY_MANIFEST,
  type Manifest,
  readManifest,
} from "../../../../src/engine/log/format/manifest.ts";
import { CHAIN_START } from "../../../../src/engine/log/format/segment.ts";
import { DiskJobs } from "../../../../src/engine/log/maintenance/disk-jobs.ts";
import { ManifestOwner } from "../../../../src/engine/log/maintenance/manifest-owner.ts";
import { DiskSpace } from "../../../../src/engine/log/maintenance/space.ts";
import { SegmentSet } from "../../../../src/engine/log/segment-set.ts";
import { simDisk } from "../../../support/sim/node.ts";

function ownerOf(manifest: Manifest) {
  const disk = simDisk();
  const jobs = new DiskJobs(disk);
  const recovered = { manifest, nextSequence: 10 };
  const sizes = { segmentBytes: 0, reserveBytes: 0, baseBytes: () => 0 };
  const space = new DiskSpace({ jobs, files: disk.files, segments: new SegmentSet(), ...sizes });
  const owner = new ManifestOwner(recovered, jobs, space, () => []);
  return { disk, jobs, owner };
}

const segment = (sequence: number, firstIndex: number, lastIndex: number) => ({
  sequence,
  firstIndex,
  lastIndex,
  lastTerm: 1,
  lastChecksum: 0,
  lastTimestampMs: 0,
  previousChecksum: 0,
  terms: [],
  validBytes: 8192,
  isDerived: true,
});
const at = (index: number) => ({ ...CHAIN_START, index });
const SOUND: Manifest = {
  ...EMPTY_MANIFEST,
  compacted: at(10),
  segments: [segment(1, 3, 5), segment(2, 11, 20), segment(3, 21, 30)],
  base: { sequence: 4, lastIndex: 20, bytes: 1 },
};

test.each<[string, Partial<Manifest>]>([
  ["must not move back", { compacted: at(5) }],
  ["entries after index 10", { segments: [segment(3, 21, 30)] }],
  ["entries after index 20", { segments: [segment(2, 11, 20), segment(3, 22, 30)] }],
  ["between index 10 and 10", { segments: [] }],
  ["between index 30 and 30", { compacted: at(30) }],
  ["each file once", { archives: [{ sequence: 4, firstIndex: 1, lastIndex: 2, validBytes: 1 }] }],
  ["must not remove a file", { incoming: [3] }],
])("a manifest that a start could not use is not written: %s", (message, changed) => {
  const { disk, owner } = ownerOf(SOUND);
  owner.save(() => undefined);

  expect(() =>
    owner.change(
      () => changed,
      () => undefined,
    ),
  ).toThrow(message);

  disk.completeAll();
  expect(readManifest(disk.files)).toEqual({ ...SOUND, nextSequence: 10, salts: {} });
});

test("changes complete in their order, also if the disk was full for the first", () => {
  const { disk, jobs, owner } = ownerOf(SOUND);
  const done: string[] = [];
  owner.save(() => done.push("first"));
  owner.save(() => done.push("second"));
  disk.completeAll();
  const [first, second] = disk.poll();
  if (first === undefined || second === undefined) throw new Error("Both writes have ended");

  jobs.completed({ ...first, error: new FileError("no_space", "full") });
  expect(done).toEqual([]);
  jobs.completed(second);

  expect(done).toEqual(["first", "second"]);
});

test("a later write of the manifest keeps the note of damage", () => {
  const { disk, owner } = ownerOf(EMPTY_MANIFEST);

  owner.condemn("a bad sector");
  owner.save(() => undefined);
  disk.completeAll();

  expect(() => readManifest(disk.files)).toThrow("a bad sector");
});

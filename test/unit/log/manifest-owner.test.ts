// Tests writes of the log's manifest: they run on a worker thread, which continues with queued writes while the node stops.

import { expect, test } from "bun:test";
import { EMPTY_MANIFEST, readManifest } from "../../../src/log/format/manifest.ts";
import { DiskJobs } from "../../../src/log/upkeep/disk-jobs.ts";
import { ManifestOwner } from "../../../src/log/upkeep/manifest-owner.ts";
import { DiskSpace } from "../../../src/log/upkeep/space.ts";
import { simDisk } from "../../support/sim/node.ts";

test("a later write of the manifest keeps the note of damage", () => {
  const disk = simDisk();
  const jobs = new DiskJobs(disk);
  const recovered = { manifest: EMPTY_MANIFEST, nextSequence: 1 };
  const owner = new ManifestOwner(recovered, jobs, new DiskSpace(jobs, disk.files), () => []);

  owner.condemn("a bad sector");
  owner.change({}, () => undefined);
  disk.completeAll();

  expect(() => readManifest(disk.files)).toThrow("a bad sector");
});

// Runs the common tests of the `Disk` interface on the worker-thread backend.

import { expect, test } from "bun:test";
import { closeSync, openSync } from "node:fs";
import { join } from "node:path";
import { WorkerDisk } from "../../../../src/adapters/io/worker-disk.ts";
import { diskSuite } from "../../../suites/disk.ts";
import { realDisk } from "../../../support/disk/real-disk.ts";
import { testDirectory } from "../../../support/disk/test-directory.ts";

diskSuite("worker", () => realDisk("worker"));

test("close() does not wait for a background job that does not end", async () => {
  const path = testDirectory();
  // Opening a pipe for reading blocks until another process opens it for writing.
  Bun.spawnSync(["mkfifo", join(path, "stuck")]);
  const disk = new WorkerDisk(path);
  disk.run({ kind: "verify_base", name: "stuck" }, 1);

  const begun = performance.now();
  await disk.close();

  expect(performance.now() - begun).toBeWithin(1500, 10_000);
  // Opening the pipe for writing unblocks the disk's worker thread. In read-write mode, the open succeeds even without a reader.
  closeSync(openSync(join(path, "stuck"), "r+"));
});

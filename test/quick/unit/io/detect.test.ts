// The selection of the disk implementation at the start: io_uring if it works, or else a worker thread.

import { expect, test } from "bun:test";
import { readdirSync } from "node:fs";
import { openDisk } from "../../../../src/adapters/io/mod.ts";
import { hasRing } from "../../../support/disk/real-disk.ts";
import { testDirectory } from "../../../support/disk/test-directory.ts";

const isRingThere = await hasRing();

test("io_uring is used if it works, and the reason for the selection is returned", async () => {
  const path = testDirectory();
  const { disk, reason } = await openDisk(path);

  expect(disk.kind).toBe(isRingThere ? "uring" : "worker");
  expect(reason).toContain(isRingThere ? "io_uring works" : "using a worker");
  await disk.close();
});

test("the worker thread is used if the caller requests it", async () => {
  const path = testDirectory();
  const { disk } = await openDisk(path, { prefer: "worker" });

  expect(disk.kind).toBe("worker");
  await disk.close();
});

test.each(["uring", "worker"] as const)(
  "%s: close() closes all file descriptors",
  async (prefer) => {
    const path = testDirectory();
    // Open and close a disk once before counting: after its first worker thread, Bun keeps some file descriptors open.
    await (await openDisk(path, { prefer })).disk.close();
    const before = readdirSync("/proc/self/fd").length;
    for (let round = 0; round < 5; round += 1) {
      await (await openDisk(path, { prefer })).disk.close();
    }

    expect(readdirSync("/proc/self/fd").length).toBeLessThanOrEqual(before);
  },
);

test.each(["uring", "worker"] as const)(
  "%s: a long job does not delay an append",
  async (prefer) => {
    const path = testDirectory();
    const { disk } = await openDisk(path, { prefer });
    disk.files.create("a");
    const file = disk.open("a");
    const tokens: number[] = [];
    const { promise, resolve } = Promise.withResolvers<void>();
    disk.onWake = () => {
      tokens.push(...disk.poll().map(({ token }) => token));
      if (tokens.length === 2) resolve();
    };

    // Preallocating the segment takes 64 writes and syncs, and the append only one, so the append must finish first.
    const header = new Uint8Array(8);
    disk.run({ kind: "prepare_segment", name: "log", bytes: 64 << 20, header }, 1);
    disk.append(file, disk.allocate(8), 0, 8, 0, 2);

    await promise;
    expect(tokens).toEqual([2, 1]);
    file.close();
    await disk.close();
  },
);

// The log keeps recently read files open, and all files that are being read.

import { expect, test } from "bun:test";
import { LogReplaced } from "../../../../src/base/lib/fatal.ts";
import type { Disk, DiskFile } from "../../../../src/engine/log/disk.ts";
import { CHAIN_START } from "../../../../src/engine/log/format/segment.ts";
import { freshSegment, type LiveSegment } from "../../../../src/engine/log/live-segment.ts";
import { OpenFiles } from "../../../../src/engine/log/read/open-files.ts";

const segment = (sequence: number): LiveSegment =>
  freshSegment({ sequence, salt: 1, fileBytes: 1, clusterId: "" }, CHAIN_START);

function openFiles(): { readonly files: OpenFiles; readonly open: Set<string> } {
  const open = new Set<string>();
  const disk = {
    open: (name: string): DiskFile => {
      open.add(name);
      return { close: () => open.delete(name) } as unknown as DiskFile;
    },
  } as Disk;
  return { files: new OpenFiles(disk, 64), open };
}

test("a limited number of file descriptors is enough for a log with any number of files", () => {
  const { files, open } = openFiles();
  let most = 0;
  for (let i = 1; i <= 1000; i++) {
    files.release(files.acquire(segment(i)));
    most = Math.max(most, open.size);
  }

  expect(most).toBeLessThanOrEqual(64);
  expect(open).toContain("000000001000.log");
  expect(open).not.toContain("000000000001.log");
});

test("a file stays open while it is being read, even if many others are opened", () => {
  const { files, open } = openFiles();
  const held = files.acquire(segment(1));
  for (let i = 2; i <= 200; i++) files.release(files.acquire(segment(i)));
  expect(open).toContain("000000000001.log");

  files.release(held);
  files.drop(1);
  expect(open).not.toContain("000000000001.log");
});

test("a read that outlives its log keeps its file, opens no other, and may be repeated", () => {
  const { files, open } = openFiles();
  const held = files.acquire(segment(1));
  files.close();

  expect(() => files.acquire(segment(2))).toThrow(LogReplaced);
  expect(new LogReplaced("").isRepairing).toBe(true);
  expect([...open]).toEqual(["000000000001.log"]);
  files.release(held);
  expect(open.size).toBe(0);
});

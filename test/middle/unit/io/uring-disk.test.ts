// Runs the common tests of the `Disk` interface on the io_uring backend, if it is available.

import { describe, expect, spyOn, test } from "bun:test";
import { constants } from "node:os";
import { OPERATION, Ring } from "../../../../src/adapters/io/ffi-uring.ts";
import type { FileError } from "../../../../src/engine/log/mod.ts";
import { diskSuite } from "../../../suites/disk.ts";
import { hasRing, realDisk } from "../../../support/disk/real-disk.ts";

diskSuite("uring", () => realDisk("uring"), { isAvailable: await hasRing() });

describe.if(await hasRing())("an append through io_uring", () => {
  const { prepare } = Ring.prototype;
  const BYTES = Uint8Array.from({ length: 1000 }, (_, i) => i % 251);

  async function appended(
    arrange: () => Disposable,
  ): Promise<{ readonly error: FileError | undefined; readonly stored: Uint8Array }> {
    const { disk, clean } = await realDisk("uring");
    using _ = arrange();
    disk.files.create("file");
    const file = disk.open("file");
    const slab = disk.allocate(4096);
    slab.set(BYTES);
    await new Promise<void>((resolve) => {
      disk.onWake = resolve;
      disk.append(file, slab, 0, BYTES.length, 0, 0);
    });
    const [completion] = disk.poll();
    const stored = new Uint8Array(disk.files.size("file") ?? 0);
    disk.files.read("file", 0, stored);
    file.close();
    await disk.close();
    clean();
    return { error: completion?.error, stored };
  }

  /** Makes the kernel write at most 300 bytes at a time. */
  const shortWrites = (): Disposable =>
    spyOn(Ring.prototype, "prepare").mockImplementation(function (this: Ring, ...entry) {
      if (entry[0] === OPERATION.write) entry[3] = Math.min(entry[3], 300);
      prepare.apply(this, entry);
    });

  test("continues after a short write", async () => {
    expect(await appended(shortWrites)).toEqual({ error: undefined, stored: BYTES });
  });

  test("is submitted again when the kernel is short of memory", async () => {
    const refusedTwice = (): Disposable =>
      spyOn(Ring.prototype, "submit")
        .mockReturnValueOnce(-constants.errno.EAGAIN)
        .mockReturnValueOnce(-constants.errno.EAGAIN);

    expect(await appended(refusedTwice)).toEqual({ error: undefined, stored: BYTES });
  });
});

// A node with a planted bug, for tests that must detect it: its disk reports a write as done before the write reaches the
// kernel. Run this file instead of `src/main.ts`. No setting of the product does the same.

import { UringDisk } from "../../../src/adapters/io/uring-disk.ts";
import { WorkerDisk } from "../../../src/adapters/io/worker-disk.ts";
import type { Disk, DiskCompletion } from "../../../src/engine/log/mod.ts";

/** Milliseconds from the planted bug's early acknowledgement until the real disk write. */
const LATE_MS = 20;

/** Plants the bug by replacing the disk's `append`. Reads wait for the delayed writes, so that early replies are the only bug. */
function plant(prototype: Disk): void {
  const early = new WeakMap<Disk, DiskCompletion[]>();
  const written = new WeakMap<Disk, Promise<void>>();
  const { poll, read } = prototype;
  prototype.read = async function (this: Disk, ...place: Parameters<Disk["read"]>) {
    await written.get(this);
    return await read.apply(this, place);
  };
  prototype.poll = function (this: Disk): DiskCompletion[] {
    const done = early.get(this) ?? [];
    early.delete(this);
    return [...done, ...poll.call(this)];
  };
  prototype.append = function (this: Disk, file, slab, start, end, position, token): void {
    const bytes = slab.slice(start, end);
    const write = (): void => this.files.write(file.name, position, bytes);
    written.set(this, Bun.sleep(LATE_MS).then(write));
    early.set(this, [...(early.get(this) ?? []), { token, error: undefined }]);
    setImmediate(() => this.onWake());
  };
}

plant(UringDisk.prototype);
plant(WorkerDisk.prototype);
await import("../../../src/main.ts");

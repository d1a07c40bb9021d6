// Linux accepts every write to /dev/null, and refuses to sync it. So a backend reports success there only if it skips the fsync.

import { describe, expect, test } from "bun:test";
import { symlinkSync } from "node:fs";
import { join } from "node:path";
import { openDisk } from "../../../../src/adapters/io/mod.ts";
import { hasRing, temporaryDirectory } from "../../../support/disk/real-disk.ts";

for (const prefer of ["worker", "uring"] as const)
  describe.if(process.platform === "linux" && (prefer === "worker" || (await hasRing())))(
    prefer,
    () => {
      test("an append and a sync of a file report the result of their fsync", async () => {
        await using stack = new AsyncDisposableStack();
        const { path, clean } = temporaryDirectory();
        stack.defer(clean);
        symlinkSync("/dev/null", join(path, "file"));
        const { disk } = await openDisk(path, { prefer });
        stack.defer(() => disk.close());
        const file = disk.open("file");
        stack.defer(() => file.close());
        expect(disk.kind).toBe(prefer);

        await new Promise<void>((resolve) => {
          disk.onWake = resolve;
          disk.append(file, disk.allocate(4096), 0, 100, 0, 0);
        });
        expect(disk.poll()[0]?.error?.message).toStartWith("Cannot sync file");

        expect(() => disk.files.sync("file")).toThrow("Cannot sync file");
        // After a write, the sync uses the descriptor of that write.
        disk.files.write("file", 0, new Uint8Array(1));
        expect(() => disk.files.sync("file")).toThrow("Cannot sync file");
        disk.files.remove("file");
      });
    },
  );

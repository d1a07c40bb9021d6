// The executables: building twice creates identical files, and each file in `dist/` runs on its target according to
// test/targets.sh. Targets without a build, loader or emulator are skipped.

import { describe, expect, setDefaultTimeout, test } from "bun:test";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { compile, findLiburing } from "../../../build.ts";
import { hasTools, isAvailable } from "../../support/available.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";

const ROOT = join(import.meta.dir, "../../..");
const SCRIPT = join(ROOT, "test/targets.sh");
setDefaultTimeout(900_000);

/** The tools needed to run the executable of each build target. All other tests run the executable for this machine. */
const TARGETS: Readonly<Record<string, readonly string[]>> = {
  "linux-x64-musl": ["curl", "python3", "dpkg-deb", "unshare", "musl-gcc"],
  "linux-arm64": ["curl", "qemu-aarch64-static"],
  "linux-arm64-musl": ["curl", "qemu-aarch64-static", "python3", "dpkg-deb"],
};

const canRun = (target: string, tools: readonly string[]): boolean =>
  process.arch === "x64" &&
  isAvailable(
    "all executables (bun build.ts --all)",
    existsSync(join(ROOT, `dist/ayder-${target}`)),
  ) &&
  hasTools(...tools);

describe("executables", () => {
  for (const [target, tools] of Object.entries(TARGETS)) {
    test.if(canRun(target, tools))(
      `the executable for ${target} starts, keeps acknowledged records through SIGKILL, and passes test/smoke.sh`,
      async () => {
        const child = Bun.spawn(["sh", SCRIPT, target], { stdout: "pipe", stderr: "pipe" });
        const [printed, complaints] = await Promise.all([child.stdout.text(), child.stderr.text()]);

        expect(await child.exited, `${printed}${complaints}`).toBe(0);
        expect(printed).toMatch(/ {2}good/);
        expect(printed).not.toContain("FAILED");
      },
    );
  }

  test("are identical when they are built twice", async () => {
    const path = testDirectory();
    const entry = join(ROOT, "src/main.ts");
    const library = await findLiburing("x64");
    const sums: string[] = [];
    for (const place of ["one", "other"]) {
      // The bytes of a compiled executable depend on its file name, but not on its directory.
      const outfile = join(path, place, "ayder");
      await compile({ entry, target: "linux-x64", library, outfile });
      sums.push(
        new Bun.CryptoHasher("sha256").update(await Bun.file(outfile).bytes()).digest("hex"),
      );
    }

    expect(sums[0]).toBe(sums[1] ?? "");
  }, 300_000);
});

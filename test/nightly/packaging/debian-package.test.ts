// The Debian package: Debian's own checks, and its life cycle under systemd, from the installation to the purge
// (test/debian-package.sh).

import { afterAll, beforeAll, describe, expect, setDefaultTimeout, test } from "bun:test";
import { existsSync } from "node:fs";
import { join } from "node:path";
import { createDebianPackage } from "../../../packaging/debian.ts";
import { NOTICES_FILE, SBOM_FILE } from "../../../packaging/third-party.ts";
import { hasTools, isAvailable } from "../../support/available.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";

const ROOT = join(import.meta.dir, "../../..");
const EXECUTABLE = join(ROOT, `dist/ayder-linux-${process.arch}`);
setDefaultTimeout(300_000);

const canPackage =
  hasTools("dpkg-deb") && isAvailable("the executable (npm run build)", existsSync(EXECUTABLE));

/** Runs a command and returns its exit status with all that it printed. */
async function run(...command: readonly string[]) {
  const child = Bun.spawn([...command], { stdin: "ignore", stdout: "pipe", stderr: "pipe" });
  const [printed, complaints] = await Promise.all([child.stdout.text(), child.stderr.text()]);
  return { status: await child.exited, text: printed + complaints };
}

describe.if(canPackage)("the Debian package", () => {
  const { path: directory, clean } = temporaryDirectory();
  let path = "";

  beforeAll(async () => {
    path = await createDebianPackage({
      executable: EXECUTABLE,
      architecture: process.arch === "arm64" ? "arm64" : "x64",
      directory,
      version: "0.0.1",
      effort: 0,
    });
  });
  afterAll(clean);

  test("has the third-party licences and the SBOM", async () => {
    const { text } = await run("dpkg-deb", "--contents", path);

    for (const name of [NOTICES_FILE, SBOM_FILE]) expect(text).toContain(`/doc/ayder/${name}`);
  });

  test.if(hasTools("lintian"))("lintian finds neither errors nor warnings", async () => {
    const { status, text } = await run("lintian", "--allow-root", "--fail-on", "warning", path);

    expect(status, text).toBe(0);
  });

  test.if(hasTools("systemd-analyze"))("systemd accepts the service", async () => {
    const unit = join(directory, "ayder.service");
    const text = await Bun.file(join(ROOT, "packaging/debian/ayder.service")).text();
    // The unit file names `/usr/bin/ayder`, which is not installed on the test machine.
    await Bun.write(unit, text.replace("/usr/bin/ayder", EXECUTABLE));

    expect(await run("systemd-analyze", "verify", "--man=no", unit)).toEqual({
      status: 0,
      text: "",
    });
  });

  const canBoot =
    hasTools("systemd-nspawn", "nsenter") && isAvailable("root", process.getuid?.() === 0);
  test.if(canBoot)("its service keeps all records until the package is purged", async () => {
    const { status, text } = await run(join(ROOT, "test/debian-package.sh"), path);

    expect(status, text).toBe(0);
    expect(text).toContain("DEBIAN PACKAGE: ALL GOOD");
  });
});

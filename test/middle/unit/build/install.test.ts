// The install script of a release: it selects the executable for the machine, and installs nothing with a wrong
// checksum.

import { expect, test } from "bun:test";
import { chmodSync, readdirSync } from "node:fs";
import { join } from "node:path";
import { TARGET_NAMES, writeChecksums } from "../../../../build.ts";
import { notesOf } from "../../../../packaging/notes.ts";
import { hasTools } from "../../../support/available.ts";
import { testDirectory } from "../../../support/disk/test-directory.ts";

const SCRIPT = join(import.meta.dir, "../../../../packaging/install.sh");

/** Creates a fake release of Ayder whose executables only print their names. */
async function release(): Promise<string> {
  const directory = testDirectory();
  const names = TARGET_NAMES.map((target) => `ayder-${target}`);
  for (const name of names) await Bun.write(join(directory, name), `#!/bin/sh\necho ${name}\n`);
  await writeChecksums(directory, names);
  return directory;
}

/**
 * Runs the install script. @param machine Shell scripts by program name. They replace programs that the script uses
 * to examine the machine.
 */
async function install(base: string, to: string, machine: Readonly<Record<string, string>> = {}) {
  const programs = testDirectory();
  for (const [name, script] of Object.entries(machine)) {
    await Bun.write(join(programs, name), `#!/bin/sh\n${script}\n`);
    chmodSync(join(programs, name), 0o755);
  }
  const env = { HOME: to, PATH: `${programs}:${process.env["PATH"]}` };
  const child = Bun.spawn(["sh", SCRIPT, base, to], { env, stdout: "pipe", stderr: "pipe" });
  const [printed, complaints] = await Promise.all([child.stdout.text(), child.stderr.text()]);
  return { status: await child.exited, text: printed + complaints };
}

const GLIBC = { getconf: "echo glibc 2.36" };
const MUSL = { getconf: "exit 1", ls: "exit 0" };

test.if(hasTools("curl")).each([
  ["x86_64", GLIBC, "ayder-linux-x64"],
  ["x86_64", MUSL, "ayder-linux-x64-musl"],
  ["aarch64", GLIBC, "ayder-linux-arm64"],
  ["arm64", MUSL, "ayder-linux-arm64-musl"],
  ["arm64", { getconf: "exit 1" }, "ayder-darwin-arm64"],
])("on a machine with %s and %o, the script installs %s", async (processor, libc, name) => {
  const base = await release();
  const files = Bun.serve({
    port: 0,
    hostname: "127.0.0.1",
    fetch: ({ url }) => new Response(Bun.file(join(base, new URL(url).pathname))),
  });
  const to = join(testDirectory(), "bin");
  const uname = `[ "$1" = -s ] && echo ${name.includes("darwin") ? "Darwin" : "Linux"} || echo ${processor}`;

  const { status, text } = await install(files.url.href, to, { ...libc, uname });
  await files.stop(true);

  expect(status, text).toBe(0);
  expect(text).toContain(`Installed Ayder ${name} as ${to}/ayder`);
  expect(Bun.spawnSync([join(to, "ayder")]).stdout.toString()).toBe(`${name}\n`);
  expect(readdirSync(to)).toEqual(["ayder"]);
});

test.if(hasTools("curl"))(
  "a wrong checksum or a missing file leaves the installed program unchanged",
  async () => {
    const base = await release();
    const to = testDirectory();
    expect((await install(base, to)).status).toBe(0);
    const before = await Bun.file(join(to, "ayder")).text();

    for (const target of TARGET_NAMES)
      await Bun.write(join(base, `ayder-${target}`), "#!/bin/sh\necho changed\n");
    const changed = await install(base, to);
    const missing = await install(join(base, "nowhere"), to);

    expect(changed.text).toContain("the checksum of ayder-linux-");
    expect(missing.text).toContain("nowhere/SHA256SUMS is not available");
    expect([changed.status, missing.status]).toEqual([1, 1]);
    expect(await Bun.file(join(to, "ayder")).text()).toBe(before);
    expect(readdirSync(to)).toEqual(["ayder"]);
  },
);

test("the release notes contain the changes of the version, without links into the repository", () => {
  const changelog =
    "# Changelog\n\n## Unreleased\n\n- New [page](docs/a.md)\n\n## 0.1.0\n\n- [Site](https://a.example)\n";

  expect(notesOf(changelog, "0.2.0")).toEndWith("\n- New page\n");
  expect(notesOf(changelog, "0.1.0")).toEndWith("\n- [Site](https://a.example)\n");
  expect(notesOf(changelog, "0.2.0", undefined, "r.example/a")).toContain(
    "r.example/a/ayder:0.2.0",
  );
  expect(() => notesOf("# Changelog\n", "0.2.0")).toThrow("no changes for 0.2.0");
});

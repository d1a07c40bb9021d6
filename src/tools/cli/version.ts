// `ayder version`: prints the version. With `--verbose` it also prints what a node would detect on this machine.

import { mkdtempSync, rmSync } from "node:fs";
import { release, tmpdir } from "node:os";
import { join } from "node:path";
import { probeDisk } from "../../adapters/io/mod.ts";
import { type ConfigInput, loadConfig } from "../../base/config/mod.ts";

/** Identifies this build of the program. */
export interface Build {
  readonly version: string;
  readonly commit: string;
  /** The build target, for example `linux-x64-musl`; `source` when the program runs from source. */
  readonly target: string;
}

/** Collects the output of `ayder version --verbose`, with the field names that `--json` prints. */
export async function describeBuild(build: Build, input: Omit<ConfigInput, "argv">) {
  const loaded = loadConfig({ ...input, argv: [] });
  const asked = loaded.ok ? loaded.value.config.disk : "auto";
  const scratch = scratchDirectory();
  try {
    const dataDir = loaded.ok ? loaded.value.config.dataDir : ".";
    const directory = scratch ?? dataDir;
    const disk = await probeDisk(directory, asked === "auto" ? {} : { prefer: asked });
    return {
      ...build,
      bun: Bun.version,
      architecture: process.arch,
      kernel: release(),
      disk: disk.kind,
      disk_reason: disk.reason,
      liburing: disk.liburing ?? "none",
      io_uring: disk.isRingUsable ?? null,
    };
  } finally {
    if (scratch !== undefined) rmSync(scratch, { recursive: true, force: true });
  }
}

/**
 * Creates a temporary directory for probing the disk, so that the data directory stays untouched. Returns undefined when
 * none can be created, for example in a read-only container.
 */
function scratchDirectory(): string | undefined {
  try {
    return mkdtempSync(join(tmpdir(), "ayder-version-"));
  } catch {
    return undefined;
  }
}

/** Formats the output of `ayder version --verbose` as lines of text. */
export function buildLines(details: Awaited<ReturnType<typeof describeBuild>>): readonly string[] {
  const usable = details.io_uring;
  return [
    ["version", details.version],
    ["commit", details.commit],
    ["target", details.target],
    ["bun", details.bun],
    ["kernel", `${details.kernel}, ${details.architecture}`],
    ["io_uring", usable === null ? "not tried" : usable ? "works" : "does not work here"],
    ["liburing", details.liburing],
    ["disk", `${details.disk}: ${details.disk_reason}`],
  ].map(([name = "", value = ""]) => `${name.padEnd(10)}${value}`);
}

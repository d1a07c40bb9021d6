// The released versions of Ayder, whose binaries `test/build-previous.sh` builds.

import { existsSync, readFileSync } from "node:fs";
import { join } from "node:path";
import { isAvailable } from "../available.ts";
import { hasAllCases } from "../seeded.ts";

const ROOT = join(import.meta.dir, "../../..");

/** A line of `test/releases.txt`, with its binary. */
export interface Release {
  readonly version: string;
  readonly commit: string;
  readonly featureLevel: number;
  readonly program: readonly string[];
  readonly isBuilt: boolean;
}

export const RELEASES: readonly Release[] = readFileSync(join(ROOT, "test/releases.txt"), "utf8")
  .split("\n")
  .filter((line) => /^\d/.test(line))
  .map((line, at, lines) => {
    const [version = "", commit = "", level] = line.split(" ");
    const binary = join(ROOT, `dist/ayder-${version}`);
    const isBuilt = existsSync(binary);
    // A commit's run builds only the last release.
    if (hasAllCases || at === lines.length - 1)
      isAvailable(`release ${version} (test/build-previous.sh)`, isBuilt);
    return { version, commit, featureLevel: Number(level), program: [binary], isBuilt };
  });

export const releaseOf = (version: string): Release =>
  RELEASES.find((one) => one.version === version) as Release;

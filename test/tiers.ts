// The three tiers of tests. A file's folder is its tier, and each tier has a budget of processor time.

import { statSync } from "node:fs";
import { join, relative } from "node:path";

const ROOT = join(import.meta.dir, "..");

/** The processor seconds that the files of a tier may take together, by `costs.json`. */
export const BUDGETS = { quick: 150, middle: 1830, nightly: 5200 } as const;

/** The only quick files that start nodes: they prove the main job on the binary. */
const ON_THE_BINARY = [
  "test/quick/contract/node.test.ts",
  "test/quick/contract/published.test.ts",
  "test/quick/fault/kill-loop.test.ts",
  "test/quick/kafka/records.test.ts",
];

/** The most processor seconds of a quick file, and the files that may take more. */
export const QUICK_FILE_SECONDS_MAX = 5;
export const LARGE_QUICK_FILES = [...ON_THE_BINARY, "test/quick/sim/first-seeds.test.ts"];

/** The test file that is running, relative to the project's root. */
export const runningFile = (): string => relative(ROOT, Bun.main);

/** Throws if the running test file is quick and may start no node. */
export function assertMayStartNodes(): void {
  const file = runningFile();
  if (file.startsWith("test/quick/") && !ON_THE_BINARY.includes(file))
    throw new Error(`A quick test starts no node: move ${file} to test/middle`);
}

/** The test files of a folder, or the file itself. Paths are relative to the project's root. */
export function filesOf(path: string): string[] {
  const place = join(ROOT, path);
  const kind = statSync(place, { throwIfNoEntry: false });
  const files = kind?.isDirectory() ? new Bun.Glob("**/*.test.ts").scanSync(place) : [""];
  return [...files]
    .map((file) => relative(ROOT, join(place, file)))
    .filter((file) => kind !== undefined && !file.startsWith("test/artefacts/"))
    .sort();
}

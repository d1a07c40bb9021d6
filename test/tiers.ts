// The tiers and the nightly jobs. A test file is `test/TIER/SUBJECT/…`, and its subject decides its job.

import { statSync } from "node:fs";
import { join, relative } from "node:path";

const ROOT = join(import.meta.dir, "..");

/** A job runs its subjects in all tiers, so that the night gives fresh seeds to the quick and middle tests too. */
export const JOBS: Readonly<Record<string, readonly string[]>> = {
  units: ["unit", "*.test.ts"],
  simulators: ["sim", "property", "raft"],
  clusters: ["cluster"],
  storage: ["backup", "bucket", "fault", "kv", "topics"],
  api: ["cli", "console", "contract", "http", "queries"],
  clients: ["client", "queues"],
  kafka: ["kafka/*.test.ts"],
  packaging: ["packaging"],
  outside: ["outside", "kafka/java"],
  long: ["long"],
  benchmarks: ["bench"],
};

/** Each of their files needs both processors, and has deadlines that we cannot stretch. */
export const SERIAL_JOBS = ["outside", "long", "benchmarks"];

/** The only quick files that start nodes: they prove the main job on the binary. The last serves old data in its own process. */
const ON_THE_BINARY = [
  "test/quick/contract/node.test.ts",
  "test/quick/contract/published.test.ts",
  "test/quick/fault/kill-loop.test.ts",
  "test/quick/kafka/records.test.ts",
  "test/quick/packaging/released-data.test.ts",
];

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

/** The test files of a nightly job; none if there is no such job. */
export function filesOfJob(job: string): string[] {
  const patterns = (JOBS[job] ?? []).map(
    (subject) => new Bun.Glob(`test/{quick,middle,nightly}/{${subject},${subject}/**}`),
  );
  return filesOf("test").filter((file) => patterns.some((pattern) => pattern.match(file)));
}

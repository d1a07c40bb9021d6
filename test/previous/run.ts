// `npm run test:previous`: takes the last release of test/releases.txt from the history, and runs its contract tests and the
// tests of its client against the built binary. Every test that fails must be listed in `differences.ts`.
// `npm run test:previous -- WORD…` runs only the files whose paths contain one of the words.

import { readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { $ } from "bun";
import { version } from "../../package.json";
import { FEATURE_LEVEL } from "../../src/base/model/features.ts";
import { temporaryDirectory } from "../support/disk/real-disk.ts";
import { RELEASES } from "../support/process/releases.ts";
import { DIFFERENCES, type Edit, OLD_MANUAL } from "./differences.ts";
import { complaintsOf, type Failure, failuresIn } from "./verdict.ts";

const ROOT = join(import.meta.dir, "../..");
const RUN = new Bun.Glob(
  "test/*/{contract/*,client/{streams,lost-leaders,schedules},cluster/client,kafka/{admin,groups,records}}.test.ts",
);
/** These files test the old sources in their own process, or the old manual and web pages. */
const LEFT_OUT = new Bun.Glob(
  "test/*/contract/{sim,threads,transport,bucket,kubernetes,samples,samples-with-setup,docs-page,sandbox-page}.test.ts",
);

const release = RELEASES.at(-1);
if (release === undefined) throw new Error("test/releases.txt lists no release");
const { path: tree, clean } = temporaryDirectory();

function edit(file: string, edits: readonly Edit[]): void {
  let text = readFileSync(join(tree, file), "utf8");
  for (const [before, after] of edits) {
    if (!text.includes(before)) throw new Error(`${file} does not contain ${before}`);
    text = text.replace(before, () => after);
  }
  writeFileSync(join(tree, file), text);
}

/** Runs one file, and returns its failures. An error outside of any test is a failure too. */
async function run(file: string): Promise<{ failures: Failure[]; output: string }> {
  const report = join(tree, "report.xml");
  rmSync(report, { force: true });
  const tolerance = join(import.meta.dir, "added-fields.ts");
  const { exitCode, stderr } =
    await $`${process.execPath} test --preload ${tolerance} --timeout 120000 --only-failures --reporter=junit --reporter-outfile=${report} ./${file}`
      .cwd(tree)
      .env({ ...process.env, AYDER_BINARY: join(ROOT, `dist/ayder-linux-${process.arch}`) })
      .quiet()
      .nothrow();
  const output = stderr.toString();
  const failures = failuresIn(
    await Bun.file(report)
      .text()
      .catch(() => ""),
  );
  if (exitCode !== 0 && (failures.length === 0 || /^ \d+ errors?$/m.test(output)))
    failures.push({ file, test: "an error outside of its tests" });
  return { failures, output };
}

/** Runs a file as it was released, and once more with the edits of its differences. Returns what is wrong. */
async function check(file: string, changelog: string): Promise<string[]> {
  const accepted = DIFFERENCES.filter((difference) => difference.file === file);
  for (const { edited = file, bounds = [] } of accepted) edit(edited, bounds);
  let { failures, output } = await run(file);
  console.log(`${file}: ${output.match(/\d+ (pass|skip|fail)$/gm)?.join(", ")}`);
  let complaints = complaintsOf(failures, accepted, changelog);
  if (complaints.length === 0 && accepted.length > 0) {
    for (const { edited = file, edits } of accepted) edit(edited, edits);
    ({ failures, output } = await run(file));
    complaints = complaintsOf(failures, [], changelog);
  }
  if (complaints.length > 0) console.log(output);
  return complaints;
}

try {
  await $`git archive ${release.commit} | tar -x -C ${tree}`.cwd(ROOT);
  symlinkSync(join(ROOT, "node_modules"), join(tree, "node_modules"));
  // The tests expect their own version and feature level from the binary.
  edit("package.json", [[`"version": "${release.version}"`, `"version": "${version}"`]]);
  edit("src/base/model/features.ts", [
    [`FEATURE_LEVEL = ${release.featureLevel}`, `FEATURE_LEVEL = ${FEATURE_LEVEL}`],
  ]);
  for (const [file, edits] of Object.entries(OLD_MANUAL)) edit(file, edits);
  const changelog = readFileSync(join(ROOT, "CHANGELOG.md"), "utf8");
  const files = [...new Bun.Glob("test/**/*.test.ts").scanSync(tree)]
    .filter((file) => RUN.match(file) && !LEFT_OUT.match(file))
    .sort();
  const complaints = complaintsOf(
    [],
    DIFFERENCES.filter(({ file }) => !files.includes(file)),
    changelog,
  );
  const words = process.argv.slice(2);
  const chosen = files.filter(
    (file) => words.length === 0 || words.some((word) => file.includes(word)),
  );
  for (const file of chosen) complaints.push(...(await check(file, changelog)));
  for (const complaint of complaints) console.log(complaint);
  console.log(
    `${release.version}: ${chosen.length} files, ${DIFFERENCES.length} accepted differences, ${complaints.length} faults`,
  );
  process.exitCode = complaints.length === 0 && chosen.length > 0 ? 0 : 1;
} finally {
  clean();
}

// Opens the data directory that a command is given, and says what the path is if it is something else.

import { statSync } from "node:fs";
import { attempt, NodeFiles } from "../../adapters/io/mod.ts";
import { FatalError } from "../../base/lib/fatal.ts";
import { FileError, type Files, isOfNode, PlainFiles } from "../../engine/log/mod.ts";

const LOOKS_MAX = 4;
const LOOK_PAUSE_MS = 150;

/**
 * The files of a node's data directory. Throws `FatalError` or `FileError` if the path is none.
 * @param act The command's verb for the error message, such as `inspect`.
 */
export function dataDirectory(path: string, act: string): Files {
  const refusal = (why: string): FatalError =>
    new FatalError("data_unusable", `Cannot ${act} ${path}: ${why}`);
  if (attempt(`list ${path}`, () => statSync(path)).isFile())
    throw refusal(
      "it is a file, not a data directory (ENOTDIR). If it is a backup, ayder verify checks it, and ayder restore makes a directory of it",
    );
  const files = PlainFiles.of(new NodeFiles(path));
  if (!isOfNode(files)) throw refusal("it is not the data directory of a node");
  return files;
}

/** Repeats a check that finds problems or misses a file, because a running node may have changed the files meanwhile. */
export async function confirmed<Report extends { readonly problems: readonly string[] }>(
  check: () => Report,
): Promise<Report> {
  for (let look = 1; ; look++) {
    try {
      const report = check();
      if (report.problems.length === 0 || look === LOOKS_MAX) return report;
    } catch (error) {
      const isGone = error instanceof FileError && error.kind === "not_found";
      if (!isGone || look === LOOKS_MAX) throw error;
    }
    await Bun.sleep(LOOK_PAUSE_MS);
  }
}

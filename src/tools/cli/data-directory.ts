// Opens the data directory that a command is given, and says what the path is if it is something else.

import { statSync } from "node:fs";
import { attempt, NodeFiles } from "../../adapters/io/mod.ts";
import { FatalError } from "../../base/lib/fatal.ts";
import { type Files, isOfNode, PlainFiles } from "../../engine/log/mod.ts";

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

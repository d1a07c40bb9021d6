// Checks the client library for the runtimes of its users, and emits its type declarations.
//
// The library imports the types of replies from the server, so tsc also reads and emits files of the server. A declaration
// that names such a type is marked `@internal`, and tsc leaves it out.

import { join, resolve } from "node:path";
import { $ } from "bun";

const ROOT = join(import.meta.dir, "..");
/** The layers that need Bun, and so have errors under the client's options. `npm run types` checks them. */
const OF_NODE = /^src\/(?!client\/|base\/model\/errors\.ts)/;

/** Runs tsc with a configuration of this folder. Throws if the library has an error. */
export async function emitDeclarations(config: string, out: string): Promise<void> {
  const tsc = join(ROOT, "node_modules/.bin/tsc");
  const { exitCode, stdout, stderr } =
    await $`${tsc} -p ${join(import.meta.dir, config)} --outDir ${resolve(out)} --pretty false`
      .cwd(ROOT)
      .nothrow()
      .quiet();
  const errors = stdout.toString().match(/^\S.*(?:\n .*)*/gm) ?? [];
  const own = errors.filter((error) => !OF_NODE.test(error));
  if (own.length > 0 || (exitCode !== 0 && errors.length === 0))
    throw new Error(`The check of ${config} has failed:\n${own.join("\n")}${stderr}`);
}

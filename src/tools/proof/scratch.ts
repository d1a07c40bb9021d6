// Temporary directories that only this user can read.

import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

const DIRECTORY_MODE = 0o700;

/** A directory that is deleted when it is no longer needed. */
export interface Scratch extends Disposable {
  readonly path: string;
  /** Creates a subdirectory of the temporary directory and returns its path. */
  readonly directory: (name: string) => string;
}

/**
 * Creates a temporary directory with a random name.
 * @param options.isKept Keep the directory for a later inspection.
 */
export function makeScratch(purpose: string, options: { readonly isKept?: boolean } = {}): Scratch {
  // `mkdtemp` creates the directory with mode 0700, independent of the umask.
  const path = mkdtempSync(join(tmpdir(), `ayder-${purpose}-`));
  const remove = (): void => rmSync(path, { recursive: true, force: true });
  const isKept = options.isKept === true;
  // Also delete the temporary directory if the process exits before `dispose` is called.
  if (!isKept) process.on("exit", remove);
  return {
    path,
    directory: (name) => {
      const inner = join(path, name);
      mkdirSync(inner, { recursive: true, mode: DIRECTORY_MODE });
      return inner;
    },
    [Symbol.dispose]: () => {
      if (isKept) return;
      process.off("exit", remove);
      remove();
    },
  };
}

// Installs the outside packages that nightly tests use, once, into the user's cache.

import { mkdirSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { isAvailable } from "./available.ts";

const { XDG_CACHE_HOME = join(homedir(), ".cache"), AYDER_PYTHON = "" } = process.env;

/** The Python of the tests. */
export const python = AYDER_PYTHON;

async function installed(name: string, program: string, words: string): Promise<string> {
  const cwd = join(XDG_CACHE_HOME, "ayder", name);
  const stamp = Bun.file(join(cwd, "installed"));
  if ((await stamp.text().catch(() => "")) === words) return cwd;
  mkdirSync(cwd, { recursive: true });
  const isDone =
    Bun.which(program) !== null &&
    (await Bun.spawn([program, ...words.split(/\s+/)], { cwd, stdout: "ignore" }).exited) === 0;
  if (!isAvailable(`the packages of ${name}`, isDone)) return "";
  await Bun.write(join(cwd, "installed"), words);
  return cwd;
}

/** A folder with these packages in its `node_modules`; empty if they cannot be installed. */
export const fromNpm = (name: string, packages: string): Promise<string> =>
  installed(
    `${name}-npm`,
    "npm",
    `install --prefix . -E --prefer-offline --ignore-scripts --no-audit --no-fund --legacy-peer-deps ${packages}`,
  );

/** A folder for `PYTHONPATH`; empty if the packages cannot be installed. */
export async function fromPip(name: string, packages: string): Promise<string> {
  if (!isAvailable("AYDER_PYTHON", Bun.which(python) !== null)) return "";
  const version = `${Bun.spawnSync([python, "-V"]).stdout}`.trim().replace(" ", "-");
  return installed(
    `${name}-${version}`,
    python,
    `-m pip install -q --no-compile --upgrade --target . ${packages}`,
  );
}

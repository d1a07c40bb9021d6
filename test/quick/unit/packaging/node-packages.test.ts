// Tests the list of the packages that `npm start` installs.

import { expect, test } from "bun:test";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { NODE_PACKAGES } from "../../../../packaging/node-packages.ts";

const SOURCES = join(import.meta.dir, "../../../../src");
/** An import statement or a call of `import()`, and the name of its package. */
const IMPORT =
  /(?:^import |^(?:import|export|\}) .*?from |\bimport\()"((?:@[\w-]+\/)?\w[\w.-]*)["/]/gm;

test("npm start installs exactly the packages that src imports", () => {
  const names = [...new Bun.Glob("**/*.{ts,tsx}").scanSync({ cwd: SOURCES, absolute: true })]
    .flatMap((path) => [...readFileSync(path, "utf8").matchAll(IMPORT)])
    .map(([, name]) => name)
    .filter((name) => name !== "bun");

  expect([...new Set(names)].sort()).toEqual([...NODE_PACKAGES]);
});

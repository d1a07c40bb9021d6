// Installs only the packages that a node needs to run from its sources. `setup.sh` runs this before any package exists.
//
// The node's libraries are `devDependencies`, because the npm package bundles them, and Bun cannot install a part of those.
// So Bun gets a shorter package.json in a temporary folder, with a copy of bun.lock and a link to the clone's node_modules.

import { cpSync, existsSync, mkdirSync, mkdtempSync, rmSync, symlinkSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import packageFile from "../package.json" with { type: "json" };

const ROOT = join(import.meta.dir, "..");

/** The packages that `src` imports. */
export const NODE_PACKAGES: readonly (keyof typeof packageFile.devDependencies)[] = [
  "@bufbuild/protobuf",
  "@elysiajs/swagger",
  "@peculiar/x509",
  "@valibot/to-json-schema",
  "aws4fetch",
  "croner",
  "elysia",
  "hyparquet-writer",
  "jose",
  "lru-cache",
  "papaparse",
  "preact",
  "prom-client",
  "re2js",
  "reflect-metadata",
  "swagger-ui-dist",
  "uplot",
  "valibot",
];

/** Installs them in the versions of bun.lock, and returns Bun's exit status. */
async function install(folder: string): Promise<number> {
  const { name, dependencies, devDependencies, overrides, trustedDependencies } = packageFile;
  const manifest = {
    name,
    dependencies,
    devDependencies: Object.fromEntries(NODE_PACKAGES.map((one) => [one, devDependencies[one]])),
    // If the overrides differ from those of bun.lock, Bun asks the registry again.
    overrides: { ...overrides, typescript: devDependencies.typescript },
    trustedDependencies,
  };
  await Bun.write(join(folder, "package.json"), JSON.stringify(manifest));
  for (const file of ["bun.lock", "bunfig.toml", ".npmrc"])
    if (existsSync(join(ROOT, file))) cpSync(join(ROOT, file), join(folder, file));
  mkdirSync(join(ROOT, "node_modules"), { recursive: true });
  symlinkSync(join(ROOT, "node_modules"), join(folder, "node_modules"));
  // `--frozen-lockfile` would refuse the shorter list. Without it, Bun still keeps the locked versions and checksums.
  const command = [process.execPath, "install", "--no-save", "--ignore-scripts", "--silent"];
  return Bun.spawn(command, { cwd: folder }).exited;
}

if (import.meta.main) {
  const folder = mkdtempSync(join(tmpdir(), "ayder-setup-"));
  try {
    process.exitCode = await install(folder);
  } finally {
    rmSync(folder, { recursive: true, force: true });
  }
}

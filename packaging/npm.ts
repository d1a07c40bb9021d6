// Builds the files of the npm package in `dist/npm`: the bundled program, its workers and the `ayder` command.
// The client library goes into `dist/client`, and `ayder/testing` into `dist/testing`.
// npm runs this as the script `prepare`: for `npm pack`, and when it installs from a git URL.

import { chmod, copyFile, rm } from "node:fs/promises";
import { join } from "node:path";
import { bundleOptions } from "../build.ts";
import { buildClient } from "./client.ts";
import { buildTesting } from "./testing.ts";
import { programComponents, writeThirdParty } from "./third-party.ts";

const ROOT = join(import.meta.dir, "..");

/**
 * Points the bundle at the files beside it: its workers, since only a compiled executable finds `x.js` under the name `x.ts`,
 * and the C libraries in `dist`.
 */
function relocate(build: Bun.PluginBuilder): void {
  build.onLoad(
    { filter: /\/src\/.*\/(worker-client|thread-link|worker-bucket|load-library)\.ts$/ },
    async ({ path }) => ({
      loader: "ts",
      contents: (await Bun.file(path).text())
        .replace(/(new URL\("\.\/[\w-]+)\.ts"/, '$1.js"')
        .replace("`../../../dist/", "`../"),
    }),
  );
}

/** Replaces the folders of the package in `dist`. */
export async function buildPackage(dist: string): Promise<void> {
  const out = join(dist, "npm");
  await rm(out, { recursive: true, force: true });
  await Bun.build({
    ...(await bundleOptions(join(ROOT, "src/main.ts"), "npm")),
    target: "bun",
    outdir: out,
    plugins: [{ name: "relocate", setup: relocate }],
  });
  await copyFile(join(import.meta.dir, "launcher.sh"), join(out, "ayder"));
  await chmod(join(out, "ayder"), 0o755);
  await writeThirdParty(out, "ayder", await programComponents());
  await buildClient(join(dist, "client"));
  await buildTesting(join(dist, "testing"));
}

if (import.meta.main) await buildPackage(join(ROOT, "dist"));

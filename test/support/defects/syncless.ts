// Builds Ayder without any fsync, to prove that the tests for lost writes detect the missing syncs.

import { join } from "node:path";
import { temporaryDirectory } from "../disk/real-disk.ts";

const ROOT = join(import.meta.dir, "../../..");

/** Per source file: the code of each fsync call, and the code that replaces it in the build without syncs. */
const CUTS: Readonly<Record<string, readonly (readonly [string, string])[]>> = {
  "ffi-uring.ts": [["fsync: 3", "fsync: 0"]],
  "platform.ts": [["sync: fsyncSync, syncData: fdatasyncSync", "sync() {}, syncData() {}"]],
};

/** Bundles the program without syncs. @throws Error if a source file no longer contains the expected sync. */
export async function syncless(): Promise<
  { readonly command: readonly string[] } & AsyncDisposable
> {
  const { path, clean } = temporaryDirectory();
  const built = await Bun.build({
    entrypoints: [join(ROOT, "src/main.ts"), join(ROOT, "src/adapters/io/disk-worker.ts")],
    outdir: path,
    naming: { entry: "[name].[ext]" },
    target: "bun",
    // The bundle has no package.json from which it could read its version.
    define: { AYDER_VERSION: '"syncless"' },
    plugins: [{ name: "without-syncs", setup: cut }],
  });
  // Ayder loads its disk worker by the name of the source file, so add a stub of that name that imports the bundle.
  await Bun.write(join(path, "disk-worker.ts"), 'import "./disk-worker.js";');
  if (!built.success) throw new Error(built.logs.join("\n"));
  return {
    command: [process.execPath, join(path, "main.js")],
    [Symbol.asyncDispose]: async () => clean(),
  };
}

function cut(build: Bun.PluginBuilder): void {
  for (const [name, places] of Object.entries(CUTS)) {
    build.onLoad({ filter: new RegExp(`/src/adapters/io/${name}$`) }, async ({ path }) => {
      let contents = await Bun.file(path).text();
      for (const [what, instead] of places) {
        if (!contents.includes(what)) throw new Error(`${name} has no ${what}`);
        contents = contents.replaceAll(what, instead);
      }
      return { contents, loader: "ts" };
    });
  }
}

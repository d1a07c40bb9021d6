// Packs an npm package for the registry. Its `package.json` gets the repository's address, which the sources do not contain,
// and loses what only a clone can use.

import { mkdtemp, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { $ } from "bun";

const CLONE_FIELDS = ["scripts", "devDependencies", "overrides"];

/** Packs the package in `folder` into the directory `out`. Returns the path of the tarball. */
export async function packForRegistry(
  folder: string,
  out: string,
  repository: string | undefined,
): Promise<string> {
  const work = await mkdtemp(join(tmpdir(), "ayder-tarball-"));
  try {
    await $`npm pack --silent --ignore-scripts=false --pack-destination ${work}`
      .cwd(folder)
      .quiet();
    await $`tar -xzf *.tgz`.cwd(work);
    const file = Bun.file(join(work, "package/package.json"));
    const manifest = await file.json();
    for (const field of CLONE_FIELDS) delete manifest[field];
    if (repository !== undefined) {
      manifest.repository = { type: "git", url: `git+${repository}.git` };
      manifest.homepage = repository;
    }
    await Bun.write(file, `${JSON.stringify(manifest, null, 2)}\n`);
    const name = await $`npm pack --silent ./package --pack-destination ${out}`.cwd(work).text();
    return join(out, name.trim());
  } finally {
    await rm(work, { recursive: true, force: true });
  }
}

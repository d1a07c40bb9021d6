// Builds a library as CommonJS, with an ES module that re-exports it. Both forms then have the same classes.

import { appendFile } from "node:fs/promises";
import { join } from "node:path";

/** Writes the files `commonJs` and `esModule` into the folder `outdir`. */
export async function buildBothForms(
  config: Bun.BuildConfig,
  outdir: string,
  commonJs: string,
  esModule: string,
): Promise<void> {
  await Bun.build({ ...config, format: "cjs", banner: '"use strict";', outdir, naming: commonJs });
  const source = await Bun.file(config.entrypoints[0] ?? "").text();
  const names = new Bun.Transpiler({ loader: "ts" }).scan(source).exports.join(", ");
  // Node finds the names of CommonJS exports by patterns in the text, and knows none of Bun's.
  await appendFile(join(outdir, commonJs), `0 && (module.exports = { ${names} });\n`);
  await Bun.write(join(outdir, esModule), `export { ${names} } from "./${commonJs}";\n`);
}

// Builds `ayder/testing`. Its folder must lie beside those of the client library and of the `ayder` command.

import { rm } from "node:fs/promises";
import { join } from "node:path";
import { buildBothForms } from "./both-forms.ts";
import { emitDeclarations } from "./declarations.ts";

const ROOT = join(import.meta.dir, "..");
const ENTRY = join(ROOT, "src/client/testing/mod.ts");
/** The built client. A copy in this bundle would have an `AyderError` of its own. */
const CLIENT = "../client/client.cjs";

const withBuiltClient = async (file: string): Promise<string> =>
  (await Bun.file(file).text()).replace("../mod.ts", CLIENT);

/** Replaces the folder `out`. */
export async function buildTesting(out: string): Promise<void> {
  await rm(out, { recursive: true, force: true });
  const config: Bun.BuildConfig = {
    entrypoints: [ENTRY],
    files: { [ENTRY]: await withBuiltClient(ENTRY) },
    external: ["*.cjs"],
    target: "node",
    // Bun would insert the folder of the source, also for `__dirname`.
    define: { "import.meta.dirname": "module.path" },
  };
  await buildBothForms(config, out, "testing.cjs", "testing.js");

  const types = join(out, "types");
  await emitDeclarations("tsconfig.testing.json", types);
  const declarations = await withBuiltClient(join(types, "client/testing/mod.d.ts"));
  await rm(types, { recursive: true });
  // The reference supplies `AsyncDisposable` to projects whose `lib` lacks it.
  const reference = '/// <reference lib="esnext.disposable" />\n';
  await Bun.write(join(out, "testing.d.cts"), reference + declarations);
  await Bun.write(join(out, "testing.d.ts"), 'export * from "./testing.cjs";\n');
}

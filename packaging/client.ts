// Builds the client library with its type declarations. The folder is a package of its own, `ayder-client`, and also the
// export `ayder/client` of the npm package.
//
//   client.js    the library as one ES module, for browsers and bundlers
//   client.cjs   the library as CommonJS
//   node.js      what `import` loads on Node and Bun: a copy of client.cjs without imports, which a page can load too
//   worker.js    the command `ayder-worker`

import { chmod, copyFile, rm } from "node:fs/promises";
import { join } from "node:path";
import packageFile from "../package.json" with { type: "json" };
import { buildBothForms } from "./both-forms.ts";
import { emitDeclarations } from "./declarations.ts";
import { bundledComponents, writeThirdParty } from "./third-party.ts";

const ROOT = join(import.meta.dir, "..");
const BUNDLE: Bun.BuildConfig = {
  entrypoints: [join(ROOT, "src/client/mod.ts")],
  target: "browser",
};

const README = `# ayder-client

The client library of Ayder, for Node 20, Bun and browsers. It has no dependencies.

    import { Ayder } from "ayder-client";
    const ayder = new Ayder({ nodes: ["http://localhost:1109"], token: "dev" });
    await ayder.produce("orders", { item: "pen" });

Every node serves the manual at \`/docs/integrations/javascript\`.
`;

/** The declarations of both forms. The reference supplies `Error.cause` to projects whose `lib` is older than ES2022. */
const DECLARATIONS = `/// <reference lib="es2022.error" />
export * from "./types/client/mod.js";
`;

/** Makes both forms export the classes of the one that is loaded first, so that `instanceof` holds across them. */
async function shareClasses(out: string): Promise<void> {
  const [commonJs, esModule] = [Bun.file(join(out, "client.cjs")), Bun.file(join(out, "node.js"))];
  const [code, names] = [await commonJs.text(), /\{.*\}/.exec(await esModule.text())?.[0]];
  const shared = `globalThis[Symbol.for("ayder/client ${Bun.hash(code).toString(36)}")]`;
  // Node takes the names of CommonJS exports from the last assignment, which must stay last.
  const body = code.replace(/^0 && /m, `module.exports = ${shared} ??= module.exports;\n$&`);
  await commonJs.write(body);
  await esModule.write(
    `const module = {};\n(() => {\n${body}})();\nexport const ${names} = module.exports;\n`,
  );
}

/** Replaces the folder `out` by the three forms of the library, and the command. This needs only Bun. */
export async function buildClientCode(out: string): Promise<void> {
  await rm(out, { recursive: true, force: true });
  await Bun.build({ ...BUNDLE, outdir: out, naming: "client.js" });
  await buildBothForms(BUNDLE, out, "client.cjs", "node.js");
  await shareClasses(out);
  await Bun.build({
    entrypoints: [join(ROOT, "src/client/command/main.ts")],
    target: "node",
    banner: "#!/usr/bin/env node",
    outdir: out,
    naming: "worker.js",
  });
  await chmod(join(out, "worker.js"), 0o755);
}

/** Writes `types/`, without the folder `base`: tsc copies these paths into the declarations of users' libraries. */
async function writeDeclarations(out: string): Promise<void> {
  const layers = join(out, "layers");
  await emitDeclarations("tsconfig.client.json", layers);
  const own = await Array.fromAsync(new Bun.Glob("client/**/*.d.ts").scan(layers));
  for (const file of [...own, "base/model/errors.d.ts"]) {
    const text = await Bun.file(join(layers, file)).text();
    if (/"(?:[./]+\/server\/|valibot")/.test(text))
      throw new Error(`${file} names a type of the server: mark that declaration as @internal`);
    await Bun.write(
      join(out, "types", file.replace(/^base\//, "")),
      text.replaceAll("../base/", "../"),
    );
  }
  await rm(layers, { recursive: true });
}

/** Replaces the folder `out` by the package. */
export async function buildClient(out: string): Promise<void> {
  await buildClientCode(out);
  await writeDeclarations(out);
  // An ES module can import the declarations of CommonJS, but not the other way round.
  await Bun.write(join(out, "types/package.json"), '{ "type": "commonjs" }\n');
  for (const file of ["client.d.ts", "client.d.cts", "node.d.ts"])
    await Bun.write(join(out, file), DECLARATIONS);
  const manifest = {
    name: "ayder-client",
    version: packageFile.version,
    description: "The client library of Ayder, for Node, Bun and browsers",
    license: packageFile.license,
    type: "module",
    bin: { "ayder-worker": "worker.js" },
    // For tools that do not read `exports`.
    main: "./client.cjs",
    module: "./client.js",
    types: "./client.d.cts",
    exports: { require: "./client.cjs", node: "./node.js", default: "./client.js" },
    sideEffects: false,
    engines: { node: ">=20" },
  };
  await Bun.write(join(out, "package.json"), `${JSON.stringify(manifest, null, 2)}\n`);
  await Bun.write(join(out, "README.md"), README);
  await copyFile(join(ROOT, "LICENSE"), join(out, "LICENSE"));
  const components = await bundledComponents(BUNDLE);
  await writeThirdParty(out, manifest.name, components);
}

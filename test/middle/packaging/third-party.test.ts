// The licences and the SBOM of the packages follow what the bundler reads.

import { expect, test } from "bun:test";
import { join } from "node:path";
import packageFile from "../../../package.json" with { type: "json" };
import {
  bundledComponents,
  executableComponents,
  NOTICES_FILE,
  SBOM_FILE,
  writeThirdParty,
} from "../../../packaging/third-party.ts";
import { testDirectory } from "../../support/disk/test-directory.ts";

/** The components of a program that imports one package with these files. */
async function componentsWith(manifest: object, files: Readonly<Record<string, string>>) {
  const path = testDirectory();
  const all = {
    "package.json": JSON.stringify({ name: "@some/lib", version: "1.2.3", ...manifest }),
    "index.js": "console.log(1);",
    ...files,
  };
  for (const [name, text] of Object.entries(all))
    await Bun.write(join(path, "node_modules/@some/lib", name), text);
  await Bun.write(join(path, "main.js"), 'import "@some/lib";');
  return await bundledComponents({ entrypoints: [join(path, "main.js")] });
}

test("the executables' files name the runtime and the packages of the node, workers and pages, but none of the tests", async () => {
  const path = testDirectory();

  await writeThirdParty(path, "ayder", await executableComponents());

  const sbom = await Bun.file(join(path, SBOM_FILE)).text();
  const notices = await Bun.file(join(path, NOTICES_FILE)).text();
  const versions = { ...packageFile.dependencies, ...packageFile.devDependencies };
  for (const name of [
    "bun",
    "elysia",
    "aws4fetch",
    "preact",
    "uplot",
    "swagger-ui-dist",
  ] as const) {
    expect(sbom).toContain(`"pkg:npm/${name}@${versions[name]}"`);
    expect(notices).toContain(`\n${name} ${versions[name]} (`);
  }
  for (const part of ["liburing", "duckdb", "re2", "boringssl", "react-dom"])
    expect(sbom).toContain(`"${part}"`);
  for (const text of [
    "SmartBear",
    "Jens Axboe",
    "Stichting DuckDB",
    "GNU LIBRARY GENERAL PUBLIC LICENSE",
  ])
    expect(notices).toContain(text);
  expect(sbom).not.toContain("kafkajs");
});

test("a package's licence and NOTICE are kept", async () => {
  const found = await componentsWith({ license: "MIT" }, { LICENSE: "terms", NOTICE: "credit" });

  expect(found).toMatchObject([{ purl: "pkg:npm/%40some/lib@1.2.3", texts: ["terms", "credit"] }]);
});

test.each([
  [{}, { LICENSE: "terms" }, "names no licence"],
  [{ license: "UNLICENSED" }, { LICENSE: "terms" }, "names no licence"],
  [{ license: "MIT" }, { NOTICE: "credit" }, "packaging/licenses/some-lib.txt"],
])("a package with %j and %j stops the build", async (manifest, files, message) => {
  await expect(componentsWith(manifest, files)).rejects.toThrow(message);
});

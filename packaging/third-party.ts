// Writes the licences of the code of others that a package contains, and its SBOM in CycloneDX 1.5. The npm packages among
// that code are those that the bundler reads. Neither file has a time or a random id, so a commit always gives the same bytes.
//
//   bun packaging/third-party.ts DIRECTORY     the two files for the executables

import { existsSync, readdirSync, readFileSync } from "node:fs";
import { basename, join, resolve } from "node:path";
import { bundleOptions, LIBURING } from "../build.ts";
import packageFile from "../package.json" with { type: "json" };

const ROOT = join(import.meta.dir, "..");
/** Licence texts that no installed package supplies. */
const TEXTS = join(import.meta.dir, "licenses");
/** Macros embed these pages as text, so the program's bundle does not list their inputs. */
const PAGES = [
  "server/console/page/console.tsx",
  "server/manual/page/docs.ts",
  "tools/sandbox/page/page.ts",
];
/** The folder and the name of the innermost package in a path. */
const PACKAGE = /^.*node_modules\/((?:@[^/]+\/)?[^/]+)/;

/** The names of the two files in every package. */
export const NOTICES_FILE = "THIRD-PARTY-NOTICES.txt";
export const SBOM_FILE = "sbom.cdx.json";

/** Code of others in a package. */
export interface Component {
  readonly name: string;
  readonly version: string;
  readonly purl: string;
  /** An SPDX expression. */
  readonly license: string;
  /** Licences and notices, as their authors wrote them. */
  readonly texts: readonly string[];
  /** The names of what its authors have bundled or linked into it. */
  readonly parts: readonly string[];
}

/** Writes both files into a directory. @param name The package that contains the components. */
export async function writeThirdParty(
  directory: string,
  name: string,
  components: readonly Component[],
): Promise<void> {
  await Bun.write(join(directory, NOTICES_FILE), noticesOf(name, components));
  const sbom = JSON.stringify(sbomOf(name, components), null, 2);
  await Bun.write(join(directory, SBOM_FILE), `${sbom}\n`);
}

/** What the executables contain. One that was built without liburing has less. */
export const executableComponents = async (): Promise<Component[]> => [
  bunComponent(),
  duckDbComponent(),
  ...(await programComponents()),
];

/** What the program contains besides its runtime and DuckDB: liburing, and the packages of the node, its workers and its pages. */
export async function programComponents(): Promise<Component[]> {
  const liburing: Component = {
    name: "liburing",
    version: LIBURING.version,
    purl: `pkg:generic/liburing@${LIBURING.version}?checksum=sha256:${LIBURING.sha256}`,
    license: "MIT",
    texts: [read(TEXTS, "liburing.txt")],
    parts: [],
  };
  const bundled = await bundledComponents(
    { ...(await bundleOptions(join(ROOT, "src/main.ts"), "npm")), target: "bun" },
    { entrypoints: PAGES.map((page) => join(ROOT, "src", page)), target: "browser" },
  );
  return [liburing, ...bundled];
}

/**
 * The npm packages that these builds read, sorted.
 * @throws Error if one of them names no licence, or has no licence text.
 */
export async function bundledComponents(...builds: Bun.BuildConfig[]): Promise<Component[]> {
  const inputs: string[] = [];
  for (const build of builds) {
    const { metafile } = await Bun.build({ ...build, metafile: true });
    if (metafile === undefined) throw new Error("The bundler does not list its inputs");
    inputs.push(...Object.keys(metafile.inputs).map((path) => resolve(path)));
  }
  // npm builds a git URL in a folder that may itself lie below a `node_modules`.
  const foreign = inputs.filter((path) => !path.startsWith(join(ROOT, "src/")));
  const byPurl = new Map<string, Component>();
  for (const [folder, files] of Map.groupBy(foreign.sort(), (path) => PACKAGE.exec(path)?.[0])) {
    if (folder === undefined || folder === ROOT) continue;
    const component = npmComponent(folder, files);
    byPurl.set(component.purl, component);
  }
  return [...byPurl.values()];
}

const read = (...path: string[]): string => readFileSync(join(...path), "utf8").trim();

/** Describes an installed package. @param inputs Its files that are bundled. */
function npmComponent(folder: string, inputs: readonly string[]): Component {
  const { name, version, license } = JSON.parse(read(folder, "package.json"));
  if (typeof license !== "string" || /^(UNLICENSED|SEE |$)/.test(license))
    throw new Error(`Cannot bundle ${name} ${version}: its package.json names no licence`);
  const own = readdirSync(folder)
    .filter((file) => /^(licen[cs]e|copying|copyright|notice)/i.test(file))
    .sort()
    .map((file) => join(folder, file));
  if (!own.some((path) => /^(licen|copying)/i.test(basename(path)))) {
    const supplied = `${name.replace("@", "").replace("/", "-")}.txt`;
    if (!existsSync(join(TEXTS, supplied)))
      throw new Error(
        `Cannot bundle ${name} ${version}: it has no licence text. Put it into packaging/licenses/${supplied}`,
      );
    own.push(join(TEXTS, supplied));
  }
  // A file that is a bundle itself, such as Swagger UI's, has the notices and the list of its inputs beside it.
  const bundles = inputs.filter((path) => existsSync(`${path}.LICENSE.txt`));
  const sources: string[] = bundles.flatMap((path) => JSON.parse(read(`${path}.map`)).sources);
  return {
    name,
    version,
    purl: `pkg:npm/${name.replace("@", "%40")}@${version}`,
    license,
    texts: [...own, ...bundles.map((path) => `${path}.LICENSE.txt`)].map((path) => read(path)),
    parts: [...new Set(sources.flatMap((path) => PACKAGE.exec(path)?.[1] ?? []))].sort(),
  };
}

/** The runtime. Its own statement lists what it links, and says how to link it with a changed JavaScriptCore. */
function bunComponent(): Component {
  const statement = read(ROOT, "node_modules/bun-types/docs/project/license.mdx");
  const linked = [...statement.matchAll(/^\|[^[|]*\[`?([^\]`]+)/gm)].map(([, name = ""]) => name);
  return {
    name: "bun",
    version: Bun.version,
    purl: `pkg:npm/bun@${Bun.version}`,
    license: "MIT AND LGPL-2.0-or-later AND LGPL-2.1-or-later",
    texts: [
      statement.replace(/^---.*?---\s*/s, "").replace(/ {2,}/g, " "),
      `This Bun links WebKit at commit ${process.versions["webkit"]}.
To run Ayder with a Bun that you have linked yourself, run \`bun src/main.ts\` in Ayder's sources, or \`bun main.js\` in the folder dist/npm of its npm package.`,
      read(TEXTS, "LGPL-2.0.txt"),
      read(TEXTS, "LGPL-2.1.txt"),
    ],
    parts: ["JavaScriptCore", ...linked],
  };
}

/** The SQL engine. Its npm package lacks the licences of the libraries in the folder `third_party` of its sources. */
function duckDbComponent(): Component {
  const bindings = npmComponent(join(ROOT, "node_modules/@duckdb/node-bindings"), []);
  const version = bindings.version.replace(/-r\.\d+$/, "");
  const parts = read(TEXTS, "duckdb-parts.txt");
  return {
    name: "duckdb",
    version,
    purl: `pkg:github/duckdb/duckdb@v${version}`,
    license: bindings.license,
    texts: [...bindings.texts, parts],
    parts: [...parts.matchAll(/^--- (\w+) ---$/gm)].map(([, name = ""]) => name),
  };
}

function noticesOf(owner: string, components: readonly Component[]): string {
  const title = `${owner} ${packageFile.version}`;
  if (components.length === 0) return `${title} contains no third-party code.\n`;
  const sections = components.map(({ name, version, license, texts, parts }) =>
    [
      `${name} ${version} (${license})`,
      ...(parts.length > 0 ? [`It contains: ${parts.join(", ")}`] : []),
      ...texts,
    ].join("\n\n"),
  );
  // Some packages only refer to the Apache License, which requires a copy.
  const all = [
    `${title} contains the following third-party code.`,
    ...sections,
    read(TEXTS, "Apache-2.0.txt"),
  ];
  return `${all.join(`\n\n${"=".repeat(80)}\n\n`)}\n`;
}

const sbomOf = (owner: string, components: readonly Component[]): object => ({
  bomFormat: "CycloneDX",
  specVersion: "1.5",
  version: 1,
  metadata: {
    component: {
      type: "application",
      name: owner,
      version: packageFile.version,
      licenses: [{ expression: packageFile.license }],
    },
  },
  components: components.map(({ name, version, purl, license, parts }) => ({
    type: "library",
    "bom-ref": purl,
    name,
    version,
    purl,
    licenses: [{ expression: license }],
    ...(parts.length > 0 && { components: parts.map((part) => ({ type: "library", name: part })) }),
  })),
});

if (import.meta.main)
  await writeThirdParty(process.argv[2] ?? ".", "ayder", await executableComponents());

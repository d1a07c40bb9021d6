// Puts the client of each language into a folder, for the applications below it: from the sources, from a release, or
// installed from its package.

import { existsSync, mkdirSync } from "node:fs";
import { join } from "node:path";
import { $ } from "bun";
import { buildClient, buildClientCode } from "../../../packaging/client.ts";
import { buildPython } from "../../../packaging/python.ts";

const ROOT = join(import.meta.dir, "../../..");
const PYTHON_PACKAGE = join(ROOT, "clients/python");
/** Release 0.6.0, the last one without `ayder-worker`. */
export const OLD_COMMIT = "adc903096808c690908e5e9b0a371e70edebf3f4";

/** A client, and the command that serves the tasks of the module `app` with it. */
export interface Installation {
  readonly folder: string;
  readonly command: readonly string[];
  readonly env?: Readonly<Record<string, string>>;
}

/** The ways to get the client of one language. The command of `old` takes no options. */
export interface Installers {
  sources(folder: string): Promise<Installation>;
  old(folder: string): Promise<Installation>;
  /** The client of a release that has `ayder-worker`. */
  released(folder: string, commit: string): Promise<Installation>;
  packaged(folder: string): Promise<Installation>;
}

async function unpack(commit: string, folder: string, ...paths: string[]): Promise<void> {
  mkdirSync(folder, { recursive: true });
  const archive = join(folder, "old.tar");
  await $`git -C ${ROOT} archive -o ${archive} ${commit} ${paths} && tar -xf ${archive} -C ${folder}`;
}

const packageIn = (folder: string): string => join(folder, "node_modules/ayder-client");
const writeManifest = (folder: string) =>
  Bun.write(join(packageIn(folder), "package.json"), '{"type":"module","exports":"./node.js"}');

/** The JavaScript client, on Node. */
export const ON_NODE: Installers = {
  async sources(folder) {
    await buildClientCode(packageIn(folder));
    await writeManifest(folder);
    return { folder, command: ["node", join(packageIn(folder), "worker.js"), "./app.mjs"] };
  },
  async old(folder) {
    await unpack(OLD_COMMIT, folder, "src/client", "src/base");
    const entrypoints = [join(folder, "src/client/client/mod.ts")];
    await Bun.build({ entrypoints, outdir: packageIn(folder), naming: "node.js" });
    await writeManifest(folder);
    const program = 'import("./app.mjs").then(({ tasks }) => tasks.work().done)';
    return { folder, command: ["node", "-e", program] };
  },
  async released(folder, commit) {
    await unpack(commit, folder, "src/client", "src/base");
    // Up to 0.9.0, the client lay one folder deeper.
    const nested = join(folder, "src/client/client");
    const sources = existsSync(nested) ? nested : join(folder, "src/client");
    for (const [naming, source] of [
      ["node.js", "mod.ts"],
      ["worker.js", "command/main.ts"],
    ] as const) {
      const entrypoints = [join(sources, source)];
      await Bun.build({ entrypoints, outdir: packageIn(folder), naming, target: "node" });
    }
    await writeManifest(folder);
    return { folder, command: ["node", join(packageIn(folder), "worker.js"), "./app.mjs"] };
  },
  async packaged(folder) {
    await buildClient(join(folder, "built"));
    await Bun.write(join(folder, "package.json"), "{}");
    const tarball = (await $`npm pack --silent ./built`.cwd(folder).text()).trim();
    await $`npm install --silent --offline --no-audit ./${tarball}`.cwd(folder);
    return { folder, command: [join(folder, "node_modules/.bin/ayder-worker"), "./app.mjs"] };
  },
};

/** The Python client. @param python An interpreter that has httptools and certifi. */
export const onPython = (python: string): Installers => ({
  async sources(folder) {
    const project = await Bun.file(join(PYTHON_PACKAGE, "pyproject.toml")).text();
    const [, module, name] = /^ayder-worker = "(.*):(.*)"$/m.exec(project) ?? [];
    const script = join(folder, "ayder-worker");
    await Bun.write(
      script,
      `import sys\nfrom ${module} import ${name}\nif __name__ == "__main__":\n    sys.exit(${name}())\n`,
    );
    const env = { PYTHONPATH: join(PYTHON_PACKAGE, "src") };
    return { folder, command: [python, script, "app"], env };
  },
  async old(folder) {
    await unpack(OLD_COMMIT, folder, "clients/python/src");
    const env = { PYTHONPATH: join(folder, "clients/python/src") };
    return { folder, command: [python, "-c", "import app; app.tasks.work().wait()"], env };
  },
  async released(folder, commit) {
    await unpack(commit, folder, "clients/python/src");
    const env = { PYTHONPATH: join(folder, "clients/python/src") };
    return { folder, command: [python, "-m", "ayder._command", "app"], env };
  },
  async packaged(folder) {
    await buildPython(folder);
    const wheels = [...new Bun.Glob("*.whl").scanSync({ cwd: folder, absolute: true })];
    await $`${python} -m venv ${folder}/venv`;
    await $`${folder}/venv/bin/pip install --quiet --constraint ${PYTHON_PACKAGE}/requirements-dev.txt ${wheels}`;
    return { folder, command: [join(folder, "venv/bin/ayder-worker"), "app"] };
  },
});

// Builds a Dockerfile with buildah, without an engine or a registry. Each base image has a stand-in made of this machine's
// programs. apt and apk do nothing in them, and the build reuses `node_modules` and the liburing of `dist`.

import { cpSync, existsSync, mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { homedir } from "node:os";
import { basename, dirname, join } from "node:path";
import { $ } from "bun";
import { packedDuckDb } from "../../../packaging/duckdb.ts";

const ROOT = join(import.meta.dir, "../../..");
const PROGRAMS = ["sh", "cat", "cp", "mv", "rm", "uname", "install", "setpriv", "useradd"];
/** `addgroup -S -g ID NAME` and `adduser -S -D -H -h HOME -u ID -G GROUP NAME` are BusyBox's forms. */
const SCRIPTS = {
  "apt-get": "",
  apk: "",
  addgroup: 'echo "$4:x:$3:" >>/etc/group',
  adduser: 'home=$5 id=$7; shift 9; echo "$1:x:$id:$id::$home:/sbin/nologin" >>/etc/passwd',
};

/** A built image. */
export interface Image {
  /** The folder with its files. */
  readonly root: string;
  readonly config: {
    readonly User: string;
    readonly Env: readonly string[];
    readonly Entrypoint: readonly string[];
    readonly StopSignal: string;
    readonly Healthcheck: { readonly Test: readonly string[] };
  };
}

/** Runs a command that must succeed, and returns its output. */
export async function run(...command: readonly string[]): Promise<string> {
  const { exitCode, stdout, stderr } = await $`${command}`.cwd(ROOT).nothrow().quiet();
  if (exitCode !== 0) throw new Error(`${command.join(" ")}: ${exitCode}\n${stdout}${stderr}`);
  return `${stdout}`.trim();
}

/** Builds an image. All its files, and buildah's, are in the directory `work`. */
export async function buildImage(dockerfile: string, work: string): Promise<Image> {
  const storage = ["--root", join(work, "storage"), "--runroot", join(work, "run")];
  const buildah = (...words: string[]) =>
    run("buildah", "--storage-driver=vfs", ...storage, ...words);
  const bases = readFileSync(join(ROOT, dockerfile), "utf8").matchAll(/^FROM (\S+)/gm);
  for (const [, base = ""] of bases) {
    const container = await buildah("from", "scratch");
    await fillBase(base, await buildah("mount", container));
    await buildah("config", "--env=PATH=/usr/local/bin:/usr/bin:/bin", container);
    await buildah("commit", "--rm", "--disable-compression", container, base);
  }
  // Bun's cache has the runtimes of other targets.
  const cache = join(homedir(), ".bun/install/cache");
  await buildah(
    ...["bud", "--isolation=chroot", "--pull-never", "--format=docker", "--disable-compression"],
    `--volume=${join(ROOT, "node_modules")}:/build/node_modules:ro`,
    ...(existsSync(cache) ? [`--volume=${cache}:/root/.bun/install/cache:ro`] : []),
    ...["--file", dockerfile, "--tag=ayder", "."],
  );
  const { Docker } = JSON.parse(await buildah("inspect", "--type=image", "ayder"));
  const root = await buildah("mount", await buildah("from", "--pull-never", "ayder"));
  return { root, config: Docker.config };
}

const CXX_LIBRARY = /\/\S+\/lib(stdc\+\+|gcc_s)\.so\S*/g;

/** Creates the files of the stand-in for the image `base` in the folder `root`. */
async function fillBase(base: string, root: string): Promise<void> {
  const copy = (from: string, to: string) => cpSync(from, join(root, to), { dereference: true });
  const write = (path: string, text: string, mode = 0o644) => {
    mkdirSync(dirname(join(root, path)), { recursive: true });
    writeFileSync(join(root, path), text, { mode });
  };
  const programs = PROGRAMS.map((name) => Bun.which(name) ?? name);
  for (const [i, path] of programs.entries()) copy(path, `bin/${PROGRAMS[i]}`);
  const libraries = (await run("ldd", process.execPath, ...programs)).match(/\/\S+(?= \(0x)/g);
  for (const path of new Set(libraries)) copy(path, path);
  for (const [name, text] of Object.entries(SCRIPTS))
    write(`bin/${name}`, `#!/bin/sh\n${text}\n`, 0o755);
  write("etc/passwd", "root:x:0:0:root:/root:/bin/sh\n");
  write("etc/group", "root:x:0:\n");
  write("etc/hosts", "");
  for (const folder of ["tmp", "proc", "dev"]) mkdirSync(join(root, folder));
  await run("chmod", "1777", join(root, "tmp"));

  if (base.startsWith("oven/bun:")) {
    if (!base.includes(`:${Bun.version}-`)) throw new Error(`${base} is not Bun ${Bun.version}`);
    copy(process.execPath, "usr/local/bin/bun");
    // The build has no network, so it must find musl's runtime and library in the caches.
    await run(process.execPath, "build.ts", "--target", `linux-${process.arch}-musl`);
    const packed = await packedDuckDb(`linux-${process.arch}-musl`);
    copy(packed, `build/dist/${basename(packed)}`);
    const liburing = `dist/liburing-${process.arch}.so`;
    if (existsSync(join(ROOT, liburing))) copy(join(ROOT, liburing), `build/${liburing}`);
  } else if (base.startsWith("alpine:")) {
    await run("sh", "test/support/musl/root.sh", process.arch, root);
  } else {
    // Debian's image has these for apt, which needs what DuckDB needs.
    for (const path of (await run("ldd", "/usr/bin/apt-get")).match(CXX_LIBRARY) ?? [])
      copy(path, path);
  }
}

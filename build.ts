// Compiles Ayder into one executable per target, with DuckDB, liburing and `src/adapters/io/crc32c.c` inside.
//
//   bun build.ts                          the host's target
//   bun build.ts --target linux-x64-musl  another one; may be given more than once
//   bun build.ts --all                    all of them
//
// The same commit and C compiler give the same bytes: `dist/SHA256SUMS` has their checksums.
// A machine that cannot build liburing still gets a working binary: it then writes through a worker thread.

import { existsSync } from "node:fs";
import { mkdir, mkdtemp, rename, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { $ } from "bun";
import { packedDuckDb } from "./packaging/duckdb.ts";

/** Processor architectures, by Bun's names, and the prefix of the tools that build C for them on this host. */
const TOOL_PREFIX = {
  x64: process.arch === "x64" ? "" : "x86_64-linux-gnu-",
  arm64: process.arch === "arm64" ? "" : "aarch64-linux-gnu-",
} as const;

type Architecture = keyof typeof TOOL_PREFIX;

/** The platforms for which an executable can be built. The musl binaries need `libstdc++` on the machine that runs them.
 * Those for macOS are development builds, without C libraries of ours. */
const TARGETS = {
  "linux-x64": { bun: "bun-linux-x64", architecture: "x64" },
  "linux-arm64": { bun: "bun-linux-arm64", architecture: "arm64" },
  "linux-x64-musl": { bun: "bun-linux-x64-musl", architecture: "x64" },
  "linux-arm64-musl": { bun: "bun-linux-arm64-musl", architecture: "arm64" },
  "darwin-x64": { bun: "bun-darwin-x64", architecture: "x64" },
  "darwin-arm64": { bun: "bun-darwin-arm64", architecture: "arm64" },
} as const satisfies Record<string, { bun: Bun.Build.CompileTarget; architecture: Architecture }>;

type TargetName = keyof typeof TARGETS;

/** The names of all build targets. */
export const TARGET_NAMES = Object.keys(TARGETS) as readonly TargetName[];

const isLinux = (target: TargetName): boolean => target.startsWith("linux");

const ROOT = import.meta.dir;
const DIST = join(ROOT, "dist");

/** The sources of liburing, as Debian 13 has them. After a change, delete `dist/liburing-*.so`: a build reuses those. */
export const LIBURING = {
  version: "2.9",
  sha256: "57e9b36e4ac1e46b8e0351dfb1694dc59638fc25e384b4ba36d87b800b16db1a",
} as const;

/**
 * The bundler's options that the executables and the npm package share.
 * @param entry The program; the workers that it starts are added here.
 * @param target What `ayder version --verbose` shows as the target.
 */
export async function bundleOptions(entry: string, target: TargetName | "npm") {
  const { version } = (await Bun.file(join(ROOT, "package.json")).json()) as { version: string };
  return {
    // A worker that is not listed here is not in the binary.
    entrypoints: [
      entry,
      join(ROOT, "src/adapters/io/disk-worker.ts"),
      join(ROOT, "src/server/http/threads/http-worker.ts"),
      join(ROOT, "src/adapters/s3/bucket-worker.ts"),
    ],
    // Output names have no folders: in the binary every module's `import.meta.url` is at the root, so `new
    // URL("./disk-worker.ts", import.meta.url)` would miss a worker in a folder. Worker file names must be unique.
    naming: { entry: "[name].[ext]" },
    // The workers share their modules with the program, instead of each having a copy.
    splitting: true,
    minify: true,
    // Bytecode alone would mean CommonJS, which has no top-level await.
    format: "esm",
    define: {
      "process.env.NODE_ENV": '"production"',
      AYDER_VERSION: JSON.stringify(version),
      AYDER_COMMIT: JSON.stringify(await commit()),
      AYDER_TARGET: JSON.stringify(target),
    },
  } satisfies Bun.BuildConfig;
}

/**
 * Compiles one executable.
 * @param options.entry The program.
 * @param options.library The liburing to embed, or undefined for none.
 * @throws AggregateError with Bun's messages when a source does not compile.
 */
export async function compile(options: {
  readonly entry: string;
  readonly target: TargetName;
  readonly library: string | undefined;
  readonly outfile: string;
}): Promise<void> {
  const { entry, target, library, outfile } = options;
  const crc32cPath = isLinux(target) ? await buildCrc32c(TARGETS[target].architecture) : undefined;
  const paths = { liburingPath: library, crc32cPath, duckDbPath: await packedDuckDb(target) };
  await Bun.build({
    ...(await bundleOptions(entry, target)),
    bytecode: true,
    compile: {
      target: TARGETS[target].bun,
      outfile,
      // The server must not load a `.env` or `bunfig.toml` from its working directory.
      autoloadDotenv: false,
      autoloadBunfig: false,
    },
    plugins: [{ name: "embed-libraries", setup: (build) => embed(build, paths) }],
  });
}

/** Replaces `src/adapters/io/embedded.ts` with a module that embeds the built libraries. A run from source uses the original file. */
function embed(build: Bun.PluginBuilder, paths: Record<string, string | undefined>): void {
  const lines = Object.entries(paths).map(([name, path]) =>
    path === undefined
      ? `export const ${name} = undefined;`
      : `import ${name} from ${JSON.stringify(path)} with { type: "file" }; export { ${name} };`,
  );
  build.onLoad({ filter: /\/src\/adapters\/io\/embedded\.ts$/ }, () => ({
    loader: "ts",
    contents: lines.join("\n"),
  }));
}

/** Compiles `crc32c.c` into `dist/`, and returns the path. Undefined without a compiler: TypeScript then computes the checksums. */
async function buildCrc32c(architecture: Architecture): Promise<string | undefined> {
  const compiler = `${TOOL_PREFIX[architecture]}gcc`;
  if (process.platform !== "linux" || Bun.which(compiler) === null) return undefined;
  const out = join(DIST, `crc32c-${architecture}.so`);
  const processor = architecture === "x64" ? "-msse4.2" : "-march=armv8-a+crc";
  const flags = ["-O2", "-s", "-shared", "-fPIC", "-nostdlib", "-fno-stack-protector", processor];
  await mkdir(DIST, { recursive: true });
  await $`${compiler} ${flags} -o ${out}.${process.pid} ${join(ROOT, "src/adapters/io/crc32c.c")}`;
  await rename(`${out}.${process.pid}`, out);
  return out;
}

/** The short hash of the commit being built. A container build has no git checkout and passes it in `AYDER_COMMIT`. */
async function commit(): Promise<string> {
  const { AYDER_COMMIT: given } = process.env;
  if (given !== undefined && given !== "") return given;
  const git = await $`git -C ${ROOT} rev-parse --short=12 HEAD`.nothrow().quiet();
  return git.exitCode === 0 ? git.text().trim() : "unknown";
}

/**
 * Finds liburing for an architecture in `dist/`, or builds it there.
 * @returns Its path, or undefined when this machine cannot build it: the reason is printed.
 */
export async function findLiburing(architecture: Architecture): Promise<string | undefined> {
  const path = join(DIST, `liburing-${architecture}.so`);
  if (existsSync(path)) return path;
  const tools = ["apt-get", "make", "tar", `${TOOL_PREFIX[architecture]}gcc`];
  const missing = tools.filter((tool) => Bun.which(tool) === null);
  const without = "a binary without it writes through a worker thread";
  if (missing.length > 0) {
    console.log(
      `liburing ${architecture}: cannot build it without ${missing.join(", ")}: ${without}`,
    );
    return undefined;
  }
  try {
    await buildLiburing(architecture, path);
    console.log(`liburing ${architecture}: built ${path}`);
    return path;
  } catch (error) {
    console.log(`liburing ${architecture}: cannot build it: ${without}\n  ${describe(error)}`);
    return undefined;
  }
}

/** Summarizes the output of a failed command in one line. */
function describe(error: unknown): string {
  if (error instanceof $.ShellError)
    return (error.stderr.toString().trim() || error.message).slice(-500);
  return error instanceof Error ? error.message : String(error);
}

/** Builds liburing from its sources, because their `liburing-ffi` needs no libc: one file serves glibc and musl. */
async function buildLiburing(architecture: Architecture, out: string): Promise<void> {
  const prefix = TOOL_PREFIX[architecture];
  const work = await mkdtemp(join(tmpdir(), "liburing-"));
  try {
    const source = await fetchLiburing(work);
    await $`sh ./configure --cc=${prefix}gcc --cxx=${prefix}g++`.cwd(source).quiet();
    await $`make -C src ${"CFLAGS=-O2 -fPIC"}`.cwd(source).quiet();
    const built = [...new Bun.Glob("liburing-ffi.so.2.*").scanSync(join(source, "src"))][0];
    if (built === undefined) throw new Error("Cannot find liburing-ffi.so in the build");
    const stripped = join(work, "liburing.so");
    await $`${prefix}strip --strip-unneeded -o ${stripped} ${join(source, "src", built)}`.quiet();
    const needs = (await $`${prefix}readelf -d ${stripped}`.text()).includes("(NEEDED)");
    const undefinedNames = (await $`${prefix}nm -D --undefined-only ${stripped}`.text()).trim();
    if (needs || undefinedNames !== "") {
      throw new Error(`Cannot use ${built}: it depends on a libc ${undefinedNames}`);
    }
    await mkdir(DIST, { recursive: true });
    // Copy to a temporary name, then rename: a concurrent build must not see a half-written library.
    await $`cp ${stripped} ${out}.${process.pid}`.quiet();
    await rename(`${out}.${process.pid}`, out);
  } finally {
    await rm(work, { recursive: true, force: true });
  }
}

/** Downloads the sources from the Debian mirror that this machine uses, verifies and unpacks them; returns their folder. */
async function fetchLiburing(work: string): Promise<string> {
  const system = await Bun.file("/etc/os-release").text();
  const release = /^VERSION_CODENAME=(\w+)/m.exec(system)?.[1];
  // `--print-uris` touches neither the package lists nor the network.
  const addresses = await $`apt-get update --print-uris`.quiet().text();
  const mirror = new RegExp(`^'(.*)/dists/${release}/InRelease'`, "m").exec(addresses)?.[1];
  if (mirror === undefined) {
    throw new Error(`Cannot find a Debian mirror for ${release} in apt's sources`);
  }
  const url = `${mirror}/pool/main/libu/liburing/liburing_${LIBURING.version}.orig.tar.gz`;
  // apt's downloader follows this machine's proxy settings, and fails for another checksum.
  const download = ["-o", "APT::Sandbox::User=root", "download-file", url, join(work, "src.tgz")];
  await $`/usr/lib/apt/apt-helper ${download} SHA256:${LIBURING.sha256}`.quiet();
  await mkdir(join(work, "src"));
  await $`tar -xzf src.tgz -C src --strip-components=1`.cwd(work).quiet();
  return join(work, "src");
}

/** The target of the machine that builds. */
export function hostTarget(): TargetName {
  const musl = existsSync("/etc/alpine-release") ? "-musl" : "";
  const architecture = process.arch === "arm64" ? "arm64" : "x64";
  return process.platform === "darwin" ? `darwin-${architecture}` : `linux-${architecture}${musl}`;
}

/** Reads the build targets from the command line. */
function chosenTargets(): readonly TargetName[] {
  const { values } = parseArgs({
    options: {
      all: { type: "boolean", default: false },
      target: { type: "string", multiple: true, default: [] },
    },
  });
  if (values.all) return TARGET_NAMES;
  if (values.target.length === 0) return [hostTarget()];
  return values.target.map((name) => {
    const target = TARGET_NAMES.find((one) => one === name);
    if (target === undefined) {
      throw new Error(`Cannot build for ${name}: the targets are ${TARGET_NAMES.join(", ")}`);
    }
    return target;
  });
}

/** Writes the checksums of files in a directory to its `SHA256SUMS`, as `sha256sum --check` reads them. */
export async function writeChecksums(directory: string, names: readonly string[]): Promise<void> {
  const lines: string[] = [];
  for (const name of names) {
    const file = Bun.file(join(directory, name));
    const hasher = new Bun.CryptoHasher("sha256");
    for await (const bytes of file.stream()) hasher.update(bytes);
    lines.push(`${hasher.digest("hex")}  ${name}\n`);
  }
  await Bun.write(join(directory, "SHA256SUMS"), lines.join(""));
}

/** Compiles executables into `dist/`, and writes the checksums of all that are there. */
export async function build(targets: readonly TargetName[]): Promise<void> {
  for (const target of targets) {
    const started = performance.now();
    const library = isLinux(target) ? await findLiburing(TARGETS[target].architecture) : undefined;
    const outfile = join(DIST, `ayder-${target}`);
    await compile({ entry: join(ROOT, "src/main.ts"), target, library, outfile });
    const bytes = Bun.file(outfile).size;
    const seconds = ((performance.now() - started) / 1000).toFixed(1);
    console.log(
      `${target}: ${outfile}, ${(bytes / 1e6).toFixed(1)} MB, ${seconds} s, ` +
        `liburing ${library === undefined ? "absent" : "embedded"}`,
    );
  }
  const names = TARGET_NAMES.map((target) => `ayder-${target}`);
  await writeChecksums(
    DIST,
    names.filter((name) => existsSync(join(DIST, name))),
  );
}

if (import.meta.main) await build(chosenTargets());

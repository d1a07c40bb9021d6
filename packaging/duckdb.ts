// Compresses DuckDB's library for the executables. It comes from DuckDB's npm package for the target, as bun.lock pins it.

import { existsSync } from "node:fs";
import { copyFile, mkdtemp, rename, rm } from "node:fs/promises";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { $ } from "bun";
import packageFile from "../package.json" with { type: "json" };

const ROOT = join(import.meta.dir, "..");
/** After a change, update `licenses/duckdb-parts.txt` from the sources of that version. */
const VERSION = packageFile.dependencies["@duckdb/node-bindings"];
/** This level takes 2 seconds. Higher ones save few bytes for much more time. */
const LEVEL = 9;
/** A node holds one piece at a time in memory. */
const PIECE_BYTES = 2 << 20;

/** Finds the compressed library for a build target in `dist/`, or creates it there. Returns its path. */
export async function packedDuckDb(target: string): Promise<string> {
  const path = join(ROOT, `dist/duckdb-${VERSION}-${target}.pieces`);
  if (existsSync(path)) return path;
  const name = `@duckdb/node-bindings-${target}`;
  const work = await mkdtemp(join(tmpdir(), "duckdb-"));
  try {
    const manifest = Bun.file(join(ROOT, "node_modules", name, "package.json"));
    const isInstalled = (await manifest.exists()) && (await manifest.json()).version === VERSION;
    if (!isInstalled) await install(name, work);
    const file = target.startsWith("darwin") ? "libduckdb.dylib" : "libduckdb.so";
    const library = Bun.file(join(isInstalled ? ROOT : work, "node_modules", name, file));
    // A concurrent build must not see half of the file.
    const partial = `${path}.${process.pid}`;
    await Bun.write(partial, await piecesOf(await library.bytes()));
    await rename(partial, path);
    return path;
  } finally {
    await rm(work, { recursive: true, force: true });
  }
}

/** Compresses a library as `src/adapters/io/duckdb-library.ts` reads it. */
async function piecesOf(library: Uint8Array): Promise<Uint8Array> {
  const parts: Uint8Array[] = [];
  for (let at = 0; at < library.length; at += PIECE_BYTES) {
    const frame = await Bun.zstdCompress(library.subarray(at, at + PIECE_BYTES), { level: LEVEL });
    const length = Buffer.alloc(4);
    length.writeUInt32LE(frame.length);
    parts.push(length, frame);
  }
  return Buffer.concat(parts);
}

/** Installs a package of any platform into an empty folder. @throws Error if its checksum is not that of bun.lock. */
async function install(name: string, folder: string): Promise<void> {
  const manifest = { dependencies: { [name]: VERSION } };
  await Bun.write(join(folder, "package.json"), JSON.stringify(manifest));
  if (existsSync(join(ROOT, ".npmrc")))
    await copyFile(join(ROOT, ".npmrc"), join(folder, ".npmrc"));
  await $`${process.execPath} install --ignore-scripts --silent ${"--os=*"} ${"--cpu=*"} ${"--libc=*"}`.cwd(
    folder,
  );
  const checksumIn = async (place: string): Promise<string | undefined> =>
    new RegExp(`"${name}@.*"(sha512-.*)"`).exec(
      await Bun.file(join(place, "bun.lock")).text(),
    )?.[1];
  const pinned = await checksumIn(ROOT);
  if (pinned === undefined || pinned !== (await checksumIn(folder)))
    throw new Error(`Cannot use ${name} ${VERSION}: its checksum is not that of bun.lock`);
}

// Finds DuckDB's library for the query processes. A binary carries it compressed, and unpacks it into a file without a name,
// which the node holds open. A run from source or from the npm package uses the file of DuckDB's own package.
//
// The compressed form is a row of pieces, each of them:  length u32 | Zstandard frame

import { closeSync, constants, fdatasync, readFileSync, write } from "node:fs";
import { access, mkdir, open, rm } from "node:fs/promises";
import { createRequire } from "node:module";
import { join } from "node:path";
import { promisify } from "node:util";
import { duckDbPath } from "./embedded.ts";
import { loadLibc } from "./ffi-libc.ts";
import { errnoName } from "./file-errors.ts";
import { DIRECTORY_MODE } from "./files.ts";

/** No target's library is larger. */
const LIBRARY_BYTES_MAX = 112 << 20;
const LENGTH_BYTES = 4;

/** A library that other processes of this user can load while this one runs. */
export interface SharedLibrary {
  readonly path: string;
  /** The memory that its file takes. The kernel cannot drop it. */
  readonly pinnedBytes: number;
}

/** The bytes that a library may take on the disk, or else in memory. */
export interface Room {
  readonly diskBytes: number;
  readonly memoryBytes: number;
}

/**
 * Finds or unpacks the library, in background threads. Each call unpacks it again.
 * @param directory A folder on the data volume, which is removed at each start and stop.
 * @throws Error that says what to do.
 */
export async function findDuckDb(directory: string, room: Room): Promise<SharedLibrary> {
  if (duckDbPath === undefined) return { path: installedDuckDb(), pinnedBytes: 0 };
  try {
    if (room.diskBytes < LIBRARY_BYTES_MAX) throw new Error("it has too little free space");
    return await unpackToDisk(duckDbPath, directory);
  } catch (error) {
    if (room.memoryBytes >= LIBRARY_BYTES_MAX) return await unpackToMemory(duckDbPath);
    throw new Error(
      `Cannot unpack DuckDB into the data directory (${(error as Error).message}), and too little memory is free to hold it. Give the node ${LIBRARY_BYTES_MAX} bytes more of either, on a volume without noexec`,
    );
  }
}

function installedDuckDb(): string {
  const isLinux = process.platform === "linux";
  const isMusl = isLinux && readFileSync("/proc/self/maps", "latin1").includes("/ld-musl-");
  const parent = "@duckdb/node-bindings";
  const name = `${parent}-${process.platform}-${process.arch}${isMusl ? "-musl" : ""}`;
  try {
    // pnpm shows a package only to the one that depends on it.
    const from = createRequire(import.meta.url).resolve(`${parent}/package.json`);
    const manifest = createRequire(from).resolve(`${name}/package.json`);
    return join(manifest, "..", isLinux ? "libduckdb.so" : "libduckdb.dylib");
  } catch {
    throw new Error(`Package ${name} is missing. Install Ayder again, with optional dependencies`);
  }
}

/** Handles close their files when they are collected. */
const heldOpen: unknown[] = [];

async function unpackToDisk(packed: string, directory: string): Promise<SharedLibrary> {
  await mkdir(directory, { recursive: true, mode: DIRECTORY_MODE });
  const path = join(directory, "libduckdb");
  const file = await open(path, "w", 0o700);
  // macOS cannot open a file of another process, so there it keeps its name.
  const isNamed = process.platform !== "linux";
  try {
    // This fails on a volume that is mounted noexec.
    await access(path, constants.X_OK);
    if (!isNamed) await rm(path);
    await unpack(packed, file.fd);
  } catch (error) {
    await Promise.all([file.close(), rm(path, { force: true })]);
    throw error;
  }
  heldOpen.push(file);
  return { path: isNamed ? path : pathOf(file.fd), pinnedBytes: 0 };
}

async function unpackToMemory(packed: string): Promise<SharedLibrary> {
  const descriptor = loadLibc().createMemoryFile("libduckdb");
  if (descriptor < 0) throw new Error(`Cannot make a memory file: ${errnoName(-descriptor)}`);
  try {
    return { path: pathOf(descriptor), pinnedBytes: await unpack(packed, descriptor) };
  } catch (error) {
    closeSync(descriptor);
    throw error;
  }
}

const pathOf = (descriptor: number): string => `/proc/${process.pid}/fd/${descriptor}`;

/** Returns the number of bytes that it wrote. */
async function unpack(packed: string, descriptor: number): Promise<number> {
  const file = Bun.file(packed);
  let bytes = 0;
  for (let at = 0; at < file.size; ) {
    const start = at + LENGTH_BYTES;
    at = start + new DataView(await file.slice(at, start).arrayBuffer()).getUint32(0, true);
    const frame = await file.slice(start, at).arrayBuffer();
    const piece = await Bun.zstdDecompress(frame);
    for (let done = 0; done < piece.length; )
      done += (await promisify(write)(descriptor, piece, done)).bytesWritten;
    bytes += piece.length;
    // Left to the garbage collector, these would add up to 60 MB, which a small node does not have.
    for (const buffer of [frame, piece.buffer as ArrayBuffer]) buffer.transfer(0);
    // A sync of the log may have to wait for the unwritten pages of other files.
    await promisify(fdatasync)(descriptor);
  }
  return bytes;
}

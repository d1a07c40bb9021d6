// Finds a liburing to load: the copy embedded in the binary, the copy in the build output, or the system's library. Each of these
// may fail, above all in containers. That is not an error: a worker thread does the disk I/O instead.

import { closeSync, existsSync, readFileSync, unlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { liburingPath } from "./embedded.ts";
import { loadLibc } from "./ffi-libc.ts";
import { openUringLibrary, type UringLibrary } from "./ffi-uring.ts";
import { errnoName } from "./file-errors.ts";
import { writeFully } from "./files.ts";

/** The loaded liburing and where it came from, or why it could not be loaded. */
export type LiburingOutcome =
  | { readonly library: UringLibrary; readonly from: string }
  | { readonly library: undefined; readonly reason: string };

/**
 * Loads liburing in the first way that works.
 * @param directory The data directory, which briefly holds a copy of the library when memory files are forbidden.
 */
export function loadLiburing(directory: string): LiburingOutcome {
  const reasons: string[] = [];
  for (const [from, open] of ways(directory)) {
    try {
      return { library: open(), from };
    } catch (error) {
      reasons.push(`${from}: ${error instanceof Error ? error.message : String(error)}`);
    }
  }
  return { library: undefined, reason: reasons.join("; ") };
}

function ways(directory: string): [string, () => UringLibrary][] {
  const list: [string, () => UringLibrary][] = [];
  if (liburingPath !== undefined) {
    const embedded = liburingPath;
    list.push(
      // Loading from a memory file also works where the temporary directory is read-only or mounted noexec.
      ["embedded, through memory", () => openThroughMemory(embedded)],
      ["embedded, through the data directory", () => openThroughDirectory(embedded, directory)],
      ["embedded, through the temporary directory", () => openUringLibrary(embedded)],
    );
  }
  const built = fileURLToPath(new URL(`../../dist/liburing-${process.arch}.so`, import.meta.url));
  if (liburingPath === undefined && existsSync(built)) {
    list.push(["dist", () => openUringLibrary(built)]);
  }
  list.push(["system", openSystemLibrary]);
  return list;
}

function openSystemLibrary(): UringLibrary {
  const name = "liburing.so.2";
  // Where the system has no such library, Bun would run a file of that name from the working directory.
  if (existsSync(name)) throw new Error(`Cannot trust ${name} in the working directory`);
  return openUringLibrary(name);
}

function openThroughMemory(path: string): UringLibrary {
  const descriptor = loadLibc().createMemoryFile("liburing");
  if (descriptor < 0) throw new Error(`Cannot make a memory file: ${errnoName(-descriptor)}`);
  try {
    const bytes = readFileSync(path);
    writeFully(descriptor, bytes, 0, bytes.length, 0);
    return openUringLibrary(`/proc/self/fd/${descriptor}`);
  } finally {
    // The dynamic loader has mapped the library's file, which stays in memory after its descriptor is closed.
    closeSync(descriptor);
  }
}

function openThroughDirectory(path: string, directory: string): UringLibrary {
  const copy = join(directory, `.liburing-${process.pid}.so`);
  writeFileSync(copy, readFileSync(path), { mode: 0o500 });
  try {
    return openUringLibrary(copy);
  } finally {
    unlinkSync(copy);
  }
}

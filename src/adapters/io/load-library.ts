// Finds a C library to load: the copy embedded in the binary, the copy in the build output, or the system's liburing. Each of
// these may fail, above all in containers. That is not an error: TypeScript or a worker thread does the work instead.

import { closeSync, existsSync, readFileSync, unlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { fileURLToPath } from "node:url";
import { liburingPath } from "./embedded.ts";
import { loadLibc } from "./ffi-libc.ts";
import { openUringLibrary, type UringLibrary } from "./ffi-uring.ts";
import { errnoName } from "./file-errors.ts";
import { writeFully } from "./files.ts";

/** A loaded library and where it came from, or why it could not be loaded. */
export type Loaded<Library> =
  | { readonly library: Library; readonly from: string }
  | { readonly library: undefined; readonly reason: string };

type Way<Library> = readonly [from: string, load: () => Library];

/** A library that the build makes. */
interface Wanted<Library> {
  readonly name: string;
  readonly embedded: string | undefined;
  /** The data directory, which briefly holds a copy of the library when memory files are forbidden. */
  readonly directory: string;
  readonly open: (path: string) => Library;
}

/** Loads a library in the first way that works. */
export function firstLoaded<Library>(ways: readonly Way<Library>[]): Loaded<Library> {
  const reasons: string[] = [];
  for (const [from, load] of ways) {
    try {
      return { library: load(), from };
    } catch (error) {
      reasons.push(`${from}: ${error instanceof Error ? error.message : String(error)}`);
    }
  }
  return { library: undefined, reason: reasons.join("; ") || "it was not built" };
}

/** The ways to load the project's own build of a library. */
export function waysToLoad<Library>(wanted: Wanted<Library>): Way<Library>[] {
  const { name, embedded, open } = wanted;
  if (embedded !== undefined)
    return [
      // Loading from a memory file also works where the temporary directory is read-only or mounted noexec.
      ["embedded, through memory", () => openThroughMemory(wanted, embedded)],
      ["embedded, through the data directory", () => openThroughDirectory(wanted, embedded)],
      ["embedded, through the temporary directory", () => open(embedded)],
    ];
  const built = fileURLToPath(new URL(`../../../dist/${name}-${process.arch}.so`, import.meta.url));
  return existsSync(built) ? [["dist", () => open(built)]] : [];
}

/** Loads liburing. */
export const loadLiburing = (directory: string): Loaded<UringLibrary> =>
  firstLoaded([
    ...waysToLoad({ name: "liburing", embedded: liburingPath, directory, open: openUringLibrary }),
    ["system", openSystemLiburing],
  ]);

function openSystemLiburing(): UringLibrary {
  const name = "liburing.so.2";
  // Where the system has no such library, Bun would run a file of that name from the working directory.
  if (existsSync(name)) throw new Error(`Cannot trust ${name} in the working directory`);
  return openUringLibrary(name);
}

let memoryFiles = 0;

function openThroughMemory<Library>({ name, open }: Wanted<Library>, path: string): Library {
  const descriptor = loadLibc().createMemoryFile(name);
  if (descriptor < 0) throw new Error(`Cannot make a memory file: ${errnoName(-descriptor)}`);
  try {
    const bytes = readFileSync(path);
    writeFully(descriptor, bytes, 0, bytes.length, 0);
    // The dynamic loader knows libraries by their paths, and a descriptor's number is used again: each gets its own spelling.
    return open(`/proc/self/fd/${"./".repeat(memoryFiles++)}${descriptor}`);
  } finally {
    // The dynamic loader has mapped the library's file, which stays in memory after its descriptor is closed.
    closeSync(descriptor);
  }
}

function openThroughDirectory<Library>(wanted: Wanted<Library>, path: string): Library {
  const copy = join(wanted.directory, `.${wanted.name}-${process.pid}.so`);
  writeFileSync(copy, readFileSync(path), { mode: 0o500 });
  try {
    return wanted.open(copy);
  } finally {
    unlinkSync(copy);
  }
}

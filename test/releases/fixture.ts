// The form of a fixture: `data/NAME.tar.zst` has what a release has stored, and its answers in `expected.json`.

import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { basename, dirname, join } from "node:path";

const EXPECTED = "expected.json";
const SUFFIX = ".tar.zst";
/** This file of a data directory only reserves space, with random bytes. A start creates it again. */
const ROOM = "room";
const DATA = join(import.meta.dir, "data");
const CLOCK = join(import.meta.dir, "clock.ts");

/** Files by their paths. */
export type Files = ReadonlyMap<string, Uint8Array>;

/** The releases that have a fixture of this kind, such as `node`. */
export const versionsWith = (kind: string): string[] =>
  readdirSync(DATA)
    .filter((name) => name.startsWith(`${kind}-`))
    .map((name) => name.slice(kind.length + 1, -SUFFIX.length))
    .sort(Bun.semver.order);

const readFolder = (cwd: string): Files =>
  new Map(
    [...new Bun.Glob("**").scanSync(cwd)]
      .filter((path) => basename(path) !== ROOM)
      .sort()
      .map((path) => [path, readFileSync(join(cwd, path))]),
  );

export function writeFolder(folder: string, files: Files): void {
  for (const [path, bytes] of files) {
    mkdirSync(dirname(join(folder, path)), { recursive: true, mode: 0o700 });
    writeFileSync(join(folder, path), bytes);
  }
}

/** Stores the files of a folder with the answers, and with the time at which they were given. */
export async function saveFixture(name: string, folder: string, answers: object): Promise<void> {
  const expected = JSON.stringify({ madeMs: Date.now(), ...answers }, null, 1);
  const files = { [EXPECTED]: expected, ...Object.fromEntries(readFolder(folder)) };
  const tar = await new Bun.Archive(files).bytes();
  await Bun.write(join(DATA, name + SUFFIX), Bun.zstdCompressSync(tar, { level: 19 }));
}

export async function loadFixture(name: string) {
  const tar = Bun.zstdDecompressSync(readFileSync(join(DATA, name + SUFFIX)));
  const files = new Map<string, Uint8Array>();
  for (const [path, file] of await new Bun.Archive(tar).files())
    files.set(path, await file.bytes());
  const expected = JSON.parse(new TextDecoder().decode(files.get(EXPECTED)));
  const shiftMs = expected.madeMs - Date.now();
  return {
    expected,
    /** Add it to the wall clock to continue at the time of the fixture. */
    shiftMs,
    /** The settings with which a process does that. */
    clock: { BUN_OPTIONS: `--preload=${CLOCK}`, CLOCK_SHIFT_MS: `${shiftMs}` },
    file: (path: string) => files.get(path) as Uint8Array,
    folder: (folder: string): Files =>
      new Map(
        [...files]
          .filter(([path]) => path.startsWith(`${folder}/`))
          .map(([path, bytes]) => [path.slice(folder.length + 1), bytes]),
      ),
  };
}

// Reads and writes the small files `meta.json`, `manifest` and `state`. From format 7 each has a copy, and the newer intact
// one counts. A write makes the first file durable, then the copy, and only then returns. A copy that finds no room is
// removed: a missing copy is safe, but a stale one would count once the first file is damaged.

import { FileError, type Files, type ReadableFiles } from "../disk.ts";
import { SORTED_FORMAT } from "./files.ts";
import {
  decodeChecked,
  encodeChecked,
  MANIFEST_FILE,
  META_FILE,
  type Meta,
  readState,
  readWhole,
  STATE_FILE,
  STATE_SLOT_BYTES,
} from "./metadata.ts";

const SMALL_FILES = [META_FILE, MANIFEST_FILE, STATE_FILE];
const STATE_BYTES = 2 * STATE_SLOT_BYTES;
/** A missing copy is made only if this much stays free: it must not take the room that a deletion needs for its manifest. */
const SPARE_BYTES = 1 << 15;

/** The name of a small file's copy. */
export const copyOf = (name: string): string => `${name}.copy`;

/** Whether the name is that of a small file or of its copy. */
export const isSmallFile = (name: string): boolean =>
  SMALL_FILES.some((small) => name === small || name === copyOf(small));

/** Whether a small file or its copy exists, intact or not. */
export const hasSmallFile = (files: ReadableFiles, name: string): boolean =>
  files.size(name) !== undefined || files.size(copyOf(name)) !== undefined;

/** The content of one of the two files, if it can be used. */
interface Version {
  readonly bytes: Uint8Array;
  /** The counter of the newest slot of `state`; for the others, the number of writes since there is a copy. */
  readonly revision: number;
  readonly value: unknown;
}

function decode(name: string, bytes: Uint8Array | undefined): Version | undefined {
  if (bytes === undefined) return undefined;
  if (name === STATE_FILE) {
    const slot = readState(bytes);
    return slot && { bytes, revision: slot.counter, value: slot };
  }
  const checked = decodeChecked(bytes) as { readonly revision?: number } | null | undefined;
  if (checked === undefined) return undefined;
  const { revision = 0, ...value } = checked ?? {};
  return { bytes, revision, value };
}

/** Whether an older release has written both first files, as after a rollback by hand. Copies are then those of another past. */
function hasLeftovers(files: ReadableFiles): boolean {
  const isOld = (name: string): boolean => decode(name, readWhole(files, name))?.revision === 0;
  return files.size(copyOf(META_FILE)) !== undefined && isOld(META_FILE) && isOld(MANIFEST_FILE);
}

function versionsOf(
  files: ReadableFiles,
  name: string,
): Record<"first" | "copy" | "newest", Version | undefined> {
  const first = decode(name, readWhole(files, name));
  const copy = hasLeftovers(files) ? undefined : decode(name, readWhole(files, copyOf(name)));
  return { first, copy, newest: (copy?.revision ?? -1) > (first?.revision ?? -1) ? copy : first };
}

/** The content of `meta.json` or of the manifest, without its revision; undefined if neither file is intact. */
export const readChecked = (files: ReadableFiles, name: string): unknown =>
  versionsOf(files, name).newest?.value;

/** The newest intact slot of `state` and its copy; undefined if there is none. */
export const readNewestState = (files: ReadableFiles): ReturnType<typeof readState> =>
  versionsOf(files, STATE_FILE).newest?.value as ReturnType<typeof readState>;

/** The cluster that a small file or a copy names, if it is intact and counts. */
export function clusterOfSmall(files: ReadableFiles, name: string): string | undefined {
  const pair = SMALL_FILES.find((small) => name === copyOf(small)) ?? name;
  const value = versionsOf(files, pair)[pair === name ? "first" : "copy"]?.value;
  const content = pair === STATE_FILE ? (value as ReturnType<typeof readState>)?.state : value;
  return (content as Partial<Meta> | undefined)?.clusterId || undefined;
}

const keepsCopies = (files: ReadableFiles): boolean =>
  ((readChecked(files, META_FILE) as Meta | undefined)?.format ?? 0) >= SORTED_FORMAT;

/**
 * Replaces a file atomically: after a crash it has either the old or the new content. A small file's copy follows.
 * @param owned The small files that no other thread writes meanwhile. Only their missing copies are made.
 */
export function replaceFile(
  files: Files,
  name: string,
  bytes: Uint8Array,
  owned: readonly string[] = SMALL_FILES,
): void {
  if (SMALL_FILES.includes(name) && hasLeftovers(files)) removeCopies(files);
  const hasCopy = SMALL_FILES.includes(name) && files.size(copyOf(name)) !== undefined;
  const isKeptTwice = hasCopy || (SMALL_FILES.includes(name) && keepsCopies(files));
  const content = name === STATE_FILE ? bytes : revised(files, name, bytes, isKeptTwice);
  replaceOne(files, name, content);
  if (hasCopy) writeCopy(files, name, () => replaceOne(files, copyOf(name), content));
  if (SMALL_FILES.includes(name)) addCopies(files, owned);
}

/** Adds the next revision to checked JSON, if it has a copy or is the `meta.json` that brings the copies. */
function revised(files: Files, name: string, bytes: Uint8Array, isKeptTwice: boolean): Uint8Array {
  if (!isKeptTwice && name !== META_FILE) return bytes;
  const value = decode(name, bytes)?.value as Partial<Meta> | undefined;
  if (value === undefined || (!isKeptTwice && (value.format ?? 0) < SORTED_FORMAT)) return bytes;
  return encodeChecked({ ...value, revision: (versionsOf(files, name).newest?.revision ?? 0) + 1 });
}

/** Overwrites a part of a file in place and syncs it, and then does the same to the copy of `state`. */
export function writeSlot(files: Files, name: string, position: number, bytes: Uint8Array): void {
  const write = (target: string): void => {
    files.write(target, position, bytes);
    files.sync(target);
  };
  write(name);
  if (name !== STATE_FILE) return;
  if (files.size(copyOf(name)) === undefined) addCopies(files, [STATE_FILE]);
  else writeCopy(files, name, () => write(copyOf(name)));
}

function replaceOne(files: Files, name: string, bytes: Uint8Array): void {
  const temporary = `${name}.tmp`;
  for (;;)
    try {
      files.remove(temporary);
      files.create(temporary);
      files.write(temporary, 0, bytes);
      files.sync(temporary);
      files.rename(temporary, name);
      break;
    } catch (error) {
      // No file can be removed before a new manifest is written.
      const isFull = error instanceof FileError && error.kind === "no_space";
      if (!isFull || !files.releaseBallast("small file")) throw error;
    }
  files.syncDirectory();
}

/** Runs a write of the file `target`. Returns false if the disk is full. */
function fits(files: Files, target: string, write: () => void): boolean {
  try {
    write();
    return true;
  } catch (error) {
    if (!(error instanceof FileError && error.kind === "no_space")) throw error;
    files.remove(`${target}.tmp`);
    return false;
  }
}

/** Runs a write of a small file's copy, and removes the copy if the disk is full. */
function writeCopy(files: Files, name: string, write: () => void): void {
  if (fits(files, copyOf(name), write)) return;
  files.remove(copyOf(name));
  files.syncDirectory();
}

/** Makes the missing copies, as far as there is room. Returns their names. */
function addCopies(files: Files, names: readonly string[]): string[] {
  const lacking = names.filter((name) => files.size(copyOf(name)) === undefined);
  if (lacking.length === 0 || !keepsCopies(files)) return [];
  for (const name of lacking) {
    const bytes = versionsOf(files, name).first?.bytes;
    if (bytes !== undefined && files.freeBytes() >= SPARE_BYTES + 3 * bytes.length)
      writeCopy(files, name, () => replaceOne(files, copyOf(name), bytes));
  }
  return lacking.map(copyOf).filter((name) => files.size(name) !== undefined);
}

/** Removes the copies that an earlier log has left, before a directory begins anew. */
export function removeCopies(files: Files): void {
  // That of `meta.json` goes last, because it shows that the others are leftovers.
  for (const name of SMALL_FILES.map(copyOf).toReversed())
    if (files.size(name) !== undefined) files.remove(name);
}

/**
 * One sentence for each small file or copy that is damaged. What a crash or a full disk can leave is no damage: a copy
 * that is missing or behind, and one torn slot of `state`.
 */
export function damagedSmallFiles(files: ReadableFiles): string[] {
  return SMALL_FILES.flatMap((name) => {
    const { first, copy, newest } = versionsOf(files, name);
    const isCut = (version: Version): boolean =>
      name === STATE_FILE && version.bytes.length < STATE_BYTES;
    const problems: string[] = [];
    if (first === undefined) {
      const how = files.size(name) === undefined ? "missing" : "damaged";
      problems.push(`${name} is ${name === STATE_FILE ? "missing or damaged" : how}`);
    } else if (first !== newest) problems.push(`${name} is damaged, or older than its copy`);
    else if (copy !== undefined && isCut(first)) problems.push(`${name} is damaged`);
    if (
      copy === undefined
        ? files.size(copyOf(name)) !== undefined && !hasLeftovers(files)
        : isCut(copy)
    )
      problems.push(`${copyOf(name)} is damaged`);
    return problems;
  });
}

/**
 * Gives both files of each pair the content that counts, and calls `mended` with each name that it wrote. Works on a full
 * disk, where only the first file may remain. Leaves a pair alone if neither file is intact.
 */
export function mendSmallFiles(files: Files, mended?: (name: string) => void): void {
  if (hasLeftovers(files)) removeCopies(files);
  for (const name of SMALL_FILES) {
    const second = copyOf(name);
    if (files.size(second) === undefined) continue;
    const { first, copy, newest } = versionsOf(files, name);
    if (newest === undefined) continue;
    // A slot write must never have to make `state` longer.
    const bytes = new Uint8Array(name === STATE_FILE ? STATE_BYTES : newest.bytes.length);
    bytes.set(newest.bytes.subarray(0, bytes.length));
    const differs = (version: Version | undefined): boolean =>
      version === undefined || Buffer.compare(version.bytes, bytes) !== 0;
    if (differs(first)) {
      const isWritten = fits(files, name, () => replaceOne(files, name, bytes));
      if (!isWritten && copy?.revision === newest.revision) promote(files, name);
      mended?.(name);
    }
    if (files.size(second) !== undefined && differs(copy)) {
      writeCopy(files, name, () => replaceOne(files, second, bytes));
      mended?.(second);
    }
  }
  for (const name of addCopies(files, SMALL_FILES)) mended?.(name);
}

/** Puts a copy in the place of the first file, which needs no room. */
function promote(files: Files, name: string): void {
  files.rename(copyOf(name), name);
  files.syncDirectory();
}

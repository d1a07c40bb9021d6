// The storage of a simulated disk: file names, files and free space. Names are durable only after a sync of the directory. Before
// that, a crash keeps or loses each creation, rename and deletion. A later change of a name survives only if the earlier
// ones did.

import { assert } from "../../../src/base/lib/assert.ts";
import { FileError, type Files } from "../../../src/engine/log/disk.ts";
import type { Prng } from "../prng.ts";
import { SimFile, type Survival } from "./file.ts";

/** Thrown to simulate a power failure inside a file operation. Production code never catches it. */
export class SimCrash extends Error {
  override readonly name = "SimCrash";
}

/** Bugs that can be planted in the simulated disk, to prove that tests detect them. */
export interface PlantedBugs {
  /** Planted bug: an fsync of a file succeeds, but makes nothing durable. */
  ignoresSyncs: boolean;
  /** Planted bug: an fsync of the directory succeeds, but makes nothing durable. */
  ignoresDirectorySyncs: boolean;
  /** Planted bug: the disk does not detect that a buffer changes during a write, and writes a mix of old and new bytes. */
  ignoresBufferChanges: boolean;
}

/** An atomic change of directory entries: each file name is linked to a file or removed. */
type NameChange = ReadonlyMap<string, SimFile | undefined>;

const QUARANTINE = "quarantine/";

/** A data directory in memory that implements `Files` and simulates crashes. It outlives the `SimDisk` objects that use it. */
export class SimDirectory implements Files {
  /** What has reached the disk so far. */
  syncs = 0;
  writtenBytes = 0;
  onWrite: ((name: string) => void) | undefined;
  readonly sectorBytes: number;
  readonly planted: PlantedBugs = {
    ignoresSyncs: false,
    ignoresDirectorySyncs: false,
    ignoresBufferChanges: false,
  };
  /** Free space of the simulated disk in bytes. Growing files use it; truncated files release it, and deleted ones once they are closed. */
  freeBytesLimit: number;
  /** While true, appends to preallocated space fail too, as on a full copy-on-write file system. */
  refusesAppends = false;
  readonly #prng: Prng;
  #names = new Map<string, SimFile>();
  #durableNames = new Map<string, SimFile>();
  #changes: NameChange[] = [];
  readonly #handles = new Set<{ readonly file: SimFile }>();
  /** Files without a name that are still open. */
  readonly #orphans = new Set<SimFile>();
  #primitivesUntilCrash = Number.POSITIVE_INFINITY;
  #failsNextSync = false;
  #generation = 0;
  #ballastBytes = 0;

  constructor(prng: Prng, sectorBytes: number, freeBytesLimit: number) {
    this.#prng = prng;
    this.sectorBytes = sectorBytes;
    this.freeBytesLimit = freeBytesLimit;
  }

  /** A counter that increases at each simulated restart, so that a `SimDisk` from before a crash cannot be used afterwards. */
  get generation(): number {
    return this.#generation;
  }

  /** Returns the file with this name. @throws FileError `not_found`. */
  file(name: string): SimFile {
    const file = this.#names.get(name);
    if (file === undefined) throw new FileError("not_found", `Cannot find ${name}`);
    return file;
  }

  /** Keeps the space of a file in use until the returned function is called, or the process ends. */
  hold(file: SimFile): () => void {
    const handle = { file };
    this.#handles.add(handle);
    return () => {
      this.#handles.delete(handle);
      if (this.#orphans.delete(file)) this.#release(file);
    };
  }

  list(): string[] {
    return [...this.#names.keys()].filter((name) => !name.startsWith(QUARANTINE));
  }

  /** Copies the current content of all files to a new simulated directory, in which all of it is durable. */
  copy(freeBytesLimit: number): SimDirectory {
    const copy = new SimDirectory(
      this.#prng.fork(`copy ${this.#generation}`),
      this.sectorBytes,
      freeBytesLimit,
    );
    copy.#names = new Map([...this.#names].map(([name, file]) => [name, file.copy()]));
    copy.#durableNames = new Map(copy.#names);
    return copy;
  }

  /** Replaces a file with the file of the same name in the directory `from`, such as an old copy of this directory. */
  putBack(name: string, from: SimDirectory): void {
    this.#names.set(name, from.file(name).copy());
    this.#durableNames = new Map(this.#names);
    this.#changes = [];
  }

  /** Lets another program cut a file to `bytes`, or delete it. Both are durable at once. */
  mutilate(name: string, bytes: number | "deleted"): void {
    const file = this.file(name);
    if (bytes === "deleted") {
      this.#release(file);
      this.#change([[name, undefined]]);
      this.#durableNames.delete(name);
      return;
    }
    this.freeBytesLimit += file.size - bytes;
    file.truncate(bytes);
    file.sync();
  }

  /** The names in the quarantine folder, to which a node moves corrupt data. */
  quarantined(): string[] {
    const names = [...this.#names.keys()].filter((name) => name.startsWith(QUARANTINE));
    return names.map((name) => name.slice(QUARANTINE.length));
  }

  size(name: string): number | undefined {
    checkName(name);
    return this.#names.get(name)?.size;
  }

  read(name: string, position: number, into: Uint8Array): number {
    checkName(name);
    const file = this.file(name);
    if (!file.isReadable(position, into.length))
      throw new FileError("damaged", `Cannot read ${into.length} bytes at ${position} of ${name}`);
    return file.read(position, into, into.length);
  }

  create(name: string): void {
    checkName(name);
    if (this.#names.has(name)) throw new FileError("exists", `Cannot create ${name}: it is there`);
    this.#change([[name, new SimFile(this.sectorBytes)]]);
    this.#primitive();
  }

  write(name: string, position: number, bytes: Uint8Array): void {
    checkName(name);
    this.writeTo(this.file(name), name, position, bytes);
    this.#primitive();
  }

  allocate(name: string, bytes: number): boolean {
    if (bytes - this.file(name).size > this.freeBytesLimit) return false;
    this.write(name, 0, new Uint8Array(bytes));
    this.writtenBytes -= bytes;
    return true;
  }

  /** Writes to an open simulated file that may have been renamed or deleted. Writes as much as fits, then throws `no_space`. */
  writeTo(file: SimFile, name: string, position: number, bytes: Uint8Array): void {
    this.writtenBytes += bytes.length;
    this.onWrite?.(name);
    const growth = Math.max(0, position + bytes.length - file.size);
    const missing = Math.max(0, growth - this.freeBytesLimit);
    const before = file.size;
    const fitting = bytes.subarray(0, Math.max(0, bytes.length - missing));
    if (fitting.length > 0) file.write(position, fitting);
    this.freeBytesLimit -= Math.max(0, file.size - before);
    if (missing > 0) throw new FileError("no_space", `Cannot write ${bytes.length} to ${name}`);
  }

  truncate(name: string, bytes: number): void {
    checkName(name);
    const file = this.file(name);
    this.freeBytesLimit += file.size - bytes;
    file.truncate(bytes);
    this.#primitive();
  }

  sync(name: string): void {
    checkName(name);
    const file = this.file(name);
    this.#primitive();
    this.syncFile(file, name);
  }

  /** Syncs an open simulated file, which may have been renamed or deleted. */
  syncFile(file: SimFile, name: string): void {
    this.syncs += 1;
    if (this.#failsNextSync) {
      this.#failsNextSync = false;
      file.failSync(this.#prng);
      throw new FileError("io", `Cannot sync ${name}: EIO`);
    }
    if (!this.planted.ignoresSyncs) file.sync();
  }

  rename(from: string, to: string): void {
    checkName(from);
    checkName(to);
    const file = this.file(from);
    const replaced = this.#names.get(to);
    if (replaced !== undefined) this.#release(replaced);
    this.#change([
      [from, undefined],
      [to, file],
    ]);
    this.#primitive();
  }

  remove(name: string): void {
    checkName(name);
    const file = this.#names.get(name);
    if (file !== undefined) {
      this.#release(file);
      this.#change([[name, undefined]]);
    }
    this.#primitive();
  }

  quarantine(name: string, folder?: string): void {
    checkName(name);
    const file = this.file(name);
    const kept = QUARANTINE + (folder === undefined ? name : `${folder}/${name}`);
    let target = kept;
    for (let number = 1; this.#names.has(target); number += 1) {
      target = `${kept}.${number}`;
    }
    this.#change([
      [name, undefined],
      [target, file],
    ]);
    this.#primitive();
    this.#syncNames();
  }

  quarantinedBytes(folder?: string): number {
    return this.#quarantinedIn(folder).reduce((sum, name) => sum + this.file(name).size, 0);
  }

  dropQuarantined(folder: string): void {
    checkName(folder);
    for (const name of this.#quarantinedIn(folder)) {
      this.#release(this.file(name));
      this.#change([[name, undefined]]);
      this.#primitive();
    }
  }

  #quarantinedIn(folder: string | undefined): string[] {
    const prefix = folder === undefined ? QUARANTINE : `${QUARANTINE}${folder}/`;
    return [...this.#names.keys()].filter((name) => name.startsWith(prefix));
  }

  syncDirectory(): void {
    this.syncs += 1;
    this.#primitive();
    this.#syncNames();
  }

  keepBallast(bytes: number): number {
    if (this.#ballastBytes < bytes && this.freeBytesLimit >= 2 * bytes) {
      this.freeBytesLimit -= bytes - this.#ballastBytes;
      this.#ballastBytes = bytes;
    }
    return this.#ballastBytes;
  }

  /** Simulated files are overwritten in place, so there is no part for writes. */
  releaseBallast(): boolean {
    const bytes = this.#ballastBytes;
    this.freeBytesLimit += bytes;
    this.#ballastBytes = 0;
    return bytes > 0;
  }

  freeBytes(): number {
    return Math.max(0, this.freeBytesLimit);
  }

  /** Schedules a simulated power failure inside the `count`th modifying file operation from now, which then throws `SimCrash`. */
  crashAfterPrimitives(count: number): void {
    this.#primitivesUntilCrash = count;
  }

  /** Makes the next file sync fail. The simulated disk then loses some of the unsynced data. */
  failNextSync(): void {
    this.#failsNextSync = true;
  }

  /** Simulates a power failure. Afterwards the directory contains what a restarting node would find. */
  crash(): void {
    this.restart();
    const room = this.freeBytesLimit + this.#usedBytes();
    this.#names = this.#survivingNames(this.#survival());
    this.#durableNames = new Map(this.#names);
    for (const file of new Set(this.#names.values())) file.crash(this.#prng, this.#survival());
    this.freeBytesLimit = room - this.#usedBytes();
  }

  /** Simulates a crash of only the process. Unsynced data remains visible, but a later power failure can still lose it. */
  restart(): void {
    this.#primitivesUntilCrash = Number.POSITIVE_INFINITY;
    this.#failsNextSync = false;
    this.#generation += 1;
    this.#handles.clear();
    for (const file of this.#orphans) this.#release(file);
    this.#orphans.clear();
  }

  #release(file: SimFile): void {
    if (this.#handles.values().some((handle) => handle.file === file)) this.#orphans.add(file);
    else this.freeBytesLimit += file.size;
  }

  #usedBytes(): number {
    return [...this.#names.values()].reduce((sum, file) => sum + file.size, 0);
  }

  #survival(): Survival {
    const draw = this.#prng.below(4);
    if (draw === 0) return "all";
    return draw === 1 ? "none" : "some";
  }

  #survivingNames(survival: Survival): Map<string, SimFile> {
    const names = new Map(this.#durableNames);
    const lostNames = new Set<string>();
    for (const change of this.#changes) {
      const isPossible = [...change.keys()].every((name) => !lostNames.has(name));
      const isKept = survival === "all" || (survival === "some" && this.#prng.chance(0.5));
      if (isPossible && isKept) apply(names, change);
      else for (const name of change.keys()) lostNames.add(name);
    }
    this.#changes = [];
    return names;
  }

  #change(pairs: readonly (readonly [string, SimFile | undefined])[]): void {
    const change: NameChange = new Map(pairs);
    apply(this.#names, change);
    this.#changes.push(change);
  }

  #syncNames(): void {
    if (this.planted.ignoresDirectorySyncs) return;
    this.#changes = [];
    this.#durableNames = new Map(this.#names);
  }

  /** Marks a point at which the simulated power may fail: after a file change, which may or may not survive, or just before a sync. */
  #primitive(): void {
    this.#primitivesUntilCrash -= 1;
    if (this.#primitivesUntilCrash <= 0) throw new SimCrash("The power failed in a file primitive");
  }
}

function apply(names: Map<string, SimFile>, change: NameChange): void {
  for (const [name, file] of change) {
    if (file === undefined) names.delete(name);
    else names.set(name, file);
  }
}

function checkName(name: string): void {
  const isFlat = name !== "" && name !== "." && name !== ".." && !/[/\0]/.test(name);
  assert(isFlat, `A file name must be flat, not ${JSON.stringify(name)}`);
}

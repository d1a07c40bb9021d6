// The target directory of a restore. The work happens in a folder within it, which a node refuses and the next restore resumes:
//
//   ayder-restore.partial/data      the new data directory; its files move up at the end, `meta.json` and its copy last
//   ayder-restore.partial/objects   the objects that were downloaded, each after its checksum
//   ayder-restore.partial/moving    the names of the files that move up before `meta.json`

import {
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { readFile, writeFile } from "node:fs/promises";
import { join } from "node:path";
import { attempt, LOCK_NAME, lockDirectory, NodeFiles } from "../../adapters/io/mod.ts";
import { GENERATED_TOKEN_FILE } from "../../base/config/mod.ts";
import { crc32 } from "../../base/lib/codecs/checksum.ts";
import { FatalError } from "../../base/lib/fatal.ts";
import type { Bucket } from "../../engine/bucket/mod.ts";
import { copyOf, META_FILE, RESTORE_FOLDER } from "../../engine/log/mod.ts";

const MAKE_DIRECTORY = { recursive: true, mode: 0o700 } as const;
const REMOVE = { recursive: true, force: true } as const;
/** These do not count as content, and are never deleted. ext4 creates the first in the root of every file system. */
const KEPT_NAMES = ["lost+found", GENERATED_TOKEN_FILE];
/** With less free space the downloaded objects are given up, so that they never take the room of the data. */
const FREE_BYTES_MIN = 1 << 30;

/** A locked directory into which a restore writes. */
export class RestoreSite {
  /** The empty directory for the restored files. */
  readonly data: string;
  readonly #directory: string;
  readonly #work: string;
  readonly #objects: string;
  readonly #moving: string;
  readonly #top: NodeFiles;
  readonly #release: () => void;
  #isKeeping = true;

  /** Throws `FatalError` if the directory has anything but an interrupted restore, or if another process uses it. */
  constructor(directory: string) {
    this.#directory = directory;
    this.#work = join(directory, RESTORE_FOLDER);
    this.data = join(this.#work, "data");
    this.#objects = join(this.#work, "objects");
    this.#moving = join(this.#work, "moving");
    this.#top = new NodeFiles(directory);
    const names = attempt(`make ${directory}`, () => {
      mkdirSync(directory, MAKE_DIRECTORY);
      return readdirSync(directory);
    });
    const own = names.includes(RESTORE_FOLDER) ? [RESTORE_FOLDER, LOCK_NAME, ...this.#moved()] : [];
    if (names.some((name) => !KEPT_NAMES.includes(name) && !own.includes(name)))
      throw new FatalError("data_unusable", `Cannot restore into ${directory}: it is not empty`);
    attempt(`make ${this.#work}`, () => mkdirSync(this.#objects, MAKE_DIRECTORY));
    this.#release = lockDirectory(directory).release;
    attempt(`make ${this.data}`, () => {
      this.#dropData();
      mkdirSync(this.data, MAKE_DIRECTORY);
    });
  }

  /** The number of downloaded objects. */
  get objectCount(): number {
    return this.#isKeeping ? readdirSync(this.#objects).length : 0;
  }

  /** Wraps a bucket so that whole objects are downloaded once. Use it only for objects that are never replaced. */
  keeping(bucket: Bucket): Bucket {
    const get = async (key: string): Promise<Uint8Array> => {
      if (this.#isKeeping && this.#top.freeBytes() < FREE_BYTES_MIN) this.#dropObjects();
      const path = join(this.#objects, key.replaceAll("/", "_"));
      // No file is synced, so a kill or a power failure can leave a part of one.
      const kept = await readFile(path).catch(() => undefined);
      if (kept !== undefined && kept.length > 4) {
        const bytes = new Uint8Array(kept.buffer, kept.byteOffset + 4, kept.length - 4);
        if (kept.readUint32LE(0) === crc32(bytes)) return bytes;
      }
      const bytes = await bucket.get(key);
      const file = Buffer.concat([new Uint8Array(4), bytes]);
      file.writeUint32LE(crc32(bytes));
      // An object that cannot be kept only costs a second download.
      if (this.#isKeeping) await writeFile(path, file, { mode: 0o600 }).catch(() => undefined);
      return bytes;
    };
    return { ...bucket, get: (key, range) => (range ? bucket.get(key, range) : get(key)) };
  }

  /** Makes the restored files the content of the directory. */
  complete(): void {
    attempt(`complete ${this.#directory}`, () => {
      this.#dropObjects();
      const move = (name: string): void =>
        renameSync(join(this.data, name), join(this.#directory, name));
      const names = readdirSync(this.data).filter(
        (name) => !name.startsWith(META_FILE) && name !== LOCK_NAME,
      );
      writeFileSync(this.#moving, names.join("\n"));
      for (const name of names) move(name);
      this.#top.syncDirectory();
      move(META_FILE);
      // A node would take the copy for the identity, so it must not be durable before `meta.json`.
      this.#top.syncDirectory();
      if (existsSync(join(this.data, copyOf(META_FILE)))) move(copyOf(META_FILE));
      rmSync(this.#work, REMOVE);
      this.#top.syncDirectory();
    });
    this.#release();
  }

  /** Ends a failed restore. Returns whether downloaded objects stay for the next; otherwise the directory is empty again. */
  abandon(mayResume: boolean): boolean {
    const isKept = mayResume && this.objectCount > 0;
    this.#dropData();
    if (!isKept) {
      this.#dropObjects();
      rmSync(join(this.#directory, LOCK_NAME), REMOVE);
      rmSync(this.#work, REMOVE);
    }
    this.#release();
    return isKept;
  }

  /** The files that an interrupted `complete` may have moved up. Once `meta.json` has followed, they are a node's. */
  #moved(): readonly string[] {
    if (!existsSync(this.#moving) || this.#top.size(META_FILE) !== undefined) return [];
    const listed = new Set(readFileSync(this.#moving, "utf8").split("\n"));
    return readdirSync(this.#directory).filter((name) => listed.has(name));
  }

  #dropData(): void {
    for (const name of this.#moved()) rmSync(join(this.#directory, name), REMOVE);
    rmSync(this.#moving, REMOVE);
    rmSync(this.data, REMOVE);
  }

  #dropObjects(): void {
    this.#isKeeping = false;
    // The rename comes first, because writes that are under way would add files during the removal.
    const dropped = `${this.#objects}.dropped`;
    rmSync(dropped, REMOVE);
    mkdirSync(this.#objects, MAKE_DIRECTORY);
    renameSync(this.#objects, dropped);
    rmSync(dropped, REMOVE);
  }
}

// A view of a data directory in which each compressed segment or archive has its plain name, size and bytes. The plain file
// counts while it exists. It is removed only after the compressed one is durable, so a reader that misses it finds the other.

import { free } from "../../../base/lib/codecs/bytes.ts";
import {
  type BallastPurpose,
  damaged,
  FileError,
  type Files,
  isMissing,
  isUnreadable,
  UNREADABLE_BYTE,
} from "../disk.ts";
import {
  type BlockTable,
  blockAt,
  blockCount,
  compressedName,
  findTable,
  plainName,
  plainStart,
  TABLE_COPIES,
} from "../format/compressed.ts";
import { PIECE_BYTES } from "../format/segment-scan.ts";

/** Reads a table of a compressed file, given its name on the disk; undefined if none of `copies` is intact. */
export function readTable(
  files: Files,
  name: string,
  copies?: Parameters<typeof findTable>[1],
): BlockTable | undefined {
  const search = findTable(files.size(name) ?? 0, copies);
  let step = search.next();
  while (step.done !== true) {
    const [position, length] = step.value;
    const bytes = new Uint8Array(length);
    let count = 0;
    try {
      count = files.read(name, position, bytes);
    } catch (error) {
      if (!isUnreadable(error)) throw error;
    }
    step = search.next(count === length ? bytes : undefined);
  }
  return step.value;
}

/** Implements `Files` over a directory that may have compressed files. One whose tables are both lost counts as empty. */
export class PlainFiles implements Files {
  readonly #files: Files;
  /** The compressed file and the block that were read last. */
  #last:
    | { name: string; table: BlockTable | undefined; block?: number; plain?: Uint8Array }
    | undefined;

  /** Returns the view of a directory, or `files` itself if it is one. */
  static of(files: Files): PlainFiles {
    return files instanceof PlainFiles ? files : new PlainFiles(files);
  }

  private constructor(files: Files) {
    this.#files = files;
  }

  /** The size on the disk of a file that exists only in compressed form; undefined for any other. */
  compressedBytes(name: string): number | undefined {
    const isPlain = this.#files.size(name) !== undefined;
    return isPlain ? undefined : this.#files.size(compressedName(name));
  }

  /**
   * Throws `FileError` if a compressed file is damaged where a scan of its entries does not read: in a copy of its table, or
   * in the blocks after `validBytes`.
   */
  verifyRest(name: string, validBytes: number): void {
    if (this.compressedBytes(name) === undefined) return;
    for (const copy of TABLE_COPIES)
      if (readTable(this.#files, compressedName(name), [copy]) === undefined)
        throw damaged(`Cannot read ${compressedName(name)}: its ${copy} table is damaged`);
    const piece = new Uint8Array(PIECE_BYTES);
    for (let at = validBytes; this.read(name, at, piece) > 0; ) at += piece.length;
  }

  list(): string[] {
    return [...new Set(this.#files.list().map(plainName))];
  }

  size(name: string): number | undefined {
    const size = this.#files.size(name);
    if (size !== undefined || !this.#hasCompressed(name)) return size;
    return this.#open(name).table?.plainBytes ?? 0;
  }

  read(name: string, position: number, into: Uint8Array): number {
    try {
      return this.#files.read(name, position, into);
    } catch (error) {
      if (!isMissing(error) || !this.#hasCompressed(name)) throw error;
    }
    const last = this.#open(name);
    const { table } = last;
    const count = Math.min(into.length, (table?.plainBytes ?? 0) - position);
    if (table === undefined || count <= 0) return 0;
    const end = blockAt(table, position + count - 1);
    for (let block = blockAt(table, position); block <= end; block++) {
      if (last.plain === undefined || last.block !== block) {
        const frame = new Uint8Array(table.start(block + 1) - table.start(block));
        this.#files.read(compressedName(name), table.start(block), frame);
        const plain = table.decode(name, block, frame);
        if (last.plain !== undefined) free(last.plain);
        last.plain = plain;
        last.block = block;
      }
      table.copy(block, last.plain, position, into);
    }
    return count;
  }

  write(name: string, position: number, bytes: Uint8Array): void {
    this.#change(name, () => this.#files.write(name, position, bytes));
  }

  truncate(name: string, bytes: number): void {
    this.#change(name, () => this.#files.truncate(name, bytes));
  }

  sync(name: string): void {
    this.#change(name, () => this.#files.sync(name));
  }

  remove(name: string): void {
    this.#last = undefined;
    if (this.#hasCompressed(name)) this.#files.remove(compressedName(name));
    this.#files.remove(name);
  }

  quarantine(name: string, folder?: string): void {
    this.#last = undefined;
    if (this.#hasCompressed(name)) {
      this.#files.quarantine(compressedName(name), folder);
      if (this.#files.size(name) === undefined) return;
    }
    this.#files.quarantine(name, folder);
  }

  quarantinedBytes(folder?: string): number {
    return this.#files.quarantinedBytes(folder);
  }

  dropQuarantined(folder: string): void {
    this.#files.dropQuarantined(folder);
  }

  create(name: string): void {
    if (this.#hasCompressed(name))
      throw new FileError("exists", `Cannot create ${name}: it exists in compressed form`);
    this.#files.create(name);
  }

  allocate(name: string, bytes: number): boolean {
    return this.#files.allocate(name, bytes);
  }

  rename(from: string, to: string): void {
    this.#files.rename(from, to);
  }

  syncDirectory(): void {
    this.#files.syncDirectory();
  }

  freeBytes(): number {
    return this.#files.freeBytes();
  }

  keepBallast(bytes: number): number {
    return this.#files.keepBallast(bytes);
  }

  releaseBallast(purpose: BallastPurpose): boolean {
    return this.#files.releaseBallast(purpose);
  }

  #hasCompressed(name: string): boolean {
    const other = compressedName(name);
    return plainName(other) === name && this.#files.size(other) !== undefined;
  }

  #open(name: string) {
    if (this.#last?.name !== name)
      this.#last = { name, table: readTable(this.#files, compressedName(name)) };
    return this.#last;
  }

  /** Changes a file, and first makes it plain if it is compressed. Only `ayder repair` and a start on an old manifest need that. */
  #change(name: string, change: () => void): void {
    try {
      change();
    } catch (error) {
      if (!isMissing(error) || !this.#hasCompressed(name)) throw error;
      this.#expand(name);
      change();
    }
  }

  /** Damaged blocks become filler that no checksum accepts, and their file is kept in `quarantine/`. */
  #expand(name: string): void {
    const files = this.#files;
    const { table } = this.#open(name);
    const temporary = `${name}.tmp`;
    let isWhole = table !== undefined;
    files.remove(temporary);
    files.create(temporary);
    for (let block = 0; table !== undefined && block < blockCount(table); block++) {
      const position = plainStart(table, block);
      const plain = new Uint8Array(plainStart(table, block + 1) - position);
      try {
        this.read(name, position, plain);
      } catch (error) {
        if (!isUnreadable(error)) throw error;
        plain.fill(UNREADABLE_BYTE);
        isWhole = false;
      }
      files.write(temporary, position, plain);
    }
    files.sync(temporary);
    files.rename(temporary, name);
    files.syncDirectory();
    this.#last = undefined;
    if (isWhole) files.remove(compressedName(name));
    else files.quarantine(compressedName(name));
  }
}

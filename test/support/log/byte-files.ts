// A data directory in memory, for tests that read damaged files. It is cheap to copy and checks file sizes like a disk.

import { FileError, type Files } from "../../../src/engine/log/disk.ts";

export class ByteFiles implements Files {
  readonly #files: Map<string, Uint8Array>;

  constructor(files: Iterable<readonly [string, Uint8Array]> = []) {
    this.#files = new Map(files);
  }

  /** Creates an in-memory directory with a copy of all files in `files`. */
  static copyOf(files: Files): ByteFiles {
    return new ByteFiles(
      files.list().map((name) => {
        const bytes = new Uint8Array(files.size(name) ?? 0);
        files.read(name, 0, bytes);
        return [name, bytes];
      }),
    );
  }

  /** Returns the same directory with one file changed. Unchanged files are shared, but never modified in place. */
  withFile(name: string, bytes: Uint8Array): ByteFiles {
    return new ByteFiles([...this.#files, [name, bytes]]);
  }

  /** Returns the bytes of a file in the in-memory directory. */
  bytesOf(name: string): Uint8Array {
    const bytes = this.#files.get(name);
    if (bytes === undefined) throw new FileError("not_found", `Cannot find ${name}`);
    return bytes;
  }

  list(): string[] {
    return [...this.#files.keys()];
  }

  size(name: string): number | undefined {
    return this.#files.get(name)?.length;
  }

  read(name: string, position: number, into: Uint8Array): number {
    const piece = this.bytesOf(name).subarray(position, position + into.length);
    into.set(piece);
    return piece.length;
  }

  create(name: string): void {
    if (this.#files.has(name)) throw new FileError("exists", `Cannot create ${name}`);
    this.#files.set(name, new Uint8Array(0));
  }

  write(name: string, position: number, bytes: Uint8Array): void {
    const old = this.bytesOf(name);
    const grown = new Uint8Array(Math.max(old.length, position + bytes.length));
    grown.set(old);
    grown.set(bytes, position);
    this.#files.set(name, grown);
  }

  truncate(name: string, bytes: number): void {
    this.#files.set(name, this.bytesOf(name).slice(0, bytes));
  }

  sync(name: string): void {
    this.bytesOf(name);
  }

  rename(from: string, to: string): void {
    this.#files.set(to, this.bytesOf(from));
    this.#files.delete(from);
  }

  remove(name: string): void {
    this.#files.delete(name);
  }

  quarantine(name: string): void {
    this.#files.delete(name);
  }

  quarantinedBytes(): number {
    return 0;
  }

  dropQuarantined(): void {
    // Quarantined files are not kept.
  }

  syncDirectory(): void {
    // An in-memory directory has nothing to sync.
  }

  keepBallast(): number {
    // An in-memory directory never fills up, so it reserves no space.
    return 0;
  }

  allocate(): boolean {
    return false;
  }

  releaseBallast(): boolean {
    return false;
  }

  freeBytes(): number {
    return 2 ** 40;
  }
}

// A view of a disk in which each compressed segment or archive has its plain name and bytes, for the serving thread.
// Plain files pass through untouched. Tables and decompressed blocks share one cache.

import { free } from "../../../base/lib/codecs/bytes.ts";
import { PlainFiles } from "../compression/plain-files.ts";
import {
  type Disk,
  type DiskCompletion,
  type DiskFile,
  damaged,
  isMissing,
  isUnreadable,
} from "../disk.ts";
import { BlockTable, blockAt, compressedName, findTable } from "../format/compressed.ts";
import type { DiskJob } from "../jobs.ts";
import type { LogTuning } from "../tuning.ts";

/** An open compressed file. */
class CompressedFile implements DiskFile {
  readonly name: string;
  readonly file: DiskFile;
  readonly bytes: number;
  /** Its key in the cache. */
  readonly id: number;

  constructor(name: string, file: DiskFile, bytes: number, id: number) {
    this.name = name;
    this.file = file;
    this.bytes = bytes;
    this.id = id;
  }

  close(): void {
    this.file.close();
  }
}

/** Implements `Disk` over a disk that may have compressed files. */
export class PlainDisk implements Disk {
  readonly kind: string;
  readonly files: PlainFiles;
  /** Number of blocks that were decompressed since startup. */
  decompressedBlocks = 0;
  readonly #disk: Disk;
  readonly #tuning: LogTuning;
  /** By `id` for a table, and `id block` for a block; the least recently used comes first. */
  readonly #cache = new Map<string, BlockTable | Uint8Array>();
  #cacheBytes = 0;
  /** Idle buffers for frames. */
  #buffers: Uint8Array[] = [];
  #isUsed = false;
  #nextId = 0;

  constructor(disk: Disk, tuning: LogTuning) {
    this.#disk = disk;
    this.#tuning = tuning;
    this.kind = disk.kind;
    this.files = PlainFiles.of(disk.files);
  }

  get onWake(): () => void {
    return this.#disk.onWake;
  }

  set onWake(wake: () => void) {
    this.#disk.onWake = wake;
  }

  /** Bytes of the cache and of the idle buffers. */
  get memoryBytes(): number {
    return this.#buffers.reduce((sum, { length }) => sum + length, this.#cacheBytes);
  }

  /** Frees that memory, unless a compressed file was read since the last call. */
  shrink(): void {
    if (!this.#isUsed) {
      this.#evictTo(0);
      this.#buffers = [];
    }
    this.#isUsed = false;
  }

  open(name: string): DiskFile {
    try {
      return this.#disk.open(name);
    } catch (error) {
      const bytes = isMissing(error) ? this.files.compressedBytes(name) : undefined;
      if (bytes === undefined) throw error;
      return new CompressedFile(name, this.#disk.open(compressedName(name)), bytes, this.#nextId++);
    }
  }

  read(file: DiskFile, position: number, into: Uint8Array, length: number): Promise<number> {
    return file instanceof CompressedFile
      ? this.#readBlocks(file, position, into.subarray(0, length))
      : this.#disk.read(file, position, into, length);
  }

  allocate(bytes: number): Uint8Array {
    return this.#disk.allocate(bytes);
  }

  append(
    file: DiskFile,
    slab: Uint8Array,
    start: number,
    end: number,
    position: number,
    token: number,
  ): void {
    this.#disk.append(file, slab, start, end, position, token);
  }

  run(job: DiskJob, token: number): void {
    this.#disk.run(job, token);
  }

  poll(): DiskCompletion[] {
    return this.#disk.poll();
  }

  close(): Promise<void> {
    return this.#disk.close();
  }

  async #readBlocks(file: CompressedFile, position: number, into: Uint8Array): Promise<number> {
    this.#isUsed = true;
    const known = this.#cached(`${file.id}`);
    const table = known instanceof BlockTable ? known : await this.#loadTable(file);
    const count = Math.min(into.length, table.plainBytes - position);
    if (count <= 0) return 0;
    const last = blockAt(table, position + count - 1);
    /** The frames of the blocks `[first, end)`. */
    let frames: { first: number; end: number; readonly buffer: Uint8Array } | undefined;
    try {
      for (let block = blockAt(table, position); block <= last; block++) {
        const key = `${file.id} ${block}`;
        let plain = this.#cached(key);
        if (!(plain instanceof Uint8Array)) {
          frames ??= { first: 0, end: 0, buffer: this.#takeBuffer(table) };
          const { buffer } = frames;
          if (block >= frames.end) {
            const start = table.start(block);
            frames.first = block;
            frames.end = block + 1;
            while (frames.end <= last && table.start(frames.end + 1) - start <= buffer.length)
              frames.end += 1;
            // After a short read, the checksum refuses what the buffer had before.
            await this.#disk.read(file.file, start, buffer, table.start(frames.end) - start);
          }
          const from = table.start(frames.first);
          const frame = buffer.subarray(table.start(block) - from, table.start(block + 1) - from);
          plain = table.decode(file.name, block, frame);
          this.decompressedBlocks += 1;
        }
        table.copy(block, plain, position, into);
        this.#keep(key, plain);
      }
    } finally {
      if (frames !== undefined && this.#buffers.length < this.#tuning.diskReadsMax)
        this.#buffers.push(frames.buffer);
    }
    return count;
  }

  /** A buffer that has room for any one frame, even of a block that has grown. */
  #takeBuffer({ blockBytes }: BlockTable): Uint8Array {
    const bytes = 2 * Math.max(blockBytes, 4096);
    const idle = this.#buffers.pop();
    return idle !== undefined && idle.length >= bytes ? idle : this.#disk.allocate(bytes);
  }

  async #loadTable(file: CompressedFile): Promise<BlockTable> {
    const search = findTable(file.bytes);
    let step = search.next();
    while (step.done !== true) {
      const [position, length] = step.value;
      const bytes = this.#disk.allocate(length);
      const count = await this.#disk.read(file.file, position, bytes, length).catch((error) => {
        if (!isUnreadable(error)) throw error;
      });
      step = search.next(count === length ? bytes.subarray(0, length) : undefined);
    }
    if (step.value === undefined)
      throw damaged(`Cannot read ${compressedName(file.name)}: both of its tables are damaged`);
    this.#keep(`${file.id}`, step.value);
    return step.value;
  }

  #cached(key: string): BlockTable | Uint8Array | undefined {
    const found = this.#cache.get(key);
    if (found !== undefined && this.#cache.delete(key)) this.#cache.set(key, found);
    return found;
  }

  #keep(key: string, value: BlockTable | Uint8Array): void {
    if (this.#cache.has(key)) return;
    this.#cache.set(key, value);
    this.#cacheBytes += value.byteLength;
    this.#evictTo(this.#tuning.blockCacheBytes);
  }

  #evictTo(bytes: number): void {
    for (const [key, value] of this.#cache) {
      if (this.#cacheBytes <= bytes) return;
      this.#cache.delete(key);
      this.#cacheBytes -= value.byteLength;
      if (value instanceof Uint8Array) free(value);
    }
  }
}

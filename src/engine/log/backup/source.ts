// Makes a backup from the files of a running log. All files are opened at the beginning, so they stay readable when they are
// merged, moved or removed. The consumer of the stream requests one piece at a time.

import { type Disk, type DiskFile, FileError, isUnreadable, UNREADABLE_BYTE } from "../disk.ts";
import { SECTOR_BYTES } from "../read/walk.ts";
import {
  BACKUP_PIECE_BYTES,
  type BackupHead,
  BackupWriter,
  type OwnPart,
  ownParts,
} from "./format.ts";

/** The stream of one backup that a running node is producing. */
export class BackupSource {
  /** The header of the backup. The state hash can be added until `next` has returned the header. */
  head: BackupHead;
  readonly #disk: Disk;
  readonly #parts: readonly OwnPart[];
  /** The files that are not sent yet. */
  readonly #files: DiskFile[] = [];
  readonly #writer = new BackupWriter();
  readonly #memory: Uint8Array;
  #part = -1;
  #position = 0;
  #isReading = false;
  #isClosed = false;
  #onClosed: () => void = () => undefined;
  /** Whether `next` has returned the last bytes of the backup. */
  isFinished = false;

  /**
   * Opens every file of the backup. If one cannot be opened, closes all of them and throws `FileError`.
   * @param memory Memory from `disk.allocate`, large enough for one piece of the backup stream.
   */
  constructor(disk: Disk, head: BackupHead, memory: Uint8Array) {
    this.#disk = disk;
    this.head = head;
    this.#parts = ownParts(head);
    this.#memory = memory;
    try {
      for (const { name } of this.#parts) this.#files.push(disk.open(name));
    } catch (error) {
      this.close();
      throw error;
    }
  }

  /** Name of the file that is being copied. */
  get partName(): string | undefined {
    return this.#parts[this.#part]?.name;
  }

  /**
   * Returns the next bytes of the backup stream; undefined after its end. Must not be called again before the promise is settled.
   * Rejects with `FileError`.
   * @param onPiece Gets the bytes of a file that the result contains.
   */
  next(onPiece?: (position: number, piece: Uint8Array) => void): Promise<Uint8Array | undefined> {
    if (this.#isClosed || this.isFinished) return Promise.resolve(undefined);
    if (this.#part < 0) {
      this.#part = 0;
      return Promise.resolve(this.#writer.head(this.head));
    }
    const offered = this.#parts[this.#part];
    const [file] = this.#files;
    if (offered === undefined || file === undefined) {
      this.isFinished = true;
      return Promise.resolve(this.#writer.end());
    }
    const position = this.#position;
    const length = Math.min(BACKUP_PIECE_BYTES, offered.bytes - position);
    this.#isReading = true;
    return this.#read(file, position, length).then(
      (count) => {
        this.#readEnded();
        if (count < length)
          throw new FileError("io", `Cannot read ${offered.name}: it ends at ${position + count}`);
        this.#position += count;
        if (this.#position === offered.bytes) {
          // An open file keeps its space after the log has removed it.
          this.#files.shift()?.close();
          this.#part += 1;
          this.#position = 0;
        }
        const piece = this.#memory.subarray(0, count);
        onPiece?.(position, piece);
        return this.#writer.piece(offered.part, position, piece);
      },
      (error: unknown) => {
        this.#readEnded();
        throw error;
      },
    );
  }

  #read(file: DiskFile, position: number, length: number): Promise<number> {
    const reading = this.#disk.read(file, position, this.#memory, length);
    if (this.head.tables.length === 0) return reading;
    return reading.catch((error: unknown) => {
      if (!isUnreadable(error)) throw error;
      return this.#readSectors(file, position, new Uint8Array(length).fill(UNREADABLE_BYTE), 0);
    });
  }

  /** Reads a file sector by sector, so that a backup which allows damage contains all readable sectors. */
  #readSectors(file: DiskFile, position: number, piece: Uint8Array, done: number): Promise<number> {
    if (done === piece.length) {
      this.#memory.set(piece);
      return Promise.resolve(done);
    }
    const length = Math.min(SECTOR_BYTES, piece.length - done);
    return this.#disk
      .read(file, position + done, this.#memory, length)
      .then(
        (count) => piece.set(this.#memory.subarray(0, count), done),
        (error: unknown) => {
          if (!isUnreadable(error)) throw error;
        },
      )
      .then(() => this.#readSectors(file, position, piece, done + length));
  }

  #readEnded(): void {
    this.#isReading = false;
    if (this.#isClosed) this.#closeFiles();
  }

  /** Closes the backup's source files once no read is in progress. Then calls `closed`, after which the read buffer can be reused. */
  close(closed: () => void = () => undefined): void {
    this.#isClosed = true;
    this.#onClosed = closed;
    if (!this.#isReading) this.#closeFiles();
  }

  #closeFiles(): void {
    for (const file of this.#files.splice(0)) file.close();
    this.#onClosed();
    this.#onClosed = () => undefined;
  }
}

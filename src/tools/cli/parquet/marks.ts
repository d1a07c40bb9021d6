// The marks of an export: empty files in each partition's folder, whose names say whose records it has and how far they reach.
//
//   .topic-ID[.decoded|.local]    the topic, and the kind of export
//   .columns-2                    the column types; without it, a plain export has `OLD_COLUMNS`
//   .next-[OFFSET[-LAST-TIME]]    the position, with the offset and the time of the last record before it. It has no offset
//                                 until a run has read the partition. Up to 0.10.0, a group kept the position instead
//   .group-HASH                   in the first folder: the export commits its position to this group
//
// Most query engines pass over a name with a leading dot, but polars only over an empty file. So a mark has no content.

import { FatalError } from "../../../base/lib/fatal.ts";
import type { Destination } from "./destination.ts";

/** The beginnings of the names of marks. */
export const MARK = {
  topic: ".topic-",
  columns: ".columns-2",
  next: ".next-",
  group: ".group-",
} as const;

const FILE = /^\d{16}\.parquet$/;
const digitsOf = (offset: number): string => String(offset).padStart(16, "0");
const fileAt = (offset: number): string => `${digitsOf(offset)}.parquet`;

/** What tells a record from another one that another log has at its offset. */
export interface Stamp {
  readonly offset: number;
  readonly timeMs: number;
}

/** Where a folder continues. */
export interface Position {
  readonly next: number;
  /** Undefined if no record was exported. */
  readonly last: Stamp | undefined;
}

/** The folder of one partition in a destination. */
export class Folder {
  readonly partition: number;
  readonly name: string;
  readonly #destination: Destination;
  readonly #marks = new Set<string>();

  private constructor(destination: Destination, partition: number) {
    this.#destination = destination;
    this.partition = partition;
    this.name = `partition=${partition}`;
  }

  /** Reads the marks of a folder, which need not exist. */
  static async open(destination: Destination, partition: number): Promise<Folder> {
    const folder = new Folder(destination, partition);
    for (const mark of await destination.marks(folder.name)) folder.#marks.add(mark);
    return folder;
  }

  /** The marks that begin with a text, in the order of their names. */
  marks(beginning: string): readonly string[] {
    return [...this.#marks].filter((mark) => mark.startsWith(beginning)).sort();
  }

  /** False for a new folder, and for one of 0.10.0 or earlier. */
  get keepsPosition(): boolean {
    return this.marks(MARK.next).length > 0;
  }

  /** Undefined until a run has read the partition. */
  get position(): Position | undefined {
    const mark = this.marks(MARK.next).at(-1);
    if (mark === undefined || mark === MARK.next) return undefined;
    const [next = 0, offset, timeMs = 0] = mark.slice(MARK.next.length).split("-").map(Number);
    return { next, last: offset === undefined ? undefined : { offset, timeMs } };
  }

  /** Adds a mark, and removes the others that begin with `replaces`. */
  async mark(name: string, replaces = name): Promise<void> {
    if (!this.#marks.has(name)) await this.#destination.write(this.name, name, new Uint8Array(0));
    this.#marks.add(name);
    for (const other of this.marks(replaces)) {
      if (other === name) continue;
      // The highest position counts, so an export needs no right to delete in a bucket.
      await this.#destination.remove(this.name, other).catch((error: unknown) => {
        if (replaces !== MARK.next) throw error;
      });
      this.#marks.delete(other);
    }
  }

  /** Without a position, the folder begins at the first record that its partition has when it is read. */
  moveTo(position: Position | undefined): Promise<void> {
    if (position === undefined) return this.mark(MARK.next);
    const { next, last } = position;
    const stamp = last === undefined ? "" : `-${last.offset}-${last.timeMs}`;
    return this.mark(`${MARK.next}${digitsOf(next)}${stamp}`, MARK.next);
  }

  /** Some of the files that begin at an offset or later. */
  async filesFrom(offset: number): Promise<readonly string[]> {
    const names = await this.#destination.namesAfter(this.name, digitsOf(offset));
    return names.filter((name) => FILE.test(name));
  }

  /**
   * Throws unless the next file can begin at an offset. A file there is from a run that ended before its mark, and is replaced.
   * @param startOffset The first offset that the partition still has.
   * @param source What has stated the offset, and what to do if it is wrong.
   */
  async checkFree(
    offset: number,
    startOffset: number,
    source = "the folder's marks. If 0.10.0 has written it, remove the marks .next-* from all folders, and name the --group of that run. Otherwise use an empty destination",
  ): Promise<void> {
    const files = await this.filesFrom(offset);
    const ahead = files.find((name) => name !== fileAt(offset));
    if (ahead !== undefined)
      throw new FatalError("invalid_arguments", `${this.name}/${ahead} is ahead of ${source}`);
    if (files.length > 0 && startOffset > offset)
      throw new FatalError(
        "invalid_arguments",
        `${this.name}/${fileAt(offset)} may have records that the topic has deleted, so it is not replaced. Move it away: the next file repeats those of its records that the topic still has`,
      );
  }

  /** Stores the file that begins at an offset. */
  write(offset: number, bytes: Uint8Array): Promise<void> {
    return this.#destination.write(this.name, fileAt(offset), bytes);
  }
}

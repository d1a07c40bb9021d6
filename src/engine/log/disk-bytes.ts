// Room on a disk. A compressed file has two sizes: plain bytes, in which positions and users' limits count, are numbers.
// What a file occupies is an object, so that the compiler refuses to add or compare the two.

/** An amount of disk space. */
export class DiskBytes {
  static readonly NONE = new DiskBytes(0);
  /** The bare number, for metrics and messages. */
  readonly count: number;

  /** @param count A size that the file system has told, or that of bytes which are stored as they are. */
  constructor(count: number) {
    this.count = count;
  }

  static sum(parts: Iterable<DiskBytes>): DiskBytes {
    let count = 0;
    for (const part of parts) count += part.count;
    return new DiskBytes(count);
  }

  get isPositive(): boolean {
    return this.count > 0;
  }

  plus(other: DiskBytes): DiskBytes {
    return new DiskBytes(this.count + other.count);
  }

  minus(other: DiskBytes): DiskBytes {
    return new DiskBytes(this.count - other.count);
  }

  times(factor: number): DiskBytes {
    return new DiskBytes(Math.ceil(this.count * factor));
  }

  /** This amount as a fraction of another. */
  shareOf(whole: DiskBytes): number {
    return this.count / whole.count;
  }

  isBelow(other: DiskBytes): boolean {
    return this.count < other.count;
  }
}

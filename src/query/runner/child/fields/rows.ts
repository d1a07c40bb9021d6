// Keeps the built-in columns that a statement with fields uses, encoded. Its rows can be written only when the types of its
// fields are known.

import { BUILT_IN_COLUMNS, type Part, type RowRecord } from "../database-image.ts";
import { RowEncoder } from "../row-encoder.ts";
import type { RowSink } from "../table-loader.ts";
import type { Names } from "./names.ts";

const BUFFER_BYTES = 1 << 20;

/** The built-in columns of one table. Those that nobody reads are null. */
export class KeptRows implements RowSink {
  readonly isWide: boolean;
  readonly isTyped: boolean;
  readonly takesValue: boolean;
  readonly takesHeaders: boolean;
  size = 0;
  /** For each column of the table, whether the statement reads it. */
  readonly #reads: readonly boolean[];
  readonly #isUnread: boolean;
  readonly #row = new RowEncoder(BUILT_IN_COLUMNS.length);
  readonly #buffers: { readonly bytes: Buffer<ArrayBuffer>; end: number }[] = [];
  /** The start of the next row to resume, in the first buffer. */
  #at = 0;

  constructor({ further, hasStar, spellings }: Names) {
    const { isWide = false, isTyped = false } = further;
    const isRead = (name: string): boolean => hasStar || spellings.has(name);
    this.isWide = isWide;
    this.isTyped = isTyped;
    this.takesValue = isRead("value");
    this.takesHeaders = isRead("headers");
    this.#reads = BUILT_IN_COLUMNS.filter((_, i) => i < 6 || (i < 8 ? isWide : isTyped)).map(
      isRead,
    );
    this.#isUnread = !this.#reads.includes(true);
  }

  addRow(
    partition: number,
    offset: number,
    timeMs: number,
    { bytes, keyStart, keyEnd, isNull, eventTimeMs }: RowRecord,
    value: Part,
    headers: Uint8Array | undefined,
    headerList?: Uint8Array,
    typeName?: Uint8Array,
  ): void {
    if (this.#isUnread) return;
    const cells = [
      partition,
      offset,
      timeMs,
      keyStart < 0 ? undefined : bytes.subarray(keyStart, keyEnd),
      isNull ? undefined : value.bytes.subarray(value.start, value.end),
      headers,
      ...(this.isWide ? [eventTimeMs === -1 ? undefined : eventTimeMs, headerList] : []),
      typeName,
    ];
    for (const [i, isRead] of this.#reads.entries()) {
      const cell = isRead ? cells[i] : undefined;
      if (typeof cell === "object") this.#row.addContent(cell);
      else this.#row.add(cell ?? null);
    }
    const { parkedBytes } = this.#row;
    let last = this.#buffers.at(-1);
    if (last === undefined || last.end + parkedBytes > last.bytes.length) {
      last = { bytes: Buffer.from(new ArrayBuffer(Math.max(BUFFER_BYTES, parkedBytes))), end: 0 };
      this.#buffers.push(last);
    }
    this.#row.park(last.bytes, last.end);
    last.end += parkedBytes;
    this.size += parkedBytes;
  }

  /** Begins a row with the cells of the next record, and frees the memory behind it. */
  readonly begin = (row: RowEncoder): void => {
    const [first] = this.#buffers;
    if (first === undefined) {
      row.addNulls(this.#reads.length);
      return;
    }
    this.#at = row.resume(first.bytes, this.#at);
    if (this.#at < first.end) return;
    this.#buffers.shift()?.bytes.buffer.transfer(0);
    this.#at = 0;
  };
}

// Builds an SQLite database of records in memory, page by page, in SQLite's documented file format
// (https://sqlite.org/fileformat2.html). SQLite opens it as it is, which takes a fraction of the time of inserting the rows.

import { isUtf8 } from "node:buffer";
import { encodeText, viewOf } from "../../../base/lib/bytes.ts";
import { type RecordCursor, varintSize } from "../../../base/model/record.ts";
import { putVarint, RowEncoder, TYPE } from "./row-encoder.ts";
import type { Cell } from "./row-writer.ts";

const PAGE_BYTES = 16_384;
const DATABASE_HEADER_BYTES = 100;
const LEAF_HEADER_BYTES = 8;
const INTERIOR_HEADER_BYTES = 12;
const LEAF = 13;
const INTERIOR = 5;
/** SQLite stores a row of up to this many bytes in one page. Of a larger row, it stores all but the beginning in overflow pages. */
const LOCAL_BYTES_MAX = PAGE_BYTES - 35;
const LOCAL_BYTES_MIN = Math.floor(((PAGE_BYTES - 12) * 32) / 255) - 23;
const OVERFLOW_BYTES = PAGE_BYTES - 4;
/** Position of the lock-byte page, which SQLite reserves for file locks and never reads. */
const LOCK_PAGE_START = 2 ** 30;
/** Number of SQLite pages that are allocated at first, on top of the caller's size estimate. */
const PAGES_MIN = 16;
/** Maximum number of children of one interior page of an SQLite B-tree. More would fit. */
const CHILDREN_MAX = 1000;

const INT32_MAX = 0x7f_ff_ff_ff;
const TWO_32 = 0x1_00_00_00_00;

/** The columns that only a statement which needs them gets. */
export interface FurtherColumns {
  /** `event_time_ms` and `header_list`. */
  readonly isWide?: boolean;
  /** `value_type`. */
  readonly isTyped?: boolean;
}

/** The columns of every table, and then the further ones. */
export const BUILT_IN_COLUMNS: readonly string[] =
  "partition offset time_ms key value headers event_time_ms header_list value_type".split(" ");

/**
 * The SQL statement that creates the table for a topic's records. The type `text` lets `key = 42` find the key `42`.
 * @param fields The definitions of more columns.
 */
export const tableSql = (
  name: string,
  { isWide, isTyped }: FurtherColumns,
  fields: readonly string[] = [],
): string =>
  `create table "${name.replaceAll('"', '""')}" ("partition" integer, "offset" integer, time_ms integer, key text, value text, headers${isWide ? ", event_time_ms integer, header_list" : ""}${isTyped ? ", value_type text" : ""}${fields.map((one) => `, ${one}`).join("")})`;

/** A range of a byte array. */
export interface Part {
  readonly bytes: Uint8Array;
  readonly start: number;
  readonly end: number;
}

/** What a row takes from its record. `bytes` has the key. */
export type RowRecord = Pick<
  RecordCursor,
  "bytes" | "keyStart" | "keyEnd" | "isNull" | "eventTimeMs"
>;

/** A finished B-tree page, and the highest rowid in its subtree. */
interface Child {
  readonly page: number;
  readonly lastRow: number;
}

/** Builds an SQLite database file in memory, one table of records at a time. */
export class DatabaseImage {
  readonly isWide: boolean;
  readonly isTyped: boolean;
  readonly takesValue = true;
  readonly takesHeaders = true;
  #bytes: Uint8Array;
  /** Number of SQLite pages in use. The first page holds the schema table. */
  #pages = 1;
  readonly #tables: { readonly name: string; readonly sql: string; readonly root: number }[] = [];
  #leaves: Child[] = [];
  #rows = 0;
  /** The SQLite leaf page being filled: its position, its number of rows, and the start of its cell content area. */
  #start = 0;
  #cells = 0;
  #free = 0;

  /** @param bytes The expected size of the SQLite database. The memory is only taken when it is used. */
  constructor(bytes = 0, { isWide = false, isTyped = false }: FurtherColumns = {}) {
    this.isWide = isWide;
    this.isTyped = isTyped;
    this.#bytes = new Uint8Array(PAGE_BYTES * (PAGES_MIN + Math.ceil(bytes / PAGE_BYTES)));
  }

  /** Bytes of all pages of the SQLite database. */
  get size(): number {
    return this.#pages * PAGE_BYTES;
  }

  /** Starts the next table of the SQLite database. */
  beginTable(): void {
    this.#leaves = [];
    this.#rows = 0;
    this.#openLeaf();
  }

  /** Adds the record at a cursor to the current SQLite table as a row. @param value The content of the column `value`. */
  addRow(
    partition: number,
    offset: number,
    timeMs: number,
    cursor: RowRecord,
    value: Part,
    headers: Uint8Array | undefined,
    headerList?: Uint8Array,
    typeName?: Uint8Array,
  ): void {
    const { keyStart, keyEnd, isNull, eventTimeMs } = cursor;
    const { isWide, isTyped } = this;
    const hasEventTime = isWide && eventTimeMs !== -1;
    const isLong = offset > INT32_MAX;
    const valueBytes = value.end - value.start;
    const keyType = keyStart < 0 ? TYPE.null : TYPE.blob + 2 * (keyEnd - keyStart);
    const valueType = isNull ? TYPE.null : TYPE.blob + 2 * valueBytes;
    const headersType = headers === undefined ? TYPE.null : TYPE.text + 2 * headers.length;
    const listType = headerList === undefined ? TYPE.null : TYPE.text + 2 * headerList.length;
    const nameType = typeName === undefined ? TYPE.null : TYPE.text + 2 * typeName.length;
    // SQLite's row header, which lists the column types, is shorter than 128 bytes here, so its length takes one byte.
    const typeBytes =
      4 +
      varintSize(keyType) +
      varintSize(valueType) +
      varintSize(headersType) +
      (isWide ? 1 + varintSize(listType) : 0) +
      (isTyped ? varintSize(nameType) : 0);
    const rowBytes =
      typeBytes +
      (isLong ? 16 : 12) +
      Math.max(0, keyEnd - keyStart) +
      valueBytes +
      (headers?.length ?? 0) +
      (hasEventTime ? 8 : 0) +
      (headerList?.length ?? 0) +
      (typeName?.length ?? 0);
    const isLarge = rowBytes > LOCAL_BYTES_MAX;
    const at = isLarge ? 0 : this.#openCell(rowBytes, rowBytes);
    const target = isLarge ? new Uint8Array(rowBytes) : this.#bytes;

    target[at] = typeBytes;
    target[at + 1] = TYPE.int16;
    target[at + 2] = isLong ? TYPE.int64 : TYPE.int32;
    target[at + 3] = TYPE.int48;
    const keyTypeEnd = putVarint(target, at + 4, keyType);
    const valueTypeEnd = putVarint(target, keyTypeEnd, valueType);
    let next = putVarint(target, valueTypeEnd, headersType);
    if (isWide) {
      target[next] = hasEventTime ? TYPE.int64 : TYPE.null;
      next = putVarint(target, next + 1, listType);
    }
    if (isTyped) next = putVarint(target, next, nameType);
    next = putInteger(target, next, 2, partition);
    if (isLong) next = putInteger(target, next, 4, Math.floor(offset / TWO_32));
    next = putInteger(target, next, 4, offset % TWO_32);
    next = putInteger(target, next, 2, Math.floor(timeMs / TWO_32));
    next = putInteger(target, next, 4, timeMs % TWO_32);
    if (keyStart >= 0) {
      if (putContent(target, next, cursor.bytes, keyStart, keyEnd))
        // Mark the key as text: SQLite's type codes for a text and a blob of the same length differ only in the lowest bit.
        target[keyTypeEnd - 1] = (target[keyTypeEnd - 1] as number) | 1;
      next += keyEnd - keyStart;
    }
    if (!isNull && putContent(target, next, value.bytes, value.start, value.end))
      target[valueTypeEnd - 1] = (target[valueTypeEnd - 1] as number) | 1;
    if (headers !== undefined) target.set(headers, next + valueBytes);
    next += valueBytes + (headers?.length ?? 0);
    if (hasEventTime) {
      next = putInteger(target, next, 4, Math.floor(eventTimeMs / TWO_32));
      next = putInteger(target, next, 4, eventTimeMs % TWO_32);
    }
    if (headerList !== undefined) target.set(headerList, next);
    if (typeName !== undefined) target.set(typeName, next + (headerList?.length ?? 0));
    if (isLarge) this.#addLarge(target);
  }

  /** Adds rows to the current table. A column that ends early is null from there on. @param begin Adds the built-in cells of a row. */
  addRows(
    count: number,
    begin: (row: RowEncoder) => void,
    columns: readonly (readonly Cell[])[],
  ): void {
    const row = new RowEncoder(BUILT_IN_COLUMNS.length + columns.length);
    for (let i = 0; i < count; i++) {
      begin(row);
      for (const cells of columns) row.add(i < cells.length ? (cells[i] as Cell) : null);
      const { bytes } = row;
      if (bytes > LOCAL_BYTES_MAX) this.#addLarge(row.takeInto(new Uint8Array(bytes), 0));
      else {
        // A new page can replace the buffer.
        const at = this.#openCell(bytes, bytes);
        row.takeInto(this.#bytes, at);
      }
    }
  }

  /** Completes the current table of the SQLite database. @param sql The statement that creates it. */
  endTable(name: string, sql = tableSql(name, this)): void {
    this.#closeLeaf();
    this.#tables.push({ name, sql, root: this.#rootOf(this.#leaves) });
  }

  /** Completes the SQLite database and returns the bytes of its file. */
  finish(): Uint8Array {
    this.#start = 0;
    this.#rows = 0;
    this.#cells = 0;
    this.#free = PAGE_BYTES;
    for (const { name, sql, root } of this.#tables) this.#addSchemaRow(name, sql, root);
    this.#writeHeader(DATABASE_HEADER_BYTES);
    const view = viewOf(this.#bytes);
    this.#bytes.set(encodeText("SQLite format 3\0"));
    view.setUint16(16, PAGE_BYTES);
    // SQLite header: file format versions, no reserved bytes per page, and the three fixed payload fractions.
    this.#bytes.set([1, 1, 0, 64, 32, 32], 18);
    // SQLite trusts the page count in its file header only if the two change counters, at bytes 24 and 92, are equal.
    view.setUint32(24, 1);
    view.setUint32(28, this.#pages);
    view.setUint32(40, 1);
    view.setUint32(44, 4);
    view.setUint32(56, 1);
    view.setUint32(92, 1);
    return this.#bytes.subarray(0, this.size);
  }

  #addSchemaRow(name: string, sql: string, root: number): void {
    const texts = ["table", name, name, sql].map(encodeText);
    const types = texts.map(({ length }) => TYPE.text + 2 * length);
    types.splice(3, 0, TYPE.int32);
    const typeBytes = 1 + types.reduce((sum, type) => sum + varintSize(type), 0);
    const bytes = typeBytes + 4 + texts.reduce((sum, { length }) => sum + length, 0);
    let at = this.#putCell(bytes, bytes);
    const target = this.#bytes;
    target[at++] = typeBytes;
    for (const type of types) at = putVarint(target, at, type);
    for (const [i, text] of texts.entries()) {
      if (i === 3) at = putInteger(target, at, 4, root);
      target.set(text, at);
      at += text.length;
    }
  }

  /** Allocates a zeroed page in the SQLite database, and returns its position. */
  #newPage(): number {
    if (this.size === LOCK_PAGE_START) this.#pages += 1;
    const at = this.size;
    this.#pages += 1;
    if (this.size > this.#bytes.length) {
      const grown = new Uint8Array(2 * this.#bytes.length);
      grown.set(this.#bytes);
      this.#bytes = grown;
    }
    return at;
  }

  #openLeaf(): void {
    this.#start = this.#newPage();
    this.#cells = 0;
    this.#free = this.#start + PAGE_BYTES;
  }

  #closeLeaf(): void {
    this.#writeHeader(0);
    this.#leaves.push({ page: this.#start / PAGE_BYTES + 1, lastRow: this.#rows });
  }

  /** Writes the header of the current B-tree page. @param skipped Bytes of the page before that header. */
  #writeHeader(skipped: number): void {
    const at = this.#start + skipped;
    this.#bytes[at] = LEAF;
    putInteger(this.#bytes, at + 3, 2, this.#cells);
    putInteger(this.#bytes, at + 5, 2, this.#free - this.#start);
  }

  /** Makes room for a row in the current SQLite leaf page or in a new page. @returns where to write the row's first `localBytes` bytes. */
  #openCell(rowBytes: number, localBytes: number): number {
    const bytes = varintSize(rowBytes) + varintSize(this.#rows + 1) + localBytes;
    const used = this.#start + LEAF_HEADER_BYTES + 2 * (this.#cells + 1);
    if (this.#free - bytes < used) {
      this.#closeLeaf();
      this.#openLeaf();
    }
    return this.#putCell(rowBytes, localBytes);
  }

  #putCell(rowBytes: number, localBytes: number): number {
    this.#rows += 1;
    const bytes = varintSize(rowBytes) + varintSize(this.#rows) + localBytes;
    this.#free -= bytes;
    const skipped = this.#start === 0 ? DATABASE_HEADER_BYTES : 0;
    const pointer = this.#start + skipped + LEAF_HEADER_BYTES + 2 * this.#cells;
    putInteger(this.#bytes, pointer, 2, this.#free - this.#start);
    this.#cells += 1;
    return putVarint(this.#bytes, putVarint(this.#bytes, this.#free, rowBytes), this.#rows);
  }

  /** Adds a row that is too large for one SQLite page, using overflow pages. */
  #addLarge(row: Uint8Array): void {
    const rest = LOCAL_BYTES_MIN + ((row.length - LOCAL_BYTES_MIN) % OVERFLOW_BYTES);
    const localBytes = rest <= LOCAL_BYTES_MAX ? rest : LOCAL_BYTES_MIN;
    let at = this.#openCell(row.length, localBytes + 4);
    this.#bytes.set(row.subarray(0, localBytes), at);
    at += localBytes;
    for (let from = localBytes; from < row.length; from += OVERFLOW_BYTES) {
      // Each SQLite overflow page begins with the number of the next overflow page.
      const page = this.#newPage();
      putInteger(this.#bytes, at, 4, page / PAGE_BYTES + 1);
      this.#bytes.set(row.subarray(from, from + OVERFLOW_BYTES), page + 4);
      at = page;
    }
  }

  /** Builds the interior pages of an SQLite B-tree above the given pages. @returns the number of the root page. */
  #rootOf(children: readonly Child[]): number {
    const [only] = children;
    if (children.length === 1 && only !== undefined) return only.page;
    const parents: Child[] = [];
    // Spread the children evenly over the B-tree's interior pages, because no interior page may have only one child.
    const count = Math.ceil(children.length / Math.ceil(children.length / CHILDREN_MAX));
    for (let i = 0; i < children.length; i += count)
      parents.push(this.#parentOf(children.slice(i, i + count)));
    return this.#rootOf(parents);
  }

  #parentOf(children: readonly Child[]): Child {
    const start = this.#newPage();
    const last = children.at(-1) as Child;
    let free = PAGE_BYTES;
    for (const [i, { page, lastRow }] of children.slice(0, -1).entries()) {
      free -= 4 + varintSize(lastRow);
      putInteger(this.#bytes, start + INTERIOR_HEADER_BYTES + 2 * i, 2, free);
      putVarint(this.#bytes, putInteger(this.#bytes, start + free, 4, page), lastRow);
    }
    this.#bytes[start] = INTERIOR;
    putInteger(this.#bytes, start + 3, 2, children.length - 1);
    putInteger(this.#bytes, start + 5, 2, free);
    putInteger(this.#bytes, start + 8, 4, last.page);
    return { page: start / PAGE_BYTES + 1, lastRow: last.lastRow };
  }
}

/** Writes a big-endian integer of `size` bytes, at most 4. */
function putInteger(target: Uint8Array, at: number, size: number, value: number): number {
  for (let i = size - 1, rest = value; i >= 0; i--, rest >>>= 8) target[at + i] = rest;
  return at + size;
}

/**
 * Copies a record's key or value into an SQLite row. @returns whether it can be stored as text: valid UTF-8 without zero
 * bytes, at which SQLite would end the text.
 */
function putContent(
  target: Uint8Array,
  at: number,
  source: Uint8Array,
  start: number,
  end: number,
): boolean {
  let seen = 0;
  for (let from = start, to = at; from < end; from++, to++) {
    const byte = source[from] as number;
    target[to] = byte;
    // In `seen`, bit 7 is set by any non-ASCII byte, and bit 8 by any zero byte.
    seen |= byte | ((byte - 1) & 256);
  }
  return seen < 128 || (seen < 256 && isUtf8(source.subarray(start, end)));
}

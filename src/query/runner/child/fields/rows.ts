// Keeps the built-in columns that a statement with fields uses. Its rows can be written only when the types of its fields are known.

import { isUtf8 } from "node:buffer";
import {
  BUILT_IN_COLUMNS,
  type FurtherColumns,
  type Part,
  type RowRecord,
} from "../database-image.ts";
import type { Cell } from "../row-writer.ts";
import type { RowSink } from "../table-loader.ts";
import type { Names } from "./names.ts";

const CELL_BYTES = 32;
const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** Text where SQLite can hold it as such, and otherwise a copy of the bytes. */
const contentOf = (bytes: Uint8Array): Cell =>
  isUtf8(bytes) && !bytes.includes(0) ? decoder.decode(bytes) : bytes.slice();
const textOf = (bytes: Uint8Array | undefined): Cell => (bytes ? decoder.decode(bytes) : null);

/** The built-in columns of one table. */
export class KeptRows implements RowSink {
  readonly isWide: boolean;
  readonly isTyped: boolean;
  readonly takesValue: boolean;
  readonly takesHeaders: boolean;
  size = 0;
  readonly #columns = new Map<string, Cell[]>();
  /** The columns in their order; undefined for those that nobody reads. */
  readonly #all: readonly (Cell[] | undefined)[];

  constructor({ spellings, hasStar }: Names) {
    this.isWide = spellings.has("event_time_ms") || spellings.has("header_list");
    this.isTyped = spellings.has("value_type");
    const isRead = (name: string, i: number): boolean =>
      spellings.has(name) || (hasStar && (i < 6 || (i < 8 && this.isWide)));
    this.#all = BUILT_IN_COLUMNS.map((name, i) =>
      isRead(name, i) ? this.#columns.getOrInsert(name, []) : undefined,
    );
    this.takesValue = this.#columns.has("value");
    this.takesHeaders = this.#columns.has("headers");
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
    const all = this.#all;
    all[0]?.push(partition);
    all[1]?.push(offset);
    all[2]?.push(timeMs);
    all[3]?.push(keyStart < 0 ? null : this.#counted(bytes.subarray(keyStart, keyEnd)));
    all[4]?.push(isNull ? null : this.#counted(value.bytes.subarray(value.start, value.end)));
    all[5]?.push(textOf(headers));
    all[6]?.push(eventTimeMs === -1 ? null : eventTimeMs);
    all[7]?.push(textOf(headerList));
    all[8]?.push(textOf(typeName));
    this.size +=
      CELL_BYTES * this.#columns.size + (headers?.length ?? 0) + (headerList?.length ?? 0);
  }

  /** The columns of a table that has these further ones. A column that nobody reads is empty. */
  columnsWith({ isWide, isTyped }: FurtherColumns): (readonly Cell[])[] {
    return this.#all.filter((_, i) => i < 6 || (i < 8 ? isWide : isTyped)).map((one) => one ?? []);
  }

  #counted(bytes: Uint8Array): Cell {
    this.size += bytes.length;
    return contentOf(bytes);
  }
}

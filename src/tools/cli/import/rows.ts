// What the readers of all formats give to the import: checked rows that can be read again.

import { limits } from "../../../base/config/mod.ts";
import { BadInput } from "./bad-input.ts";

/** A longer row does not fit the default request body of a node. The limit also ends the search for a closing quote. */
export const ROW_CHARS_MAX = 16_777_216;

/** From this length on, rows are compared by the bytes of their records. For shorter ones the characters are close enough. */
export const MEASURED_CHARS_MIN = 4096;

/** A row of a file as a record. */
export interface Row {
  readonly line: number;
  readonly key: string | undefined;
  /** A JSON object. */
  readonly value: string;
  /** In a table, the cells before they got a type. */
  readonly cells?: readonly string[];
}

/** A file all of whose rows have been checked. */
export interface Rows {
  /** The format, and for a table its layout and its columns with their types. */
  readonly details: {
    readonly format: string;
    readonly separator?: string;
    readonly header_line?: number | null;
    readonly columns?: Readonly<Record<string, string>>;
  };
  readonly count: number;
  readonly keyless: number;
  readonly longest: Row | undefined;
  /** Continues the refusal of the longest row, if an option would split it. */
  readonly advice?: string;
  /** Only for a table, whose records depend on the types of its columns, and so on later rows. */
  readonly table?: {
    /** The names of the columns and the given options, as one text. */
    readonly reading: string;
    /** The same rows, with the types that the first `count` of them have. Throws `BadInput`. */
    readonly typedBy: (count: number) => Promise<Rows>;
  };
  readonly read: () => AsyncIterable<readonly Row[]>;
}

/** Throws `BadInput` if no record can have this key. */
export function checkKey(key: string, line: number): void {
  if (key.length * 3 > limits.KEY_BYTES_MAX && Buffer.byteLength(key) > limits.KEY_BYTES_MAX)
    throw new BadInput(`has a key of more than ${limits.KEY_BYTES_MAX} bytes`, line);
}

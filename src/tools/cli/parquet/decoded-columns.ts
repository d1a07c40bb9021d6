// The columns of a decoded key or value in a Parquet file. Each part is either in its text column or in its column of bytes.

import { isUtf8 } from "node:buffer";
import type { DecodedPart, PartName } from "../decoding.ts";

type Cell = string | number | Uint8Array | null;

/** An optional column with its values. */
export interface Column {
  readonly name: string;
  readonly type: "BYTE_ARRAY" | "INT32";
  readonly isText: boolean;
  readonly data: Cell[];
}

const LAYOUT = [
  ["", "BYTE_ARRAY", true],
  ["_subject", "BYTE_ARRAY", true],
  ["_version", "INT32", false],
  ["_type", "BYTE_ARRAY", true],
  ["_bytes", "BYTE_ARRAY", false],
  ["_error", "BYTE_ARRAY", true],
] as const;

/** Collects the keys or the values of one file. */
export class DecodedColumns {
  readonly columns: readonly Column[];
  readonly #name: PartName;

  constructor(name: PartName) {
    this.#name = name;
    this.columns = LAYOUT.map(([end, type, isText]) => ({
      name: name + end,
      type,
      isText,
      data: [],
    }));
  }

  /** Returns about how much memory the part takes. */
  add(bytes: Uint8Array | null, part: DecodedPart | undefined): number {
    const text = part === undefined ? plainTextOf(bytes) : this.#textOf(part);
    const kept = text === undefined ? bytes : null;
    const cells = [text, part?.subject, part?.version, part?.type, kept, part?.error];
    for (const [i, { data }] of this.columns.entries()) data.push(cells[i] ?? null);
    return (text ?? kept ?? "").length + (part?.subject ?? part?.error ?? "").length;
  }

  /** A string key has no quotes, as in SQL, so that it equals a plain key. */
  #textOf({ json }: DecodedPart): string | undefined {
    return this.#name === "key" && json?.startsWith('"') ? String(JSON.parse(json)) : json;
  }
}

/** Small binary numbers are valid UTF-8 too, but have zero bytes. */
const plainTextOf = (bytes: Uint8Array | null): string | undefined =>
  bytes !== null && isUtf8(bytes) && !bytes.includes(0) ? Buffer.from(bytes).toString() : undefined;

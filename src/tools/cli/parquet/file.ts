// Collects the records of one Parquet file, and encodes it.

import { parquetWriteBuffer } from "hyparquet-writer";
import type { DecodedMessage } from "../decoding.ts";
import { DecodedColumns } from "./decoded-columns.ts";
import type { Stamp } from "./marks.ts";

/** A file is full when its records take this much memory. Encoding needs about as much again. */
const FILE_BYTES = 64 << 20;
/** What a record takes in memory besides its bytes. */
export const RECORD_BYTES = 160;

const bytesOf = (base64: string | null | undefined): Uint8Array | null =>
  typeof base64 === "string" ? Uint8Array.fromBase64(base64) : null;

/** The types of the columns of times and of headers. */
export interface ColumnTypes {
  readonly time: {
    readonly type: "INT64";
    readonly converted_type: "TIMESTAMP_MILLIS";
    readonly logical_type?: { type: "TIMESTAMP"; isAdjustedToUTC: true; unit: "MILLIS" };
  };
  readonly headers: "UTF8" | "JSON";
}

/** The column types of a new export. */
export const COLUMNS: ColumnTypes = {
  time: {
    type: "INT64",
    converted_type: "TIMESTAMP_MILLIS",
    logical_type: { type: "TIMESTAMP", isAdjustedToUTC: true, unit: "MILLIS" },
  },
  headers: "UTF8",
};

/** The records of one file, by column. */
export class ParquetFile {
  readonly #offsets: bigint[] = [];
  readonly #times: bigint[] = [];
  readonly #eventTimes: (bigint | null)[] = [];
  readonly #keys: (Uint8Array | null)[] = [];
  readonly #values: (Uint8Array | null)[] = [];
  readonly #headers: (object | null)[] = [];
  /** Set in a decoded export, where they replace `#keys` and `#values`. */
  readonly #decoded: Readonly<Record<"key" | "value", DecodedColumns>> | undefined;
  #bytes = 0;

  constructor(isDecoded: boolean) {
    if (isDecoded)
      this.#decoded = { key: new DecodedColumns("key"), value: new DecodedColumns("value") };
  }

  get records(): number {
    return this.#offsets.length;
  }

  /** Its last record, if it has any. */
  get last(): Stamp | undefined {
    if (this.records === 0) return undefined;
    return { offset: Number(this.#offsets.at(-1)), timeMs: Number(this.#times.at(-1)) };
  }

  /** What its records take in memory. */
  get bytes(): number {
    return this.#bytes;
  }

  get isFull(): boolean {
    return this.#bytes >= FILE_BYTES;
  }

  /** The number of its records below an offset. */
  recordsBelow(offset: number): number {
    return this.#offsets.findLastIndex((own) => own < offset) + 1;
  }

  add({ message, ...parts }: DecodedMessage): void {
    const [key, value] = [bytesOf(message.key_b64), bytesOf(message.value_b64)];
    // The writer copies objects that have a prototype, and so would lose a header named `__proto__`.
    const named = message.headers && Object.setPrototypeOf({ ...message.headers }, null);
    const headers: object | null = message.header_list ?? named ?? null;
    const { event_time_ms: eventTimeMs } = message;
    this.#offsets.push(BigInt(message.offset));
    this.#times.push(BigInt(message.timestamp_ms));
    this.#eventTimes.push(eventTimeMs === undefined ? null : BigInt(eventTimeMs));
    this.#headers.push(headers);
    this.#bytes += RECORD_BYTES;
    if (this.#decoded === undefined) {
      this.#keys.push(key);
      this.#values.push(value);
      this.#bytes += (key?.length ?? 0) + (value?.length ?? 0);
    } else
      this.#bytes +=
        this.#decoded.key.add(key, parts.key) + this.#decoded.value.add(value, parts.value);
    if (headers !== null) this.#bytes += JSON.stringify(headers).length;
  }

  encode({ time, headers: headersType }: ColumnTypes): Uint8Array {
    const bytes = { type: "BYTE_ARRAY", repetition_type: "OPTIONAL" } as const;
    // The writer itself serializes a column of the type JSON.
    const headers =
      headersType === "UTF8"
        ? this.#headers.map((one) => one && JSON.stringify(one))
        : this.#headers;
    const decoded = this.#decoded && [...this.#decoded.key.columns, ...this.#decoded.value.columns];
    const contents = decoded?.map(({ name, type, isText }) => ({
      name,
      ...bytes,
      type,
      ...(isText && { converted_type: "UTF8" as const }),
    })) ?? [
      { name: "key", ...bytes },
      { name: "value", ...bytes },
    ];
    const file = parquetWriteBuffer({
      codec: "ZSTD",
      compressors: { ZSTD: (bytes) => Bun.zstdCompressSync(bytes) },
      createdBy: "ayder",
      rowGroupSize: 100_000,
      schema: [
        { name: "root", num_children: 4 + contents.length },
        { name: "offset", type: "INT64", repetition_type: "REQUIRED" },
        { name: "time", ...time, repetition_type: "REQUIRED" },
        { name: "event_time", ...time, repetition_type: "OPTIONAL" },
        ...contents,
        { name: "headers", ...bytes, converted_type: headersType },
      ],
      columnData: [
        { name: "offset", data: this.#offsets },
        { name: "time", data: this.#times },
        { name: "event_time", data: this.#eventTimes },
        ...(decoded?.map(({ name, data }) => ({ name, data, statistics: false })) ?? [
          { name: "key", data: this.#keys },
          { name: "value", data: this.#values, statistics: false },
        ]),
        { name: "headers", data: headers, statistics: false },
      ],
    });
    return new Uint8Array(file);
  }
}

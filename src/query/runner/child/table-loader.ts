// Fetches the records of topics from the node, and loads them as tables into an SQLite database.

import { encodeText } from "../../../base/lib/bytes.ts";
import { refuse } from "../../../base/model/errors.ts";
import { headerObjectOf, listedHeadersOf } from "../../../base/model/header-list.ts";
import { RecordCursor } from "../../../base/model/record.ts";
import { hasConnectDecimals, type Value } from "../../operators/mod.ts";
import { type PartitionSlice, slicesOf } from "../record-chunk.ts";
import type { TableSource } from "../sql-request.ts";
import { DatabaseImage, type Part, type RowRecord } from "./database-image.ts";
import type { FieldType } from "./fields/inference.ts";
import { FieldValues } from "./fields/values.ts";
import { HugeIntegers } from "./huge-integers.ts";
import type { NodeChannel } from "./node-channel.ts";
import { RecordDecoder, type SkippedRecords } from "./record-decoder.ts";
import { Refused } from "./refused.ts";
import { writeForSql } from "./sql-numbers.ts";
import { unmarked } from "./sql-text.ts";

/** Statistics of the records loaded into an SQL table, in the format of the reply. */
export interface TableStats extends Partial<SkippedRecords> {
  readonly records: number;
  /** The offsets from which a later SQL request can continue reading the topic, one per partition. */
  readonly next_offsets: readonly number[];
  /** Set if the record limit cut off older records: the SQL table has none before this Unix time. */
  readonly since_ms?: number;
  /** The type of each field that the statement reads as a column. */
  readonly columns?: Readonly<Record<string, FieldType>>;
}

/** Takes the rows of a table, with the columns that it says it takes. */
export interface RowSink extends Pick<DatabaseImage, "addRow" | "size" | "isWide" | "isTyped"> {
  readonly takesValue: boolean;
  readonly takesHeaders: boolean;
}

const ROUNDED =
  "has decimals of over 15 digits, which ->> and arithmetic round: -> gives all digits";
const CONNECT_DECIMALS =
  "has decimals in Kafka Connect's JSON, which count as 0 where they are base64: set decimal.handling.mode=string, or use Avro";

/** Loads the records of topics into SQLite tables, one table at a time. */
export class TableLoader {
  readonly #node: NodeChannel;
  /** Where the rows and the fields of the current table go, and the bytes of what earlier tables keep elsewhere. */
  #rows: RowSink = new DatabaseImage();
  #fields = new FieldValues();
  #earlierBytes = 0;
  readonly #bytesMax: number;
  readonly #cursor = new RecordCursor();
  /** Decodes the values of records for the SQL table. Undefined: the values are loaded as they are. */
  #decoder: RecordDecoder | undefined;
  #sinceMs = 0;
  #records = 0;
  #hasConnectDecimals = false;
  readonly hugeIntegers = new HugeIntegers();

  /** @param bytesMax Maximum bytes that all tables of the SQL statement together may take. */
  constructor(node: NodeChannel, bytesMax: number) {
    this.#node = node;
    this.#bytesMax = bytesMax;
  }

  /** Loads a topic's records as an SQL table. @param number The table's index in the node's list of tables. */
  async load(
    number: number,
    name: string,
    source: TableSource,
    rows: RowSink,
    fields: FieldValues,
  ): Promise<TableStats> {
    this.#earlierBytes +=
      this.#fields.bytes + (rows === this.#rows || number === 0 ? 0 : this.#rows.size);
    this.#rows = rows;
    this.#fields = fields;
    const { topic, ranges, sinceMs, decode } = source;
    const parameter = `tables.${unmarked(name)}.decode`;
    this.#decoder = decode && (await RecordDecoder.open(this.#node, decode, topic, parameter));
    this.#sinceMs = sinceMs ?? 0;
    this.#records = 0;
    this.#hasConnectDecimals = false;
    this.#read(number, source);
    const failures = this.#decoder?.failures;
    return {
      records: this.#records,
      next_offsets: ranges.map(({ to }) => to),
      ...(sinceMs !== undefined && { since_ms: sinceMs }),
      ...(failures !== undefined &&
        failures.skipped + (failures.undecoded_keys ?? 0) > 0 &&
        failures),
    };
  }

  /** What the author of a statement should know about the table that was loaded last. Only fields that it names count. */
  warningsFor(sql: string, table: string): readonly string[] {
    const fields = this.#decoder?.warningsFor(sql, table) ?? [];
    return this.#hasConnectDecimals ? [`Table ${table} ${CONNECT_DECIMALS}`, ...fields] : fields;
  }

  readonly #onRounded = (field: string): void => this.#decoder?.note(field, ROUNDED);

  #read(source: number, { ranges }: TableSource): void {
    const ends = new Map(ranges.map(({ partition, to }) => [partition, to]));
    /** The partitions that are not completely loaded into the SQL table yet, with their next offsets. */
    const nexts = new Map(
      ranges.filter(({ from, to }) => from < to).map(({ partition, from }) => [partition, from]),
    );
    for (let [first, ...others] = nexts; first !== undefined; [first, ...others] = nexts) {
      const [partition, offset] = first;
      const wanted = { source, partition, offset, others };
      const { body } = this.#node.ask({ ask: "records", ...wanted });
      // Fetching a schema overwrites the answer.
      for (const slice of slicesOf(this.#decoder?.registry === undefined ? body : body.slice())) {
        const next = nexts.get(slice.partition);
        const end = ends.get(slice.partition) ?? 0;
        if (next !== undefined) this.#take(slice, next, end);
        const behind = slice.baseOffset + slice.count;
        if (behind >= end) nexts.delete(slice.partition);
        else if (next !== undefined && behind > next) nexts.set(slice.partition, behind);
      }
      // If a fetch made no progress, retention has deleted the rest of the partition's range: stop loading it.
      if (nexts.get(partition) === offset) nexts.delete(partition);
      this.#checkSize();
    }
  }

  /** Adds those records of a fetched batch to the SQL table whose offsets are from `from` up to `to`. */
  #take(slice: PartitionSlice, from: number, to: number): void {
    const [cursor, rows] = [this.#cursor.open(slice).skipTo(from), this.#rows];
    while (cursor.next() && cursor.offset < to) {
      const { offset, timestampMs: timeMs } = cursor;
      if (timeMs < this.#sinceMs) continue;
      this.#records += 1;
      const value = { bytes: slice.bytes, start: cursor.valueStart, end: cursor.valueEnd };
      // The schema of a topic seldom changes, so a sample is enough.
      if (!this.#hasConnectDecimals && (this.#records % 64 === 1 || offset === to - 1))
        this.#hasConnectDecimals = hasConnectDecimals(slice.bytes.subarray(value.start, value.end));
      const row = this.#rowOf(cursor);
      if (this.#decoder === undefined || cursor.isNull) {
        this.#fields.takeBytes(cursor.isNull ? undefined : value);
        this.#addRow(slice.partition, row, value);
        continue;
      }
      const bytes = slice.bytes.subarray(value.start, value.end);
      const addJson = (decoded: Value): void => {
        this.#fields.take(decoded);
        const text = encodeText(rows.takesValue ? writeForSql(decoded, this.#onRounded) : "");
        this.#addRow(slice.partition, row, { bytes: text, start: 0, end: text.length });
      };
      this.#decoder.decode(bytes, { partition: slice.partition, offset, cursor }, addJson, addJson);
    }
  }

  /** Adds the record at the cursor, with this key and value. */
  #addRow(partition: number, row: RowRecord, value: Part): void {
    const cursor = this.#cursor;
    const rows = this.#rows;
    if (rows.takesValue) this.hugeIntegers.collect(value.bytes, value.start, value.end);
    const list = rows.isWide ? headerListTextOf(cursor) : undefined;
    const name = rows.isTyped && !cursor.isNull ? this.#decoder?.valueType : undefined;
    const type = name === undefined ? undefined : encodeText(name);
    const headers = rows.takesHeaders ? headersOf(cursor) : undefined;
    rows.addRow(partition, cursor.offset, cursor.timestampMs, row, value, headers, list, type);
  }

  /** The record at the cursor with its key decoded: a string as it is, so that it equals a plain key, and anything else as JSON. */
  #rowOf(cursor: RecordCursor): RowRecord {
    if (this.#decoder?.registry === undefined || cursor.keyStart < 0) return cursor;
    const key = this.#decoder.key(cursor.bytes.subarray(cursor.keyStart, cursor.keyEnd), cursor);
    if (key === undefined) return cursor;
    const bytes = encodeText(typeof key === "string" ? key : writeForSql(key));
    this.hugeIntegers.collect(bytes, 0, bytes.length);
    const { isNull, eventTimeMs } = cursor;
    return { bytes, keyStart: 0, keyEnd: bytes.length, isNull, eventTimeMs };
  }

  #checkSize(): void {
    const bytes = this.#earlierBytes + this.#rows.size + this.#fields.bytes;
    this.hugeIntegers.limitTo(this.#bytesMax - bytes);
    if (bytes <= this.#bytesMax) return;
    throw new Refused(
      refuse(
        "limit_exceeded",
        `Tables need more than ${this.#bytesMax} bytes of memory: read fewer records with since or records_max`,
        { limit: "memory_bytes", max: this.#bytesMax },
      ),
    );
  }
}

/** The headers of a record as JSON. */
const headersOf = (cursor: RecordCursor): Uint8Array | undefined =>
  cursor.headersStart < 0 ? undefined : encodeText(JSON.stringify(headerObjectOf(cursor)));

/** The headers of a record as the JSON of `header_list`. */
const headerListTextOf = (cursor: RecordCursor): Uint8Array | undefined =>
  cursor.headersStart < 0 ? undefined : encodeText(JSON.stringify(listedHeadersOf(cursor)));

// Fetches the records of a topic from the node, decodes them, and stages what a statement needs of them.

import { encodeText } from "../../../../base/lib/codecs/bytes.ts";
import { type Json, writeJson } from "../../../../base/lib/json/json.ts";
import { Decimal } from "../../../../base/lib/text/decimal.ts";
import { headerObjectOf, listedHeadersOf } from "../../../../base/model/header-list.ts";
import { RecordCursor } from "../../../../base/model/record.ts";
import type { DeclaredField } from "../../../operators/mod.ts";
import { type PartitionSlice, slicesOf } from "../../record-chunk.ts";
import type { TableSource } from "../../sql-request.ts";
import type { NodeChannel } from "../node-channel.ts";
import type { RecordDecoder } from "../record-decoder.ts";
import type { Database } from "./duckdb.ts";
import type { Needs } from "./needs/needs-types.ts";
import type { Interest } from "./shape.ts";
import { Stage, type Staged } from "./stage.ts";
import { folded } from "./tree.ts";

/** The columns of every table, with their types while they are staged. */
export const BUILT_IN = {
  partition: "double",
  offset: "double",
  time_ms: "double",
  key: "blob",
  value: "blob",
  headers: "varchar",
  event_time_ms: "double",
  header_list: "varchar",
  value_type: "varchar",
} as const;
/** `*` shows so many of them, and the others if the statement names them. */
const STAR_COLUMNS = 6;

/** The name of a built-in column. */
export type BuiltIn = keyof typeof BUILT_IN;

/** The prefix with which a statement names a field that has the name of a built-in column. */
export const FIELD_PREFIX = "field_";

/** Loads one topic. */
export class TableLoader {
  readonly needs: Needs;
  readonly source: TableSource;
  readonly stage: Stage;
  readonly columns: Partial<Record<BuiltIn, Staged>> = {};
  readonly decoder: RecordDecoder | undefined;
  /** The records that were read, also those that could not be decoded. */
  records = 0;
  /** The names of the fields that were decoded as decimals. */
  readonly #decimals = new Set<string>();
  readonly #cursor = new RecordCursor();
  readonly #needsFields: boolean;
  /** Whether a path begins with no key. */
  readonly #needsRoot: boolean;

  constructor(
    database: Database,
    number: number,
    needs: Needs,
    source: TableSource,
    decoder: RecordDecoder | undefined,
  ) {
    this.needs = needs;
    this.source = source;
    this.decoder = decoder;
    const interest = interestOf(needs);
    this.stage = new Stage(database, number, interest, needs.isAll);
    this.#needsRoot = needs.arrows.some(({ path }) => typeof path[0] !== "string");
    this.#needsFields = needs.isAll || this.#needsRoot || interest.names.size > 0;
    const named = new Set(
      needs.uses.map(({ steps: [first = ""] }) => folded(first).replace(/^_/, "")),
    );
    if (this.#needsRoot) named.add("value");
    for (const [i, [name, type]] of Object.entries(BUILT_IN).entries())
      if (named.has(name) || (needs.isAll && i < STAR_COLUMNS))
        this.columns[name as BuiltIn] = this.stage.addColumn(type);
  }

  /** @param number The table's index in the node's list of tables. */
  load(node: NodeChannel, number: number): void {
    const { ranges, sinceMs = 0 } = this.source;
    const ends = new Map(ranges.map(({ partition, to }) => [partition, to]));
    /** The partitions that have more records, with their next offsets. */
    const nexts = new Map(
      ranges.filter(({ from, to }) => from < to).map(({ partition, from }) => [partition, from]),
    );
    for (
      let [first, ...others] = nexts;
      first !== undefined && !this.#isFull;
      [first, ...others] = nexts
    ) {
      const [partition, offset] = first;
      const { body } = node.ask({ ask: "records", source: number, partition, offset, others });
      // Fetching a schema overwrites the answer.
      for (const slice of slicesOf(this.decoder?.registry === undefined ? body : body.slice())) {
        const [next, end = 0] = [nexts.get(slice.partition), ends.get(slice.partition)];
        // The node checks only for the partition that is asked for whether a gap is a loss.
        if (next === undefined || (slice.partition !== partition && slice.baseOffset > next))
          continue;
        this.#take(slice, next, end, sinceMs);
        const behind = slice.baseOffset + slice.count;
        if (behind >= end) nexts.delete(slice.partition);
        else if (behind > next) nexts.set(slice.partition, behind);
      }
      // The rest of its range has no records.
      if (nexts.get(partition) === offset) nexts.delete(partition);
    }
    this.stage.end();
  }

  /** What the schemas of the records say about the fields with this name. */
  declared(name: string): DeclaredField | undefined {
    return this.#decimals.has(name) ? { number: "decimal" } : this.decoder?.declared.get(name);
  }

  get #isFull(): boolean {
    return this.stage.rows >= this.needs.rowsMax;
  }

  #take(slice: PartitionSlice, from: number, to: number, sinceMs: number): void {
    const { partition, bytes } = slice;
    const cursor = this.#cursor.open(slice).skipTo(from);
    const isValueNeeded = this.#needsFields || this.decoder !== undefined;
    const addDecoded = (decoded: Json): void =>
      this.#addRow(
        partition,
        this.#needsFields ? encodeText(this.#jsonOf(decoded, "")) : undefined,
      );
    while (!this.#isFull && cursor.next() && cursor.offset < to) {
      if (cursor.timestampMs < sinceMs) continue;
      this.records += 1;
      const value =
        isValueNeeded && !cursor.isNull
          ? bytes.subarray(cursor.valueStart, cursor.valueEnd)
          : undefined;
      if (this.decoder === undefined || value === undefined) this.#addRow(partition, value);
      else
        this.decoder.decode(
          value,
          { partition, offset: cursor.offset, cursor },
          addDecoded,
          addDecoded,
        );
    }
  }

  /** Adds the record at the cursor, with this value. */
  #addRow(partition: number, value: Uint8Array | undefined): void {
    const { stage, columns } = this;
    const cursor = this.#cursor;
    if (columns.partition) stage.putNumber(columns.partition, partition);
    if (columns.offset) stage.putNumber(columns.offset, cursor.offset);
    if (columns.time_ms) stage.putNumber(columns.time_ms, cursor.timestampMs);
    if (columns.event_time_ms && cursor.eventTimeMs !== -1)
      stage.putNumber(columns.event_time_ms, cursor.eventTimeMs);
    if (columns.key && cursor.keyStart >= 0) stage.putBytes(columns.key, this.#keyOf(cursor));
    if (columns.headers && cursor.headersStart >= 0)
      stage.putBytes(columns.headers, encodeText(JSON.stringify(headerObjectOf(cursor))));
    if (columns.header_list && cursor.headersStart >= 0)
      stage.putBytes(columns.header_list, encodeText(JSON.stringify(listedHeadersOf(cursor))));
    if (value !== undefined) {
      const type = columns.value_type && this.decoder?.valueType;
      if (columns.value_type && type !== undefined)
        stage.putBytes(columns.value_type, encodeText(type));
      if (columns.value) stage.putBytes(columns.value, value);
      if (this.#needsFields) stage.putFields(value, this.#needsRoot);
    }
    stage.endRow();
  }

  /** A decoded key is a string as it is, so that it equals a plain key, and anything else as JSON. */
  #keyOf(cursor: RecordCursor): Uint8Array {
    const bytes = cursor.bytes.subarray(cursor.keyStart, cursor.keyEnd);
    const key = this.decoder?.key(bytes, cursor);
    if (key === undefined) return bytes;
    return encodeText(typeof key === "string" ? key : this.#jsonOf(key, ""));
  }

  /** Writes a decoded value with every decimal as a number, also those that a query returns as strings. */
  #jsonOf(value: Json, field: string): string {
    if (value instanceof Decimal) {
      if (this.#decimals.size < DECIMALS_MAX) this.#decimals.add(field);
      return value.toString();
    }
    if (!hasDecimal(value)) return writeJson(value);
    if (Array.isArray(value)) return `[${value.map((item) => this.#jsonOf(item, field))}]`;
    const members = Object.entries(value as Record<string, Json>);
    return `{${members.map(([key, item]) => `${JSON.stringify(key)}:${this.#jsonOf(item, key)}`)}}`;
  }
}

const DECIMALS_MAX = 10_000;

const hasDecimal = (value: Json): boolean =>
  typeof value === "object" &&
  value !== null &&
  (value instanceof Decimal || Object.values(value).some(hasDecimal));

function interestOf({ uses, arrows }: Needs): Interest {
  const namesOf = (steps: readonly (string | number)[]): string[] =>
    steps
      .filter((step) => typeof step === "string")
      .flatMap((step) => [folded(step), folded(step).replace(FIELD_PREFIX, "")]);
  const paths = arrows.map(({ path }) => path);
  const all = [...uses.map(({ steps }) => steps), ...paths];
  return {
    names: new Set(all.flatMap(namesOf)),
    wholes: new Set(
      all.flatMap((steps) => namesOf(steps.filter((step) => typeof step === "string").slice(-1))),
    ),
    indexes: new Set(paths.flat().filter((step) => typeof step === "number")),
    keys: 0,
  };
}

// The table into which a topic's records are loaded. It has the built-in columns that a statement needs, and the JSON of each
// field that it needs, because types are known only after the last record. DuckDB moves it to the disk as memory runs out.

import { isUtf8 } from "node:buffer";
import { JsonScanner, OPEN_LIST, OPEN_OBJECT } from "../../../../base/lib/json/json-scanner.ts";
import { type Appender, type Database, STAGE } from "./duckdb.ts";
import { type Interest, type Member, Shape } from "./shape.ts";
import { ColumnBuffer, VECTOR_ROWS } from "./vectors.ts";

/** Rows are appended once their strings have so many bytes. */
const BATCH_BYTES = 1 << 20;
/** The appender is flushed once it has so many bytes. */
const HELD_BYTES = 2 << 20;

/** Half of a surrogate pair, as a program writes it that has cut a string in two, or else any other escape. */
export const HALF_PAIR = /\\ud[89ab]..\\ud[c-f]..|(\\ud[89a-f]..)|\\./gi;

/** The JSON of a record without a byte order mark. */
export const withoutMark = (bytes: Uint8Array): Uint8Array =>
  bytes[0] === 0xef && bytes[1] === 0xbb && bytes[2] === 0xbf ? bytes.subarray(3) : bytes;

/** A column of the table. */
export interface Staged {
  readonly name: string;
  readonly buffer: ColumnBuffer;
  /** The number of the last row that has a cell. Of a repeated key, the first counts. */
  lastRow: number;
  /** Whether some cell of a `blob` is not UTF-8. */
  isBinary: boolean;
}

/** Loads the rows of one table. */
export class Stage {
  readonly table: string;
  /** The records as a whole. Its members are the fields. */
  readonly root: Shape;
  readonly fields = new Map<Member, Staged>();
  rows = 0;
  /** Whether some value is not JSON as it stands, and whether some string has half of a surrogate pair. DuckDB parses neither. */
  hasOtherValues = false;
  hasHalfPairs = false;
  readonly #database: Database;
  readonly #name: string;
  readonly #columns: Staged[] = [];
  #createdColumns = 0;
  #appender: Appender | undefined;
  #heldBytes = 0;
  /** The strings of the rows that wait to be appended. */
  #bytes = Buffer.allocUnsafeSlow(2 * BATCH_BYTES);
  #length = 0;
  #row = 0;
  /** The needed members of the current record, and the start and end of each value. */
  readonly #members: Member[] = [];
  readonly #places: number[] = [];

  constructor(database: Database, number: number, interest: Interest, isAll: boolean) {
    this.#database = database;
    this.#name = `t${number}`;
    this.table = `${STAGE}.${this.#name}`;
    this.root = new Shape(interest, isAll);
  }

  addColumn(type: ColumnBuffer["type"]): Staged {
    const name = `c${this.#columns.length}`;
    const column = { name, buffer: new ColumnBuffer(type), lastRow: -1, isBinary: false };
    this.#columns.push(column);
    return column;
  }

  putNumber({ buffer }: Staged, number: number): void {
    buffer.setNumber(this.#row, number);
  }

  putBytes(column: Staged, bytes: Uint8Array): void {
    this.#reserve(bytes.length);
    this.#bytes.set(bytes, this.#length);
    column.buffer.setString(this.#row, this.#length, this.#length + bytes.length);
    column.isBinary ||= !isUtf8(bytes);
    this.#length += bytes.length;
  }

  /** Puts the needed fields of a value into the current row. @param isRootNeeded Whether a value that is no object matters. */
  putFields(value: Uint8Array, isRootNeeded: boolean): void {
    const bytes = withoutMark(value);
    // A nested value is copied a second time when its types are noted.
    this.#reserve(2 * bytes.length);
    const json = new JsonScanner(bytes, this.#bytes);
    json.length = this.#length;
    const isObject = json.peek() === OPEN_OBJECT;
    const count = (isObject || isRootNeeded) && isUtf8(bytes) ? this.#scan(json, isObject) : -1;
    this.hasOtherValues ||= count < 0 || bytes !== value;
    if (count < 0) return;
    if (json.hasSurrogates && !this.hasHalfPairs)
      this.hasHalfPairs = Buffer.from(bytes)
        .toString()
        .matchAll(HALF_PAIR)
        .some(([, half]) => half);
    if (!isObject) this.#note(this.root, this.#length, json.length, json.length);
    else this.#length = json.length;
    for (let i = 0; i < count; i++) {
      const member = this.#members[i] as Member;
      const start = this.#places[2 * i] as number;
      const end = this.#places[2 * i + 1] as number;
      const column =
        this.fields.get(member) ?? this.fields.getOrInsert(member, this.addColumn("varchar"));
      if (column.lastRow === this.rows) continue;
      column.lastRow = this.rows;
      this.#note(member.shape as Shape, start, end, this.#length);
      // Only `null` begins with this letter.
      if (this.#bytes[start] !== 110) column.buffer.setString(this.#row, start, end);
    }
  }

  endRow(): void {
    this.rows += 1;
    this.#row += 1;
    if (this.#row === VECTOR_ROWS || this.#length >= BATCH_BYTES) this.#append();
  }

  /** Completes the table. */
  end(): void {
    this.#append();
    this.#close();
  }

  #append(): void {
    if (this.#columns.length === 0) this.addColumn("double");
    const appender = this.#createdColumns < this.#columns.length ? this.#widen() : this.#appender;
    const vectors = this.#columns.map(({ buffer }) => buffer.take(this.#row, this.#bytes));
    if (this.#row > 0) appender?.append(this.#row, vectors);
    this.#heldBytes += vectors.reduce((sum, { data }) => sum + data.length, this.#length);
    [this.#row, this.#length] = [0, 0];
    if (this.#heldBytes < HELD_BYTES) return;
    appender?.flush();
    this.#heldBytes = 0;
  }

  /** Creates the table, or the columns that it lacks. */
  #widen(): Appender {
    this.#close();
    const added = this.#columns
      .slice(this.#createdColumns)
      .map(({ name, buffer }) => `${name} ${buffer.type}`);
    if (this.#createdColumns === 0) this.#database.run(`create table ${this.table} (${added})`);
    else for (const column of added) this.#database.run(`alter table ${this.table} add ${column}`);
    this.#createdColumns = this.#columns.length;
    this.#appender = this.#database.appender(
      this.#name,
      this.#columns.map(({ buffer }) => buffer.type),
    );
    return this.#appender;
  }

  #close(): void {
    this.#appender?.flush();
    this.#appender?.close();
  }

  /** Copies the values of the needed members. Returns their number; -1 if the record is not JSON, which shows only at its end. */
  #scan(json: JsonScanner, isObject: boolean): number {
    let count = 0;
    let member: Member | undefined;
    try {
      if (!isObject) json.value();
      for (
        let isMore = isObject && json.enter(OPEN_OBJECT);
        isMore;
        isMore = json.next(OPEN_OBJECT)
      ) {
        member = this.root.memberAt(json, member);
        if (member?.shape === undefined) {
          json.skip();
          continue;
        }
        this.#members[count] = member;
        this.#places[2 * count] = json.length;
        json.value();
        this.#places[2 * count + 1] = json.length;
        count += 1;
      }
      json.end();
      return count;
    } catch (error) {
      if (error instanceof SyntaxError) return -1;
      throw error;
    }
  }

  /** @param free Where the bytes that are not in use begin. */
  #note(shape: Shape, start: number, end: number, free: number): void {
    const bytes = this.#bytes;
    if (bytes[start] !== OPEN_OBJECT && bytes[start] !== OPEN_LIST) {
      shape.takeScalar(bytes, start, end);
      return;
    }
    const json = new JsonScanner(bytes, bytes);
    [json.at, json.length] = [start, free];
    shape.take(json);
  }

  #reserve(bytes: number): void {
    if (this.#length + bytes <= this.#bytes.length) return;
    const grown = Buffer.allocUnsafeSlow(this.#length + bytes + BATCH_BYTES);
    this.#bytes.copy(grown, 0, 0, this.#length);
    this.#bytes = grown;
  }
}

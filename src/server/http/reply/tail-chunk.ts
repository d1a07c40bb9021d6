// Writes the records of a tail (streaming read) in its form. For the value `hi` at offset 7 of the second of two partitions:
//
//   raw      hi\n
//   lines    {"offset":7,…}\n
//   events   id: 7:kqzvma.5\ndata: {"offset":7,…}\n\n         in a tail of that partition
//            id: 0:3,1:8:bdwtrx.5\ndata: {"offset":7,…}\n\n   in a tail of the topic

import { limits } from "../../../base/config/mod.ts";
import { RecordCursor, type RecordSlice } from "../../../base/model/record.ts";
import { signalText } from "./event-stream.ts";
import { type Literal, literalOf } from "./json-buffer.ts";
import { type Encoding, RecordWriter } from "./record-writer.ts";

/** Output format of a record stream. `events`: Server-Sent Events. `lines`: one JSON object per line. `raw`: only values, one per line. */
export type TailForm = "events" | "lines" | "raw";

/** What a tail sends. */
export interface TailShape {
  /** The partition whose records are streamed. Undefined: all partitions. */
  readonly partition: number | undefined;
  readonly form: TailForm;
  readonly encoding: Encoding;
  /** If set, the records of other keys are passed over. */
  readonly key?: Uint8Array | undefined;
}

/** The id line of the events of one partition, in which only one number changes: the record's offset plus `ahead`. */
interface IdLine {
  readonly before: Literal;
  readonly ahead: number;
  readonly after: Literal;
}

const NEWLINE = 10;
const DATA = literalOf("data: ");
const ID = literalOf("id: ");
const FIRST_PARTITION_ID = literalOf("id: 0:");

const cursor = new RecordCursor();

/** Offsets by partition, as requests and event ids state them: `0:5,1:0`. */
export const offsetsText = (offsets: readonly number[]): string =>
  offsets.map((offset, partition) => `${partition}:${offset}`).join();

/** With many partitions an id would be longer than most records, so it is sent only at the end of a chunk. */
export const hasLongIds = (offsets: readonly number[]): boolean =>
  offsets.length > limits.TAIL_ID_PARTITIONS_MAX;

/** One chunk of a tail, while it is built. */
export class TailChunk {
  records = 0;
  valueBytes = 0;
  readonly #shape: TailShape;
  readonly #offsets: number[];
  readonly #bytesMax: number;
  readonly #origin: string;
  readonly #writer: RecordWriter;

  /**
   * @param offsets The tail's next offset in each of its partitions. The chunk moves them past what it has written.
   * @param bytesMax The size from which the chunk takes no further record.
   * @param origin What follows the position in an id.
   */
  constructor(shape: TailShape, offsets: number[], bytesMax: number, origin: string) {
    this.#origin = origin;
    this.#shape = shape;
    this.#bytesMax = bytesMax;
    this.#offsets = offsets;
    this.#writer = new RecordWriter(shape.encoding);
  }

  /**
   * Writes a partition's records below `endOffset`, as far as the chunk has room. Throws `DamagedRecords`.
   * @param part The partition's index in the offsets.
   */
  append(part: number, slices: readonly RecordSlice[], endOffset: number): void {
    const offsets = this.#offsets;
    const { form, key, partition = part } = this.#shape;
    const { out } = this.#writer;
    // A read by key has nothing to write of most partitions.
    let id: IdLine | undefined;
    this.#writer.partition = partition;
    for (const slice of slices) {
      cursor.open(slice).skipTo(offsets[part] as number);
      while (cursor.next()) {
        if (key !== undefined && cursor.offset < endOffset && !cursor.hasKey(key)) continue;
        if (out.length >= this.#bytesMax) return;
        if (cursor.offset >= endOffset) {
          offsets[part] = endOffset;
          return;
        }
        if (form === "raw") out.raw(cursor.bytes, cursor.valueStart, cursor.valueEnd);
        else if (form === "lines") this.#writer.record(cursor);
        else {
          id ??= this.#idLineOf(part);
          this.#event(id);
        }
        out.byte(NEWLINE);
        offsets[part] = cursor.offset + 1;
        this.records += 1;
        this.valueBytes += cursor.valueEnd - cursor.valueStart;
      }
      offsets[part] = Math.max(offsets[part] as number, slice.baseOffset + slice.count);
    }
  }

  /** Returns the chunk, whose memory the caller may pass to `reuseMemory`; undefined if it has no record. */
  finish(): Uint8Array | undefined {
    const { out } = this.#writer;
    if (this.records === 0) return undefined;
    if (this.#shape.form === "events" && hasLongIds(this.#offsets))
      out.text(signalText("position", offsetsText(this.#offsets) + this.#origin));
    const chunk = out.take();
    out.end();
    return chunk;
  }

  #idLineOf(part: number): IdLine | undefined {
    const end = `${this.#origin}\n`;
    if (this.#shape.partition !== undefined) return { before: ID, ahead: 0, after: literalOf(end) };
    if (this.#offsets.length === 1)
      return { before: FIRST_PARTITION_ID, ahead: 1, after: literalOf(end) };
    if (hasLongIds(this.#offsets)) return undefined;
    let [before, after] = ["id: ", ""];
    for (const [other, offset] of this.#offsets.entries())
      if (other < part) before += `${other}:${offset},`;
      else if (other > part) after += `,${other}:${offset}`;
    return { before: literalOf(`${before}${part}:`), ahead: 1, after: literalOf(after + end) };
  }

  #event(id: IdLine | undefined): void {
    const { out } = this.#writer;
    out.reserve(id === undefined ? 0 : id.before.length + id.after.length);
    if (id !== undefined) {
      out.literal(id.before);
      out.decimal(cursor.offset + id.ahead);
      out.literal(id.after);
    }
    out.literal(DATA);
    this.#writer.record(cursor);
    out.byte(NEWLINE);
  }
}

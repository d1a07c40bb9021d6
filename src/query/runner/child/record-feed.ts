// Iterates over the records of a topic for a query: the records of one partition, or of several partitions merged by time.
// The query process fetches the records from the node, and copies them into its own buffers.

import { isUtf8 } from "node:buffer";
import { limits } from "../../../base/config/mod.ts";
import { assert } from "../../../base/lib/assert.ts";
import { headerObjectOf, listedHeadersOf } from "../../../base/model/header-list.ts";
import { RecordCursor, type RecordSlice } from "../../../base/model/record.ts";
import type { Fields, StreamRecord, Value } from "../../operators/mod.ts";
import { slicesOf } from "../record-chunk.ts";
import type { PartitionRange } from "../sql-request.ts";
import type { StreamSource } from "../stream-request.ts";
import type { NodeChannel } from "./node-channel.ts";

const NOTHING = new Uint8Array(0);
const NO_HEADERS: Fields = {};

/** A query's cursor over the records of one partition. The query also reads the fields of the current record from this object. */
export class PartitionFeed implements StreamRecord {
  readonly partition: number;
  readonly cursor = new RecordCursor();
  /** Offset of the record at the query's cursor in this partition. */
  offset = -1;
  timeMs = 0;
  /** The decoded value of the current record, which the caller sets after decoding. */
  value: Fields = {};
  /** Decodes a framed key; its result undefined leaves the key as it is. */
  decodeKey: ((bytes: Uint8Array) => Value | undefined) | undefined;
  /** Tells the type of the value that was decoded last. */
  decoded: { readonly valueType: string | undefined } | undefined;
  /** The key of the record at `#keyOffset`: a query can ask for it several times. */
  #key: Value = null;
  #keyOffset = -1;
  /** Whether the cursor is at a record that the query has not consumed yet. */
  hasRecord = false;
  /**
   * Whether only the offset and time of the partition's current record are in memory: the record is too large to keep
   * while the query first consumes other partitions. `load` fetches the record again.
   */
  isParked = false;
  /** The partition's first offset that the query has not consumed. */
  position: number;
  /** See `JoinInput`. */
  hasHidden = false;
  readonly #endOffset: number;
  /** How many bytes of this partition's records one fetch from the node requests. */
  readonly readBytes: number;
  /** Maximum bytes of fetched records that this partition buffers while the merge consumes other partitions. */
  readonly #keptBytesMax: number;
  /** The buffer into which newly fetched records are copied. Its first `#used` bytes are in use. */
  #buffer: Uint8Array<ArrayBuffer> = NOTHING;
  #used = 0;
  /** The second of two record buffers, with records fetched earlier. It can be reused once the query has consumed all of them. */
  #earlier: Uint8Array<ArrayBuffer> = NOTHING;
  #slices: RecordSlice[] = [];
  /** Whether the next records fetched for this partition of the query must stay in memory even if they exceed its buffer limit. */
  #mustKeep: boolean;
  readonly #isAlone: boolean;

  /** @param partitions Number of partitions that the query reads at the same time. */
  constructor({ partition, from, to }: PartitionRange, partitions: number) {
    this.partition = partition;
    this.position = from;
    this.#endOffset = to;
    this.readBytes = Math.min(
      limits.STREAM_READ_BYTES,
      Math.floor(limits.STREAM_SOURCE_BYTES / partitions),
    );
    this.#keptBytesMax = 2 * this.readBytes;
    this.#isAlone = partitions === 1;
    this.#mustKeep = this.#isAlone;
  }

  /** Size in bytes of the current record's stored value. */
  get bytes(): number {
    return this.cursor.valueEnd - this.cursor.valueStart;
  }

  /** The current record's key: decoded, as text, or as base64 if it is not UTF-8; null when the record has no key. */
  get key(): Value {
    const { bytes, keyStart, keyEnd } = this.cursor;
    if (keyStart < 0) return null;
    if (this.#keyOffset === this.offset) return this.#key;
    const key = Buffer.from(bytes.buffer, bytes.byteOffset + keyStart, keyEnd - keyStart);
    const decoded = this.decodeKey?.(key);
    this.#key = decoded === undefined ? key.toString(isUtf8(key) ? "utf8" : "base64") : decoded;
    this.#keyOffset = this.offset;
    return this.#key;
  }

  get valueType(): string | undefined {
    return this.cursor.isNull ? undefined : this.decoded?.valueType;
  }

  get headers(): Fields {
    return this.cursor.headersStart < 0 ? NO_HEADERS : headerObjectOf(this.cursor);
  }

  get headerList(): readonly Fields[] {
    return listedHeadersOf(this.cursor);
  }

  get eventTimeMs(): number | undefined {
    return this.cursor.eventTimeMs === -1 ? undefined : this.cursor.eventTimeMs;
  }

  /** Whether the query has consumed all records that the partition had when the query started. */
  get isAtEnd(): boolean {
    return !this.hasRecord && this.position >= this.#endOffset;
  }

  /** Moves the cursor to the partition's next record, unless the current record is unconsumed. Returns `fill` if records must be fetched first. */
  step(): "record" | "fill" | "end" {
    if (this.hasRecord) return "record";
    for (;;) {
      const [slice] = this.#slices;
      if (slice === undefined) {
        // Drop an oversized buffer: one large record must not keep its memory until the query ends.
        if (this.#buffer.length > this.#keptBytesMax) this.#buffer = NOTHING;
        return this.position >= this.#endOffset ? "end" : "fill";
      }
      while (this.cursor.next()) {
        if (this.cursor.offset < this.position) continue;
        if (this.cursor.offset >= this.#endOffset) {
          this.position = Math.max(this.position, this.#endOffset);
          this.#slices = [];
          return "end";
        }
        this.offset = this.cursor.offset;
        this.position = this.offset;
        this.timeMs = this.cursor.timestampMs;
        this.hasRecord = true;
        return "record";
      }
      const behind = Math.min(slice.baseOffset + slice.count, this.#endOffset);
      this.position = Math.max(this.position, behind);
      this.#slices.shift();
      this.#enter();
    }
  }

  /** Marks the record at the cursor as consumed by the query. Its bytes stay valid until the next `step`. */
  consume(): void {
    this.hasRecord = false;
    this.position = this.offset + 1;
    this.#mustKeep = this.#isAlone;
  }

  /** Makes the next `step` fetch and keep the current record, whose bytes were dropped to save memory. */
  load(): void {
    this.isParked = false;
    this.hasRecord = false;
    this.#mustKeep = true;
  }

  /** The offset that follows the partition's buffered records; undefined when the buffer has no room for more. */
  get wantedOffset(): number | undefined {
    const last = this.#slices.at(-1);
    const next = last === undefined ? this.position : last.baseOffset + last.count;
    const hasRoom = !this.isParked && (this.#used < this.readBytes || this.#canChange);
    return hasRoom && next < this.#endOffset ? next : undefined;
  }

  /** Buffers records of this partition that the node came across while it read another partition. */
  take(slice: RecordSlice): void {
    const size = slice.end - slice.start;
    const next = this.wantedOffset;
    const end = slice.baseOffset + slice.count;
    const isNext = next !== undefined && slice.baseOffset <= next && next < end;
    if (!isNext || end > this.#endOffset || size > this.#keptBytesMax) return;
    const isFirst = this.#slices.length === 0;
    if (this.#used + size > this.#buffer.length) {
      if (!this.#canChange) return;
      const free = this.#earlier;
      this.#earlier = this.#buffer;
      this.#buffer = free.length >= size ? free : new Uint8Array(this.#keptBytesMax);
      this.#used = 0;
    }
    this.#slices.push(this.#copied(slice));
    if (isFirst) this.#enter();
  }

  /** Whether the query has consumed all records in the older of the two record buffers, so that this buffer can be reused. */
  get #canChange(): boolean {
    const [first] = this.#slices;
    return first === undefined || first.bytes === this.#buffer;
  }

  /** Buffers the records that were fetched for this partition. The given bytes are valid only until the next fetch. */
  keep(slices: readonly RecordSlice[]): void {
    const size = slices.reduce((sum, { start, end }) => sum + end - start, 0);
    const isKept = this.#mustKeep || size <= this.#keptBytesMax;
    this.#used = 0;
    if (isKept && this.#buffer.length < size)
      this.#buffer = new Uint8Array(Math.max(size, this.#keptBytesMax));
    this.#slices = isKept ? slices.map((slice) => this.#copied(slice)) : [...slices];
    // The remaining records have been deleted.
    if (this.#slices.length === 0) this.position = Math.max(this.position, this.#endOffset);
    this.#enter();
    if (!isKept) this.#park();
  }

  /** Notes the offset and time of the partition's next record, then drops the fetched bytes to save memory. */
  #park(): void {
    this.isParked = this.step() === "record";
    this.#slices = [];
    this.cursor.reset(NOTHING, 0, 0);
  }

  /** Copies fetched records into a buffer that is reused: new buffers would create a megabyte of garbage per millisecond. */
  #copied(slice: RecordSlice): RecordSlice {
    const start = this.#used;
    this.#buffer.set(slice.bytes.subarray(slice.start, slice.end), start);
    this.#used += slice.end - slice.start;
    return { ...slice, bytes: this.#buffer, start, end: this.#used };
  }

  #enter(): void {
    const [slice] = this.#slices;
    if (slice === undefined) return;
    this.cursor.open(slice);
  }
}

/** Merges the records of several partitions by time. For equal times the lower partition comes first. */
export class RecordFeed {
  readonly parts: readonly PartitionFeed[];
  readonly #node: NodeChannel;
  readonly #source: number;
  readonly #recordsMax: number;
  readonly #byNumber: ReadonlyMap<number, PartitionFeed>;
  /** The partitions whose next record is known, sorted for the merge by time: the earliest record is last. */
  readonly #known: PartitionFeed[] = [];
  /** The partitions whose next record must still be found before the merge by time can continue. */
  readonly #unknown: PartitionFeed[];
  /** Number of records that the query has consumed. */
  consumed = 0;

  /** @param source Index of the query's input topic: 0, or 1 for the right side of a join. */
  constructor(
    node: NodeChannel,
    source: number,
    { ranges, recordsMax = Infinity }: Pick<StreamSource, "ranges" | "recordsMax">,
  ) {
    this.#node = node;
    this.#source = source;
    this.parts = ranges.map((range) => new PartitionFeed(range, ranges.length));
    this.#unknown = [...this.parts];
    this.#byNumber = new Map(this.parts.map((part) => [part.partition, part]));
    this.#recordsMax = recordsMax;
  }

  /** Whether the query has consumed all records that existed when it started. */
  get isAtEnd(): boolean {
    return this.parts.every((part) => part.isAtEnd);
  }

  /** Returns the partition that has the next record in time order; undefined after the last record. */
  next(): PartitionFeed | undefined {
    while (this.consumed < this.#recordsMax) {
      const part = this.#unknown.at(-1);
      if (part === undefined) {
        const first = this.#known.at(-1);
        if (first?.isParked !== true) return first;
        first.load();
        this.#known.pop();
        this.#unknown.push(first);
        continue;
      }
      const state = part.step();
      if (state === "fill") {
        this.#fill(part);
      } else {
        this.#unknown.pop();
        if (state === "record") this.#insert(part);
      }
    }
    return undefined;
  }

  /** Fetches more records of a partition from the node, plus the records of other partitions that the node comes across. */
  #fill(part: PartitionFeed): void {
    const others = this.parts.flatMap((other): readonly [number, number][] => {
      const offset = other === part ? undefined : other.wantedOffset;
      return offset === undefined ? [] : [[other.partition, offset]];
    });
    const { partition, position: offset, readBytes: bytes } = part;
    const wanted = { source: this.#source, partition, offset, bytes, others };
    const own: RecordSlice[] = [];
    for (const slice of slicesOf(this.#node.ask({ ask: "records", ...wanted }).body))
      if (slice.partition === partition) own.push(slice);
      else this.#byNumber.get(slice.partition)?.take(slice);
    part.keep(own);
  }

  /** Consumes the current record of the partition that `next` returned. Its bytes stay valid until `next` is called again. */
  consume(part: PartitionFeed): void {
    assert(this.#known.pop() === part, "The consumed record must be the next one");
    part.consume();
    this.#unknown.push(part);
    this.consumed += 1;
  }

  #insert(part: PartitionFeed): void {
    const isLater = (other: PartitionFeed): boolean =>
      other.timeMs > part.timeMs ||
      (other.timeMs === part.timeMs && other.partition > part.partition);
    let low = 0;
    for (let high = this.#known.length; low < high; ) {
      const middle = (low + high) >> 1;
      if (isLater(this.#known[middle] as PartitionFeed)) low = middle + 1;
      else high = middle;
    }
    if (low === this.#known.length) this.#known.push(part);
    else this.#known.splice(low, 0, part);
  }
}

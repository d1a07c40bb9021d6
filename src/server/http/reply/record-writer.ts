// The one encoder of records for HTTP: pages, leases and tails. It writes JSON straight from the stored bytes, without a string
// or an object for a record:
//
//   {"offset":7,"partition":0,"timestamp_ms":1700000000000,"value":"hi","key_b64":"/w==","headers":{"a":"b"}}
//
// Here the value was UTF-8, and the key was the byte 0xFF, which is not. A key or a value is first written as text. If that fails,
// the buffer is set back and it is written as base64. Headers work alike: *plain* ones are written directly, and at the first that
// is not, all are written again by the slower `writeHeaderMembers`. Headers are plain if their names and values are UTF-8, no value is
// null, and no name is repeated or begins with a digit.

import { compareBytes } from "../../../base/lib/codecs/bytes.ts";
import { relieveMemory } from "../../../base/lib/runtime/collector.ts";
import { headerReplyBytesOf, writeHeaderMembers } from "../../../base/model/header-list.ts";
import { eachHeader, type RecordCursor } from "../../../base/model/record.ts";
import { JsonBuffer, type Literal, literalOf } from "./json-buffer.ts";

/** The JSON before a key or a value, in both encodings. */
interface Opening {
  readonly text: Literal;
  readonly b64: Literal;
}

const openingOf = (name: string): Opening => ({
  text: literalOf(`,"${name}":"`),
  b64: literalOf(`,"${name}_b64":"`),
});

const VALUE = openingOf("value");
const KEY = openingOf("key");
const OFFSET = literalOf('{"offset":');
const PARTITION = literalOf(',"partition":');
const TIMESTAMP = literalOf(',"timestamp_ms":');
const NULL = literalOf("null");
const EVENT_TIME = literalOf(',"event_time_ms":');
/** For a time before 1970: `decimal` writes no sign. */
const EARLY_EVENT_TIME = literalOf(',"event_time_ms":-');
const HEADERS = literalOf(',"headers":{');
const AFTER_NAME = literalOf('":"');
// The bytes of ASCII characters.
const QUOTE = 34;
const COMMA = 44;
const CLOSING_BRACE = 125;
const DIGIT_0 = 48;
const DIGIT_9 = 57;

/** Most headers that are written directly. Each name is compared with all before it. */
const PLAIN_HEADERS_MAX = 32;
/** Headers of so many bytes leave enough garbage to matter. */
const LONG_HEADERS_BYTES = 65_536;

/** The start and the end of each name among the headers that are being written. */
const names = new Int32Array(2 * PLAIN_HEADERS_MAX);

/** The encoding of record keys and values in a reply. With `text`, those that are not UTF-8 are base64 all the same. */
export type Encoding = "text" | "b64";

/** Encodes the records of one reply into `out`. */
export class RecordWriter {
  readonly out = new JsonBuffer();
  /** The partition of the records that are written next. */
  partition = 0;
  readonly #isBase64: boolean;
  /** The stored bytes with the headers that are being written. */
  #headerBytes: Uint8Array | undefined;
  /** How many of these headers are written; -1 if one was not plain. */
  #headerCount = 0;

  constructor(encoding: Encoding) {
    this.#isBase64 = encoding === "b64";
  }

  /** Writes the record at the cursor as a JSON object. */
  record(cursor: RecordCursor): void {
    const { out } = this;
    this.#place(cursor);
    if (cursor.isNull) {
      out.literal(this.#isBase64 ? VALUE.b64 : VALUE.text);
      // The opening ends with the quote of a string.
      out.length -= 1;
      out.literal(NULL);
    } else this.#content(VALUE, cursor.bytes, cursor.valueStart, cursor.valueEnd);
    // -1 stands for no event time, as in Kafka.
    if (cursor.eventTimeMs !== -1) {
      out.literal(cursor.eventTimeMs < 0 ? EARLY_EVENT_TIME : EVENT_TIME);
      out.decimal(Math.abs(cursor.eventTimeMs));
    }
    if (cursor.keyStart >= 0) this.#content(KEY, cursor.bytes, cursor.keyStart, cursor.keyEnd);
    if (cursor.headersStart >= 0 && !this.#plainHeaders(cursor)) this.#anyHeaders(cursor);
    out.byte(CLOSING_BRACE);
  }

  /** Writes only the place, the time and the key of the record at the cursor. */
  keyRecord(cursor: RecordCursor): void {
    this.#place(cursor);
    if (cursor.keyStart >= 0) this.#content(KEY, cursor.bytes, cursor.keyStart, cursor.keyEnd);
    this.out.byte(CLOSING_BRACE);
  }

  /** Appends members, given as JSON text, to the object of the last record written. */
  members(text: string): void {
    this.out.length -= 1;
    this.out.text(`,${text}}`);
  }

  comma(): void {
    this.out.reserve(1);
    this.out.byte(COMMA);
  }

  /** Opens a record's object with its offset, partition and time. */
  #place({ offset, timestampMs }: RecordCursor): void {
    const { out } = this;
    // Every reservation includes room for names and numbers.
    out.reserve(0);
    out.literal(OFFSET);
    out.decimal(offset);
    out.literal(PARTITION);
    out.decimal(this.partition);
    out.literal(TIMESTAMP);
    out.decimal(timestampMs);
  }

  /** Writes a key or a value as a member, whose name gets the suffix `_b64` if it is not written as text. */
  #content(opening: Opening, source: Uint8Array, start: number, end: number): void {
    const { out } = this;
    const before = out.length;
    if (!this.#isBase64) out.literal(opening.text);
    if (this.#isBase64 || !out.string(source, start, end)) {
      out.length = before;
      out.literal(opening.b64);
      out.base64(source, start, end);
    }
    out.byte(QUOTE);
  }

  /** Writes the usual headers, which an object of texts shows exactly. Returns false, and writes nothing, for others. */
  #plainHeaders({ bytes, headersStart, headersEnd, flags }: RecordCursor): boolean {
    const { out } = this;
    const before = out.length;
    this.#headerBytes = bytes;
    this.#headerCount = 0;
    out.literal(HEADERS);
    eachHeader(bytes, headersStart, headersEnd, flags, this.#visitHeader);
    if (this.#headerCount >= 0) out.byte(CLOSING_BRACE);
    else out.length = before;
    return this.#headerCount >= 0;
  }

  /** Writes one header. Returns true, which ends the visit, if it is not plain. A field, so that no record allocates a closure. */
  readonly #visitHeader: Parameters<typeof eachHeader>[4] = (nameStart, nameEnd, start, end) => {
    const { out } = this;
    const bytes = this.#headerBytes as Uint8Array;
    const count = this.#headerCount;
    this.#headerCount = -1;
    if (start < 0 || !keepsPlace(bytes, nameStart, nameEnd, count)) return true;
    if (count > 0) out.byte(COMMA);
    out.byte(QUOTE);
    if (!out.string(bytes, nameStart, nameEnd)) return true;
    out.literal(AFTER_NAME);
    if (!out.string(bytes, start, end)) return true;
    out.byte(QUOTE);
    this.#headerCount = count + 1;
    return false;
  };

  /** Writes headers of any kind, by way of strings. */
  #anyHeaders(cursor: RecordCursor): void {
    const isLong = cursor.headersEnd - cursor.headersStart > LONG_HEADERS_BYTES;
    // About the size of their JSON. A buffer that doubles its way there leaves as much garbage.
    if (isLong) this.out.reserve(Math.ceil(headerReplyBytesOf(cursor) / 2));
    writeHeaderMembers(cursor, (json) => {
      if (isLong) relieveMemory();
      this.out.text(json);
    });
  }
}

/**
 * Whether the header at `index` keeps its place when a client parses the headers as an object: JavaScript moves names like `7` to
 * the front, and merges equal names. Notes the name in `names`, for the headers after it.
 */
function keepsPlace(bytes: Uint8Array, start: number, end: number, index: number): boolean {
  const first = bytes[start] as number;
  if (index === PLAIN_HEADERS_MAX || (first >= DIGIT_0 && first <= DIGIT_9)) return false;
  for (let i = 0; i < 2 * index; i += 2)
    if (compareBytes(bytes, start, end, bytes, names[i] as number, names[i + 1] as number) === 0)
      return false;
  names[2 * index] = start;
  names[2 * index + 1] = end;
  return true;
}

// A record's headers exactly as they are stored: in order, with repeated names, any bytes and null values. Also their two forms
// in JSON: `headers`, an object of texts, and `header_list`, which loses nothing.

import { isUtf8 } from "node:buffer";
import { decodeLatin1, decodeText, encodeText } from "../lib/codecs/bytes.ts";
import { type PackedHeaders, type PackedRecord, packedHeadersOf } from "./packed-headers.ts";
import type { PlainRecord } from "./produce.ts";
import { eachHeader, putVarint, type RecordCursor, traitsOf, varintSize } from "./record.ts";

/** One header of a record. */
export interface Header {
  readonly name: Uint8Array;
  /** Undefined: null. */
  readonly value: Uint8Array | undefined;
}

/** A copy of a stored record, with headers that can be read and changed. */
export interface CopiedRecord extends Omit<PackedRecord, "headers"> {
  readonly headers: readonly Header[];
}

/** One item of `header_list`. A name that is not UTF-8 comes as `name_b64`. */
type ListedHeader = ({ readonly name: string } | { readonly name_b64: string }) & {
  readonly value_b64: string | null;
};

/** The headers of a record in JSON. */
interface HeaderMembers {
  readonly headers: Readonly<Record<string, string>>;
  readonly header_list?: readonly ListedHeader[];
}

/** The rule for `header_list`, as error messages state it. */
export const HEADER_LIST_RULE =
  "must be a list of objects, each with name or name_b64, and with value or value_b64, which may be null";

/** The header with a name and a value in UTF-8. */
export const textHeader = ([name, value]: readonly [string, string]): Header => ({
  name: encodeText(name),
  value: encodeText(value),
});

/** Copies the record at the cursor. */
export function copyOf(cursor: RecordCursor): CopiedRecord {
  const { bytes, keyStart, keyEnd, valueStart, valueEnd, isNull, eventTimeMs } = cursor;
  const key = keyStart < 0 ? undefined : bytes.slice(keyStart, keyEnd);
  const value = bytes.slice(valueStart, valueEnd);
  return { key, headers: headerListOf(cursor), value, isNull, eventTimeMs };
}

/** Encodes the headers of a record, so that it can be written. */
export function plainOf({ key, headers, value, isNull, eventTimeMs }: CopiedRecord): PlainRecord {
  const hasNull = headers.some((header) => header.value === undefined);
  const traits = traitsOf(isNull, hasNull, eventTimeMs);
  if (headers.length === 0) return { key, headers: undefined, value, traits };
  const lengthOf = (part: Header["value"]): number =>
    part === undefined ? 0 : part.length + Number(hasNull);
  const size = headers.reduce(
    (sum, header) => sum + varintSize(header.name.length) + varintSize(lengthOf(header.value)),
    headerBytes(headers),
  );
  const bytes = new Uint8Array(size);
  let at = 0;
  for (const header of headers) {
    at = putVarint(bytes, at, header.name.length);
    bytes.set(header.name, at);
    at = putVarint(bytes, at + header.name.length, lengthOf(header.value));
    if (header.value !== undefined) bytes.set(header.value, at);
    at += header.value?.length ?? 0;
  }
  return { key, headers: bytes, value, traits };
}

/** Bytes of the names and values of headers. */
export const headerBytes = (headers: readonly Header[]): number =>
  headers.reduce((sum, { name, value }) => sum + name.length + (value?.length ?? 0), 0);

/** Most headers of a record that a client writes. Stored records can have more. */
export const RECORD_HEADERS_MAX = 10_000;

/** The message for a record with so many headers, which are too many. */
export const tooManyHeaders = (count: number): string =>
  `Record has ${count} headers: the limit is ${RECORD_HEADERS_MAX}`;

/** What a header counts towards the limit of a reply besides its bytes. An empty one has 2 bytes in the log and 29 in JSON. */
const HEADER_REPLY_BYTES = 64;

/** What the headers of the record at the cursor count towards the limit of a reply in JSON. */
export function headerReplyBytesOf({
  bytes,
  headersStart,
  headersEnd,
  flags,
}: RecordCursor): number {
  let sum = 0;
  eachHeader(bytes, headersStart, headersEnd, flags, (nameStart, nameEnd, start, end) => {
    sum += HEADER_REPLY_BYTES + nameEnd - nameStart + (start < 0 ? 0 : end - start);
  });
  return sum;
}

/** What the record at the cursor counts towards the limit of a reply in JSON: its key, headers and value. */
export function replyBytesOf(cursor: RecordCursor): number {
  const bytes = cursor.valueEnd - cursor.valueStart + cursor.keyEnd - cursor.keyStart;
  return cursor.headersStart < 0 ? bytes : bytes + headerReplyBytesOf(cursor);
}

/** Converts ranges of a record's headers. Those in ASCII are cut from one string, which is ten times as fast as a decoder. */
class HeaderTexts {
  readonly #headers: PackedHeaders;
  readonly #latin1: string;

  constructor(cursor: RecordCursor) {
    this.#headers = packedHeadersOf(cursor);
    this.#latin1 = decodeLatin1(this.#headers.bytes);
  }

  each(visit: Parameters<typeof eachHeader>[4]): void {
    const { bytes, flags } = this.#headers;
    eachHeader(bytes, 0, bytes.length, flags, visit);
  }

  /** Undefined if the bytes are not UTF-8. Null becomes empty. */
  text(start: number, end: number): string | undefined {
    if (start < 0) return "";
    if (this.#isAscii(start, end)) return this.#latin1.slice(start, end);
    const bytes = this.#headers.bytes.subarray(start, end);
    return isUtf8(bytes) ? decodeText(bytes) : undefined;
  }

  /** The text for a search, in which bytes that are not UTF-8 match nothing. */
  searched(start: number, end: number): string {
    return this.text(start, end) ?? decodeText(this.#headers.bytes.subarray(start, end));
  }

  base64(start: number, end: number): string {
    return start === end ? "" : btoa(this.#latin1.slice(start, end));
  }

  #isAscii(start: number, end: number): boolean {
    const { bytes } = this.#headers;
    for (let at = start; at < end; at++) if ((bytes[at] as number) >= 128) return false;
    return true;
  }
}

/** Whether the value of a header of the record at the cursor, as a text, passes a test. */
export function someHeaderValue(cursor: RecordCursor, test: (value: string) => boolean): boolean {
  const texts = new HeaderTexts(cursor);
  let isFound = false;
  texts.each((_from, _to, start, end) => {
    isFound = test(texts.searched(start, end));
    return isFound;
  });
  return isFound;
}

/** The headers that are UTF-8 as an object of texts, and whether it has lost nothing. */
function objectOf(texts: HeaderTexts): {
  readonly headers: HeaderMembers["headers"];
  readonly isExact: boolean;
} {
  const values = new Map<string, string>();
  let count = 0;
  let hasNull = false;
  texts.each((nameStart, nameEnd, start, end) => {
    const [name, value] = [texts.text(nameStart, nameEnd), texts.text(start, end)];
    if (name !== undefined && value !== undefined) values.set(name, value);
    else if (name !== undefined) values.delete(name);
    hasNull ||= start < 0;
    count += 1;
  });
  const headers = Object.fromEntries(values);
  // An object has each name once, and puts names that are numbers first.
  const names = values.keys();
  const isWhole = !hasNull && values.size === count;
  return {
    headers,
    isExact: isWhole && Object.keys(headers).every((name) => name === names.next().value),
  };
}

/** The headers of the record at the cursor that are UTF-8, as an object of texts. The last of a repeated name wins. */
export const headerObjectOf = (cursor: RecordCursor): Readonly<Record<string, string>> =>
  objectOf(new HeaderTexts(cursor)).headers;

/** `headers` for the record at the cursor, and also `header_list` if that object differs from what is stored. */
export function headerMembersOf(cursor: RecordCursor): HeaderMembers {
  const { headers, isExact } = objectOf(new HeaderTexts(cursor));
  return isExact ? { headers } : { headers, header_list: listedHeadersOf(cursor) };
}

/** Items of `header_list` that exist as objects at one time. */
const PIECE_HEADERS = 1000;

/** Writes `headerMembersOf` as pieces of JSON, each member after a comma. A whole list takes sixty times its stored bytes. */
export function writeHeaderMembers(cursor: RecordCursor, write: (json: string) => void): void {
  const { headers, isExact } = objectOf(new HeaderTexts(cursor));
  write(`,"headers":${JSON.stringify(headers)}${isExact ? "" : ',"header_list":['}`);
  if (isExact) return;
  const piece: ListedHeader[] = [];
  eachListed(cursor, (header) => {
    if (piece.length === PIECE_HEADERS) write(`${JSON.stringify(piece.splice(0)).slice(1, -1)},`);
    piece.push(header);
  });
  write(JSON.stringify(piece).slice(1));
}

/** The headers of the record at the cursor as `header_list`. */
export function listedHeadersOf(cursor: RecordCursor): readonly ListedHeader[] {
  const list: ListedHeader[] = [];
  eachListed(cursor, (header) => list.push(header));
  return list;
}

function eachListed(cursor: RecordCursor, visit: (header: ListedHeader) => void): void {
  const texts = new HeaderTexts(cursor);
  texts.each((nameStart, nameEnd, start, end) => {
    const value = start < 0 ? null : texts.base64(start, end);
    const name = texts.text(nameStart, nameEnd);
    visit(
      name === undefined
        ? { name_b64: texts.base64(nameStart, nameEnd), value_b64: value }
        : { name, value_b64: value },
    );
  });
}

/** Whether the name and the value of a header are UTF-8. */
export const isText = ({ name, value }: Header): boolean =>
  value !== undefined && isUtf8(name) && isUtf8(value);

/** Headers as `header_list`. */
export const listedHeaders = (headers: readonly Header[]): readonly ListedHeader[] =>
  headers.map(({ name, value }) => ({
    ...(isUtf8(name) ? { name: decodeText(name) } : { name_b64: name.toBase64() }),
    value_b64: value?.toBase64() ?? null,
  }));

/** Reads a parsed `header_list`; undefined when it breaks `HEADER_LIST_RULE`. */
export function parseHeaderList(json: unknown): Header[] | undefined {
  if (!Array.isArray(json)) return undefined;
  const headers: Header[] = [];
  for (const item of json as readonly unknown[]) {
    if (typeof item !== "object" || item === null || Object.keys(item).length !== 2)
      return undefined;
    const name = contentIn(item, "name");
    const value = contentIn(item, "value");
    if (name === undefined || name === null || value === undefined) return undefined;
    headers.push({ name, value: value ?? undefined });
  }
  return headers;
}

/** The bytes that an object has as text in the member `name`, or as base64 in `name_b64`; undefined when it has neither. */
function contentIn(item: object, name: string): Uint8Array | null | undefined {
  const isBase64 = !Object.hasOwn(item, name);
  const given: unknown = Reflect.get(item, isBase64 ? `${name}_b64` : name);
  if (typeof given !== "string") return given === null ? null : undefined;
  try {
    return isBase64 ? Uint8Array.fromBase64(given) : encodeText(given);
  } catch {
    return undefined;
  }
}

/** Copies the headers of the record at the cursor. */
export function headerListOf({
  bytes,
  headersStart,
  headersEnd,
  flags,
}: Pick<RecordCursor, "bytes" | "headersStart" | "headersEnd" | "flags">): Header[] {
  const headers: Header[] = [];
  if (headersStart < 0) return headers;
  const own = new Uint8Array(bytes.subarray(headersStart, headersEnd));
  eachHeader(own, 0, own.length, flags, (nameStart, nameEnd, valueStart, valueEnd) =>
    headers.push({
      name: own.subarray(nameStart, nameEnd),
      value: valueStart < 0 ? undefined : own.subarray(valueStart, valueEnd),
    }),
  );
  return headers;
}

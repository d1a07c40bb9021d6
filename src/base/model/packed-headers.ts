// Reads and changes the headers of a record in their stored encoding. It keeps no object per header, because a stored record
// can have half a million in each MiB.

import { ByteWriter, decodeLatin1, decodeText, encodeText } from "../lib/codecs/bytes.ts";
import type { PlainRecord } from "./produce.ts";
import {
  eachHeader,
  putVarint,
  RECORD_HAS_NULL_HEADERS,
  type RecordCursor,
  traitsOf,
  varintSize,
} from "./record.ts";

/** The encoded headers of a record. */
export interface PackedHeaders {
  readonly bytes: Uint8Array;
  /** The flags of the record. */
  readonly flags: number;
}

/** A copy of a stored record. */
export interface PackedRecord {
  readonly key: Uint8Array | undefined;
  readonly headers: PackedHeaders;
  /** Empty if `isNull`. */
  readonly value: Uint8Array;
  readonly isNull: boolean;
  /** -1: none. */
  readonly eventTimeMs: number;
}

/** A change of headers. Names have one character for each byte. */
export interface HeaderEdit {
  /** The new name of a header; undefined removes the header. */
  rename(name: string): string | undefined;
  /** Names and values of the headers that follow the others. */
  readonly added: readonly (readonly [string, string])[];
}

/** The headers of the record at the cursor, without a copy. */
export const packedHeadersOf = (cursor: RecordCursor): PackedHeaders => ({
  bytes: cursor.bytes.subarray(Math.max(0, cursor.headersStart), Math.max(0, cursor.headersEnd)),
  flags: cursor.flags,
});

/** Copies the record at the cursor. */
export function packedCopyOf(cursor: RecordCursor): PackedRecord {
  const { bytes, flags, keyStart, keyEnd, valueStart, valueEnd, isNull, eventTimeMs } = cursor;
  return {
    key: keyStart < 0 ? undefined : bytes.slice(keyStart, keyEnd),
    headers: { bytes: new Uint8Array(packedHeadersOf(cursor).bytes), flags },
    value: bytes.slice(valueStart, valueEnd),
    isNull,
    eventTimeMs,
  };
}

/** The text of the last header with each of these names in ASCII; undefined if there is none, or its value is null. */
export function headerTexts(
  { bytes, flags }: PackedHeaders,
  names: readonly string[],
): readonly (string | undefined)[] {
  const bounds = new Array<number>(2 * names.length).fill(-1);
  eachHeader(bytes, 0, bytes.length, flags, (nameStart, nameEnd, start, end) => {
    for (let at = 0; at < names.length; at++) {
      if (!isText(bytes, nameStart, nameEnd, names[at] as string)) continue;
      bounds[2 * at] = start;
      bounds[2 * at + 1] = end;
    }
  });
  return names.map((_, at) => {
    const start = bounds[2 * at] as number;
    return start < 0 ? undefined : decodeText(bytes.subarray(start, bounds[2 * at + 1]));
  });
}

function isText(bytes: Uint8Array, start: number, end: number, ascii: string): boolean {
  if (end - start !== ascii.length) return false;
  for (let i = start; i < end; i++) if (bytes[i] !== ascii.charCodeAt(i - start)) return false;
  return true;
}

/** Encodes a record with changed headers, so that it can be written. */
export function editedRecord(record: PackedRecord, { rename, added }: HeaderEdit): PlainRecord {
  const { key, value, isNull, eventTimeMs } = record;
  const { bytes, flags } = record.headers;
  const text = decodeLatin1(bytes);
  let hasNull = false;
  if ((flags & RECORD_HAS_NULL_HEADERS) !== 0)
    eachHeader(bytes, 0, bytes.length, flags, (nameStart, nameEnd, start) => {
      hasNull = start < 0 && rename(text.slice(nameStart, nameEnd)) !== undefined;
      return hasNull;
    });
  const writer = new ByteWriter(bytes.length + 256);
  /** @param stored The length as it is encoded. */
  const put = (latin1: string, start: number, end: number, stored: number): void => {
    const from = writer.reserve(varintSize(stored) + end - start);
    const at = putVarint(writer.bytes, from, stored);
    for (let i = start; i < end; i++) writer.bytes[at + i - start] = latin1.charCodeAt(i);
  };
  const putHeader = (name: string, latin1: string, start: number, end: number): void => {
    put(name, 0, name.length, name.length);
    if (start < 0) put("", 0, 0, 0);
    else put(latin1, start, end, end - start + Number(hasNull));
  };
  eachHeader(bytes, 0, bytes.length, flags, (nameStart, nameEnd, start, end) => {
    const name = rename(text.slice(nameStart, nameEnd));
    if (name !== undefined) putHeader(name, text, start, end);
  });
  for (const [name, content] of added) {
    const latin1 = decodeLatin1(encodeText(content));
    putHeader(name, latin1, 0, latin1.length);
  }
  const headers = writer.length === 0 ? undefined : writer.written();
  return { key, headers, value, traits: traitsOf(isNull, hasNull, eventTimeMs) };
}

/** The first `max` headers that have a value, and at most `bytesMax` with their name. */
export function smallHeaders(
  { bytes, flags }: PackedHeaders,
  max: number,
  bytesMax: number,
): { readonly name: Uint8Array; readonly value: Uint8Array }[] {
  const small: ReturnType<typeof smallHeaders> = [];
  eachHeader(bytes, 0, bytes.length, flags, (nameStart, nameEnd, start, end) => {
    if (start >= 0 && small.length < max && nameEnd - nameStart + end - start <= bytesMax)
      small.push({ name: bytes.subarray(nameStart, nameEnd), value: bytes.subarray(start, end) });
  });
  return small;
}

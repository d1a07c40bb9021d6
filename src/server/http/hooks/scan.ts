// Finds the top-level fields of a body without parsing their values. Anyone can send that body, so each function makes
// one pass, allocates only per field, and stops after `FIELDS_MAX` fields.

import { decodeLatin1 } from "../../../base/lib/codecs/bytes.ts";

/** The most fields that are read of a body. */
export const FIELDS_MAX = 1000;

/** A name, and the bytes of its value as they were sent. */
type Field = readonly [name: string, value: Buffer];

const NAME_BYTES_MAX = 64;
/** RFC 2046 §5.1.1: a boundary has at most 70 characters. */
const FIRST_BOUNDARY = /^--[^\r\n]{1,70}(?=\r\n)/;
const PART_HEAD_BYTES_MAX = 256;
const PART_NAME = /; ?name="?([^"\r;]*)/;

const bufferOf = (bytes: Uint8Array): Buffer =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);

/** The members of a JSON object. It does not check the syntax: `JsonWalker` does, and takes twice as long for the worst body. */
export function jsonMembers(bytes: Uint8Array): Field[] {
  const body = bufferOf(bytes);
  const fields: Field[] = [];
  let [depth, nameStart, nameEnd, valueStart] = [0, 0, 0, 0];
  for (let i = 0; i < bytes.length; i++) {
    const byte = bytes[i];
    if (byte === 0x22 /* " */) {
      const start = i + 1;
      for (i = start; i < bytes.length && bytes[i] !== 0x22; i++) if (bytes[i] === 0x5c) i++;
      if (valueStart === 0) {
        nameStart = start;
        nameEnd = Math.min(i, start + NAME_BYTES_MAX);
      }
    } else if (byte === 0x7b /* { */ || byte === 0x5b /* [ */) depth += 1;
    else if (depth > 1) {
      if (byte === 0x7d /* } */ || byte === 0x5d /* ] */) depth -= 1;
    } else if (byte === 0x3a /* : */) valueStart = i + 1;
    else if (byte === 0x2c /* , */ || byte === 0x7d) {
      fields.push([body.toString("latin1", nameStart, nameEnd), body.subarray(valueStart, i)]);
      if (fields.length === FIELDS_MAX) break;
      valueStart = 0;
    }
  }
  return fields;
}

/** The fields of a form, still percent-encoded. */
export function formFields(bytes: Uint8Array): Field[] {
  return pieces(bufferOf(bytes), "&").map((piece) => {
    const end = piece.subarray(0, NAME_BYTES_MAX).indexOf(0x3d /* = */);
    return [piece.toString("latin1", 0, Math.max(0, end)), piece.subarray(end + 1)];
  });
}

/** The parts of a multipart body; undefined if it does not begin with a boundary. */
export function multipartFields(bytes: Uint8Array): Field[] | undefined {
  const boundary = FIRST_BOUNDARY.exec(decodeLatin1(bytes.subarray(0, 74)))?.[0];
  if (boundary === undefined) return undefined;
  return pieces(bufferOf(bytes), `\r\n${boundary}`).flatMap((part): Field[] => {
    const head = part.toString("latin1", 0, PART_HEAD_BYTES_MAX);
    const end = head.indexOf("\r\n\r\n");
    const name = end < 0 ? undefined : PART_NAME.exec(head.slice(0, end))?.[1];
    return name === undefined ? [] : [[name, part.subarray(end + 4)]];
  });
}

function pieces(body: Buffer, separator: string): Buffer[] {
  const mark = Buffer.from(separator, "latin1");
  const found: Buffer[] = [];
  for (let start = 0; start < body.length && found.length < FIELDS_MAX; ) {
    const at = body.indexOf(mark, start);
    const end = at < 0 ? body.length : at;
    found.push(body.subarray(start, end));
    start = end + mark.length;
  }
  return found;
}

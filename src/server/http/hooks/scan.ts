// Finds the top-level fields of a body without parsing their values. Anyone can send that body, so each function makes
// one pass, allocates only per field, and stops after `FIELDS_MAX` fields.

import { decodeLatin1 } from "../../../base/lib/codecs/bytes.ts";
import { COLON, COMMA, QUOTE } from "../../../base/lib/json/json-scanner.ts";
import { CLOSE_OBJECT, JsonWalker, NONE } from "../../../base/lib/json/json-walker.ts";

/** The most fields that are read of a body. */
export const FIELDS_MAX = 1000;

/** A name, and the bytes of its value as they were sent. */
type Field = readonly [name: string, value: Buffer];

const NAME_BYTES_MAX = 64;
/** A valid member takes four steps of the walker. Each fault takes one more, and a body can consist of faults. */
const STEPS_MAX = 100 * FIELDS_MAX;
/** RFC 2046 §5.1.1: a boundary has at most 70 characters. */
const FIRST_BOUNDARY = /^--[^\r\n]{1,70}(?=\r\n)/;
const PART_HEAD_BYTES_MAX = 256;
const PART_NAME = /; ?name="?([^"\r;]*)/;

const bufferOf = (bytes: Uint8Array): Buffer =>
  Buffer.from(bytes.buffer, bytes.byteOffset, bytes.byteLength);

/** The members of a JSON object. It does not check the syntax. */
export function jsonMembers(bytes: Uint8Array): Field[] {
  const body = bufferOf(bytes);
  const fields: Field[] = [];
  const walker = new JsonWalker(bytes);
  let [name, valueStart] = ["", 0];
  for (let steps = 0; steps < STEPS_MAX && fields.length < FIELDS_MAX; steps++) {
    const token = walker.next(1);
    const { start, end, depth } = walker;
    if (token === NONE) break;
    if (depth > 1) continue;
    // A stray closing bracket must not hide the members after it.
    walker.depth = 1;
    if (token === QUOTE && valueStart === 0 && !walker.isRest)
      name = walker.isCut
        ? ""
        : body.toString("latin1", start + 1, Math.min(end - 1, start + 1 + NAME_BYTES_MAX));
    else if (token === COLON) valueStart = end;
    else if (token === COMMA || (token === CLOSE_OBJECT && depth === 0)) {
      fields.push([name, body.subarray(valueStart, start)]);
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

// Shows a key or a value in JSON without changing a byte.

import { isUtf8 } from "node:buffer";
import { decodeText } from "../lib/codecs/bytes.ts";

/** A character has up to three bytes after its first. */
const CONTINUATION_BYTES_MAX = 3;

/**
 * The JSON member for the first `bytesMax` of some bytes: `name` with their text, or `name_b64` if they are not UTF-8. A text
 * is cut between two characters.
 */
export function shownBytes(
  name: string,
  bytes: Uint8Array,
  { bytesMax = Infinity, isBase64 = false } = {},
): Readonly<Record<string, string>> {
  const end = Math.min(bytes.length, bytesMax);
  let cut = end;
  while (end - cut < CONTINUATION_BYTES_MAX && cut > 0 && (bytes[cut] ?? 0) >> 6 === 2) cut -= 1;
  const start = bytes.subarray(0, cut);
  return !isBase64 && isUtf8(start) && (cut > 0 || end === 0)
    ? { [name]: decodeText(start) }
    : { [`${name}_b64`]: bytes.subarray(0, end).toBase64() };
}

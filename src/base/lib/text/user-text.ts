// Reads text as people save and type it: with a byte order mark, in UTF-16, with any line ends, in stray quotes and spaces.

import { isUtf8 } from "node:buffer";
import { readFileSync } from "node:fs";

/** What the byte order mark of a text says. */
export interface TextStart {
  /** UTF-8 if there is no mark. */
  readonly encoding: string;
  readonly markBytes: number;
}

/** No decoder takes UTF-32. Its marks are here because one of them begins like that of UTF-16. */
const MARKS: readonly (readonly [string, readonly number[]])[] = [
  ["utf-8", [0xef, 0xbb, 0xbf]],
  ["utf-32", [0xff, 0xfe, 0, 0]],
  ["utf-32", [0, 0, 0xfe, 0xff]],
  ["utf-16le", [0xff, 0xfe]],
  ["utf-16be", [0xfe, 0xff]],
];
const PLAIN: TextStart = { encoding: "utf-8", markBytes: 0 };

/** The encodings that need no label, for messages. */
export const UNICODE = "UTF-8, or UTF-16 with a byte order mark";

/** Reads the byte order mark from the first four bytes of a text. */
export function startOf(bytes: Uint8Array): TextStart {
  for (const [encoding, mark] of MARKS)
    if (bytes[0] === mark[0] && mark.every((byte, i) => bytes[i] === byte))
      return { encoding, markBytes: mark.length };
  return PLAIN;
}

/** The standard name of an encoding; undefined if no decoder knows the label. */
export function encodingNamed(label: string): string | undefined {
  // Decoders take ASCII for Windows-1252, which would garble the UTF-8 that often has this label.
  if (/^(us-)?ascii$/i.test(label)) return "utf-8";
  try {
    return new TextDecoder(label as "utf-8").encoding;
  } catch {
    return undefined;
  }
}

/**
 * Converts a text to UTF-8 without a byte order mark; undefined if it is not valid. Bytes that need no conversion are not
 * copied. @param named The encoding of a text without a mark.
 */
export function asUtf8(bytes: Uint8Array, named = "utf-8"): Uint8Array | undefined {
  const { encoding: marked, markBytes } = startOf(bytes);
  const [encoding, rest] = markBytes === 0 ? [named, bytes] : [marked, bytes.subarray(markBytes)];
  if (encoding === "utf-8") return isUtf8(rest) ? rest : undefined;
  try {
    return Buffer.from(new TextDecoder(encoding as "utf-8", { fatal: true }).decode(bytes));
  } catch {
    return undefined;
  }
}

/** Reads a file of settings, whose line ends stay as they are. Throws if it cannot be read or is not text. */
export function readTextFile(path: string): string {
  const utf8 = asUtf8(readFileSync(path));
  // UTF-16 without a mark is often valid UTF-8, with a zero in every other byte.
  if (utf8 === undefined || utf8.includes(0)) throw new Error(`${path} is not text in ${UNICODE}`);
  return Buffer.from(utf8).toString();
}

/** Drops a byte order mark, and turns CRLF and CR into line feeds. */
export const withLineFeeds = (text: string): string =>
  text.replace(/^\ufeff/, "").replace(/\r\n?/g, "\n");

const QUOTED = /^(?:"([^"]*)"|'([^']*)'|[“„]([^“”]*)[“”]|‘([^‘’]*)’)$/;

/** A value without what typing and env files leave around it: spaces, line ends, a byte order mark, one pair of quotes. */
export function bareValue(text: string): string {
  const trimmed = text.trim();
  const inner = QUOTED.exec(trimmed)?.slice(1).join("");
  return inner?.trim() ?? trimmed;
}

// Reads text as people save and type it: with a byte order mark, in UTF-16, with any line ends, in stray quotes and spaces.

import { isUtf8 } from "node:buffer";
import { fail, type Result, succeed } from "./result.ts";

/** An encoding that the first bytes of a text reveal. */
export type UnicodeEncoding = "utf-8" | "utf-16le" | "utf-16be" | "utf-32";

/** How a text is encoded. */
export interface TextStart {
  readonly encoding: UnicodeEncoding;
  /** The length of its byte order mark; 0 if it has none. */
  readonly markBytes: number;
}

const MARKS: readonly (readonly [UnicodeEncoding, readonly number[]])[] = [
  ["utf-8", [0xef, 0xbb, 0xbf]],
  ["utf-32", [0xff, 0xfe, 0, 0]],
  ["utf-32", [0, 0, 0xfe, 0xff]],
  ["utf-16le", [0xff, 0xfe]],
  ["utf-16be", [0xfe, 0xff]],
];
const PLAIN: TextStart = { encoding: "utf-8", markBytes: 0 };
/** UTF-16 without a mark is recognised by this many characters of ASCII at its start, or by all of a shorter text. */
const SNIFFED_CHARS = 4;
const LINE_FEED = 10;

const isAscii = (byte = 0): boolean => (byte >= 32 && byte < 127) || (byte >= 9 && byte <= 13);

function startsWithAscii16(bytes: Uint8Array, low: 0 | 1): boolean {
  const end = Math.min(bytes.length, 2 * SNIFFED_CHARS);
  for (let at = 0; at < end; at += 2)
    if (!isAscii(bytes[at + low]) || bytes[at + 1 - low] !== 0) return false;
  return end >= 4;
}

/** Tells the encoding of a text from its first eight bytes. Whatever has no sign of another encoding counts as UTF-8. */
export function startOf(bytes: Uint8Array): TextStart {
  if (isAscii(bytes[0]) && bytes[1] !== 0) return PLAIN;
  for (const [encoding, mark] of MARKS)
    if (mark.every((byte, i) => bytes[i] === byte)) return { encoding, markBytes: mark.length };
  if (startsWithAscii16(bytes, 0)) return { encoding: "utf-16le", markBytes: 0 };
  return startsWithAscii16(bytes, 1) ? { encoding: "utf-16be", markBytes: 0 } : PLAIN;
}

/**
 * Converts a text to UTF-8 without a byte order mark. Bytes that need no conversion are not copied.
 * @returns The cause on failure, as a text that continues a sentence like "The file …".
 */
export function asUtf8(bytes: Uint8Array): Result<Uint8Array, string> {
  const { encoding, markBytes } = startOf(bytes);
  const rest = bytes.subarray(markBytes);
  if (encoding === "utf-32") return fail("is in UTF-32: save it as UTF-8");
  if (encoding === "utf-8") return isUtf8(rest) ? succeed(rest) : fail(whyNotUtf8(rest));
  const text = new TextDecoder(encoding as "utf-16", { ignoreBOM: true }).decode(rest);
  const original = Buffer.from(text, "utf16le");
  if (encoding === "utf-16be") original.swap16();
  if (original.equals(rest)) return succeed(Buffer.from(text));
  const line = lineAt(text, text.indexOf("\ufffd"));
  return fail(`is not valid UTF-16 in line ${line}: save it as UTF-8`);
}

function lineAt(text: string, place: number): number {
  let line = 1;
  for (let at = 0; at < place; at++) if (text.charCodeAt(at) === LINE_FEED) line += 1;
  return line;
}

const decoder = new TextDecoder("utf-8", { ignoreBOM: true });

/** Decodes a text like `asUtf8`. Its line ends stay as they are. */
export function readText(bytes: Uint8Array): Result<string, string> {
  const utf8 = asUtf8(bytes);
  return utf8.ok ? succeed(decoder.decode(utf8.value)) : utf8;
}

/** Decodes a file whose comments may be in any encoding: like `readText`, but bytes that it refuses become U+FFFD. */
export function lenientText(bytes: Uint8Array): string {
  const text = readText(bytes);
  return text.ok ? text.value : new TextDecoder().decode(bytes);
}

/** Says what `lenientText` could not decode, as a text that continues a sentence like "The file …"; undefined if nothing. */
export function whyGarbled(text: string): string | undefined {
  if (text.includes("\0")) return "is binary, UTF-32 or damaged UTF-16: save it as text in UTF-8";
  const at = text.indexOf("\ufffd");
  return at < 0 ? undefined : notUtf8In(lineAt(text, at));
}

const notUtf8In = (line: number): string =>
  `is not UTF-8 in line ${line}: if it is Windows-1252 or Latin-1, save it as UTF-8`;

/** Says where bytes stop being UTF-8, as a text that continues a sentence like "The file …". */
export function whyNotUtf8(bytes: Uint8Array): string {
  // Halving keeps this fast for a body of millions of lines. No character of UTF-8 spans a line feed.
  let [start, end] = [0, bytes.length];
  for (;;) {
    const half = (start + end) >>> 1;
    const after = bytes.subarray(half, end - 1).indexOf(LINE_FEED);
    const before = after < 0 ? bytes.subarray(start, half).lastIndexOf(LINE_FEED) : -1;
    if (after < 0 && before < 0) break;
    const cut = (after < 0 ? start + before : half + after) + 1;
    if (isUtf8(bytes.subarray(start, cut))) start = cut;
    else end = cut;
  }
  let line = 1;
  for (let at = 0; at < start; at++) if (bytes[at] === LINE_FEED) line += 1;
  return notUtf8In(line);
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

// Decides whether saved text is JSON that is pretty-printed or concatenated, and turns it into one value per line.
// `produce-ndjson` and `ayder produce` both ask here, so that they store the same records.

import { COMMA, JsonScanner, OPEN_LIST, OPEN_OBJECT, TO_CLOSE } from "./json-scanner.ts";
import { CLOSE_OBJECT, JsonWalker, NONE } from "./json-walker.ts";

const NEWLINE = 10;
const SPACE = 32;

/** Moves an end back over white space and control characters. */
function trimmedEnd(bytes: Buffer, from: number): number {
  let end = from;
  while (end > 0 && (bytes[end - 1] as number) <= SPACE) end -= 1;
  return end;
}

/** Without white space and control characters at the end, such as the Ctrl-Z of DOS. */
export function trimmed(bytes: Buffer): Buffer {
  const end = trimmedEnd(bytes, bytes.length);
  return end === bytes.length ? bytes : bytes.subarray(0, end);
}

/** The first line that is not blank, trimmed. */
export function firstLine(text: Buffer): Buffer {
  let start = 0;
  while (start < text.length && (text[start] as number) <= SPACE) start += 1;
  const newline = text.indexOf(NEWLINE, start);
  return trimmed(text.subarray(start, newline < 0 ? text.length : newline));
}

/** Whether a first line may be part of a JSON object or array, or several of them. An empty value says nothing about the next. */
export function mayNeedJoining(line: Buffer): boolean {
  const first = line[0];
  if (first !== OPEN_OBJECT && first !== OPEN_LIST) return false;
  if (line.length <= 2 || line.at(-1) !== first + TO_CLOSE) return true;
  const walker = new JsonWalker(line);
  // A brace that directly follows an object is out of order, so the walker stops at it.
  for (let token = walker.next(0); token !== NONE; token = walker.next(0))
    if (token === OPEN_OBJECT && line[trimmedEnd(line, walker.start) - 1] === CLOSE_OBJECT)
      return true;
  return walker.depth > 0;
}

/** Which part of a text some bytes are. */
export interface Part {
  readonly isFirst: boolean;
  readonly isLast: boolean;
  /** Told where in the part each of the lines starts. */
  readonly found?: (at: number) => void;
}

/** The lines of the values that are complete and the bytes that they took, or the position at which the text stops being JSON. */
export type JsonLines =
  | { readonly ok: true; readonly lines: Buffer; readonly usedBytes: number }
  | { readonly ok: false; readonly at: number };

const WHOLE: Part = { isFirst: true, isLast: true };

const scannerOf = (text: Buffer): JsonScanner =>
  // `{}{}` grows most: by a line feed for each two bytes.
  new JsonScanner(text, Buffer.allocUnsafe(Math.ceil(text.length * 1.5) + 1), true);

/**
 * The lines of a text that consists of JSON objects and arrays. A value on one line keeps its spaces. A text that is a single
 * array on several lines gives a line for each item. The bytes that a part leaves unused must start the next part.
 */
export function asJsonLines(part: Buffer, { isFirst, isLast, found }: Part = WHOLE): JsonLines {
  const text = trimmed(part);
  const json = scannerOf(text);
  let [usedBytes, length, newline] = [0, 0, -1];
  try {
    for (let isFirstValue = isFirst; ; isFirstValue = false) {
      if (!isFirstValue && json.peek() === COMMA) json.at += 1;
      const first = json.peek();
      if (first < 0) break;
      if (first !== OPEN_OBJECT && first !== OPEN_LIST) return { ok: false, at: json.at };
      const start = json.at;
      json.value();
      const end = json.at;
      if (newline < start) newline = newlineFrom(part, start);
      const isOneLine = newline >= end;
      const isFollowed = json.peek() >= 0;
      if (first === OPEN_LIST) {
        const lineEnd = newlineFrom(part, end);
        // `[1] [2]` is more likely a line of a log than two records.
        if (isFollowed && json.at < lineEnd) return { ok: false, at: end };
        const mayBeAll = isFirstValue && !isFollowed && !isOneLine;
        if (mayBeAll && isLast) return itemsOf(text, found);
        if (!isLast && (mayBeAll || lineEnd === part.length)) break;
      }
      if (isOneLine && json.length - length < end - start)
        json.length = length + text.copy(json.out, length, start, end);
      json.out[json.length++] = NEWLINE;
      found?.(start);
      usedBytes = end;
      length = json.length;
    }
  } catch (error) {
    if (!(error instanceof SyntaxError)) throw error;
    if (isLast || json.at < text.length) return { ok: false, at: json.at };
  }
  return { ok: true, lines: (json.out as Buffer).subarray(0, length), usedBytes };
}

function newlineFrom(text: Buffer, from: number): number {
  const at = text.indexOf(NEWLINE, from);
  return at < 0 ? text.length : at;
}

function itemsOf(array: Buffer, found: Part["found"]): JsonLines {
  const json = scannerOf(array);
  for (let isMore = json.enter(OPEN_LIST); isMore; isMore = json.next(OPEN_LIST)) {
    json.peek();
    found?.(json.at);
    json.value();
    json.out[json.length++] = NEWLINE;
  }
  return { ok: true, lines: (json.out as Buffer).subarray(0, json.length), usedBytes: json.at };
}

/** Whether a line is one JSON array. */
export function isOneArray(line: Buffer): boolean {
  return line[0] === OPEN_LIST && asJsonLines(line).ok;
}

/** Whether a text with this first line is meant as JSON, so that its failure to be JSON deserves a warning. */
export const looksPretty = (line: Buffer): boolean => line.length === 1;

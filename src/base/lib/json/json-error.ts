// Finds the position of a syntax error in JSON, which Bun's own parser does not report.

import { QUOTE } from "./json-scanner.ts";
import { JsonWalker, NONE, pieceOf, WORD } from "./json-walker.ts";

const SCALAR = /-?(?:0|[1-9]\d*)(?:\.\d+)?(?:[eE][+-]?\d+)?(?![\w.])|(?:true|false|null)(?!\w)/y;

/** Position at which a text stops being valid JSON; undefined when it is valid. An invalid string counts from its start. */
export function jsonErrorAt(text: string): number | undefined {
  const walker = new JsonWalker(pieceOf(text));
  do {
    const token = walker.next();
    const { start, end } = walker;
    if (token === NONE || !walker.isInOrder) return start;
    if (token === QUOTE && !isString(text.slice(start, end))) return start;
    if (token === WORD) {
      SCALAR.lastIndex = start;
      if (!SCALAR.test(text)) return start;
      if (SCALAR.lastIndex < end) return SCALAR.lastIndex;
    }
  } while (walker.depth > 0);
  return walker.next() === NONE ? undefined : walker.start;
}

function isString(token: string): boolean {
  try {
    JSON.parse(token);
    return true;
  } catch {
    return false;
  }
}

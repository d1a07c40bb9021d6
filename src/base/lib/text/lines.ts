// Counts lines, for messages that name a place in a text.

const LINE_FEED = 10;

/** The number of line feeds in a text, or in its bytes, from `from` up to `to`. */
export function lineFeedsIn(text: string | Uint8Array, from = 0, to: number = text.length): number {
  let count = 0;
  if (typeof text === "string") {
    const part = text.slice(from, to);
    for (let at = part.indexOf("\n"); at >= 0; at = part.indexOf("\n", at + 1)) count += 1;
  } else {
    // For bytes, a call of `indexOf` takes longer than reading a short line.
    for (let at = from; at < to; at++) if (text[at] === LINE_FEED) count += 1;
  }
  return count;
}

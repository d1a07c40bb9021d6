// Reads and indents JSON in the web console without rounding its numbers.

/** Parses JSON. An integer that a double cannot hold exactly becomes a `bigint`. */
export function parseExactly(text: string): ReturnType<typeof JSON.parse> {
  if (!/\d{16}/.test(text)) return JSON.parse(text);
  return JSON.parse(text, (_, value: unknown, { source = "" }: { source?: string } = {}) =>
    /^-?\d+$/.test(source) && !Number.isSafeInteger(value) ? BigInt(source) : value,
  );
}

const TOKEN = /"(?:[^"\\]|\\.)*"|[[{]\s*[\]}]|[[\]{},:]|\s+/g;
/** Deeper levels are not indented further: the spaces would grow with the square of the depth. */
const DEPTH_MAX = 40;

/** Whether a text is JSON. */
export function isJson(text: string): boolean {
  try {
    JSON.parse(text);
    return true;
  } catch {
    return false;
  }
}

/** Indents JSON, and keeps its numbers and the order of its members. */
export function indented(text: string): string {
  let depth = 0;
  const lineAt = (level: number): string => {
    depth = level;
    return `\n${"  ".repeat(Math.min(level, DEPTH_MAX))}`;
  };
  return text.replace(TOKEN, (token) => {
    if (token.startsWith('"')) return JSON.stringify(JSON.parse(token));
    if (token === "{" || token === "[") return token + lineAt(depth + 1);
    if (token === "}" || token === "]") return lineAt(depth - 1) + token;
    if (token === ",") return token + lineAt(depth);
    return token === ":" ? ": " : token.replace(/\s/g, "");
  });
}

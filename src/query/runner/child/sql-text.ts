// Reads the text of an SQL statement as tokens, for what SQLite's interface does not tell: the first word, the names of
// parameters, and topic names that SQLite would take for its own tables.

/** A word, quoted name, text, parameter or single sign of a statement. */
interface Token {
  readonly text: string;
  readonly at: number;
}

const WORD = /[:@$#]?[\w$\u0080-\uffff]+|\?\d*/y;
const SPACE = /\s/;
const CLOSERS: Readonly<Record<string, string>> = {
  "--": "\n",
  "/*": "*/",
  "'": "'",
  '"': '"',
  "`": "`",
  "[": "]",
};

/** The tokens of a statement, without white space, comments and semicolons. Takes linear time. */
export function* tokensOf(sql: string): Generator<Token, undefined> {
  for (let at = 0, end = 0; at < sql.length; at = end) {
    const first = sql.charAt(at);
    const pair = sql.slice(at, at + 2);
    const isComment = pair === "--" || pair === "/*";
    end = at + 1;
    if (first === ";" || SPACE.test(first)) continue;
    const closer = CLOSERS[isComment ? pair : first];
    if (closer === undefined) {
      WORD.lastIndex = at;
      if (WORD.test(sql)) end = WORD.lastIndex;
    } else {
      if (isComment) end += 1;
      // A doubled quote does not end a text or a name.
      for (let isOpen = true; isOpen; ) {
        const found = sql.indexOf(closer, end);
        end = found < 0 ? sql.length : found + closer.length;
        isOpen = closer === first && sql[end] === closer;
        if (isOpen) end += 1;
      }
    }
    if (!isComment) yield { text: sql.slice(at, end), at };
  }
}

/** The highest number of a statement's parameters, and the numbers of those with a name. SQLite counts from 1. */
export function parametersOf(sql: string): {
  readonly count: number;
  readonly named: ReadonlyMap<string, number>;
  /** The number of each, by its place in the text. */
  readonly numberAt: ReadonlyMap<number, number>;
} {
  const numberAt = new Map<number, number>();
  const named = new Map<string, number>();
  let count = 0;
  for (const { text, at } of tokensOf(sql)) {
    if (text.startsWith("?"))
      count = text === "?" ? count + 1 : Math.max(count, Number(text.slice(1)));
    else if (/^[:@$#]./.test(text) && !named.has(text)) {
      count += 1;
      named.set(text, count);
    }
    if (/^[?:@$#]/.test(text))
      numberAt.set(at, named.get(text) ?? (Number(text.slice(1)) || count));
  }
  return { count, named, numberAt };
}

/** The tables that every SQLite database has, and the names that it reserves. */
const BUILT_IN =
  /^["`[]?(sqlite_[\w.-]*|jsonb?_(?:each|tree)|dbstat|fts(?:[345]|3tokenize|4aux|5vocab)|rtree(?:_i32)?|geopoly)["`\]]?$/i;
/** No topic name has a colon. */
const MARK = "topic:";

/** Renames the tables of a statement whose names SQLite uses itself, so that they mean topics. Calls such as `json_each(…)` stay. */
export function markTopics(sql: string): string {
  const uses: (Token & { readonly name: string; next: string })[] = [];
  let last: (typeof uses)[number] | undefined;
  for (const token of tokensOf(sql)) {
    if (last !== undefined) last.next = token.text;
    const name = BUILT_IN.exec(token.text)?.[1];
    last = name === undefined ? undefined : { ...token, name, next: "" };
    if (last !== undefined) uses.push(last);
  }
  // `json_each.value` belongs to a call of that function, unless the name also stands alone.
  const tables = new Set(
    uses.filter(({ next }) => next !== "(" && next !== ".").map(({ name }) => name.toLowerCase()),
  );
  let marked = "";
  let from = 0;
  for (const { text, at, name, next } of uses) {
    if (!tables.has(name.toLowerCase()) || (next === "(" && /^(?:json|sqlite_)/i.test(name)))
      continue;
    marked += `${sql.slice(from, at)}"${MARK}${name}"`;
    from = at + text.length;
  }
  return marked + sql.slice(from);
}

/** The name of a table or column as the client wrote it, before `markTopics`. */
export const unmarked = (name: string): string =>
  name.startsWith(MARK) && BUILT_IN.test(name.slice(MARK.length)) ? name.slice(MARK.length) : name;

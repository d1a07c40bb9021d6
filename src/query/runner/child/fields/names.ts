// Finds the names in a statement that may be fields of records. Which of them are is known only once the records are loaded.

import { isSqlKeyword, quoted } from "../../../../base/lib/sql-name.ts";
import type { FurtherColumns } from "../database-image.ts";
import { type Word, wordsOf } from "../sql-words.ts";

/** SQLite ignores the case of ASCII letters in names. */
export const folded = (name: string): string => name.replace(/[A-Z]+/g, (run) => run.toLowerCase());

const isName = (word: Word | undefined): word is Word =>
  word !== undefined && /^[\p{L}_"`[]/u.test(word.text) && !isSqlKeyword(word.text);

/** A name with its own letter case, and without quotes. */
function spellingOf(sql: string, { at, end, text }: Word): string {
  const [quote = ""] = /^["`[]/.exec(text) ?? [];
  return quote === ""
    ? sql.slice(at, end)
    : sql.slice(at + 1, end - 1).replaceAll(quote + quote, quote === "[" ? "[[" : quote);
}

/** Whether a table, a subquery or a call begins at a word. */
export const isSourceAt = (words: readonly Word[], i: number): boolean =>
  words[i]?.clause === "from" && /^(?:from|join|,)$/.test(words[i - 1]?.text ?? "");

const AFTER_SOURCE = /^(?:left|right|full|inner|cross|natural|window|indexed)$/;

/** The name that follows the source at a word, if there is one. */
export function aliasAfter(words: readonly Word[], i: number): string | undefined {
  const open = [i, i + 1].find((at) => words[at]?.text === "(");
  const next = (open === undefined ? i : (words[open + 1]?.group.close ?? i)) + 1;
  const alias = words[words[next]?.text === "as" ? next + 1 : next];
  return isName(alias) && !AFTER_SOURCE.test(alias.text) ? alias.name : undefined;
}

/** A statement whose nested fields are single names. */
export interface QuotedPaths {
  readonly sql: string;
  /** The text that the client wrote for each such name. */
  readonly written: ReadonlyMap<string, string>;
}

/** Turns `actor.login` into `"actor.login"`, and `e.actor.login` into `e."actor.login"` if `e` is a table. */
export function withPathsQuoted(sql: string): QuotedPaths {
  const words = wordsOf(sql, []);
  const sources = [...words.keys()].filter((i) => isSourceAt(words, i));
  const tables = new Set(sources.map((i) => aliasAfter(words, i) ?? words[i]?.name));
  const written = new Map<string, string>();
  let [result, done] = ["", 0];
  for (let i = 0; i < words.length; i++) {
    if (!isName(words[i])) continue;
    const chain = [words[i] as Word];
    const isSource = isSourceAt(words, i);
    // After a dot, a keyword such as `from` is a field's name too.
    for (; words[i + 1]?.text === "." && /^[\p{L}_"`[]/u.test(words[i + 2]?.text ?? ""); i += 2)
      chain.push(words[i + 2] as Word);
    const path = chain.slice(tables.has(chain[0]?.name) ? 1 : 0);
    if (isSource || path.length < 2) continue;
    const [{ at }, { end }] = [path[0] as Word, path.at(-1) as Word];
    const name = quoted(path.map((word) => spellingOf(sql, word)).join("."));
    written.set(name, sql.slice(at, end));
    result += sql.slice(done, at) + name;
    done = end;
  }
  return { sql: result + sql.slice(done), written };
}

/** The names in a statement. */
export interface Names {
  /** The spellings of each name that may be a column, by its folded form. */
  readonly spellings: ReadonlyMap<string, ReadonlySet<string>>;
  /** Those in the lists after `using`. */
  readonly shared: readonly string[];
  readonly further: FurtherColumns;
  /** Whether a `*` stands for columns. */
  readonly hasStar: boolean;
  /** Why SQLite would misread the statement beside fields, if it would. */
  readonly objection: string | undefined;
}

/** The columns that every table shows in `*`. */
const STAR_COLUMNS = 6;

/** Finds the names in a statement. Aliases are among them, since only SQLite knows their scopes. */
export function namesIn(sql: string): Names {
  const words = wordsOf(sql, []);
  const textAt = (i: number): string => words[i]?.text ?? "";
  const spellings = new Map<string, Set<string>>();
  const shared = new Set<string>();
  for (const [i, word] of words.entries()) {
    const isDefined = textAt(i - 1) === "as" || isSourceAt(words, i);
    if (!isName(word) || isDefined || /^[(.]$/.test(textAt(i + 1))) continue;
    const spelling = spellingOf(sql, word);
    spellings.getOrInsert(folded(spelling), new Set()).add(spelling);
    if (textAt(word.group.open - 1) === "using") shared.add(folded(spelling));
  }
  const starred = new Set(
    words
      .filter(({ text }, i) => text === "*" && /^(?:select|distinct|all|[,.])$/.test(textAt(i - 1)))
      .map(({ select }) => select),
  );
  const countsPastStar = words.some(
    ({ clause, select, text }, i) =>
      /^(?:order|group)$/.test(clause) &&
      starred.has(select) &&
      /^(?:by|,)$/.test(textAt(i - 1)) &&
      Number(text) > STAR_COLUMNS,
  );
  const further = {
    isWide: spellings.has("event_time_ms") || spellings.has("header_list"),
    isTyped: spellings.has("value_type"),
  };
  const objection = countsPastStar
    ? "Beside fields, a column that follows * must be named in group by and order by, not numbered"
    : objectionTo(words);
  return { spellings, shared: [...shared], further, hasStar: starred.size > 0, objection };
}

function objectionTo(words: readonly Word[]): string | undefined {
  const isDefined = (name: string | undefined): boolean =>
    name === "(" ||
    words.some(
      (one, i) =>
        one.name === name && /^(?:as \(|\( \w)/.test(`${words[i + 1]?.text} ${words[i + 2]?.text}`),
    );
  const natural = new Set(
    words.flatMap(({ text, clause, select }) =>
      text === "natural" && clause === "from" ? select : [],
    ),
  );
  if (
    words.some(
      ({ name, select }, i) => natural.has(select) && isSourceAt(words, i) && !isDefined(name),
    )
  )
    return "A natural join would compare the built-in columns too: name the fields with using";
  // SQLite takes the brackets for the quotes of an alias.
  const item = words.find(({ text, at }, i) => /^\[\d+\]$/.test(text) && words[i - 1]?.end === at);
  return item && `Write list->>${item.name} for an item of a list. The first has the number 0`;
}

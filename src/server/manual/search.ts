// Ranks the sections of the documentation for a query, with SQLite's FTS5.

import { DatabaseSync } from "node:sqlite";
import { anchor } from "./anchor.ts";
import { MANUAL } from "./pages.ts";
import { completionsOf, phraseOf, termsOf, vocabularyOf } from "./terms.ts";

/** A section that a search has found. */
export interface Finding {
  readonly link: string;
  readonly page: string;
  readonly heading: string;
  readonly excerpt: string;
}

interface Section extends Omit<Finding, "excerpt"> {
  readonly text: string;
}

const FINDINGS_MAX = 20;
/** The section that lists a name of the API comes after at most so many others. */
const BEFORE_FIELD_MAX = 4;
const EXCERPT_WORDS = 30;
/** It names every subject, and answers few questions. */
const HISTORY = "/docs/operating/upgrading#0";
/** It has nearly every word of the API. A page that explains a name should come before this list. */
const FIELDS = "/docs/reference/fields";

// Headings have a table of their own, because BM25 would rate them by the length of the text below them.
const SCHEMA = `
  create virtual table sections using fts5(link unindexed, page, heading, text, tokenize = porter);
  create virtual table headings using fts5(page, heading, tokenize = porter)`;

// A section ranks by its BM25 for each term, times the number of terms that it has.
const RANKING = `
  with hits as materialized (
    select term.key, sections.rowid as id, bm25(sections, 0, 1, 3, 1) as score
      from json_each(:terms) as term cross join sections(term.value)
    union all
    select term.key, headings.rowid, bm25(headings, 0.3, 1)
      from json_each(:terms) as term cross join headings(term.value)
  )
  select id from hits cross join sections on sections.rowid = id
  group by id
  order by sum(score) * count(distinct key) * iif(link like '${HISTORY}%' or link like '${FIELDS}%', 0.5, 1)
  limit ${FINDINGS_MAX}`;

const FINDING = `
  select link, page, heading, snippet(sections, 3, '', '', ' … ', ${EXCERPT_WORDS}) as excerpt
  from sections(:any) where rowid = cast(:id as integer)`;

const START_OF_FIELDS = `select rowid as start from sections where link = '${FIELDS}'`;

/** Built at the first search. It takes a few megabytes. */
let index: DatabaseSync | undefined;
let vocabulary: readonly string[] | undefined;

function buildIndex(): DatabaseSync {
  const database = new DatabaseSync(":memory:");
  database.exec(`pragma temp_store = memory; ${SCHEMA}; begin`);
  const insert = database.prepare("insert into sections values (:link, :page, :heading, :text)");
  for (const section of MANUAL.flatMap(sectionsOf)) insert.run({ ...section });
  database.exec(
    "insert into headings (rowid, page, heading) select rowid, page, heading from sections; commit",
  );
  return database;
}

/** Returns the sections that have words of a query, the best first. If none has, the start of a word will do. */
export function search(query: string): readonly Finding[] {
  const terms = termsOf(query);
  if (terms.length === 0) return [];
  const found = rank(terms, phraseOf(query));
  if (found.length > 0) return withField(found, query.trim());
  vocabulary ??= vocabularyOf(MANUAL.map(({ markdown }) => plain(markdown)).join(" "));
  return rank(completionsOf(query, vocabulary), phraseOf(query));
}

/**
 * Makes sure that a route that has the field `name` is among the first findings, with the row that explains it. A field like `to`
 * is also a common word, so the ranking alone would bury that route. SQLite's excerpt may be a row that only mentions the name.
 */
function withField(found: readonly Finding[], name: string): readonly Finding[] {
  if (!/^[\w-]+$/.test(name)) return found;
  const page = MANUAL.find(({ path }) => `/docs/${path}` === FIELDS);
  const routes = page?.markdown.split(/^## /m) ?? [];
  const ownRow = new RegExp(`^\\| \`([\\w.]+\\.)?${name}\`.*`, "m");
  const asCode = new RegExp(`[\`.]${name}\``);
  const route =
    routes.find((text) => ownRow.test(text)) ?? routes.find((text) => asCode.test(text));
  if (route === undefined) return found;

  index ??= buildIndex();
  const { start } = index.prepare(START_OF_FIELDS).get() as { start: number };
  const id = start + routes.indexOf(route);
  const listed = index.prepare(FINDING).get({ any: `"${name}"`, id }) as unknown as Finding;
  const excerpt = plain(ownRow.exec(route)?.[0] ?? listed.excerpt);
  const firstListed = found
    .slice(0, BEFORE_FIELD_MAX)
    .findIndex(({ link }) => link.startsWith(FIELDS));
  return found
    .filter(({ link }) => link !== listed.link)
    .toSpliced(firstListed === -1 ? BEFORE_FIELD_MAX : firstListed, 0, { ...listed, excerpt })
    .slice(0, FINDINGS_MAX);
}

function rank(terms: readonly string[], phrase: string): readonly Finding[] {
  index ??= buildIndex();
  const ranked = index.prepare(RANKING).all({ terms: JSON.stringify([...terms, phrase]) });
  const finding = index.prepare(FINDING);
  const any = terms.join(" OR ");
  return ranked.flatMap(({ id = null }) => finding.all({ any, id }) as unknown as Finding[]);
}

function sectionsOf({ path, title, markdown }: (typeof MANUAL)[number]): readonly Section[] {
  const parts: { heading: string; lines: string[] }[] = [];
  let isCode = false;
  for (const line of markdown.split("\n")) {
    if (line.startsWith("```")) {
      isCode = !isCode;
      continue;
    }
    // Inside a Markdown code block, `#` begins a comment, not a heading.
    const heading = isCode ? undefined : /^#+ (.*)$/.exec(line)?.[1];
    if (heading !== undefined) parts.push({ heading: plain(heading), lines: [] });
    else parts.at(-1)?.lines.push(line);
  }
  return parts.map(({ heading, lines }, i) => {
    const text = plain(lines.join(" "));
    return {
      link: `/docs/${path}${i === 0 ? "" : `#${anchor(heading)}`}`,
      page: title,
      heading,
      text,
    };
  });
}

/** Strips the Markdown syntax from a text. */
const plain = (markdown: string): string =>
  markdown
    .replace(/!?\[([^\]]*)\]\([^)]*\)/g, "$1")
    .replace(/<a id="[^"]*"><\/a>/g, "")
    .replace(/\| --- /g, "")
    .replace(/[`*|]/g, " ")
    .replace(/\s+/g, " ")
    .trim();

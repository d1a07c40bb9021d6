// Finds the sections of the documentation that contain certain words.

import { anchor } from "./anchor.ts";
import { MANUAL } from "./pages.ts";

/** A search result: a section of the documentation that contains all search terms. */
export interface Finding {
  /** The URL at which the node serves the documentation section that was found. */
  readonly link: string;
  readonly page: string;
  readonly heading: string;
  /** An excerpt of the documentation section around the first search term. */
  readonly excerpt: string;
}

interface Section extends Omit<Finding, "excerpt"> {
  readonly text: string;
  /** A documentation section's page title, heading and text in lower case, for searching. */
  readonly fields: readonly [string, string, string];
}

const FINDINGS_MAX = 30;
const WORDS_MAX = 8;
const EXCERPT_CHARS = 180;
/** The search score of a match in the page title, in the section heading and in the text. */
const WEIGHTS = [5, 10, 1] as const;

let sections: readonly Section[] | undefined;

/** Returns the sections of the documentation that contain all words of a query, best match first. */
export function search(query: string): readonly Finding[] {
  sections ??= MANUAL.flatMap(sectionsOf);
  const words = query.toLowerCase().split(/\s+/).filter(Boolean).slice(0, WORDS_MAX);
  if (words.length === 0) return [];
  const found = sections.flatMap((section) => {
    const scores = words.map((word) =>
      WEIGHTS.reduce((sum, weight, i) => sum + (section.fields[i]?.includes(word) ? weight : 0), 0),
    );
    const isFound = scores.every((score) => score > 0);
    return isFound ? [{ section, score: scores.reduce((sum, score) => sum + score, 0) }] : [];
  });
  return found
    .sort((left, right) => right.score - left.score)
    .slice(0, FINDINGS_MAX)
    .map(({ section: { link, page, heading, text, fields } }) => {
      const places = words.map((word) => fields[2].indexOf(word)).filter((place) => place >= 0);
      return { link, page, heading, excerpt: excerptOf(text, Math.min(...places, text.length)) };
    });
}

/** An excerpt for a search result: the whole words around a position in a text. */
function excerptOf(text: string, place: number): string {
  const start = text.lastIndexOf(" ", Math.max(0, place - EXCERPT_CHARS / 3)) + 1;
  if (text.length - start <= EXCERPT_CHARS) return text.slice(start);
  return `${text.slice(start, text.lastIndexOf(" ", start + EXCERPT_CHARS))} …`;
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
      fields: [title.toLowerCase(), heading.toLowerCase(), text.toLowerCase()],
    };
  });
}

/** Strips the Markdown syntax from a text. */
const plain = (markdown: string): string =>
  markdown
    .replace(/!?\[([^\]]*)\]\([^)]*\)/g, "$1")
    .replace(/\| --- /g, "")
    .replace(/[`*|]/g, " ")
    .replace(/\s+/g, " ")
    .trim();

// The documentation as HTML: its pages, its home, and the results of a search.

import { anchor } from "./anchor.ts";
import { manualFile } from "./files.ts";
import { MANUAL, PAGES_BY_PATH, type Page } from "./pages.ts";
import { search } from "./search.ts";

/** Alternative paths of documentation pages. The published example of an error reply links to such a path. */
const ALIASES: Readonly<Record<string, string>> = { "api/produce": "reference/http" };
const SECTIONS: Readonly<Record<string, string>> = {
  start: "Getting started",
  guides: "Guides",
  integrations: "Integrations",
  operating: "Operation",
  reference: "Reference",
};

/** What a reader has come for, and the first page for that. The menu lists all pages. */
const AIMS: readonly (readonly [aim: string, path: string])[] = [
  ["Understand topics, queues, keys and transactions", "start/model"],
  ["Try it in fifteen minutes", "start/tutorial"],
  ["Find the command for a task", "start/how-to"],
  ["Connect a Kafka client", "integrations/kafka"],
  ["Run background jobs", "guides/tasks"],
  ["Know what an acknowledgement promises", "guides/durability"],
  ["Run three nodes with TLS", "operating/cluster"],
  ["Prepare for production", "operating/deploy#production-checklist"],
  ["Troubleshoot a node that does not start", "operating/recovery"],
  ["Look up a limit", "reference/limits"],
  ["Look up an error", "reference/errors"],
];

/** The URL paths of all documentation pages. */
export const pagePaths: readonly string[] = [
  ...MANUAL.map(({ path }) => path),
  ...Object.keys(ALIASES),
];

/** Cache of the documentation pages rendered so far. Each page is rendered to HTML once, and all replies share the same text. */
const RENDERED = new Map<Page, string>();

/** Renders a documentation page as HTML; undefined when the page does not exist. */
export function page(path: string): string | undefined {
  const found = PAGES_BY_PATH.get(Object.hasOwn(ALIASES, path) ? (ALIASES[path] ?? path) : path);
  if (found === undefined) return undefined;
  const html = RENDERED.get(found) ?? render(found);
  RENDERED.set(found, html);
  return html;
}

/** Renders the documentation's home as HTML. */
export function indexPage(): string {
  const aims = AIMS.map(([aim, path]) => `<li><a href="/docs/${path}">${aim}</a></li>`);
  const start =
    'A durable event log and job queue, for HTTP and for Kafka\'s clients. <a href="/swagger">Try the API</a>.';
  return layout("Ayder", `<h1>Ayder</h1><p>${start}</p><ul>${aims.join("")}</ul>`);
}

/** Renders the search results as HTML: the sections of the manual that match a query best. */
export function searchPage(query: string): string {
  const findings = search(query).map(
    ({ link, page: title, heading, excerpt }) =>
      `<h3><a href="${link}">${quote(title)}: ${quote(heading)}</a></h3><p>${quote(excerpt)}</p>`,
  );
  const list =
    findings.length > 0 ? findings.join("") : "<p>No section contains any of these words.</p>";
  return layout("Search", `<h1>Search</h1>${list}`, { query });
}

const quote = Bun.escapeHTML;
const pagesOf = (section: string): readonly Page[] =>
  MANUAL.filter(({ path }) => path.startsWith(`${section}/`));
const linkTo = ({ path, title }: Page, attributes = ""): string =>
  `<a href="/docs/${path}"${attributes}>${quote(title)}</a>`;

function render(at: Page): string {
  const parts: string[] = [];
  const content = Bun.markdown
    .html(at.markdown)
    .replace(/<a href="([^"]*)">(.*?)<\/a>/g, (_, href: string, text: string) => {
      const link = addressOf(at, href);
      return link === undefined ? text : `<a href="${link}">${text}</a>`;
    })
    .replace(/<p><img src="([^"]*)" ([^>]*)><\/p>/g, (_, source: string, rest: string) => {
      const link = addressOf(at, source);
      return link === undefined ? "" : `<p><img src="${link}" ${rest}></p>`;
    })
    .replace(/<h([1-6])>(.*?)<\/h\1>/g, (_, level: string, text: string) => {
      const id = anchor(text);
      if (level === "1") return `<h1 id="${id}">${text}</h1>`;
      if (level === "2") parts.push(`<a class="part" href="#${id}">${text}</a>`);
      const link = `<a class="link" href="#${id}" aria-label="Link to this section">#</a>`;
      return `<h${level} id="${id}">${text} ${link}</h${level}>`;
    });
  const next = MANUAL[MANUAL.indexOf(at) + 1];
  const end = next === undefined ? "" : `<p>Next page: ${linkTo(next)}</p>`;
  return layout(at.title, content + end, { at, parts });
}

/** Converts a link between Markdown documents into the URL at which the node serves its target; undefined: the target is not embedded. */
function addressOf(at: Page, href: string): string | undefined {
  if (/^([a-z]+:|[/#])/.test(href)) return href;
  const [path = "", fragment] = href.split("#");
  const { pathname } = new URL(path, `file:///${at.file}`);
  const known = MANUAL.find(({ file }) => `/${file}` === pathname);
  if (known !== undefined)
    return `/docs/${known.path}${fragment === undefined ? "" : `#${fragment}`}`;
  const name = pathname.slice(pathname.lastIndexOf("/") + 1);
  return manualFile(name) && `/docs/files/${name}`;
}

/**
 * Wraps content in a complete HTML page with the documentation's menu.
 * @param place The current page with the links to its sections, or the search query.
 */
function layout(
  title: string,
  content: string,
  place: { readonly at?: Page; readonly parts?: readonly string[]; readonly query?: string } = {},
): string {
  const menu = Object.entries(SECTIONS).map(([section, name]) => {
    const links = pagesOf(section).map((known) =>
      known === place.at
        ? linkTo(known, ' aria-current="page"') + (place.parts ?? []).join("")
        : linkTo(known),
    );
    return `<b>${name}</b>${links.join("")}`;
  });
  return `<!doctype html>
<html lang="en">
<head>
<meta charset="utf-8">
<meta name="viewport" content="width=device-width, initial-scale=1">
<meta name="color-scheme" content="light dark">
<title>${quote(title)} - Ayder</title>
<link rel="icon" href="/docs/files/icon.svg" type="image/svg+xml">
<link rel="stylesheet" href="/docs/files/page.css">
<link rel="stylesheet" href="/docs/files/docs.css">
<script type="module" src="/docs/files/docs.ts"></script>
</head>
<body>
<a class="skip" href="#main">Skip to the content</a>
<header>
<strong>Ayder</strong> <a href="/">Console</a> <a href="/docs">Docs</a> <a href="/swagger">API</a> <a class="to-menu" href="#menu">All pages</a>
<form action="/docs" role="search"><input type="search" name="q" value="${quote(place.query ?? "")}" placeholder="Search the docs" aria-label="Search the docs"></form>
</header>
<nav id="menu" aria-label="Docs">${menu.join("")}</nav>
<main id="main" tabindex="-1">${content}</main>
</body>
</html>
`;
}

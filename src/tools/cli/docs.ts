// `ayder docs`: prints a page of the manual, or the sections that a search finds.

import { describeSettings } from "../../base/config/mod.ts";
import { EXIT_CODES, FatalError } from "../../base/lib/fatal.ts";
import { PAGES_BY_NAME, search } from "../../server/manual/mod.ts";
import type { Given } from "./parse.ts";
import { COMMANDS } from "./table.ts";
import type { Output } from "./terminal.ts";
import { inSnakeCase } from "./wire.ts";

const SECTIONS_SHOWN = 8;

/** What the command prints: Markdown, or with `--json` data. */
interface Printed {
  readonly text: string;
  readonly data: object;
}

/** The pages for which `--json` prints the table from which they are generated. */
const TABLES: Readonly<Record<string, () => object>> = {
  configuration: describeSettings,
  "command-line": () => COMMANDS,
};

/** Runs the command. Throws `FatalError` if the words name no page, and no section has them. */
export function docs({ values, words }: Given<"docs">, { print, isTerminal }: Output): number {
  const name = words.join(" ") || "configuration";
  const markdown = PAGES_BY_NAME.get(name)?.markdown;
  const { text, data } =
    markdown === undefined
      ? found(name)
      : { text: markdown, data: TABLES[name]?.() ?? { text: markdown } };
  if (values.json) print(JSON.stringify(inSnakeCase(data)));
  else print(isTerminal ? Bun.markdown.ansi(text).trimEnd() : text.trimEnd());
  return EXIT_CODES.ok;
}

/** The best sections for some words, each with the name by which the command prints its page. */
function found(words: string): Printed {
  const sections = search(words)
    .slice(0, SECTIONS_SHOWN)
    .map(({ link, heading, excerpt }) => ({
      page: link.replace(/^\/docs\/[^/]+\/|#.*/g, ""),
      heading,
      // The index has a space where the page has markup.
      excerpt: excerpt.replace(/ ([,.;:])(?= |$)/g, "$1"),
    }));
  if (sections.length === 0)
    throw new FatalError(
      "invalid_arguments",
      `No page has the name or the words "${words}". ayder help docs lists the pages`,
    );
  const texts = sections.map(
    ({ page, heading, excerpt }) => `**${heading}** (\`ayder docs ${page}\`)\n\n${excerpt}`,
  );
  return { text: texts.join("\n\n"), data: { sections } };
}

// The settings and commands of `docs/integrations/engines.md`.

import { join } from "node:path";

const PAGE = await Bun.file(join(import.meta.dir, "../../../docs/integrations/engines.md")).text();

/** The text of the code block with this language and name. @throws Error if the page has none. */
export function blockOf(label: string): string {
  const text = PAGE.split(`\`\`\`${label}\n`)[1]?.split("```")[0];
  if (text === undefined) throw new Error(`The page has no block "${label}"`);
  return text;
}

/** The settings of a block of properties, by name. */
export const propertiesOf = (name: string): Record<string, string> =>
  Object.fromEntries(
    [...blockOf(`properties ${name}`).matchAll(/^(.+?)=(.*)$/gm)].map((match) => match.slice(1)),
  );

// Writes the parts of the reference that the source determines: `npm run docs`. On a page, the text between the lines
// `<!-- generated: NAME -->` and `<!-- end of generated -->` is replaced, and all other text stays.

import { join } from "node:path";
import { temporaryDirectory } from "../test/support/disk/real-disk.ts";
import { startNode } from "../test/support/process/node.ts";
import { errors, exitStatuses } from "./reference/errors.ts";
import { fields } from "./reference/fields.ts";
import { LIMITS } from "./reference/limits.ts";
import { commands, kafkaRequests, routes, settings } from "./reference/lists.ts";
import { metrics } from "./reference/metrics.ts";

const FOLDER = join(import.meta.dir, "../docs/reference");
/** A built executable could be older than the source. */
const FROM_SOURCE = [process.execPath, join(import.meta.dir, "../src/main.ts")];
const MARKED = /^(<!-- generated: (.*) -->\n)([\s\S]*?)^(<!-- end of generated -->)$/gm;

/** The text of each part by its name. Routes and metrics exist only in a running node, so this starts one. */
async function generateParts(): Promise<Map<string, string>> {
  const { path, clean } = temporaryDirectory();
  using _ = { [Symbol.dispose]: clean };
  await using node = await startNode({ dataDir: path, program: FROM_SOURCE });
  const get = async (route: string): Promise<string> => (await fetch(node.url + route)).text();
  const openApi = await get("/openapi.json");
  return new Map(
    Object.entries({
      routes: routes(openApi),
      fields: fields(openApi),
      metrics: metrics(await get("/metrics_all")),
      errors: errors(),
      "exit statuses": exitStatuses(),
      settings: settings(),
      commands: commands(),
      "Kafka requests": kafkaRequests(),
      ...LIMITS,
    }),
  );
}

/** The text that each page of the reference must have, by its path. Throws unless each part has exactly one place. */
export async function generatePages(): Promise<Map<string, string>> {
  const parts = await generateParts();
  const fill = (_: string, start: string, name: string, old: string, end: string): string => {
    const text = parts.get(name);
    if (!parts.delete(name)) throw new Error(`The part "${name}" is unknown or repeated`);
    // Without its end marker, a part would swallow the text up to the end of the next one.
    if (old.includes("<!-- generated:")) throw new Error(`The part "${name}" has no end marker`);
    return `${start}${text}\n${end}`;
  };
  const pages = new Map<string, string>();
  for (const path of new Bun.Glob("*.md").scanSync({ cwd: FOLDER, absolute: true }))
    pages.set(path, (await Bun.file(path).text()).replace(MARKED, fill));
  if (parts.size > 0) throw new Error(`No page has the parts: ${[...parts.keys()].join(", ")}`);
  return pages;
}

if (import.meta.main) for (const [path, text] of await generatePages()) await Bun.write(path, text);

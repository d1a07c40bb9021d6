// Files that belong to the documentation: drawings, configuration to copy, and the style and script of its pages.

import { readAssets } from "../../base/lib/read-assets.ts" with { type: "macro" };

const FILES = readAssets(
  "base/lib/page/page.css",
  "base/lib/page/icon.svg",
  "server/manual/page",
  "../docs/examples",
  "../docs/examples/clients",
  "../docs/examples/senders",
  "../docs/guides",
  "../docs/operating",
  "../docs/start",
);

/** Returns an embedded file of the documentation by its name; undefined when it does not exist. */
export const manualFile = (name: string): { type: string; text: string } | undefined =>
  Object.hasOwn(FILES, `/${name}`) ? FILES[`/${name}`] : undefined;

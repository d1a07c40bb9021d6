// What the build has written into the program.

import { readFileSync } from "node:fs";

declare const AYDER_VERSION: string;
declare const AYDER_COMMIT: string;
declare const AYDER_TARGET: string;

/** The version of a node that runs from its sources. An import would put package.json into every bundle. */
const sourceVersion = (): string =>
  JSON.parse(readFileSync(new URL("../../package.json", import.meta.url), "utf8")).version;

/** The identity of this build. */
export const BUILD = {
  version: typeof AYDER_VERSION === "string" ? AYDER_VERSION : sourceVersion(),
  commit: typeof AYDER_COMMIT === "string" ? AYDER_COMMIT : "source",
  target: typeof AYDER_TARGET === "string" ? AYDER_TARGET : "source",
} as const;

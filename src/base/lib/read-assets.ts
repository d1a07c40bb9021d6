// Reads the files of a web page at build time and embeds them in the program as text. TypeScript is converted to JavaScript for
// browsers.
// This code runs in the bundler, never in the program.

import { readdirSync, readFileSync, statSync } from "node:fs";
import { basename, join } from "node:path";

/** A file of an embedded web page, ready to be sent over HTTP. */
export interface Asset {
  readonly type: string;
  readonly text: string;
}

const TYPES: Readonly<Record<string, string>> = {
  html: "text/html; charset=utf-8",
  css: "text/css; charset=utf-8",
  svg: "image/svg+xml",
  // Browsers display files of these content types instead of downloading them.
  json: "application/json",
  conf: "text/plain; charset=utf-8",
  go: "text/plain; charset=utf-8",
  java: "text/plain; charset=utf-8",
  mjs: "text/plain; charset=utf-8",
  sh: "text/plain; charset=utf-8",
  toml: "text/plain; charset=utf-8",
  yml: "text/plain; charset=utf-8",
  // Serve `.ts` files as JavaScript: a page's modules import each other with that ending, and browsers check only the content type.
  ts: "text/javascript; charset=utf-8",
};

/** Matches imports from other folders, which must be rewritten because all files of a web page are served from one folder. */
const DISTANT_IMPORT = /(from\s*)"\.\.\/[^"]*\/([^/"]+)"/g;

/**
 * Reads the files of a web page, and returns them by URL path. `/` is the HTML page.
 * @param places Files, or folders with files, relative to `src`.
 */
export function readAssets(...places: readonly string[]): Record<string, Asset> {
  const transpiler = new Bun.Transpiler({ loader: "ts", target: "browser" });
  const assets: Record<string, Asset> = {};
  const paths = places.flatMap((place) => {
    const path = join(import.meta.dir, "../..", place);
    return statSync(path).isDirectory()
      ? readdirSync(path)
          .filter((name) => name !== "tsconfig.json")
          .map((name) => join(path, name))
      : [path];
  });
  for (const path of paths) {
    const name = basename(path);
    const ending = name.slice(name.lastIndexOf(".") + 1);
    const type = TYPES[ending];
    if (type === undefined) continue;
    const source = readFileSync(path, "utf8");
    const text =
      ending === "ts"
        ? transpiler.transformSync(source).replace(DISTANT_IMPORT, '$1"./$2"')
        : source;
    assets[name === "index.html" ? "/" : `/${name}`] = { type, text };
  }
  return assets;
}

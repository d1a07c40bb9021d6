// Bundles the console's page at build time. This code runs in the bundler, never in the program.

import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import type { Asset } from "../../base/lib/read-assets.ts";

/** The page's script and its style sheet, by URL path. A macro may not call the bundler that runs it, so another process does. */
export function bundlePage(): Record<string, Asset> {
  const out = mkdtempSync(join(tmpdir(), "ayder-console-"));
  try {
    const flags = ["--target=browser", "--production", "--outdir", out];
    const { status, stderr } = spawnSync(process.execPath, ["build", "console.tsx", ...flags], {
      cwd: join(import.meta.dir, "page"),
      encoding: "utf8",
    });
    if (status !== 0) throw new Error(`Cannot bundle the console: ${stderr}`);
    const asset = (name: string, type: string): Asset => ({
      type: `${type}; charset=utf-8`,
      text: readFileSync(join(out, name), "utf8"),
    });
    return {
      "/console.js": asset("console.js", "text/javascript"),
      "/console.css": asset("console.css", "text/css"),
    };
  } finally {
    rmSync(out, { recursive: true, force: true });
  }
}

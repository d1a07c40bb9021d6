// The generated parts of the reference equal what the source says.

import { expect, test } from "bun:test";
import { generatePages } from "../../../packaging/reference.ts";

test("the reference is up to date: `npm run docs` writes it", async () => {
  const pages = await generatePages();

  expect(pages.size).toBeGreaterThan(0);
  for (const [path, text] of pages) expect(await Bun.file(path).text(), path).toBe(text);
});

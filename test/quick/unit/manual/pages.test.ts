// The manual's index lists every page.

import { expect, test } from "bun:test";
import { MANUAL } from "../../../../src/server/manual/mod.ts";

test("the index links to every page, and nodes serve every page but those on the design", async () => {
  const index = await Bun.file("docs/README.md").text();
  const files = [...new Bun.Glob("*/*.md").scanSync("docs")];
  const served = MANUAL.map(({ file }) => file).filter((file) => file.startsWith("docs/"));

  expect(files.filter((file) => !index.includes(`(${file})`))).toEqual([]);
  expect(served.sort()).toEqual(
    files
      .filter((file) => !file.startsWith("design/"))
      .map((file) => `docs/${file}`)
      .sort(),
  );
});

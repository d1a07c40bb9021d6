// The manual's index lists every page, and the paths of the last release still lead to their subjects.

import { expect, test } from "bun:test";
import { MANUAL, PAGES_BY_NAME, page } from "../../../../src/server/manual/mod.ts";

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

test.each([
  ["concepts/queues", "queues", "redrive-dead-letters"],
  ["operating/space", "space", "disk-full"],
  ["reference/cluster-rules", "cluster-rules", "clocks-and-clock-skew"],
])("the former path %s and the name %s lead to their subject", (path, name, id) => {
  expect(page(path)).toContain(` id="${id}"`);
  expect(page(PAGES_BY_NAME.get(name)?.path ?? "")).toBe(page(path));
});

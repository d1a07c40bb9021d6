// Links from the source and the alerts lead to a section of the manual.

import { expect, test } from "bun:test";
import { page } from "../../../../src/server/manual/mod.ts";

/** Whether a node serves the page of an address like `guides/queues#redrive`, with that anchor. */
function isServed(address: string): boolean {
  const [path = "", id] = address.split("#");
  return page(path)?.includes(id === undefined ? "<h1" : ` id="${id}"`) ?? false;
}

test("every section that the source or an alert links to is served", async () => {
  const files = [...new Bun.Glob("src/**/*.{ts,tsx}").scanSync(), "docs/operating/alerts.yml"];
  const texts = await Promise.all(files.map((file) => Bun.file(file).text()));
  const links =
    texts
      .join("\n")
      .match(/(?:start|guides|integrations|concepts|operating|reference)\/[\w-]+#[a-z][\w-]*/g) ??
    [];

  expect(links.length).toBeGreaterThan(20);
  expect(links.filter((link) => !isServed(link))).toEqual([]);
});

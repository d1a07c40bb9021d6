// Names and anchors that earlier releases have published still lead to their subject.

import { expect, test } from "bun:test";
import { PAGES_BY_NAME, page } from "../../../../src/server/manual/mod.ts";
import { MOVED_SECTIONS } from "../../../../src/server/manual/pages.ts";

test.each([
  ["client", "docs/concepts/javascript.md"],
  ["clients", "docs/concepts/other-languages.md"],
  ["streams", "docs/reference/queries.md"],
  ["export", "docs/concepts/import.md"],
  ["secrets", "docs/operating/tls.md"],
  ["clocks", "docs/operating/cluster.md"],
  ["console", "docs/operating/monitoring.md"],
])("ayder docs %s prints %s", (name, file) => {
  expect(PAGES_BY_NAME.get(name)?.file).toBe(file);
});

/** Whether a node serves the page of an address like `concepts/queues#redrive`, with that anchor. */
function isServed(address: string): boolean {
  const [path = "", id] = address.split("#");
  return page(path)?.includes(id === undefined ? "<h1" : ` id="${id}"`) ?? false;
}

test("every published page has its name and all its anchors", async () => {
  // Each line has the path of a page of 0.7.0, and then its anchors.
  const published = await Bun.file(`${import.meta.dir}/published-anchors.txt`).text();
  for (const line of published.trim().split("\n")) {
    const [path = "", ...ids] = line.split(" ");
    expect(PAGES_BY_NAME.get(path.split("/")[1] ?? "")?.path).toBe(path);
    expect(
      ids.filter((id) => !isServed(`${path}#${id}`)),
      path,
    ).toEqual([]);
  }
});

test("a former anchor hides no heading, and leads to its section in one step", () => {
  for (const [path, sections] of Object.entries(MOVED_SECTIONS))
    for (const [id, target] of Object.entries(sections)) {
      const [targetPath = "", targetId = ""] = target.split("#");
      expect(page(path)?.split(` id="${id}"`).length, `${path}#${id}`).toBe(2);
      expect(isServed(target), target).toBe(true);
      expect(MOVED_SECTIONS[targetPath]?.[targetId], target).toBeUndefined();
    }
});

test("every section that the source or an alert links to is served", async () => {
  const files = [...new Bun.Glob("src/**/*.{ts,tsx}").scanSync(), "docs/operating/alerts.yml"];
  const texts = await Promise.all(files.map((file) => Bun.file(file).text()));
  const links =
    texts.join("\n").match(/(?:concepts|operating|reference)\/[\w-]+#[a-z][\w-]*/g) ?? [];

  expect(links.length).toBeGreaterThan(20);
  expect(links.filter((link) => !isServed(link))).toEqual([]);
});

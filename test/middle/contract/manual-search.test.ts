// The manual's search finds every name of the OpenAPI document.

import { expect, test } from "bun:test";
import { MANUAL, search } from "../../../src/server/manual/mod.ts";
import { temporaryDirectory } from "../../support/disk/real-disk.ts";
import { runCommand, startNode } from "../../support/process/node.ts";

/** Whether a search for a name leads to a page that has it as code, and not only its words. */
const isFound = (name: string): boolean =>
  search(name).some(({ page }) => {
    const { markdown = "" } = MANUAL.find(({ title }) => title === page) ?? {};
    return new RegExp(`[\`."?&]${RegExp.escape(name)}\\b`).test(markdown);
  });

test("every parameter and field of the API is found", async () => {
  const { path, clean } = temporaryDirectory();
  using _ = { [Symbol.dispose]: clean };
  await using node = await startNode({ dataDir: path });
  const names = new Set<string>();
  JSON.parse(await (await fetch(`${node.url}/openapi.json`)).text(), (key, value) => {
    if (key === "properties") for (const name of Object.keys(value)) names.add(name);
    if (key === "parameters" && Array.isArray(value)) for (const { name } of value) names.add(name);
    return value;
  });

  expect([...names]).toEqual(expect.arrayContaining(["min_count", "next_offset"]));
  expect([...names].filter((name) => !isFound(name))).toEqual([]);
});

test.each(["min_count", "linger_ms"])("`ayder docs %s` names its routes", async (name) => {
  const { code, out } = await runCommand(["docs", name]);

  expect(code).toBe(0);
  expect(out).toContain("ayder docs fields");
  expect(out).toContain(name);
});

test("a name that the list of fields explains is shown with its meaning", () => {
  const { markdown } = MANUAL.find(({ path }) => path === "reference/fields")!;
  const names = new Set(Array.from(markdown.matchAll(/^\| `(\w+)` \|/gm), ([, name]) => name!));
  const isExplained = (name: string): boolean =>
    search(name)
      .slice(0, 5)
      .some(({ excerpt }) => new RegExp(`^([\\w.]+\\.)?${name} \\w`).test(excerpt));

  expect(names.size).toBeGreaterThan(90);
  expect([...names].filter((name) => !isExplained(name))).toEqual([]);
  expect(search("min_count").map(({ excerpt }) => excerpt)).toContainEqual(
    expect.stringContaining("wait until there are so many records"),
  );
});

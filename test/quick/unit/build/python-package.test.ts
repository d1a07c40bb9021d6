// The Python client is built from its own folder, so that has copies of the project's version and licence.

import { expect, test } from "bun:test";
import { version } from "../../../../package.json" with { type: "json" };

test("the Python package has the version of package.json", async () => {
  const manifest = Bun.TOML.parse(await Bun.file("clients/python/pyproject.toml").text());
  expect(manifest).toMatchObject({ project: { version } });
});

test("the Python package has the project's licence", async () => {
  expect(await Bun.file("clients/python/LICENSE").text()).toBe(await Bun.file("LICENSE").text());
});

// The target directory of a restore that was interrupted while its files moved into place.

import { expect, test } from "bun:test";
import { mkdirSync, readdirSync, writeFileSync } from "node:fs";
import { RESTORE_FOLDER } from "../../../../src/engine/log/mod.ts";
import { RestoreSite } from "../../../../src/tools/cli/restore-site.ts";
import { testDirectory } from "../../../support/disk/test-directory.ts";

function interrupted(...names: string[]): string {
  const directory = testDirectory();
  mkdirSync(`${directory}/${RESTORE_FOLDER}`);
  writeFileSync(`${directory}/${RESTORE_FOLDER}/moving`, "manifest\nstate");
  for (const name of names) writeFileSync(`${directory}/${name}`, "old");
  return directory;
}

test("the next restore replaces the files that had moved", () => {
  const directory = interrupted("manifest");
  const site = new RestoreSite(directory);
  for (const name of ["state", "meta.json", "meta.json.copy"])
    writeFileSync(`${site.data}/${name}`, "new");
  site.complete();
  expect(readdirSync(directory).sort()).toEqual(["lock", "meta.json", "meta.json.copy", "state"]);
});

test.each(["meta.json", "notes"])("a directory that also has %s is not touched", (name) => {
  const directory = interrupted("manifest", name);
  expect(() => new RestoreSite(directory)).toThrow("it is not empty");
  expect(readdirSync(directory).sort()).toEqual([RESTORE_FOLDER, "manifest", name]);
});
